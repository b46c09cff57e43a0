import { backoffMs, systemErrorCode, WalrusError, whenAborted } from '@walrus-log/core'
import type { CallOptions } from '../log/common/call-options.js'
import { awaitEnd } from '../log/common/call-options.js'
import type { Consumer } from '../log/groups/consumer.js'
import { type StopOptions, stopDeadlineOf } from '../log/groups/each/each-options.js'
import { type Attempt, publishAttempt, recordAttempts } from '../log/handlers/attempts.js'
import { isNonRetryableAnswer } from '../log/handlers/non-retryable-error.js'
import type { RoomPacer } from '../log/handlers/room-pacer.js'
import type { LogRecord } from '../log/read/batch.js'
import { withinDeadline } from '../runtime/deadline.js'
import { isLackOfRoom } from '../runtime/lack-of-room.js'
import { emitWarning } from '../runtime/threads/thread-warnings.js'
import { clearTimeout, performance, setTimeout } from '../runtime/timers.js'
import { isTracing } from '../runtime/tracing/active-context.js'
import { traceProcessing } from '../runtime/tracing/records.js'
import type { End } from '../system/kernel/definition.js'
import { toError } from '../system/kernel/errors.js'
import { RECORDS_TAG } from '../system/kernel/received-records.js'
import type { ActorRef } from '../system/kernel/ref.js'
import type { SubscriptionSnapshot, SubscriptionStats } from '../system/snapshot.js'
import { DeliveryWindow } from './delivery-window.js'
import { type SubscribedRecord, subscribedRecordOf } from './subscribed-record.js'
import type { FilledSubscribeOptions } from './subscription-options.js'

export type { SubscribedRecord }

/**
 * A record as the handler of a subscription receives it. The two members that it adds are getters that are not enumerable. So a copy does
 * not have them: a spread, a persisted event, or a message that you send to another actor.
 */
export interface ReceivedRecord<Value = unknown> extends SubscribedRecord<Value> {
  /** The key, decoded as UTF-8; null if the record has no key. Invalid bytes become U+FFFD. */
  readonly keyText: string | null
  /** The same as `value`, with a type that includes a tombstone's null. */
  readonly valueOrNull: Value | null
}

/** Why a subscription ended. */
export interface SubscriptionEnd {
  /** It was stopped by `stop` or its signal, its actor ended, the log was closed, or it failed. */
  reason: 'stopped' | 'actor-ended' | 'closed' | 'failed'
  /** Why the actor ended, if `reason` is `'actor-ended'`. */
  actor?: End
  /** The error, if `reason` is `'closed'` or `'failed'`. */
  error?: Error
}

export interface SubscriptionParts<Value> {
  topic: string
  consumer: Consumer<Value>
  room: RoomPacer
  ref: ActorRef<object>
  /** Resolves when the actor ends. */
  watch(signal: AbortSignal): Promise<End>
  options: FilledSubscribeOptions
}

/** Limit on the key and value bytes in a message with more than one record. It is a quarter of an actor's mailbox. */
const MESSAGE_BYTES_MAX = 64 * 1024
/** One read fetches enough records to fill the in-flight window this many times. All are answered before the next read. */
const WINDOW_ROUNDS = 8
/** Delay before resending failed messages. It doubles until a message is answered. */
const PAUSE_MS = 20
const PAUSE_MS_MAX = 5_000

/** How many microtask turns it takes for a refusal to propagate through the tracing spans of the ask and the delivery. */
const TRACED_REFUSAL_TURNS = 3

type AskMethod = (records: readonly SubscribedRecord[], tag: typeof RECORDS_TAG) => Promise<unknown>

/**
 * Delivers a consumer group's records to an actor or to entities, and commits those handled. Use it only in the thread that
 * created it.
 */
