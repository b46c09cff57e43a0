// Calls the handler of one `BatchRun`, and acts on each call's outcome. Each call is a step of the run, so that rebalances and closes come between
// the parts of a batch that is being split.
//
// Invariants:
//
//   a call has at most recordsMax records, and they take at most bytesMax unless there is only one
//   the cursors pass a record only after a call with it has resolved, its dead letter is durable, or the sink's position has passed it
//   the sink's position passes a bad record only after its dead letter is durable
//   in a journaled actor, a call's result counts only once the state that the call could see is durable

import { WalrusError } from '@walrus-log/core'
import { emitWarning, isWorthWarning } from '../../../runtime/threads/thread-warnings.js'
import { performance } from '../../../runtime/timers.js'
import { closedError } from '../../common/errors.js'
import { type Attempt, publishAttempt, recordAttempts } from '../../handlers/attempts.js'
import { BatchCall, type CallOutcome } from '../../handlers/batch-call.js'
import { errorText, summaryOf } from '../../handlers/error-text.js'
import { Evidence } from '../../handlers/evidence.js'
import { isNonRetryable } from '../../handlers/non-retryable-error.js'
import type { RoomPacer } from '../../handlers/room-pacer.js'
import { callWatched, isWarningDue, pauseForOutage, type WatchedPart } from '../../handlers/split-calls.js'
import { excuseOf, verdictOf } from '../../handlers/verdict.js'
import type { LogRecord } from '../../read/batch.js'
import { DeadLetters } from '../dead-letters.js'
import type { BatchContext, DeliverBatch, FilledBatchOptions } from './batch-options.js'
import type { Outlast } from './outlasting.js'
import { circumstancesOf, type EachParts, noCounts, ownerEndingError, subjectOf } from './run.js'
import { rangesOf, SinkBatch, textOf } from './sink-batch.js'
import { type BatchPositions, SinkPositions, textsOf } from './sink-positions.js'

const NO_EXCUSE = { isShutdown: false, isLateForRoom: false }

/** What the calls need of their run. */
export interface SinkRun {
  readonly parts: EachParts
  readonly options: FilledBatchOptions
  readonly room: RoomPacer
  readonly outlast: Outlast
  isEnding(): boolean
  isStopped(): boolean
  /** Whether the assignment has changed since the batch was begun. */
  isStale(): boolean
  isPaused(): boolean
  pause(): void
}

export class SinkCalls {
  readonly totals = noCounts()
  batch: SinkBatch
  /** Whether the sink's positions were loaded since the last change of the assignment, and since the last pause began. */
  isSinkLoaded = false
  /** The running call of the handler or of `positions`. After a stop, the last one. */
  call: BatchCall<unknown> | undefined
  /** Set while `failNow` waits for the running call to be given up. That call's failure is then no evidence. */
  isInterrupted = false
  readonly #run: SinkRun
  readonly #deliver: DeliverBatch<unknown>
  readonly #sink: SinkPositions | undefined
  readonly #evidence = new Evidence()
  readonly #subject: string
  #letters: DeadLetters | undefined
  #startedMs = 0
  #hasDelayedLetter = false
  #hasWarnedOfPositions = false

