import { types } from 'node:util'
import {
  BLOCKED_TIMEOUT_MS_MIN,
  type Cleanup,
  type Codec,
  checkOptions,
  type DirectoryLock,
  type Durability,
  invalidOption,
  isUrlObject,
  type LocalRetention,
  MEMBER_NAME_MAX,
  PARTITIONS_MAX,
  REPLICAS_MAX,
  type Retention,
  replicasAsCopies,
  SEGMENT_BYTES_MAX,
  SEGMENT_BYTES_MIN,
  SEGMENT_MS_MAX,
  type TopicOwner,
  type TopicRequest,
  usableCores,
  WalrusError,
} from '@walrus-log/core'
import { ARENA_CHUNK_BYTES, ARENA_CHUNKS_MAX, WRITERS_MAX } from '../../runtime/memory/layout.js'
import * as z from '../../runtime/schema.js'
import type { LogEvent } from './events.js'

/** Enough for a few thousand lanes. This only reserves address space, and pages are not touched until a lane uses them. */
export const LANE_BYTES_MAX_DEFAULT = 512 * 1024 * 1024
/** Stays below 4,096, the descriptor limit of restrictive systems. */
const OPEN_FILES_MAX_DEFAULT = 2048
/** One file for a writer, and one for its sync thread. */
const OPEN_FILES_MAX_MIN = 2
const LANE_BYTES_MAX_MIN = 32 * ARENA_CHUNK_BYTES

const durability = z.later(() =>
  z.union([z.enum(['none', 'os', 'disk', 'store']), z.strictObject({ everyMs: z.whole(1, 3_600_000) })]),
)

// Option types are aliases because, unlike interfaces, aliases are assignable to a `Record`.

/** The options of `Walrus.open` that concern the log. */
export type LogOptions = {
  /**
   * The durability of topics that do not set their own. Default: `'disk'`, or `'store'` for a log that is opened by its URL. See
   * docs/guide/durability.md.
   */
  durability?: Durability | undefined
  /**
   * Mirrors the log to an S3-compatible object store: `'s3://bucket/prefix'`, or the URL with further settings. Default: none. See
   * docs/guide/object-store.md.
   */
  store?: string | StoreOptions | undefined
  /** Selects a separate log within the directory, with a lock of its own. Default: `$WALRUS_INSTANCE_KEY`, or `'default'`. */
  namespace?: string | undefined
  /**
   * Opens the log for reading, whether or not another process is writing it. Takes no lock and changes nothing. Calls that write fail with
   * `READ_ONLY`. Default: false.
   */
  readOnly?: boolean | undefined
  /** Lets any number of processes on this host open the log for writing. All of them must pass it. Default: false. See docs/guide/shared-log.md. */
  shared?:
    | boolean
    | {
        /** How long a call waits while no process answers for the log, in milliseconds. Default: 30,000. */
        timeoutMs?: number | undefined
      }
    | undefined
  /** How long to wait for another process or host to release the log before failing with `LOCKED`, in milliseconds. Default: 0. */
  lockWaitMs?: number | undefined
  /**
   * How to handle damage. `'strict'` truncates only a torn tail. `'truncate'` truncates at the first damage. `'skip'` keeps all intact
   * records and reports gaps. Default: `'strict'`.
   */
  recovery?: RecoveryMode | undefined
  /**
   * Where the log is written: in dedicated threads, or with `'inline'` in the opening thread, once per turn of its event loop. Inline
   * appends have lower latency, but block the thread during disk I/O. With `readOnly`, this thread reads the topics' settings and sizes.
   * Default: `'threads'`.
   */
  writers?: 'threads' | 'inline' | undefined
  /**
   * The maximum number of writer threads. A log starts with one, and starts another when one stays busy. Default: one per core, within a
   * container's limits; with `shared`, one, so that all partitions can share their syncs.
   */
  writerThreadsMax?: number | undefined
  /**
   * The memory reserved for records on their way to the writers, in bytes. Unused pages take no physical memory. Default: 16 MiB per core,
   * from 512 MiB to 1 GiB.
   */
  laneBytesMax?: number | undefined
  /**
   * The maximum number of segment files that the writers keep open. Idle files are closed and reopened as needed. About a third of them can
   * share syncs. Each reading thread opens up to 16 more, or up to 256 while readers follow many partitions. Default: 2,048.
   */
  openFilesMax?: number | undefined
  /** A module whose default export creates the `FileSystem` for the log's threads. Default: the host's file system. */
  fileSystem?: string | URL | undefined
  /**
   * For a remote log, such as a cluster.
   *
   * @internal
   */
  destination?: DestinationPlace | undefined
}

