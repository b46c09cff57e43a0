// Workers that an actor has opened.

import { expect, test } from 'vitest'
import { type ActorRef, defineActor, WalrusError, withTestKit } from '#actors/index.js'
import { openLog, temporaryDirectory, workerUrl } from '../log/fixture.js'
import { collectWarnings } from '../transaction/support.js'

const HOUR_MS = 3_600_000

type Converter = ActorRef<{ convert(input: unknown): void }>

/** Its jobs take 20 s, so that its restarts are too rare to stop it. The job 'bad' then makes it throw. */
const converter = (sleep: (ms: number) => Promise<void>, call: 'ask' | 'tell', errorOf: () => Error | undefined) =>
  defineActor((context) => ({
    async onStart() {
      const queue = await context.walrus.queue('jobs')
      queue.work(async (input) => {
        await sleep(20_000)
        await (context.self as unknown as Converter)[call].convert(input)
        await sleep(1000)
      })
    },
    convert(input: unknown) {
      const error = input === 'bad' ? errorOf() : undefined
      if (error !== undefined) throw error
    },
  }))

test.for([
  ['ask', /corrupt/],
  ['tell', /HANDLER_CRASHED/],
] as const)('a job that makes its own actor fail by %s fails, and the next job runs', ([call, error]) =>
  withTestKit(async ({ walrus, sleep, until }) => {
    collectWarnings()
    const queue = await walrus.queue('jobs')
    for (const id of ['bad', 'good']) await queue.add(id, { id })
    await walrus.spawn(converter(sleep, call, () => new Error('corrupt')))
    await until(queue.result('good'), HOUR_MS)
    await expect(until(queue.result('bad'), HOUR_MS)).rejects.toThrow(error)
  }),
)

test('an actor that restarts for a full disk counts no crash for its jobs', () =>
  withTestKit(async ({ walrus, sleep, advance, until }) => {
    collectWarnings()
    const queue = await walrus.queue('jobs')
    let error: Error | undefined = new WalrusError('DISK_FULL', 'the disk has no room')
    await queue.add('bad', { id: 'bad' })
    await walrus.spawn(converter(sleep, 'tell', () => error))
    await advance(HOUR_MS / 4)
    error = undefined
    await until(queue.result('bad'), HOUR_MS)
  }))

test("jobs that end their actor's thread do not use up its restarts", async () => {
  collectWarnings()
  const walrus = await openLog(temporaryDirectory())
  const queue = await walrus.queue('jobs')
  for (const id of ['poison', 'good']) await queue.add(id, { id })
  const actor = await walrus.spawn(workerUrl('job-stage'), { supervision: { restartsMax: 2, pauseMs: 1 } })
  let hasEnded = false
  void walrus.watch(actor).then(() => {
    hasEnded = true
  })
  await expect
    .poll(async () => {
      await queue.retryAll({ delayed: true })
      const { done, failed } = await queue.counts()
      return hasEnded || done + failed === 2
    })
    .toBe(true)
  expect([hasEnded, await queue.counts()]).toMatchObject([false, { done: 1, failed: 1 }])
})
