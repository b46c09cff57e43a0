import type { ActorContext } from '../system/kernel/context-types.js'
import type { Handlers, Hooks } from '../system/kernel/definition.js'
import type { JournalOptions } from './journal-log.js'
import type { Reminders } from './reminders.js'
import type { Migrations } from './versions.js'

/** The journal API that a journaled actor's commands use. Its functions can be called without `this`. */
export interface Journal<State, Event> {
  /** The state after all events persisted so far, durable or not. Once an append has failed, only after the durable ones. Do not modify it. */
  state(): State
  /**
   * Applies and appends an event, or an array of events atomically. Once they and all earlier events are durable, calls `then` with the
   * resulting state, and resolves to what `then` returns. Notify other actors in `then`. All events that a handler persists before its
   * first `await` form one batch. If `apply` throws, `persist` throws too, and nothing is appended.
   *
   * If the log refuses the append, the command's ask rejects with `ACTOR_FAILED`, whose `cause` is the refusal, and the actor restarts.
   */
  persist(event: Event | readonly Event[]): Promise<void>
  persist<Answer>(event: Event | readonly Event[], then: (state: State) => Answer): Promise<Awaited<Answer>>
  /** Like `persist` without an event: calls `then` once all events persisted so far are durable. */
  whenDurable<Answer>(then: (state: State) => Answer): Promise<Awaited<Answer>>
}

/** Declared as methods, because TypeScript then accepts implementations with narrower parameter types. */
interface Choices<P extends object, State, Args> {
  journal(context: ActorContext<P, Args>): JournalOptions
  snapshot(state: State): unknown
  restore(snapshot: unknown): State
}

/** Options of `defineJournaledActor`. */
export interface JournaledOptions<P extends object, State, Event, Args> {
  /**
   * Where the events are stored. Only one actor at a time owns a journal. Default: the topic `journal.` plus the actor's name. Entities
   * ignore it.
   */
  journal?: Choices<P, State, Args>['journal'] | undefined
  /**
   * The state before the first event, or a function that computes it from the arguments. Each actor, entity and restart gets its own copy.
   * A value that holds class instances is copied through `snapshot` and `restore`.
   */
  initial: State | ((args: Args) => State)
  /**
   * Returns the state after an event, as a new value. It must be pure, and accept every event that was ever persisted, because
   * each recovery runs it again.
   */
  apply(state: State, event: Event): State
  /** Returns the handlers and hooks. Called once per incarnation, after the state is recovered and before `onStart`. */
  commands(context: ActorContext<P, Args>, journal: Journal<State, Event> & Reminders<P>): Handlers<P> & Hooks
  /** The number of events between snapshots. `Infinity` disables snapshots. Entities ignore it, but reject `Infinity`. Default: 1,000. */
  snapshotEvery?: number | undefined
  /** Returns the part of the state that a snapshot stores, as plain values like those in messages. Default: the whole state. */
  snapshot?: Choices<P, State, Args>['snapshot'] | undefined
  /** Rebuilds the state from a snapshot. Default: the snapshot itself. */
  restore?: Choices<P, State, Args>['restore'] | undefined
  /**
   * Which events before a durable snapshot are kept: all (true), none (false), or at least the given number. Space is freed in whole
   * segments. For entities, the number counts per partition. Default: true.
   */
  keepEvents?: boolean | number | undefined
  /**
   * The version of the format of states and events, which is stored with each of them. Older records pass through `migrate`, and newer ones
   * are never read. See docs/guide/schema-changes.md. Default: 1.
   */
  version?: number | undefined
  /** Converts the states and events of earlier versions. Required if `version` is above 1. Default: none. */
  migrate?: Migrations<NoInfer<Event>> | undefined
  /** If false, a command begins only after the previous one is answered. Default: true, so other commands run while one awaits. */
  reentrant?: boolean | undefined
}

// biome-ignore lint/suspicious/noExplicitAny: one class for all journaled actors, whatever their types
export type AnyOptions = JournaledOptions<any, any, any, any>
