import type { LogNode, LogSnapshot } from '../log/stats/stats.js'
import type { HandlerProcess } from '../runtime/handler-processes.js'
import { addressKey } from './kernel/address.js'
import type { UndeliveredCounts } from './kernel/events.js'
import type { ActorRef } from './kernel/ref.js'
import type { ActorSnapshot, KernelSnapshot } from './kernel/snapshot.js'

/** An actor with its children. */
export interface ActorNode extends Omit<ActorSnapshot, 'children'> {
  /** The last part of the actor's path. */
  name: string
  /** The number of the actor's thread, or -1 for the log's own threads. */
  thread: number
  /** The actors that this actor has spawned. */
  children: ActorNode[]
}

/** A thread of an actor system. */
export interface ThreadSnapshot {
  /** The thread's number in the system. */
  thread: number
  /** The thread's name in events and metrics. */
  name: string
  /** `'opener'` is the thread that started the system. `'attached'` is one of the application's own threads. */
  kind: 'opener' | 'attached' | 'shared' | 'pinned'
  /** Whether the thread waits in its event loop, or blocks. */
  loop: 'evented' | 'blocking'
  /** True if the thread did not answer in time. Its actors are then not listed, and its counters are 0. */
  isSilent: boolean
  /** The number of actors in the thread. */
  actors: number
  /** The number of messages that the thread's actors have started to handle. */
  handled: number
  /** How long the code of the thread's actors has run, in milliseconds, excluding time spent awaiting. */
  busyMs: number
  /** Unanswered asks sent by this thread. */
  asksInFlight: number
  /** The child processes that this thread's handlers have started. */
  processes: HandlerProcess[]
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
  /** The subscribed actor. */
  ref: ActorRef<object>
}

/** One thread's part of the system snapshot. */
export interface PartSnapshot extends KernelSnapshot {
  subscriptions: SubscriptionSnapshot[]
  processes: HandlerProcess[]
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
  /** When the snapshot was taken, in milliseconds since 1970. */
  at: number
  /** The top-level actors. If the system has a log, the last is `/$log`, with the log's own threads. */
  actors: ActorNode[]
  /** All threads with actors, including the application's own. */
  threads: ThreadSnapshot[]
  /** The subscriptions of all threads. */
  subscriptions: SubscriptionNode[]
  /** The undelivered messages of all threads since the system started. */
  undelivered: UndeliveredCounts
  /** The log's own threads, if the system has a log. */
  log?: LogSnapshot | undefined
}

/** A thread and its snapshot. `answer` is undefined if the thread did not reply. */
export interface ThreadAnswer {
  thread: number
  name: string
  kind: ThreadSnapshot['kind']
  loop: ThreadSnapshot['loop']
  answer: PartSnapshot | undefined
}

export function systemSnapshot(
  answers: readonly ThreadAnswer[],
  undelivered: UndeliveredCounts,
  at: number,
): ActorSystemSnapshot {
  return {
    at,
    actors: treeOf(answers),
    threads: answers.map(threadOf),
    subscriptions: subscriptionsOf(answers),
    undelivered,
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
    processes: answer?.processes ?? [],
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

/** Shows a thread of the log as an actor. It has no address to send to. */
export function actorNodeOf({ path, thread = -1, children = [], ...counters }: LogNode): ActorNode {
  return {
    path,
    name: path.slice(path.lastIndexOf('/') + 1),
    thread,
    address: { thread, slot: -1, life: 0, mailboxBytes: 0, parentThread: 0 },
    state: 'running',
    mailbox: 0,
    stashed: 0,
    handled: 0,
    restarts: 0,
    busyMs: 0,
    children: children.map(actorNodeOf),
    ...counters,
  }
}

/** Iterates over a tree of actors, parents before their children. */
export function* everyActor(actors: readonly ActorNode[]): Generator<ActorNode> {
  for (const actor of actors) {
    yield actor
    yield* everyActor(actor.children)
  }
}
