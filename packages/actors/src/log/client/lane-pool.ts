// Takes lanes back from a thread's idle producers, so that a producer that is never closed holds no memory for ever. A producer that is
// used again opens new lanes. Only the client's thread may use this class.

import { type PoolGauge, type Timer, WalrusError } from '@walrus-log/core'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { after } from '../../runtime/timers.js'
import { laneUses } from '../lanes/lane-table.js'
import { poolsOf } from '../stats/pools.js'
import type { TopicPlace } from './place.js'

/** A producer that the application has created. */
export interface PooledProducer {
  readonly topic: TopicPlace
  laneCount(): number
  /** Releases the lanes without records in flight. With `isUnusedOnly`, keeps those that were used since the last such call. */
  releaseIdle(isUnusedOnly: boolean): void
}

/** A lane that is not used for one whole interval is released. */
const SWEEP_MS = 30_000
/** With less free memory than this, all idle lanes are released. It is reached before the pool's warning. */
const SCARCE_RATIO = 1 / 4
/** A sweep visits every holder, so it waits until this share of their number of lanes has been opened. */
const OPENED_RATIO = 1 / 16
/** The memory that is kept for the log's own services, and for topics with fewer than `SHARE_LANES` lanes in this thread. */
const RESERVE_RATIO = 1 / 16
const SHARE_LANES = 64

export class LanePool {
  readonly #memory: SharedMemory
  readonly #client: number
  readonly #producers = new Set<PooledProducer>()
  readonly #gauge: PoolGauge
  #openedSinceSweep = 0
  #timer: Timer | undefined

  constructor(memory: SharedMemory, client: number) {
    this.#memory = memory
    this.#client = client
    const { chunks } = memory
    this.#gauge = poolsOf(memory).add({
      name: 'lane_memory',
      what: 'bytes of memory for lanes',
      max: chunks.bytes,
      used: () => chunks.bytes - chunks.free(),
      users: () => this.#users(),
      remedy: 'use fewer producers at once, or open the log with a larger laneBytesMax',
    })
  }

  add(producer: PooledProducer): void {
    this.#producers.add(producer)
    this.#timer ??= after(SWEEP_MS, this.#sweepLater)
  }

  delete(producer: PooledProducer): void {
    this.#producers.delete(producer)
  }

  /** Call this before opening a lane. Throws `MAILBOX_FULL` if an application's `topic` would use the reserve. */
  makeRoom(topic: string | undefined): void {
    const { chunks } = this.#memory
    this.#openedSinceSweep++
    const free = chunks.free()
    if (free > chunks.bytes * SCARCE_RATIO) return
    const reserve = chunks.bytes * RESERVE_RATIO
    if (free <= reserve || this.#openedSinceSweep >= this.#producers.size * OPENED_RATIO) this.#sweep(false)
    this.#gauge.check()
    if (topic === undefined || chunks.free() > reserve) return
    let lanes = 0
    for (const producer of this.#producers) if (producer.topic.config.name === topic) lanes += producer.laneCount()
    if (lanes < SHARE_LANES) return
    throw new WalrusError(
      'MAILBOX_FULL',
      `the memory for lanes is used up, and topic '${topic}' has records in flight in ${lanes} of them; each producer needs one for each partition that it writes to, so await earlier appends first, or open the log with a larger laneBytesMax`,
    )
  }

  #sweep(isUnusedOnly: boolean): void {
    this.#openedSinceSweep = 0
    for (const producer of this.#producers) producer.releaseIdle(isUnusedOnly)
  }

  readonly #sweepLater = (): void => {
    if (this.#memory.isOpen) this.#sweep(true)
    this.#timer = this.#producers.size > 0 && this.#memory.isOpen ? after(SWEEP_MS, this.#sweepLater) : undefined
  };

  *#users(): Iterable<[string, number]> {
    const topics = new Map<number, string>()
    for (const topic of new Set(Array.from(this.#producers, (producer) => producer.topic)))
      for (const { slot } of topic.partitions) topics.set(slot, `topic '${topic.config.name}'`)
    for (const { client, slot, bytes } of laneUses(this.#memory)) {
      const other = client === this.#client ? 'entities, groups and other services' : 'another thread'
      yield [topics.get(slot) ?? other, bytes]
    }
  }

  close(): void {
    this.#timer?.cancel()
    this.#producers.clear()
    this.#gauge.remove()
  }
}
