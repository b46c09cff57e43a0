// Opens a writable log's directory before its parts are built, and closes it after them.

import { randomInt } from 'node:crypto'
import {
  type DirectoryLock,
  homeAt,
  ignoreInGitIfNew,
  isIncomplete,
  NodeFileSystem,
  processWarning,
  requireNoNodeFolder,
  WatermarkPlaces,
} from '@walrus-log/core'
import { notifyUser } from '../../../runtime/async-context.js'
import type { SharedMemory } from '../../../runtime/memory/shared-memory.js'
import { performance } from '../../../runtime/timers.js'
import { storeFencedError } from '../../common/errors.js'
import { ReaderPool, type StandIn } from '../../pool/reader-pool.js'
import type { StartWriter } from '../../write/writer-threads.js'
import { directoryError, waitForLock } from '../log-directory.js'
import type { FilledLogOptions } from '../log-options.js'
import { HostStore } from '../store/host-store.js'
import { directoryOf, hasStore, type LogLocation } from '../store/store-opening.js'
import { wakeAll } from '../wake-all.js'
import { firstWriterAsStandIn } from './first-writer.js'
import { OpenPartitions } from './open-partitions.js'
import { startSupervisedWriter } from './writer-set.js'

/** The locked directory, and the threads that work on it. Invariant: `lock` is held as long as any of them may write. */
export interface HostFiles {
  directory: string
  memory: SharedMemory
  options: FilledLogOptions
  lock: DirectoryLock
  pool: ReaderPool
  watermarks: WatermarkPlaces
  store: HostStore | undefined
  partitions: OpenPartitions
}

/**
 * Locks and opens the namespace's directory. Throws `LOCKED` if it is still locked after `lockWaitMs`, and `INVALID_ARGUMENT` if it
 * belongs to a cluster node. `opener` performs the file operations in place of the reader pool; `'writer'` starts the first writer for that.
 */
export async function openFiles(
  location: LogLocation,
  memory: SharedMemory,
  startWriter: StartWriter,
  opener?: 'writer' | StandIn,
): Promise<HostFiles> {
  const { onEvent } = location.options
  // An error in the user's listener must not interrupt the work that raised the event.
  let options: FilledLogOptions = { ...location.options, onEvent: onEvent && ((event) => notifyUser(onEvent, event)) }
  const directory = directoryOf(location)
  const untilMs = performance.now() + options.lockWaitMs
  const writer = opener === 'writer' ? startSupervisedWriter(0, memory, options, startWriter) : undefined
  const standIn = opener === 'writer' ? firstWriterAsStandIn(writer!, memory, directory) : opener
  let pool = new ReaderPool(directory, options.fileSystem, standIn)
  let lock: DirectoryLock | undefined
  let store: HostStore | undefined
  try {
    await pool.store.makeDirectory().catch((cause) => {
      throw directoryError(directory, cause)
    })
    const fs = new NodeFileSystem()
    // Check before locking, so that a directory in use by a node gives a specific error instead of `LOCKED`. Check again afterwards,
    // because a node may have started meanwhile.
    requireNoNodeFolder(fs, directory)
    lock = options.owned?.lock ?? (await waitForLock(directory, options.lockWaitMs))
    requireNoNodeFolder(fs, directory)
    ignoreInGitIfNew(directory)
    await pool.store.requireWhole(hasStore(location))
    if (isIncomplete(fs, directory)) {
      processWarning(
        `${directory} is a backup that was interrupted or created with --partial, so it may have effects without their causes; use a complete backup, or remove the file .incomplete to accept this one`,
        'WALRUS_INCOMPLETE_BACKUP',
      )
    }
    if (hasStore(location)) store = await HostStore.open(location, memory, Math.max(untilMs - performance.now(), 0))
    if (store !== undefined) {
      options = { ...options, fileSystem: store.store.fileSystem }
      await pool.close()
      pool = new ReaderPool(directory, options.fileSystem)
    }
    if (options.owned !== undefined) pool.keepThread()
    const opened = { opening: randomInt(1, 2 ** 32), pid: process.pid, openedMs: Date.now() }
    const watermarks = await pool.store.prepare(opened)
    const places = new WatermarkPlaces(directory, opened.opening, watermarks)
    await store?.store.start()
    pool.home = homeAt(directory)
    const partitions = new OpenPartitions(pool.home, memory, options, places, startWriter, store, writer)
    return { directory, memory, options, lock, pool, watermarks: places, store, partitions }
  } catch (error) {
    if (options.owned?.resumption !== undefined) store?.beginHandover()
    await store?.close().catch(() => {})
    await writer?.stop().catch(() => {})
    lock?.release()
    await pool.close()
    throw error
  }
}

export async function closeFiles({ memory, partitions, pool, lock }: HostFiles): Promise<void> {
  try {
    const ends = await partitions.stop()
    memory.markClosed()
    wakeAll(memory, partitions.slots)
    for (const end of ends) if (end.status === 'rejected') throw end.reason
  } finally {
    await pool.close()
    lock.release()
  }
}

export function requireUnfenced({ memory }: HostFiles): void {
  if (memory.isFenced) throw storeFencedError()
}
