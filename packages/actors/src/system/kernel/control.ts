import type { ControlMessage } from './contract.js'

// The control messages between kernels. Each is an array: the kind, followed by the members listed below. Except for spawns, any of them
// may arrive after its actor has ended, which is not an error.

/** [request, parent's address, url, spec, address | undefined]: spawn, at that address if given. Answer: SPAWNED or SPAWN_FAILED. */
export const SPAWN = 1
/** [request, slot, life] */
export const SPAWNED = 2
/** [request, error, isEnded] */
export const SPAWN_FAILED = 3
/** [ask, value] */
export const ANSWER = 4
/** [ask, error | undefined]: the error is undefined if there is no such actor. */
export const REFUSAL = 5
/**
 * [slot, life, undefined, parentThread | undefined]: stop after the queued messages. If the actor is absent, its parent is asked, since it
 * may be restarting.
 */
export const STOP_ACTOR = 6
/** [slot, life, error | undefined, parentThread | undefined]: end immediately. With an error, the actor ends as failed. */
export const KILL_ACTOR = 7
/** [slot, life]: wait for the parent's decision. */
export const SUSPEND_ACTOR = 8
/** [slot, life, error] */
export const RESTART_ACTOR = 9
/** [slot, life] */
export const RESUME_ACTOR = 10
/** [slot, life, error, hasState]: sent to the parent's kernel. */
export const CHILD_FAILED = 11
/** [slot, life, end] */
export const CHILD_ENDED = 12
/** [watch, slot, life, thread, parentThread]: notify the kernel of `thread` when the actor ends. Answer: WATCHED or WATCHED_ENDED. */
export const WATCH = 13
/** [watch, childThread, slot, life, thread]: like WATCH, but sent to the parent's kernel, which decides whether the actor has ended. */
export const WATCH_CHILD = 14
/** [watch, holder, isAvailable]: the kernel of thread `holder` will report the end. Sent again when the actor restarts in a new thread. */
export const WATCHED = 15
/** [watch, end] */
export const WATCHED_ENDED = 16
/** [watch, slot, life, thread, parentThread] */
export const UNWATCH = 17
/** [watch, childThread, slot, life, thread] */
export const UNWATCH_CHILD = 18
/** [request, name, address]; to thread 0. Answer: REGISTERED. */
export const REGISTER = 19
/** [request, error | undefined] */
export const REGISTERED = 20
/** [request, name] */
export const FIND = 21
/** [request, address | undefined] */
export const FOUND = 22
/** [subscription, name] */
export const SUBSCRIBE = 23
/** [subscription] */
export const UNSUBSCRIBE = 24
/** [subscription, address | undefined] */
export const NAME_CHANGED = 25

/** [slot, life]: a message arrived for an actor that has ended. */
export const ACTOR_GONE = 26
/** [request, url, options]: spawn a top-level actor, as a child of thread 0's root. Answer: SPAWNED_FOR. */
export const SPAWN_FOR = 27
/** [request, address | undefined, error | undefined] */
export const SPAWNED_FOR = 28
/** [childThread, slot, life, isNow, isBlocked]: asks the parent's kernel to stop or kill an actor whose thread has ended or is blocked. */
export const END_CHILD = 29

/** [slot, life]: a child has been asked to end. */
export const CHILD_ENDING = 30

export function control(...message: readonly [kind: number, ...members: unknown[]]): ControlMessage {
  return message
}