/**
 * How opening a log handles damage. `'strict'` truncates only a torn tail, and rejects other damage with `SEGMENT_CORRUPT`. `'truncate'`
 * truncates at the first damage. `'skip'` keeps all intact records and reports gaps. `'tail'` is a deprecated name for `'truncate'`.
 */
export type RecoveryMode = 'strict' | 'truncate' | 'skip' | 'tail'

const recovery = z.later(() =>
  z.pipe(
    z.known<RecoveryMode>(
      (mode) => mode === 'strict' || mode === 'truncate' || mode === 'skip' || mode === 'tail',
      '"strict", "truncate" or "skip"',
    ),
    z.transform((mode) => (mode === 'truncate' ? 'tail' : mode)),
  ),
)

/** The object store of a log. */
export type StoreOptions = {
  /**
   * `s3://bucket/prefix`. A namespace other than `default` uses `prefix/namespaces/NAME`. Default: the URL by which the log is opened; a
   * log in a directory requires it.
   */
  url?: string | undefined
  /** The URL of the server. `NODE_EXTRA_CA_CERTS` adds a private CA. Default: `$AWS_ENDPOINT_URL_S3`, `$AWS_ENDPOINT_URL`, or Amazon S3. */
  endpoint?: string | undefined
  /** The bucket's region. It is not read from a profile. Default: `$AWS_REGION`, `$AWS_DEFAULT_REGION`, or `'us-east-1'`. */
  region?: string | undefined
  /**
   * Credentials, or a function that returns them. The function runs in the thread that opened the log. It is called again from five minutes
   * before their `expiration`, and when the store rejects them. Default: the `AWS_*` variables, or else a role or profile, if
   * `@aws-sdk/credential-provider-node` is installed.
   */
  credentials?: StoreCredentials | (() => StoreCredentials | Promise<StoreCredentials>) | undefined
  /**
   * `'virtual'` puts the bucket into the host name. Default: `$WALRUS_STORE_ADDRESSING`, else `'path'` if there is an `endpoint`, and
   * `'virtual'` at Amazon.
   */
  addressing?: 'path' | 'virtual' | undefined
  /** Server-side encryption of new objects. Default: `$WALRUS_STORE_ENCRYPTION`, else the bucket's default. */
  encryption?: 'AES256' | 'aws:kms' | 'aws:kms:dsse' | undefined
  /** The id, alias or ARN of the key for `'aws:kms'` and `'aws:kms:dsse'`. Default: `$WALRUS_STORE_KMS_KEY_ID`. */
  kmsKeyId?: string | undefined
  /**
   * The interval between commits, or between a reader's polls, in milliseconds. Appends with `'store'` durability and calls to `stored()`
   * commit at once. Default: 1,000.
   */
  everyMs?: number | undefined
  /**
   * How long objects stay in the bucket after the log has stopped using them, for readers that still need them, in milliseconds. Default:
   * 600,000.
   */
  graceMs?: number | undefined
  /**
   * How long this host must have been silent before another one may take over, in milliseconds. An idle writer commits three times per
   * lease. Default: 30,000.
   */
  leaseMs?: number | undefined
  /** How long `'store'` appends, reads and `close` wait for a store that makes no progress, in milliseconds. Default: 30,000. */
  timeoutMs?: number | undefined
}

