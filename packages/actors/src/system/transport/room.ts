import { LANE_ROOM_TARGET_AT, LANE_WANTS_ROOM_AT } from './layout.js'

// How the sender of a full lane is rung when there is room. The sender stores what it waits for, and looks at the
// head once more. The receiver stores the head, and looks whether the sender waits. So one of the two sees the other.

/** The sender wants to be rung when the head has come to `target`; it looks at the head after that. `at`: of the lane. */
export function wantHead(words: Int32Array, at: number, target: number): void {
  Atomics.store(words, at + LANE_ROOM_TARGET_AT, target)
  Atomics.store(words, at + LANE_WANTS_ROOM_AT, 1)
}

export function wantHeadNoMore(words: Int32Array, at: number): void {
  if (Atomics.load(words, at + LANE_WANTS_ROOM_AT) !== 0) Atomics.store(words, at + LANE_WANTS_ROOM_AT, 0)
}

/** Whether the sender is to be rung for this head, which the receiver has stored. */
export function isHeadWanted(words: Int32Array, at: number, head: number): boolean {
  if (Atomics.load(words, at + LANE_WANTS_ROOM_AT) === 0) return false
  return ((head - Atomics.load(words, at + LANE_ROOM_TARGET_AT)) | 0) >= 0
}
