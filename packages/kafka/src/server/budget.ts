/** A connection, as the function that makes it try to read again. */
type Reader = () => void

/**
 * Counts the bytes of unanswered requests on all connections, as they arrive. Incomplete requests alone can fill the budget, so
 * one connection at a time gets an overdraft to complete its request.
 */
export class Budget {
  usedBytes = 0
  readonly #bytesMax: number
  readonly #waiting = new Set<Reader>()
  #overdrawn: Reader | undefined

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** If not, `reader` is called when that may have changed. `isStarved`: it has only an incomplete request. */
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

  /** For a request that has been answered, or a connection that has closed. */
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
 * Counts the answers that wait in the write buffers of all connections. From half of the bound on, fetches get small answers. Beyond it,
 * the connections that have left theirs unread for the longest time are closed, so a client that reads is never held up by one that does not.
 */
export class UnreadAnswers {
  #bytes = 0
  readonly #bytesMax: number
  /** By the function that closes the connection, oldest first. */
  readonly #unread = new Map<() => void, number>()

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get isCongested(): boolean {
    return this.#bytes >= this.#bytesMax / 2
  }

  /** The connection's write buffer has this many bytes now. */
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
