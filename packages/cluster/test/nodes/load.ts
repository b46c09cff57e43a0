import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { TextConnection } from '../support/text-connection.js'
import type { NodeProcesses } from './node-processes.js'

interface Entry {
  producer: number
  sequence: number
}

/** The pause between a client's entries. Without it, the clients would saturate all cores while a test waits for a lease to end. */
const PAUSE_MS = 10

/** Several clients that each append numbered entries to a topic, one at a time, through any node that answers. */
export class Load {
  readonly #nodes: NodeProcesses
  readonly #topic: string
  readonly #acknowledged: number[][] = []
  readonly #ended: Promise<unknown>
  #isStopping = false

  constructor(nodes: NodeProcesses, topic: string, producersCount = 3) {
    this.#nodes = nodes
    this.#topic = topic
    this.#ended = Promise.all(Array.from({ length: producersCount }, (_, producer) => this.#produce(producer)))
  }

  get acknowledgedCount(): number {
    return this.#acknowledged.reduce((sum, { length }) => sum + length, 0)
  }

  async #produce(producer: number): Promise<void> {
    const acknowledged: number[] = []
    this.#acknowledged[producer] = acknowledged
    let connection: TextConnection | undefined
    let turn = producer
    for (let sequence = 0; !this.#isStopping; sequence++) {
      if (connection === undefined) {
        const running = [...this.#nodes.running.keys()]
        const place = this.#nodes.places.get(running[turn++ % running.length] ?? 0)
        if (place !== undefined) connection = new TextConnection(place.clientPort)
      }
      // If the connection is lost, the outcome is unknown, and the entry is not retried.
      const [answer] = (await connection?.ask(`PUT ${this.#topic} ${producer} ${sequence}`)) ?? []
      if (answer === 'OK') {
        acknowledged.push(sequence)
        await sleep(PAUSE_MS)
      } else {
        connection?.socket.destroy()
        connection = undefined
        await sleep(20)
      }
    }
    connection?.socket.destroy()
  }

  /** Waits until `count` more entries are acknowledged. */
  async more(count: number): Promise<void> {
    const wanted = this.acknowledgedCount + count
    while (this.acknowledgedCount < wanted) await sleep(20)
  }

  async stop(): Promise<void> {
    this.#isStopping = true
    await this.#ended
  }

  /** Checks that every acknowledged entry is present, none is duplicated, and each client's entries are in order. */
  check(values: readonly string[], where: string): void {
    const next = this.#acknowledged.map(() => -1)
    const found = this.#acknowledged.map(() => new Set<number>())
    for (const value of values) {
      const { producer, sequence } = parseEntry(value)
      assert(sequence > next[producer]!, `${where}: ${value} comes after ${producer} ${next[producer]}`)
      next[producer] = sequence
      found[producer]!.add(sequence)
    }
    for (const [producer, sequences] of this.#acknowledged.entries()) {
      const lost = sequences.filter((sequence) => !found[producer]!.has(sequence))
      assert.deepEqual(lost, [], `${where}: acknowledged entries of client ${producer} are lost`)
    }
  }
}

function parseEntry(value: string): Entry {
  const [producer, sequence] = value.split(' ').map(Number)
  return { producer: producer!, sequence: sequence! }
}
