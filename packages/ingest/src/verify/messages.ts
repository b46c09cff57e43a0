import type { Chain, ContentCheck } from '../checksum.js'

// The protocol between the thread that runs an ingest and the threads that read it back.

/** Reads the offsets `[from, next)` of a partition. */
export interface VerifyRequest {
  partition: number
  from: number
  next: number
  /** Records of others, in the same partition at the same time, are not looked at. */
  producers: VerifiedProducer[]
  /** Times, headers and tombstones are compared too. */
  isExport: boolean
}

/** Whose records are looked at: those whose sequences are in one of these ranges, which rise. */
export interface VerifiedProducer {
  producerId: number
  ranges: { first: number; records: number }[]
}

export interface VerifyReply {
  content: ContentCheck
  chains: Chain[]
}
