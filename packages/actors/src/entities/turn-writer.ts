import { toError } from '../runtime/kernel/errors.js'
import { queueMicrotask } from '../runtime/timers.js'
import type { NewRecords, PartitionWriter } from './kind-log.js'

/** `end`: the offset behind the records. It may be higher if somebody else has appended to the partition too. */
export type Appended = (error: Error | undefined, end: number) => void

/** So many go on their way before the turn ends, so that the disk works meanwhile. */
const GATHERED_MAX = 256

/**
 * Gathers the appends of a turn, so that one promise does for all. They are told in their order, and all of one acknowledgement at once.
 *
 * Invariant: once `#failure` is set, every append is told so, also one that the log has acknowledged.
 */
export class TurnWriter {
  readonly #writer: PartitionWriter
  readonly #onFailure: (error: Error) => void
  #records: NewRecords[] = []
  #told: Appended[] = []
  #last: Promise<void> | undefined
  #failure: Error | undefined

  /** `onFailure` is called once, before any append is told. */
  constructor(writer: PartitionWriter, onFailure: (error: Error) => void) {
    this.#writer = writer
    this.#onFailure = onFailure
  }

  append(records: NewRecords, done: Appended): void {
    if (this.#records.length === 0) queueMicrotask(this.#send)
    this.#records.push(records)
    this.#told.push(done)
    if (this.#records.length >= GATHERED_MAX) this.#send()
  }

  appendAndWait(records: NewRecords): Promise<void> {
    return new Promise((resolve, reject) => this.append(records, (error) => (error ? reject(error) : resolve())))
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

  readonly #send = (): void => {
    if (this.#records.length === 0) return
    const [records, told] = [this.#records, this.#told]
    this.#records = []
    this.#told = []
    const tell = (end: number): void => {
      let own = end
      for (const { values } of records) own -= values.length
      for (let index = 0; index < told.length; index++) {
        own += records[index].values.length
        told[index](this.#failure, own)
      }
    }
    const appended = this.#failure === undefined ? this.#writer.append(records) : Promise.reject(this.#failure)
    this.#last = appended.then(tell, (error) => {
      if (this.#failure === undefined) {
        this.#failure = toError(error)
        this.#onFailure(this.#failure)
      }
      tell(-1)
    })
  }
}
