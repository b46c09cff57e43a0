import type { AnswerMessage, CallMessage } from '@walrus-log/core'
import type { End } from '../kernel/definition.js'
import type { ActorEvent } from '../kernel/events.js'

/** Where an actor's thread is to be. */
export interface PlaceOptions {
  placement: 'pinned' | 'shared'
  loop: 'evented' | 'blocking'
  name: string
  /** Of a shared one: the thread of that name, which only those share that name it. */
  bulkhead?: string | undefined
}

/** What threads of a system ask of each other. `system/system-part.ts` adds the calls that return snapshots. */
export interface SystemCalls {
  /** Of thread 0: the number of a thread for a new actor. */
  place(options: PlaceOptions): number
  /** Of thread 0: starts a thread in the place of one that has ended. */
  replace(thread: number): void
}

/**
 * What transports say to each other, over the lanes, beside calls and their answers. Thread 0 starts, watches and ends all
 * others:
 *
 *   a thread -> 0: `ready` once it takes messages; `release`; `attached` and `detached` by a thread that thread 0 did not
 *     start; `forgotten` in answer to `forget`; `event`, if there is a listener
 *   0 -> all: `ended`, when a thread is gone; `forget`, before its number is given to another one: the lanes that led to it
 *     and from it are used no more
 *   0 -> a thread: `stop`, upon which it ends itself
 */
export type SystemMessage =
  | CallMessage
  | AnswerMessage
  | readonly ['ready', life: number]
  | readonly ['attached', life: number]
  | readonly ['detached', life: number]
  | readonly ['release', thread: number, isNow: boolean]
  | readonly ['ended', thread: number, life: number, reason: End['reason'], error: Error | undefined]
  | readonly ['forget', thread: number]
  | readonly ['forgotten', thread: number]
  | readonly ['stop']
  | readonly ['event', event: ActorEvent]
