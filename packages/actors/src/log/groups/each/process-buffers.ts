// Adds up what the consumers of a process have prefetched. Each thread publishes its sum in its client slot of each log, so the sum of a thread
// that dies vanishes with its slot.

import { usableMemoryBytes } from '@walrus-log/core'
import {
  CLIENT_BUFFERED_KIB_AT,
  CLIENT_BUFFERED_LIFE_AT,
  CLIENT_BUFFERED_PARTITIONS_AT,
  CLIENT_LIFE_AT,
  CLIENT_OPEN,
  CLIENT_STATE_AT,
  clientAt,
} from '../../../runtime/memory/layout.js'
import { simulation } from '../../../runtime/simulation.js'
import type { LogClient } from '../../client/log-client.js'

/** The part of the memory limit that records may take. Until they are copied out of their batches, they can pin as much again. */
const MEMORY_SHARE = 1 / 8

interface Usage {
  bytes: number
  partitions: number
}

/** The consumers of this thread. */
const logs = new Map<LogClient, Set<ConsumerBuffers>>()
let bytesMax: number | undefined

/** One consumer's access to the budget. */
export class ConsumerBuffers {
  readonly bytesMax: number
  readonly #client: LogClient
  #own: Usage = { bytes: 0, partitions: 0 }

  constructor(client: LogClient) {
    bytesMax ??= MEMORY_SHARE * usableMemoryBytes()
    this.bytesMax = bytesMax
    this.#client = client
  }

  join(): void {
    const client = this.#client
    if (!logs.has(client)) simulation.onKill(() => logs.delete(client))
    logs.set(client, (logs.get(client) ?? new Set()).add(this))
  }

  leave(): void {
    const consumers = logs.get(this.#client)
    if (!consumers?.delete(this)) return
    this.#publish(consumers)
    if (consumers.size === 0) logs.delete(this.#client)
  }

  /** See `ProcessBuffers.share`. Covers the logs of which this thread has a consumer. */
  share(own: Usage): Usage {
    this.#own = own
    const consumers = logs.get(this.#client)
    if (!consumers?.has(this)) return own
    this.#publish(consumers)
    const all = { bytes: 0, partitions: 0 }
    for (const { memory } of logs.keys()) {
      const { words, clientsUsed } = memory
      for (let client = 0; client < clientsUsed; client++) {
        const at = clientAt(client)
        if (words[at + CLIENT_STATE_AT] !== CLIENT_OPEN) continue
        if (Atomics.load(words, at + CLIENT_BUFFERED_LIFE_AT) !== words[at + CLIENT_LIFE_AT]) continue
        all.bytes += 1024 * Atomics.load(words, at + CLIENT_BUFFERED_KIB_AT)
        all.partitions += Atomics.load(words, at + CLIENT_BUFFERED_PARTITIONS_AT)
      }
    }
    return all
  }

  #publish(consumers: Set<ConsumerBuffers>): void {
    // The slot of a closed client may belong to another thread.
    if (this.#client.isClosed) return
    const { words } = this.#client.memory
    const at = clientAt(this.#client.client)
    let [bytes, partitions] = [0, 0]
    for (const consumer of consumers) {
      bytes += consumer.#own.bytes
      partitions += consumer.#own.partitions
    }
    Atomics.store(words, at + CLIENT_BUFFERED_KIB_AT, Math.ceil(bytes / 1024))
    Atomics.store(words, at + CLIENT_BUFFERED_PARTITIONS_AT, partitions)
    Atomics.store(words, at + CLIENT_BUFFERED_LIFE_AT, words[at + CLIENT_LIFE_AT])
  }
}
