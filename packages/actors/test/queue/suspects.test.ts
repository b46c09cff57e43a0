// How long a suspect and the other jobs of its thread wait for each other.

import { expect, test } from 'vitest'
import { type QueueOptions, type TestKit, withTestKit } from '#actors/index.js'

const MINUTE_MS = 60_000
const never = (): Promise<never> => new Promise(() => {})

/** The queue `jobs` has so many suspects, and `others` has none. `note` records the second at which a job starts. */
async function withSuspects(kit: TestKit, count: number, options?: QueueOptions) {
  await (await kit.walrus.queue('jobs')).addAll(Array(count).fill({ input: 'suspect' }))
  for (let crashes = 0; crashes < 2; crashes++) {
    ;(await kit.walrus.queue('jobs')).work(never, { parallel: count })
    await kit.settle()
    await kit.crash()
  }
  const [beganAt, starts] = [Date.now(), [] as string[]]
  const note = (input: unknown): void => void starts.push(`${input} ${Math.floor((Date.now() - beganAt) / 1000)}`)
  return { jobs: await kit.walrus.queue('jobs', options), others: await kit.walrus.queue('others'), starts, note }
}

test("a suspect waits 30 s for another queue's job, and then holds that queue up for 30 s, and its own for ten minutes", () =>
  withTestKit(async (kit) => {
    const { jobs, others, starts, note } = await withSuspects(kit, 1)
    const hang = (input: unknown) => note(input) ?? never()
    others.work(hang, { parallel: 2 })
    await others.add('earlier')
    await kit.settle()
    await jobs.add('own')
    jobs.work(hang, { parallel: 2 })
    await kit.settle()
    await others.add('later')
    await kit.advance(20 * MINUTE_MS)
    expect(starts).toEqual(['earlier 0', 'suspect 30', 'later 60', 'own 630'])
  }))

test('other jobs start after each minute of suspects', () =>
  withTestKit(async (kit) => {
    const { jobs, others, starts, note } = await withSuspects(kit, 5)
    jobs.work((input) => note(input) ?? kit.sleep(25_000))
    await kit.settle()
    others.work(note)
    await others.add('other')
    await kit.advance(3 * MINUTE_MS)
    expect(starts).toEqual(['suspect 0', 'suspect 25', 'suspect 50', 'other 75', 'suspect 85', 'suspect 110'])
  }))

test("suspects that wait for their queue's rate hold up no other queue, and go before its other jobs", () =>
  withTestKit(async (kit) => {
    const { jobs, others, starts, note } = await withSuspects(kit, 2, { ratePerSecond: 0.01 })
    await jobs.add('own')
    for (const queue of [jobs, others]) queue.work(note)
    await others.add('other', { afterMs: 150_000 })
    await kit.advance(10 * MINUTE_MS)
    expect(starts).toEqual(['suspect 100', 'other 150', 'suspect 200', 'own 300'])
  }))