export interface Subscription<_Value = unknown> {
  /**
   * Resolves when the subscription has ended, for any reason. It does not reject; a failure also causes the warning
   * `WALRUS_SUBSCRIPTION_FAILED`.
   */
  readonly ended: Promise<SubscriptionEnd>
  /** The consumer group, whose cursors record what was handled. */
  readonly group: string
  /** Counts of delivered and handled records. */
  stats(): SubscriptionStats
  /** The current state, for monitoring. Returns at once, without checking for a rebalance. */
  snapshot(): SubscriptionSnapshot
  /**
   * The number of acknowledged records in the assigned partitions that are not handled yet. Rejects with the signal's reason if aborted.
   */
  lag(options?: CallOptions): Promise<number>
  /**
   * Stops delivering, waits for the answers to messages in flight, commits what was handled, and leaves the group. Records that have no
   * answer after `deadlineMs` are redelivered. Without `deadlineMs`, it waits for an actor indefinitely, and for entities 5,000
   * milliseconds. Resolves to the same value as `ended`.
   */
  stop(options?: StopOptions): Promise<SubscriptionEnd>
  /** The same as `stop`. */
  [Symbol.asyncDispose](): Promise<void>
}

/** The subscription of one actor. */
export class ActorSubscription<Value> implements Subscription<Value> {
  readonly ended: Promise<SubscriptionEnd>
  readonly #consumer: Consumer<Value>
  readonly #topic: string
  readonly #pacer: RoomPacer
  readonly #ref: ActorRef<object>
  readonly #ask: AskMethod
  readonly #options: FilledSubscribeOptions
  readonly #stats = { delivered: 0, handled: 0, redelivered: 0 }
  #window: DeliveryWindow | undefined
  /** The number of records that were read but not answered. */
  #unhandled = 0
  #end: SubscriptionEnd | undefined
  /** Aborts the wait for records, and the watch. */
  readonly #finished = new AbortController()
  /** Incremented when a message is answered or fails, or the subscription ends. `#wake` then wakes the delivery loop. */
  #changes = 0
  #wake: () => void = () => {}
  #retries = 0
  /** The pause before the failed messages are resent. The first failure chooses it. */
  #pauseMs: number | undefined
  /** The failed attempts of the messages that are being delivered. */
  readonly #failures = new WeakMap<object, number>()
  /** Whether the deadline passed to `stop` has expired. */
  #isCutOff = false
  readonly #removeAbortListener: (() => void) | undefined

  constructor({ topic, consumer, room, ref, watch, options }: SubscriptionParts<Value>) {
    this.#topic = topic
    this.#consumer = consumer
    this.#pacer = room
    this.#ref = ref
    this.#options = options
    const ask = ref.ask.with({ timeoutMs: Number.POSITIVE_INFINITY }) as unknown as Record<string, AskMethod>
    this.#ask = ask[options.method]
    const { signal } = options
    this.#removeAbortListener = signal && whenAborted(signal, () => this.#finish({ reason: 'stopped' }))
    if (signal?.aborted) this.#finish({ reason: 'stopped' })
    watch(this.#finished.signal).then(
      (actor) => this.#finish({ reason: 'actor-ended', actor }),
      (error) => this.#finish(endOf(error)),
    )
    this.ended = this.#run()
  }

  get group(): string {
    return this.#options.group
  }

