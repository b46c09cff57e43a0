// `queue.workBatch` is `work` with many jobs at once, which a `Batcher` joins. The service still grants each job, by its tenant and priority.

import { performance } from '../../runtime/timers.js'
import type { BatchLimits } from '../handlers/batch-limits.js'
import { Batcher, type BatchItem, type Part } from '../handlers/batcher.js'
import type { CallTimer } from '../handlers/call-timer.js'
import { errorText } from '../handlers/error-text.js'
import { excuseOf, hasCode } from '../handlers/verdict.js'
import { callWorkBatch, type EncodedJob, type EncodedResults } from './batch-context.js'
import type { HandlerThreads, JobCaller, JobRun, RunHost } from './job-run.js'
import type { Watched } from './thread-watch.js'
import type { WorkBatch } from './work-batch.js'

interface Item extends BatchItem {
  readonly job: EncodedJob
  readonly isSuspect: boolean
  readonly callTimer: CallTimer
}

type Result = Uint8Array | null | Error

export class JobBatches implements JobCaller {
  readonly runsInWorker: boolean
  readonly #host: RunHost
  readonly #handle: WorkBatch<unknown, unknown> | HandlerThreads
  readonly #batcher: Batcher<Item, Result>

  /** `parallel` is the worker's, which may change. */
  constructor(host: RunHost, handle: WorkBatch<unknown, unknown> | HandlerThreads, parallel: () => number) {
    const { itemsMax, waitMs, timeoutMs } = host.options.batch!
    this.runsInWorker = typeof handle === 'function'
    this.#host = host
    this.#handle = handle
    const limits: BatchLimits = {
      itemsMax,
      waitMs,
      // A thread or a process keeps the time limit itself, so that its start does not count.
      timeoutMs: this.runsInWorker ? timeoutMs : undefined,
      get parallel() {
        return parallel()
      },
    }
    this.#batcher = new Batcher<Item, Result>({
      subject: `a worker of queue ${host.topic}`,
      limits,
      call: (part) => this.#callHandler(part),
      isExcused(error, startedMs) {
        const isLateForRoom = hasCode(error, 'HANDLER_TIMEOUT') && host.room.hasWaitedSince(startedMs)
        return excuseOf(error, { isShutdown: host.isCausedByShutdown(error), isLateForRoom }) !== undefined
      },
      isEnding: () => host.isClosing(),
      mayGetMore: (items) => !Iterator.from(items).some(({ isSuspect }) => isSuspect),
    })
  }

  async call(run: JobRun, input: Uint8Array | null): Promise<Result> {
    const { id, tenant, attempt, isSuspect, callTimer } = run
    const item = {
      id: String(run.job),
      attempt,
      bytes: input?.length ?? 0,
      job: { id, tenant, attempt, input },
      isSuspect,
      callTimer,
    }
    const added = this.#batcher.add(item)
    run.onAbort = () => this.#batcher.abort(item, run.signal.reason)
    return (await added) ?? null
  }

  /** See `TakeRequest`. */
  get outage(): string | undefined {
    const { outage } = this.#batcher
    return outage && errorText(outage.error)
  }

  /** Call when the worker begins to close. */
  hurry(): void {
    this.#batcher.reconsider()
  }

  async #callHandler({ items, signal }: Part<Item>): Promise<EncodedResults> {
    const { codec, walrus, watch, topic } = this.#host
    const handle = this.#handle
    const jobs = items.map(({ job }) => job)
    const onSent = (): void => {
      const nowMs = performance.now()
      for (const { callTimer } of items) callTimer.start(nowMs)
    }
    if (typeof handle !== 'function') return handle.callBatch(jobs, signal, onSent)
    // No single job is blamed if the batch blocks the thread, and neither is a job that runs beside it.
    const call: Watched = { job: 0, wordAt: -1, name: `a batch of queue ${topic}`, excusedMs: 0, blockedMs: 0 }
    watch.begin(call)
    try {
      return await callWorkBatch(handle, codec, jobs, { signal, walrus })
    } finally {
      watch.end(call)
    }
  }
}
