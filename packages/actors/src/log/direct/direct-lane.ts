import { assert, batchLength, stampBatch } from '@walrus-log/core'
import { LaneReader } from '../../runtime/lanes/lane-reader.js'
import { AtomicWords } from '../../runtime/lanes/layout.js'
import { HEADER_END_MARKS_AT } from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { UNSTAMPED } from '../forward/forwarded-lane.js'
import { type MarkedBatch, settled, whenSettled } from '../forward/marked-appends.js'
import type { ReturnedLane } from '../forward/messages.js'
import { RemoteLane } from '../forward/remote-lane.js'
import { RECORD_FRAMING } from '../lanes/record-lane.js'
import { lanePlace } from '../lanes/writer-lane.js'
import type { DirectPartition } from './direct-partition.js'

export interface DirectBatch extends MarkedBatch {
  readonly lane: DirectLane
  outcome: number | undefined
  /** Whether the owner has said that it has not stored the batch. */
  isUntaken: boolean
}

/**
 * A lane that the main thread has borrowed from the forwarding thread. Each batch is sent once. Whatever needs a second attempt or a timeout
 * is left to the forwarding thread.
 *
 * Invariant: `#sent` holds the batches between the lane's head and `#ahead`; between calls, the first of them has no outcome.
 */
export class DirectLane {
  readonly lane: RemoteLane
  readonly partition: DirectPartition
  /** The partition's count of losses, to which the owner's answers apply. */
  readonly losses: number
  /** Once this is set, no further batch is sent, and the lane is returned when `unanswered` is 0. */
  isLeaving = false
  unanswered = 0
  readonly #memory: SharedMemory
  readonly #ahead: LaneReader
  readonly #sent: DirectBatch[] = []

  /** All of the lane's batches must be settled. */
  constructor(memory: SharedMemory, id: number, partition: DirectPartition, losses: number) {
    this.#memory = memory
    this.lane = RemoteLane.borrow(memory, id)
    this.partition = partition
    this.losses = losses
    this.#ahead = new LaneReader(
      memory.arena,
      new AtomicWords(memory.words),
      lanePlace(memory.words, id),
      RECORD_FRAMING,
    )
  }

  /** Passes each new batch to `send`, which must copy its bytes. */
  send(send: (batch: DirectBatch, bytes: Uint8Array, isFirst: boolean) => void): void {
    assert(!this.isLeaving, 'a lane that is leaving may hold a large batch')
    const { arena, words } = this.#memory
    const mark = Atomics.load(words, HEADER_END_MARKS_AT)
    this.#ahead.refresh()
    for (let at = this.#ahead.next(); at >= 0; at = this.#ahead.next()) {
      const batch = { lane: this, mark, outcome: undefined, isUntaken: false, onSettled: undefined }
      stampBatch(arena, at, UNSTAMPED)
      this.unanswered++
      send(batch, arena.view(at, batchLength(arena, at)), this.#sent.push(batch) === 1)
    }
  }

  settle(batch: DirectBatch, outcome: number): void {
    const { lane } = this
    this.unanswered--
    batch.outcome = outcome
    if (outcome >= 0 && Number.isInteger(outcome)) this.partition.noteStored(batch.mark, outcome, this.losses)
    if (batch !== this.#sent[0]) return
    lane.poll()
    for (let first = this.#sent[0]; first?.outcome !== undefined; first = this.#sent[0]) {
      lane.reader.next()
      lane.setOutcome(first.outcome)
      settled(this.#sent.shift()!)
    }
    lane.release()
    lane.settleAll()
  }

  fail(batch: DirectBatch, isUntaken: boolean): void {
    this.unanswered--
    batch.isUntaken = isUntaken
    this.isLeaving = true
  }

  /** Like `ForwardedLane.whenSettled`. Also resolves when the lane is returned. */
  whenSettled(mark: number): Promise<void> | undefined {
    return whenSettled(this.#sent, mark)
  }

  /** Whether a batch that was sent is not settled. */
  get hasDoubts(): boolean {
    return this.#sent.length > 0
  }

  /** Stops serving the lane, and returns what the forwarding thread needs to continue. */
  leave(): ReturnedLane {
    const doubts = this.#sent.map(({ isUntaken, mark }) => ({ attempts: isUntaken ? 0 : 1, mark }))
    for (const batch of this.#sent.splice(0)) settled(batch)
    return { lane: this.lane.lane, turn: this.lane.turn, doubts }
  }
}
