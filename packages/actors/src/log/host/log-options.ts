import { type DirectoryLock, type Durability, isUrlObject, usableCores } from '@walrus-log/core'
import { ARENA_CHUNK_BYTES, ARENA_CHUNKS_MAX, WRITERS_MAX } from '../../runtime/memory/layout.js'
import * as z from '../../runtime/schema.js'
import type { LogEvent } from '../common/events.js'
import type { StoreOptions } from '../store/store-options.js'

/** Enough for a few thousand lanes. This only reserves address space, and pages are not touched until a lane uses them. */
export const LANE_BYTES_MAX_DEFAULT = 512 * 1024 * 1024
/** Stays below 4,096, the descriptor limit of restrictive systems. */
const OPEN_FILES_MAX_DEFAULT = 2048
/** One file for a writer, and one for its sync thread. */
const OPEN_FILES_MAX_MIN = 2
const LANE_BYTES_MAX_MIN = 32 * ARENA_CHUNK_BYTES

export const durability = z.later(() =>
  z.union([z.enum(['none', 'os', 'disk', 'store']), z.strictObject({ everyMs: z.whole(1, 3_600_000) })]),
)

// Option types are aliases because, unlike interfaces, aliases are assignable to a `Record`.

/** The options of `Walrus.open` that concern the log. */
export type LogOptions = {
  /**
   * The durability of topics that do not set their own, while this log is open. Default: `'disk'`, or `'store'` for a log that is opened by its URL. See
   * docs/guide/durability.md.
   */
  durability?: Durability | undefined
  /**
   * Mirrors the log to an S3-compatible object store: `'s3://bucket/prefix'`, or the URL with further settings. Default: none. See
   * docs/guide/object-store.md.
   */
  store?: string | StoreOptions | undefined
  /**
   * Opens a mirrored directory for writing without its store. Nothing is uploaded until it is next opened with `store`. Default: false. See
   * docs/reference/object-store.md.
   */
  offline?: boolean | undefined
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
 * truncates at the first damage. `'skip'` keeps all intact records and reports gaps.
 */
export type RecoveryMode = 'strict' | 'truncate' | 'skip'

const recovery = z.later(() =>
  z.pipe(
    z.enum(['strict', 'truncate', 'skip']),
    z.transform((mode) => (mode === 'truncate' ? 'tail' : mode)),
  ),
)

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
    offline: z._default(z.boolean(), false),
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
  /** Called before the feature is recorded. Throws if a process may lack it. */
  beginFeature(feature: SharedFeature): void
  /** Set if the host's processes have kept the log open with its store. */
  resumption?: { isLastResort: boolean } | undefined
}
