// The word that says which writer has a partition. It is 0 until the partition first moves, and until then the partition belongs to the
// writer that opened it. Only the current writer stores the word. See "A move" in `docs/internals/memory-model.md`.
//
//   bits 0 to 7: the writer plus one    bits 8 to 15: during a move, the next writer plus one    from bit 16: the slot's incarnation

import { LANE_PARTITION_AT, LANE_WRITER_AT, laneAt, PARTITION_WRITER_AT, partitionAt } from './layout.js'

const WRITER_MASK = 0xff
const NEXT_SHIFT = 8
/** A slot's number has its incarnation in the same bits, because `PARTITIONS_OPEN_MAX` is 2 ** 16. */
const INCARNATION_SHIFT = 16

/** Returns 0 if the word has been reused for another partition. */
export function loadWriterWord(words: Int32Array, slot: number): number {
  const word = Atomics.load(words, partitionAt(slot) + PARTITION_WRITER_AT)
  return word >>> INCARNATION_SHIFT === slot >>> INCARNATION_SHIFT ? word : 0
}

/** Without `writer`, returns the partition's lanes to the writer that opened it. */
export function storeWriterWord(words: Int32Array, slot: number, writer = -1, next = -1): void {
  const incarnation = (slot >>> INCARNATION_SHIFT) << INCARNATION_SHIFT
  Atomics.store(words, partitionAt(slot) + PARTITION_WRITER_AT, incarnation | ((next + 1) << NEXT_SHIFT) | (writer + 1))
}

export const writerIn = (word: number, first: number): number =>
  (word & WRITER_MASK) === 0 ? first : (word & WRITER_MASK) - 1

/** Returns -1 unless the partition is about to move. */
export const nextWriterIn = (word: number): number => ((word >>> NEXT_SHIFT) & WRITER_MASK) - 1

/** The partition's current writer, or `first` if it has never moved. */
export const writerOfSlot = (words: Int32Array, slot: number, first: number): number =>
  writerIn(loadWriterWord(words, slot), first)

/** The current writer of an open lane. */
export const writerOfLane = (words: Int32Array, lane: number): number =>
  writerOfSlot(words, words[laneAt(lane) + LANE_PARTITION_AT], words[laneAt(lane) + LANE_WRITER_AT])
