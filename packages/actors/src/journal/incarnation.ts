// One incarnation of a journaled actor or entity, from its start until it restarts or stops. It recovers the state, runs each command
// immediately, and delays each answer until all events up to that command are durable.

import { WalrusError } from '@walrus-log/core'
import { applyWithStore, callInNoContext, isContextEmpty } from '../runtime/async-context.js'
import { type DurableState, WHEN_DURABLE } from '../runtime/scope.js'
import { activeContext, inContext, propagation } from '../runtime/tracing/active-context.js'
import { DeferredAnswer } from '../system/kernel/deferred-answer.js'
import type { End, Hooks } from '../system/kernel/definition.js'
import { isCancellation, toError } from '../system/kernel/errors.js'
import { isThenable } from '../system/kernel/lifecycle.js'
import type { ActorRef } from '../system/kernel/ref.js'
import { type AnyContext, type CommandOperations, commandContext } from './command-context.js'
import { Commits, type JournalCommit, type Waiter } from './commits.js'
import type { CommandEvents, EventCause, JournalStore, PendingCommand, ReminderStore } from './journal-store.js'
import type { AnyOptions, Journal } from './journaled-options.js'
import { ReminderCalls, type ReminderScope } from './reminders.js'
import { type TracedIncarnation, traces, tracing } from './tracing.js'

type Table = Record<string, unknown>
type Then = (state: unknown) => unknown
type Handler = (this: unknown, ...args: unknown[]) => unknown

// Reasons for a pause: a command has failed while earlier ones are unanswered, or the user called `pause`. Waiting for the disk needs no
// pause, because the kernel already limits a reentrant actor's unanswered messages.
const FAILING = 1
const USER = 2

/** How many microtask turns an answer may need after its release. An async handler's answer is a nested promise. */
const ANSWER_TURNS = 16

class Incarnation implements CommandOperations, TracedIncarnation, ReminderScope {
  readonly #options: AnyOptions
  readonly #context: AnyContext
  readonly #store: JournalStore
  #commits: Commits<unknown, unknown> | undefined
  #hooks: Table | undefined
  /** The last result of `persist` in the current command. If the handler returns it, it serves directly as the answer. */
  #lastPersisted: DeferredAnswer | undefined
  #stateReads = 0
  #isOver = false
  /** A bit set of the reasons for the current pause. */
  #pausedBy = 0

  constructor(options: AnyOptions, context: AnyContext, store: JournalStore) {
    this.#options = options
    this.#context = context
    this.#store = store
  }

  get isEntity(): boolean {
    return this.#store.isEntity
  }

  get isOver(): boolean {
    return this.#isOver
  }

  get name(): string {
    return this.#context.name
  }

