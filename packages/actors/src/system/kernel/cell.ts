import type { Alarm } from '../../runtime/timer-queue.js'
import type { Address } from './address.js'
import type { ActorDefinition, End, Hooks } from './definition.js'
import { Envelope, STOP, TIMER } from './envelope.js'
import type { FilledOptions } from './options.js'
import type { ActorRef, Ref } from './ref.js'

/** Not set up yet, in its first life or again. */
export const NEW = 0
/** Its `onStart` has not settled. */
export const STARTING = 1
export const RUNNING = 2
/** Failed, or shares the fate of one that did; waits for what its parent decides. */
export const SUSPENDED = 3
/** To be restarted: `onRestart` comes next. */
export const GIVING_UP = 4
/** Waits for the end of its children, to be set up again. */
export const RESTARTING = 5
/** Waits for the end of its children; `onStop` comes next. */
export const STOPPING = 6
/** `onStop` runs. */
export const CLOSING = 7
export const ENDED = 8

// biome-ignore lint/suspicious/noExplicitAny: the kernel does not know protocols
export type AnyDefinition = ActorDefinition<any, any>
export type Table = Record<string, unknown>
export type Child = Cell | RemoteChild

/** One for all: it is the last of every mailbox that it is in, so that its `next` is null in each. */
const END_OF_MAILBOX = new Envelope('', [], 0, 0, STOP, 0)

/** Who is to be told of an end. */
export interface Watcher {
  readonly thread: number
  /** Number of the watch in that thread's kernel. */
  readonly watch: number
}

/** A message whose handler overlaps with others, in a list of them. */
export interface Overlap {
  readonly envelope: Envelope
  earlier: Overlap | null
  later: Overlap | null
}

/** What few actors have. */
export class Extras {
  remoteParent: Address | undefined
  /** That parent's kernel has its address: from its first start on. */
  isKnownToParent = false
  /** It did not come to its restart here: thread of that parent, whose kernel decides, and tells, whether it has ended. */
  leftTo: number | undefined
  /** Path of that parent. */
  parentPath = ''
  /** Names of children that were given one. */
  names: Set<string> | undefined
  /** Turns of the actor that go before its messages. */
  system: (() => unknown)[] | undefined
  stash: Envelope[] | undefined
  /** Tables below the one that `become` has put on top. */
  tables: Table[] | undefined
  watchers: Watcher[] | undefined
  /** Watches by this actor: numbers of this kernel, by the address. */
  watching: Map<string, number> | undefined
  timers: Map<string, { cancel(): void }> | undefined
  subscriptions: Set<() => void> | undefined
  receiveTimeoutMs: number | undefined
  receiveTimeoutAlarm: Alarm | undefined
  lastMessageMs = 0
  /** It takes no messages until it says so. */
  isPaused = false
  abort: AbortController | undefined
  roomWaiters: (() => void)[] | undefined
  /** Why it is to be restarted. */
  restartError: Error | undefined
  /** Its next failure only refuses a message, and a restart costs it little: it restarts at once, and that is not counted. */
  isRefusing = false
  /** Awaited when it is told to stop, while it and its children still work as usual. Does not reject. */
  beforeStop: (() => Promise<void>) | undefined
  /** Why it last failed to start, until it has started. */
  startError: Error | undefined
  /** Sends its messages on, see router.ts. */
  router: MessageRouter | undefined
}

/** The reminders that need attention in one partition of an entity type. */
export interface ShardReminders {
  /** The topic of the entity type. */
  topic: string
  /** Reminders whose last try has failed. */
  failing: number
  /** Reminders whose next try is more than a minute in the past. A passivated entity counts once. */
  overdue: number
}

