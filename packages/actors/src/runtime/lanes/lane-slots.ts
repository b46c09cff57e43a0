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
  LANE_LOSSES_AT,
  LANE_OPEN,
  LANE_PARTITION_AT,
  LANE_PRODUCER_ID_AT,
  LANE_PUBLISHED_AT,
  LANE_RING_AT,
  LANE_RING_BYTES_AT,
  LANE_SETTLED_AT,
  LANE_STATE_AT,
  LANE_TURN_AT,
  LANE_WRITER_AT,
  LANES_MAX,
  laneAt,
  READY_WORDS,
  WRITER_DOORBELL_AT,
  WRITER_LANE_GROUPS_AT,
  WRITER_LANES_CHANGED_AT,
  WRITER_READY_AT,
  writerAt,
} from '../memory/layout.js'
import type { SharedMemory } from '../memory/shared-memory.js'
import { setBit } from '../memory/slot-bits.js'
import { writerOfLane, writerOfSlot } from '../memory/writer-word.js'
import { ring } from './doorbell.js'

// Claims and releases lane slots, on the producer's thread. See `docs/internals/memory-model.md`.

/** The two ends of a lane. */
export interface LaneEnds {
  /** The writer that opened the partition. */
  writer: number
  /** The partition's slot. */
  slot: number
  client: number
  producerId: number
}

const KIB = 1024
/**
 * The size of a new ring, depending on how many lanes exist. Rings above 1 MiB overflow the cache that both cores share. Rings below 128
 * KiB slow down the writer, because it gets too few bytes from each lane at a time.
 */
const RING_BYTES_BELOW_LANE = [
  { lane: 32, ringBytes: 1024 * KIB },
  { lane: 96, ringBytes: 512 * KIB },
  { lane: 224, ringBytes: 256 * KIB },
  { lane: 1024, ringBytes: 128 * KIB },
]
/** The smallest ring size. Such a ring and its acknowledgement slots fit in one arena chunk, which allows thousands of lanes. */
const RING_BYTES_MIN = ARENA_CHUNK_BYTES / 2
/** A new ring uses at most 1/128 of the free memory, so that a few large rings cannot exhaust it. */
const LANE_FREE_SHARE = 128

/** Claims one of `lanesMax` lane slots, allocates its ring and notifies the writer. Throws `MAILBOX_FULL`. */
export function claimLaneSlot(memory: SharedMemory, ends: LaneEnds, lanesMax = LANES_MAX): number {
  const { words } = memory
  const lane = claimLane(words, ends.writer, lanesMax)
  if (lane < 0) throw new WalrusError('MAILBOX_FULL', `all ${lanesMax} lanes are taken; close unused producers`)
  const at = laneAt(lane)
  words[at + LANE_WRITER_AT] = ends.writer
  words[at + LANE_PARTITION_AT] = ends.slot
  Atomics.add(words, at + LANE_LIFE_AT, 1)
  const ringBytes = ringBytesOf(lane, memory.chunks.free())
  const acksCount = Math.min(Math.max(ringBytes / 1024, 256), 1024)
  const acksBytes = acksCount * ACK_NUMBERS * 8
  const ringAt = memory.chunks.take(ringBytes + acksBytes)
  if (ringAt < 0) {
    Atomics.store(words, at + LANE_STATE_AT, LANE_FREE)
    throw new WalrusError(
      'MAILBOX_FULL',
      'the memory for lanes is used up; close unused producers, or open the log with a larger laneBytesMax',
    )
  }
  // Positions and counts are not reset, so a thread that still holds a count from the slot's previous use finds nothing to do.
  words[at + LANE_CLIENT_AT] = ends.client
  words[at + LANE_RING_AT] = ringAt
  words[at + LANE_RING_BYTES_AT] = ringBytes
  words[at + LANE_ACKS_AT] = ringAt + ringBytes
  words[at + LANE_ACKS_COUNT_AT] = acksCount
  words[at + LANE_LOSSES_AT] = 0
  const turn = Atomics.load(words, at + LANE_TURN_AT)
  if ((turn & 1) === 1) Atomics.compareExchange(words, at + LANE_TURN_AT, turn, turn + 1)
  memory.doubles[(at + LANE_PRODUCER_ID_AT) >>> 1] = ends.producerId
  Atomics.store(words, at + LANE_STATE_AT, LANE_OPEN)
  notifyChanged(words, lane, writerOfLane(words, lane))
  return lane
}

