import type { LanePlace } from '../../runtime/lanes/layout.js'
import { ARENA_CHUNK_BYTES } from '../../runtime/memory/layout.js'
import type { ActorMemory } from './actor-memory.js'
import { LANE_HEAD_AT, LANE_MOVED_AT, LANE_OLD_RING_AT, LANE_RING_AT, LANE_TAIL_AT } from './layout.js'
import { noRoom } from './mailbox-backpressure.js'

// A lane begins with a small ring, and gets a larger one if it keeps filling. Its positions go on: the last entry in
// the old ring says that all later ones are in the new ring. Only the sender writes here. The receiver finds the ring
// that has its head.

export const RING_BYTES_FIRST = 64 * 1024
/** What a core keeps close to itself of two lanes. */
export const RING_BYTES_MAX = 256 * 1024
const GROWTH = 4

function placeOf(at: number, ring: number): LanePlace {
  return { ringAt: ringAtOf(ring), ringBytes: ringBytesOf(ring), tailAt: at + LANE_TAIL_AT, headAt: at + LANE_HEAD_AT }
}

// A ring in one word, so that no thread sees the position of one and the size of another: its first chunk of the arena, and
// the power of two that is its size. 0: none.
const SIZE_SHIFT = 16
const ringAtOf = (ring: number): number => (ring & ((1 << SIZE_SHIFT) - 1)) * ARENA_CHUNK_BYTES
const ringBytesOf = (ring: number): number => 2 ** (ring >>> SIZE_SHIFT)

/** A new ring, or 0 where the arena has none. */
function takeRing({ chunks }: ActorMemory, bytes: number): number {
  const ringAt = chunks.take(bytes)
  return ringAt < 0 ? 0 : (Math.log2(bytes) << SIZE_SHIFT) | (ringAt / ARENA_CHUNK_BYTES)
}

function giveRing({ chunks }: ActorMemory, ring: number): void {
  chunks.give(ringAtOf(ring), ringBytesOf(ring))
}

/** Where the sender writes. Gives the lane its first ring where it has none. */
export function writingPlace(memory: ActorMemory, at: number): LanePlace {
  const { words } = memory
  if (words[at + LANE_RING_AT] === 0) {
    const ring = takeRing(memory, RING_BYTES_FIRST)
    if (ring === 0) throw noRoom('another lane')
    Atomics.store(words, at + LANE_RING_AT, ring)
  }
  return placeOf(at, words[at + LANE_RING_AT])
}

/**
 * Where the next entry is that the receiver has not taken. It may be looked for while the sender moves on: the present ring
 * is loaded first, so that where it is the new one, the old one is seen too.
 */
export function readingPlace({ words }: ActorMemory, at: number): LanePlace {
  for (;;) {
    const ring = Atomics.load(words, at + LANE_RING_AT)
    const old = Atomics.load(words, at + LANE_OLD_RING_AT)
    if (old !== 0 && isBeforeMove(words, at)) return placeOf(at, old)
    // Where it has changed meanwhile, a sender has moved on, or its successor has come back.
    if (Atomics.load(words, at + LANE_RING_AT) === ring) return placeOf(at, ring)
  }
}

/** A sender that died as it was about to move has not said so in the lane: its successor stays in the old ring. */
export function undoMove(memory: ActorMemory, at: number): void {
  const { words } = memory
  const old = words[at + LANE_OLD_RING_AT]
  if (old === 0 || ((Atomics.load(words, at + LANE_TAIL_AT) - words[at + LANE_MOVED_AT]) | 0) >= 0) return
  const ring = words[at + LANE_RING_AT]
  Atomics.store(words, at + LANE_RING_AT, old)
  Atomics.store(words, at + LANE_OLD_RING_AT, 0)
  if (ring !== old) giveRing(memory, ring)
}

/** The place that an entry names from which on the lane lies in another ring. */
export function movedPlace(at: number, ring: number): LanePlace {
  return placeOf(at, ring)
}

function isBeforeMove(words: Int32Array, at: number): boolean {
  return ((Atomics.load(words, at + LANE_HEAD_AT) - words[at + LANE_MOVED_AT]) | 0) < 0
}

/** A larger ring for the lane, or 0 where there is none, or the receiver is still in the one of before. */
export function takeLargerRing(memory: ActorMemory, at: number): number {
  const bytes = ringBytesOf(memory.words[at + LANE_RING_AT]) * GROWTH
  return bytes > RING_BYTES_MAX || !giveBackOldRing(memory, at) ? 0 : takeRing(memory, bytes)
}

/** Entries behind `position`, which is about to be published, lie in the larger ring. */
export function moveRing({ words }: ActorMemory, at: number, ring: number, position: number): LanePlace {
  words[at + LANE_MOVED_AT] = position
  Atomics.store(words, at + LANE_OLD_RING_AT, words[at + LANE_RING_AT])
  Atomics.store(words, at + LANE_RING_AT, ring)
  return placeOf(at, ring)
}

/** Returns false where the receiver may still be in it. */
export function giveBackOldRing(memory: ActorMemory, at: number, isAlways = false): boolean {
  const { words } = memory
  const ring = words[at + LANE_OLD_RING_AT]
  if (ring === 0) return true
  if (!isAlways && isBeforeMove(words, at)) return false
  Atomics.store(words, at + LANE_OLD_RING_AT, 0)
  giveRing(memory, ring)
  return true
}

/** Gives back all rings of a lane that is no longer in use. */
export function giveBackRings(memory: ActorMemory, at: number): void {
  giveBackOldRing(memory, at, true)
  const ring = memory.words[at + LANE_RING_AT]
  if (ring === 0) return
  memory.words[at + LANE_RING_AT] = 0
  giveRing(memory, ring)
}
