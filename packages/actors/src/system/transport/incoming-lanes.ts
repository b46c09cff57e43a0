import type { ActorMemory } from './actor-memory.js'
import { InLane, type LaneSink } from './in-lane.js'
import { HEADER_THREADS_AT, THREAD_READY_AT, THREAD_ROOM_AT, threadAt } from './layout.js'
import type { RefCodec } from './sendable.js'

/** Bytes that one lane is drained of before the next one's turn. */
const LANE_SHARE_BYTES = 32 * 1024

/** The receiving half of a thread's transport: the lanes that lead to it, and the bits by which others show what is there. */
export class IncomingLanes {
  readonly #memory: ActorMemory
  readonly #thread: number
  readonly #life: number
  readonly #sink: LaneSink
  readonly #refs: RefCodec
  readonly #onRoom: (from: number) => void
  readonly #lanes: (InLane | undefined)[] = []
  /** The last life of each number whose lanes this thread has let go of. */
  readonly #forgottenLives: number[] = []
  /** Bits of lanes that were left before they were empty, as `THREAD_READY_AT` has them. */
  readonly #left = new Int32Array(8)

  /** `onRoom`: that thread has taken something, for which this one has waited. */
  constructor(
    memory: ActorMemory,
    thread: number,
    life: number,
    sink: LaneSink,
    refs: RefCodec,
    onRoom: (from: number) => void,
  ) {
    this.#memory = memory
    this.#thread = thread
    this.#life = life
    this.#sink = sink
    this.#refs = refs
    this.#onRoom = onRoom
  }

  /** Whether `receive` would find something. */
  hasWork(): boolean {
    const { words } = this.#memory
    const at = threadAt(this.#thread)
    for (let word = (words[HEADER_THREADS_AT] - 1) >>> 5; word >= 0; word--) {
      if (this.#left[word] !== 0) return true
      if (Atomics.load(words, at + THREAD_READY_AT + word) !== 0) return true
      if (Atomics.load(words, at + THREAD_ROOM_AT + word) !== 0) return true
    }
    return false
  }

  /** Hands over a share of what is in each lane. Returns whether there is more. */
  receive(): boolean {
    const { words } = this.#memory
    const at = threadAt(this.#thread)
    let hasMore = false
    for (let word = (words[HEADER_THREADS_AT] - 1) >>> 5; word >= 0; word--) {
      let rooms = this.#takeBits(at + THREAD_ROOM_AT + word)
      for (; rooms !== 0; rooms &= rooms - 1) this.#onRoom(word * 32 + 31 - Math.clz32(rooms & -rooms))
      let lanes = this.#takeBits(at + THREAD_READY_AT + word) | this.#left[word]
      this.#left[word] = 0
      for (; lanes !== 0; lanes &= lanes - 1) {
        const bit = lanes & -lanes
        const from = word * 32 + 31 - Math.clz32(bit)
        if (this.#lane(from)?.receive(LANE_SHARE_BYTES)) {
          this.#left[word] |= bit
          hasMore = true
        }
      }
    }
    return hasMore
  }

  /** An actor has begun with a message of that thread. */
  begun(from: number, receipt: number): void {
    this.#lanes[from]?.begun(receipt)
  }

  /** A thread has ended: what it sent is handed over. */
  endSender(thread: number, life: number): void {
    this.#lane(thread)?.endSender(life)
    // What is left of the lane may be a successor's.
    this.#left[thread >>> 5] |= 1 << (thread & 31)
  }

  /** The lane of a thread that has ended for good is read no more. */
  forget(thread: number): void {
    this.#forgottenLives[thread] = this.#memory.lifeOf(thread)
    this.#lanes[thread] = undefined
    this.#left[thread >>> 5] &= ~(1 << (thread & 31))
  }

  #takeBits(at: number): number {
    const { words } = this.#memory
    return Atomics.load(words, at) === 0 ? 0 : Atomics.exchange(words, at, 0)
  }

  #lane(from: number): InLane | undefined {
    const known = this.#lanes[from]
    if (known !== undefined) return known
    // A bit that was taken, or set, before that life was forgotten. Its lane's memory is another one's from then on.
    if (this.#forgottenLives[from] === this.#memory.lifeOf(from)) return undefined
    const lane = InLane.open(this.#memory, from, this.#thread, this.#life, this.#sink, this.#refs)
    this.#lanes[from] = lane
    return lane
  }
}