/** Releases a lane's slot and ring, if all its batches are settled. `writer` is that of `LaneEnds`. */
export function releaseLaneSlot({ words, chunks }: SharedMemory, lane: number, writer: number): void {
  const at = laneAt(lane)
  // If a permanently failed writer left batches behind, the lane stays allocated so that no other lane reuses their bytes.
  if (Atomics.load(words, at + LANE_SETTLED_AT) !== Atomics.load(words, at + LANE_PUBLISHED_AT)) return
  const bytes = words[at + LANE_RING_BYTES_AT] + words[at + LANE_ACKS_COUNT_AT] * ACK_NUMBERS * 8
  const ringAt = words[at + LANE_RING_AT]
  Atomics.store(words, at + LANE_STATE_AT, LANE_CLAIMED)
  notifyChanged(words, lane, writerOfSlot(words, words[at + LANE_PARTITION_AT], writer))
  chunks.give(ringAt, bytes)
  Atomics.store(words, at + LANE_STATE_AT, LANE_FREE)
}

/** Makes the lane's current writer look at it. */
export function callLaneWriter(words: Int32Array, lane: number): void {
  const at = writerAt(writerOfLane(words, lane))
  setBit(words, at + WRITER_READY_AT, lane)
  ring(words, at + WRITER_DOORBELL_AT)
}

/** Tells a writer of open lanes that it has gained by a move, and makes it look at them. */
export function announceLanes(words: Int32Array, lanes: readonly number[]): void {
  for (const lane of lanes) {
    notifyChanged(words, lane, writerOfLane(words, lane))
    callLaneWriter(words, lane)
  }
}

/** Makes a writer's threads reread all lanes that they have ever had. They are not told of lanes that close while a partition is elsewhere. */
export function notifyAllChanged(words: Int32Array, writer: number): void {
  for (let group = 0; group < READY_WORDS; group++)
    if (Atomics.load(words, writerAt(writer) + WRITER_LANE_GROUPS_AT + group) !== 0)
      notifyChanged(words, group * 32, writer)
}

/** Chooses the size of a lane's ring. Lower lane numbers are claimed first, so the number approximates how many lanes exist. */
function ringBytesOf(lane: number, freeBytes: number): number {
  let ringBytes = RING_BYTES_BELOW_LANE.find((row) => lane < row.lane)?.ringBytes ?? RING_BYTES_MIN
  while (ringBytes > RING_BYTES_MIN && ringBytes > freeBytes / LANE_FREE_SHARE) ringBytes /= 2
  return ringBytes
}

/** Makes the writer and its sync thread reread the lane's slot. */
function notifyChanged(words: Int32Array, lane: number, writer: number): void {
  Atomics.add(words, writerAt(writer) + WRITER_LANE_GROUPS_AT + (lane >>> 5), 1)
  Atomics.add(words, writerAt(writer) + WRITER_LANES_CHANGED_AT, 1)
}

/** Prefers a slot that is unused or last belonged to this writer, so that each writer scans few words of ready bits. Falls back to any free slot. */
function claimLane(words: Int32Array, writer: number, lanesMax: number): number {
  for (let lane = 0; lane < lanesMax; lane++) {
    const at = laneAt(lane)
    if (Atomics.load(words, at + LANE_STATE_AT) !== LANE_FREE || !isLaneOf(words, at, writer)) continue
    if (Atomics.compareExchange(words, at + LANE_STATE_AT, LANE_FREE, LANE_CLAIMED) !== LANE_FREE) continue
    // Another thread may have claimed and released the unused slot since the first check.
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