  stats(): SubscriptionStats {
    return { ...this.#stats, inFlight: this.#window?.inFlight ?? 0 }
  }

  snapshot(): SubscriptionSnapshot {
    const inHand = this.#unhandled
    const lag = this.#consumer.lagNow + inHand
    return { topic: this.#topic, group: this.group, ...this.stats(), inHand, lag, ref: this.#ref }
  }

  async lag(options?: CallOptions): Promise<number> {
    return (await this.#consumer.lag(options)) + this.#unhandled
  }

  async stop(options?: StopOptions): Promise<SubscriptionEnd> {
    const deadlineMs = stopDeadlineOf(options)
    this.#finish({ reason: 'stopped' })
    if (deadlineMs !== undefined) void this.#cutOffAfter(deadlineMs)
    return awaitEnd(this.ended, options)
  }

  async #cutOffAfter(deadlineMs: number): Promise<void> {
    if (await withinDeadline(this.ended, deadlineMs)) return
    this.#isCutOff = true
    this.#changed()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop()
  }

  #finish(end: SubscriptionEnd): void {
    if (this.#end !== undefined) return
    this.#end = end
    this.#finished.abort()
    this.#pacer.wake()
    this.#changed()
  }

  #changed(): void {
    this.#changes++
    this.#wake()
  }

  async #run(): Promise<SubscriptionEnd> {
    const { recordsMax, inFlightMax, checkpoint } = this.#options
    const limit = Math.min(recordsMax * inFlightMax * WINDOW_ROUNDS, checkpoint.every)
    const { signal } = this.#finished
    const isEnding = (): boolean => signal.aborted
    const read = (): Promise<LogRecord<Value>[]> => this.#consumer.read({ limit, wait: true, signal })
    try {
      while (this.#end === undefined) {
        // A read first commits the records before it.
        const records = await this.#pacer.whenRoom(isEnding, read)
        if (records.length > 0) await this.#deliver(records)
      }
    } catch (error) {
      this.#finish(endOf(toError(error)))
    } finally {
      this.#removeAbortListener?.()
    }
    const left = this.#consumer.commit().finally(() => this.#consumer.close())
    await left.catch((error) => {
      // Records that were handled but could not be committed will be redelivered.
      if (this.#end!.reason === 'stopped') this.#end = endOf(error)
    })
    return warnIfFailed(this.#end!, this.#topic, this.group)
  }

  /** Resolves when all records are handled, or the subscription ends. Unhandled records are put back, even if this throws. */
  async #deliver(records: readonly LogRecord<Value>[]): Promise<void> {
    this.#unhandled = records.length
    try {
      await this.#sendAll(records)
    } finally {
      const unhandled = this.#unhandled
      this.#window = undefined
      this.#unhandled = 0
      if (unhandled > 0) await this.#consumer.putBack(records.slice(-unhandled))
    }
  }

  async #sendAll(records: readonly LogRecord<Value>[]): Promise<void> {
    const messages = toMessages(records, this.#options.recordsMax)
    const window = new DeliveryWindow(messages.length, this.#options.inFlightMax)
    this.#window = window
    while (!window.isDone) {
      const seen = this.#changes
      if (this.#end === undefined) await this.#sendSome(window, messages)
      else if (this.#end.reason !== 'stopped' || window.inFlight === 0 || this.#isCutOff) break
      // Stop retrying if the group is pausing. Otherwise a failing record would block the pause, and the reset meant to skip it.
      if (window.isStuck && this.#consumer.holdsUpPause) break
      if (window.isStuck && this.#end === undefined) await this.#rewind(window, messages)
      else if (!window.isDone && this.#changes === seen) await this.#change()
    }
  }

  /** Sends as many messages as the window allows. */
  async #sendSome(window: DeliveryWindow, messages: Messages<Value>): Promise<void> {
    for (let index = window.take(); index >= 0; index = this.#end === undefined ? window.take() : -1) {
      const message = messages[index]
      let isRefused = false
      this.#stats.delivered += message.length
      const startedMs = recordAttempts.hasSubscribers ? performance.now() : undefined
      const onHandled = (): void => {
        this.#publish(message, startedMs, this.#window === window ? 'done' : 'released')
        // The subscription has ended, and has put the records back.
        if (this.#window !== window) return
        const before = window.handled
        window.answered(index)
        this.#count(countBefore(messages, window.handled) - countBefore(messages, before))
        this.#retries = 0
        this.#changed()
      }
      this.#send(message).then(onHandled, (error) => {
        if (isHandled(error)) return onHandled()
        isRefused = true
        window.failed()
        this.#failed(message, startedMs, error)
        this.#changed()
      })
      // A message that is refused immediately must not be overtaken, so wait for the microtasks that report a refusal.
      for (let turn = isTracing() ? TRACED_REFUSAL_TURNS : 1; turn > 0; turn--) await undefined
      if (isRefused) return
    }
  }

  /** A message that the actor has refused, or has left when it ended, is no attempt. */
  #failed(message: readonly SubscribedRecord[], startedMs: number | undefined, error: Error): void {
    const isRetried = isWorthRetrying(error)
    const awaitsRoom = isRetried && isLackOfRoom(error)
    if (isRetried)
      this.#pauseMs ??= awaitsRoom ? this.#pacer.delayMs(error) : backoffMs(this.#retries++, PAUSE_MS, PAUSE_MS_MAX)
    else this.#finish(endOf(error))
    if (systemErrorCode(error) !== 'ACTOR_FAILED') return
    this.#publish(message, startedMs, awaitsRoom ? 'postponed' : isRetried ? 'retried' : 'failed', error)
    if (!awaitsRoom) this.#failures.set(message, (this.#failures.get(message) ?? 0) + 1)
  }

  #publish(
    message: readonly SubscribedRecord[],
    startedMs: number | undefined,
    outcome: Attempt['outcome'],
    error?: Error,
  ): void {
    if (startedMs === undefined) return
    const [attempt, durationMs] = [(this.#failures.get(message) ?? 0) + 1, performance.now() - startedMs]
    const common = {
      topic: this.#topic,
      group: this.group,
      attempt,
      outcome,
      durationMs,
      error,
      delayMs: this.#pauseMs,
    }
    for (const { partition, offset } of message) publishAttempt(recordAttempts, { ...common, partition, offset })
  }

  #send(message: readonly SubscribedRecord<Value>[]): Promise<unknown> {
    if (!isTracing() && !message.some(({ headers }) => headers?.['traceparent'] !== undefined))
      return this.#ask(message, RECORDS_TAG)
    return traceProcessing({ topic: this.#topic, group: this.group }, message, () => this.#ask(message, RECORDS_TAG))
  }

  /** Waits for the backoff, and then rewinds to the first unanswered message. */
  async #rewind(window: DeliveryWindow, messages: Messages<Value>): Promise<void> {
    await this.#pause()
    if (this.#end === undefined) await this.#room()
    if (this.#end !== undefined) return
    const { handled } = window
    const resent = window.rewind()
    this.#stats.redelivered += countBefore(messages, handled + resent) - countBefore(messages, handled)
  }

  /** Counts records as handled. Records that were answered after a failed message do not count, because they will be resent. */
  #count(records: number): void {
    this.#unhandled -= records
    this.#stats.handled += records
  }

  #change(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }

  /** Resolves when the actor's mailbox has room, or the subscription ends. */
  #room(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#wake = () => {
        if (this.#end !== undefined) resolve()
      }
      this.#ref.ready().then(resolve, reject)
    })
  }

  /** Waits for room, or for a backoff that grows until a message is answered. Returns early if the subscription ends. */
  async #pause(): Promise<void> {
    const pauseMs = this.#pauseMs
    this.#pauseMs = undefined
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, pauseMs)
      this.#wake = () => {
        if (this.#end === undefined) return
        clearTimeout(timer)
        resolve()
      }
      this.#wake()
    })
  }
}

