import { shown, type Timer } from '@walrus-log/core'
import { inNoContext } from '../../runtime/async-context.js'
import { emitWarning } from '../../runtime/threads/thread-warnings.js'
import { after } from '../../runtime/timers.js'
import { HOOK_MS_MAX, type Notice, ON_DONE, ON_FAILED, type SentJob } from '../common/queue.js'
import { summaryOf } from '../groups/each/each-options.js'
import type { RunHost } from './job-run.js'
import { jobInfoOf } from './job-values.js'

type HookHost = Pick<RunHost, 'topic' | 'codec' | 'options' | 'isCausedByShutdown'>

/** Calls a worker's `onDone` and `onFailed`, beside its jobs. */
export class JobHooks {
  /** See `TakeRequest.hooks`. */
  readonly bits: number
  /** For the next report. */
  readonly heard: Notice[] = []
  readonly #host: HookHost
  readonly #onEnded: () => void
  /** By notice: the time limits of the calls that have yet to end. */
  readonly #calls = new Map<string, Timer>()
  #hasWarned = false

  /** `onEnded` is called when a call has ended. */
  constructor(host: HookHost, onEnded: () => void) {
    const { onDone, onFailed } = host.options
    this.bits = (onDone === undefined ? 0 : ON_DONE) | (onFailed === undefined ? 0 : ON_FAILED)
    this.#host = host
    this.#onEnded = onEnded
  }

  get isBusy(): boolean {
    return this.#calls.size > 0
  }

  /** Does nothing if the worker lacks that hook. A job that `isOwn` has just finished in this worker. */
  call(sent: SentJob, isOwn: boolean): void {
    const { codec, options } = this.#host
    const name = sent.state === 'done' ? 'onDone' : 'onFailed'
    const [hook, key] = [options[name], `${sent.job} ${sent.timeMs}`]
    // A new service delivers again what its predecessor has not seen confirmed.
    if (hook === undefined || (this.#calls.has(key) && !isOwn)) return
    const job = jobInfoOf(codec, sent)
    const { id } = job
    let timer: Timer | undefined
    let hasEnded = false
    const end = (problem?: string, isHeard = true): void => {
      if (hasEnded) return
      hasEnded = true
      timer?.cancel()
      if (this.#calls.get(key) === timer) this.#calls.delete(key)
      if (isHeard) this.heard.push([sent.job, sent.timeMs])
      if (isHeard && problem !== undefined) this.#maybeWarn(`${name} ${problem} for job ${shown(id)}`)
      this.#onEnded()
    }
    // After a failure that the shutdown may have caused, another worker repeats the call.
    const fail = (error: unknown): void => end(`has thrown ${summaryOf(error)}`, !this.#host.isCausedByShutdown(error))
    inNoContext(() => {
      try {
        const called: unknown = hook(job)
        if (typeof (called as PromiseLike<unknown> | undefined)?.then !== 'function') return end()
        timer = after(HOOK_MS_MAX, () => end(`has not ended within ${HOOK_MS_MAX / 1000} s`))
        this.#calls.set(key, timer)
        Promise.resolve(called).then(() => end(), fail)
      } catch (error) {
        fail(error)
      }
    })
  }

  #maybeWarn(what: string): void {
    if (this.#hasWarned) return
    this.#hasWarned = true
    const words = `${what} of queue ${this.#host.topic}, and is not called for it again; handle errors and limit waits in the hook. This worker reports no further faults of its hooks`
    emitWarning({ words, code: 'WALRUS_HOOK_FAILED' })
  }

  close(): void {
    for (const timer of this.#calls.values()) timer.cancel()
    this.#calls.clear()
  }
}
