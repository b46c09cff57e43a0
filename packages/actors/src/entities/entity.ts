import { backoffMs, encodeError, isDenial, isError, WalrusError } from '@walrus-log/core'
import type { Cause, Decision, JournalStore, Recovery } from '../journal/journal-store.js'
import { unpack } from '../log/values/msgpack.js'
import { queueMicrotask } from '../runtime/timers.js'
import { type Cell, RUNNING } from '../system/kernel/cell.js'
import { failedError, stoppedError, toError } from '../system/kernel/errors.js'
import type { KernelParts } from '../system/kernel/parts.js'
import type { CrashGuard, Guarded } from './crash-guard.js'
import { cutOffError } from './cut-off.js'
import { type Command, Deadlocks, PROBE_METHOD } from './deadlocks.js'
import type { OpenWork } from './drain.js'
import { alreadyDone, encodedAnswer, isOutage, lifeOver, mailboxFull } from './entity-errors.js'
import { causeHeaders, EntityReminders, Firing } from './entity-reminders.js'
import { type EntityType, encodeInPool, encodeValue, requireRoom } from './entity-type.js'
import { Handling, TRACED_EVENT_BYTES_BESIDE, unansweredOf, withTrace } from './handling.js'
import type { LocalAnswers } from './routing/local-answers.js'
import type { Message } from './routing/messages.js'
import type { AnswerHeaders, EventHeaders, MessageId } from './storage/entity-state.js'
import type { Entry } from './storage/entry.js'
import type { PartitionStore } from './storage/partition-store.js'
import { packChanges } from './storage/reminder-set.js'

/** What an entity needs of its shard. */
export interface Home {
  readonly kernel: KernelParts
  readonly kind: EntityType
  readonly store: PartitionStore
  readonly answers: LocalAnswers
  readonly guard: CrashGuard
  /** The shard takes no more messages. */
  readonly isClosing: boolean
  /** Why it ends, if it has failed. */
  readonly failure: Error | undefined
  spawn(key: string): Cell
  /** Ends the shard. Its open messages go to the next one. */
  fail(error: Error): void
  /** The entity has no actor, and nothing in flight. */
  onAsleep(entity: Entity): void
}

interface EncodedDecision {
  readonly decision: Decision
  readonly values: Uint8Array[]
  readonly headers: EventHeaders | undefined
}

/** Delay before retrying a failed activation. It doubles with each failure. */
const PAUSE_MS = 100
const PAUSE_MS_MAX = 10_000

/** Some 150,000 small messages may wait for an entity. The shard passes all on at once, so that a slow entity holds up no other one. */
export const ENTITY_MAILBOX_BYTES = 16 * 1024 * 1024
/**
 * Above this many open handlers, their messages count against the same bound. Further messages are refused and do not wait, because the
 * open handlers may be waiting for them.
 */
const HANDLERS_UNCOUNTED = 1_000

/**
 * One key, from its activation until its passivation. It gives messages to its actor, unless they are done already, and is that
 * actor's journal. Owned by its shard.
 *
 * Invariants: at most one `#cell` lives; messages reach it in the order of `take`; `#open` counts the messages that were taken and whose
 * answers have not left.
 */
export class Entity implements JournalStore, Guarded {
  /** For `Passivation`: its neighbours in the order of their last messages, and when it had one. */
  earlier: Entity | undefined
  later: Entity | undefined
  usedAt = -1
  touchedAt = 0
  readonly isEntity = true
  readonly entry: Entry
  reminders: EntityReminders | undefined
  readonly #home: Home
  #cell: Cell | undefined
  #isLoading = false
  /** It is to be deleted, and is passivated as soon as its messages are over. */
  #isRetiring = false
  /** For the next incarnation. */
  #waiting: Message[] | undefined
  #open = 0
  /** Of these, those that came while the shard was draining. */
  #openLate = 0
  #openBytes = 0
  /** Messages that are done once, until their answers are durable. Usually there is at most one, which needs no map. */
  #once: Handling | undefined
  #moreOnce: Map<MessageId, Handling> | undefined
  /** Why this incarnation's events are not appended any more. */
  #refusal: Error | undefined
  #failure: { error: Error; untilMs: number; retries: number } | undefined
  #deadlocks: Deadlocks | undefined
  /** Events that were persisted after an `await`. They wait until that code yields, for the reminders that it may still set. */
  #deferred: EncodedDecision | undefined

