// The seam between a log and the package that keeps it in an object store. That package is loaded only for a log that has a store.
//
// Opening:  `scratchDirectory` for a URL, the directory's lock, `openStore`, recovery of the directory, `OpenStore.start`.
// Running:  the store thread follows the log through a `LogLink`, and needs nothing of the host's thread, which may be blocked.
// Closing:  the writers stop, `OpenStore.close`, the lock is released, `ScratchDirectory.remove`.

import type { MessagePort } from 'node:worker_threads'
import type { SettledSegment } from '@walrus-log/core'
import type { Point } from '../../runtime/memory/shared-memory.js'
import type { StoreEvent } from './events.js'
import type { StoreOptions } from './options.js'
import type { StoreStats } from './stats.js'

/**
 * What the store's package exports.
 *
 * @internal
 */
export interface StoreModule {
  /** Throws `INVALID_ARGUMENT`. Called before any directory is created. */
  checkStoreOption(store: string | StoreOptions): void
  /** A private directory for a log that was opened by its URL. The namespace's directory is created in it. */
  scratchDirectory(): Promise<ScratchDirectory>
  /** Restores, takes over or follows the log. Resolves to undefined only if no store was given, and the directory needs none. */
  openStore(request: StoreRequest): Promise<OpenStore | undefined>
}

/**
 * The temporary directory of a log that was opened by its URL.
 *
 * @internal
 */
export interface ScratchDirectory {
  /** Stands in for the log's directory. */
  root: string
  /** Removes it with all its files. */
  remove(): Promise<void>
}

/**
 * The argument of `StoreModule.openStore`.
 *
 * @internal
 */
export interface StoreRequest {
  /** The option as it was given, unchecked. Undefined: there was none, but the directory has a `STORE_NOTE`. */
  store: string | StoreOptions | undefined
  /** The namespace's. For a writing log it exists, is locked, and has not been recovered yet. */
  directory: string
  /** The log's namespace. */
  namespace: string
  /** The directory is in a `ScratchDirectory`. */
  isScratch: boolean
  /** What is left of the option, for another host's lease. */
  lockWaitMs: number
  /** The user's own file system. */
  fileSystem: string | undefined
  /** Call it for each store thread. Its notices begin with the topics that are open. Undefined: the log is read-only. */
  newLink: (() => LinkPlace) | undefined
  /** Call it whenever `OpenStore.settled` may have more to tell. */
  onSettled: () => void
  /** Never throws. */
  onEvent: (event: StoreEvent) => void
}

/**
 * An open log's store, in the host's thread. It keeps the process alive only while a call is under way.
 *
 * @internal
 */
export interface OpenStore {
  /** Without credentials. */
  readonly url: string
  /** How long `close` and an append wait for a store that makes no progress. */
  readonly timeoutMs: number
  /** The module of the file system that reads stubs. All threads and handles get it in place of the user's own. */
  readonly fileSystem: string
  /** The directory is recovered, and no topic is open yet: commits may begin. Called for a writing log only. */
  start(): Promise<void>
  /** Resolves when a cut taken after the call is in the bucket, and `LogLink.committed` has been told. Waits through outages. With `topic`, ignores damage in others. */
  stored(topic?: string): Promise<void>
  /** Of a writing log. Cheap, and never waits. */
  health(): StoreHealth
  /**
   * Those of these segments that are sealed and settled in the committed manifest, and whose objects have just been seen in the
   * bucket. Waits for no request: `onSettled` is called when the others have been looked for.
   *
   * @internal
   */
  settled(topic: string, partition: number, baseOffsets: number[]): Promise<SettledSegment[]>
  /** Of a read-only log: takes in all that was committed before the call. */
  refresh(): Promise<void>
  /** Cheap, and never waits. */
  stats(): StoreStats
  /**
   * Makes the last commit, gives up the lease, and ends the threads. Rejects unless everything is in the bucket, at the latest after
   * `timeoutMs` without progress. Also called if the opening fails, with or without `start`.
   */
  close(timeoutMs: number): Promise<void>
}

/** @internal */
export interface StoreHealth {
  /** Changes whenever an upload advances. */
  readonly progress: number
  /** What keeps the store from working, as far as that is known. */
  readonly failure: Error | undefined
  /** The last commit has left a damaged topic out, or a topic lacks an object. */
  readonly hasDamage: boolean
  /** Compaction and compression keep replacing files before they are uploaded, and have to wait. */
  readonly areRewritesPaused: boolean
}

/**
 * Pass it to the store thread, with `port` in the transfer list. There, the default export of `module` is an `OpenLink`.
 *
 * @internal
 */
export interface LinkPlace {
  /** A module's URL. */
  module: string
  /** Brings the notices. */
  port: MessagePort
  /** The log's shared memory. */
  buffers: unknown
}

/**
 * Connects a store thread to its log.
 *
 * @internal
 */
export type OpenLink = (place: LinkPlace) => LogLink

/**
 * A writing log as its store thread sees it.
 *
 * @internal
 */
export interface LogLink {
  /** How far an open partition may be uploaded. Nothing before this point is ever truncated, and everything acknowledged is before it. */
  localPoint(slot: number, into?: Point): Point
  /** The first offset that exists. */
  firstOffset(slot: number): number
  /** The notices since the last call, oldest first. Take them after reading the points. */
  takeNotices(): LogNotice[]
  /** Calls `hurry` whenever new records of a `'store'` topic wait for a commit. */
  onWaiting(hurry: () => void): void
  /**
   * The bucket has these local points. Report each slot whose point has moved, and each newly opened slot once, even if its cut
   * needed no commit. Acknowledges the records that waited.
   */
  committed(points: readonly StoredPoint[]): void
  /** Another host has taken the log over. It refuses all writes from now on. */
  fence(): void
  /** Ends `onWaiting` and the notices. */
  close(): void
}

interface StoredPoint {
  /** The partition's slot. */
  slot: number
  /** What `localPoint` returned for the cut. */
  point: Point
}

/**
 * A change to the files other than an append, a roll or a seal. It is posted after the change, and before the call that made it resolves.
 *
 * @internal
 */
export type LogNotice = TopicOpened | TopicClosed | TopicChanged | PartitionChanged

interface OfTopic {
  /** The topic's name. */
  topic: string
}

interface TopicOpened extends OfTopic {
  /** All partitions are recovered, and nothing has been appended yet. */
  type: 'opened'
  /** Tells the topic from earlier ones of its name. */
  createdMs: number
  /** By partition. */
  slots: number[]
}

interface TopicClosed extends OfTopic {
  /** Posted before the topic's partitions are closed. Not posted when the whole log closes. */
  type: 'closed'
}

interface TopicChanged extends OfTopic {
  /** The topic was created or deleted, or its settings or named producers may have changed. */
  type: 'topic'
}

interface PartitionChanged extends OfTopic {
  /** Records were removed, or files rewritten. */
  type: 'partition'
  /** The partition's number. */
  partition: number
  /** The base offset of a compressed segment, or `'all'` after a compaction pass. */
  rewritten?: number | 'all'
}
