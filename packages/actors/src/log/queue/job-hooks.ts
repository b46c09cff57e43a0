import { shown, type Timer } from '@walrus-log/core'
import { inNoContext } from '../../runtime/async-context.js'
import { isLackOfRoom } from '../../runtime/lack-of-room.js'
import { emitWarning } from '../../runtime/threads/thread-warnings.js'
import { after } from '../../runtime/timers.js'
import { inTraceOf } from '../../runtime/tracing/records.js'
import { summaryOf } from '../handlers/error-text.js'
import type { RunHost } from './job-run.js'
import { jobInfoOf } from './job-values.js'
import { HOOK_MS_MAX, type Notice, ON_DONE, ON_FAILED, REQUEST_JOBS_MAX, type SentJob } from './protocol/messages.js'
import { headersOf, JOB_HEADERS } from './service/queue-format.js'
import type { Watched } from './thread-watch.js'

type HookHost = Pick<RunHost, 'topic' | 'codec' | 'options' | 'watch' | 'room' | 'wordAt' | 'isCausedByShutdown'>

/** Calls a worker's `onDone` and `onFailed`, beside its jobs. */
export class JobHooks {
  /** See `TakeRequest.hooks`. */
  readonly bits: number
  /** For the next report; see `ReportRequest`. */
  readonly #heard: Notice[] = []
  #awaitsRoom = false
  readonly #host: HookHost
  readonly #onEnded: () => void
  /** The calls that have yet to end, with their time limits, and those that wait for room, with their pauses. */
  readonly #calls = new Map<Watched, Timer>()
  /** Their notices. */
  readonly #notices = new Set<string>()
  #hasWarned = false
  #isClosed = false

  /** `onEnded` is called when there is something to report. */
  constructor(host: HookHost, onEnded: () => void) {
    const { onDone, onFailed } = host.options
    this.bits = (onDone === undefined ? 0 : ON_DONE) | (onFailed === undefined ? 0 : ON_FAILED)
    this.#host = host
    this.#onEnded = onEnded
  }

  get isBusy(): boolean {
    return this.#calls.size > 0
  }

  get hasNews(): boolean {
    return this.#heard.length > 0 || this.#awaitsRoom
  }

  /** Returns the fields of the next report. */
  takeNews(): { hooks: number; heard: Notice[]; awaitsRoom?: true } {
    const news = { hooks: this.bits, heard: this.#heard.splice(0, REQUEST_JOBS_MAX) }
    if (!this.#awaitsRoom) return news
    this.#awaitsRoom = false
    return { ...news, awaitsRoom: true }
  }

  /** Does nothing if the worker lacks that hook. A job that `isOwn` has just finished in this worker. */
  call(sent: SentJob, isOwn: boolean): void {
    const { topic, codec, options, watch, room, wordAt } = this.#host
    const name = sent.state === 'done' ? 'onDone' : 'onFailed'
    const [hook, key] = [options[name], `${sent.job} ${sent.timeMs}`]
    // A new service delivers again what its predecessor has not seen confirmed.
    if (hook === undefined || (this.#notices.has(key) && !isOwn)) return
    const job = jobInfoOf(codec, sent)
    const { id } = job
    // Otherwise a job that runs beside the hook would be blamed if the hook blocked the thread.
    const call: Watched = { job: sent.job, wordAt, name: `${name} of queue ${topic}`, excusedMs: 0, blockedMs: 0 }
    let hasEnded = false
    const end = (problem?: string, isHeard = true): void => {
      if (hasEnded) return
      hasEnded = true
      this.#forget(call)
      this.#notices.delete(key)
      if (isHeard) this.#heard.push([sent.job, sent.timeMs])
      if (isHeard && problem !== undefined) this.#maybeWarn(`${name} ${problem} for job ${shown(id)}`)
      this.#onEnded()
    }
    const repeatLater = (error?: unknown): void => {
      if (hasEnded || this.#isClosed) return
      hasEnded = true
      this.#forget(call)
      this.#notices.add(key)
      const pauseMs = room.delayMs(error)
      const timer = after(pauseMs, () => this.#calls.delete(call) && this.call(sent, true))
      this.#calls.set(call, timer)
      this.#awaitsRoom = true
      this.#onEnded()
    }
    const fail = (error: unknown): void => {
      // After a failure that the shutdown may have caused, another worker repeats the call.
      const isHeard = !this.#host.isCausedByShutdown(error)
      if (isHeard && isLackOfRoom(error)) repeatLater(error)
      else end(`has thrown ${summaryOf(error)}`, isHeard)
    }
    inNoContext(() => {
      try {
        const startedMs = watch.begin(call)
        const called = inTraceOf({ headers: headersOf(sent.record?.[JOB_HEADERS] ?? null) }, () => hook(job))
        if (typeof (called as PromiseLike<unknown> | undefined)?.then !== 'function') return end()
        watch.look()
        const timer = after(HOOK_MS_MAX, () => {
          watch.noteStray(called)
          if (room.hasWaitedSince(startedMs)) repeatLater()
          else end(`has not ended within ${HOOK_MS_MAX / 1000} s`)
        })
        this.#calls.set(call, timer)
        this.#notices.add(key)
        Promise.resolve(called).then(() => end(), fail)
      } catch (error) {
        fail(error)
      }
    })
  }

  #forget(call: Watched): void {
    this.#calls.get(call)?.cancel()
    this.#calls.delete(call)
    this.#host.watch.end(call)
  }

  #maybeWarn(what: string): void {
    if (this.#hasWarned) return
    this.#hasWarned = true
    const words = `${what} of queue ${this.#host.topic}, and is not called for it again; handle errors and limit waits in the hook. This worker reports no further faults of its hooks`
    emitWarning({ words, code: 'WALRUS_HOOK_FAILED' })
  }

  close(): void {
    this.#isClosed = true
    for (const call of this.#calls.keys()) this.#forget(call)
  }
}
