// Supplies a reader with records fetched from a cluster. They arrive through the arena, which all threads of the log share.

import { decodeError, READ_CHUNK_BYTES, systemErrorCode } from '@walrus-log/core'
import type { FetchRequest } from '../client/calls.js'
import type { LogClient } from '../client/log-client.js'
import { isOutage, pauseForStore } from '../client/outages.js'
import { closedError } from '../common/errors.js'
import { readFirstOffset } from '../common/shared-partition.js'
import type { FillRequest } from '../pool/read-tasks.js'
import { type ReadWindow, refill } from '../pool/window-store.js'
import { FetchMemory } from './fetch-memory.js'
import type { Window, WindowSource } from './window-source.js'

/** How long a prefetch waits for records. After that, an idle reader holds no arena memory, and is woken like any other reader. */
const PREFETCH_MS = 100
const PREFETCH_BYTES = 64 * 1024

export class ClusterSource implements WindowSource {
  readonly #client: LogClient
  readonly #memory: FetchMemory
  readonly #slot: number
  readonly #bytesWanted: number
  #window: ReadWindow | undefined
  #prefetch: Promise<Window | number> | undefined
  #prefetchOffset = 0
  #hasStoreFailed = false
  #isClosed = false

  /** `bytesWanted` is the approximate size of one fetch. */
  constructor(client: LogClient, slot: number, bytesWanted = READ_CHUNK_BYTES) {
    this.#bytesWanted = bytesWanted
    this.#client = client
    this.#memory = FetchMemory.of(client)
    this.#slot = slot
  }

  async fill(from: FillRequest['from'], highWatermark: number): Promise<Window> {
    const prefetch = this.#prefetch
    this.#prefetch = undefined
    let fetched = await prefetch
    if (this.#hasStoreFailed) await pauseForStore()
    this.#hasStoreFailed = false
    // The reader skips records older than the requested time.
    const offset = 'offset' in from ? from.offset : readFirstOffset(this.#client.memory, this.#slot)
    // A trim may have moved the reader since the prefetch.
    if (typeof fetched === 'object' && fetched.bytes > 0 && offset === this.#prefetchOffset) return fetched
    const time = 'offset' in from ? {} : { timestampMs: from.timestampMs }
    do {
      const bytes = Math.max(typeof fetched === 'number' ? fetched : 0, this.#bytesWanted)
      fetched = await this.#fetch({ offset, ...time, highWatermark }, bytes)
    } while (typeof fetched === 'number')
    return fetched
  }

  prefetch(offset: number): void {
    if (this.#prefetch !== undefined || !this.#memory.hasRoom(this.#slot)) return
    const prefetch = this.#fetch({ offset, highWatermark: offset, waitMs: PREFETCH_MS }, PREFETCH_BYTES)
    this.#prefetch = prefetch
    this.#prefetchOffset = offset
    const forget = (): void => {
      if (this.#prefetch === prefetch) this.#prefetch = undefined
    }
    // Discard an empty or failed prefetch. The next `fill` may be hours away, and must not get a stale error.
    prefetch.then((fetched) => typeof fetched === 'object' && fetched.bytes === 0 && forget(), forget)
  }

  /** If the first batch does not fit, returns the number of bytes that it needs. */
  async #fetch(wanted: Omit<FetchRequest, 'slot' | 'into'>, bytes: number): Promise<Window | number> {
    const memory = this.#memory
    const slot = this.#slot
    const into = memory.hasRoom(slot) ? memory.take(slot, bytes) : await memory.wait(slot, bytes)
    try {
      if (this.#isClosed) throw closedError()
      const reply = await this.#client.forwardedControl.fetch({ slot, ...wanted, into })
      if (!reply.ok) throw decodeError(reply.error)
      if (this.#isClosed) throw closedError()
      return reply.bytesNeeded ?? this.#copy(into.at, reply.bytes, reply.next)
    } catch (error) {
      this.#hasStoreFailed = systemErrorCode(error) === 'STORE_UNAVAILABLE'
      // Otherwise the waiting fetches would time out one group after another.
      if (!this.#hasStoreFailed && isOutage(this.#client, error)) memory.rejectWaiting(slot, error)
      throw error
    } finally {
      memory.give(slot, into)
    }
  }

  #copy(at: number, bytes: number, next: Window['next']): Window {
    const { windows, memory } = this.#client
    this.#window ??= windows.takeWindow()
    if (this.#window.region.byteLength < bytes) this.#window = windows.takeLarger(this.#window, bytes)
    const { region } = this.#window
    const content = refill(this.#window)
    region.u8.set(memory.arena.u8.subarray(at, at + bytes))
    return { region, bytes, content, next }
  }

  close(isFree: boolean): void {
    this.#isClosed = true
    if (isFree && this.#window !== undefined) this.#client.windows.giveWindow(this.#window)
    this.#window = undefined
  }
}
