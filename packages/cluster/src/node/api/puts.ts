// Turns the text protocol's `PUT`s for one partition into the batches of an idempotent producer, and retries them.

import { backoffMs, type Timer, WalrusError } from '@walrus-log/core'
import type { Machine } from '../../machine.js'
import type { ClientBatch } from '../../net/calls/node-calls.js'
import { namelessProducer } from '../../replication/producer-ids.js'
import { batchOf } from '../../replication/values.js'

/** Batches that were sent and not answered; further entries wait, and become one larger batch. */
const BATCHES_MAX = 16
/** Beyond these, only full ones are sent: each batch costs all replicas a write and a message, however few entries it has. */
const SMALL_BATCHES_MAX = 2
/** What a batch takes at most, unless an entry alone is longer. */
const BATCH_BYTES = 256 * 1024
/** After that a batch may be lost, and is sent again with all behind it. */
const AGAIN_MS = 1000
/** After a refusal, while the next partition leader takes over. Each time it is twice as long. */
const REST_MS_MIN = 20
/** A batch is given up long before the replicas forget its producer, because they would then store it twice. */
const PATIENCE_MS = 3_600_000

interface Put {
  value: Uint8Array
  /** Aborted when the client stops waiting for the answer. */
  signal: AbortSignal
  resolve: () => void
  reject: (error: Error) => void
}

interface OpenBatch {
  sequenceFirst: number
  puts: Put[]
  /** When it was sent first. */
  sinceMs: number
}

export interface PutsOptions {
  machine: Machine
  /** The call that clients make, of the leader of the newest lease. */
  append: (batch: ClientBatch) => Promise<unknown>
}

/**
 * The entries of one turn form a batch, which is resent until it is answered; the partition leader deduplicates. This producer opens
 * no name, because that uses an offset, which `STATE` would count.
 *
 * A batch is resent without the entries of clients that have gone, but with the same first sequence. If the longer batch was stored,
 * the leader treats the shorter one as a duplicate. If not, the shorter one leaves a gap in the sequences, which the next batch skips
 * once it is the oldest.
 *
 * Invariant: `#open` has the batches that are neither committed nor abandoned, in order; `#timer` runs while there are any.
 */
export class Puts {
  readonly #options: PutsOptions
  readonly #producer: number
  #waiting: Put[] = []
  #waitingBytes = 0
  #open: OpenBatch[] = []
  #sequence = 0
  #isFlushDue = false
  /** Counts how often all was sent again. */
  #round = 0
  /** The partition leader has refused a batch: it is left in peace for a while. */
  #isResting = false
  #rests = 0
  #timer: Timer | undefined

  constructor(options: PutsOptions) {
    this.#options = options
    this.#producer = namelessProducer(options.machine)
  }

  /** Resolves when the entry is committed. */
  put(value: Uint8Array, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ value, signal, resolve, reject })
      this.#waitingBytes += value.length
      this.#flushLater()
    })
  }

  get #isSendable(): boolean {
    if (this.#waiting.length === 0 || this.#isResting) return false
    return this.#open.length < (this.#waitingBytes < BATCH_BYTES ? SMALL_BATCHES_MAX : BATCHES_MAX)
  }

  #flushLater(): void {
    if (this.#isFlushDue || !this.#isSendable) return
    this.#isFlushDue = true
    this.#options.machine.soon(() => {
      this.#isFlushDue = false
      while (this.#isSendable) this.#sendNext()
    })
  }

  #sendNext(): void {
    let count = 1
    for (let bytes = this.#waiting[0].value.length; count < this.#waiting.length; count++) {
      bytes += this.#waiting[count].value.length
      if (bytes > BATCH_BYTES) break
    }
    const taken = this.#waiting.splice(0, count)
    this.#waitingBytes -= bytesOf(taken)
    const puts = awaited(taken)
    if (puts.length === 0) return
    const batch = { sequenceFirst: this.#sequence, puts, sinceMs: this.#options.machine.nowMs() }
    this.#sequence += puts.length
    if (this.#open.push(batch) === 1) this.#againAfter(AGAIN_MS)
    this.#send(batch)
  }

  #send(open: OpenBatch): void {
    const { machine, append } = this.#options
    const { sequenceFirst, puts } = open
    const [producer, round] = [this.#producer, this.#round]
    const batch = batchOf(
      puts.map(({ value }) => ({ value })),
      { producerId: producer, producerEpoch: 0, sequenceFirst, timestampMs: machine.dateMs() },
    )
    append({ batch, isFirst: open === this.#open[0] }).then(
      () => this.#committed(open),
      () => round === this.#round && this.#open.includes(open) && this.#rest(),
    )
  }

  /** All batches before it are committed too, because the partition leader takes them in their order. */
  #committed(batch: OpenBatch): void {
    const committed = this.#open.splice(0, this.#open.indexOf(batch) + 1)
    if (committed.length === 0) return
    for (const { puts } of committed) for (const { resolve } of puts) resolve()
    this.#rests = 0
    this.#isResting &&= this.#open.length > 0
    this.#againAfter(this.#isResting ? REST_MS_MIN : AGAIN_MS)
    this.#flushLater()
  }

  #rest(): void {
    if (this.#isResting) return
    this.#isResting = true
    this.#againAfter(backoffMs(this.#rests++, REST_MS_MIN, AGAIN_MS))
  }

  #againAfter(ms: number): void {
    this.#timer?.cancel()
    this.#timer = this.#open.length === 0 ? undefined : this.#options.machine.after(ms, () => this.#sendAgain())
  }

  /** There is another lease: its partition leader may lack what was sent in the one before. */
  leased(): void {
    this.#rests = 0
    this.#sendAgain()
  }

  #sendAgain(): void {
    const tooOldMs = this.#options.machine.nowMs() - PATIENCE_MS
    this.#round++
    this.#isResting = false
    this.#waiting = awaited(this.#waiting)
    this.#waitingBytes = bytesOf(this.#waiting)
    for (const batch of this.#open) batch.puts = awaited(batch.puts, batch.sinceMs < tooOldMs)
    this.#open = this.#open.filter(({ puts }) => puts.length > 0)
    for (const batch of this.#open) this.#send(batch)
    this.#againAfter(AGAIN_MS)
    this.#flushLater()
  }

  /** What was sent may be there or not; what was not sent is not. */
  close(reason?: Error): void {
    this.#timer?.cancel()
    const closed = new WalrusError('CLOSED', 'this node is closing; try another node')
    const unknown = new WalrusError('UNKNOWN_OUTCOME', 'this node is closing, and the entry may be in the log')
    for (const { reject } of this.#waiting.splice(0)) reject(reason ?? closed)
    for (const { puts } of this.#open.splice(0)) for (const { reject } of puts) reject(reason ?? unknown)
  }
}

const bytesOf = (puts: readonly Put[]): number => puts.reduce((bytes, { value }) => bytes + value.length, 0)

/** The entries that a client still waits for. The others are answered too, for the sake of those who count. */
function awaited(puts: readonly Put[], isTooLate = false): Put[] {
  return puts.filter(({ signal, reject }) => {
    const isGone = signal.aborted || isTooLate
    if (isGone) reject(new WalrusError('UNKNOWN_OUTCOME', 'the client is no longer waiting for the answer'))
    return !isGone
  })
}
