import { describe, expect, it, vi } from 'vitest'
import { Metadata } from '#cluster/controller/metadata.js'
import { thisMachine } from '#cluster/machine.js'
import { type Store, storeSuite } from '../metadata/store-suite.js'
import { NodeGroup } from './node-group.js'

/** Returns a store that proposes its changes through a follower. */
function storeOf(group: NodeGroup): Store {
  const { metadata } = group.node(2)
  const reopen = async (): Promise<Store> => {
    for (const id of group.nodes.keys()) group.crash(id)
    for (const id of group.nodes.keys()) group.start(id)
    await group.until(group.node(2).metadata.refresh())
    return storeOf(group)
  }
  return { registers: metadata.registers, change: (change) => group.until(metadata.change(change)), reopen }
}

describe('Metadata replicated on three nodes', () => {
  storeSuite(async () => storeOf(await NodeGroup.of(3)))

  it('is identical on all nodes, and each node reports the changed keys', async () => {
    const group = await NodeGroup.of(3)
    await group.set(1, 'a', 1)
    await group.set(3, 'a', 2, null)
    await group.set(3, 'b', 3)
    group.pass(5)
    const states = [...group.nodes.values()].map(({ metadata }) => metadata.registers.state())
    expect(states).toEqual([states[0], states[0], states[0]])
    for (const { changed } of group.nodes.values()) expect(changed).toEqual(['a', 'a', 'a', 'b'])
  })

  it('applies exactly one of two conflicting changes, and both proposers see the winner', async () => {
    const group = await NodeGroup.of(3)
    const changes = [2, 3].map((id) => group.node(id).metadata.change({ expected: [['a', 0]], set: [['a', id]] }))
    const effects = await group.until(Promise.all(changes))
    const winner = effects.indexOf(true) + 2
    expect(effects.filter(Boolean)).toHaveLength(1)
    for (const id of [2, 3]) expect(group.node(id).metadata.registers.get('a')?.value).toBe(winner)
  })

  it('includes all earlier committed changes after a refresh', async () => {
    const group = await NodeGroup.of(3)
    group.cutOff.add(3)
    await group.set(1, 'a', 1)
    group.cutOff.clear()
    const { metadata } = group.node(3)
    expect(metadata.registers.get('a')).toBeUndefined()
    await group.until(metadata.refresh())
    expect(metadata.registers.get('a')?.value).toBe(1)
  })

  it('shares one leader lookup among all waiting callers, and merges identical proposals', async () => {
    vi.useFakeTimers()
    try {
      const asked = { proposals: 0, questions: 0 }
      let isLed = false
      const answer = async <Answer>(kind: keyof typeof asked, answer: Answer): Promise<Answer> => {
        asked[kind]++
        if (isLed) return answer
        throw new Error('there is no Raft leader now')
      }
      const metadata = new Metadata({
        machine: thisMachine,
        node: 1,
        generation: 1,
        group: {
          propose: () => answer('proposals', { index: 1, term: 1 }),
          readIndex: () => answer('questions', 0),
          compact() {},
        },
        onChange() {},
      })
      const refreshed = []
      for (let second = 0; second < 100; second++) {
        for (const topic of ['a', 'b'])
          void metadata.change({ expected: [[topic, 0]], set: [[topic, 1]] }).catch(() => {})
        refreshed.push(metadata.refresh())
        await vi.advanceTimersByTimeAsync(1000)
      }
      expect(asked.questions).toBeLessThan(1200)
      expect(asked.proposals).toBe(2)
      // During a known outage, a refresh fails at once and leaves no pending request.
      const outage = AbortSignal.abort(new Error('no majority'))
      const { questions } = asked
      for (let time = 0; time < 1000; time++) await expect(metadata.refresh(outage)).rejects.toThrow('no majority')
      expect(asked.questions).toBe(questions)
      isLed = true
      await vi.advanceTimersByTimeAsync(200)
      await Promise.all(refreshed)
      expect(asked.questions).toBeLessThan(questions + 10)
      // An undecided change is proposed again, with backoff.
      await vi.advanceTimersByTimeAsync(60_000)
      expect(asked.proposals).toBeLessThan(20)
      metadata.close()
    } finally {
      vi.useRealTimers()
    }
  })

  it('keeps a change pending until there is a majority, or until its signal is aborted', async () => {
    const group = await NodeGroup.of(3)
    group.crash(2)
    group.crash(3)
    const abort = new AbortController()
    const { metadata } = group.node(1)
    const change = metadata.change({ expected: [['a', 0]], set: [['a', 1]] }, abort.signal)
    group.pass(100)
    abort.abort(new Error('enough'))
    await expect(group.until(change)).rejects.toThrow('enough')
    expect(metadata.registers.get('a')).toBeUndefined()
  })
})
