import { type ContentCheck, emptyContent, type RecordChain } from '../checksum.js'
import type { ExportedFields, Key, ParserInput } from '../parse/parsed-record.js'
import type { ChunkReject } from '../parse/rejects.js'

// The protocol between the feeding thread and the producer threads.
//
// Records are sent in streams, each of which writes to one partition. One thread owns all streams of a partition, so the partition's
// records stay in source order. On startup a thread reports its streams' next sequences, and `begin` then lists the records that are
// already in the log.
//
// If each chunk goes to one partition and each thread has its own partitions, `parse` parses a chunk and sends its records to the specified
// stream.
//
// Otherwise (with a key, an export, more threads than partitions, or `strict`, which writes nothing after the first reject), any thread
// parses and the partition's thread sends:
// 1. `parse` with `packing` parses a chunk and replies with one pack of records per stream.
// 2. `send` passes each pack to its stream's thread, in chunk order.

export interface StreamPlace {
  stream: number
  partition: number
  /** Undefined if the stream cannot be resumed. */
  producerId: string | undefined
  /** Set if the run asks for more than the topic gives. */
  durability?: 'os' | 'disk' | undefined
}

/** The records of a file that a stream has already written, as half-open ranges of sequences. */
export interface KnownRecords {
  stream: number
  file: number
  ranges: number[]
}

/** Records of one stream, in order. */
export interface RecordPack {
  stream: number
  /** The concatenated values. */
  values: Uint8Array<ArrayBuffer>
  ends: Uint32Array<ArrayBuffer>
  /** The line on which each record begins, counted from 0 within the chunk. */
  lines: Uint32Array<ArrayBuffer>
  /** An earlier run has reached this many of the records, and has reported those that the log refused. */
  reportedCount: number
  /** Empty if no record has a key. */
  keys: (Key | undefined)[]
  /** Empty unless the records are from an export. */
  exported: (ExportedFields & { isTombstone: boolean })[]
}

export type ProducerRequest =
  | {
      kind: 'parse'
      /** The chunk's number in the source. */
      chunk: number
      input: ParserInput
      /** The index of the chunk's file. */
      file: number
      /** The stream for the chunk's records. With `packing`, it applies only to records without a key. */
      stream: number
      /** See `FileCut`. */
      reportedBytes: number
      packing?: { partitions: number; isStrict: boolean }
    }
  | { kind: 'begin'; there: KnownRecords[] }
  | { kind: 'send'; chunk: number; file: number; pack: RecordPack }
  | { kind: 'flush' }

/** The result for a chunk or a pack. */
export interface ChunkReply {
  kind: 'chunk'
  /** The chunk's buffer, returned for reuse. */
  bytes: Uint8Array<ArrayBuffer> | undefined
  /** The number of newlines in the part that was read. */
  newlines: number
  /** The number of bytes left unread, starting at a strict run's first reject, or at the first record that was not sent. */
  unreadBytes: number
  /** Records were left out, because the run was interrupted while it waited for room. */
  isStopped: boolean
  /** The checksum of the valid records, computed from the source. */
  content: ContentCheck
  /** The part of `content` that was already in the log. */
  there: ContentCheck
  emptyLines: number
  rejectsCount: number
  rejects: ChunkReject[]
  packs: RecordPack[]
}

/** Confirms that all sent records have been acknowledged. */
export interface FlushReply {
  kind: 'flushed'
  /** Checksum chains of the records that earlier runs had already sent, and of those that this run sent. */
  thereChains: RecordChain[]
  ownChains: RecordChain[]
  /** When the first record was sent and when the last one was acknowledged; null if there was none. */
  time: { firstSentMs: number; acknowledgedMs: number } | null
}

export interface StartedReply {
  kind: 'started'
  /** The next sequence of each resumable stream. */
  nexts: { stream: number; next: number }[]
}

export type ProducerReply = ChunkReply | FlushReply | StartedReply

export function emptyChunkReply(): ChunkReply {
  return {
    kind: 'chunk',
    bytes: undefined,
    newlines: 0,
    unreadBytes: 0,
    isStopped: false,
    content: emptyContent(),
    there: emptyContent(),
    emptyLines: 0,
    rejectsCount: 0,
    rejects: [],
    packs: [],
  }
}
