import { type Chain, type ContentCheck, emptyContent } from '../checksum.js'
import type { Exported, Key, ParserInput } from '../parse/parsed-record.js'
import type { ChunkReject } from '../parse/rejects.js'

// The protocol between the feeding thread and the producers' threads.
//
// Records go to the topic in streams, each of which leads to one partition. All streams of a partition are one thread's, so
// that a partition has its records in the source's order. A thread that has started says how far its streams came in runs
// before, and `begin` says which records are there already.
//
// Where each chunk goes to one partition, and each thread has partitions of its own: `parse` with a stream parses a chunk and
// sends its records into that.
//
// Otherwise (a key or an export chooses the partition; there are more threads than partitions; `strict` writes nothing after the first
// reject) any thread parses, and the partition's thread sends:
// 1. `parse` with `packing` parses a chunk and answers with its records, a pack for each stream.
// 2. In the chunks' order, `send` gives each stream's thread its pack.

export interface StreamPlace {
  stream: number
  partition: number
  /** Undefined: the stream is not gone on with by another run. */
  producerId: string | undefined
}

/** Records of a file that a stream has in the log already: pairs of their first sequence and one past the last. */
export interface KnownRecords {
  stream: number
  file: number
  ranges: number[]
}

/** Records of one stream, in order. */
export interface Pack {
  stream: number
  /** The values, one after another. */
  values: Uint8Array<ArrayBuffer>
  ends: Uint32Array<ArrayBuffer>
  /** Lines of the chunk that the records begin in, counted from 0. */
  lines: Uint32Array<ArrayBuffer>
  /** Empty if no record has a key. */
  keys: (Key | undefined)[]
  /** Empty unless the records are from an export. */
  exported: (Exported & { isTombstone: boolean })[]
}

export type ProducerRequest =
  | {
      kind: 'parse'
      /** The chunk's number in the source. */
      chunk: number
      input: ParserInput
      /** The file that it is of. */
      file: number
      /** Where the chunk's records go; with `packing`, those that have no key. */
      stream: number
      packing?: { partitions: number; isStrict: boolean }
    }
  | { kind: 'begin'; there: KnownRecords[] }
  | { kind: 'send'; chunk: number; file: number; pack: Pack }
  | { kind: 'flush' }

/** What became of a chunk, or of a pack. */
export interface ChunkReply {
  kind: 'chunk'
  /** The chunk's buffer, to be used again. */
  bytes: Uint8Array<ArrayBuffer> | undefined
  /** In what was read of it. */
  newlines: number
  /** What a strict run left, from the first reject on. */
  unreadBytes: number
  /** The good records, by the bytes of the source. */
  content: ContentCheck
  /** Those of them that had been there already. */
  there: ContentCheck
  emptyLines: number
  rejectsCount: number
  rejects: ChunkReject[]
  packs: Pack[]
}

/** Everything that was sent is acknowledged. */
export interface FlushReply {
  kind: 'flushed'
  /** Of what earlier runs have sent of the same files, as far as this one has met it; and of what this one has sent. */
  thereChains: Chain[]
  ownChains: Chain[]
  /** When the first record was sent and when the last one was acknowledged; null if there was none. */
  time: { firstSentMs: number; acknowledgedMs: number } | null
}

export interface StartedReply {
  kind: 'started'
  /** The streams' next sequences, where they have any. */
  nexts: { stream: number; next: number }[]
}

export type ProducerReply = ChunkReply | FlushReply | StartedReply

export function emptyChunkReply(): ChunkReply {
  return {
    kind: 'chunk',
    bytes: undefined,
    newlines: 0,
    unreadBytes: 0,
    content: emptyContent(),
    there: emptyContent(),
    emptyLines: 0,
    rejectsCount: 0,
    rejects: [],
    packs: [],
  }
}
