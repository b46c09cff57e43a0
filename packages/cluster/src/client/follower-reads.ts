// Spreads the reads of lagging readers over the followers, to relieve the partition leader.

import type { Timer } from '@walrus-log/core'
import type { Machine } from '../machine.js'
import type { Batches } from '../replication/storage/replica-log.js'

/** A reader that lags by this many records reads from the followers, which learn the high watermark a moment later. */
const BEHIND_RECORDS = 256
/** It moves to another replica after this many reads. That one has to look for the place. */
const READS_IN_TURN = 8
/** Readers whose next read is expected, and for how long. */
const READERS_MAX = 16
const EXPECTED_MS = 1000

interface Reader {
  /** Counts its reads, from a number that says with which replica it began. */
  reads: number
  /** Its next piece, if that was asked for. */
  ahead?: Promise<Batches | undefined> | undefined
  timer: Timer
}

export interface FollowerRead {
  /** Names the partition, and how much is read at a time. */
  what: string
  offset: number
  end: number
  /** Asks one of the replicas that do not hold the lease: they have their `turn` one after the other. Undefined: that one cannot do it. */
  ask: (turn: number, offset: number) => Promise<Batches | undefined>
}

/** A reader is recognised by continuing where an earlier read ended. From its second read on, its next piece is prefetched. */
export class FollowerReads {
  readonly #machine: Machine
  readonly #readers = new Map<string, Reader>()
  #turn: number

  constructor(machine: Machine) {
    this.#machine = machine
    this.#turn = Math.floor(machine.random() * 1000)
  }

  /** Undefined: the partition leader is to be asked. */
  async read({ what, offset, end, ask }: FollowerRead): Promise<Batches | undefined> {
    const known = this.#take(`${what} ${offset}`)
    if (known === undefined && end - offset <= BEHIND_RECORDS) return undefined
    const reads = known?.reads ?? this.#turn++ * READS_IN_TURN
    const batches = await (known?.ahead ?? ask(Math.floor(reads / READS_IN_TURN), offset))
    if (batches === undefined || batches.next >= end) return batches
    const key = `${what} ${batches.next}`
    // Another reader stands there too.
    if (this.#readers.has(key)) return batches
    if (this.#readers.size === READERS_MAX) this.#take(this.#readers.keys().next().value!)
    const ahead = known && ask(Math.floor((reads + 1) / READS_IN_TURN), batches.next)
    this.#readers.set(key, { reads: reads + 1, ahead, timer: this.#machine.after(EXPECTED_MS, () => this.#take(key)) })
    return batches
  }

  #take(key: string): Reader | undefined {
    const reader = this.#readers.get(key)
    this.#readers.delete(key)
    reader?.timer.cancel()
    return reader
  }
}
