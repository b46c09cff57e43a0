import { defineRemote } from 'walrus-log'

/** @typedef {{ id: number, text?: string }} Ticket */
/** @typedef {(indexed: number) => void | Promise<void>} Progress */

/** @param {string} text */
const wordsOf = (text) => new Set(text.toLowerCase().match(/\p{L}+/gu))

export class SearchIndex {
  /** The ids of the tickets that have each word. @type {Map<string, Set<number>>} */
  #ids = new Map()
  /** The offset of the first ticket that is not indexed yet. */
  #next = 0
  /** The latest `catchUp`. Calls to a remote object can overlap, so each waits for the one before. */
  #indexing = Promise.resolve(0)
  #walrus

  /** @param {import('walrus-log').Walrus} walrus */
  constructor(walrus) {
    this.#walrus = walrus
  }

  /** Indexes the tickets that are new, and resolves to how many there were. @param {Progress} [onProgress] */
  catchUp(onProgress) {
    const run = () => this.#indexNew(onProgress)
    this.#indexing = this.#indexing.then(run, run)
    return this.#indexing
  }

  /** @param {Progress} [onProgress] */
  async #indexNew(onProgress) {
    /** @type {import('walrus-log').Topic<Ticket>} */
    const tickets = await this.#walrus.topic('tickets')
    let count = 0
    for await (const batch of tickets.read({ partition: 0, from: this.#next })) {
      for (const { value, offset } of batch) {
        for (const word of wordsOf(String(value?.text ?? '')))
          this.#ids.set(word, (this.#ids.get(word) ?? new Set()).add(value.id))
        this.#next = offset + 1
        count++
      }
      await onProgress?.(this.#next)
    }
    return count
  }

  /** Finds the tickets that have all of the query's words. @param {string} query */
  async search(query, limit = 3) {
    await this.catchUp()
    const sets = [...wordsOf(query)].map((word) => this.#ids.get(word) ?? new Set())
    const [smallest = [], ...others] = sets.sort((left, right) => left.size - right.size)
    const ids = [...smallest].filter((id) => others.every((set) => set.has(id)))
    return { count: ids.length, first: ids.slice(0, limit) }
  }
}

export default defineRemote(({ walrus }) => new SearchIndex(walrus))
