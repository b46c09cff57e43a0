// Acts on the verdicts of one `EachRun`'s failed calls: retries, postponements and dead letters.
//
// A full disk is no fatal error. It postpones a call or a dead letter.
//
// Invariant: once the run has stopped, no call's outcome counts.

import { assert, type Delivery, type RetryScheduler } from '@walrus-log/core'
import { withinDeadline } from '../../../runtime/deadline.js'
import { isLackOfRoom } from '../../../runtime/lack-of-room.js'
import { performance } from '../../../runtime/timers.js'
import { areNodesFull } from '../../client/outages.js'
import { closedError } from '../../common/errors.js'
import { type Attempt, publishAttempt, recordAttempts } from '../../handlers/attempts.js'
import { errorText } from '../../handlers/error-text.js'
import { isNonRetryableAnswer } from '../../handlers/non-retryable-error.js'
import type { RoomPacer } from '../../handlers/room-pacer.js'
import { type Circumstances, excuseOf, Outage, type Verdict, verdictOf } from '../../handlers/verdict.js'
import type { LogRecord } from '../../read/batch.js'
import { DeadLetters, letterHeaders } from '../dead-letters.js'
import { HandlerCall } from './call-signals.js'
import { type FilledEachOptions, ReturnedOutput } from './each-options.js'
import { circumstancesOf, type EachParts, nameOfRecord, ownerEndingError } from './run.js'
import type { RunPhase } from './run-phase.js'
import type { TransformRun } from './transform-run.js'

/** How long a consumer whose actor has ended waits for the dead letters that it is writing. It must still have time to commit. */
const LETTERS_MS_MAX = 2000
const GIVE_UP: Verdict = { kind: 'give up' }

export interface OutcomesParts {
  parts: EachParts
  options: FilledEachOptions
  deliveries: RetryScheduler<LogRecord>
  phase: RunPhase
  room: RoomPacer
  nowMs(): number
  /** Makes the run start no more calls. */
  pause(): void
}

export class Outcomes {
  /** Set for `transform`, whose letters are part of its transactions. */
  transform: TransformRun | undefined
  readonly #run: OutcomesParts
  /** The last errors of the records whose dead letters wait for room. Their handlers are not called again. */
  readonly #unwritten = new WeakMap<Delivery<LogRecord>, { attempts: number; error: unknown }>()
  /** In a cluster, the errors of the records whose last write has found no room. */
  readonly #postponed = new WeakMap<Delivery<LogRecord>, { error: unknown }>()
  /** The writes of dead letters that are under way. */
  readonly #writes = new Set<Promise<void>>()
  #deadLetters: DeadLetters | undefined

  constructor(run: OutcomesParts) {
    this.#run = run
  }

  get hasDeadLetters(): boolean {
    return this.#deadLetters !== undefined
  }

  async openDeadLetters(name: string): Promise<void> {
    const { client, topic } = this.#run.parts
    this.#deadLetters = await DeadLetters.open(client, name, topic.config.codec)
  }

