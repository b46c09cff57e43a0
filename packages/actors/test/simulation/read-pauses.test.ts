// A stage's thread and a sink on the test kit's clock, with records that arrive at random rates and in bursts.

import assert from 'node:assert/strict'
import { expect, test } from 'vitest'
import { type TestKit, withTestKit } from '#actors/index.js'
import { FILL_PAUSE_MS_MAX, fillPauseMs } from '#actors/log/groups/each/read-pauses.js'
import { hasEnoughSeeds, runSeeds, type TortureCounts } from '../../../core/test/simulation/run-seeds.js'
import { below, randomOf } from '../../../core/test/support/random.js'
import { notingProgram } from '../system/noting-program.js'

const SEEDS = 8
const RECORDS = 300
/** One thread's longest pause after a commit, and a timer's rounding. */
const STAGE_MS_MAX = 24 + 1

async function tell(kit: TestKit, seed: number, counts: TortureCounts, url: URL): Promise<void> {
  const random = randomOf(seed)
  const count = (effect: string): void => void counts.faults.set(effect, (counts.faults.get(effect) ?? 0) + 1)
  const input = await kit.walrus.topic<number>('in', { codec: 'json' })
  const output = await kit.walrus.topic<{ sentMs: number; calledMs: number }>('out', { codec: 'json' })
  const [recordsMax, waitMs] = [20 + below(random, 60), 20 + below(random, 300)]
  const sent: number[] = []
  const staged: number[] = []
  const sunk: number[] = []
  const failures: unknown[] = []
  const noted = (error: unknown): void => void failures.push(error)

  input.consumer('stage').transform(url, { threads: 1 }).catch(noted)
  const checkOutput = ({ value: { sentMs, calledMs } }: { value: { sentMs: number; calledMs: number } }): void => {
    staged.push(sentMs)
    if (calledMs > sentMs) count('the stage has paused')
    if (Date.now() - sentMs > STAGE_MS_MAX) noted(`an output came ${Date.now() - sentMs} ms after its input`)
  }
  output.consumer('check').each(checkOutput).catch(noted)
  const sink = (records: { value: number }[]): void => {
    sunk.push(...records.map(({ value }) => value))
    const [firstMs, lastMs] = [records[0], records.at(-1)!].map(({ value }) => Date.now() - value)
    // A batch's time begins when its first record is read, which a pause of the batch before may have delayed.
    if (firstMs > waitMs + FILL_PAUSE_MS_MAX) noted(`a batch has waited ${firstMs} ms instead of ${waitMs}`)
    if (records.length < recordsMax) return
    if (lastMs > 0) count('the sink has paused')
    if (lastMs > FILL_PAUSE_MS_MAX) noted(`a batch came ${lastMs} ms after it was full`)
  }
  input.consumer('sink').eachBatch(sink, { recordsMax, waitMs }).catch(noted)
  await kit.advance(1000)

  let gapMs = 1
  void (async () => {
    while (sent.length < RECORDS) {
      if (random() < 0.05) gapMs = [1, 1, 3, 40][below(random, 4)]
      const values = Array<number>(random() < 0.02 ? 50 : 1).fill(Date.now())
      sent.push(...values)
      input.appendBatch(values).catch(noted)
      await new Promise((resolve) => setTimeout(resolve, gapMs))
    }
  })()
  await kit.advance(40 * RECORDS + 1000)
  assert.deepEqual(failures, [])
  assert.deepEqual([staged, sunk], [sent, sent])
}

test('pauses of reading delay no output beyond its bound, and lose no record', async () => {
  const { url } = notingProgram(`
    let out
    export async function onStart({ walrus }) { out = await walrus.topic('out') }
    export default ({ value }, tx) => tx.append(out, { sentMs: value, calledMs: Date.now() })`)
  const usual = { from: 1, seeds: SEEDS, only: 'simulation/read-pauses' }
  const { failed, counts } = await runSeeds(usual, (seed, all) => withTestKit((kit) => tell(kit, seed, all, url)))
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, SEEDS))
    expect([...counts.faults.keys()].sort()).toEqual(['the sink has paused', 'the stage has paused'])
})

test('in the test kit, a pause ends when the clock stops, so settle delivers a full batch', () =>
  withTestKit(async (kit) => {
    const topic = await kit.walrus.topic<number>('in', { codec: 'json' })
    const sizes: number[] = []
    void topic.consumer('sink').eachBatch(({ length }) => sizes.push(length), { recordsMax: 100, waitMs: 1000 })
    for (const value of [1, 2, 3]) {
      await topic.append(value)
      await kit.advance(1)
    }
    await topic.appendBatch(Array(97).fill(4))
    await kit.settle()
    expect(sizes).toEqual([100])
  }))

test('a sink pauses until its batch is due or could be full, but not between rare records', () => {
  const batch = { filled: 0.01, ageMs: 10, leftMs: 190, gapMs: 1 }
  expect(fillPauseMs(batch)).toBe(FILL_PAUSE_MS_MAX)
  expect(fillPauseMs({ ...batch, filled: 0.5 })).toBe(5)
  expect(fillPauseMs({ ...batch, gapMs: 100 })).toBe(0)
  expect(fillPauseMs({ ...batch, gapMs: 100, leftMs: 30 })).toBe(30)
})
