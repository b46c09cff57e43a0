import { addressKey } from './kernel/address.js'
import type { ActorRef } from './kernel/ref.js'
import type { ActorSnapshot, KernelSnapshot } from './kernel/snapshot.js'
import type { SystemLetters } from './letter-counts.js'

/** The path of the system's log. It cannot clash, because actor names may not contain `$`. */
export const LOG_PATH = '/$log'

/** An actor with its children. */
export interface ActorNode extends Omit<ActorSnapshot, 'children'> {
  /** The last part of its path. */
  name: string
  /** The number of its thread, or -1 for the log's own threads. */
  thread: number
  /** The actors that it has spawned. */
  children: ActorNode[]
}

/** A thread of an actor system. */
export interface ThreadSnapshot {
  /** Its number in the system. */
  thread: number
  /** Its name in events and metrics. */
  name: string
  /** `'opener'` started the system. `'attached'` is one of the application's own threads. */
  kind: 'opener' | 'attached' | 'shared' | 'pinned'
  /** Whether it waits in its event loop, or blocks. */
  loop: 'evented' | 'blocking'
  /** True if it did not answer in time. Its actors are then not listed, and its counters are 0. */
  isSilent: boolean
  /** The number of its actors. */
  actors: number
  /** Messages that its actors have started to handle. */
  handled: number
  /** Milliseconds that its actors' code has run, excluding time spent awaiting. */
  busyMs: number
  /** Unanswered asks sent by this thread. */
  asksInFlight: number
}

/** Milliseconds from a batch's publication to its acknowledgement, counted once a batch. */
export interface LatencyStats {
  /** The median. */
  p50: number
  /** The 99th percentile. */
  p99: number
  /** The 99.9th percentile. */
  p999: number
}

/** Counters of one segment-writer thread since the log was opened. */
export interface WriterStats {
  /** The writer's number, starting at 0. */
  writer: number
  /** The partitions that it writes, as `topic/partition`. */
  partitions: string[]
  /** Records that were written. */
  records: number
  /** Bytes written to segment files. */
  bytes: number
  /** Batches that were written. */
  batches: number
  /** Write system calls. */
  writes: number
  /** Syncs of segment files and of the write-ahead log. */
  syncs: number
  /** How long acknowledgements took. */
  ackLatencyMs: LatencyStats
}

/** A log's own threads. */
export interface LogSnapshot {
  /** The threads that write segments. */
  writers: WriterStats[]
  /** The threads that read files for other threads. */
  readerPool: ReaderPoolSnapshot
  /** Consumer groups of the topics that are open. */
  groups: GroupLag[]
  /** Set if the log has an object store. */
  store?: StoreStats | undefined
}

/** The lag of a consumer group in one topic. */
export interface GroupLag {
  /** The group's name. */
  group: string
  /** The topic's name. */
  topic: string
  /** Acknowledged records that the group has not committed, in all partitions. */
  lag: number
  /** Present only if `each` has handled records out of order, or an attempt has failed. */
  deliveries?: GroupDeliveries | undefined
}

/** The progress of `consumer.each`, according to a group's committed cursors. */
export interface GroupDeliveries {
  /** Records that have failed, or are unhandled although a later record is handled. */
  waiting: number
  /** Waiting records that have failed and will be retried. */
  retrying: number
  /** Failed attempts so far. */
  failed: number
  /** Records sent to the dead-letter topic so far. */
  deadLetters: number
}

/** What a log says of its own threads: in numbers, and as the root of a tree of actors. */
export interface InspectedLog {
  log: LogSnapshot
  root: ActorNode
}

/** The threads for cold reads and for topic maintenance. */
export interface ReaderPoolSnapshot {
  /** The current number of threads. */
  threads: number
  /** Tasks that wait for a thread. */
  waiting: number
  /** Tasks done since the log was opened. */
  done: number
}

/** Counts of records since the subscription began. */
export interface SubscriptionStats {
  /** Records sent to the actor, including redeliveries. */
  delivered: number
  /** Records that can be committed, because they and all earlier ones are answered. */
  handled: number
  /** Records redelivered because the actor had failed. */
  redelivered: number
  /** Messages that the actor has not answered yet. */
  inFlight: number
}

/** A subscription, at one moment, as `inspect()` shows it. */
export interface SubscriptionSnapshot extends SubscriptionStats {
  /** The topic that is read. */
  topic: string
  /** The consumer group, whose cursors record what was handled. */
  group: string
  /** Records that were read for the actor and are not answered yet, whether or not they were sent. */
  inHand: number
  /** Acknowledged records in the assigned partitions that the actor has not handled. */
  lag: number
  /** The actor. */
  ref: ActorRef<object>
}

