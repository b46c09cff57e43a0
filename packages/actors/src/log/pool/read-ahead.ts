import { batchLength, isBodyIntact, type ReadPosition, type Region } from '@walrus-log/core'
import { KeepAlive, waitWhile } from '../../runtime/lanes/doorbell.js'
import { type FilledWindow, RING_WINDOWS, WindowRing, type WindowRingMemory } from './window-ring.js'
import type { WindowStore } from './window-store.js'

/**
 * Runs one session, which fills the ring from a position onward. Resolves to true if another session should continue after the last window,
 * because this one reached its limit or the reader fell behind.
 */
export type RunAhead = (ring: WindowRingMemory, from: ReadPosition, highWatermark: number) => Promise<boolean>

/** A session ends after this many windows, so that other tasks get a thread. */
export const SESSION_WINDOWS_MAX = 256
/** A session that has waited this long for its reader frees its thread. The reader then starts a new session. */
export const SESSION_STALL_MS = 5

/** How many times a reader polls before it sleeps. All polls together take about 20 µs, a third of the time to wake up or to fill a window. */
const SPINS_MAX = 1000

/** If fewer windows than this are ready, the pool leaves checksum verification to the reader, which would otherwise soon be idle. */
const READY_CHECKED_MIN = 3

/**
 * The reader's end of a ring of windows that the pool prefetches. A gap, an oversized batch or damage ends the session, and the caller must
 * then read that position directly.
 */
export class ReadAhead {
  readonly #run: RunAhead
  readonly #store: WindowStore
  readonly #keepAlive = new KeepAlive()
  #ring: WindowRing | undefined
  /** Where the ring's next window begins. Undefined if the ring is not following the reader. */
  #from: ReadPosition | undefined
  #isTaken = false
  #isRunning = false
  /** Whether a new session should continue where the last one ended. */
  #shouldContinue = false
  #isClosed = false
  /** A ring to return to the `WindowStore` as soon as its task has ended. */
  #free: WindowRing | undefined

  constructor(store: WindowStore, run: RunAhead) {
    this.#store = store
    this.#run = run
  }

  /**
   * Returns the window that begins at `from`, if it is ready and intact. The previous window may be overwritten from now on. Verifies the
   * checksums if the pool skipped them.
   */
  take(from: object, highWatermark: number): FilledWindow | undefined {
    this.#releaseWindow()
    const ring = this.#ring
    if (ring === undefined || this.#from !== from) return undefined
    const window = ring.take()
    if (window === undefined) return undefined
    if (!window.isChecked && !isIntact(window)) {
      // The caller gets the details of the damage when it reads this position directly.
      this.#leave()
      return undefined
    }
    this.#isTaken = true
    this.#from = window.next
    if (this.#shouldContinue && ring.ready <= RING_WINDOWS / 2)
      this.#startSession(ring, ring.nextToFill!, highWatermark)
    return window
  }

  /** Waits until the window that begins at `from` is ready. Resolves at once if the ring will never have it. */
  async wait(from: object, highWatermark: number): Promise<void> {
    const ring = this.#ring
    if (ring === undefined || this.#from !== from) return
    for (let spins = 0; spins < SPINS_MAX; spins++) if (ring.ready > 0) return
    this.#keepAlive.hold()
    try {
      for (;;) {
        const { words, at, value } = ring.signal
        if (ring.ready > 0 || this.#isClosed) return
        if (!this.#isRunning) {
          if (!this.#shouldContinue) return
          this.#startSession(ring, this.#from!, highWatermark)
        }
        await waitWhile(words, at, value)
      }
    } finally {
      this.#keepAlive.release()
    }
  }

  /** Starts prefetching at `from`. Does nothing while a session is running. */
  start(from: ReadPosition, highWatermark: number): void {
    if (this.#isRunning || this.#isClosed || from.offset >= highWatermark) return
    this.#ring ??= this.#store.takeRing()
    // Any windows left in the ring were read before the reader took another way.
    if (this.#ring.ready > 0) this.#ring.reset()
    this.#from = from
    this.#shouldContinue = true
    this.#startSession(this.#ring, from, highWatermark)
  }

  /** Starts the next session early, so that it is running before the previous session's windows are used up. */
  #startSession(ring: WindowRing, from: ReadPosition, highWatermark: number): void {
    if (this.#isRunning || !this.#shouldContinue || this.#isClosed) return
    this.#shouldContinue = false
    if (from.offset >= highWatermark) return
    this.#isRunning = true
    const end = (shouldContinue: boolean): void => {
      this.#isRunning = false
      this.#shouldContinue = shouldContinue && ring === this.#ring
      ring.wakeReader()
      if (ring === this.#free) this.#store.giveRing(ring)
    }
    // Ignore errors here. The caller gets them when it reads that position directly.
    this.#run(ring.memory, from, highWatermark).then(end, () => end(false))
  }

  /** Abandons the ring, and stops the task that fills it. */
  #leave(): void {
    this.#from = undefined
    this.#shouldContinue = false
    this.#ring?.close()
    this.#ring = undefined
  }

  #releaseWindow(): void {
    if (!this.#isTaken) return
    this.#isTaken = false
    this.#ring?.takeDone()
  }

  /** `isFree` means that no view of a window is in use any more, so the ring can be reused. */
  close(isFree: boolean): void {
    this.#isClosed = true
    const ring = this.#ring
    ring?.wakeReader()
    this.#leave()
    if (isFree && ring !== undefined) {
      if (this.#isRunning) this.#free = ring
      else this.#store.giveRing(ring)
    }
    this.#keepAlive.close()
  }
}

/** Verifies the batch bodies. The task that filled the window has verified the headers. */
function isIntact({ region, bytes }: FilledWindow): boolean {
  for (let at = 0; at < bytes; at += batchLength(region, at)) if (!isBodyIntact(region, at)) return false
  return true
}

/** The pool's end of a session; see `RunAhead`. The session ends when `fill` returns no bytes. */
export function fillAhead(
  memory: WindowRingMemory,
  from: ReadPosition,
  fill: (from: ReadPosition, region: Region, verify: boolean) => { bytes: number; next: ReadPosition },
): boolean {
  const ring = new WindowRing(memory)
  let position = from
  for (let count = 0; count < SESSION_WINDOWS_MAX; count++) {
    const region = ring.fillNext(SESSION_STALL_MS)
    if (region === undefined) return true
    const isChecked = ring.ready >= READY_CHECKED_MIN
    const { bytes, next } = fill(position, region, isChecked)
    if (bytes === 0) return false
    ring.fillDone(bytes, next, isChecked)
    position = next
  }
  return true
}
