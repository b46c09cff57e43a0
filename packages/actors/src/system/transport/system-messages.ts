import type { AnswerMessage, CallMessage } from '@walrus-log/core'
import type { HeapLimits } from '../../runtime/heap-limits.js'
import type { End } from '../kernel/definition.js'
import type { ActorEvent } from '../kernel/events.js'

/** Selects the thread for an actor. */
export interface PlaceOptions {
  placement: 'pinned' | 'shared'
  loop: 'evented' | 'blocking'
  name: string
  /** Names a shared thread that only actors with the same bulkhead use. */
  bulkhead?: string | undefined
  /** For a pinned thread, in place of the system's. */
  resourceLimits?: HeapLimits | undefined
}

/** The calls between a system's threads. `system/system-part.ts` adds the calls that return snapshots. */
export interface SystemCalls {
  /** Answered by thread 0: returns the number of a thread for a new actor, whose parent is in thread `from`. */
  place(options: PlaceOptions, from: number): number
  /** Answered by thread 0: replaces a thread that has ended. */
  replace(thread: number): void
}

/**
 * The messages between transports. Thread 0 starts, watches and ends all other threads. Besides calls and answers, there are:
 *
 *   a thread -> 0: `ready` once it accepts messages; `release`; `attached` and `detached` from a thread that thread 0 did not
 *     start; `forgotten` in reply to `forget`; `event` if there is a listener
 *   0 -> all: `fenced` when a thread has been given up, but cannot exit yet; `ended` when a thread is gone; `forget` before its number is
 *     reused, to stop using the lanes to and from it
 *   0 -> a thread: `stop`, which asks it to exit; `retire`, which asks a bulkhead's thread to send `release` once it has no actors
 */
export type SystemMessage =
  | CallMessage
  | AnswerMessage
  | readonly ['ready', life: number]
  | readonly ['attached', life: number]
  | readonly ['detached', life: number]
  | readonly ['release', thread: number, isNow: boolean]
  | readonly ['fenced', thread: number, life: number]
  | readonly ['ended', thread: number, life: number, reason: End['reason'], error: Error | undefined]
  | readonly ['forget', thread: number]
  | readonly ['forgotten', thread: number]
  | readonly ['stop', isHurried: boolean]
  | readonly ['retire']
  | readonly ['event', event: ActorEvent]
