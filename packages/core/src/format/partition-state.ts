import { WalrusError } from '../errors.js'
import { OFFSET_MAX } from '../limits.js'
import { checksumSmall } from './crc32.js'
import { requireKnownState } from './known-state.js'
import { FORMAT_VERSION } from './layout.js'
import { Region, readU64, writeU64 } from './region.js'

// `partition.state` has two slots, each holding the complete state. An update writes and syncs one slot, then writes the other.
// One slot is therefore always intact, and updates need no disk space. The parity of the sequence number shows which slot
// was written first. If both slots have the same sequence number, the one written first is known to be synced.

export interface PartitionBegin {
  /** Records below this offset are trimmed, even if a file still contains them. */
  offsetFirst: number
  /** No idempotent producer has written below this offset, regardless of `producers.json`. Never greater than `offsetFirst`. */
  producersSince: number
}

/** The content of `partition.state`. All fields are 0 if the file does not exist. */
export interface PartitionState extends PartitionBegin {
  /** Replicas only: writes from a lower lease epoch are rejected. */
  epochFenced: number
  /** Replicas only: compaction may have removed tombstones below this offset. Default: 0. */
  offsetPurged?: number
  /** If non-zero, acknowledged records may exist only in the write-ahead log, in entries with this ticket. */
  ticket?: number
}

/** The state of a partition that has no state file. */
export const STATE_NONE: Readonly<PartitionState> = { offsetFirst: 0, producersSince: 0, epochFenced: 0 }

/** A decoded state, with the slot that it was read from. */
export interface PlacedState extends PartitionState {
  /** Increases with each update. */
  sequence: number
  slot: number
}

export const STATE_MAGIC = 0x5350_4c57 // "WLPS"
export const STATE_SLOT_BYTES = 64
/** The distance between the slots. It keeps them in different sectors for any sector size up to 4 KiB. */
export const SLOT_DISTANCE_BYTES = 4096
export const STATE_BYTES = 2 * SLOT_DISTANCE_BYTES
const MAGIC_AT = 0
const VERSION_AT = 4
const OFFSET_FIRST_AT = 8
const SEQUENCE_AT = 16
const PRODUCERS_SINCE_AT = 24
const EPOCH_FENCED_AT = 32
const OFFSET_PURGED_AT = 40
const TICKET_AT = 48
const RESERVED_AT = 56
const CHECK_AT = 60
const SEQUENCE_FIRST = 2

function encodeSlot(state: PartitionState, sequence: number): Uint8Array {
  const { offsetFirst, producersSince, epochFenced, offsetPurged = 0, ticket = 0 } = state
  const region = Region.allocate(STATE_SLOT_BYTES)
  region.u32[MAGIC_AT >>> 2] = STATE_MAGIC
  region.u32[VERSION_AT >>> 2] = FORMAT_VERSION
  writeU64(region, OFFSET_FIRST_AT, offsetFirst)
  writeU64(region, SEQUENCE_AT, sequence)
  writeU64(region, PRODUCERS_SINCE_AT, producersSince)
  writeU64(region, EPOCH_FENCED_AT, epochFenced)
  writeU64(region, OFFSET_PURGED_AT, offsetPurged)
  writeU64(region, TICKET_AT, ticket)
  region.u32[CHECK_AT >>> 2] = checksumSmall(region, 0, CHECK_AT)
  return region.u8
}

/** Encodes a new file, with identical slots. */
export function encodePartitionState(state: PartitionState): Uint8Array {
  const bytes = new Uint8Array(STATE_BYTES)
  const slot = encodeSlot(state, SEQUENCE_FIRST)
  bytes.set(slot, 0)
  bytes.set(slot, SLOT_DISTANCE_BYTES)
  return bytes
}

/** An in-place update. Write `slot` at `firstAt`, sync, then write it at `secondAt`. */
export interface StateUpdate {
  slot: Uint8Array
  firstAt: number
  secondAt: number
  /**
   * The slot to write at `firstAt` to roll back a failed update. It holds the previous state. Its sequence number is lower than the other
   * slot's, which warns a reader that the rollback may not be durable.
   */
  slotBefore: Uint8Array
}

/** Plans the update from `placed` to `state`. The slot that `placed` was read from is overwritten last. */
export function updateState(placed: PlacedState, state: PartitionState): StateUpdate {
  const first = 1 - placed.slot
  const sequence = placed.sequence + (isFirst(placed.sequence + 1, first) ? 1 : 2)
  return {
    slot: encodeSlot(state, sequence),
    firstAt: first * SLOT_DISTANCE_BYTES,
    secondAt: placed.slot * SLOT_DISTANCE_BYTES,
    slotBefore: encodeSlot(placed, placed.sequence - 1),
  }
}

