import { allocateShared, READ_CHUNK_BYTES, Region, type WasmMemory } from '@walrus-log/core'
import { WindowContent } from './window-content.js'
import { WindowRing } from './window-ring.js'

/** A read buffer, filled by this thread or by a pool thread. */
export interface ReadWindow {
  /** The requested size. */
  readonly bytes: number
  readonly memory: WasmMemory | SharedArrayBuffer
  readonly region: Region
  /** Counts how often the window was filled; see `refill`. */
  readonly fills: Int32Array
}

/** Invalidates the window's content before it is filled again. Returns the validity check for the new content. */
export function refill({ fills }: ReadWindow): WindowContent {
  fills[0]++
  return new WindowContent(fills, 0, fills[0] + 1)
}

/** The maximum number of cached windows of each size, and of cached rings: about 24 MB in total. */
const KEPT_MAX = 8

/**
 * Caches one thread's windows for reuse by later readers. Discarded shared memory is only freed once every thread that received it has run
 * a garbage collection, which a thread that allocates nothing never does.
 *
 * After a window is returned, its views are invalid and no task may fill it.
 */
export class WindowStore {
  /** Keyed by size. There are only a few sizes. */
  readonly #windows = new Map<number, ReadWindow[]>()
  readonly #rings: WindowRing[] = []

  takeWindow(bytes = READ_CHUNK_BYTES): ReadWindow {
    const known = this.#windows.get(bytes)?.pop()
    if (known !== undefined) return known
    const memory = allocateShared(bytes)
    return { bytes, memory, region: new Region(memory), fills: new Int32Array(1) }
  }

  /**
   * Exchanges `window` for one that holds `bytesNeeded`. Rounds up to the standard size, because windows of odd sizes would be cached and
   * rarely reused.
   */
  takeLarger(window: ReadWindow, bytesNeeded: number): ReadWindow {
    // Allocate first, so that the caller still owns the old window if the allocation fails.
    const larger = this.takeWindow(Math.max(bytesNeeded, READ_CHUNK_BYTES))
    this.giveWindow(window)
    return larger
  }

  /** Oversized windows are not cached. */
  giveWindow(window: ReadWindow): void {
    if (window.bytes > READ_CHUNK_BYTES) return
    const kept = this.#windows.get(window.bytes)
    if (kept === undefined) this.#windows.set(window.bytes, [window])
    else if (kept.length < KEPT_MAX) kept.push(window)
  }

  takeRing(): WindowRing {
    return this.#rings.pop() ?? WindowRing.allocate()
  }

  giveRing(ring: WindowRing): void {
    if (this.#rings.length >= KEPT_MAX) return
    ring.reset()
    this.#rings.push(ring)
  }
}
