import path from 'node:path'
import { isDiskFull, systemErrorCode, WalrusError } from '../errors.js'
import { decodeParked, encodeParked } from '../format/parked-producers.js'
import {
  areSlotsEqual,
  decodePartitionState,
  encodePartitionState,
  isStateIntact,
  olderTicket,
  type PartitionState,
  type PlacedState,
  STATE_BYTES,
  STATE_NONE,
  type StateUpdate,
  updateState,
} from '../format/partition-state.js'
import { decodeProducers, type ProducersFile } from '../format/producers-file.js'
import { rewrite } from '../segment/rewrite.js'
import { producersFileName } from '../segment/segment-name.js'
import type { FileSystem, OpenFile } from '../storage/file-system.js'
import { publishFile, readWholeFile } from '../storage/publish-file.js'

export const STATE_FILE = 'partition.state'

// The state file is allocated at full length when the partition is first opened, so that a trim works even on a full disk.

/** Reads a partition's state, or returns the defaults if there is no file. Throws `SEGMENT_CORRUPT` or `FORMAT_VERSION`. */
export function loadState(fs: FileSystem, directory: string): PartitionState {
  const { offsetFirst, producersSince, epochFenced, offsetPurged } = placedState(fs, directory) ?? STATE_NONE
  return { offsetFirst, producersSince, epochFenced, ...(offsetPurged !== undefined && { offsetPurged }) }
}

/** Throws `SEGMENT_CORRUPT` if any part of the file is damaged, even if the state can still be read. */
export function checkState(fs: FileSystem, directory: string): void {
  const placed = placedState(fs, directory)
  if (placed === undefined || placed.isWhole) return
  const file = path.join(directory, STATE_FILE)
  throw new WalrusError('SEGMENT_CORRUPT', `${file} is partly damaged; the next open repairs it`, { file })
}

function placedState(
  fs: FileSystem,
  directory: string,
): (PlacedState & { isWhole: boolean; isEven: boolean }) | undefined {
  const name = path.join(directory, STATE_FILE)
  if (!fs.exists(name)) return undefined
  const bytes = readWholeFile(fs, name, STATE_BYTES)
  return { ...decodePartitionState(bytes, name), isWhole: isStateIntact(bytes, name), isEven: areSlotsEqual(bytes) }
}

/**
 * Creates or repairs the state file, and moves parked producers to their own file. In a new file, the first offset is `offsetFirst`. If the
 * disk is full, the next open tries again.
 */
export function ensureState(fs: FileSystem, directory: string, offsetFirst = 0): void {
  const placed = placedState(fs, directory)
  if (placed?.isWhole) {
    if (placed.offsetFirst > 0 || !placed.isEven) makeDurable(fs, directory)
    return
  }
  try {
    const parked = placed && loadParked(fs, directory)
    if (parked !== undefined) publishFile(fs, directory, producersFileName(parked.baseOffset), parked.bytes)
    publishState(fs, directory, placed ?? { ...STATE_NONE, offsetFirst })
  } catch (error) {
    if (!isDiskFull(error)) throw error
  }
}

/**
 * Rewrites and syncs the existing state. Its writer may have crashed before the sync, or the sync may have failed and left the pages
 * marked clean. A power failure could then revert a first offset that was already reported to a caller.
 */
function makeDurable(fs: FileSystem, directory: string): void {
  const file = fs.open(path.join(directory, STATE_FILE), 'write')
  try {
    rewrite(file, 0, STATE_BYTES)
    file.sync()
  } finally {
    file.close()
  }
}

/** Durably stores the content of a `.producers` file without using any space: see `parked-producers.ts`. It replaces any earlier one. */
export function parkProducers(fs: FileSystem, directory: string, snapshot: Uint8Array, offsetEnd: number): void {
  withStateFile(fs, directory, (file) => {
    // The second copy of the last update may not be durable yet.
    file.sync()
    for (const { position, bytes } of encodeParked(snapshot)) {
      file.write(bytes, 0, bytes.length, position)
      file.sync()
    }
  })
  // This makes it count.
  writeState(fs, directory, { producersSince: offsetEnd })
}

