import type { LatencyStats, StoreStats, WriterStats } from '../../system/snapshot.js'

/** Counters of the threads that write a log, since it was opened. */
export interface WalrusStats {
  /** The counters of each writer thread. */
  writers: WriterStats[]
  /** Records that were written. */
  records: number
  /** Bytes that were written to segment files. */
  bytes: number
  /** Syncs of segment files and of the write-ahead logs. */
  syncs: number
  /** How long acknowledgements took, over all threads. */
  ackLatencyMs: LatencyStats
  /** Set if the log has an object store. */
  store?: StoreStats | undefined
}

/** Of a log without writers. */
export function emptyStats(): WalrusStats {
  return { writers: [], records: 0, bytes: 0, syncs: 0, ackLatencyMs: { p50: 0, p99: 0, p999: 0 } }
}
