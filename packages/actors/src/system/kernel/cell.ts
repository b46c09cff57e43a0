import type { Scope } from '../../runtime/scope.js'
import type { Alarm } from '../../runtime/timer-queue.js'
import type { Address } from './address.js'
import type { ActorDefinition, End, Hooks } from './definition.js'
import { Envelope, STOP, TIMER } from './envelope.js'
import type { FilledOptions } from './options.js'
import type { ActorRef, Ref } from './ref.js'

/** Not set up yet, either after the spawn or after a restart. */
export const NEW = 0
/** Its `onStart` has not settled. */
export const STARTING = 1
export const RUNNING = 2
/** Failed, or affected by a sibling's failure. Waits for the parent's decision. */
export const SUSPENDED = 3
/** About to be restarted. `onRestart` runs next. */
export const PRE_RESTART = 4
/** Waits for its children to end, and is then set up again. */
export const RESTARTING = 5
/** Waits for its children to end. `onStop` runs next. */
export const STOPPING = 6
/** `onStop` is running. */
export const CLOSING = 7
export const ENDED = 8

// biome-ignore lint/suspicious/noExplicitAny: the kernel does not know protocols
export type AnyDefinition = ActorDefinition<any, any>
export type Table = Record<string, unknown>
export type Child = Cell | RemoteChild

/** Shared by all mailboxes. It is always last, so its `next` stays null. */
const END_OF_MAILBOX = new Envelope('', [], 0, 0, STOP, 0)

/** A watch to notify when the actor ends. */
export interface Watcher {
  readonly thread: number
  /** The watch's number in that thread's kernel. */
  readonly watch: number
}

/** A node in the list of a reentrant actor's messages in flight. */
export interface Overlap {
  readonly envelope: Envelope
  earlier: Overlap | null
  later: Overlap | null
}

/** State that few actors need, allocated on demand. */
export class Extras {
  remoteParent: Address | undefined
  /** Whether the remote parent's kernel knows this actor's address. It does once the actor has started for the first time. */
  isKnownToParent = false
  /** The parent's thread, if a restart in this thread did not complete. That thread then decides whether the actor has ended. */
  leftTo: number | undefined
  /** The remote parent's path. */
  parentPath = ''
  /** The names of the actor's named children. */
  names: Set<string> | undefined
  /** System turns, which run before any messages. */
  system: (() => unknown)[] | undefined
  stash: Envelope[] | undefined
  /** The handler tables that `become` has replaced, as a stack. */
  tables: Table[] | undefined
  watchers: Watcher[] | undefined
  /** The actors that this actor watches. Maps the address key of each to the watch number. */
  watching: Map<string, number> | undefined
  timers: Map<string, { cancel(): void }> | undefined
  subscriptions: Set<() => void> | undefined
  receiveTimeoutMs: number | undefined
  receiveTimeoutAlarm: Alarm | undefined
  lastMessageMs = 0
  /** Set by `context.pause`. */
  isPaused = false
  abort: AbortController | undefined
  /** What the incarnation has opened through `context.walrus`. */
  scope: Scope | undefined
  /** The last incarnation has ended, and the actor ends once its scope has closed. */
  isReleasing = false
  roomWaiters: (() => void)[] | undefined
  /** The error that caused the pending restart. */
  restartError: Error | undefined
  /** Set if the next failure is only a rejected message. The restart that follows is immediate and is not counted. */
  isRefusing = false
  /** A hook that is awaited when a stop is requested, while the actor and its children are still running normally. It never rejects. */
  beforeStop: (() => Promise<void>) | undefined
  /** The error of the last failed start. Cleared once the actor starts. */
  startError: Error | undefined
  /** Set if the actor routes its messages; see router.ts. */
  router: MessageRouter | undefined
}

/** The reminders that need attention in one partition of an entity type. */
export interface ShardReminders {
  /** The topic of the entity type. */
  topic: string
  /** The number of reminders whose last attempt failed. */
  failing: number
  /** The number of reminders whose next attempt is more than a minute overdue. A passivated entity counts once. */
  overdue: number
}

/** Forwards an actor's messages instead of handling them. */
export interface MessageRouter {
  /** Forwards or buffers the first message in the mailbox. Returns false if there is no room for it yet. */
  route(cell: Cell, envelope: Envelope): boolean
  /** Called when a watched actor accepts messages, and again after its thread has been replaced. */
  onAvailable(ref: ActorRef<object>): void
  onThreadEnded(thread: number): void
  /** A shard's contribution to its snapshot. */
  countReminders?(): ShardReminders | undefined
  /** Attributes for the spans of a child's handlers. */
  describeChild?(child: Cell): Record<string, string | number | undefined>
}

/**
 * One actor of this thread. There may be 100,000 cells, so rarely used state is in `extras`.
 *
 * Invariants: `depth` is the length of the list from `head` to `tail`; `localBytes` is the sum of `bytes` over its LOCAL envelopes;
 * `isBusy` and `current` are set only while a handler or hook is unsettled; nothing is added to a cell that `isClosed`.
 */
