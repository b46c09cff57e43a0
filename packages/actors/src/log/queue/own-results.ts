// Warns if a job waits for a job of its own queue that cannot start. Once such jobs fill all slots, the queue stops for good.

import { shown } from '@walrus-log/core'
import { emitWarning } from '../../runtime/threads/thread-warnings.js'
import { after } from '../../runtime/timers.js'
import type { QueueClient } from './queue-client.js'
import { ThreadWatch } from './thread-watch.js'

/** The first look comes after this time, and each further one after twice the last. */
const LOOK_MS = 10_000
const LOOK_MS_MAX = 86_400_000
const FRAMES_MAX = 200

const warned = new WeakSet<object>()

const frameOf = (topic: string): string => `(job of queue ${topic})`

/**
 * Names the function that awaits a worker's handlers. The asynchronous stack of a wait then shows whether a job is waiting, which an
 * `AsyncLocalStorage` would tell only by slowing down every promise.
 */
export const namedForJobs = <Call extends object>(topic: string, call: Call): Call =>
  Object.defineProperty(call, 'name', { value: frameOf(topic) })

/** Returns the outcome of `finished`, which is a wait for the job `id`. */
export function watchWait<Result>(service: QueueClient, id: string, finished: Promise<Result>): Promise<Result> {
  const worker = ThreadWatch.of(service.client).busyWorkerOf(service.place.config.name)
  return worker === undefined || warned.has(worker) ? finished : watch(service, id, finished, worker)
}

async function watch<Result>(
  service: QueueClient,
  id: string,
  finished: Promise<Result>,
  worker: object,
): Promise<Result> {
  const topic = service.place.config.name
  for (let ms = LOOK_MS; ms < LOOK_MS_MAX && (await outlasts(finished, ms)) && isInJobOf(topic); ms *= 2) {
    const warnIfWaiting = (sent: { state: string } | null): void => {
      if (sent?.state !== 'waiting' || warned.has(worker)) return
      warned.add(worker)
      const words = `a job of queue ${topic} awaits job ${shown(id)} of the same queue, which has not started; if such jobs fill all slots, that is a deadlock, so give the awaited jobs a queue of their own`
      emitWarning({ words, code: 'WALRUS_QUEUE_DEADLOCK' })
    }
    if (!warned.has(worker) && !service.client.isClosed) service.ask({ op: 'get', id }).then(warnIfWaiting, () => {})
  }
  return finished
}

function outlasts(promise: Promise<unknown>, ms: number): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = after(ms, () => resolve(true))
    const onSettled = (): void => {
      timer.cancel()
      resolve(false)
    }
    promise.then(onSettled, onSettled)
  })
}

function isInJobOf(topic: string): boolean {
  const { stackTraceLimit } = Error
  // This does not throw if `Error` is frozen.
  Reflect.set(Error, 'stackTraceLimit', FRAMES_MAX)
  const error = new Error()
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  return String(error.stack).includes(frameOf(topic))
}
