// Spreads the reads of lagging readers over the followers, to relieve the partition leader.

import type { Timer } from '@walrus-log/core'
import type { Machine } from '../machine.js'
import type { Batches } from '../replication/storage/replica-log.js'

/** How many records a reader must lag before it reads from followers. Followers learn the high watermark slightly later than the leader. */
const BEHIND_RECORDS = 256
/** How many reads a reader makes before it switches replicas. Switching is costly, because the next replica has to seek to the position. */
const READS_IN_TURN = 8
/** Limit on tracked readers. Each is forgotten `EXPECTED_MS` after its last read. */
const READERS_MAX = 16
const EXPECTED_MS = 1000

interface Reader {
  /** The number of reads so far, plus an initial value that selects the first replica. */
  reads: number
  /** The prefetch of the reader's next chunk, if any. */
  ahead?: Promise<Batches | undefined> | undefined
  timer: Timer
}

export interface FollowerRead {
  /** Identifies the partition and the read size. */
  what: string
  offset: number
  end: number
  /** Reads from the follower that `turn` selects, round-robin. Resolves to undefined if that follower cannot serve the read. */
  ask: (turn: number, offset: number) => Promise<Batches | undefined>
}

/** Recognizes a reader when a read starts where an earlier read ended. From the reader's second read on, its next chunk is prefetched. */
export class FollowerReads {
  readonly #machine: Machine
  readonly #readers = new Map<string, Reader>()
  #turn: number

  constructor(machine: Machine) {
    this.#machine = machine
    this.#turn = Math.floor(machine.random() * 1000)
  }

  /** Resolves to undefined if the caller should read from the partition leader. */
  async read({ what, offset, end, ask }: FollowerRead): Promise<Batches | undefined> {
    const known = this.#take(`${what} ${offset}`)
    if (known === undefined && end - offset <= BEHIND_RECORDS) return undefined
    const reads = known?.reads ?? this.#turn++ * READS_IN_TURN
    const batches = await (known?.ahead ?? ask(Math.floor(reads / READS_IN_TURN), offset))
    if (batches === undefined || batches.next >= end) return batches
    const key = `${what} ${batches.next}`
    // If another reader is already tracked at that offset, there is no need to track this one.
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
