import { setImmediate } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { thisMachine } from '#cluster/machine.js'
import { RaftVoters } from '#cluster/node/membership/raft-voters.js'

test('removing the leader causes no unhandled rejection if its Raft peer stops before a successor is elected', async () => {
  const unhandled: unknown[] = []
  const note = (error: unknown): void => void unhandled.push(error)
  process.on('unhandledRejection', note)
  onTestFinished(() => void process.off('unhandledRejection', note))
  let asked = 0
  const status = async (): Promise<never> => {
    asked++
    throw new Error('the peer has ended')
  }
  const peer = { ask: { changeMembers: async () => ({ refused: 'isLeader' }), status } }
  const group = new RaftVoters({ machine: thisMachine, node: 1, links: undefined as never, peer: peer as never })
  expect(await group.methods.changeMembers({ type: 'remove', id: 1 })).toEqual({ refused: 'isLeader' })
  await setImmediate()
  expect({ asked, unhandled }).toEqual({ asked: 1, unhandled: [] })
})