/** The snapshot that `parkProducers` has stored, while it is that of `producersSince`. */
export function loadParked(fs: FileSystem, directory: string): (ProducersFile & { bytes: Uint8Array }) | undefined {
  const name = path.join(directory, STATE_FILE)
  try {
    const state = readWholeFile(fs, name, STATE_BYTES)
    const bytes = decodeParked(state)
    if (bytes === undefined) return undefined
    const file = decodeProducers(bytes, name)
    return file.offsetEnd === decodePartitionState(state, name).producersSince ? { ...file, bytes } : undefined
  } catch (error) {
    if (['SEGMENT_CORRUPT', 'ENOENT'].includes(systemErrorCode(error))) return undefined
    throw error
  }
}

/** Replaces the file atomically. Needs free disk space. */
export function publishState(fs: FileSystem, directory: string, state: PartitionState): void {
  publishFile(fs, directory, STATE_FILE, encodePartitionState(state))
}

/**
 * Durably updates the given fields. If this throws, the previous state remains visible. If a power failure follows such an error, or
 * the process crashes during the update, either state may survive.
 */
export function writeState(fs: FileSystem, directory: string, change: Partial<PartitionState>): void {
  const placed = placedState(fs, directory)
  const state = { ...STATE_NONE, ...placed, ...change }
  // A truncation can move the first offset back, and producers may write from there on.
  state.producersSince = Math.min(state.producersSince, state.offsetFirst)
  if (placed === undefined) {
    publishState(fs, directory, state)
    return
  }
  withStateFile(fs, directory, (file) => writeInPlace(file, updateState(placed, state)))
}

/**
 * Reads the partition's write-ahead log ticket. `isCurrent` is false if the ticket remains only in the older slot, because clearing it was
 * interrupted. Its WAL entries are then obsolete. Throws like `loadState`.
 */
export function loadTicket(fs: FileSystem, directory: string): { ticket: number; isCurrent: boolean } | undefined {
  const name = path.join(directory, STATE_FILE)
  if (!fs.exists(name)) return undefined
  const bytes = readWholeFile(fs, name, STATE_BYTES)
  const placed = decodePartitionState(bytes, name)
  const ticket = placed.ticket ?? olderTicket(bytes, placed, name)
  return ticket === undefined ? undefined : { ticket, isCurrent: placed.ticket !== undefined }
}

/** Durably gives the partition a ticket. A failed write is not undone: a ticket that may be on the disk must stay visible. */
export function writeTicket(fs: FileSystem, directory: string, ticket: number): void {
  const placed = placedState(fs, directory)
  if (placed === undefined) {
    const file = path.join(directory, STATE_FILE)
    throw new WalrusError('SEGMENT_CORRUPT', `${file} is missing; the next open writes it`, { file })
  }
  const update = updateState(placed, { ...placed, ticket })
  withStateFile(fs, directory, (file) => writeInPlace(file, { ...update, slotBefore: update.slot }))
}

/** Durably removes the ticket from both slots, because earlier versions refuse the file if either has one. */
export function clearTicket(fs: FileSystem, directory: string): void {
  const placed = placedState(fs, directory)
  if (placed === undefined) return
  const update = updateState(placed, { ...placed, ticket: 0 })
  withStateFile(fs, directory, (file) => {
    writeInPlace(file, update)
    // Repeat the second write, because `writeInPlace` ignores its failure.
    file.write(update.slot, 0, update.slot.length, update.secondAt)
    file.sync()
  })
}

function withStateFile(fs: FileSystem, directory: string, action: (file: OpenFile) => void): void {
  const file = fs.open(path.join(directory, STATE_FILE), 'write')
  try {
    action(file)
  } finally {
    file.close()
  }
}

function writeInPlace(file: OpenFile, { slot, firstAt, secondAt, slotBefore }: StateUpdate): void {
  try {
    file.write(slot, 0, slot.length, firstAt)
    file.sync()
  } catch (error) {
    // Roll back, because the new state could be read from the page cache without being durable.
    tryWrite(file, slotBefore, firstAt)
    throw error
  }
  // The state is now durable. The second copy only guards against corruption of the first, so it needs no sync.
  tryWrite(file, slot, secondAt)
}

function tryWrite(file: OpenFile, bytes: Uint8Array, position: number): void {
  try {
    file.write(bytes, 0, bytes.length, position)
  } catch {
    // A half-written slot fails its checksum, so readers use the other slot.
  }
}