export class Cell {
  readonly isLocal = true
  readonly slot: number
  readonly life: number
  readonly definition: AnyDefinition
  /** Null if there is no parent, or if it is in another thread (`extras.remoteParent`). */
  readonly parent: Cell | null
  readonly name: string | undefined
  readonly args: unknown
  readonly options: FilledOptions
  state = NEW
  isQueued = false
  isClosed = false
  /** A handler or hook is unsettled, and nothing else may run concurrently. */
  isBusy = false
  isEscalated = false
  isRestartDue = false
  /** Incremented when work in flight is abandoned, so that its late results are ignored. */
  generation = 0
  /** How many async handlers of this generation have not settled. */
  inFlight = 0
  nextInQueue: Cell | null = null
  head: Envelope | null = null
  tail: Envelope | null = null
  depth = 0
  localBytes = 0
  /** The current message, until it is answered, stashed or forwarded. */
  current: Envelope | null = null
  /** The newest of a reentrant actor's messages in flight. */
  overlap: Overlap | null = null
  behaviour: (Hooks & Table) | null = null
  table: Table | null = null
  children: Set<Child> | null = null
  history: readonly number[] | null = null
  ref: Ref | null = null
  /** Called once, when the actor has started or failed to. `isEnded` means that it was asked to end first. */
  started: ((error: Error | undefined, isEnded: boolean) => void) | undefined
  /** Called when the actor ends. */
  finished: (() => void) | undefined
  extras: Extras | null = null
  handled = 0
  restarts = 0
  busyMs = 0
  end: End | null = null

  constructor(
    slot: number,
    life: number,
    definition: AnyDefinition,
    parent: Cell | null,
    name: string | undefined,
    args: unknown,
    options: FilledOptions,
  ) {
    this.slot = slot
    this.life = life
    this.definition = definition
    this.parent = parent
    this.name = name
    this.args = args
    this.options = options
  }

  get more(): Extras {
    this.extras ??= new Extras()
    return this.extras
  }

  /** Whether the mailbox holds a message, other than timers and the stop marker. */
  get hasMessage(): boolean {
    let envelope = this.head
    while (envelope !== null && (envelope.receipt === TIMER || envelope.receipt === STOP)) envelope = envelope.next
    return envelope !== null
  }

  put(envelope: Envelope): void {
    if (this.tail === null) this.head = envelope
    else this.tail.next = envelope
    this.tail = envelope
    this.depth++
  }

  take(): Envelope | null {
    const envelope = this.head
    if (envelope === null) return null
    this.head = envelope.next
    if (this.head === null) this.tail = null
    envelope.next = null
    this.depth--
    return envelope
  }

  /** Prepends to the mailbox, preserving order. */
  putBack(envelopes: readonly Envelope[]): void {
    for (let index = envelopes.length - 1; index >= 0; index--) {
      envelopes[index].next = this.head
      this.head = envelopes[index]
      this.tail ??= envelopes[index]
      this.depth++
    }
  }

  addOverlap(overlap: Overlap): void {
    overlap.earlier = this.overlap
    if (this.overlap !== null) this.overlap.later = overlap
    this.overlap = overlap
  }

  /** Returns false if `overlap` was not in the list. */
  removeOverlap(overlap: Overlap): boolean {
    const { earlier, later } = overlap
    if (later !== null) later.earlier = earlier
    else if (this.overlap === overlap) this.overlap = earlier
    else return false
    if (earlier !== null) earlier.later = later
    overlap.earlier = null
    overlap.later = null
    return true
  }

  /** The messages in flight, oldest first. */
  get overlapping(): Envelope[] {
    const envelopes: Envelope[] = []
    for (let overlap = this.overlap; overlap !== null; overlap = overlap.earlier) envelopes.push(overlap.envelope)
    return envelopes.reverse()
  }

  /** Accepts no more messages. The actor stops after those already queued. */
  close(): void {
    this.put(END_OF_MAILBOX)
    this.isClosed = true
  }

  isParentOf(child: Child): boolean {
    return this.children?.has(child) ?? false
  }
}

/** A parent kernel's record of a child that runs, or is being spawned, in another thread. */
export class RemoteChild {
  readonly isLocal = false
  readonly parent: Cell
  readonly name: string | undefined
  readonly url: string
  readonly args: unknown
  readonly options: FilledOptions
  /** Set once the child is spawned. */
  address: Address | undefined
  /** The thread in which the child runs or is being spawned. */
  thread: number | undefined
  isEscalated = false
  isRestartDue = false
  /** The child's thread has ended and has not been replaced yet. */
  isLost = false
  /** How the child's thread ended. */
  lostBy: End | undefined
  /** A spawn or respawn is in flight. */
  isArriving = false
  /** The child was asked to end. It is ended as soon as its spawn completes, and is not restarted if its thread ends. */
  isUnwanted = false
  history: readonly number[] | null = null
  /** The number of restarts, across all threads that the child has run in. */
  restarts = 0
  watchers: Watcher[] | undefined

  constructor(parent: Cell, name: string | undefined, url: string, args: unknown, options: FilledOptions) {
    this.parent = parent
    this.name = name
    this.url = url
    this.args = args
    this.options = options
  }
}
