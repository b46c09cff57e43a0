import type { ControlMessage } from './contract.js'

// What kernels say to each other. The first member is the kind, the others follow; `Slot` is a slot and its life.
// Every one but those of spawning may come for an actor that is gone: that is no error.

/** [request, parent's address, url, spec, address | undefined]: at that address, or any. Answer: SPAWNED or SPAWN_FAILED. */
export const SPAWN = 1
/** [request, slot, life] */
export const SPAWNED = 2
/** [request, error, isEnded] */
export const SPAWN_FAILED = 3
/** [ask, value] */
export const ANSWER = 4
/** [ask, error | undefined]: undefined where there is no such actor. */
export const REFUSAL = 5
/** [slot, life, undefined, parentThread | undefined]: stop behind the mailbox. One that is not there may be about to come: its parent knows. */
export const STOP_ACTOR = 6
/** [slot, life, error | undefined, parentThread | undefined]: end now; with an error, as one that failed. */
export const KILL_ACTOR = 7
/** [slot, life]: wait for what the parent decides. */
export const SUSPEND_ACTOR = 8
/** [slot, life, error] */
export const RESTART_ACTOR = 9
/** [slot, life] */
export const RESUME_ACTOR = 10
/** [slot, life, error, hasState]: of a child, whose parent is there. */
export const CHILD_FAILED = 11
/** [slot, life, end] */
export const CHILD_ENDED = 12
/** [watch, slot, life, thread, parentThread]: tell that thread's kernel of the end. Answer: WATCHED or WATCHED_ENDED. */
export const WATCH = 13
/** [watch, childThread, slot, life, thread]: the same, for the parent's kernel, which decides on the end. */
export const WATCH_CHILD = 14
/** [watch, holder, isThere]: that thread's kernel will tell of the end. Told again when the actor has come back in another thread. */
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

/** [slot, life]: a message has come for an actor that is gone. */
export const ACTOR_GONE = 26
/** [request, url, options]: an actor of the whole system, a child of thread 0's root. Answer: SPAWNED_FOR. */
export const SPAWN_FOR = 27
/** [request, address | undefined, error | undefined] */
export const SPAWNED_FOR = 28
/** [childThread, slot, life, isNow]: stop or kill an actor whose thread has ended, and which may be restarted; to its parent's kernel. */
export const END_CHILD = 29

/** [slot, life]: a child was told to end, and it will. */
export const CHILD_ENDING = 30

export function control(...message: readonly [kind: number, ...members: unknown[]]): ControlMessage {
  return message
}
