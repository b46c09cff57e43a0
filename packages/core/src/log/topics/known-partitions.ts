// Distinguishes a partition whose disk is unmounted, or whose folder was moved, from one that was deleted or never existed.
//
// `.partitions` holds an empty marker file `<topic>.<partition>` for each partition that has ever had a folder. Only deleting the topic
// removes it, but earlier releases delete topics without doing so. The markers are therefore trusted only if `.partitions` also holds
// `.opening-<number>` for the log's last open, as recorded in the header of `watermarks`.

import path from 'node:path'
import { isDiskFull, systemErrorCode, WalrusError } from '../../errors.js'
import { decodeWatermarksHeader } from '../../format/watermarks-file.js'
import type { FileSystem } from '../../storage/file-system.js'
import { listIfDirectory, readWholeFile, removeIfExists } from '../../storage/publish-file.js'
import { STATE_FILE } from '../state-file.js'
import { listWalFiles, namespaceOf } from '../wal/wal-folder.js'
import { loadWatermarks } from '../watermarks/watermarks.js'
import { isName } from './names.js'
import { CONFIG_FILE, SETTINGS_BYTES_MAX } from './topic-file.js'

export const PARTITIONS_FOLDER = '.partitions'
const SETTLED_PREFIX = '.settled-'
const ENTRY = /^([^.].*)\.(\d+)$/

const openingFile = (opening: number): string => `.opening-${opening}`

const isMarker = (name: string): boolean =>
  ENTRY.test(name) || name.startsWith('.opening-') || name.startsWith(SETTLED_PREFIX)

export const isPartitionEntry = (name: string): boolean => ENTRY.test(name)

const entryOf = (directory: string): string => `${path.basename(path.dirname(directory))}.${path.basename(directory)}`

/** See `log/settled-partition.ts`. */
export const settledFile = (directory: string): string =>
  path.join(namespaceOf(directory), PARTITIONS_FOLDER, SETTLED_PREFIX + entryOf(directory))

/** Whether `opening` came directly before `current` in the partition's log. `openKnownPartitions` keeps the markers of only these two. */
export const wasLastOpening = (fs: FileSystem, directory: string, opening: number, current: number): boolean =>
  opening !== current && fs.exists(path.join(namespaceOf(directory), PARTITIONS_FOLDER, openingFile(opening)))

/** Lists a directory, ignoring `lost+found`. Returns nothing if the directory is missing or is a dangling link. */
function namesIn(fs: FileSystem, directory: string): string[] {
  return (listIfDirectory(fs, directory) ?? []).filter((name) => name !== 'lost+found')
}

function lastOpeningFile(fs: FileSystem, namespace: string): string | undefined {
  const region = loadWatermarks(fs, namespace)
  const header = region && decodeWatermarksHeader(region)
  return header && openingFile(header.opening)
}

/** Creates the file, and returns whether it did. Tolerates a full disk, because the log must still open so that it can be trimmed. */
export function createIfRoom(fs: FileSystem, file: string): boolean {
  try {
    fs.open(file, 'create').close()
    return true
  } catch (error) {
    if (isDiskFull(error)) return false
    throw error
  }
}

export interface MissingPartition {
  directory: string
  /** The partition's marker file in `.partitions`. */
  entry: string
}

/** Finds the known partitions whose folders are missing or empty. Safe to run alongside a writer. */
export function findMissingPartitions(fs: FileSystem, namespace: string): MissingPartition[] {
  const folder = path.join(namespace, PARTITIONS_FOLDER)
  const names = namesIn(fs, folder)
  if (names.length === 0 || !names.includes(lastOpeningFile(fs, namespace) ?? '')) return []
  const missing: MissingPartition[] = []
  let renamed: Set<unknown> | undefined
  for (const name of names.sort()) {
    const [, topic, partition] = ENTRY.exec(name) ?? []
    if (topic === undefined) continue
    const [directory, entry] = [path.join(namespace, topic, partition), path.join(folder, name)]
    if (isPresent(fs, directory) || !fs.exists(entry)) continue
    renamed ??= formerNames(fs, namespace, names)
    if (!renamed.has(topic)) missing.push({ directory, entry })
  }
  return missing
}

/** An unreadable folder counts as present. The code that needs it reports the error. */
function isPresent(fs: FileSystem, directory: string): boolean {
  try {
    return fs.exists(path.join(directory, STATE_FILE)) || namesIn(fs, directory).length > 0
  } catch (error) {
    if (systemErrorCode(error) === 'EACCES') return true
    throw error
  }
}

/** The former names of topics whose folders were renamed while the log was closed. Their settings still hold the old name. */
function formerNames(fs: FileSystem, namespace: string, entries: readonly string[]): Set<unknown> {
  const known = new Set(entries.map((name) => ENTRY.exec(name)?.[1]))
  const names = new Set<unknown>()
  for (const topic of fs.list(namespace)) {
    const file = path.join(namespace, topic, CONFIG_FILE)
    if (!isName(topic) || known.has(topic) || !fs.exists(file)) continue
    names.add(/"name"\s*:\s*"([^"]+)"/.exec(Buffer.from(readWholeFile(fs, file, SETTINGS_BYTES_MAX)).toString())?.[1])
  }
  return names
}

