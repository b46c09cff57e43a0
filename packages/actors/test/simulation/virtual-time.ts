import { defineJournaledActor, journaledOptionsOf } from '#actors/journal/define-journaled-actor.js'
import { endTurn } from '#actors/log/client/turn.js'
import { installVirtualTime as install, type VirtualThread } from '#actors/testkit/virtual-time.js'

export { waitWhile } from '#actors/runtime/lanes/doorbell.js'

/** The simulated thread whose event is being handled, including the promise reactions that follow from it. */
let running: VirtualThread | undefined

/** Attributes all timers, clock readings and waits to `thread` until the next call. Passing `undefined` restores the real ones. */
export function switchTo(thread: VirtualThread | undefined): void {
  running = thread
  // A turn belongs to one thread but is tracked in global state, so end the turn when switching threads.
  if (thread !== undefined) endTurn()
}

/** Runs a synchronous action as `thread`. */
export function asThread<Result>(thread: VirtualThread, action: () => Result): Result {
  const previous = running
  running = thread
  try {
    return action()
  } finally {
    running = previous
  }
}

/** Makes timers, dates, random numbers and shared-memory waits use the thread that `switchTo` selects. Returns a function that undoes this. */
export function installVirtualTime(): () => void {
  const uninstall = install(() => running)
  return () => {
    running = undefined
    uninstall()
  }
}

/** Redefines a journaled actor with the unbundled modules. The published bundle has its own journal, which would run on real time. */
export function onVirtualTime<Definition>(definition: Definition): Definition {
  return defineJournaledActor(journaledOptionsOf(definition) as never) as Definition
}
