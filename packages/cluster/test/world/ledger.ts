import type { Rules } from './rules.js'

/** The outcomes that a topic's clients received. */
export interface Ledger {
  topic: string
  /**
   * The state of each entry by value, in send order. `sent` means that the outcome is unknown. A value begins with the name of its
   * connection and a colon.
   */
  puts: Map<string, 'sent' | 'stored' | 'refused'>
  /** Delivered entries, and their readers. */
  gets: { value: string; reader: number }[]
  /** GETs with no reply or an unknown outcome. Each may have consumed an entry. */
  getsLost: number
}

export const newLedger = (topic: string): Ledger => ({ topic, puts: new Map(), gets: [], getsLost: 0 })

/** Updates a ledger, and throws as soon as a reply violates a guarantee. */
export class Bookkeeper {
  readonly #ledger: Ledger
  readonly #rules: Rules | undefined
  readonly #readers = new Map<string, number>()
  /** The offset after the last acknowledged entry. */
  #end = 0
  #getsOpen = 0

  /** Without `rules`, offsets are not checked. */
  constructor(ledger: Ledger, rules: Rules | undefined) {
    this.#ledger = ledger
    this.#rules = rules
  }

  /** Records a PUT, and returns the handler for its reply. */
  put(value: string): (answer: string | undefined) => void {
    const { topic, puts } = this.#ledger
    const end = this.#end
    puts.set(value, 'sent')
    return (answer) => {
      if (answer === undefined) return
      puts.set(value, answer === 'OK' ? 'stored' : 'refused')
      if (answer !== 'OK' || this.#rules === undefined) return
      const offset = this.#offsetOf(value, 'acknowledged')
      if (offset < end)
        throw new Error(`${topic} has ${value} before an entry that was acknowledged before it was sent`)
      this.#end = Math.max(this.#end, offset + 1)
    }
  }

  /** Records a GET, and returns the handler for its reply. */
  get(reader: number): (answer: string | undefined) => void {
    const ledger = this.#ledger
    const end = this.#end
    this.#getsOpen++
    return (answer) => {
      this.#getsOpen--
      if (answer === undefined || answer.startsWith('ERR UNKNOWN_OUTCOME')) ledger.getsLost++
      const taken = ledger.gets.length + ledger.getsLost + this.#getsOpen
      if (answer === 'EMPTY' && taken < end)
        throw new Error(
          `${ledger.topic} is EMPTY, after ${end} entries were acknowledged and at most ${taken} consumed`,
        )
      if (answer?.startsWith('OK ') !== true) return
      const value = answer.slice('OK '.length)
      if (this.#rules !== undefined) this.#offsetOf(value, 'delivered')
      if (this.#readers.has(value))
        throw new Error(`clients ${this.#readers.get(value)} and ${reader} got ${value} of ${ledger.topic}`)
      this.#readers.set(value, reader)
      ledger.gets.push({ value, reader })
    }
  }

  #offsetOf(value: string, what: string): number {
    const { topic } = this.#ledger
    const offset = this.#rules!.offsetOf(`${topic}/0`, value)
    if (offset === undefined) throw new Error(`${value} of ${topic} is ${what}, but not committed`)
    return offset
  }
}