/** The credentials for an object store. */
export type StoreCredentials = {
  /** The access key's id. */
  accessKeyId: string
  /** The secret access key. */
  secretAccessKey: string
  /** The token of temporary credentials. Default: none. */
  sessionToken?: string | undefined
  /** When the credentials expire. Applies only to credentials that a function returns. Default: never. */
  expiration?: Date | undefined
}

/** The module that creates the `Destination`, its argument, and the name that the log uses instead of a directory. */
export interface DestinationPlace {
  module: string
  data: unknown
  name: string
}

export const logOptions = z.later(() =>
  z.optionsOf<LogOptions>()({
    durability: z._default(durability(), 'disk'),
    // The store's package validates this option, and keeps secrets out of its messages.
    store: z.optional(z.known<string | StoreOptions>(() => true, 'a store')),
    namespace: z._default(z.string(), () => process.env['WALRUS_INSTANCE_KEY'] || 'default'),
    readOnly: z._default(z.boolean(), false),
    shared: z._default(z.union([z.boolean(), z.strictObject({ timeoutMs: z.optional(z.whole(1)) })]), false),
    lockWaitMs: z._default(z.whole(0), 0),
    recovery: z._default(recovery(), 'strict'),
    writers: z._default(z.enum(['threads', 'inline']), 'threads'),
    writerThreadsMax: z._default(z.whole(1, WRITERS_MAX), Math.min(usableCores(), WRITERS_MAX)),
    laneBytesMax: z._default(z.whole(LANE_BYTES_MAX_MIN, ARENA_CHUNKS_MAX * ARENA_CHUNK_BYTES), LANE_BYTES_MAX_DEFAULT),
    openFilesMax: z._default(z.whole(OPEN_FILES_MAX_MIN), OPEN_FILES_MAX_DEFAULT),
    fileSystem: z.optional(
      z.union([
        z.string().check(z.minLength(1)),
        z.pipe(
          z.known<URL>(isUrlObject, 'a URL'),
          z.transform((url) => url.href),
        ),
      ]),
    ),
    destination: z.optional(z.known<DestinationPlace>(() => true, 'a destination')),
  }),
)

export type FilledLogOptions = z.Filled<typeof logOptions> & {
  onEvent?: ((event: LogEvent) => void) | undefined
  /** Set when the owner of a shared log opens its files. */
  owned?: OwnedFiles | undefined
}

/** The features that wait until all processes of a shared log support them. */
export type SharedFeature = 'queues' | 'revised-jobs' | 'buffers'

export interface OwnedFiles {
  /** Replaces the directory's lock. */
  lock: DirectoryLock
  /** Called when an open topic has been altered, or is being deleted. */
  onTopicChanged(topic: string): void
  /** Called when background work that reports no event has failed. */
  onFailed(error: Error): void
  /** Whether the process that made earlier requests to a queue is still alive. */
  isAlive(process: number): boolean
  /** Called before the feature is recorded. Throws if a process lacks it, and otherwise keeps such processes out. */
  beginFeature(feature: SharedFeature): void
  /** Set if the host's processes have kept the log open with its store. */
  resumption?: { isLastResort: boolean } | undefined
}

/** Accepts only a real `AbortSignal`, not an object that merely inherits its prototype. */
export const abortSignal = z.later(() =>
  z.known<AbortSignal>((value) => {
    try {
      return typeof Reflect.get(AbortSignal.prototype, 'aborted', value) === 'boolean'
    } catch {
      return false
    }
  }, 'an AbortSignal'),
)

/** Options of every call that waits. */
export type CallOptions = {
  /** Aborts the wait: the call rejects with the signal's reason. Work that has started may still complete. */
  signal?: AbortSignal | undefined
}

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
   * `retention.bytes` or of a partition's share of `bufferBytes`, and to 1/32 of the disk, but not below 1 MiB.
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
  /**
   * The same as `replicas`.
   *
   * @deprecated Use `replicas`.
   */
  copies?: number | undefined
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
    copies: z.optional(z.whole(1, REPLICAS_MAX)),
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

