import { performance, setImmediate } from '../../runtime/timers.js'

/**
 * How long the main thread may keep sending in one event loop turn. Without this limit a send loop would starve the rest of the process,
 * because a lane that is drained as fast as it is filled is never full.
 */
const TURN_MS_MAX = 1
/** The number of sends between two reads of the clock. Reading the clock costs as much as a send. */
const SENDS_PER_CHECK = 64

let sendsLeft = SENDS_PER_CHECK
let turnStartMs = -1

/** Whether the main thread should yield to the event loop. Call it once per send, and only in that thread. */
export function isTurnOver(): boolean {
  if (--sendsLeft > 0) return false
  sendsLeft = 1
  if (isReadTurnOver()) return true
  sendsLeft = SENDS_PER_CHECK
  return false
}

/** Like `isTurnOver`, for a reader in any thread. Call it once per window. Sends and reads share the same time budget. */
export function isReadTurnOver(): boolean {
  const nowMs = performance.now()
  if (turnStartMs < 0) {
    turnStartMs = nowMs
    setImmediate(endTurn)
  }
  return nowMs - turnStartMs > TURN_MS_MAX
}

/** Resolves in the next turn of the event loop. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

/** Resets the time budget. Also called by a sender that blocks the thread on purpose, and therefore never yields. */
export function endTurn(): void {
  turnStartMs = -1
  sendsLeft = SENDS_PER_CHECK
}
