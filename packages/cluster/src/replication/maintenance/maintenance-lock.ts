// The lock by which a replica lends its files to a maintenance thread, and asks for them back. Owned by the replica's thread.

export class MaintenanceLock {
  #isOut = false
  /** Set by `reclaim`, and reset by the lender of the files once it has noticed. */
  isWanted = false

  get isOut(): boolean {
    return this.#isOut
  }

  begin(): void {
    this.#isOut = true
  }

  end(): void {
    this.#isOut = false
  }

  /** Whether no other thread has the files. If one has, its work is stopped, and the caller retries at a later beat. */
  reclaim(): boolean {
    if (this.#isOut) this.isWanted = true
    return !this.#isOut
  }
}
