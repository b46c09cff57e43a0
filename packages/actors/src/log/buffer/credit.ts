import { PARTITION_FULL_AT, partitionAt } from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { SharedPartition } from '../common/shared-partition.js'

/** Keeps a credit within its word. */
const BYTES_MAX = 2 ** 30

/** Never 0, which means no limit. */
const wordOf = (bytes: number): number => Math.max(Math.min(Math.ceil(bytes), BYTES_MAX), -BYTES_MAX) || -1

/** How many more bytes a process may send to a partition of a buffer. The host sets it, and every producer lowers it. */
export class Credit {
  /** Set for a lane that sends without credit too. */
  mayOverdraw = false
  readonly #memory: SharedMemory
  readonly #slot: number
  readonly #at: number

  constructor(memory: SharedMemory, slot: number) {
    this.#memory = memory
    this.#slot = slot
    this.#at = partitionAt(slot) + PARTITION_FULL_AT
  }

  /** Negative once it is used up. Undefined unless the topic is a buffer. */
  get bytes(): number | undefined {
    return Atomics.load(this.#memory.words, this.#at) || undefined
  }

  set bytes(bytes: number | undefined) {
    Atomics.store(this.#memory.words, this.#at, bytes === undefined ? 0 : wordOf(bytes))
  }

  /** False once the topic is deleted, so that producers go on and learn that. */
  get isUsedUp(): boolean {
    if (Atomics.load(this.#memory.words, this.#at) >= 0) return false
    return !this.mayOverdraw && !new SharedPartition(this.#memory, this.#slot).isDeleted
  }

  charge(bytes: number): void {
    const { words } = this.#memory
    for (let seen = words[this.#at]; seen !== 0;) {
      const before = Atomics.compareExchange(words, this.#at, seen, wordOf(seen - bytes))
      if (before === seen) return
      seen = before
    }
  }
}
