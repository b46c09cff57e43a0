import type { Region } from '@walrus-log/core'
import { WalrusError } from '@walrus-log/core'
import { LANE_LIFE_AT, laneAt } from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import type { BatchesInFlight } from './batches-in-flight.js'
import { postLargeBatch } from './large-batches.js'
import { OWN_MEMORY } from './record-lane.js'

/** Of the arena, for the lanes of new producers and threads. */
const SHARE_LEFT = 0.25
/** A lane's batches here that are not settled: the writer always has one to continue with, and memory that is used again is at hand. */
const BYTES_MAX = 16 * 1024 * 1024

/** Its `receiveMessageOnPort` finds nothing on a `BroadcastChannel`, so a writer cannot receive a batch's own memory. */
const IS_BUN = 'bun' in process.versions

/** Where a lane's batches go that are too large for it. Owned by the lane. */
export class LargeSends {
  readonly #memory: SharedMemory
  readonly #lane: number
  readonly #writer: number
  readonly #inFlight: BatchesInFlight
  /** The last batch that travels in memory of its own. */
  #ownBatch: number | undefined
  /** Those in runs of the arena, the oldest first. */
  readonly #runs: { batch: number; bytes: number }[] = []
  #bytes = 0

  constructor(memory: SharedMemory, lane: number, writer: number, inFlight: BatchesInFlight) {
    this.#memory = memory
    this.#lane = lane
    this.#writer = writer
    this.#inFlight = inFlight
  }

  /** Whether another one may be sent. */
  hasRoom(): boolean {
    if (this.#maySend()) return true
    this.#inFlight.collect()
    return this.#maySend()
  }

  #maySend(): boolean {
    while (this.#runs.length > 0 && !this.#inFlight.isInFlight(this.#runs[0].batch)) {
      this.#bytes -= this.#runs.shift()!.bytes
    }
    if (this.#ownBatch !== undefined && !this.#inFlight.isInFlight(this.#ownBatch)) this.#ownBatch = undefined
    return this.#ownBatch === undefined && this.#bytes < BYTES_MAX
  }

  /** Room for the next batch: a run of the arena, or `OWN_MEMORY` where that would leave little to others. -1 where it has to wait. */
  take(bytes: number): number {
    if (!this.hasRoom()) return -1
    const { chunks } = this.#memory
    const at = IS_BUN || chunks.free() - bytes >= chunks.bytes * SHARE_LEFT ? chunks.take(bytes) : -1
    if (at < 0) return IS_BUN ? this.#waitForArena(bytes) : OWN_MEMORY
    this.#runs.push({ batch: this.#inFlight.published, bytes })
    this.#bytes += bytes
    return at
  }

  #waitForArena(bytes: number): number {
    if (this.#runs.length > 0) return -1
    const message = `the lanes have no room for a batch of ${bytes} bytes, and Bun cannot send it apart; raise laneBytesMax`
    throw new WalrusError('RESOURCE_EXHAUSTED', message)
  }

  /** Hands the batch's own memory to the writer, before its reference is published. */
  post(region: Region): void {
    const number = this.#inFlight.published
    this.#ownBatch = number
    const life = this.#memory.words[laneAt(this.#lane) + LANE_LIFE_AT]
    const memory = region.u8.buffer as unknown as SharedArrayBuffer
    postLargeBatch(this.#memory, this.#writer, { lane: this.#lane, life, number, memory })
  }
}
