// The lock by which a replica lends its files to a maintenance thread, and asks for them back. Owned by the replica's thread.

export class MaintenanceLock {
  #isHeld = false
  /** Set by `reclaim`, and cleared by `ReplicaMaintenance` when it stops the running task. */
  isWanted = false

  get isHeld(): boolean {
    return this.#isHeld
  }

  begin(): void {
    this.#isHeld = true
  }

  end(): void {
    this.#isHeld = false
  }

  /** Returns true if no other thread is using the files. Otherwise it requests a stop, and the caller retries at a later beat. */
  reclaim(): boolean {
    if (this.#isHeld) this.isWanted = true
    return !this.#isHeld
  }
}
