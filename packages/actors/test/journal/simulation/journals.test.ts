import { expect, onTestFinished, test, vi } from 'vitest'
import { newCounts, runSeeds } from '../../../../core/test/simulation/run-seeds.js'
import { type Random, randomOf } from '../../../../core/test/support/random.js'
import { JournalStory } from './journal-story.js'
import { rollout } from './rollout.js'
import { entities, ownJournals, type World } from './worlds.js'

const WORLDS: Record<string, (random: Random) => World> = {
  'journaled actors': ownJournals,
  'entities on the threads of one host': (random) => entities(random, false),
  'entities in processes that share a log': (random) => entities(random, true),
  'entities in a rollout on one host': (random) => rollout(random, false),
  'entities in a rollout across processes': (random) => rollout(random, true),
}

test.each(Object.keys(WORLDS))(
  '%s keep every acknowledged change and handle nothing twice under random faults',
  async (name) => {
    // Silence the warnings about injected append failures.
    const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warnings.mockRestore())
    const { failed } = await runSeeds({ from: 1, seeds: 10, only: 'journal' }, (seed, counts, trace) => {
      const random = randomOf(seed)
      return new JournalStory(WORLDS[name](random), random, counts, trace).run()
    })
    expect(failed).toEqual([])
  },
)

test('a read is not answered before an earlier one whose answer has an id, and is then lost to a full disk', async () => {
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warnings.mockRestore())
  const random = randomOf(169_088_785)
  await expect(new JournalStory(rollout(random, true), random, newCounts()).run()).resolves.toBeUndefined()
})

test('a sender whose last replies were trimmed gets them by asking again', async () => {
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warnings.mockRestore())
  const random = randomOf(5)
  const counts = newCounts()
  await new JournalStory(rollout(random, true), random, counts).run()
  expect(counts.faults.get('refused: UNKNOWN_OUTCOME')).toBeGreaterThan(0)
})
