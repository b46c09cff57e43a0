import { READ_CHUNK_BYTES, Region } from '@walrus-log/core'
import { WindowContent } from './window-content.js'
import { WindowRing } from './window-ring.js'

/** A read buffer, filled by this thread or by a pool thread. */
export interface ReadWindow {
  /** The requested size. */
  readonly bytes: number
  readonly region: Region
  /** Counts how often the window was filled; see `refill`. */
  readonly fills: Int32Array
}

/** Invalidates the window's content before it is filled again. Returns the validity check for the new content. */
export function refill({ fills }: Pick<ReadWindow, 'fills'>): WindowContent {
  fills[0]++
  return new WindowContent(fills, 0, fills[0] + 1)
}

/** The number of windows of each size, and of rings, that survive a garbage collection: about 24 MB in total. */
const KEPT_MAX = 8
/** A thread may abandon this many windows before its readers start copying. */
const ABANDONED_MAX = 8

/** Unused buffers. Those beyond `KEPT_MAX` are held weakly, so many concurrent readers reuse theirs too, and an idle thread frees them. */
class Spares<Item extends object> {
  readonly #kept: Item[] = []
  readonly #surplus: WeakRef<Item>[] = []

  take(): Item | undefined {
    let item = this.#kept.pop()
    while (item === undefined && this.#surplus.length > 0) item = this.#surplus.pop()!.deref()
    return item
  }

  give(item: Item): void {
    if (this.#kept.length < KEPT_MAX) this.#kept.push(item)
    else this.#surplus.push(new WeakRef(item))
  }
}

/**
 * Caches one thread's windows for reuse by later readers. Discarded shared memory is only freed once every thread that received it has run
 * a garbage collection, which a thread that allocates nothing never does.
 *
 * After a window is returned, its views are invalid and no task may fill it.
 */
export class WindowStore {
  /** Keyed by size. There are only a few sizes. */
  readonly #windows = new Map<number, Spares<ReadWindow>>()
  readonly #rings = new Spares<WindowRing>()
  #abandoned = 0
  /** A reader copies batches out of its windows until it has read this many bytes, so that it can return the windows whenever it ends. */
  copiedBytes = 0

  /**
   * Called when a reader ends after `bytesRead` and cannot return its window, because the application may still use views of it. Each call
   * beyond the first few at least doubles `copiedBytes`, so a thread abandons only a few dozen windows in its life.
   */
  noteAbandoned(bytesRead: number): void {
    if (++this.#abandoned >= ABANDONED_MAX)
      this.copiedBytes = Math.max(this.copiedBytes, 2 * bytesRead, READ_CHUNK_BYTES)
  }

  takeWindow(bytes = READ_CHUNK_BYTES): ReadWindow {
    const known = this.#windows.get(bytes)?.take()
    if (known !== undefined) return known
    return { bytes, region: Region.allocateHashed(bytes), fills: new Int32Array(1) }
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
    if (!this.#windows.has(window.bytes)) this.#windows.set(window.bytes, new Spares())
    this.#windows.get(window.bytes)!.give(window)
  }

  takeRing(): WindowRing {
    return this.#rings.take() ?? WindowRing.allocate()
  }

  giveRing(ring: WindowRing): void {
    ring.reset()
    this.#rings.give(ring)
  }
}