  fail(error: unknown): void {
    if (this.#commits !== undefined && !this.#isOver) this.#failIfUnhandled()(error)
  }

  useReminders(): ReminderStore | undefined {
    return this.#store.useReminders?.()
  }

  causeNow(): EventCause | undefined {
    return this.#causeNow()
  }

  /** Recovers the state, then adds the handlers to `behaviour`. */
  start(behaviour: Table): unknown {
    const recovered = this.#store.recover()
    if (!isThenable(recovered)) return this.#begin(behaviour, recovered.state)
    return recovered.then(
      ({ state }) => (this.#isOver ? undefined : this.#begin(behaviour, state)),
      (error) => {
        this.#endIfFenced(toError(error))
        throw error
      },
    )
  }

  #begin(behaviour: Table, state: unknown): unknown {
    this.#commits = new Commits(state, this.#store)
    const journal = Object.assign(new ReminderCalls(this), {
      state: () => {
        this.#stateReads++
        return this.#require().state
      },
      persist: (events: unknown, then?: Then) => this.#persist(asList(events), then),
      whenDurable: (then: Then) => this.#persist([], then),
    })
    const given = [commandContext(this.#context, this), journal as Journal<unknown, unknown>]
    const handlers = this.#within(
      undefined,
      undefined,
      this.#options.commands as Handler,
      this.#options,
      given,
    ) as Table
    for (const name of Object.keys(handlers)) {
      if (HOOKS.has(name)) this.#hooks = { ...this.#hooks, [name]: handlers[name] }
      else behaviour[name] = this.wrap(handlers[name])
    }
    return this.hook('onStart')
  }

  has(hook: string): boolean {
    return this.#hooks?.[hook] !== undefined
  }

  /** Runs the user's hook of this name as one command. */
  hook(name: string, ...args: unknown[]): unknown {
    const hook = this.#hooks?.[name]
    return typeof hook === 'function' ? this.#command(hook as Handler, this.#hooks, args, undefined) : undefined
  }

  /** Ends the incarnation, and waits for appends in flight. */
  close(): Promise<void> | undefined {
    this.#isOver = true
    return this.#store.close()?.then(() => this.#failCommits()) ?? this.#failCommits()
  }

  /** Code that is still running for this incarnation can no longer persist, and its waits fail. */
  #failCommits(): undefined {
    if (this.#commits !== undefined && this.#commits.failure === undefined) this.#commits.fail(ended())
  }

  run(code: () => unknown): unknown {
    return this.#command(code, undefined, [], undefined)
  }

  /** Runs the user's code as one command. The events that it persists synchronously are appended together. */
  #command(code: Handler, self: unknown, args: unknown[], cause: EventCause | undefined): unknown {
    const commits = this.#commits
    if (commits === undefined || commits.isCollecting) return code.apply(self, args)
    commits.begin()
    let result: unknown
    try {
      result = this.#within(cause, this.#store.beginCommand?.(), code, self, args)
    } catch (error) {
      commits.abort(toError(error))
      this.#store.reminders?.abort(cause)
      throw error
    }
    this.#append(commits.end(), cause, true)
    if (result === this.#lastPersisted || !isThenable(result)) this.#store.reminders?.commit(cause)
    return result
  }

  /** All user code must be called through this method. Otherwise it would inherit the `EventCause` of the code that ran before it. */
  #within(
    cause: EventCause | undefined,
    command: object | undefined,
    code: Handler,
    self: unknown,
    args: unknown[],
  ): unknown {
    // Turn tracing on, so that events persisted after an `await` can be attributed to their message.
    if (cause !== undefined || command !== undefined) tracing.isOn = true
    return tracing.isOn
      ? applyWithStore(traces, { incarnation: this, cause, command }, code, self, args)
      : code.apply(self, args)
  }

  /** The message on whose behalf the current code is running. */
  #causeNow(): EventCause | undefined {
    const cause = tracing.isOn ? traces.getStore()?.cause : undefined
    if (cause?.store !== this.#store) return undefined
    // An async handler may be rerun to recover its answer. Stop it if it persisted different events than in its first run.
    if (cause.unanswered?.isFound === false && !this.#commits!.isCollecting) throw ended()
    // Its events would be stored without its id and its reminder changes, so a retry would repeat them.
    if (cause.isAbandoned) throw ended()
    return cause.isOver ? undefined : cause
  }

  /**
   * Reruns a handler whose events, if any, are already stored, to recover an answer that was lost in a crash. The handler sees the same state
   * as in its first run. The events that it persists synchronously are not appended, and it may continue only if they match the stored events.
   */
  #runForAnswer(code: Handler, self: unknown, args: unknown[], cause: EventCause, unanswered: PendingCommand): unknown {
    const present = this.#commits
    const past = new Commits<unknown, unknown>(unanswered.before, this.#store)
    let result: unknown
    this.#commits = past
    past.begin()
    try {
      result = this.#within(cause, this.#store.beginCommand?.(), code, self, args)
      unanswered.isFound = true
    } catch (error) {
      // A first run that stored events did not throw, so this run has diverged and cannot recover the answer.
      if (unanswered.overtaken !== undefined) {
        past.abort(toError(error))
        this.#store.reminders?.abort(cause)
        throw error
      }
    } finally {
      this.#commits = present
    }
    const commit = past.end()
    unanswered.isFound &&= unanswered.hasEvents(commit?.events ?? [])
    // An overtaken command has not stored its changes of reminders. They still count, except where a later change has replaced them.
    this.#store.reminders?.abort(cause, unanswered.isFound ? unanswered.overtaken?.hasChanged : undefined)
    if (unanswered.isFound) {
      if (commit !== undefined) past.settle(commit)
      return result
    }
    past.fail(ended())
    if (isThenable(result)) result.then(undefined, ignore)
    return undefined
  }

  wrap(handler: unknown): unknown {
    if (typeof handler !== 'function') return handler
    const incarnation = this
    return function (this: unknown, ...args: unknown[]): unknown {
      return incarnation.#handle(handler as Handler, this, args)
    }
  }

  #handle(code: Handler, self: unknown, args: unknown[]): unknown {
    // A handler that is called by another handler is part of the caller's command.
    if (this.#commits?.isCollecting) return code.apply(self, args)
    const cause = this.#store.currentCause()
    if (this.#store.reminders?.isObsolete(cause)) return undefined
    // A replaced actor's state is stale, so neither an answer nor a refusal may leave before that is ruled out.
    if (this.#store.mayBeReplaced?.()) this.#append(this.#require().addBarrier(), undefined, true)
    let result: unknown
    try {
      result = cause?.unanswered
        ? this.#runForAnswer(code, self, args, cause, cause.unanswered)
        : this.#command(code, self, args, cause)
    } catch (error) {
      return this.#failLater(error, true)
    }
    const persisted = this.#lastPersisted
    this.#lastPersisted = undefined
    if (result === persisted && result !== undefined) return result
    if (isThenable(result)) return this.#afterPromise(result, cause)
    cause?.onReturned?.()
    return this.#require().isDurable ? result : this.#durably(result)
  }

  #afterPromise(result: PromiseLike<unknown>, cause: EventCause | undefined): Promise<unknown> {
    return Promise.resolve(result).then(
      (value) => {
        cause?.onReturned?.()
        return this.#durably(value)
      },
      (error) => this.#failLater(error, true),
    )
  }

  /** See `Scope.whenDurable`. */
  whenDurable(): Promise<unknown> | undefined {
    return this.#commits?.isDurable === false ? this.#durably(undefined) : undefined
  }

  /** Resolves to `value`, which must not be a promise, once all earlier decisions are durable. */
  #durably(value: unknown): Promise<unknown> {
    const answer = new DeferredAnswer()
    this.#require().wait({
      release: () => DeferredAnswer.fulfill(answer, value),
      fail: (error) => DeferredAnswer.refuse(answer, error, ignore),
    })
    return answer
  }

