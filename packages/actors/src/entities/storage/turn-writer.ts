import { queueMicrotask, setImmediate } from '../../runtime/timers.js'
import { toError } from '../../system/kernel/errors.js'
import type { LogPartition, NewRecords, SoleWriter } from './entity-log.js'
import { OwnOffsets } from './own-offsets.js'

/** Called with the last record's sequence once all records are durable, or with an error if they may not have been stored. */
export type OnAppended<Records = NewRecords> = (outcome: number | Error, records: Records) => void

/** This many appends are sent before the turn ends, so that the disk can start working. */
const BATCH_MAX = 256
/** Across processes, each batch also costs messages and wakes more threads. On three nodes, batches of 1,024 overlap too little. */
export const FORWARDED_BATCH_MAX = 512

/**
 * Batches the appends of one turn, so that they share one promise. Callbacks run in append order, and together for each acknowledgement.
 *
 * Invariant: once `#failure` is set, every append fails with it, even one that the log has acknowledged.
 */
export class TurnWriter {
  readonly #writer: SoleWriter
  readonly #offsets: OwnOffsets
  readonly #onFailure: (error: Error) => void
  readonly #batchMax: number
  #records: NewRecords[] = []
  #callbacks: OnAppended[] = []
  #sequenceNext: number
  #last = Promise.resolve()
  #failure: Error | undefined
  #gate = Promise.resolve()
  /** The number of batches that are held back by `holdUntil`, plus one for each `gate` that is still pending. */
  #gated = 0
  /** Set by `expectMore`, until the next turn. */
  #expectsMore = false

  /** `offsetEnd`: the end of the partition after `writer` acquired it. `onFailure` is called once, before any append's callback gets the error. */
  constructor(
    partition: LogPartition,
    writer: SoleWriter,
    offsetEnd: number,
    onFailure: (error: Error) => void,
    batchMax = BATCH_MAX,
  ) {
    this.#writer = writer
    this.#offsets = new OwnOffsets(partition, writer, offsetEnd)
    this.#sequenceNext = writer.sequenceFirst
    this.#onFailure = onFailure
    this.#batchMax = batchMax
  }

  /** `sequence` must have been passed to an append's callback. */
  offsetOf(sequence: number): number {
    return this.#offsets.offsetOf(sequence)
  }

  append<Records extends NewRecords>(records: Records, done: OnAppended<Records>): void {
    if (this.#records.length === 0) queueMicrotask(this.#sendUnlessMore)
    this.#records.push(records)
    this.#callbacks.push(done as OnAppended)
    if (this.#records.length >= this.#batchMax) this.#send()
  }

  /**
   * Call after an `append` that another will follow at once. The batch then stays open for as long as each turn of the event loop repeats
   * this call, because the kernel yields every millisecond, and each part would get a sync of its own.
   */
  expectMore(): void {
    this.#expectsMore = true
  }

  readonly #sendUnlessMore = (): void => {
    if (!this.#expectsMore || this.#records.length === 0) return this.#send()
    this.#expectsMore = false
    setImmediate(this.#sendUnlessMore)
  }

  /** Later appends reach the log only after `gate` resolves, and fail if it rejects. */
  holdUntil(gate: Promise<void>): void {
    this.#gate = this.#gate.then(() => gate)
    this.#gated++
    gate.catch(ignore)
    this.#gate.then(() => this.#gated--, ignore)
  }

  appendAndWait(records: NewRecords): Promise<void> {
    return new Promise((resolve, reject) =>
      this.append(records, (outcome) => (typeof outcome === 'number' ? resolve() : reject(outcome))),
    )
  }

  /** Resolves when the callbacks of all earlier appends have run. */
  async settled(): Promise<void> {
    this.#send()
    await this.#last
  }

  async close(): Promise<void> {
    await this.settled()
    await this.#writer.close()
  }

  #pass(records: NewRecords[]): Promise<number | undefined> {
    if (this.#gated === 0) return this.#writer.append(records)
    this.#gated++
    return this.#gate.then(() => {
      this.#gated--
      return this.#writer.append(records)
    })
  }

  readonly #send = (): void => {
    if (this.#records.length === 0) return
    const [records, callbacks] = [this.#records, this.#callbacks]
    this.#records = []
    this.#callbacks = []
    let sequence = this.#sequenceNext - 1
    for (const { values } of records) this.#sequenceNext += values.length
    const sequenceEnd = this.#sequenceNext
    const appended = this.#failure === undefined ? this.#pass(records) : Promise.reject(this.#failure)
    appended.catch(ignore)
    const runCallbacks = (): void => {
      for (let index = 0; index < callbacks.length; index++) {
        sequence += records[index].values.length
        callbacks[index](this.#failure ?? sequence, records[index])
      }
    }
    // Chained after the previous append, whose offsets may have to be read first.
    this.#last = this.#last
      .then(() => appended)
      .then((offsetEnd) => this.#offsets.place(sequenceEnd, offsetEnd))
      .then(runCallbacks, (error) => {
        if (this.#failure === undefined) {
          this.#failure = toError(error)
          this.#onFailure(this.#failure)
        }
        runCallbacks()
      })
  }
}

function ignore(): void {}
