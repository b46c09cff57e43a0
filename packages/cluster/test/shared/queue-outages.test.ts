import type { JobQueue, Walrus } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { randomOf } from '../../../core/test/support/random.js'
import { OneHost, TIMEOUT_MS } from './one-host.js'
// These are imported on first use. Load them now, so that the imports do not wait for the real disk.
import '@walrus-log/actors/internal/log/host/services/host-queues.js'
import '@walrus-log/actors/internal/log/queue/job-queue.js'

/** An owner, and a process that has opened a queue. */
async function startProcesses(refusesDirect = false) {
  const host = Object.assign(new OneHost(randomOf(1)), { refusesDirect })
  onTestFinished(() => host.release())
  let opened!: [JobQueue, Walrus]
  void host.start(async () => {})
  await host.pass(1000)
  void host.start(async (walrus) => {
    opened = [await walrus.queue('jobs'), walrus]
  })
  await host.pass(1000)
  const [owner, client] = host.sharers
  /** Runs the step in the client, and then lets a moment pass. */
  async function run<Result>(step: (queue: JobQueue, walrus: Walrus) => Result | Promise<Result>): Promise<Result> {
    let result!: Promise<Result>
    let isSettled = false
    client.main.post(() => {
      result = Promise.resolve(step(...opened))
      void Promise.allSettled([result]).then(() => {
        isSettled = true
      })
    })
    expect(await host.pass(5 * TIMEOUT_MS, () => isSettled), 'the step has ended').toBe(true)
    await host.pass(100)
    return result
  }
  return { host, owner, client, run }
}

const never = () => new Promise(() => {})

test('a worker closes during an outage, although its handler ignores its signal', async () => {
  const { host, owner, run } = await startProcesses()
  const worker = await run((queue) => queue.work(never))
  await run((queue) => queue.add(1))
  host.suspend([owner.main, owner.forwarder])
  await expect(run(() => worker.close())).rejects.toMatchObject({ code: 'NO_QUORUM' })
})

test.each([false, true])(
  'a worker that has closed during an outage gets no job from the next owner (forwarded: %s)',
  async (refusesDirect) => {
    const { host, owner, run } = await startProcesses(refusesDirect)
    await run((queue) => queue.add(1, { afterMs: 2000 }))
    const worker = await run((queue) => queue.work(never))
    host.suspend([owner.main, owner.forwarder])
    await run(() => worker.close())
    host.kill(owner)
    await host.pass(1000)
    expect(await run((queue) => queue.admin.status())).toMatchObject({
      workers: [],
      stats: { counts: { waiting: 1, running: 0 } },
    })
  },
)

test('a worker goes on after a restart of its forwarding thread', async () => {
  const { client, run } = await startProcesses()
  const signals: AbortSignal[] = []
  const worker = await run((queue) =>
    queue.work((input, { signal }) => (signals.push(signal) === 1 ? never() : input), { parallel: 2 }),
  )
  await run((queue) => queue.add('input', { id: 'job' }))
  client.log.killForwarder()
  expect(await run((queue) => queue.result('job'))).toBe('input')
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, false])
  await run(() => worker.close())
  expect(await run((queue) => queue.admin.status())).toMatchObject({ workers: [] })
})