/** Options of `topic.producer`. */
export type ProducerOptions = {
  /** All records go to this partition. Default: the key chooses, and records without a key go round-robin. */
  partition?: number | undefined
  /**
   * Makes the producer idempotent: retried records are stored once. A new producer with the same `producerId` fences the earlier one, and
   * receives that producer's last sequence numbers. Default: none.
   */
  producerId?: string | undefined
  /** Whether records carry the OpenTelemetry trace context of their sender. Default: true. */
  trace?: boolean | undefined
}

const producerOptions = z.later(() =>
  z.optionsOf<ProducerOptions>()({
    partition: z.optional(z.whole(0)),
    producerId: z.optional(z.string()),
    trace: z.optional(z.boolean()),
  }),
)

export const position = z.later(() => z.union([z.literal('start'), z.literal('end'), z.whole(0), z.date()]))

export const endPosition = z.later(() => z.union([z.whole(0), z.date()]))

/** Options of `topic.read`. */
export type ReadOptions = {
  /** Where to start in each partition: `'start'`, `'end'`, an offset, or the first record at or after a time. Default: `'start'`. */
  from?: ConsumeFrom | undefined
  /**
   * Stops before this offset, or before the first record at or after this time, in each partition. Cannot be combined with `follow` or
   * `positions`. Default: the end.
   */
  to?: ConsumeTo | undefined
  /**
   * Continues from these values of `batch.position`, at most one for each partition. Other partitions are read from their start. If the
   * array is empty, `from: 'end'` starts at the end instead, and first yields an empty batch with each partition's position. `from` cannot
   * be an offset or a time. Default: none. See docs/guide/read-models.md.
   */
  positions?: readonly string[] | undefined
  /** Keeps waiting for new records. Default: false. */
  follow?: boolean | undefined
  /** Aborts the read, which rejects with the signal's reason. */
  signal?: AbortSignal | undefined
  /** The partition to read. Default: all partitions. */
  partition?: number | undefined
  /** Prefetches and verifies batches on another thread. Always on in the main thread. Default: false. */
  readAhead?: boolean | undefined
}

const isStrings = (value: unknown): boolean =>
  Array.isArray(value) && [...value].every((each) => typeof each === 'string')

const readOptions = z.later(() =>
  z.optionsOf<ReadOptions>()({
    from: z._default(position(), 'start'),
    to: z.optional(endPosition()),
    positions: z.optional(z.known<readonly string[]>(isStrings, 'an array of strings')),
    follow: z._default(z.boolean(), false),
    signal: z.optional(abortSignal()),
    partition: z.optional(z.whole(0)),
    readAhead: z.optional(z.boolean()),
  }),
)

export type FilledReadOptions = z.Filled<typeof readOptions>

