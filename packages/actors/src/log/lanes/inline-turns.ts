import type { EventedDoorbell } from '../../runtime/lanes/doorbell.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { setImmediate } from '../../runtime/timers.js'

/**
 * How long an inline writer waits for its sync thread before it fails and is restarted. A blocked thread has no other way to detect that
 * the sync thread has died. The wait is long enough that these timeouts alone never exceed the limit on restarts per minute.
 */
export const SYNC_WAIT_MS_MAX = 10_000

/** Keyed by the log's token, so that other clients in the opening thread find the inline writer too. */
const turnsByLog = new Map<string, InlineTurns>()

/**
 * Schedules the inline segment writer in the thread that opened the log. It runs once per event loop turn, so all appends of a turn share
 * one write and one sync. Other threads ring the writer's doorbell as usual. A restarted writer uses the same object.
 */
export class InlineTurns {
  /** Runs one iteration of the current writer. Returns whether there was any work. */
  turn: (() => boolean) | undefined
  #doorbell: EventedDoorbell | undefined
  #isDue = false

  /** Returns the log's instance if this thread is its writer. */
  static of(memory: SharedMemory): InlineTurns | undefined {
    return turnsByLog.get(memory.token)
  }

  /** Registers this thread as the writer until `leave`. `doorbell` belongs to the client that opened the log. */
  enter(memory: SharedMemory, doorbell: EventedDoorbell): void {
    this.#doorbell = doorbell
    turnsByLog.set(memory.token, this)
  }

  leave(memory: SharedMemory, doorbell: EventedDoorbell): void {
    if (doorbell === this.#doorbell) turnsByLog.delete(memory.token)
  }

  /** Schedules a turn without ringing a doorbell. Keeps the process alive until the turn has run. */
  wake(): void {
    if (this.#isDue) return
    this.#isDue = true
    setImmediate(this.#runDue)
  }

  /** Runs a turn now, for a thread that would otherwise wait for itself. Returns whether there was any work. */
  run(): boolean {
    const { turn } = this
    if (turn === undefined) return false
    return this.#doorbell === undefined ? turn() : this.#doorbell.serve(turn)
  }

  readonly #runDue = (): void => {
    this.#isDue = false
    // Other threads may keep sending, so yield to the event loop before the next turn.
    if (this.run()) this.wake()
  }
}
