import { WalrusError } from '@walrus-log/core'
import {
  ACK_NUMBERS,
  ARENA_CHUNK_BYTES,
  LANE_ACKS_AT,
  LANE_ACKS_COUNT_AT,
  LANE_CLAIMED,
  LANE_CLIENT_AT,
  LANE_FREE,
  LANE_LIFE_AT,
  LANE_OPEN,
  LANE_PARTITION_AT,
  LANE_PRODUCER_ID_AT,
  LANE_PUBLISHED_AT,
  LANE_RING_AT,
  LANE_RING_BYTES_AT,
  LANE_SETTLED_AT,
  LANE_STATE_AT,
  LANE_WRITER_AT,
  LANES_MAX,
  laneAt,
  WRITER_LANE_GROUPS_AT,
  WRITER_LANES_CHANGED_AT,
  writerAt,
} from '../memory/layout.js'
import type { SharedMemory } from '../memory/shared-memory.js'

// The life of a lane's slot, as its producer's thread begins and ends it: see `docs/internals/memory-model.md`.

/** Who a lane's slot is taken for, and where it leads. */
export interface LaneOwner {
  writer: number
  /** The partition's. */
  slot: number
  client: number
  producerId: number
}

const KIB = 1024
/**
 * Ring sizes by how many lanes there are already. Larger rings than the first ones fall out of the cache that both cores
 * share (4 MiB measured 12 % slower). Of a thousand lanes that are written in turn, each needs a ring that gives the writer
 * some tens of KiB at once: with 32 KiB rings a record cost it twice as much as with 128 KiB.
 */
const RING_BYTES_BELOW_LANE = [
  { lane: 32, ringBytes: 1024 * KIB },
  { lane: 96, ringBytes: 512 * KIB },
  { lane: 224, ringBytes: 256 * KIB },
  { lane: 1024, ringBytes: 128 * KIB },
]
/** With its acknowledgement slots, such a lane takes one chunk of the arena: thousands fit. */
const RING_BYTES_MIN = ARENA_CHUNK_BYTES / 2
/** A new lane's ring is at most this share of what is free, so that many fit where a few would have been large. */
const LANE_FREE_SHARE = 128

/**
 * Takes a lane's slot for the calling thread, with a ring, and has its writer know of it. Throws `MAILBOX_FULL`. `lanesMax`: how
 * many slots there are.
 */
export function takeLaneSlot(memory: SharedMemory, owner: LaneOwner, lanesMax = LANES_MAX): number {
  const { words } = memory
  const lane = claimLane(words, owner.writer, lanesMax)
  if (lane < 0)
    throw new WalrusError('MAILBOX_FULL', `all ${lanesMax} lanes are taken; close producers that are not used`)
  const at = laneAt(lane)
  words[at + LANE_WRITER_AT] = owner.writer
  words[at + LANE_PARTITION_AT] = owner.slot
  Atomics.add(words, at + LANE_LIFE_AT, 1)
  const ringBytes = ringBytesOf(lane, memory.chunks.free())
  const acksCount = Math.min(Math.max(ringBytes / 1024, 256), 1024)
  const acksBytes = acksCount * ACK_NUMBERS * 8
  const ringAt = memory.chunks.take(ringBytes + acksBytes)
  if (ringAt < 0) {
    Atomics.store(words, at + LANE_STATE_AT, LANE_FREE)
    throw new WalrusError(
      'MAILBOX_FULL',
      'the memory for lanes is used up; close producers that are not used, or open the log with a larger laneBytesMax',
    )
  }
  // Positions and counts go on from the slot's former life, in which all was settled: a thread that still holds a count of
  // it finds nothing to do.
  words[at + LANE_CLIENT_AT] = owner.client
  words[at + LANE_RING_AT] = ringAt
  words[at + LANE_RING_BYTES_AT] = ringBytes
  words[at + LANE_ACKS_AT] = ringAt + ringBytes
  words[at + LANE_ACKS_COUNT_AT] = acksCount
  memory.doubles[(at + LANE_PRODUCER_ID_AT) >>> 1] = owner.producerId
  Atomics.store(words, at + LANE_STATE_AT, LANE_OPEN)
  tellChanged(words, lane, owner.writer)
  return lane
}

/** Gives a lane's slot and ring back, if its batches are all settled. */
export function giveLaneSlot({ words, chunks }: SharedMemory, lane: number, writer: number): void {
  const at = laneAt(lane)
  // What a writer that was given up never took keeps its lane, or its bytes would be another lane's.
  if (Atomics.load(words, at + LANE_SETTLED_AT) !== Atomics.load(words, at + LANE_PUBLISHED_AT)) return
  const bytes = words[at + LANE_RING_BYTES_AT] + words[at + LANE_ACKS_COUNT_AT] * ACK_NUMBERS * 8
  const ringAt = words[at + LANE_RING_AT]
  Atomics.store(words, at + LANE_STATE_AT, LANE_CLAIMED)
  tellChanged(words, lane, writer)
  chunks.give(ringAt, bytes)
  Atomics.store(words, at + LANE_STATE_AT, LANE_FREE)
}

/** Lower numbers are taken first, so that a lane's says how many others there are. */
function ringBytesOf(lane: number, freeBytes: number): number {
  let ringBytes = RING_BYTES_BELOW_LANE.find((row) => lane < row.lane)?.ringBytes ?? RING_BYTES_MIN
  while (ringBytes > RING_BYTES_MIN && ringBytes > freeBytes / LANE_FREE_SHARE) ringBytes /= 2
  return ringBytes
}

/** Has the writer and its sync thread look at the lane's slot again. */
function tellChanged(words: Int32Array, lane: number, writer: number): void {
  Atomics.add(words, writerAt(writer) + WRITER_LANE_GROUPS_AT + (lane >>> 5), 1)
  Atomics.add(words, writerAt(writer) + WRITER_LANES_CHANGED_AT, 1)
}

/**
 * Takes a lane's slot: a new one, or one that last led to this writer, so that each writer has few words of ready bits to look at.
 * If there is none, any free one.
 */
function claimLane(words: Int32Array, writer: number, lanesMax: number): number {
  for (let lane = 0; lane < lanesMax; lane++) {
    const at = laneAt(lane)
    if (Atomics.load(words, at + LANE_STATE_AT) !== LANE_FREE || !isLaneOf(words, at, writer)) continue
    if (Atomics.compareExchange(words, at + LANE_STATE_AT, LANE_FREE, LANE_CLAIMED) !== LANE_FREE) continue
    // Another thread may have taken it for the first time, and given it back, since it was looked at.
    if (isLaneOf(words, at, writer)) return lane
    Atomics.store(words, at + LANE_STATE_AT, LANE_FREE)
  }
  for (let lane = 0; lane < lanesMax; lane++)
    if (Atomics.compareExchange(words, laneAt(lane) + LANE_STATE_AT, LANE_FREE, LANE_CLAIMED) === LANE_FREE) return lane
  return -1
}

function isLaneOf(words: Int32Array, at: number, writer: number): boolean {
  return Atomics.load(words, at + LANE_LIFE_AT) === 0 || words[at + LANE_WRITER_AT] === writer
}
