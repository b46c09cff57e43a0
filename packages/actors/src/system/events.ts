import { inNoContext } from '../runtime/async-context.js'
import { queueMicrotask } from '../runtime/timers.js'
import type { ActorEvent } from './kernel/events.js'
import type { ThreadEvent } from './threads/thread-events.js'

/** An event from any thread of an actor system, reported to the thread that started it. */
export type ActorSystemEvent = ActorEvent | ThreadEvent

export type OnActorSystemEvent = (event: ActorSystemEvent) => void

/** Calls the user's listener. An error that it throws is rethrown later, where it interrupts nothing. */
export function tellUser<Event>(onEvent: (event: Event) => void, event: Event): void {
  try {
    inNoContext(() => onEvent(event))
  } catch (error) {
    queueMicrotask(() => {
      throw error
    })
  }
}
