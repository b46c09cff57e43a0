import { LANE_LOSSES_AT, LANE_TURN_AT, laneAt } from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import type { LargeBatches } from '../lanes/large-batches.js'
import { WriterLane } from '../lanes/writer-lane.js'

/**
 * The receiving end of a lane to a remote partition, for one turn. The forwarding thread serves the lane in even turns. In odd turns the main
 * thread has borrowed it, and sends its own batches directly.
 *
 * Invariant: an odd turn begins only while all batches are settled, and before the next is published. So a thread that sees a batch, and then
 * finds its turn unchanged, is the only one to serve that batch.
 */
export class RemoteLane extends WriterLane {
  readonly turn: number
  readonly #words: Int32Array

  /** `turn` must have been read before this call. */
  private constructor(memory: SharedMemory, lane: number, largeBatches: LargeBatches, turn: number) {
    super(memory, lane, largeBatches)
    this.turn = turn
    this.#words = memory.words
  }

  /** For the forwarding thread. Returns undefined if the lane is borrowed or closed. Its ready bit is set again when that changes. */
  static open(memory: SharedMemory, lane: number, largeBatches: LargeBatches): RemoteLane | undefined {
    const turn = Atomics.load(memory.words, laneAt(lane) + LANE_TURN_AT)
    if ((turn & 1) === 1) return undefined
    const opened = new RemoteLane(memory, lane, largeBatches, turn)
    return opened.isConsistent ? opened : undefined
  }

  /** For the lane's producer, which must take no large batch from it. */
  static borrow(memory: SharedMemory, lane: number): RemoteLane {
    const turn = (Atomics.add(memory.words, laneAt(lane) + LANE_TURN_AT, 1) + 1) | 0
    return new RemoteLane(memory, lane, undefined as never, turn)
  }

  /** Ends an odd turn. Returns false if it has already ended. */
  static endTurn({ words }: SharedMemory, lane: number, turn: number): boolean {
    return Atomics.compareExchange(words, laneAt(lane) + LANE_TURN_AT, turn, turn + 1) === turn
  }

  override get isAlive(): boolean {
    return super.isAlive && Atomics.load(this.#words, laneAt(this.lane) + LANE_TURN_AT) === this.turn
  }
}

/** The count of losses on which a lane's batches depend, or -1 if they survive a loss. */
export const assumedLosses = ({ words }: SharedMemory, lane: number): number => words[laneAt(lane) + LANE_LOSSES_AT] - 1