/** One thread's share of what a system shows. */
export interface PartSnapshot extends KernelSnapshot {
  subscriptions: SubscriptionSnapshot[]
}

/** A subscription, as the subscribing thread reports it. */
export interface SubscriptionNode extends Omit<SubscriptionSnapshot, 'ref'> {
  /** The thread that subscribed. */
  thread: number
  /** The actor's path. Undefined if it has ended, or its thread did not answer. */
  actor: string | undefined
}

/** A snapshot of an actor system. Each thread reports separately, so it is not a consistent cut. */
export interface ActorSystemSnapshot {
  /** When it was taken, as by `Date.now`. */
  timeMs: number
  /** The top-level actors. If the system has a log, the last is `/$log`, with the log's own threads. */
  actors: ActorNode[]
  /** All threads with actors, including the application's own. */
  threads: ThreadSnapshot[]
  /** The subscriptions of all threads. */
  subscriptions: SubscriptionNode[]
  /** The dead letters of all threads since the system started. */
  deadLetters: SystemLetters
  /** The log's own threads, if the system has a log. */
  log?: LogSnapshot | undefined
}

/** A thread, and what it answered; undefined: it did not. */
export interface ThreadAnswer {
  thread: number
  name: string
  kind: ThreadSnapshot['kind']
  loop: ThreadSnapshot['loop']
  answer: PartSnapshot | undefined
}

/** Puts together what the threads have said. */
export function systemSnapshot(
  answers: readonly ThreadAnswer[],
  deadLetters: SystemLetters,
  timeMs: number,
): ActorSystemSnapshot {
  return {
    timeMs,
    actors: treeOf(answers),
    threads: answers.map(threadOf),
    subscriptions: subscriptionsOf(answers),
    deadLetters,
  }
}

function threadOf({ thread, name, kind, loop, answer }: ThreadAnswer): ThreadSnapshot {
  return {
    thread,
    name,
    kind,
    loop,
    isSilent: answer === undefined,
    actors: answer?.actorCount ?? 0,
    handled: answer?.handled ?? 0,
    busyMs: answer?.busyMs ?? 0,
    asksInFlight: answer?.asksInFlight ?? 0,
  }
}

function subscriptionsOf(answers: readonly ThreadAnswer[]): SubscriptionNode[] {
  if (!answers.some(({ answer }) => answer !== undefined && answer.subscriptions.length > 0)) return []
  const paths = new Map<string, string>()
  for (const { answer } of answers) {
    for (const { address, path } of answer?.actors ?? []) {
      paths.set(addressKey(address.thread, address.slot, address.life), path)
    }
  }
  return answers.flatMap(({ thread, answer }) =>
    (answer?.subscriptions ?? []).map(({ ref: { address }, ...shown }) => {
      const actor = paths.get(addressKey(address.thread, address.slot, address.life))
      return { ...shown, thread, actor }
    }),
  )
}

function treeOf(answers: readonly ThreadAnswer[]): ActorNode[] {
  const byPath = new Map<string, ActorNode>()
  for (const { answer } of answers) {
    for (const actor of answer?.actors ?? []) {
      const name = actor.path.slice(actor.path.lastIndexOf('/') + 1)
      byPath.set(actor.path, { ...actor, name, thread: actor.address.thread, children: [] })
    }
  }
  const roots: ActorNode[] = []
  for (const actor of byPath.values()) {
    const parent = byPath.get(actor.path.slice(0, actor.path.lastIndexOf('/')))
    if (parent === undefined) roots.push(actor)
    else parent.children.push(actor)
  }
  return roots
}

/** Each actor of a tree, parents before their children. */
export function* everyActor(actors: readonly ActorNode[]): Generator<ActorNode> {
  for (const actor of actors) {
    yield actor
    yield* everyActor(actor.children)
  }
}

/** How far a log's object store lags, and what the log has asked of it since it was opened. */
export interface StoreStats {
  /** The age of the oldest change that is not in the bucket yet. 0 if there is none. */
  lagSeconds: number
  /** Bytes that are not in the bucket yet. */
  lagBytes: number
  /** Requests by kind, including retries. */
  requests: StoreRequests
}

/** Numbers of requests to an object store. */
export interface StoreRequests {
  /** Uploads and commits. */
  put: number
  /** Downloads. */
  get: number
  /** Pages of listings. */
  list: number
  /** Deletions. */
  delete: number
}
