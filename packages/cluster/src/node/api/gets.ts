// Batches the text protocol's `GET`s for one topic into requests to the group coordinator, and retries them.

import { backoffMs, systemErrorCode, WalrusError } from '@walrus-log/core'
import { type Machine, pause } from '../../machine.js'
import type { GetResult } from '../../net/calls/node-calls.js'

/** Calls a partition's `GET` member on the current coordinator. Rejects if no node answers. */
export type CallGetMember = (request: number, count: number, partition: number) => Promise<GetResult>

interface Get {
  /** Aborted when the client stops waiting for the answer. */
  signal: AbortSignal
  resolve: (value: Uint8Array | undefined) => void
  reject: (error: unknown) => void
}

const GETS_MAX = 1000
/** After this many entries in a row, the next partition has its turn. A turn of an empty partition costs a request. */
const TURN_ENTRIES = 100
/** The range of the retry backoff. */
const RETRY_MS_MIN = 50
const RETRY_MS_MAX = 1000

/** While a request is in flight, further `GET`s wait and share the next one, so each connection gets a partition's entries in order. */
export class Gets {
  readonly #machine: Machine
  readonly #take: CallGetMember
  readonly #partitions: () => number
  #waiting: Get[] = []
  /** The `GET`s that are waiting for the request in flight. */
  #asking: Get[] = []
  #isBusy = false
  #request = 0
  /** The partition whose turn it is, and how many entries it has delivered in this turn. */
  #turn = { partition: 0, entries: 0 }

  /** `partitions` returns the topic's current number of partitions. */
  constructor(machine: Machine, take: CallGetMember, partitions: () => number) {
    this.#machine = machine
    this.#take = take
    this.#partitions = partitions
  }

  /** Returns the next entry, which no other client receives, or undefined at the end of all partitions. */
  next(signal: AbortSignal): Promise<Uint8Array | undefined> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ signal, resolve, reject })
      this.#askLater()
    })
  }

  #askLater(): void {
    if (this.#isBusy || this.#waiting.length === 0) return
    this.#isBusy = true
    this.#machine.soon(async () => {
      this.#asking = this.#waiting.splice(0, GETS_MAX)
      await this.#askInTurn()
      this.#isBusy = false
      this.#askLater()
    })
  }

  /** Asks one partition after another, until one has entries, or all have been asked. */
  async #askInTurn(): Promise<void> {
    for (let asked = 1; ; asked++) {
      const values = await this.#ask(++this.#request)
      const partitions = this.#partitions()
      // A failure also ends the turn, so that later `GET`s reach the other partitions.
      this.#turn.entries += values?.length ?? TURN_ENTRIES
      if (this.#turn.entries >= TURN_ENTRIES)
        this.#turn = { partition: (this.#turn.partition + 1) % partitions, entries: 0 }
      if (values === undefined) return
      if (values !== null || asked >= partitions) return this.#answer(values)
    }
  }

  /** Retries until there is an answer, or resolves to undefined once no client is waiting. A retried request gets the same entries. */
  async #ask(request: number): Promise<GetResult | undefined> {
    for (let retries = 0; ; retries++) {
      this.#asking = this.#asking.filter(isAwaited)
      if (this.#asking.length === 0) return undefined
      try {
        return await this.#take(request, this.#asking.length, this.#turn.partition)
      } catch (error) {
        // Corruption of a topic's only replica is permanent, so do not retry.
        if (systemErrorCode(error) === 'SEGMENT_CORRUPT') for (const { reject } of this.#asking.splice(0)) reject(error)
      }
      this.#waiting = this.#waiting.filter(isAwaited)
      await pause(this.#machine, backoffMs(retries, RETRY_MS_MIN, RETRY_MS_MAX))
    }
  }

  #answer(values: GetResult): void {
    const gets = this.#asking.splice(0).filter(isAwaited)
    for (const [index, { resolve }] of gets.splice(0, values?.length ?? gets.length).entries()) resolve(values?.[index])
    this.#waiting = [...gets, ...this.#waiting]
  }

  close(reason?: Error): void {
    const closed = new WalrusError('CLOSED', 'this node is closing; try another node')
    const message =
      'this node is closing, and the cursor may have moved past an entry for this request; try another node'
    for (const { reject } of this.#asking.splice(0)) reject(reason ?? new WalrusError('UNKNOWN_OUTCOME', message))
    for (const { reject } of this.#waiting.splice(0)) reject(reason ?? closed)
  }
}

const isAwaited = ({ signal }: Get): boolean => !signal.aborted
