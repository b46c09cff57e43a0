// Limits the part of the arena that one client's fetches from a cluster hold, so that a burst of reads waits instead of failing, and
// leaves room for producers. Only the client's thread may use it.
//
// Invariants: a fetch waits only while `#heldBytes > 0`, so the end of another fetch resumes it; no queue in `#waiting` is empty.

import { WalrusError } from '@walrus-log/core'
import { type ArenaRun, markRun, unmarkRun } from '../../runtime/memory/held-runs.js'
import type { LogClient } from '../client/log-client.js'
import { closedError } from '../common/errors.js'

/** Fetches wait once they hold this share of the memory that is free without them. */
const SHARE = 1 / 4
/** The share for a partition without a running fetch. The difference keeps an unavailable partition from blocking the others. */
const SHARE_FIRST = 1 / 2

interface Waiter {
  bytes: number
  resolve(run: ArenaRun): void
  reject(error: unknown): void
}

const memories = new WeakMap<LogClient, FetchMemory>()

export class FetchMemory {
  readonly #client: LogClient
  /** The number of running fetches, by partition slot. */
  readonly #running = new Map<number, number>()
  /** By partition slot. The partitions take turns. */
  readonly #waiting = new Map<number, Waiter[]>()
  #heldBytes = 0

  static of(client: LogClient): FetchMemory {
    return memories.getOrInsertComputed(client, () => new FetchMemory(client))
  }

  private constructor(client: LogClient) {
    this.#client = client
  }

  /** Whether the partition may call `take`. Otherwise it must `wait`. */
  hasRoom(slot: number, heldShare = this.#heldShare()): boolean {
    return heldShare < (this.#running.has(slot) ? SHARE : SHARE_FIRST)
  }

  /** Exact only from `SHARE` upwards. */
  #heldShare(): number {
    const held = this.#heldBytes
    return held === 0 ? 0 : held / (held + this.#client.memory.chunks.free(held / SHARE - held))
  }

  take(slot: number, bytes: number): ArenaRun {
    const { memory, client } = this.#client
    const at = memory.chunks.take(bytes)
    if (at < 0)
      throw new WalrusError(
        'MAILBOX_FULL',
        'the memory for lanes is used up; close unused producers, and run fewer readers at once',
      )
    markRun(memory.words, client, at, bytes)
    this.#heldBytes += bytes
    this.#running.set(slot, (this.#running.get(slot) ?? 0) + 1)
    return { at, bytes }
  }

  wait(slot: number, bytes: number): Promise<ArenaRun> {
    const queue = this.#waiting.getOrInsert(slot, [])
    return new Promise((resolve, reject) => queue.push({ bytes, resolve, reject }))
  }

  rejectWaiting(slot: number, error: unknown): void {
    for (const { reject } of this.#waiting.get(slot) ?? []) reject(error)
    this.#waiting.delete(slot)
  }

  give(slot: number, { at, bytes }: ArenaRun): void {
    const { words, chunks } = this.#client.memory
    unmarkRun(words, at)
    chunks.give(at, bytes)
    this.#heldBytes -= bytes
    const running = this.#running.get(slot)! - 1
    if (running === 0) this.#running.delete(slot)
    else this.#running.set(slot, running)
    if (this.#waiting.size > 0) this.#resume()
  }

  #resume(): void {
    let heldShare = this.#heldShare()
    // A partition that is moved to the end is visited again.
    for (const [slot, queue] of this.#waiting) {
      if (heldShare >= SHARE_FIRST) return
      if (!this.hasRoom(slot, heldShare)) continue
      const { bytes, resolve, reject } = queue.shift()!
      this.#waiting.delete(slot)
      if (queue.length > 0) this.#waiting.set(slot, queue)
      try {
        if (this.#client.isClosed) throw closedError()
        resolve(this.take(slot, bytes))
      } catch (error) {
        reject(error)
      }
      heldShare = this.#heldShare()
    }
  }
}