/**
 * Throws `SEGMENT_CORRUPT` if a known partition is missing, in every recovery mode. Call it before anything is written.
 * With `hasOtherReplicas`, a missing folder is accepted, since a bucket or other nodes can restore it, unless a write-ahead log may hold
 * records that they lack. An empty folder is always rejected, because a later mount would hide anything written to it.
 */
export function requireKnownPartitions(fs: FileSystem, namespace: string, hasOtherReplicas = false): void {
  let missing = findMissingPartitions(fs, namespace)
  if (missing.length > 0 && hasOtherReplicas && listWalFiles(fs, namespace).length === 0)
    missing = missing.filter(({ directory }) => !isGone(fs, directory))
  if (missing.length > 0) throw missingError(missing)
}

function isGone(fs: FileSystem, directory: string): boolean {
  const topic = path.dirname(directory)
  const names = namesIn(fs, topic)
  if (names.length > 0) return !names.includes(path.basename(directory))
  return !fs.list(path.dirname(topic)).includes(path.basename(topic))
}

export function missingError([{ directory, entry }, ...others]: readonly MissingPartition[]): WalrusError {
  const more = others.length === 0 ? '' : `, as are ${others.length} more partitions,`
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `${directory} is missing or empty${more} although its topic was not deleted; mount its disk or move the folder back. If its records are lost for good, remove ${entry}${more && ', and the files of the others beside it,'} to accept that`,
    { file: directory },
  )
}

/** Updates the markers to match the existing folders. Call it after `requireKnownPartitions`, and before `openWatermarks`. */
export function openKnownPartitions(fs: FileSystem, namespace: string, opening: number): void {
  const folder = path.join(namespace, PARTITIONS_FOLDER)
  try {
    if (!fs.exists(folder)) fs.makeDirectory(folder)
  } catch (error) {
    if (isDiskFull(error)) return
    throw error
  }
  const names = new Set(fs.list(folder))
  const wanted = new Set<string>()
  for (const topic of fs.list(namespace).filter(isName)) {
    const topicDirectory = path.join(namespace, topic)
    if (!fs.exists(path.join(topicDirectory, CONFIG_FILE))) continue
    for (const name of fs.list(topicDirectory))
      if (/^\d+$/.test(name) && isPresent(fs, path.join(topicDirectory, name))) wanted.add(`${topic}.${name}`)
  }
  // Keep the previous open's marker. The new header is not synced, so a power failure may bring back the previous header.
  const previous = lastOpeningFile(fs, namespace)
  const isWanted = (name: string): boolean => wanted.has(name.replace(/^\.settled-/, '')) || name === previous
  const stale = [...names].filter((name) => isMarker(name) && !isWanted(name))
  for (const name of stale) fs.remove(path.join(folder, name))
  if (stale.some((name) => ENTRY.test(name))) fs.syncDirectory(folder)
  for (const name of wanted) if (!names.has(name)) createIfRoom(fs, path.join(folder, name))
  if (previous !== openingFile(opening) || !names.has(previous))
    createIfRoom(fs, path.join(folder, openingFile(opening)))
  fs.syncDirectory(folder)
}

/**
 * Replaces `openKnownPartitions` in a new log. The caller must sync the namespace. The opening's marker matters only together with that of a
 * partition, so it is synced with the first of those.
 */
export function beginKnownPartitions(fs: FileSystem, namespace: string, opening: number): void {
  const folder = path.join(namespace, PARTITIONS_FOLDER)
  fs.makeUnsyncedDirectory!(folder)
  createIfRoom(fs, path.join(folder, openingFile(opening)))
}

/** Creates the partition's marker, and syncs it if `isDurable`. Call it once the partition's folder durably contains a file. */
export function notePartition(fs: FileSystem, directory: string, isDurable = false): void {
  const folder = path.join(namespaceOf(directory), PARTITIONS_FOLDER)
  if (!fs.exists(folder)) return
  const entry = path.join(folder, entryOf(directory))
  if (!fs.exists(entry) && isPresent(fs, directory)) createIfRoom(fs, entry)
  if (isDurable) fs.syncDirectory(folder)
}

/** Removes a deleted topic's markers. Call it before removing the topic's folder. */
export function forgetPartitions(fs: FileSystem, namespace: string, topic: string, partitions: number): void {
  const folder = path.join(namespace, PARTITIONS_FOLDER)
  if (!fs.exists(folder)) return
  for (let partition = 0; partition < partitions; partition++) {
    removeIfExists(fs, path.join(folder, `${topic}.${partition}`))
    const settled = settledFile(path.join(namespace, topic, String(partition)))
    if (fs.exists(settled)) removeIfExists(fs, settled)
  }
  fs.syncDirectory(folder)
}
