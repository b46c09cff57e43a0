import { expect, test } from 'vitest'
import { jobThreadAt } from '#actors/runtime/memory/layout.js'
import type { SharedMemory } from '#actors/runtime/memory/shared-memory.js'
import { StageWords } from '#actors/walrus/stage-words.js'
import { hasEnoughSeeds, newCounts, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { StageStory } from './stage-story.js'

const SEEDS = 60
const EFFECTS = [
  'failed by a verdict',
  'failed by the crash guard',
  'uncommitted failure repeated by a verdict',
  'death before a late verdict',
  'death without a culprit',
  'death in an innocent call',
  'handled after a death',
  'dead letter after a death',
  'partition moved',
]

test('a record that ends threads gets its attempts within a bound of deaths, and no other record is blamed', async () => {
  const usual = { from: 1, seeds: SEEDS, only: 'simulation/stage' }
  const { failed, counts } = await runSeeds(usual, (seed, counts, trace) => new StageStory(seed, counts, trace).run())
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, SEEDS)) expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(EFFECTS))
})

test('after a verdict, each further attempt of a record that awaits beside others costs one thread', () => {
  expect(() => new StageStory(652755593, newCounts()).run()).not.toThrow()
})

test('a call that awaits is shown only if it is alone, or the others have its record', () => {
  const words = new Int32Array(2 * jobThreadAt(1))
  const stage = new StageWords({ words, doubles: new Float64Array(words.buffer) } as unknown as SharedMemory, 0)
  function shownAfterAwait(offset: number, isSameRecord: boolean) {
    stage.begin(0, offset, 1, true)
    stage.awaits(isSameRecord)
    return stage.call?.offset
  }
  expect(shownAfterAwait(7, false)).toBe(7)
  expect(shownAfterAwait(7, true)).toBe(7)
  expect(shownAfterAwait(8, false)).toBeUndefined()
})
