import {
  READY_WORDS,
  WRITER_LANE_GROUPS_AT,
  WRITER_LANES_CHANGED_AT,
  WRITER_READY_AT,
  writerAt,
} from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { setBit } from '../../runtime/memory/slot-bits.js'

/**
 * A writer's ready bits, one per lane. A scan skips the words that none of this writer's lanes has ever used. No wake-up is lost: a sender
 * increments `LANES_CHANGED`, sets its bit, and then checks the doorbell, while the writer announces that it is going to sleep and then
 * scans. So either the writer sees the new lane, or the sender sees that the writer is asleep and rings.
 */
export class ReadyBits {
  readonly #memory: SharedMemory
  readonly #writer: number
  readonly #at: number
  #changedSeen = -1
  #words = 0

  constructor(memory: SharedMemory, writer: number) {
    this.#memory = memory
    this.#writer = writer
    this.#at = writerAt(writer) + WRITER_READY_AT
  }

  get hasAny(): boolean {
    const count = this.#count()
    for (let word = 0; word < count; word++) if (Atomics.load(this.#memory.words, this.#at + word) !== 0) return true
    return false
  }

  /** Clears all set bits, and calls `onLane` for each. */
  take(onLane: (lane: number) => void): boolean {
    const { words } = this.#memory
    const count = this.#count()
    let hasAny = false
    for (let word = 0; word < count; word++) {
      if (Atomics.load(words, this.#at + word) === 0) continue
      for (let bits = Atomics.exchange(words, this.#at + word, 0); bits !== 0; bits &= bits - 1) {
        onLane(word * 32 + 31 - Math.clz32(bits & -bits))
        hasAny = true
      }
    }
    return hasAny
  }

  set(lane: number): void {
    setBit(this.#memory.words, this.#at, lane)
  }

  #count(): number {
    const { words } = this.#memory
    const at = writerAt(this.#writer)
    const changed = Atomics.load(words, at + WRITER_LANES_CHANGED_AT)
    if (changed !== this.#changedSeen) {
      this.#changedSeen = changed
      let last = READY_WORDS - 1
      while (last >= this.#words && Atomics.load(words, at + WRITER_LANE_GROUPS_AT + last) === 0) last--
      this.#words = Math.max(this.#words, last + 1)
    }
    return this.#words
  }
}
