// A disk without a free block has no room for a `.producers` file. Its content is then parked between and after the slots of
// `partition.state`, whose blocks are already allocated: a u32 with the length, and then the bytes.

import { SLOT_DISTANCE_BYTES, STATE_BYTES } from './partition-state.js'

/** A slot shares no sector of 512 bytes with the parked bytes. */
const SKIPPED_BYTES = 512
const PART_BYTES = SLOT_DISTANCE_BYTES - SKIPPED_BYTES
const PARTS_AT = [SKIPPED_BYTES, SLOT_DISTANCE_BYTES + SKIPPED_BYTES]
const LENGTH_BYTES = 4

export const PARKED_BYTES_MAX = 2 * PART_BYTES - LENGTH_BYTES

/** Sync after each part, because a torn write to a larger sector may damage the slot in it. */
export function encodeParked(snapshot: Uint8Array): { position: number; bytes: Uint8Array }[] {
  const all = Buffer.alloc(2 * PART_BYTES)
  all.writeUInt32LE(snapshot.length)
  all.set(snapshot, LENGTH_BYTES)
  return PARTS_AT.map((position, part) => ({
    position,
    bytes: all.subarray(part * PART_BYTES, (part + 1) * PART_BYTES),
  }))
}

/** Returns the unchecked bytes that are parked in a state file, if any. */
export function decodeParked(state: Uint8Array): Uint8Array | undefined {
  if (state.length !== STATE_BYTES) return undefined
  const all = Buffer.concat(PARTS_AT.map((position) => state.subarray(position, position + PART_BYTES)))
  const length = all.readUInt32LE()
  return length === 0 ? undefined : all.subarray(LENGTH_BYTES, LENGTH_BYTES + length)
}
