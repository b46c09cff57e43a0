import type { PoolGauge } from '@walrus-log/core'

/** A callback that makes a connection try to read again. It also identifies the connection. */
type Reader = () => void

/**
 * Counts the bytes of pending requests on all connections as they arrive. Incomplete requests could use up the whole budget and deadlock,
 * so one connection at a time may exceed it (an overdraft) to complete its request.
 */
export class Budget {
  usedBytes = 0
  gauge: PoolGauge | undefined
  readonly #bytesMax: number
  readonly #waiting = new Set<Reader>()
  #overdrawn: Reader | undefined

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  hold(bytes: number): void {
    this.usedBytes += bytes
    this.gauge?.check()
  }

  /** If this returns false, `reader` is called when it should retry. `isStarved` means that its only request is incomplete. */
  mayRead(reader: Reader, isStarved: boolean): boolean {
    if (this.usedBytes < this.#bytesMax) return true
    if (isStarved) this.#overdrawn ??= reader
    if (isStarved && this.#overdrawn === reader) return true
    this.#waiting.add(reader)
    return false
  }

  hasOverdraft(reader: Reader): boolean {
    return this.#overdrawn === reader
  }

  /** Call this when a request is answered or a connection closes. */
  release(reader: Reader, bytes: number): void {
    this.usedBytes -= bytes
    this.#waiting.delete(reader)
    if (this.#overdrawn === reader) this.#overdrawn = undefined
    if (this.#waiting.size === 0 || (this.usedBytes >= this.#bytesMax && this.#overdrawn !== undefined)) return
    const waiting = [...this.#waiting]
    this.#waiting.clear()
    for (const retry of waiting) retry()
  }
}

/**
 * Counts the response bytes in the write buffers of all connections. Above half of the limit, fetches get small responses. Above the limit,
 * the connections with the oldest unread responses are closed, so a client that does not read cannot block the others.
 */
export class UnreadAnswers {
  #bytes = 0
  readonly #bytesMax: number
  /** Unread bytes, keyed by the function that closes the connection. Oldest first. */
  readonly #unread = new Map<() => void, number>()

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get isCongested(): boolean {
    return this.#bytes >= this.#bytesMax / 2
  }

  /** Records the current size of the connection's write buffer. */
  note(close: () => void, bytes: number): void {
    this.#bytes += bytes - (this.#unread.get(close) ?? 0)
    this.#unread.set(close, bytes)
    for (const other of this.#unread.keys()) {
      if (this.#bytes <= this.#bytesMax) return
      if (other === close) continue
      this.release(other)
      other()
    }
  }

  release(close: () => void): void {
    this.#bytes -= this.#unread.get(close) ?? 0
    this.#unread.delete(close)
  }
}
