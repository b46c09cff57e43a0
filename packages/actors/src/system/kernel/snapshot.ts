import type { Address } from './address.js'
import type { Cell, RemoteChild, ShardReminders } from './cell.js'
import { CLOSING, NEW, PRE_RESTART, RESTARTING, RUNNING, STARTING, STOPPING, SUSPENDED } from './cell.js'
import type { UndeliveredCounts } from './events.js'
import type { KernelParts } from './parts.js'

/** One actor, at one moment. */
export interface ActorSnapshot {
  /** The path from the root, such as `/bank/account`. The part before the last `/` is the parent's path. */
  path: string
  /** Where the actor runs. */
  address: Address
  /** The actor's current state. A suspended actor is waiting for its parent's decision. */
  state: 'starting' | 'running' | 'suspended' | 'restarting' | 'stopping'
  /** The number of messages waiting in the actor's mailbox. */
  mailbox: number
  /** The number of messages that the actor has stashed. */
  stashed: number
  /** The number of messages that the actor has started to handle, over all its incarnations in this thread. */
  handled: number
  /** How often the actor has restarted, counting all threads that it has run in. */
  restarts: number
  /** How long the actor's code has run, in milliseconds, excluding time spent awaiting. */
  busyMs: number
  /** The number of the actor's children. */
  children: number
  /** Present only for the shard of an open partition of entities. */
  reminders?: ShardReminders | undefined
}

/** One thread's actors, at one moment. */
export interface KernelSnapshot {
  /** The thread's number in the system. */
  thread: number
  /** The actors, with parents listed before their children. */
  actors: ActorSnapshot[]
  /** The total number of actors, which may be more than are listed. */
  actorCount: number
  /** The number of messages that the thread's actors have started to handle. */
  handled: number
  /** How long the code of the thread's actors has run, in milliseconds, excluding time spent awaiting. */
  busyMs: number
  /** The number of unanswered asks sent by the thread's actors. */
  asksInFlight: number
  /** Messages that were not handled. */
  undelivered: UndeliveredCounts
}

const STATES: Readonly<Record<number, ActorSnapshot['state']>> = {
  [NEW]: 'starting',
  [STARTING]: 'starting',
  [RUNNING]: 'running',
  [SUSPENDED]: 'suspended',
  [PRE_RESTART]: 'restarting',
  [RESTARTING]: 'restarting',
  [STOPPING]: 'stopping',
  [CLOSING]: 'stopping',
}

/** Lists at most `actorsMax` actors, including the subtrees of actors whose parents are in other threads. */
export function snapshotOf(kernel: KernelParts, actorsMax = Number.POSITIVE_INFINITY): KernelSnapshot {
  const actors: ActorSnapshot[] = []
  const list = (cell: Cell) => {
    if (actors.length >= actorsMax) return
    if (cell !== kernel.root) actors.push(snapshotOfCell(kernel, cell))
    for (const child of cell.children ?? []) {
      if (child.isLocal) list(child)
      else if (isReturning(child) && actors.length < actorsMax) actors.push(snapshotOfReturning(kernel, child))
    }
  }
  for (const cell of kernel.cells) if (cell.parent === null) list(cell)
  return {
    thread: kernel.thread,
    actors,
    actorCount: kernel.cells.count - 1,
    handled: kernel.handled,
    busyMs: kernel.busyMs,
    asksInFlight: kernel.asks.count,
    undelivered: { total: kernel.deadLetters.total, byReason: { ...kernel.deadLetters.counts } },
  }
}

/** Whether the child's thread has ended and no replacement thread can report on the child yet. */
function isReturning({ isLost, isArriving, address }: RemoteChild): boolean {
  return isLost || (isArriving && address !== undefined)
}

function snapshotOfReturning(kernel: KernelParts, child: RemoteChild): ActorSnapshot {
  return {
    path: kernel.pathOfChild(child),
    address: child.address!,
    state: 'restarting',
    mailbox: 0,
    stashed: 0,
    handled: 0,
    restarts: child.restarts,
    busyMs: 0,
    children: 0,
  }
}

function snapshotOfCell(kernel: KernelParts, cell: Cell): ActorSnapshot {
  const reminders = cell.extras?.router?.countReminders?.()
  return {
    path: kernel.pathOf(cell),
    address: kernel.addressOf(cell),
    state: STATES[cell.state],
    mailbox: cell.depth,
    stashed: cell.extras?.stash?.length ?? 0,
    handled: cell.handled,
    restarts: cell.restarts,
    busyMs: cell.busyMs,
    children: cell.children?.size ?? 0,
    ...(reminders && { reminders }),
  }
}
