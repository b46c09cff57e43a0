import { setImmediate } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { withTestKit } from '#actors/index.js'
import { JobHooks } from '#actors/log/queue/job-hooks.js'
import type { SentJob } from '#actors/log/queue/protocol/messages.js'
import { checkWork } from '#actors/log/queue/queue-options.js'
import { RoomWait } from '#actors/log/queue/room-wait.js'
import { ThreadWatch, type Watched } from '#actors/log/queue/thread-watch.js'
import { CODECS } from '#actors/log/values/codec.js'
import { openInlineLog, readAll } from '../log/fixture.js'

const TRACEPARENT = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'
const BLOCK_MS = 250

test("a hook continues its job's trace, also in a worker that has not run the job", () =>
  withTestKit(async ({ walrus, advance, until }) => {
    const [queue, done] = [await walrus.queue('jobs'), await walrus.topic('done', { codec: 'json' })]
    const listener = queue.work(() => {}, { onDone: () => done.append(null) })
    async function runJobs(): Promise<void> {
      await queue.topic.append(1, { headers: { traceparent: TRACEPARENT } })
      await queue.add(2)
      await advance(100)
    }
    await runJobs()
    listener.parallel = 0
    queue.work(() => {})
    await advance(100)
    await runJobs()
    const traces = (await until(readAll(done))).map(({ headers }) => headers?.['traceparent'])
    expect(traces).toEqual([TRACEPARENT, undefined, TRACEPARENT, undefined])
  }))

test.for(['before', 'after'])('a running job is not blamed if a hook blocks %s an await', async (when) => {
  const { topic } = await (await openInlineLog()).queue('jobs')
  const watch = ThreadWatch.of(topic.parts.client)
  async function onDone(): Promise<void> {
    if (when === 'after') await setImmediate()
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BLOCK_MS)
  }
  const options = checkWork(() => {}, { onDone }, 'jobs')
  const room = new RoomWait(topic.parts as never)
  const host = { topic: 'jobs', codec: CODECS.json, options, watch, room, wordAt: -1, isCausedByShutdown: () => false }
  const done: SentJob = {
    job: 1,
    state: 'done',
    attempts: 1,
    timeMs: 0,
    progress: null,
    record: null,
    note: null,
    isNoteLost: false,
  }
  const running: Watched = { job: 0, wordAt: -1, name: 'a job', excusedMs: 0, blockedMs: 0 }
  watch.begin(running)
  await new Promise<void>((ended) => new JobHooks(host, ended).call(done, true))
  watch.end(running)
  expect(running.excusedMs).toBeGreaterThanOrEqual(BLOCK_MS - 1)
})
