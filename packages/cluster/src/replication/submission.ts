/** Producers' closed batches, submitted to a partition leader. */
export interface Submission {
  /** Contiguous batches. The leader may stamp them in place, and retain the memory until it has replied. */
  batches: Uint8Array
  /** For each batch: whether all of its producer's earlier batches have been answered or have failed for good. */
  firsts: readonly boolean[]
  /** If set, the batches are accepted only under this lease. */
  lease?: number | undefined
  /** Set if the one batch is an entry of a queue's service. Only the leader's own node may set it. */
  isEntry?: boolean | undefined
}

/**
 * - `not-holder`: send to the leader of the newest lease.
 * - `sequence`: earlier records are missing.
 * - `fenced`: the named producer was reopened, and this epoch is no longer accepted.
 * - `malformed`: the bytes are not the stated number of valid producer batches.
 * - `full`: a queue's disks are full.
 * - `buffer-full`: the partition has reached its limit under `bufferBytes`.
 * - `unknown-producer`: the first batch of a Kafka producer is missing.
 *
 * After a refusal, the sender resends in order from its first uncommitted batch. The leader detects duplicates.
 */
export type SubmissionRefusal =
  'not-holder' | 'sequence' | 'fenced' | 'malformed' | 'full' | 'buffer-full' | 'unknown-producer'

/** A batch's offset, as `ProducerTable.check` reports it, or the reason for refusing it. */
export type BatchOutcome =
  number | Extract<SubmissionRefusal, 'sequence' | 'fenced' | 'full' | 'buffer-full' | 'unknown-producer'>

/** The reply to a submission: each batch's outcome, once all accepted batches are committed, or a refusal of the whole submission. */
export type SubmissionReply = BatchOutcome[] | Extract<SubmissionRefusal, 'not-holder' | 'malformed'>