  /** Fails the actor because a command has failed. Earlier commands are answered first, and later messages wait for the next incarnation. */
  #failLater(error: unknown, isByHandler = false): Promise<never> {
    this.pause(FAILING)
    return new Promise((_resolve, reject) => {
      const fail = async (): Promise<void> => {
        for (let turn = 0; turn < ANSWER_TURNS; turn++) await undefined
        // If the actor is resumed instead of restarted, the kernel resumes delivering messages.
        this.#pausedBy &= ~FAILING
        // A cancellation does not fail the actor, so the kernel would not resume it.
        if (isCancellation(error) && this.#pausedBy === 0) this.#context.resume()
        else if (isByHandler && !this.#isOver) this.#store.onRefused()
        reject(error)
      }
      this.#require().wait({ release: () => void fail(), fail: () => void fail() })
    })
  }

  pause(why = USER): void {
    this.#pausedBy |= why
    this.#context.pause()
  }

  resume(): void {
    this.#pausedBy &= ~USER
    if (this.#pausedBy === 0) this.#context.resume()
  }

  #persist(events: unknown[], then: Then | undefined): Promise<unknown> {
    const commits = this.#require()
    const cause = this.#causeNow()
    const isAlone = !commits.isCollecting
    if (isAlone) commits.begin()
    try {
      commits.add(events)
    } catch (error) {
      if (isAlone) commits.abort(toError(error))
      throw error
    }
    // The waiter is released only after the command has ended.
    const persisted = new DeferredAnswer()
    const command = then && tracing.isOn ? traces.getStore()?.command : undefined
    commits.wait(new Persisting(this, persisted, then, cause, command))
    if (isAlone) this.#append(commits.end(), cause, false)
    else this.#lastPersisted = persisted
    return persisted
  }

  /** Called when the events of a `persist` are durable. `state` is the state after them. */
  onDurable({ answer, call, cause, command }: Persisting, state: unknown): void {
    const stateReads = this.#stateReads
    let value: unknown
    try {
      if (call) value = tracing.isOn ? this.#within(cause, command, call, undefined, [state]) : call(state)
    } catch (error) {
      return DeferredAnswer.refuse(answer, error, this.#failIfUnhandled())
    }
    // Delay the answer if it may reveal events that are not durable yet: `state()` was called, or a pending promise may still call it.
    if (stateReads === this.#stateReads && !isThenable(value)) DeferredAnswer.fulfill(answer, value)
    else DeferredAnswer.follow(answer, this.#resolveDurably(value), this.#failIfUnhandled())
  }

  #resolveDurably(value: unknown): Promise<unknown> {
    return Promise.resolve(value).then((made) => this.#durably(made))
  }

  /** Returns a handler that fails the actor. It is for errors that no caller would see, such as an unawaited error from `then`. */
  #failIfUnhandled(): (error: unknown) => void {
    return (error) => {
      if (this.#commits!.failure === undefined) this.#failLater(error).catch((late) => this.#context.fail(late))
    }
  }

  #append(commit: JournalCommit<unknown, unknown> | undefined, cause: EventCause | undefined, isAtOnce: boolean): void {
    if (commit !== undefined) this.#store.append(new Appending(this, commit, this.#commits!.state, cause, isAtOnce))
  }

  onAppended(commit: JournalCommit<unknown, unknown>, error: Error | undefined): void {
    const failure = this.#commits!.settle(commit, error)
    if (failure === undefined || this.#isOver) return
    if (!this.#endIfFenced(failure)) this.#context.fail(failure, 'restart')
  }

  /** Stops the actor if it was fenced, because a restart would take the journal back from its new owner. */
  #endIfFenced(error: Error): boolean {
    const isFenced = (error as Partial<WalrusError>).code === 'PRODUCER_FENCED'
    if (isFenced) this.#context.fail(error, 'stop')
    return isFenced
  }

  #require(): Commits<unknown, unknown> {
    if (this.#commits !== undefined) return this.#commits
    throw new WalrusError(
      'ACTOR_STOPPED',
      'this state belongs to an incarnation that did not start; cancel any work that still uses it',
    )
  }
}

/** A `persist` that is waiting for the disk. */
class Persisting implements Waiter<unknown> {
  readonly #incarnation: Incarnation
  readonly answer: DeferredAnswer
  /** The user's `then`. */
  readonly call: Then | undefined
  /** The OpenTelemetry context. Saved because one acknowledgement releases the commands of many traces. */
  readonly #context = activeContext()
  readonly cause: EventCause | undefined
  readonly command: object | undefined

  constructor(
    incarnation: Incarnation,
    answer: DeferredAnswer,
    call: Then | undefined,
    cause: EventCause | undefined,
    command: object | undefined,
  ) {
    this.#incarnation = incarnation
    this.answer = answer
    this.call = call
    this.cause = cause
    this.command = command
  }

  /** One acknowledgement releases many commands, and has the async context of one of them. */
  release(state: unknown): void {
    if (this.call === undefined || isContextEmpty()) this.#release(state)
    else callInNoContext(this.#release, this, state)
  }

  #release(state: unknown): void {
    if (propagation.isOn) this.#releaseInContext(state)
    else this.#incarnation.onDurable(this, state)
  }

  #releaseInContext(state: unknown): void {
    inContext(this.#context, () => this.#incarnation.onDurable(this, state))
  }

  /** The actor is already failing with this error, so the rejection is not reported as unhandled. */
  fail(error: Error): void {
    DeferredAnswer.refuse(this.answer, error, ignore)
  }
}

class Appending implements CommandEvents {
  readonly #incarnation: Incarnation
  readonly #commit: JournalCommit<unknown, unknown>
  readonly state: unknown
  readonly cause: EventCause | undefined
  readonly isAtOnce: boolean

  constructor(
    incarnation: Incarnation,
    commit: JournalCommit<unknown, unknown>,
    state: unknown,
    cause: EventCause | undefined,
    isAtOnce: boolean,
  ) {
    this.#incarnation = incarnation
    this.#commit = commit
    this.state = state
    this.cause = cause
    this.isAtOnce = isAtOnce
  }

  get events(): readonly unknown[] {
    return this.#commit.events!
  }

  settle(error: Error | undefined): void {
    this.#incarnation.onAppended(this.#commit, error)
  }
}

/** An incarnation's hooks. Its handlers are added as own properties when it starts. */
class Behaviour implements Hooks, DurableState {
  readonly #incarnation: Incarnation

  constructor(incarnation: Incarnation) {
    this.#incarnation = incarnation
  }

  onStart(): unknown {
    return this.#incarnation.start(this as unknown as Table)
  }

  onRestart(error: Error): unknown {
    return closing(this.#incarnation, 'onRestart', error)
  }

  onStop(end: End): unknown {
    return closing(this.#incarnation, 'onStop', end)
  }

  onEnded(ref: ActorRef<object>, end: End): unknown {
    return this.#incarnation.hook('onEnded', ref, end)
  }

  onReceiveTimeout(): unknown {
    return this.#incarnation.hook('onReceiveTimeout')
  }

  [WHEN_DURABLE](): Promise<unknown> | undefined {
    return this.#incarnation.whenDurable()
  }
}

/** Sets up each incarnation of the actor with the journal that `storeOf` returns. */
export function setUpJournaled(options: AnyOptions, storeOf: (context: AnyContext) => JournalStore) {
  return (context: AnyContext): Hooks => new Behaviour(new Incarnation(options, context, storeOf(context)))
}

function closing(incarnation: Incarnation, hook: string, why: unknown): Promise<unknown> | undefined {
  if (!incarnation.has(hook)) return incarnation.close()
  return (async () => incarnation.hook(hook, why))().finally(() => incarnation.close())
}

let endedError: WalrusError | undefined

/** Returns a shared error, because a stack trace would be useless, and capturing it would take longer than the rest of the stop. */
function ended(): WalrusError {
  endedError ??= new WalrusError('ACTOR_STOPPED', 'the actor ended before its events were durable')
  return endedError
}

const HOOKS: ReadonlySet<string> = new Set(['onStart', 'onRestart', 'onStop', 'onEnded', 'onReceiveTimeout'])

/** Always returns a new array. */
function asList(events: unknown): unknown[] {
  return Array.isArray(events) ? [...events] : [events]
}

function ignore(): void {}