  constructor(run: SinkRun, deliver: DeliverBatch<unknown>) {
    this.#run = run
    this.#deliver = deliver
    this.#sink = run.options.positions && new SinkPositions(run.parts)
    this.#subject = subjectOf(run.parts)
    this.batch = new SinkBatch(run.options, this.#evidence)
  }

  async open(): Promise<void> {
    const { parts, options, outlast } = this.#run
    const { deadLetters } = options
    parts.session.progress.keepsMarks = true
    if (deadLetters !== undefined)
      this.#letters = await outlast(() => DeadLetters.open(parts.client, deadLetters, parts.topic.config.codec))
    if (!this.#run.isEnding()) await this.#commitAll()
  }

  close(): Promise<void> | undefined {
    return this.#letters?.close()
  }

  get needsPositions(): boolean {
    return this.#sink !== undefined && !this.isSinkLoaded && this.#run.parts.session.held.all.length > 0
  }

  get hasLostPartition(): boolean {
    const { progress, held } = this.#run.parts.session
    if (!this.#run.isStale()) return false
    return [...rangesOf(this.batch.records).keys()].some((at) => held.get(at) === undefined || !progress.isInFlight(at))
  }

  putBack(): void {
    const { dueMs, isRetrying } = this.batch
    this.#run.parts.session.putBack()
    this.batch = new SinkBatch(this.#run.options, this.#evidence)
    // Frequent rebalances must not keep a batch from becoming due.
    this.batch.dueMs = isRetrying ? undefined : dueMs
  }

  #commitAll(): Promise<void> {
    // In one step with the end of the call, so that a close commits the batch too.
    this.#run.parts.session.handle()
    this.batch = new SinkBatch(this.#run.options, this.#evidence)
    return this.#commit()
  }

  #commit(): Promise<void> {
    const { session, use } = this.#run.parts
    return this.#run.outlast(() => use(() => session.commitHandled()))
  }

  /** Commits the resolved part of the batch, so that a crash during the rest of it repeats neither those calls nor their dead letters. */
  #commitResolved(): Promise<void> {
    if (this.batch.records.length === 0) return this.#commitAll()
    this.#show()
    return this.#commit()
  }

  #show(): void {
    const { progress, held } = this.#run.parts.session
    this.batch.showIn(
      progress,
      held.places.map(({ partition }) => partition),
    )
  }

  /** Throws if the run must end. */
  async loadPositions(): Promise<void> {
    const failure = await this.#maybeLoadPositions()
    if (failure !== undefined && !this.#isExcused(failure.error)) await this.#failedWhole(failure.error)
  }

  /** If the sink's positions have moved, puts the batch back and continues there. Resolves to the failure of `positions`, if any. */
  async #maybeLoadPositions(): Promise<{ error: unknown } | undefined> {
    const { parts, options, outlast } = this.#run
    const outcome = await this.#call({ first: undefined, rank: 1 }, () => options.positions!())
    if ('error' in outcome) return outcome
    const texts = textsOf(outcome.result)
    const follow = async (): Promise<void> => {
      if (this.#run.isStale()) return
      const partitions = parts.session.held.places.map(({ partition }) => partition)
      if ((await this.#sink!.load(texts, partitions)) || this.batch.records.length === 0) {
        this.putBack()
        for (const partition of partitions) await this.#sink!.seek(partition)
      }
      this.isSinkLoaded = true
    }
    if (!this.#run.isStopped()) await outlast(() => parts.use(follow))
    return undefined
  }

  /** Makes the batch's next call: for all of it, a part, a witness, or the position after a dead letter. Throws if the run must end. */
  async attempt(): Promise<void> {
    const { options, outlast } = this.#run
    const { batch } = this
    const { split, lettered } = batch
    const { watcher } = options
    if (watcher !== undefined) split.cutBefore((record) => watcher.isSuspect(record))
    const part = lettered === undefined ? split.next : []
    const around = this.#sink && (await outlast(() => this.#sink!.around(endsOf(part, split.head[0], lettered))))
    this.isSinkLoaded = around !== undefined
    const run = this.#run
    if (this.needsPositions || run.isStale() || run.isEnding() || run.isPaused() || this.isInterrupted) return
    const [first] = part
    const attempt = batch.failuresOf(first) + 1
    batch.positions = around?.positions
    batch.active = part.length > 0 ? part : split.head
    batch.lastCall = { startedAt: Date.now(), error: null }
    this.totals.running = 1
    // The handler may change its array and its records' bytes, and the next attempt needs both as they were.
    const given = part.map((record) => record.asStored())
    // Earlier threads have waited after the earlier attempts.
    const onVerdict = (rank: number): void => batch.setFailures(first, split.attemptOf(rank) - 1)
    const outcome = await this.#call({ first, rank: split.rankOf(attempt), onVerdict }, (signal) =>
      this.#deliver(given, this.#contextOf(attempt, signal, around)),
    )
    this.totals.running = 0
    if (run.isStopped()) return this.#publish(part, 'released')
    batch.dueMs = 0
    if ('error' in outcome) return this.#failed(part, outcome.error)
    this.#publish(part, 'done')
    if (around !== undefined) this.#sink!.advance([...around.positions.values()])
    if (lettered !== undefined) return this.#passLetter()
    split.succeeded()
    const handled = batch.update()
    this.totals.handled += handled
    if (handled > 0) await this.#commitResolved()
  }

  /** Calls the application. Resolves at once if the call times out, or if the run stops. Never rejects. */
  async #call(
    part: Omit<WatchedPart, 'evidence'>,
    handle: (signal: AbortSignal) => unknown,
  ): Promise<CallOutcome<unknown>> {
    const { parts, options } = this.#run
    const { timeoutMs, watcher } = options
    const call = new BatchCall()
    const untilDurable = async (signal: AbortSignal): Promise<unknown> => {
      const result = await handle(signal)
      await parts.scope?.whenDurable?.()
      return result
    }
    this.call = call
    this.#startedMs = performance.now()
    const watched = { ...part, evidence: this.#evidence }
    const running = call.run((signal) => callWatched(watcher, watched, () => untilDurable(signal)), timeoutMs)
    watcher?.onChange()
    const outcome = await running
    if (!this.#run.isStopped()) this.call = undefined
    return outcome
  }

  /** A handler that stores positions which are never loaded would only seem to be exactly once. */
  #contextOf(attempt: number, signal: AbortSignal, around: BatchPositions | undefined): BatchContext {
    if (around !== undefined)
      return { attempt, signal, positions: new Map(around.positions), previous: around.previous }
    const none = (): Map<number, never> => {
      const words = `the handler of ${this.#subject} uses positions, which are empty; pass the option positions, or export it from the module`
      if (!this.#hasWarnedOfPositions) emitWarning({ words, code: 'WALRUS_OPTIONS' })
      this.#hasWarnedOfPositions = true
      return new Map<number, never>()
    }
    return {
      attempt,
      signal,
      get positions() {
        return none()
      },
      get previous() {
        return none()
      },
    }
  }

  async #failed(part: readonly LogRecord[], error: unknown): Promise<void> {
    const { batch } = this
    const startedMs = this.#startedMs
    let unloaded: { error: unknown } | undefined
    this.isSinkLoaded = false
    if (this.#sink !== undefined && !this.#run.isEnding()) {
      // The sink may have stored the records although the call has failed, or a former owner has. Neither costs an attempt.
      unloaded = await this.#maybeLoadPositions()
      if (unloaded === undefined) this.#sink.requireNoRepeatedLapse(error)
      if (this.batch !== batch) return
      this.#startedMs = startedMs
    }
    if (this.isInterrupted || this.#isExcused(error, part)) return
    if (this.#letters === undefined) return this.#failedWhole(error)
    // Neither a sink that cannot be read nor a call without records says anything about a record.
    if (unloaded !== undefined || batch.lettered !== undefined) return this.#failedWhole(unloaded?.error ?? error)
    const { split } = batch
    const { session, use } = this.#run.parts
    if (part.length === 1)
      await batch.addWitnesses((records, limits) =>
        this.#run.outlast(() => use(() => session.held.takeInto(records, limits))),
      )
    const step = split.failed(error)
    if (step === 'outage') this.#pauseForOutage(error)
    else if (step === 'counts') await this.#count(split.head, split.error)
  }

  async #failedWhole(error: unknown): Promise<void> {
    if (this.#letters === undefined) return this.#count(this.batch.records, error)
    if (isNonRetryable(error)) throw this.#lastError(this.#nameOf([]), 1, [], error)
    this.#pauseForOutage(error)
  }

  /** Whether the failure is not the batch's. Otherwise its error is noted. */
  #isExcused(error: unknown, part: readonly LogRecord[] = []): boolean {
    const { parts, room, isEnding, pause } = this.#run
    const { batch } = this
    // While the run ends, the group's next consumer repeats the batch whatever the error.
    const isLeft = isEnding() || this.hasLostPartition
    const excuse = excuseOf(error, circumstancesOf(parts, error, false, room.hasWaitedSince(this.#startedMs)))
    if (isLeft || excuse?.kind === 'release') {
      this.#publish(part, 'released')
      if (parts.client.isShuttingDown) throw closedError()
      if (!isLeft && !parts.options.follow) throw ownerEndingError()
      if (!isLeft) pause()
      return true
    }
    batch.lastCall = { startedAt: batch.lastCall?.startedAt ?? Date.now(), error: errorText(error) }
    if (excuse !== undefined) this.#wait(batch.active, room.delayMs(error), 'postponed')
    return excuse !== undefined
  }

  #pauseForOutage(error: unknown): void {
    this.#wait(this.batch.records, pauseForOutage(this.#subject, this.#evidence, error), 'postponed')
  }

  /** Delays the next call, and shows that in the group's cursors. */
  #wait(records: readonly LogRecord[], delayMs: number, outcome: 'postponed' | 'retried', error?: unknown): void {
    const { batch } = this
    this.#publish(outcome === 'retried' ? records : batch.active, outcome, error, delayMs)
    if (outcome === 'retried') this.#noteFailure(records[0])
    batch.active = records
    batch.dueMs = performance.now() + delayMs
    this.isSinkLoaded = false
    this.#show()
    this.#run.parts.session.beginCommit()
  }

  #noteFailure(first: LogRecord | undefined, isDeadLetter = false): void {
    const { progress, held } = this.#run.parts.session
    this.totals.failed++
    this.batch.setFailures(first, this.batch.failuresOf(first) + 1)
    if (first !== undefined && held.get(first.partition) !== undefined)
      progress.countFailure(first.partition, isDeadLetter)
  }

  /** An attempt of these records has failed, or of `positions` if there are none. */
  async #count(records: readonly LogRecord[], error: unknown): Promise<void> {
    const attempt = this.batch.failuresOf(records[0]) + 1
    const name = (): string => this.#nameOf(records)
    const verdict = verdictOf(error, NO_EXCUSE, { attempt, pauseMs: this.#run.options.pauseMs, name })
    if (verdict.kind === 'retry') {
      if (attempt > 1 && isWorthWarning(attempt)) {
        const words = `${failureWords(name(), attempt, error)}; it is retried, and later records wait`
        emitWarning({ words, code: 'WALRUS_BATCH_FAILING' })
      }
      return this.#wait(records, verdict.delayMs, 'retried', error)
    }
    const fault = verdict.kind === 'give up' ? verdict.fault : undefined
    if (fault === undefined && this.#letters !== undefined) return this.#letterOrDelay(records[0], error)
    this.#publish(records, 'failed', error)
    this.#noteFailure(records[0])
    throw fault?.isInvalid ? fault.error : this.#lastError(name(), attempt, records, error)
  }

  /** An empty call may succeed while every record fails, as after a broken deploy. Each letter then follows a pause, and another attempt. */
  async #letterOrDelay(record: LogRecord, error: unknown): Promise<void> {
    const isDoubtful = this.#sink !== undefined && this.#evidence.isOutage && !isNonRetryable(error)
    this.#hasDelayedLetter = isDoubtful && !this.#hasDelayedLetter
    if (!this.#hasDelayedLetter) return this.deadLetter(record, error)
    this.#wait([record], this.#evidence.nextPauseMs(), 'postponed')
    const words = `${this.#subject} makes a dead letter of every record, last for ${summaryOf(error)}, because its calls without records succeed; if the records are healthy, fix the cause and redrive them`
    if (isWarningDue(this.#evidence)) emitWarning({ words, code: 'WALRUS_BATCH_FAILING' })
  }

  /** The record must be its partition's first unresolved one if the sink has positions. */
  async deadLetter(record: LogRecord, error: unknown): Promise<void> {
    const { parts, outlast } = this.#run
    const { batch } = this
    const why = { topic: parts.topic.config.name, group: parts.group, attempts: batch.failuresOf(record) + 1 }
    batch.split.isolate(record)
    batch.update()
    this.#publish([record], 'failed', error)
    await outlast(() => this.#letters!.put(record.asStored(), why, error))
    if (this.#run.isStopped()) return
    this.#noteFailure(record, true)
    this.totals.deadLetters++
    batch.lettered = record
    batch.dueMs = 0
    if (this.#sink === undefined) await this.#passLetter()
  }

  #passLetter(): Promise<void> {
    const { batch } = this
    batch.lettered = undefined
    batch.lastCall &&= { ...batch.lastCall, error: null }
    batch.split.shift()
    this.totals.handled += batch.update() - 1
    return this.#commitResolved()
  }

  #nameOf(records: readonly LogRecord[]): string {
    if (records.length === 0) return `loading the positions of ${this.#subject}`
    return `the ${this.#letters === undefined ? 'batch' : 'record'} of ${this.#subject} ${textOf(rangesOf(records))}`
  }

  #lastError(name: string, attempts: number, records: readonly LogRecord[], cause: unknown): WalrusError {
    const ranges = rangesOf(records)
    const [{ first } = { first: undefined }] = ranges.size === 1 ? ranges.values() : []
    const resumeAt = first && this.batch.positions?.get(first.partition)
    const message = `${failureWords(name, attempts, cause)}; fix the cause and start again, or see "A batch keeps failing" in docs/operating/runbook.md`
    return new WalrusError('BATCH_FAILED', message, {
      cause,
      topic: this.#run.parts.topic.config.name,
      ...(first && { partition: first.partition, offset: first.offset }),
      ...(resumeAt !== undefined && { resumeAt }),
    })
  }

  #publish(records: readonly LogRecord[], outcome: Attempt['outcome'], error?: unknown, delayMs?: number): void {
    if (!recordAttempts.hasSubscribers) return
    const { topic, group } = this.#run.parts
    const attempt = this.batch.failuresOf(records[0]) + 1
    const common = { topic: topic.config.name, group, attempt, outcome, error, delayMs }
    const durationMs = performance.now() - this.#startedMs
    for (const { partition, offset } of records)
      publishAttempt(recordAttempts, { ...common, partition, offset, durationMs })
  }
}

const failureWords = (name: string, attempts: number, error: unknown): string =>
  `${name} has failed ${attempts === 1 ? 'once' : `${attempts} times`}, last with ${summaryOf(error)}`

/** By partition: the offset after a call. One without records moves the position past a dead letter, or else up to the record in doubt. */
function endsOf(part: readonly LogRecord[], head: LogRecord, lettered: LogRecord | undefined): Map<number, number> {
  if (part.length === 0) return new Map([[head.partition, head.offset + Number(lettered !== undefined)]])
  return new Map(Array.from(rangesOf(part), ([partition, { last }]) => [partition, last.offset + 1]))
}
