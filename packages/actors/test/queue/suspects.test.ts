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

test.for([
  ['while it waits for a job of another queue', 0],
  ['after it has started', 1000],
] as const)('a long suspect that crashes beside other jobs, which came %s, gets a last chance alone', ([, afterMs]) =>
  withTestKit(async (kit) => {
    await withSuspects(kit, 1)
    await (await kit.walrus.queue('others')).add('other', { afterMs })
    const events: string[] = []
    const run = async (input: unknown) => {
      events.push(`${input} starts`)
      await kit.sleep(2 * MINUTE_MS)
      events.push(`${input} ends`)
    }
    async function work(): Promise<void> {
      for (const name of ['others', 'jobs'])
        await kit.walrus
          .queue(name)
          .then((queue) => queue.work(run))
          .then(kit.settle)
    }
    await work()
    await kit.advance(MINUTE_MS)
    expect(events.splice(0).sort()).toEqual(['other starts', 'suspect starts'])
    await kit.crash()
    await work()
    await (await kit.walrus.queue('others')).add('next')
    await kit.advance(5 * MINUTE_MS)
    expect(events).toEqual(['other starts', 'other ends', 'suspect starts', 'suspect ends', 'next starts'])
  }),
)

test('a suspect that also crashes in its last chance fails', () =>
  withTestKit(async (kit) => {
    await withSuspects(kit, 1)
    const states: unknown[] = []
    for (let life = 0; life < 3; life++) {
      const [jobs, others] = [await kit.walrus.queue('jobs'), await kit.walrus.queue('others')]
      for (const queue of [jobs, others]) queue.work(never)
      await kit.advance(MINUTE_MS)
      states.push((await jobs.list('failed'))[0]?.error)
      await kit.crash()
    }
    expect(states).toEqual([undefined, undefined, expect.stringMatching(/HANDLER_CRASHED: 4 workers/)])
  }))
