// A subscription's message that carries a key's next records too, so that they share a sync. Pure.
//
// Each record still becomes a message of its own, with its own call, mark and crash count. Only the wait for the disk is left out: a record
// starts once its predecessor is *decided*, which means that it has appended an event, or that its handler has returned. An entity's mark is
// a highest offset, so a record must never start while an earlier one may still fail without an event. Appends are stored in order, and none
// after one that has failed, so a durable event proves that all earlier decisions are durable too.
//
// A shard of 0.9.0 handles only the first record, and answers nothing. So this needs no recorded feature.
//
// Invariants: `#started <= #parts.length`; every part before the last started one is decided; `finish` is called once, with `#open === 0`.

import { assert } from '@walrus-log/core'
import type { EntityMessage, SeriesAnswer, SeriesOwner } from './routing/messages.js'

/** No record starts later than this. Slow handlers gain nothing from sharing a sync, and the partition's other events wait with theirs. */
const SERIES_MS_MAX = 250

/** The entity, as seen by a series. */
export interface SeriesPort {
  nowMs(): number
  /** Calls `step` once the running handler has yielded. */
  soon(step: () => void): void
  /** Whether the shard still starts new work. */
  isServing(): boolean
  take(part: EntityMessage): void
  /** Whether the record, or a later one, has a durable event. */
  isStored(part: EntityMessage): boolean
  finish(answer: SeriesAnswer): void
}

export class RecordSeries implements SeriesOwner {
  readonly #parts: readonly EntityMessage[]
  readonly #port: SeriesPort
  readonly #endMs: number
  readonly #failed = new Set<EntityMessage>()
  #started = 0
  /** The parts without an outcome, and the start that is due. */
  #open = 0
  /** The last started part, until it is decided. */
  #undecided: EntityMessage | undefined
  #isStopped = false

  constructor(parts: readonly EntityMessage[], port: SeriesPort) {
    this.#parts = parts
    this.#port = port
    this.#endMs = port.nowMs() + SERIES_MS_MAX
    for (const part of parts) part.series = this
  }

  /** Starts the next record. The owner calls it for the first. */
  start(): void {
    const part = this.#parts[this.#started++]
    this.#undecided = part
    this.#open++
    this.#port.take(part)
  }

  /** Starts no more records. */
  stop(): void {
    this.#isStopped = true
  }

  onDecided(part: EntityMessage): boolean {
    if (part !== this.#undecided) return false
    this.#undecided = undefined
    if (this.#started === this.#parts.length) return false
    this.#open++
    this.#port.soon(this.#proceed)
    return true
  }

  onEnded(part: EntityMessage, hasFailed: boolean): void {
    if (hasFailed) this.#failed.add(part)
    else this.onDecided(part)
    this.#release()
  }

  readonly #proceed = (): void => {
    const port = this.#port
    if (!this.#isStopped && this.#failed.size === 0 && port.isServing() && port.nowMs() < this.#endMs) this.start()
    this.#release()
  }

  #release(): void {
    assert(this.#open > 0, 'each part ends once')
    if (--this.#open > 0) return
    // One record's failure may restart the entity, and so fail the others, although their events are stored.
    const unhandled = this.#parts.findIndex((part) => this.#failed.has(part) && !this.#port.isStored(part))
    this.#port.finish(unhandled < 0 ? { handled: this.#started } : { handled: unhandled, hasFailed: true })
  }
}
