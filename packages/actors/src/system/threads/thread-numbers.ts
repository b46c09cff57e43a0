import type { ActorMemory } from '../transport/actor-memory.js'
import { freeRings } from '../transport/lane-rings.js'
import {
  HEADER_THREADS_AT,
  LANE_RECEIVER_LIFE_AT,
  laneAt,
  THREAD_FREE,
  THREAD_LIFE_AT,
  THREAD_STARTING,
  THREAD_STATE_AT,
  THREAD_TAKEN,
  THREADS_MAX,
  threadAt,
} from '../transport/layout.js'

/** Claims a free thread number, or returns -1. Thread-safe, because an attaching thread claims its own. */
export function claimThreadNumber(memory: ActorMemory): number {
  for (let thread = 1; thread < THREADS_MAX; thread++) {
    const stateAt = threadAt(thread) + THREAD_STATE_AT
    if (Atomics.compareExchange(memory.words, stateAt, THREAD_FREE, THREAD_TAKEN) !== THREAD_FREE) continue
    enter(memory, thread)
    return thread
  }
  return -1
}

/** Begins a new incarnation of a thread number. The incarnation must be stored before the state; see `LaneTransport`. */
export function enter(memory: ActorMemory, thread: number): void {
  const { words } = memory
  for (let seen = Atomics.load(words, HEADER_THREADS_AT); seen <= thread;) {
    const found = Atomics.compareExchange(words, HEADER_THREADS_AT, seen, thread + 1)
    seen = found === seen ? thread + 1 : found
  }
  Atomics.add(words, threadAt(thread) + THREAD_LIFE_AT, 1)
  Atomics.store(words, threadAt(thread) + THREAD_STATE_AT, THREAD_STARTING)
}

/** Frees the number and the rings of all lanes to and from it, which must be out of use. */
export function freeThreadNumber(memory: ActorMemory, thread: number): void {
  const { words } = memory
  for (let other = 0; other < words[HEADER_THREADS_AT]; other++) {
    for (const at of [laneAt(thread, other), laneAt(other, thread)]) {
      freeRings(memory, at)
      words[at + LANE_RECEIVER_LIFE_AT] = 0
    }
  }
  Atomics.store(words, threadAt(thread) + THREAD_STATE_AT, THREAD_FREE)
}
