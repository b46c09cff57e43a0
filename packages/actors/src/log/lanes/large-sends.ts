import type { Region } from '@walrus-log/core'
import { WalrusError } from '@walrus-log/core'
import { markRun, unmarkRun } from '../../runtime/memory/held-runs.js'
import { LANE_CLIENT_AT, LANE_LIFE_AT, LANE_PARTITION_AT, laneAt } from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { loadWriterWord, nextWriterIn, writerIn } from '../../runtime/memory/writer-word.js'
import type { BatchesInFlight } from './batches-in-flight.js'
import { postLargeBatch } from './large-batches.js'
import { OWN_MEMORY } from './record-lane.js'

/** The fraction of the arena that is kept free for the lanes of new producers and threads. */
const ARENA_FREE_FRACTION = 0.25
/** The limit on the total size of a lane's unsettled large batches: enough to keep the writer busy, but small enough to stay in the CPU cache. */
const BYTES_MAX = 16 * 1024 * 1024

/** Bun's `receiveMessageOnPort` returns nothing for a `BroadcastChannel`, so on Bun a batch cannot be sent in its own buffer. */
const IS_BUN = 'bun' in process.versions

/** Allocates memory for batches that are too large for their lane. Owned by the lane. */
export class LargeSends {
  readonly #memory: SharedMemory
  readonly #lane: number
  readonly #writer: number
  readonly #inFlight: BatchesInFlight
  /** The number of the last batch that was sent in its own buffer. */
  #ownBatch: number | undefined
  /** The batches that are stored in runs of the arena, oldest first. */
  readonly #runs: { batch: number; bytes: number }[] = []
  #bytes = 0

  constructor(memory: SharedMemory, lane: number, writer: number, inFlight: BatchesInFlight) {
    this.#memory = memory
    this.#lane = lane
    this.#writer = writer
    this.#inFlight = inFlight
  }

  /** Whether another large batch may be sent. */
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

  /**
   * Allocates a run of the arena for the next batch, and returns its position. Returns `OWN_MEMORY` if the arena is too full, or -1 if the
   * batch must wait.
   */
  take(bytes: number): number {
    if (!this.hasRoom()) return -1
    const { chunks, words } = this.#memory
    const at = IS_BUN || chunks.free() - bytes >= chunks.bytes * ARENA_FREE_FRACTION ? chunks.take(bytes) : -1
    if (at < 0) return IS_BUN ? this.#waitForArena(bytes) : OWN_MEMORY
    markRun(words, words[laneAt(this.#lane) + LANE_CLIENT_AT], at, bytes)
    this.#runs.push({ batch: this.#inFlight.published, bytes })
    this.#bytes += bytes
    return at
  }

  #waitForArena(bytes: number): number {
    if (this.#runs.length > 0) return -1
    const message = `the lanes have no room for a batch of ${bytes} bytes, and Bun cannot send it in a separate buffer; raise laneBytesMax`
    throw new WalrusError('RESOURCE_EXHAUSTED', message)
  }

  /** Passes the batch's run, or its own buffer, to the writer. `at` is the result of `take`. Call it before publishing the reference. */
  handOver(region: Region, at: number): void {
    if (at === OWN_MEMORY) this.#post(region)
    else unmarkRun(this.#memory.words, at)
  }

  #post(region: Region): void {
    const number = this.#inFlight.published
    this.#ownBatch = number
    const { words } = this.#memory
    const life = words[laneAt(this.#lane) + LANE_LIFE_AT]
    const slot = words[laneAt(this.#lane) + LANE_PARTITION_AT]
    const memory = region.u8.buffer as unknown as SharedArrayBuffer
    const batch = { lane: this.#lane, life, number, memory }
    // A writer passes on the batches that were posted before it began a move. Later ones must also go to the next writer.
    let word: number
    do {
      word = loadWriterWord(words, slot)
      postLargeBatch(this.#memory, writerIn(word, this.#writer), batch)
      if (nextWriterIn(word) >= 0) postLargeBatch(this.#memory, nextWriterIn(word), batch)
    } while (loadWriterWord(words, slot) !== word)
  }
}