  constructor(home: Home, entry: Entry) {
    this.#home = home
    this.entry = entry
    if (home.kind.options.reentrant === false) this.#deadlocks = this.#newDeadlocks()
  }

  /** Whether it has work in flight, or a timer. */
  get isBusy(): boolean {
    const cell = this.#cell
    if (this.#open > 0 || this.#isLoading || this.#deferred !== undefined) return true
    if (cell === undefined) return false
    return (
      cell.state !== RUNNING || cell.isBusy || cell.inFlight > 0 || cell.depth > 0 || Boolean(cell.extras?.timers?.size)
    )
  }

  /** A timer's or a hook's promise counts as earlier work. */
  get openWork(): OpenWork {
    if (this.#open > this.#openLate || this.#cell?.isBusy) return 'earlier'
    return this.#open > 0 ? 'later' : 'none'
  }

  get open(): number {
    return this.#open
  }

  take(message: Message): void {
    if (message instanceof Firing) this.useReminders().beginFiring(message)
    this.#open++
    this.#openBytes += message.bytes
    if (message.isLate) this.#openLate++
    if (message.method === PROBE_METHOD) return void this.#answerProbe(message)
    // A message of this process is not delivered again after a crash.
    if (message.envelope !== undefined || !this.#home.guard.maybeHold(this, message)) this.start(message)
  }

  refuse(message: Message, error: Error): void {
    this.#reply(message, undefined, error)
  }

  start(message: Message): void {
    if (this.#waiting === undefined && this.#cell?.isClosed === false) return this.#deliver(message)
    if (this.#waiting === undefined) this.#waiting = [message]
    else this.#waiting.push(message)
    this.#wake()
  }

  async #answerProbe(message: Message): Promise<void> {
    this.#reply(message, (await this.#deadlocks?.awaitedBy(message.args as string[])) ?? [], undefined)
  }

  #newDeadlocks(): Deadlocks {
    const { kernel, kind } = this.#home
    return new Deadlocks(kernel, kind.log.name, this.entry, kind.options.reentrant ?? true, () => this.#cell)
  }

  sleep(): void {
    this.#failure = undefined
    if (this.#cell !== undefined) this.#home.kernel.lifecycle.stop(this.#cell)
    else this.#maybeLeave()
  }

  retire(): void {
    this.#isRetiring = true
    // Not within the kernel's handling of an answer.
    if (this.#open === 0) queueMicrotask(() => this.sleep())
  }

  kill(): void {
    if (this.#cell !== undefined) this.#home.kernel.lifecycle.kill(this.#cell)
  }

  #wake(): void {
    if (this.#cell !== undefined || this.#isLoading) return
    const failure = this.#failure
    if (failure !== undefined && this.#home.kernel.services.nowMs() < failure.untilMs)
      return this.#refuseWaiting(failure.error)
    let loading: Promise<void> | undefined
    try {
      loading = this.#home.store.entries.load(this.entry)
    } catch (error) {
      return this.#couldNotWake(toError(error))
    }
    if (loading === undefined) return this.#begin()
    this.#isLoading = true
    const loaded = (then: () => void): void => {
      this.#isLoading = false
      then()
    }
    loading.then(
      () => loaded(() => this.#begin()),
      (error) => {
        // An outage or a denial is no failure of the entity, and its messages must not be refused for it.
        if (isDenial(error)) this.#home.fail(error)
        else if (!isOutage(error)) return loaded(() => this.#couldNotWake(toError(error)))
        this.#home.kernel.setAlarm(PAUSE_MS, () => loaded(() => this.#wakeAgain()))
      },
    )
  }

  #wakeAgain(): void {
    if (this.#home.isClosing) this.#refuseWaiting(undefined)
    else this.#wake()
  }

  #begin(): void {
    if (this.#home.isClosing) return this.#refuseWaiting(undefined)
    const cell = this.#home.spawn(this.entry.key)
    this.#cell = cell
    cell.finished = this.#onEnded.bind(this)
    cell.started = this.#onStarted.bind(this)
    const waiting = this.#waiting!
    this.#waiting = undefined
    for (const message of waiting) this.#deliver(message)
  }

  #onStarted(error: Error | undefined, isEnded: boolean): void {
    if (error === undefined) this.#failure = undefined
    if (error === undefined || isEnded) return
    // The kernel tells this in place of the end.
    this.#pause(error)
    this.#onEnded()
  }

  #onEnded(): void {
    this.#appendDeferred()
    this.#cell = undefined
    // One that was killed has not waited for its events, which its next incarnation has to see.
    if (this.entry.appends > 0) {
      this.#isLoading = true
      void this.close()!.then(() => {
        this.#isLoading = false
        this.#onEnded()
      })
    } else if (this.#waiting !== undefined) this.#wake()
    else this.#maybeLeave()
  }

  #couldNotWake(error: Error): void {
    this.#pause(error)
    this.#refuseWaiting(error)
  }

  #pause(error: Error): void {
    const retries = this.#failure === undefined ? 0 : this.#failure.retries + 1
    const pauseMs = backoffMs(retries, PAUSE_MS, PAUSE_MS_MAX)
    this.#failure = { error, retries, untilMs: this.#home.kernel.services.nowMs() + pauseMs }
  }

  /** Without a cause they are for the next shard. */
  #refuseWaiting(cause: Error | undefined): void {
    const waiting = this.#waiting ?? []
    this.#waiting = undefined
    for (const message of waiting) {
      if (cause !== undefined) this.#reply(message, undefined, failedError(message.method, cause))
      else {
        if (message.envelope !== undefined) this.#home.answers.refuse(message, stoppedError(message.method))
        this.#close(message)
      }
    }
  }

  #deliver(message: Message): void {
    const { method, source, position } = message
    const id = source === undefined ? (message.id ?? message.call) : `${source}@${position!.offset}`
    const handling = new Handling(this, message, id)
    if (id !== undefined && this.#isRepeat(handling, id)) return
    if (this.#openBytes > ENTITY_MAILBOX_BYTES && this.#cell!.inFlight >= HANDLERS_UNCOUNTED)
      return this.#reply(message, undefined, mailboxFull(method, ENTITY_MAILBOX_BYTES))
    handling.ask = this.#home.kernel.post.requestOfChild(this.#cell!, method, message.args, message.bytes, handling)
    if (handling.ask === 0) return this.#reply(message, undefined, mailboxFull(method, ENTITY_MAILBOX_BYTES))
    if (message.waiter !== undefined) {
      this.#deadlocks ??= this.#newDeadlocks()
      this.#deadlocks.onPosted(handling.ask, message.waiter)
    }
    if (id === undefined) return
    if (this.#once === undefined) this.#once = handling
    else this.#moreOnce = (this.#moreOnce ?? new Map()).set(id, handling)
  }

  /** Answers a message that was done, or has it wait for the first one's answer. False: its handler is to run. */
  #isRepeat(handling: Handling, id: MessageId): boolean {
    const { message } = handling
    const memory = this.entry.memory!
    const first = this.#once?.id === id ? this.#once : this.#moreOnce?.get(id)
    if (first !== undefined) {
      first.repeats ??= []
      first.repeats.push(message)
      return true
    }
    if (message.source !== undefined) {
      const isDone = memory.hasRecord(message.source, message.position!)
      if (isDone) this.#reply(message, undefined, undefined)
      return isDone
    }
    const answer = memory.answerOf(id)
    const begun = memory.begunOf(id)
    if (answer !== undefined) this.#reply(message, unpack(answer), undefined)
    else if (begun === undefined) return false
    else if (begun.past === undefined) this.#reply(message, undefined, alreadyDone(message.method))
    else handling.unanswered = unansweredOf(begun.past)
    return handling.unanswered === undefined
  }

  onHandled(handling: Handling, answer: unknown, failure: Error | undefined): void {
    this.#appendDeferred()
    handling.isOver = true
    this.#deadlocks?.onHandled(handling.ask)
    const { reminders } = this
    const error = reminders === undefined ? failure : reminders.finish(handling, failure)
    if (reminders?.isWriting) reminders.afterWriting(handling, answer, error, this.#conclude.bind(this, handling))
    else this.#conclude(handling, answer, error)
  }

  #conclude(handling: Handling, answer: unknown, failure: Error | undefined): void {
    const error = failure && this.#refusalOf(handling.message.method, failure)
    if (handling.id === undefined) this.#reply(handling.message, answer, error)
    else this.#onHandledOnce(handling, answer, error)
  }

  #onHandledOnce(handling: Handling, answer: unknown, error: Error | undefined): void {
    const { message } = handling
    // The answer to a record is ignored.
    if (message.source !== undefined)
      return this.#finish(
        handling,
        undefined,
        (error as WalrusError | undefined)?.field === 'answer' ? undefined : error,
      )
    if (error !== undefined) return this.#finish(handling, undefined, error)
    if (handling.unanswered?.isFound === false) return this.#finish(handling, undefined, alreadyDone(message.method))
    if (message.id === undefined) return this.#finish(handling, answer, undefined)
    // A sender that has seen this answer gets the same one again, also after a crash.
    const { store } = this.#home
    const bytes = encodedAnswer(message.method, answer, this.entry, true)
    if (isError(bytes)) return this.#finish(handling, undefined, bytes)
    store.appendAnswer(this.entry, bytes, { epoch: store.epoch, id: message.id, call: message.call }, (lost) =>
      this.#finish(handling, answer, lost && failedError(message.method, lost), true),
    )
  }

  /** `ACTOR_STOPPED` tells a sender that its message was not begun, and has to go to the next shard. */
  #refusalOf(method: string, error: Error): Error {
    if ((error as Partial<WalrusError>).code !== 'ACTOR_STOPPED') return error
    const { failure } = this.#home
    return failure === undefined ? failedError(method, error.cause ?? error) : cutOffError(method, 'partition', failure)
  }

  #finish(handling: Handling, answer: unknown, error: Error | undefined, isStored = false): void {
    // Its events may still be on their way, and a repeat has to find them.
    if (error !== undefined && this.entry.appends > 0)
      return void this.#home.store.eventsSettled().then(() => this.#finishNow(handling, answer, error, isStored))
    this.#finishNow(handling, answer, error, isStored)
  }

  #finishNow(handling: Handling, answer: unknown, error: Error | undefined, isStored: boolean): void {
    const { message, repeats, id } = handling
    if (this.#once === handling) this.#once = undefined
    else if (this.#moreOnce!.delete(id!) && this.#moreOnce!.size === 0) this.#moreOnce = undefined
    if (error !== undefined && this.#home.failure === undefined)
      this.entry.memory!.noteFailure(id!, this.#home.kind.settings)
    if (repeats !== undefined) for (const repeat of repeats) this.#reply(repeat, answer, error)
    if (isStored && message.envelope === undefined) return this.#close(message)
    const { local, source, position } = message
    if (local === undefined || error !== undefined || !this.entry.memory!.hasRecord(source!, position!))
      return this.#reply(message, answer, error)
    local.onStored()
    this.#close(message)
  }

  #reply(message: Message, answer: unknown, failure: Error | undefined): void {
    if (message instanceof Firing) return this.reminders!.endFiring(message, failure, () => this.#close(message))
    if (message.envelope === undefined) return this.#replyByLog(message, answer, failure)
    if (failure === undefined) this.#home.answers.answer(message, answer)
    else this.#home.answers.refuse(message, failure)
    this.#close(message)
  }

  #replyByLog(message: Message, answer: unknown, failure: Error | undefined): void {
    const { method, call } = message
    const { store } = this.#home
    // Its sender sends it to the next shard, which knows whether it was done.
    if (this.#home.failure !== undefined) return this.#close(message)
    const bytes = failure ?? encodedAnswer(method, answer, this.entry, false)
    const headers: AnswerHeaders = { epoch: store.epoch, call }
    if (isError(bytes)) headers.isRefusal = true
    const value = isError(bytes) ? encodeValue(encodeError(bytes)) : bytes
    store.appendAnswer(this.entry, value, headers, () => this.#close(message))
  }

  /** A message is over. */
  #close(message: Message): void {
    // A message that is cut off by the shard's end may still be a suspect.
    if (message.envelope === undefined && this.#home.failure === undefined) this.#home.guard.onEnded(message)
    this.#openBytes -= message.bytes
    if (message.isLate) this.#openLate--
    if (--this.#open > 0) return
    if (this.#isRetiring) this.retire()
    else if (this.#cell === undefined) this.#maybeLeave()
  }

  /** One whose activation failed stays until it is idle, to remember its pause. */
  #maybeLeave(): void {
    if (!this.isBusy && (this.#failure === undefined || this.#home.isClosing || this.#isRetiring))
      this.#home.onAsleep(this)
  }

  // As the journal of its actor's incarnations.

  recover(): Recovery {
    this.#refusal = undefined
    return this.entry.memory!
  }

  apply(state: unknown, event: unknown): unknown {
    try {
      return this.#home.kind.options.apply(state, event)
    } catch (cause) {
      throw new WalrusError('ACTOR_FAILED', 'apply threw for a new event, which is not kept; see the cause', { cause })
    }
  }

  inHand(): Cause | undefined {
    const hasReminders = this.reminders !== undefined
    if (!hasReminders && this.#once === undefined && this.#moreOnce === undefined) return undefined
    const asker = this.#home.kernel.asks.askerOf(this.#cell?.current?.ask ?? 0)
    const isOwn = asker instanceof Handling && asker.store === this
    return isOwn && (hasReminders || asker.id !== undefined) ? asker : undefined
  }

  useReminders(): EntityReminders {
    this.reminders ??= new EntityReminders(this, this.#home)
    return this.reminders
  }

  get isStarting(): boolean {
    return this.#cell?.state !== RUNNING
  }

  get refusal(): Error | undefined {
    return this.#refusal
  }

  beginCommand(): Command | undefined {
    return this.#deadlocks?.beginCommand()
  }

  onRefused(): void {
    if (this.#cell !== undefined) this.#cell.more.isRefusing = true
  }

  append(decision: Decision): void {
    this.#appendDeferred()
    const values = this.#encodedEvents(decision.events)
    if (values === undefined) return refuseSoon(decision, this.#refusal!)
    const headers = withTrace(causeHeaders(decision.cause, decision), this.entry.keyBytes, values)
    if (decision.isAtOnce) return this.#appendEncoded(decision, values, headers)
    this.#deferred = { decision, values, headers }
    void RESOLVED.then(() => this.#appendDeferred())
  }

  #appendDeferred(): void {
    if (this.#deferred === undefined) return
    const { decision, values, headers } = this.#deferred
    this.#deferred = undefined
    this.#appendEncoded(decision, values, headers)
  }

  /** The events take their command's changes of reminders along. */
  #appendEncoded(decision: Decision, values: Uint8Array[], given: EventHeaders | undefined): void {
    const { entry, reminders } = this
    const changes = reminders?.changesOf(decision.cause)
    let headers = given
    if (changes?.length) {
      headers = { ...given, reminders: packChanges(changes) }
      const beside = entry.keyBytes.length + TRACED_EVENT_BYTES_BESIDE + headers.reminders!.length
      try {
        requireRoom(values.reduce((bytes, { length }) => bytes + length + beside, 0))
      } catch (error) {
        return refuseSoon(decision, this.#refuseEvents(error))
      }
    }
    this.#home.store.appendEvents(entry, values, headers, reminders?.along(decision, changes!) ?? decision)
  }

  /** Undefined where they cannot be stored, or earlier ones could not, which these have seen. */
  #encodedEvents(events: readonly unknown[]): Uint8Array[] | undefined {
    if (this.#refusal !== undefined) return undefined
    const values = new Array<Uint8Array>(events.length)
    let bytes = 0
    try {
      for (let index = 0; index < events.length; index++) {
        bytes += this.entry.keyBytes.length + EVENT_BYTES_BESIDE
        values[index] = encodeInPool(events[index], bytes)
        bytes += values[index].length
      }
      return values
    } catch (error) {
      this.#refuseEvents(error)
      return undefined
    }
  }

  #refuseEvents(error: unknown): Error {
    this.#refusal = toError(error)
    // As a rule it is an argument that cannot be stored. A timer or a hook would fail again at once.
    if (this.#open > 0 && this.#cell?.state === RUNNING) this.onRefused()
    return this.#refusal
  }

  close(): Promise<void> | undefined {
    this.#appendDeferred()
    this.#refusal ??= lifeOver()
    return this.entry.appends === 0 ? undefined : this.#home.store.eventsSettled()
  }
}

/** More than the headers of an event take. */
const EVENT_BYTES_BESIDE = 1024

const RESOLVED = Promise.resolve()

function refuseSoon(decision: Decision, error: Error): void {
  queueMicrotask(() => decision.settle(error))
}
