// Whether any tell of the system is still to be handled. Every thread can find that out from shared memory, even if others are blocked.
//
// Invariant: an accepted tell lies between the head of a lane and its `LANE_TOLD_AT`, or a thread's `THREAD_TELLS_AT` is odd for it. A
// receiver makes its word odd before it moves the head, and even only after it has published the tells that its handlers have sent.

import type { ActorMemory } from './actor-memory.js'
import {
  HEADER_THREADS_AT,
  LANE_HEAD_AT,
  LANE_RECEIVER_LIFE_AT,
  LANE_TAIL_AT,
  LANE_TOLD_AT,
  laneAt,
  THREAD_TELLS_AT,
  threadAt,
} from './layout.js'

/** Writes the thread's word. */
export function showOpenTells({ words }: ActorMemory, thread: number, areOpen: boolean): void {
  const at = threadAt(thread) + THREAD_TELLS_AT
  if ((words[at] & 1) !== Number(areOpen)) Atomics.store(words, at, words[at] + 1)
}

/** Whether a tell is open in the thread, or on its way there. Without a thread, checks all of them. */
export function hasOpenTells(memory: ActorMemory, only?: number): boolean {
  const all = Array.from({ length: Atomics.load(memory.words, HEADER_THREADS_AT) }, (_, thread) => thread)
  const threads = only === undefined ? all.filter((thread) => memory.isUp(thread)) : [only]
  const wordOf = (thread: number): number => Atomics.load(memory.words, threadAt(thread) + THREAD_TELLS_AT)
  const before = threads.map(wordOf)
  if (before.some((word) => (word & 1) === 1)) return true
  if (threads.some((to) => all.some((from) => holdsTell(memory, from, to)))) return true
  // A tell that has moved during the search has changed its receiver's word.
  return threads.some((thread, index) => wordOf(thread) !== before[index])
}

function holdsTell(memory: ActorMemory, from: number, to: number): boolean {
  const wordOf = (at: number): number => Atomics.load(memory.words, laneAt(from, to) + at)
  if (wordOf(LANE_RECEIVER_LIFE_AT) !== memory.lifeOf(to)) return false
  const head = wordOf(LANE_HEAD_AT)
  return wordOf(LANE_TAIL_AT) !== head && ((wordOf(LANE_TOLD_AT) - head) | 0) > 0
}
