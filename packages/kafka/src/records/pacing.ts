// Transcoding shares its thread with all connections and, on a node, with Raft heartbeats, so it regularly yields to the event loop.

import type { Clock } from '@walrus-log/core'
import { nextTurn } from '../turns.js'

/** The number of bytes to process before yielding. Even the slowest work, JSON validation, needs only a few milliseconds for that many. */
export const TURN_BYTES = 1024 * 1024
/** Each read is counted as at least this many bytes. */
const READ_BYTES_MIN = 4096
/** Each append is counted as at least this many bytes. */
const APPEND_BYTES_MIN = 1024
/** Limit on the bytes that decompression adds to in-flight requests. Decompression can enlarge a request a thousandfold. */
export const INFLATED_BYTES_MAX = 128 * 1024 * 1024

export class ReadPace {
  readonly #clock: Pick<Clock, 'soon'>
  #bytes = 0

  constructor(clock: Pick<Clock, 'soon'>) {
    this.#clock = clock
  }

  count(bytes: number): void {
    this.#bytes += Math.max(bytes, READ_BYTES_MIN)
  }

  /** Await this before each read. */
  turn(): Promise<void> | undefined {
    if (this.#bytes < TURN_BYTES) return undefined
    this.#bytes = 0
    return nextTurn(this.#clock)
  }
}

/** Starts the appends of all connections in arrival order. */
export class AppendQueue {
  readonly #clock: Pick<Clock, 'soon'>
  /** The entries from `#head` on are still waiting. */
  #waiting: (() => void)[] = []
  #head = 0
  /** Bytes processed since the queue last yielded. */
  #workedBytes = 0
  /** The extra bytes that in-flight appends occupy, beyond their size on the wire. */
  #inflatedBytes = 0

  constructor(clock: Pick<Clock, 'soon'>) {
    this.#clock = clock
  }

  /** Calls `start` immediately if the queue is empty and the limits allow it. */
  run<T>(start: () => Promise<T>): Promise<T> {
    if (this.#head === this.#waiting.length && this.#isOpen) return start()
    return new Promise((resolve) => this.#waiting.push(() => resolve(start())))
  }

  worked(bytes: number): void {
    const wasBelow = this.#workedBytes < TURN_BYTES
    this.#workedBytes += Math.max(bytes, APPEND_BYTES_MIN)
    if (!wasBelow || this.#workedBytes < TURN_BYTES) return
    this.#clock.soon(() => {
      this.#workedBytes = 0
      this.#startWaiting()
    })
  }

  hold(inflatedBytes: number): void {
    this.#inflatedBytes += inflatedBytes
  }

  release(inflatedBytes: number): void {
    this.#inflatedBytes -= inflatedBytes
    this.#startWaiting()
  }

  get #isOpen(): boolean {
    return this.#workedBytes < TURN_BYTES && this.#inflatedBytes < INFLATED_BYTES_MAX
  }

  #startWaiting(): void {
    while (this.#head < this.#waiting.length && this.#isOpen) this.#waiting[this.#head++]()
    if (this.#head === 0) return
    this.#waiting = this.#waiting.slice(this.#head)
    this.#head = 0
  }
}
