import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { JobQueue } from '#actors/index.js'
import { until } from '../../../core/test/support/waiting.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'
import { expectJobsWhileBlocked } from './blocked-opener.js'

/** Starts the job `held` in this thread. It returns the number of its starts once the returned function is called. */
async function holdJob(queue: JobQueue): Promise<() => Promise<unknown>> {
  const gate = new EventTarget()
  let starts = 0
  queue.work(async (_input, { signal }) => {
    starts++
    await once(gate, 'open')
    return signal.aborted ? 'aborted' : starts
  })
  await queue.add(0, { id: 'held' })
  await until(() => starts > 0)
  const result = queue.result('held')
  await queue.counts()
  return () => {
    gate.dispatchEvent(new Event('open'))
    return result
  }
}

/** Collects the threads that are started for queues. */
function watchQueueThreads(): Worker[] {
  const threads: Worker[] = []
  const { unref } = Worker.prototype
  const spy = vi.spyOn(Worker.prototype, 'unref').mockImplementation(function (this: Worker) {
    if (new Error().stack!.includes('#runThread')) threads.push(this)
    unref.call(this)
  })
  onTestFinished(() => spy.mockRestore())
  return threads
}

test('a plain log starts no thread for its queues until a worker has a timeoutMs, and then before its first job', async () => {
  const threads = watchQueueThreads()
  const queue = await (await openLog()).queue('jobs')
  const finish = await holdJob(queue)
  await queue.add(0, { id: 'timed' })
  expect(threads).toEqual([])
  queue.work(() => threads.length, { timeoutMs: 60_000 })
  expect([await queue.result('timed'), await finish()]).toEqual([1, 1])
})

describe.each([
  ['a plain log', false],
  ['a shared log', true],
])('while the thread that opened %s is blocked', (_kind, shared) => {
  test('another thread adds and runs jobs, and the blocked one keeps the job that it has started', async () => {
    const walrus = await openLog(temporaryDirectory(), { shared })
    const finish = await holdJob(await walrus.queue('jobs'))
    await expectJobsWhileBlocked(walrus)
    expect(await finish()).toBe(1)
  })

  // This waits for two checks, which take real time.
  test('a job that it has not started moves to another thread', { tags: 'deep' }, async () => {
    const walrus = await openLog(temporaryDirectory(), { shared })
    const queue = await walrus.queue('jobs')
    queue.work(() => 'opener')
    await queue.result((await queue.add(0)).id)
    await expectJobsWhileBlocked(walrus)
  })
})

test("if the queues' thread dies, another one takes over, and workers keep their jobs", { tags: 'deep' }, async () => {
  const walrus = await openLog()
  const queue = await walrus.queue('jobs')
  const finish = await holdJob(queue)
  const threads = watchQueueThreads()
  await expectJobsWhileBlocked(walrus)
  const warned = once(process, 'warning')
  await threads[0].terminate()
  expect(await warned).toMatchObject([{ code: 'WALRUS_QUEUE_FAILED' }])
  expect([await finish(), threads.length]).toEqual([1, 2])
})
