// What a suspect shows, and how its delay or a backoff is ended early.

import { expect, test } from 'vitest'
import { withTestKit } from '#actors/index.js'
import type { Outcome } from '#actors/log/queue/protocol/messages.js'
import { Script } from './script.js'

const HOUR_MS = 3_600_000

test.for(['retry', 'retryAll'])('a suspect shows its crashes and its time, and %s starts it at once', (call) =>
  withTestKit(async (kit) => {
    await (await kit.walrus.queue('jobs')).add(null, { id: 'job' })
    const shown: unknown[] = []
    for (let crashes = 0; crashes < 2; crashes++) {
      const queue = await kit.walrus.queue('jobs')
      const { crashes, isSuspect } = (await queue.get('job'))!
      shown.push([crashes, isSuspect])
      queue.work(() => new Promise(() => {}))
      await kit.advance(1000)
      await kit.crash()
    }
    expect(shown).toEqual([
      [undefined, undefined],
      [1, undefined],
    ])
    const [queue, nowMs] = [await kit.walrus.queue('jobs'), Date.now()]
    expect(await queue.list('delayed')).toMatchObject([{ crashes: 2, isSuspect: true, dueAt: nowMs + 10_000 }])
    const delayed = true
    expect(Number(await (call === 'retry' ? queue.retry('job', { delayed }) : queue.retryAll({ delayed })))).toBe(1)
    expect(await queue.get('job')).toMatchObject({ state: 'waiting', attempts: 0, crashes: 2, isSuspect: true })
    queue.work(() => Date.now(), { onDone() {} })
    expect(await kit.until(queue.result('job'))).toBe(nowMs)
    expect(await queue.get('job')).not.toHaveProperty('crashes')
  }),
)

async function failForAnHour(world: Script): Promise<[job: number, timeMs: number]> {
  const [[job]] = await world.take()
  const outcomes: Outcome[] = [[job, world.sequence, 'retry', HOUR_MS, ['error', null]]]
  await world.ask({ op: 'report', worker: 1, outcomes, progress: [] })
  return [job, (await world.get('job'))!.timeMs]
}

test('an ended delay outlasts a takeover, and a late repeat does not end the next one', async () => {
  const world = new Script()
  world.add({ id: 'job' })
  const delay = await failForAnHour(world)
  expect(await world.ask({ op: 'retryDelayed', jobs: [delay, delay, [1000, 0]] })).toBe(1)
  world.crash()
  expect(await world.get('job')).toMatchObject({ state: 'waiting', attempts: 1, note: ['error', null] })
  await failForAnHour(world)
  expect(await world.ask({ op: 'retryDelayed', jobs: [delay] })).toBe(0)
  expect(await world.get('job')).toMatchObject({ state: 'delayed' })
})

test('a request that is invalid, or does not fit on the disk, ends no delay', async () => {
  const world = new Script()
  world.add({ id: 'job' })
  const delay = await failForAnHour(world)
  for (const jobs of [undefined, [delay, [delay[0]]], [delay, [-1, 0]], [delay, [0, Number.NaN]]])
    await expect(world.ask({ op: 'retryDelayed', jobs: jobs as never })).rejects.toMatchObject({ field: 'jobs' })
  for (const roomBytes of [0, 20_000]) {
    world.roomBytes = roomBytes
    await expect(world.ask({ op: 'retryDelayed', jobs: [delay] })).rejects.toMatchObject({ code: 'DISK_FULL' })
  }
  expect(await world.get('job')).toMatchObject({ state: 'delayed' })
})
