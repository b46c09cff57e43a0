import { expect, onTestFinished, test, vi } from 'vitest'
import { newCounts, runSeeds } from '../../../../core/test/simulation/run-seeds.js'
import { randomOf } from '../../../../core/test/support/random.js'
import { ReminderStory } from './reminder-story.js'

test.each(['on one host', 'in processes that share a log'])(
  'reminders and deletions take effect exactly once under random faults (%s)',
  async (where) => {
    // Silence the warnings about injected append and handler failures.
    const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warnings.mockRestore())
    const { failed } = await runSeeds({ from: 1, seeds: 140, only: 'simulation/reminders' }, (seed, counts, trace) =>
      new ReminderStory(where !== 'on one host', randomOf(seed), counts, trace).run(),
    )
    expect(failed).toEqual([])
  },
)

test.each([
  ['a deleted entity loads if its states are compacted while a shard reads them', 580_239_384, true],
  ['a deleted entity loads if its states are compacted while a shard reads them', 580_239_548, true],
  ['a periodic reminder resumes behind slow occurrences that are overdue', 169_088_718, false],
])('%s (seed %i)', async (_, seed, spansProcesses) => {
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warnings.mockRestore())
  const counts = newCounts()
  await expect(new ReminderStory(spansProcesses, randomOf(seed), counts).run()).resolves.toBeUndefined()
})
