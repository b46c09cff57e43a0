// The lock through which a replica lends its files to a maintenance thread and reclaims them. Owned by the replica's thread.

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

  /** Returns true if no other thread is using the files. Otherwise asks that thread to stop, and the caller retries on a later beat. */
  reclaim(): boolean {
    if (this.#isHeld) this.isWanted = true
    return !this.#isHeld
  }
}