type Messages<Value> = readonly (readonly SubscribedRecord<Value>[])[]

function countBefore(messages: Messages<unknown>, end: number): number {
  let count = 0
  for (let index = 0; index < end; index++) count += messages[index].length
  return count
}

/** Whether the error only means that the handler's answer could not be sent. The handler succeeded, and its answer is ignored anyway. */
function isHandled(error: unknown): boolean {
  const { code, field } = error as Partial<WalrusError>
  return code === 'ACTOR_FAILED' && field === 'answer'
}

/** Whether the actor may still handle the message, for example after a restart. If the actor has ended, the watch reports that. */
function isWorthRetrying(error: unknown): boolean {
  const { code } = error as Partial<WalrusError>
  if (code === 'ACTOR_FAILED') return !isNonRetryableAnswer(error)
  return code === 'ACTOR_STOPPED' || code === 'MAILBOX_FULL'
}

export function endOf(error: Error): SubscriptionEnd {
  const isClosed = error instanceof WalrusError && error.code === 'CLOSED'
  return { reason: isClosed ? 'closed' : 'failed', error }
}

/** Emits a warning for a failure, because few applications await `ended`. */
export function warnIfFailed(end: SubscriptionEnd, topic: string, group: string): SubscriptionEnd {
  const error = end.reason === 'failed' ? end.error : end.actor?.error
  if (error === undefined) return end
  const words = `the subscription of group ${group} to topic ${topic} has ended, and delivers no more records: ${String(error)}`
  emitWarning({ words, code: 'WALRUS_SUBSCRIPTION_FAILED' })
  return end
}

function toMessages<Value>(records: readonly LogRecord<Value>[], recordsMax: number): SubscribedRecord<Value>[][] {
  const messages: SubscribedRecord<Value>[][] = []
  let message: SubscribedRecord<Value>[] = []
  let bytes = 0
  for (const record of records) {
    const size = record.dataBytes
    if (message.length === recordsMax || (message.length > 0 && bytes + size > MESSAGE_BYTES_MAX)) {
      messages.push(message)
      message = []
      bytes = 0
    }
    message.push(subscribedRecordOf(record))
    bytes += size
  }
  if (message.length > 0) messages.push(message)
  return messages
}
