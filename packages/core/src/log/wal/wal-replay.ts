// Replays the WAL into segments. It needs only the files, so it works equally after a power failure, a thread crash or a failed sync.
// The order is always: write, sync, clear the ticket, and only then remove the WAL files.

import path from 'node:path'
import { verifyCommand } from '../../advice.js'
import { pushAll } from '../../arrays.js'
import { isWalrusError, systemErrorCode, WalrusError } from '../../errors.js'
import { FORMAT_VERSION, SEGMENT_HEADER_BYTES } from '../../format/layout.js'
import { Region } from '../../format/region.js'
import { decodeSegmentHeader, segmentVersion } from '../../format/segment-header.js'
import type { WalEntry } from '../../format/wal-file.js'
import { decideRecovery, type RecoveryMode } from '../../segment/recovery.js'
import { indexFileName, segmentFileName } from '../../segment/segment-name.js'
import type { FileSystem, OpenFile } from '../../storage/file-system.js'
import { removeIfExists } from '../../storage/publish-file.js'
import { Aside } from '../recovery/aside.js'
import { clearTicket, loadTicket, STATE_FILE } from '../state-file.js'
import { findMissingPartitions, missingError } from '../topics/known-partitions.js'
import { isName } from '../topics/names.js'
import { listWalFiles, namespaceOf, readWal, WAL_FOLDER, type WalContents, writerOf } from './wal-folder.js'

export interface WalReplay {
  /** The number of partitions brought up to date. */
  partitions: number
  /** The new names of damaged WAL files. Their partitions keep their tickets, and are handled according to the recovery mode. */
  kept: string[]
  /** Partitions or topics that could not be replayed. Their WAL files are kept, and the replay is retried when they are opened. */
  failures: { directory: string; error: unknown }[]
}

/**
 * Replays and removes a namespace's WAL files, or only those of `writer`. Call it before their partitions are opened. Other writers
 * may be running. It is safe to interrupt and run again.
 */
export function replayWal(fs: FileSystem, namespace: string, nowMs: number, writer?: number): WalReplay {
  const replay: WalReplay = { partitions: 0, kept: [], failures: [] }
  const writers = new Set(listWalFiles(fs, namespace).map((name) => name.writer))
  for (const each of writers)
    if (writer === undefined || each === writer) replayWriter(fs, namespace, each, nowMs, replay)
  return replay
}

function replayWriter(fs: FileSystem, namespace: string, writer: number, nowMs: number, replay: WalReplay): void {
  const contents = readWal(fs, namespace, writer)
  const failuresBefore = replay.failures.length
  for (const missing of findMissingPartitions(fs, namespace))
    replay.failures.push({ directory: missing.directory, error: missingError([missing]) })
  for (const directory of partitionDirectories(fs, namespace, replay)) {
    try {
      const held = ticketIfReadable(fs, directory)
      // An inaccessible state file looks like a missing one, so list the directory, which throws if it is inaccessible.
      if (held === undefined && !fs.exists(path.join(directory, STATE_FILE))) listIfDirectory(fs, directory)
      if (held === undefined || writerOf(held.ticket) !== writer) continue
      if (held.isCurrent && !restore(fs, directory, held.ticket, contents)) continue
      clearTicket(fs, directory)
      replay.partitions++
    } catch (error) {
      replay.failures.push({ directory, error })
    }
  }
  if (replay.failures.length > failuresBefore) return
  // Without this sync, a power loss could bring back a deleted topic whose tickets refer to removed WAL files.
  fs.syncDirectory(namespace)
  const folder = path.join(namespace, WAL_FOLDER)
  const damaged = contents.damage.map(({ file }) => file)
  for (const file of contents.files) if (!damaged.includes(file)) removeIfExists(fs, file)
  // Move the damaged files last, because the others would look complete without them.
  fs.syncDirectory(folder)
  if (damaged.length === 0) return
  const aside = new Aside(fs, folder, nowMs)
  for (const file of damaged) aside.move(path.basename(file))
  fs.syncDirectory(folder)
  pushAll(replay.kept, aside.files)
}

/** Yields every partition's directory. The WAL matches partitions by ticket, not by path, so a topic's folder may have been renamed. */
function* partitionDirectories(fs: FileSystem, namespace: string, { failures }: WalReplay): Generator<string> {
  for (const topic of fs.list(namespace)) {
    if (topic.startsWith('.')) continue
    const directory = path.join(namespace, topic)
    try {
      for (const name of listIfDirectory(fs, directory)) if (/^\d+$/.test(name)) yield path.join(directory, name)
    } catch (error) {
      // Ignore system folders such as `lost+found`.
      if (isName(topic)) failures.push({ directory, error })
    }
  }
}

/**
 * Returns nothing for a file or a path that was just deleted. Throws for an unreadable directory or a link to an unmounted disk,
 * because their partitions may have tickets.
 */
