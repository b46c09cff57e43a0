import {
  type Cleanup,
  type Codec,
  checkOptions,
  type Durability,
  type LocalRetention,
  PARTITIONS_MAX,
  REPLICAS_MAX,
  type Retention,
  replicasAsCopies,
  SEGMENT_BYTES_MAX,
  SEGMENT_BYTES_MIN,
  SEGMENT_MS_MAX,
  type Time,
  type TopicOwner,
  type TopicRequest,
} from '@walrus-log/core'
import * as z from '../runtime/schema.js'
import { abortSignal, type CallOptions, isEmptyObject } from './common/call-options.js'
import { durability } from './host/log-options.js'

/** `Retention` as an option: each limit may also be undefined. */
export type RetentionLimits = { [Limit in keyof Retention]: Retention[Limit] | undefined }
/** `LocalRetention` as an option: each limit may also be undefined. */
export type LocalLimits = { [Limit in keyof LocalRetention]: LocalRetention[Limit] | undefined }

/** Options of `walrus.topic`. For an existing topic, omitted settings stay unchanged. */
export type TopicOptions = {
  /** With `false`, rejects with `UNKNOWN_TOPIC` instead of creating the topic. Default: true. */
  create?: boolean | undefined
  /** The number of partitions, which are the units of order and parallelism. Only `topic.alter` can raise it later. Default: 1. */
  partitions?: number | undefined
  /** How values are encoded. It cannot be changed later. Default: `'bytes'`. */
  codec?: Codec | undefined
  /** What an acknowledgement guarantees. Default: the `durability` that the log was opened with. */
  durability?: Durability | undefined
  /**
   * A segment is rolled at this size, in bytes. Default: 512 MiB, or 128 MiB with a store. The default shrinks to a quarter of
   * `retention.bytes` or of a partition's share of `bufferBytes`, and to 1/32 of the disk, but not below 1 MiB, or 64 KiB for a share.
   */
  segmentBytes?: number | undefined
  /** A segment is rolled after this number of records. Default: 1,000,000. */
  segmentEntries?: number | undefined
  /**
   * The minimum amount of data to keep in each partition. Only whole segments are removed. `{}` clears any existing limits. Default: keep
   * everything.
   */
  retention?: RetentionLimits | undefined
  /**
   * For a log with a store: the minimum amount of each partition to keep on the local disk, in whole segments. Older segments are read from
   * the bucket. Raising it downloads nothing. `{}` clears any existing limits. Default: keep everything, or as little as possible if the
   * log is opened by its URL.
   */
  localRetention?: LocalLimits | undefined
  /**
   * A non-empty segment is rolled at this age, in milliseconds, so that the records of an idle topic expire too. `null`: roll by size only.
   * Default: `retention.ms`.
   */
  segmentMs?: number | null | undefined
  /**
   * Compresses all sealed segments but the newest, in the background. Segments that are already compressed are not
   * converted. Default: `'none'`.
   */
  compression?: 'none' | 'lz4' | 'zstd' | undefined
  /**
   * With `'compact'`, older records of each key are removed in the background. `retention` still applies. Default: `'delete'`, which
   * applies only `retention`.
   */
  cleanup?: Cleanup | undefined
  /**
   * With `'compact'`, the minimum time that a tombstone is kept after its segment is sealed, in milliseconds. Default:
   * one day.
   */
  deleteGraceMs?: number | undefined
  /**
   * Makes the topic a bounded buffer of this many bytes, divided evenly among its partitions. Records are removed once all of the topic's groups
   * have committed them, and never before. While a partition is full, `append` rejects with `TOPIC_FULL`, and `send` returns false. It cannot be
   * combined with `retention`, `localRetention` or compaction. `null` makes it an ordinary topic again. Default: none.
   */
  bufferBytes?: number | null | undefined
  /** The number of replicas in a cluster. A single-host log only records the number. Default: 3. */
  replicas?: number | undefined
  /** Set by journals and entities, whose topics reject retention, compaction and trims. `null` makes it an ordinary topic. Default: none. */
  owner?: TopicOwner | null | undefined
}

/** Options of `topic.alter`. Omitted settings stay unchanged. `partitions` can only be increased. */
export type AlterOptions = Omit<TopicOptions, 'codec' | 'owner' | 'create'> & CallOptions

const alterOptions = z.later(() =>
  z.optionsOf<AlterOptions>()({
    signal: z.optional(abortSignal()),
    partitions: z.optional(z.whole(1, PARTITIONS_MAX)),
    durability: z.optional(durability()),
    segmentBytes: z.optional(z.whole(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX)),
    segmentEntries: z.optional(z.whole(1)),
    retention: z.optional(
      z.optionsOf<RetentionLimits>()({
        ms: z.optional(z.whole(0)),
        bytes: z.optional(z.whole(0)),
        records: z.optional(z.whole(0)),
      }),
    ),
    localRetention: z.optional(
      z.optionsOf<LocalLimits>()({ ms: z.optional(z.whole(0)), bytes: z.optional(z.whole(0)) }),
    ),
    segmentMs: z.optional(z.nullable(z.whole(1, SEGMENT_MS_MAX))),
    compression: z.optional(z.enum(['none', 'lz4', 'zstd'])),
    cleanup: z.optional(z.enum(['delete', 'compact'])),
    deleteGraceMs: z.optional(z.whole(0)),
    bufferBytes: z.optional(z.nullable(z.whole(1))),
    replicas: z.optional(z.whole(1, REPLICAS_MAX)),
  }),
)

const topicOptions = z.later(() =>
  z.optionsOf<TopicOptions & CallOptions>()({
    ...alterOptions().shape,
    codec: z.optional(z.enum(['bytes', 'utf8', 'json', 'msgpack'])),
    owner: z.optional(z.nullable(z.enum(['journal', 'events', 'states', 'answers', 'inbox', 'queue']))),
    create: z.optional(z.boolean()),
  }),
)

export const checkTopicOptions = (
  options: TopicOptions & CallOptions,
): TopicRequest & CallOptions & Pick<TopicOptions, 'create'> =>
  isEmptyObject(options) ? {} : replicasAsCopies(checkOptions(topicOptions(), options))
export const checkAlterOptions = (options: AlterOptions): TopicRequest & CallOptions =>
  replicasAsCopies(checkOptions(alterOptions(), options))

/** Options of `topic.trim`. */
export type TrimOptions = CallOptions & {
  /** Removes the records before this offset or time, or all records (`'end'`). */
  before: 'end' | number | Time
  /** The partition to trim. Default: all partitions. */
  partition?: number | undefined
}

const trimOptions = z.later(() =>
  z.optionsOf<TrimOptions>()({
    signal: z.optional(abortSignal()),
    before: z.union([z.literal('end'), z.whole(0), z.date()]),
    partition: z.optional(z.whole(0)),
  }),
)

/** Treats missing options as `{}`, so that the error names the required option. */
export const checkTrimOptions = (options: TrimOptions | undefined): z.Filled<typeof trimOptions> =>
  checkOptions(trimOptions(), options ?? ({} as TrimOptions))
