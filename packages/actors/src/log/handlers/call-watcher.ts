export interface RecordPlace {
  readonly partition: number
  readonly offset: number
}

/** A run in one of a stage's threads tells it of each call, so that the stage knows which record has ended or blocked the thread. */
export interface CallWatcher {
  /** How many threads the stage has. */
  readonly threads: number
  /** Whether a thread has ended during a call of this record. The run then commits the earlier calls first. */
  isSuspect(record: RecordPlace): boolean
  /**
   * Returns a verdict if this attempt, or a later one, has already ended a thread. It then fails without a call, and `end` is still called. `isFirst` says that
   * the run has no other call that a crash would repeat. A call without a record is only watched for a block. A batch passes its first record, and `Split.rankOf`.
   */
  begin(
    record: RecordPlace | undefined,
    attempt: number,
    isFirst: boolean,
  ): { attempt: number; error: Error; hasAwaited: boolean } | undefined
  /** The call has returned a promise. */
  awaits(): void
  end(): void
  /** The run's counts may have changed. */
  onChange(): void
}