function listIfDirectory(fs: FileSystem, directory: string): string[] {
  try {
    return fs.list(directory)
  } catch (error) {
    const code = systemErrorCode(error)
    if (code === 'ENOTDIR') return []
    if (code === 'ENOENT' && !listIfDirectory(fs, path.dirname(directory)).includes(path.basename(directory))) return []
    throw error
  }
}

/**
 * Takes a partition out of the WAL, if it has a ticket: replays its entries and clears the ticket, which invalidates them.
 * If the WAL is missing or damaged, acknowledged records may be lost, and mode `strict` throws `SEGMENT_CORRUPT`.
 */
export function settleTicket(fs: FileSystem, directory: string, mode: RecoveryMode): void {
  const held = ticketIfReadable(fs, directory)
  if (held === undefined) return
  const { ticket, isCurrent } = held
  if (isCurrent) {
    const contents = readWal(fs, namespaceOf(directory), writerOf(ticket), ticket)
    const isComplete = restore(fs, directory, ticket, contents)
    if (!isComplete && decideRecovery(mode, 'acknowledged') === 'refuse')
      throw walLost(directory, lossOf(directory, contents))
  }
  clearTicket(fs, directory)
}

/** Ignores a damaged state file. The code that needs the rest of the state reports it. */
export function ticketIfReadable(fs: FileSystem, directory: string): ReturnType<typeof loadTicket> {
  try {
    return loadTicket(fs, directory)
  } catch (error) {
    if (isWalrusError(error) && error.code === 'SEGMENT_CORRUPT') return undefined
    throw error
  }
}

/** Whether the WAL files contain all of the ticket's writes that are not yet synced in their segments. */
export const isCompleteFor = (ticket: number, { writes, damage }: WalContents): boolean =>
  writes.has(ticket) && damage.length === 0

/** Replays the ticket's writes, even those that appear to be present. After a failed sync, bytes can be readable but never reach the disk. */
function restore(fs: FileSystem, directory: string, ticket: number, contents: WalContents): boolean {
  visitSegments(fs, directory, contents.writes.get(ticket) ?? [], 'write', (file, writes) => {
    for (let first = 0, next = 1; first < writes.length; first = next++) {
      while (writes[next]?.position === writes[next - 1].position + writes[next - 1].bytes.length) next++
      const views = writes.slice(first, next).map(({ bytes }) => bytes)
      file.writeMany(views, writes[first].position)
    }
    file.sync()
  })
  return isCompleteFor(ticket, contents)
}

/** Calls `visit` for each segment that still needs some of the writes. Skips segments that were removed, sealed or replaced. */
export function visitSegments(
  fs: FileSystem,
  directory: string,
  writes: readonly WalEntry[],
  mode: 'read' | 'write',
  visit: (file: OpenFile, writes: WalEntry[], name: string) => void,
): void {
  for (const base of new Set(writes.map(({ baseOffset }) => baseOffset))) {
    const name = path.join(directory, segmentFileName(base))
    if (!fs.exists(name) || fs.exists(path.join(directory, indexFileName(base)))) continue
    const file = fs.open(name, mode)
    try {
      const region = Region.allocate(SEGMENT_HEADER_BYTES)
      const available = file.read(region.u8, 0, SEGMENT_HEADER_BYTES, 0)
      // Skip a compressed segment, and one without a header. The latter was never synced, so nothing in it was acknowledged.
      if (segmentVersion(region, 0, available) !== FORMAT_VERSION) continue
      const { segmentId, generation = 0 } = decodeSegmentHeader(region, 0, available, name)!
      const own = writes.filter(
        (write) => write.baseOffset === base && write.segmentId === segmentId && write.generation === generation,
      )
      if (own.length > 0) visit(file, own, name)
    } finally {
      file.close()
    }
  }
}

/** `what` completes a sentence that begins with the name of `file`. */
export interface WalProblem {
  file: string
  position: number
  what: string
}

/** Explains why the WAL is incomplete for a partition's ticket. */
export function lossOf(directory: string, { damage: [first] }: WalContents): WalProblem {
  if (first !== undefined) return { ...first, what: `is damaged at byte ${first.position}` }
  const folder = path.join(namespaceOf(directory), WAL_FOLDER)
  const what = `refers to a write-ahead log that is missing from ${folder}, or was found damaged there`
  return { file: path.join(directory, STATE_FILE), position: 0, what }
}

export function walLost(directory: string, { file, position, what }: WalProblem): WalrusError {
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `${file} ${what}, so ${directory} may have lost acknowledged records; restore the log from a backup, or accept what is left with '${verifyCommand(directory, 'partition', 'skip')}', or with recovery: 'skip' or 'truncate'`,
    { file, position },
  )
}