/** Whether the update with this sequence number wrote `slot` first. */
function isFirst(sequence: number, slot: number): boolean {
  return sequence % 2 === slot
}

/** Returns the newest intact slot. Throws `FORMAT_VERSION` or `SEGMENT_CORRUPT`. */
export function decodePartitionState(bytes: Uint8Array, file: string): PlacedState {
  if (bytes.length !== STATE_BYTES) throw corrupt(file)
  let newest: PlacedState | undefined
  for (let slot = 0; slot < 2; slot++) {
    const at = slot * SLOT_DISTANCE_BYTES
    const found = decodeSlot(bytes.subarray(at, at + STATE_SLOT_BYTES), slot, file)
    if (found === undefined) continue
    if (found.sequence === 0) throw corrupt(file)
    if (newest === undefined || found.sequence > newest.sequence) newest = found
    else if (found.sequence === newest.sequence && isFirst(found.sequence, slot)) newest = found
  }
  if (newest === undefined) throw corrupt(file)
  return newest
}

/** The ticket in the other slot, the one that `placed` was not read from. */
export function olderTicket(bytes: Uint8Array, placed: PlacedState, file: string): number | undefined {
  const slot = 1 - placed.slot
  const at = slot * SLOT_DISTANCE_BYTES
  return decodeSlot(bytes.subarray(at, at + STATE_SLOT_BYTES), slot, file)?.ticket
}

const BETWEEN_SLOTS = new Uint8Array(SLOT_DISTANCE_BYTES - STATE_SLOT_BYTES)

/** Whether a decodable file has two intact slots and zeroed padding. The padding is checked because an update would not repair it. */
export function isStateIntact(bytes: Uint8Array, file: string): boolean {
  for (let slot = 0; slot < 2; slot++) {
    const at = slot * SLOT_DISTANCE_BYTES
    if (decodeSlot(bytes.subarray(at, at + STATE_SLOT_BYTES), slot, file) === undefined) return false
    if (Buffer.compare(bytes.subarray(at + STATE_SLOT_BYTES, at + SLOT_DISTANCE_BYTES), BETWEEN_SLOTS) !== 0)
      return false
  }
  return true
}

/** Whether both slots are equal. In an intact file they differ only if the last update failed or its second write was lost. */
export function areSlotsEqual(bytes: Uint8Array): boolean {
  const second = bytes.subarray(SLOT_DISTANCE_BYTES, SLOT_DISTANCE_BYTES + STATE_SLOT_BYTES)
  return Buffer.compare(bytes.subarray(0, STATE_SLOT_BYTES), second) === 0
}

/** Returns undefined if the slot is damaged. */
function decodeSlot(bytes: Uint8Array, slot: number, file: string): PlacedState | undefined {
  const region = Region.allocate(STATE_SLOT_BYTES)
  region.u8.set(bytes)
  const { u32 } = region
  if (u32[MAGIC_AT >>> 2] !== STATE_MAGIC || u32[CHECK_AT >>> 2] !== checksumSmall(region, 0, CHECK_AT))
    return undefined
  requireKnownState(region, u32[VERSION_AT >>> 2], RESERVED_AT, CHECK_AT, file)
  const offsetFirst = readU64(region, OFFSET_FIRST_AT)
  const sequence = readU64(region, SEQUENCE_AT)
  const producersSince = readU64(region, PRODUCERS_SINCE_AT)
  const epochFenced = readU64(region, EPOCH_FENCED_AT)
  const offsetPurged = readU64(region, OFFSET_PURGED_AT)
  if (offsetFirst > OFFSET_MAX || sequence > OFFSET_MAX || producersSince > offsetFirst) return undefined
  const ticket = readU64(region, TICKET_AT)
  const optional = { ...(offsetPurged > 0 && { offsetPurged }), ...(ticket > 0 && { ticket }) }
  return { offsetFirst, producersSince, epochFenced, ...optional, sequence, slot }
}

function corrupt(file: string): WalrusError {
  return new WalrusError(
    'SEGMENT_CORRUPT',
    `${file} is not a valid state file; restore it from a backup, or remove it: trimmed records that are still stored in a segment then reappear`,
    { file, position: 0 },
  )
}
