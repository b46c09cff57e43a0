import type { ActorEvent } from './kernel/events.js'
import type { ThreadEvent } from './threads/thread-events.js'

/** An event from any thread of an actor system, reported to the thread that started it. */
export type ActorSystemEvent = ActorEvent | ThreadEvent

export type OnActorSystemEvent = (event: ActorSystemEvent) => void
