import { queueMicrotask } from '../../runtime/timers.js'
import { toError } from '../../system/kernel/errors.js'
import type { LogPartition, NewRecords, SoleWriter } from './entity-log.js'
import { OwnOffsets } from './own-offsets.js'

/** Told the sequence of the last record once all are durable, or why they may not be. */
export type Appended<Records = NewRecords> = (outcome: number | Error, records: Records) => void

/** This many are sent before the turn ends, so that the disk works meanwhile. */
const GATHERED_MAX = 256

/**
 * Gathers the appends of a turn, so that one promise does for all. They are told in their order, and all of one acknowledgement at once.
 *
 * Invariant: once `#failure` is set, every append is told so, also one that the log has acknowledged.
 */
export class TurnWriter {
  readonly #writer: SoleWriter
  readonly #offsets: OwnOffsets
  readonly #onFailure: (error: Error) => void
  #records: NewRecords[] = []
  #told: Appended[] = []
  #sequenceNext: number
  #last = Promise.resolve()
  #failure: Error | undefined
  #gate = Promise.resolve()
  /** The gate itself while it is shut, and the sendings that wait for it. */
  #gated = 0

  /** `offsetEnd`: the partition's end since `writer` has taken it. `onFailure` is called once, before any append is told. */
  constructor(partition: LogPartition, writer: SoleWriter, offsetEnd: number, onFailure: (error: Error) => void) {
    this.#writer = writer
    this.#offsets = new OwnOffsets(partition, writer, offsetEnd)
    this.#sequenceNext = writer.sequenceFirst
    this.#onFailure = onFailure
  }

  /** Of a record whose append was told its sequence. */
  offsetOf(sequence: number): number {
    return this.#offsets.offsetOf(sequence)
  }

  append<Records extends NewRecords>(records: Records, done: Appended<Records>): void {
    if (this.#records.length === 0) queueMicrotask(this.#send)
    this.#records.push(records)
    this.#told.push(done as Appended)
    if (this.#records.length >= GATHERED_MAX) this.#send()
  }

  /** What is appended from now on reaches the log only after `gate` has resolved, and fails if it rejects. Call it once. */
  holdUntil(gate: Promise<void>): void {
    this.#gate = gate
    this.#gated++
    gate.then(() => this.#gated--, ignore)
  }

  appendAndWait(records: NewRecords): Promise<void> {
    return new Promise((resolve, reject) =>
      this.append(records, (outcome) => (typeof outcome === 'number' ? resolve() : reject(outcome))),
    )
  }

  /** Resolves when all appends so far are told. */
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
    const [records, told] = [this.#records, this.#told]
    this.#records = []
    this.#told = []
    let sequence = this.#sequenceNext - 1
    for (const { values } of records) this.#sequenceNext += values.length
    const sequenceEnd = this.#sequenceNext
    const appended = this.#failure === undefined ? this.#pass(records) : Promise.reject(this.#failure)
    appended.catch(ignore)
    const tell = (): void => {
      for (let index = 0; index < told.length; index++) {
        sequence += records[index].values.length
        told[index](this.#failure ?? sequence, records[index])
      }
    }
    // After the append before it, whose offsets may have to be read first.
    this.#last = this.#last
      .then(() => appended)
      .then((offsetEnd) => this.#offsets.place(sequenceEnd, offsetEnd))
      .then(tell, (error) => {
        if (this.#failure === undefined) {
          this.#failure = toError(error)
          this.#onFailure(this.#failure)
        }
        tell()
      })
  }
}

function ignore(): void {}