/** Options of `topic.trim`. */
export type TrimOptions = CallOptions & {
  /** Removes the records before this offset or time, or all records (`'end'`). */
  before: 'end' | number | Date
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

/** Options of `topic.consumer`. */
export type ConsumerOptions = {
  /**
   * When the cursor is committed: before each next record (`'each'`, the default), after `every` records, or only by `commit` (`'manual'`).
   * A read-only log allows only `'manual'`, which is its default.
   */
  checkpoint?: 'each' | 'manual' | CheckpointEvery | undefined
  /** Where the group starts in partitions in which it has no cursor. Default: `'start'`. */
  from?: ConsumeFrom | undefined
  /**
   * The consumer ends before this offset, or before the first record at or after this time, in each partition. The group's cursors stay
   * there. Cannot be combined with `follow`. Default: no end.
   */
  to?: ConsumeTo | undefined
  /** A name of up to 255 characters that is shown in the group's member list, next to the host and the process. Default: none. */
  name?: string | undefined
  /**
   * If the consumer's thread is blocked for this many milliseconds, at least 2,000, its partitions go to the group's other consumers, which
   * repeat its uncommitted records. It gets a share again once it runs. Default: it keeps its partitions. See docs/reference/consumers.md.
   */
  blockedTimeoutMs?: number | undefined
  /** Whether `for await` waits for new records. If false, it ends when all records are read. Default: true, unless there is a `to`. */
  follow?: boolean | undefined
  /** When this signal aborts, the pending call (or else the next call) rejects with the signal's reason. */
  signal?: AbortSignal | undefined
}

/** Commits a cursor after a number of records. */
export interface CheckpointEvery {
  /** The maximum number of records redelivered after a crash. */
  every: number
}

export const memberName = z.later(() =>
  z.known<string>(
    (name) => typeof name === 'string' && name.length <= MEMBER_NAME_MAX,
    `text of up to ${MEMBER_NAME_MAX} characters`,
  ),
)

const consumerOptions = z.later(() =>
  z.optionsOf<ConsumerOptions>()({
    checkpoint: z._default(z.union([z.enum(['each', 'manual']), z.strictObject({ every: z.whole(1) })]), 'each'),
    from: z._default(position(), 'start'),
    to: z.optional(endPosition()),
    name: z.optional(memberName()),
    blockedTimeoutMs: z.optional(z.whole(BLOCKED_TIMEOUT_MS_MIN)),
    follow: z.optional(z.boolean()),
    signal: z.optional(abortSignal()),
  }),
)

export type FilledConsumerOptions = z.Filled<typeof consumerOptions> & { follow: boolean }

/** Limits on what one call returns. Default: about 1 MiB. */
export type ConsumeLimits = {
  /** The maximum number of records. Default: as many as fit into `bytesMax`. */
  limit?: number | undefined
  /** The maximum size of keys and values, in bytes. A single record may exceed it. Default: 1 MiB, or no bound if there is a `limit`. */
  bytesMax?: number | undefined
  /**
   * The same as `limit`.
   *
   * @deprecated Use `limit`.
   */
  max?: number | undefined
  /**
   * The same as `bytesMax`.
   *
   * @deprecated Use `bytesMax`.
   */
  maxBytes?: number | undefined
  /** Aborts the call, which rejects with the signal's reason and delivers no records. */
  signal?: AbortSignal | undefined
}

const consumeLimits = z.later(() =>
  z.optionsOf<ConsumeLimits>()({
    limit: z.optional(z.whole(1)),
    bytesMax: z.optional(z.whole(0)),
    max: z.optional(z.whole(1)),
    maxBytes: z.optional(z.whole(0)),
    signal: z.optional(abortSignal()),
  }),
)

/** Options of `consumer.read`. */
export type ConsumeWait = ConsumeLimits & {
  /** Waits until a record is available. The result is then empty only if the consumer was closed. Default: false. */
  wait?: boolean | undefined
}

const consumeWait = z.later(() =>
  z.optionsOf<ConsumeWait>()({
    ...consumeLimits().shape,
    wait: z._default(z.boolean(), false),
  }),
)

/** Options of `consumer.seek`. */
export type SeekOptions = CallOptions & {
  /** The partition. Default: all of the consumer's partitions. */
  partition?: number | undefined
}

const seekOptions = z.later(() =>
  z.optionsOf<SeekOptions>()({ partition: z.optional(z.whole(0)), signal: z.optional(abortSignal()) }),
)

/** Options for one record: the second argument of `append`, `appendBatch`, `appendSync` and `send`. */
export interface RecordOptions {
  /** Text or bytes. Records with the same key go to the same partition. Default: none. */
  key?: string | Uint8Array | null | undefined
  /** Metadata as names and values, encoded with msgpack. Default: none. */
  headers?: Record<string, unknown> | null | undefined
  /** A date, or milliseconds since 1970. Default: now. */
  timestamp?: number | Date | undefined
  /**
   * A stronger durability than the topic's for this record: `'os'` or `'disk'`. A weaker one has no effect. `'store'` can only be set for a
   * whole topic. In a log that is opened by its URL, a record of a `'none'` topic cannot ask for more; call `stored()`. Default: the
   * topic's.
   */
  durability?: Exclude<Durability, object> | undefined
  /**
   * For an idempotent producer that writes to one partition: the sequence of the record, or of a batch's first record.
   * Sequences count from 0 without gaps, and each is accepted once. Default: the next sequence.
   */
  sequence?: number | undefined
}

/** Shared by all calls without options, so that an identity check can skip reading them. */
export const NO_RECORD_OPTIONS: RecordOptions = Object.freeze({})

/** Detects empty options, which need no validation. Building the schema would add a few milliseconds to a thread's first call. */
function isEmptyObject(options: unknown): boolean {
  if (typeof options !== 'object' || options === null || types.isProxy(options)) return false
  return Object.getPrototypeOf(options) === Object.prototype && Reflect.ownKeys(options).length === 0
}

export const checkTopicOptions = (
  options: TopicOptions & CallOptions,
): TopicRequest & CallOptions & Pick<TopicOptions, 'create'> =>
  isEmptyObject(options) ? {} : replicasAsCopies(checkOptions(topicOptions(), options))
export const checkAlterOptions = (options: AlterOptions): TopicRequest & CallOptions =>
  replicasAsCopies(checkOptions(alterOptions(), options))
export const checkProducerOptions = (options: ProducerOptions): ProducerOptions =>
  isEmptyObject(options) ? {} : checkOptions(producerOptions(), options)
/** Treats missing options as `{}`, so that the error names the required option. */
export const checkTrimOptions = (options: TrimOptions | undefined): TrimOptions =>
  checkOptions(trimOptions(), options ?? ({} as TrimOptions))

export function checkReadOptions(options: ReadOptions): FilledReadOptions {
  if (isEmptyObject(options)) return { from: 'start', follow: false }
  const checked = checkOptions(readOptions(), options)
  if (checked.to !== undefined && checked.follow) throw notWithTo('follow')
  if (checked.to !== undefined && checked.positions !== undefined) throw notWithTo('positions')
  return checked
}

export function checkConsumerOptions(options: ConsumerOptions): FilledConsumerOptions {
  const checked = checkOptions(consumerOptions(), options)
  if (checked.to !== undefined && checked.follow) throw notWithTo('follow')
  return { ...checked, follow: checked.follow ?? checked.to === undefined }
}

const notWithTo = (field: string): WalrusError =>
  new WalrusError('INVALID_ARGUMENT', `option ${field} cannot be combined with option to; leave one out`, { field })

const limitsOf = (given: number | object | undefined): object => (typeof given === 'object' ? given : { limit: given })
export const checkConsumeWait = (limits: number | ConsumeWait | undefined): z.Filled<typeof consumeWait> =>
  checkOptions(consumeWait(), limitsOf(limits))
export const checkConsumeLimits = (limits: number | ConsumeLimits | undefined): ConsumeLimits =>
  checkOptions(consumeLimits(), limitsOf(limits))

export function checkSeek(
  to: ConsumeFrom,
  options: SeekOptions,
  partitions: number,
): { position: ConsumeFrom; partition?: number } {
  const checked = {
    ...checkOptions(seekOptions(), options),
    position: checkOptions(position(), to, { name: 'position' }),
  }
  if (checked.partition === undefined || checked.partition < partitions) return checked
  throw invalidOption('partition', `from 0 to ${partitions - 1} in this topic`, checked.partition)
}

/** A position in a partition: its start, its end, an offset, or the first record at or after a time. */
export type ConsumeFrom = 'start' | 'end' | number | Date

/** Where reading stops in a partition: before an offset, or before the first record at or after a time. */
export type ConsumeTo = number | Date
