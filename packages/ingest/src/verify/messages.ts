import type { ContentCheck, RecordChain } from '../checksum.js'

// The protocol between the thread that runs an ingest and the threads that read it back.

/** Reads the offsets `[from, next)` of a partition. */
export interface VerifyRequest {
  partition: number
  from: number
  next: number
  /** What was sent to the partition. Records that other producers wrote to it in the meantime are ignored. */
  chains: RecordChain[]
  /** If true, timestamps, headers and tombstones are compared too. */
  isExport: boolean
}

export interface VerifyReply {
  content: ContentCheck
  chains: RecordChain[]
  /** Set if retention or a trim has removed the start of the range. `tails` are the parts of the sent chains that were read instead. */
  trimmed?: { partition: number; tails: RecordChain[] }
}
