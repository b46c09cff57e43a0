import { assert } from './errors.js'
import {
  BATCH_HEADER_BYTES,
  INDEX_ENTRY_BYTES,
  INDEX_HEADER_BYTES,
  RECORD_HEADER_BYTES,
  SEGMENT_HEADER_BYTES,
} from './format/layout.js'

/** The default is large enough that rolling and sealing are rare at 2 GB/s, and small enough that retention frees space in useful steps. */
export const SEGMENT_BYTES_DEFAULT = 512 * 1024 * 1024
export const SEGMENT_BYTES_MIN = 4 * 1024
/** Keeps positions within a segment below 2^32, so that they fit in 32-bit tables. */
export const SEGMENT_BYTES_MAX = 4 * 1024 * 1024 * 1024 - 8

/** A trim leaves a partition's newest segments on the disk if they take no more than this, because their removal costs the writer several syncs. */
export const TRIMMED_REST_BYTES = 256 * 1024

/** Matches the default of `WALRUS_MAX_SEGMENT_ENTRIES` in the original Walrus. */
export const SEGMENT_ENTRIES_DEFAULT = 1_000_000

/** The maximum batch size, which equals the default segment size. It bounds the memory that a reader needs to verify a batch. */
export const BATCH_BYTES_MAX = 512 * 1024 * 1024

/** The maximum batch size in a cluster. A batch and its enclosing message must fit in one frame, both to the leader and to followers. */
export const CLUSTER_BATCH_BYTES_MAX = 79 * 1024 * 1024

/** The maximum combined size of a record's value, key and headers. */
export const RECORD_BYTES_MAX = 64 * 1024 * 1024

/** The most levels of objects and arrays in a value, in headers or in a message. Recursive code overflows the stack at a few thousand. */
export const NESTING_MAX = 500

/** Offsets are JavaScript numbers, so they must be safe integers. */
export const OFFSET_MAX = Number.MAX_SAFE_INTEGER

/** The spacing of a segment's index entries. One `pread` of this size finds any record. */
export const INDEX_INTERVAL_BYTES = 64 * 1024

/**
 * An open segment's index is written each time the segment grows by this much. Writing it more often would be costly, and a reader scans
 * this much in about 2 ms.
 */
export const INDEX_PART_INTERVAL_BYTES = 8 * 1024 * 1024

/** The index size of the largest segment. A larger file is invalid, and is not read into memory. */
export const INDEX_BYTES_MAX =
  INDEX_HEADER_BYTES + INDEX_ENTRY_BYTES * (Math.floor(SEGMENT_BYTES_MAX / INDEX_INTERVAL_BYTES) + 1)

/** The limit on lost ranges per segment. A file with more damage is not worth recovering. */
export const GAPS_MAX = 1 << 20

/**
 * The open segment is preallocated, so that a sync need not journal a new file size. Each step adds the segment's current size (or that of
 * a full predecessor), within these bounds. The maximum is low because crash recovery reads all preallocated space.
 */
export const PREALLOCATE_BYTES_MIN = 256 * 1024
export const PREALLOCATE_BYTES_MAX = 64 * 1024 * 1024

/** The size of one read call. The read benchmark's baseline uses the same size. */
export const READ_CHUNK_BYTES = 1024 * 1024

/**
 * The block size of a compressed segment. A seek must read and decompress one block. Larger blocks did not compress the sample data any
 * better, and smaller ones need more calls.
 */
export const BLOCK_BYTES_MAX = 128 * 1024

/** At this many names, a partition evicts idle ones. It keeps its producer table in memory, and writes all of it at every seal. */
export const NAMED_PRODUCERS_MAX = 10_000
export const PRODUCER_NAME_BYTES_MAX = 1000

export const PARTITIONS_MAX = 4096
/** The maximum replication factor. The partition leader replicates directly to every follower. */
export const REPLICAS_MAX = 9
export const NAME_LENGTH_MAX = 200

/** A thread counts as blocked after this long. It is checked at the same interval. */
export const BLOCKED_MS_MIN = 1000

assert(
  RECORD_BYTES_MAX + RECORD_HEADER_BYTES + BATCH_HEADER_BYTES + 8 <= Math.min(BATCH_BYTES_MAX, CLUSTER_BATCH_BYTES_MAX),
  'the largest record fits a batch of its own',
)
assert(
  SEGMENT_BYTES_MIN > SEGMENT_HEADER_BYTES + BATCH_HEADER_BYTES + RECORD_HEADER_BYTES,
  'the smallest segment holds a record',
)
assert(
  PREALLOCATE_BYTES_MIN % 8 === 0 && PREALLOCATE_BYTES_MAX % 8 === 0 && SEGMENT_BYTES_MAX % 8 === 0,
  'segment sizes keep the 8-byte alignment',
)
