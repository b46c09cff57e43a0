// One call of a job's handler in a thread or a child process, and what the worker makes of its answer.

import { isError, type Timer } from '@walrus-log/core'
import { contextOf, decodeValue, encodeResult, type RunLink } from '../log/queue/job-context.js'
import { ownBytes } from '../log/queue/protocol/job-bounds.js'
import type { WorkHandler } from '../log/queue/queue-options.js'
import type { ValueCodec } from '../log/values/codec.js'
import { after, performance } from '../runtime/timers.js'
import type { Answer, JobStart } from './job-messages.js'
import { inTrace, RemoteCall, sendableOf, thrownOf } from './remote-call.js'

/** After a burst of this many values of `progress`, one is sent in each interval. A tight loop would otherwise keep the worker's thread busy. */
const PROGRESS_BURST = 10
const PROGRESS_MS = 100
/** Half of a mailbox. */
const WAITING_BYTES_MAX = 128 * 1024

/** The way to the worker. It must send at once, because the handler may compute for long before the turn ends. */
export interface WorkerLink {
  progress(call: number, progress: Uint8Array): void
  /** Resolves to null once the state is stored. */
  save(call: number, state: Uint8Array): Promise<{ error: unknown; isAborted: boolean } | null>
  /** The size of what was sent, and has not reached the worker. */
  bytesWaiting(): number
}

/** Stands in for the worker's `JobRun`. */
export class RemoteJob extends RemoteCall implements RunLink {
  readonly id: string
  readonly tenant: string | undefined
  readonly attempt: number
  readonly saved: Uint8Array | undefined
  readonly #start: JobStart
  readonly #link: WorkerLink
  #postponedMs: number | undefined
  /** The save that waits for room on the way to the worker. */
  #deferred: Promise<void> | undefined
  #state: Uint8Array | undefined
  #sent: Promise<void> = Promise.resolve()
  #progress: Uint8Array | undefined
  #progressTimer: Timer | undefined
  /** When the values of `progress` so far would have been sent, one in each interval. */
  #progressMs = 0

  constructor(start: JobStart, link: WorkerLink) {
    super()
    const [, id, tenant, attempt, saved] = start
    this.id = id
    this.tenant = tenant ?? undefined
    this.attempt = attempt
    this.saved = saved ?? undefined
    this.#start = start
    this.#link = link
  }

  /** Decodes the input, calls the handler, and encodes its result. Never rejects. */
  async run(handle: WorkHandler<unknown, unknown>, codec: ValueCodec, walrus: unknown): Promise<Answer> {
    const [, , , , , input, trace] = this.#start
    let answer: Answer
    try {
      const result = await inTrace(trace, () => handle(decodeValue(codec, input), contextOf(this, walrus)))
      answer = this.#postponedMs ?? encodeResult(codec, result)
    } catch (error) {
      // `throw postpone(ms)` throws undefined.
      answer = (error === undefined ? this.#postponedMs : undefined) ?? [sendableOf(error)]
    }
    // The worker takes no save after the answer.
    if (this.#deferred !== undefined) await this.#deferred.catch(() => {})
    return answer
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
    this.#link.progress(this.#start[0], this.#progress!)
  }

  postpone(ms: number): void {
    this.#postponedMs = ms
  }

  /** A handler that never yields gets no answers, so its saves are sent without waiting, for as long as they fit. Then only the last is. */
  save(state: Uint8Array): Promise<void> {
    this.#state = state
    if (this.#link.bytesWaiting() < WAITING_BYTES_MAX) return this.#sendSave()
    this.#deferred ??= this.#sent.then(() => {
      this.#deferred = undefined
      return this.#sendSave()
    })
    return this.#deferred
  }

  #sendSave(): Promise<void> {
    this.#sent = this.#link.save(this.#start[0], this.#state!).then((refusal) => {
      if (refusal?.isAborted) this.abort(refusal.error)
      if (refusal != null) throw refusal.error
    })
    return this.#sent
  }
}

/** In the worker: returns what `HandlerThreads.call` resolves to, or throws what the handler has thrown. */
export function resultOf(answer: Answer, run: Pick<RunLink, 'postpone'>): Uint8Array | null | Error {
  if (Array.isArray(answer)) throw thrownOf(answer[0])
  if (typeof answer !== 'number') return answer === null || isError(answer) ? answer : ownBytes(answer)
  run.postpone(answer)
  return null
}
