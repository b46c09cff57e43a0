import type { Timer } from '@walrus-log/core'
import { contextOf, decodeValue, encodeResult, type RunLink } from '../log/queue/job-context.js'
import type { WorkHandler } from '../log/queue/queue-options.js'
import { codecOf } from '../log/values/codec.js'
import { inNoContext } from '../runtime/async-context.js'
import { spawnFailed } from '../runtime/threads/module-loader.js'
import { after, performance } from '../runtime/timers.js'
import { inContext, outsideTrace } from '../runtime/tracing/active-context.js'
import { contextOf as traceContextOf } from '../runtime/tracing/open-telemetry.js'
import { IncarnationContext } from '../system/kernel/context.js'
import { defineActor } from '../system/kernel/define-actor.js'
import { toError } from '../system/kernel/errors.js'
import type { ActorRef } from '../system/kernel/ref.js'
import type { LaneTransport } from '../system/transport/lane-transport.js'
import type { Answer, JobRunner, JobStart, RunnerArgs, WorkerInbox } from './job-messages.js'

/** After a burst of this many values of `progress`, one is sent in each interval. A tight loop would otherwise keep the worker's thread busy. */
const PROGRESS_BURST = 10
const PROGRESS_MS = 100
const FOREVER = { timeoutMs: Number.POSITIVE_INFINITY }

/** Stands in for the `JobRun` in the worker's thread. */
class RemoteRun implements RunLink {
  readonly id: string
  readonly tenant: string | undefined
  readonly attempt: number
  readonly saved: Uint8Array | undefined
  postponedMs: number | undefined
  readonly #call: number
  readonly #inbox: ActorRef<WorkerInbox>
  readonly #flush: () => void
  #controller: AbortController | undefined
  #progress: Uint8Array | undefined
  #progressTimer: Timer | undefined
  /** When the values of `progress` so far would have been sent, one in each interval. */
  #progressMs = 0

  constructor([call, id, tenant, attempt, saved]: JobStart, inbox: ActorRef<WorkerInbox>, flush: () => void) {
    this.id = id
    this.tenant = tenant ?? undefined
    this.attempt = attempt
    this.saved = saved ?? undefined
    this.#call = call
    this.#inbox = inbox
    this.#flush = flush
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    return this.#controller.signal
  }

  abort(reason: unknown): void {
    this.#controller ??= new AbortController()
    inNoContext(() => this.#controller!.abort(reason))
  }

  setProgress(progress: Uint8Array): void {
    this.#progress = progress
    if (this.#progressMs - performance.now() < PROGRESS_BURST * PROGRESS_MS) this.#sendProgress()
    else this.#progressTimer ??= after(PROGRESS_MS, () => this.#sendProgress())
  }

  #sendProgress(): void {
    this.#progressTimer?.cancel()
    this.#progressTimer = undefined
    this.#progressMs = Math.max(this.#progressMs, performance.now()) + PROGRESS_MS
    outsideTrace(() => this.#inbox.tell.progress(this.#call, this.#progress!))
    this.#flush()
  }

  postpone(ms: number): void {
    this.postponedMs = ms
  }

  async save(state: Uint8Array): Promise<void> {
    const asked = outsideTrace(() => this.#inbox.ask.with(FOREVER).save(this.#call, state))
    this.#flush()
    const refusal = await asked
    if (refusal == null) return
    if (refusal.isAborted) this.abort(refusal.error)
    throw refusal.error
  }
}

/** Runs one job at a time, in a thread of its own. Inputs and results are decoded and encoded here. */
export default defineActor<JobRunner, RunnerArgs>(
  (context) => {
    const { topic, inbox } = context.args
    const { services, outbox } = IncarnationContext.partsOf(context).kernel
    const codec = codecOf(topic)
    // A handler may compute for long before the turn ends.
    const flush = (): void => (outbox as LaneTransport).endTurn()
    let handle: WorkHandler<unknown, unknown>
    let current: RemoteRun | undefined
    return {
      async load(url) {
        try {
          handle = (await services.load(url)) as typeof handle
        } catch (error) {
          return toError(error)
        }
        return typeof handle === 'function' ? null : spawnFailed(url, 'its default export is not a function')
      },
      async run(...start): Promise<Answer> {
        const [, , , , , input, trace] = start
        const run = new RemoteRun(start, inbox, flush)
        current = run
        // This shows the worker that the job has begun.
        flush()
        const call = (): unknown => handle(decodeValue(codec, input), contextOf(run, context.walrus))
        let result: unknown
        try {
          result = await inNoContext(() => (trace === null ? call() : inContext(traceContextOf(trace), call)))
        } catch (error) {
          // `throw postpone(ms)` throws undefined.
          if (error !== undefined || run.postponedMs === undefined) return [toError(error)]
        }
        return run.postponedMs ?? encodeResult(codec, result)
      },
      abort: (reason) => current?.abort(reason),
    }
  },
  { reentrant: true },
)