/** What an actor that sends its messages on does with them. */
export interface MessageRouter {
  /** Hands the first message of the mailbox on, or keeps it. False: there is no room for it yet. */
  route(cell: Cell, envelope: Envelope): boolean
  /** A watched actor takes messages, also again after the end of its thread. */
  onThere(ref: ActorRef<object>): void
  onThreadEnded(thread: number): void
  /** What a shard adds to its snapshot. */
  countReminders?(): ShardReminders | undefined
  /** Attributes for the spans of a child's handlers. */
  describeChild?(child: Cell): Record<string, string | number | undefined>
}

/**
 * One actor of this thread. Small, since there may be 100,000: what few have lies in `extras`.
 *
 * Invariants: `depth` counts the list from `head` to `tail`; `localBytes` sums `bytes` of those of it whose receipt is
 * LOCAL; `isBusy` or `current` is set only while a handler or hook has not settled; nothing is put into a cell that
 * `isClosed`.
 */
export class Cell {
  readonly isLocal = true
  readonly slot: number
  readonly life: number
  readonly definition: AnyDefinition
  /** Null: the parent is in another thread, `extras.remoteParent`, or there is none. */
  readonly parent: Cell | null
  readonly name: string | undefined
  readonly args: unknown
  readonly options: FilledOptions
  state = NEW
  isQueued = false
  isClosed = false
  /** A handler or hook has not settled, and nothing may run beside it. */
  isBusy = false
  isEscalated = false
  isRestartDue = false
  /** Grows when what is in flight is given up: whatever settles later is of an old one. */
  generation = 0
  /** How many async handlers of this generation have not settled. */
  inFlight = 0
  nextInQueue: Cell | null = null
  head: Envelope | null = null
  tail: Envelope | null = null
  depth = 0
  localBytes = 0
  /** The current message, until it is answered, or taken by `stash` or `forward`. */
  current: Envelope | null = null
  /** The same in a reentrant actor, which may have many: the newest one. */
  overlap: Overlap | null = null
  behaviour: (Hooks & Table) | null = null
  table: Table | null = null
  children: Set<Child> | null = null
  history: readonly number[] | null = null
  ref: Ref | null = null
  /** Told once, when the actor has started, or could not; `isEnded`: because its end was requested. */
  started: ((error: Error | undefined, isEnded: boolean) => void) | undefined
  /** Told at its end. */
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

  /** Whether anything but timers' turns and its stop waits for it. */
  get hasMessage(): boolean {
    let envelope = this.head
    while (envelope !== null && (envelope.receipt === TIMER || envelope.receipt === STOP)) envelope = envelope.next
    return envelope !== null
  }

  /** Behind all others. */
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

  /** Before all others, in their order. */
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

  /** False: it was not in the list. */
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

  /** The messages whose handlers overlap, in their order. */
  get overlapping(): Envelope[] {
    const envelopes: Envelope[] = []
    for (let overlap = this.overlap; overlap !== null; overlap = overlap.earlier) envelopes.push(overlap.envelope)
    return envelopes.reverse()
  }

  /** Takes no more messages; stops behind those that it has. */
  close(): void {
    this.put(END_OF_MAILBOX)
    this.isClosed = true
  }

  isParentOf(child: Child): boolean {
    return this.children?.has(child) ?? false
  }
}

/** What a parent's kernel knows of a child that lives in another thread, or is on its way there. */
export class RemoteChild {
  readonly isLocal = false
  readonly parent: Cell
  readonly name: string | undefined
  readonly url: string
  readonly args: unknown
  readonly options: FilledOptions
  /** Known once it is spawned. */
  address: Address | undefined
  /** The thread it lives in, or is on its way to. */
  thread: number | undefined
  isEscalated = false
  isRestartDue = false
  /** Its thread has ended, and no other one has taken its place yet. */
  isLost = false
  /** What ended its thread. */
  lostBy: End | undefined
  /** On its way to the thread, for the first time or again. */
  isArriving = false
  /** Its end was requested: to be ended as soon as it is there, and not to be restarted where its thread ends. */
  isUnwanted = false
  history: readonly number[] | null = null
  /** In all threads that it has lived in. */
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