  async untilLettersWritten(): Promise<void> {
    if (this.#writes.size > 0) await withinDeadline(Promise.allSettled(this.#writes), LETTERS_MS_MAX)
  }

  close(): Promise<void> | undefined {
    return this.#deadLetters?.close()
  }

  /** Whether the record was postponed for lack of room, so that `resume` must come before its call. */
  awaitsRoom(delivery: Delivery<LogRecord>): boolean {
    return this.#postponed.has(delivery) || this.#unwritten.has(delivery)
  }

  /** Resolves to whether that has ended the attempt, because there is still no room, or only its dead letter was left. */
  async resume(delivery: Delivery<LogRecord>): Promise<boolean> {
    const { parts, phase } = this.#run
    const postponed = this.#postponed.get(delivery)
    this.#postponed.delete(delivery)
    const isFull = postponed !== undefined && (await areNodesFull(parts.client))
    const unwritten = this.#unwritten.get(delivery)
    if (phase.isStopped) return true
    if (isFull) this.#postpone(delivery, postponed.error)
    else if (unwritten !== undefined) await this.deadLetter(delivery, unwritten.attempts, unwritten.error)
    return isFull || unwritten !== undefined
  }

  /** Whether the error of a call that began then, by `performance.now`, will not count. */
  isExcused(error: unknown, startedMs: number): boolean {
    return ReturnedOutput.is(error) || excuseOf(error, this.#circumstancesOf(error, startedMs)) !== undefined
  }

  #circumstancesOf(error: unknown, startedMs: number): Circumstances {
    const { parts, phase, room } = this.#run
    return circumstancesOf(parts, error, phase.now() === 'finishing', room.hasWaitedSince(startedMs))
  }

  /** Resolves to whether the record has become a dead letter. With `isLast`, it is not retried. */
  async failed(call: HandlerCall<LogRecord>, error: unknown, isLast = false): Promise<boolean> {
    const { parts, options, deliveries, phase, nowMs } = this.#run
    assert(!phase.isStopped, "stopped => no call's outcome counts")
    const delivery = HandlerCall.deliveryOf(call)
    const note = HandlerCall.noteOf(call)
    if (ReturnedOutput.is(error)) {
      phase.fail({ error })
      return this.#release(call)
    }
    const circumstances = this.#circumstancesOf(error, performance.now() - (nowMs() - note.startedMs))
    const { attempt } = call
    const pauseMs = delivery.of.isGone ? () => 0 : options.pauseMs
    const name = (): string => nameOfRecord(parts, delivery.of.partition, delivery.offset)
    const isRefused = options.isSubscription && isNonRetryableAnswer(error)
    const verdict =
      isLast || (isRefused && !circumstances.isShutdown)
        ? GIVE_UP
        : verdictOf(error, circumstances, { attempt, pauseMs, name })
    if (verdict.kind === 'release') {
      this.#onShutdown(error)
      return this.#release(call)
    }
    // The copy drops the reference to a longer message.
    delivery.note = { ...note, error: Buffer.from(errorText(Outage.is(error) ? error.cause : error)).toString() }
    if (verdict.kind === 'postpone') {
      this.publish(call, 'postponed', error, this.#postpone(delivery, error, verdict.delayMs))
      return false
    }
    if (verdict.kind === 'retry' || delivery.of.isGone) {
      const delayMs = verdict.kind === 'retry' ? verdict.delayMs : 0
      deliveries.failed(delivery, Math.max(Math.ceil(nowMs() + delayMs), 0))
      this.publish(call, 'retried', error, delayMs)
      return false
    }
    const { fault } = verdict
    if (fault === undefined && this.hasDeadLetters) {
      this.publish(call, 'failed', error)
      return this.deadLetter(delivery, attempt, error)
    }
    phase.maybeFail(fault === undefined ? error : fault.error)
    // A subscription throws to leave the record to the group's next consumer.
    if (fault !== undefined && options.isSubscription && !fault.isInvalid) return this.#release(call, delivery.note)
    deliveries.failed(delivery, 0)
    this.publish(call, 'failed', error)
    return false
  }

  #onShutdown(error: unknown): void {
    const { parts, phase, pause } = this.#run
    if (parts.client.isShuttingDown) phase.fail({ error: closedError() })
    else if (!parts.scope?.isCausedByEnd(error)) return
    // The next calls would fail too. The actor may be awaiting a run that does not follow, so that one cannot merely pause.
    else if (parts.options.follow) pause()
    else phase.fail({ error: ownerEndingError() })
  }

  #release(call: HandlerCall<LogRecord>, note: unknown = HandlerCall.noteOf(call)): false {
    const delivery = HandlerCall.deliveryOf(call)
    delivery.note = note
    this.#run.deliveries.putBack(delivery)
    this.publish(call, 'released')
    return false
  }

  /** Returns the delay. */
  #postpone(delivery: Delivery<LogRecord>, error: unknown, outageMs?: number): number {
    const { parts, deliveries, room, nowMs } = this.#run
    if (outageMs === undefined && parts.client.isInCluster) this.#postponed.set(delivery, { error })
    if (outageMs !== undefined && !delivery.of.isGone) delivery.of.postponed(delivery)
    const delayMs = outageMs ?? room.delayMs(error)
    deliveries.putBack(delivery, Math.ceil(nowMs() + delayMs))
    return delayMs
  }

  /** Resolves to whether the dead letter was written. Otherwise it waits for room, or the record is retried at `dueMs`. */
  async deadLetter(delivery: Delivery<LogRecord>, attempts: number, error: unknown, dueMs = 0): Promise<boolean> {
    const { parts, deliveries, phase } = this.#run
    const why = { topic: parts.topic.config.name, group: parts.group, attempts }
    try {
      const record = delivery.item!.asStored()
      const letter = this.transform?.letterOf(record, letterHeaders(record, why, error))
      if (letter !== undefined) await this.transform!.finish(delivery, letter, 'deadLettered')
      else {
        const written = this.#deadLetters!.put(record, why, error)
        this.#writes.add(written)
        await written.finally(() => this.#writes.delete(written))
        deliveries.deadLettered(delivery)
      }
      return true
    } catch (fatal) {
      if (isLackOfRoom(fatal)) {
        this.#unwritten.set(delivery, { attempts, error })
        this.#postpone(delivery, fatal)
        return false
      }
      this.#unwritten.delete(delivery)
      phase.maybeFail(fatal)
      // The group's next consumer retries it, or this one after the outage.
      deliveries.failed(delivery, dueMs)
      return false
    }
  }

  publish(call: HandlerCall<LogRecord>, outcome: Attempt['outcome'], error?: unknown, delayMs?: number): void {
    if (!recordAttempts.hasSubscribers) return
    const { parts, nowMs } = this.#run
    const { of, offset } = HandlerCall.deliveryOf(call)
    const record = { topic: parts.topic.config.name, group: parts.group, partition: of.partition, offset }
    const durationMs = HandlerCall.timerOf(call)?.stop() ?? nowMs() - HandlerCall.noteOf(call).startedMs
    publishAttempt(recordAttempts, { ...record, attempt: call.attempt, outcome, durationMs, error, delayMs })
  }
}
