import type { DistantMember } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import { type Cursors, CursorTable } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { GroupCoordinator } from '#cluster/groups/coordinator.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'

const PARTITIONS = 3
const NEWCOMER = {
  group: 'g',
  topic: 't',
  createdMs: 1,
  from: 'start',
  ends: null,
  shares: null,
  released: [],
} as const

test('a leaving member has all its partitions revoked, and is granted none again, even if it is alone', async () => {
  const table = new CursorTable()
  let version = 0
  const write: Cursors['write'] = async (cursors) => {
    for (const cursor of cursors) table.maybeTake({ ...cursor, version: version++ })
  }
  const coordinator = new GroupCoordinator({
    machine: new VirtualClock(),
    cursors: { table, write, catchUp: async () => {} },
    claimed: Promise.resolve(),
    endsOf: async () => ({ first: 0, next: 0 }),
  })
  /** Sends a heartbeat, and returns the assignment once the coordinator has acted on it. */
  async function sharesAfter(state: DistantMember) {
    void coordinator.attend(state, PARTITIONS)
    await new Promise((resolve) => setImmediate(resolve))
    return (await coordinator.attend(state, PARTITIONS))!.shares
  }
  const shares = await sharesAfter({ ...NEWCOMER, id: 1 })
  const leaving = { ...NEWCOMER, id: 1, shares, isLeaving: true }
  expect((await sharesAfter(leaving)).map(({ isRevoked }) => isRevoked)).toEqual([true, true, true])
  expect(await sharesAfter({ ...leaving, released: shares.slice(1) })).toMatchObject([{ partition: 0 }])
  expect(await sharesAfter({ ...NEWCOMER, id: 2 })).toMatchObject([{ partition: 1 }, { partition: 2 }])
})
