// The interface between a log and the package that keeps it in an object store. That package is loaded only for a log that has a store.
//
// Opening:  `scratchDirectory` for a URL, the directory's lock, `openStore`, recovery of the directory, `OpenStore.start`.
// Running:  the store thread follows the log through a `LogLink`, and does not depend on the host's thread, which may be blocked.
// Closing:  the writers stop, `OpenStore.close`, the lock is released, `ScratchDirectory.remove`.

import type { MessagePort } from 'node:worker_threads'
import type { SettledSegment } from '@walrus-log/core'
import type { Point } from '../../runtime/memory/shared-memory.js'
import type { StoreEvent } from '../common/events.js'
import type { StoreStats } from '../stats/stats.js'
import type { StoreOptions } from './store-options.js'

/** The exports of the store's package. */
export interface StoreModule {
  /** Throws `INVALID_ARGUMENT`. Called before any directory is created. Returns the option for use in any thread. */
  checkStoreOption(store: string | StoreOptions): string | StoreOptions
  /** A private directory for a log that was opened by its URL. The namespace's directory is created in it. */
  scratchDirectory(): Promise<ScratchDirectory>
  /** Restores, takes over or follows the log. Resolves to undefined only if no store was given, and the directory needs none. */
  openStore(request: StoreRequest): Promise<OpenStore | undefined>
}

/** The temporary directory of a log that was opened by its URL. */
export interface ScratchDirectory {
  /** Used as the log's directory. */
  root: string
  /** Removes the directory with all its files. */
  remove(): Promise<void>
}

/** The argument of `StoreModule.openStore`. */
export interface StoreRequest {
  /** The `store` option, not yet validated. Undefined if it was omitted but the directory has a `STORE_NOTE`. */
  store: string | StoreOptions | undefined
  /** The namespace's directory. For a writable log it exists and is locked, but has not been recovered yet. */
  directory: string
  /** The log's namespace. */
  namespace: string
  /** The `offline` option. */
  isOffline?: boolean | undefined
  /** The directory is in a `ScratchDirectory`. */
  isScratch: boolean
  /** The time left of the `lockWaitMs` option. It limits the wait for another host's lease. */
  lockWaitMs: number
  /** Set if other processes of this host have kept the log open with its store. */
  resumption?: Resumption | undefined
  /** The module that creates the user's custom file system, if any. */
  fileSystem: string | undefined
  /** Creates the link for a store thread. The link's first notices list the open topics. Undefined if the log is read-only. */
  newLink: (() => LinkPlace) | undefined
  /** Call it whenever `OpenStore.settled` may return more segments. */
  onSettled: () => void
  /** Never throws. */
  onEvent: (event: StoreEvent) => void
}

/** How the new owner of a shared log continues its mirror. It needs no working store, and never takes the log from another host. */
export interface Resumption {
  /** The other processes have had their turn, so even a store that refuses this process does not keep the files closed. */
  isLastResort: boolean
}

/** An open log's store, in the host's thread. It keeps the process alive only while a call is in progress. */
export interface OpenStore {
  /** The store's URL, without credentials. */
  readonly url: string
  /** How long `close` and an append wait for a store that makes no progress. */
  readonly timeoutMs: number
  /** The module of the file system that reads stubs. All threads and handles use it instead of the user's own. */
  readonly fileSystem: string
  /** Allows commits to begin. Called only for a writable log, after recovery and before any topic is open. */
  start(): Promise<void>
  /**
   * Resolves when a cut taken after the call is in the bucket, and `LogLink.committed` has been called. Waits through outages. With
   * `topic`, ignores damage in other topics.
   */
  stored(topic?: string): Promise<void>
  /** Only for a writable log. Cheap, and never waits. */
  health(): StoreHealth
  /**
   * Returns those of the given segments that are sealed and settled in the committed manifest, and whose objects were recently confirmed in
   * the bucket. It waits for no request; `onSettled` is called once the other objects have been checked.
   *
   * @internal
   */
  settled(topic: string, partition: number, baseOffsets: number[]): Promise<SettledSegment[]>
  /** For a read-only log: catches up with everything committed before the call. */
  refresh(): Promise<void>
  /** Cheap, and never waits. */
  stats(): StoreStats
  /**
   * Makes the last commit, releases the lease, and ends the threads. Rejects if it cannot upload everything, and waits at most `timeoutMs`
   * without progress. Also called if opening the log fails, whether or not `start` was called.
   *
   * With `isHandover`, another process continues the log. The lease is then kept, and what is not uploaded after `timeoutMs` is left to it.
   */
  close(timeoutMs: number, isHandover?: boolean): Promise<void>
}

export interface StoreHealth {
  /** Changes whenever an upload advances. */
  readonly progress: number
  /** The error that keeps the store from working, if known. */
  readonly failure: Error | undefined
  /** The last commit omitted a damaged topic, or one of a topic's objects is missing. */
  readonly hasDamage: boolean
  /** Whether compaction and compression must pause, because they are replacing files faster than the files can be uploaded. */
  readonly areRewritesPaused: boolean
}

/** Pass it to the store thread, with `port` in the transfer list. There, the default export of `module` is an `OpenLink`. */
export interface LinkPlace {
  /** A module's URL. */
  module: string
  /** Delivers the notices. */
  port: MessagePort
  /** The log's shared memory. */
  buffers: unknown
}

/** Connects a store thread to its log. */
export type OpenLink = (place: LinkPlace) => LogLink

/** The store thread's view of a writable log. */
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
   * Reports that the bucket has everything up to these local points, which acknowledges the waiting records. Include every slot whose point
   * has moved. Also include each newly opened slot once, even if it had nothing to commit.
   */
  committed(points: readonly StoredPoint[]): void
  /** Reports that another host has taken over the log. All further writes are rejected. */
  fence(): void
  /** Stops the `onWaiting` callbacks and the notices. */
  close(): void
}

interface StoredPoint {
  /** The partition's slot. */
  slot: number
  /** The result of `localPoint` for the cut. */
  point: Point
}

/**
 * A change to the files other than an append, a roll or a seal. It is posted after the change, and before the call that made it resolves.
 */
export type LogNotice = TopicOpened | TopicClosed | TopicChanged | PartitionChanged

interface OfTopic {
  /** The topic's name. */
  topic: string
}

interface TopicOpened extends OfTopic {
  /** All partitions are recovered, and nothing has been appended yet. */
  type: 'opened'
  /** Distinguishes the topic from earlier topics with the same name. */
  createdMs: number
  /** Indexed by partition. */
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
