import { expect, test } from 'vitest'
import { hasEnoughSeeds, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { RevisionStory } from './revision-story.js'
import { type Mode, ServiceStory } from './service-story.js'

/** What the stories of each mode must have reached. */
const EFFECTS = [
  '(checkpoint)',
  '(copy)',
  '(trim)',
  '(offer)',
  '(held start)',
  '(early answer)',
  '(suspect)',
  '(full index)',
  '(lost job)',
  '(timed out)',
  '(ended delay)',
]

async function check(mode: Mode, seeds: number, expected: string[]): Promise<void> {
  const { failed, counts } = await runSeeds(
    { from: 1, seeds, only: 'queue/service-simulation' },
    (seed, counts, trace) => new ServiceStory(seed, mode, counts, trace).tell(),
  )
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, seeds)) expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(expected))
}

test('a queue keeps its invariants through crashes, lost messages and failing workers', () =>
  check('intact', 30, [...EFFECTS, 'append: late', 'append: crash', 'repeated request', 'clock jump']))

test('a queue that loses its end goes back to a consistent state', { tags: 'deep' }, () =>
  check('lost end', 10, ['lost end']),
)

test('damage loses only the jobs that it hits, and stops no others', { tags: 'deep' }, () =>
  check('damage', 10, ['damaged job', 'damaged entry']),
)

test('replacements, removals, schedules and hooks keep their promises through crashes and lost messages', async () => {
  const seeds = 30
  const { failed, counts } = await runSeeds(
    { from: 1, seeds, only: 'queue/service-simulation' },
    (seed, counts, trace) => new RevisionStory(seed, counts, trace).tell(),
  )
  expect(failed).toEqual([])
  const expected = ['(checkpoint)', '(copy)', '(hidden)', '(superseded)', '(skipped)', '(delivered)', '(retried)']
  expected.push('(cancelled)', '(cleared)', '(refused)', 'lost end')
  if (hasEnoughSeeds(counts, seeds)) expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(expected))
})
