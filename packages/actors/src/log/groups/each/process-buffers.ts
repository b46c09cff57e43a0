// Adds up what the consumers of a process have prefetched. Each thread publishes its sum in its client slot of each log, so the sum of a thread
// that dies vanishes with its slot.

import { resourceLimits } from 'node:worker_threads'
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
/** The part of a thread's heap that its consumers' records may take. The rest is for the handlers, and for the garbage collector. */
const HEAP_SHARE = 1 / 4

interface Usage {
  bytes: number
  partitions: number
}

/** The consumers of this thread. */
const logs = new Map<LogClient, Set<ConsumerBuffers>>()
let limits: { processBytes: number; threadBytes: number } | undefined

function readLimits(): NonNullable<typeof limits> {
  const processBytes = MEMORY_SHARE * usableMemoryBytes()
  // V8's figure follows `--max-old-space-size`, but also includes the young generation, which can be larger than a thread's old one.
  const heapBytes = Math.min(
    process.getBuiltinModule('node:v8').getHeapStatistics().heap_size_limit,
    (resourceLimits.maxOldGenerationSizeMb ?? Number.POSITIVE_INFINITY) * 2 ** 20,
  )
  return { processBytes, threadBytes: Math.min(processBytes, HEAP_SHARE * heapBytes) }
}

/** One consumer's access to the budget. */
export class ConsumerBuffers {
  readonly bytesMax: number
  readonly #client: LogClient
  #own: Usage = { bytes: 0, partitions: 0 }

  constructor(client: LogClient) {
    limits ??= readLimits()
    this.bytesMax = limits.threadBytes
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

  /**
   * See `ProcessBuffers.share`. Covers the logs of which this thread has a consumer. The thread's budget and the process's both apply, so this
   * returns the usage of the fuller one, as a part of `bytesMax`.
   */
  share(own: Usage): Usage {
    this.#own = own
    const consumers = logs.get(this.#client)
    if (!consumers?.has(this)) return own
    this.#publish(consumers)
    const all = { bytes: 0, partitions: 0 }
    const thread = { bytes: 0, partitions: 0 }
    for (const [{ memory }, ofLog] of logs) {
      for (const consumer of ofLog) {
        thread.bytes += consumer.#own.bytes
        thread.partitions += consumer.#own.partitions
      }
      const { words, clientsUsed } = memory
      for (let client = 0; client < clientsUsed; client++) {
        const at = clientAt(client)
        if (words[at + CLIENT_STATE_AT] !== CLIENT_OPEN) continue
        if (Atomics.load(words, at + CLIENT_BUFFERED_LIFE_AT) !== words[at + CLIENT_LIFE_AT]) continue
        all.bytes += 1024 * Atomics.load(words, at + CLIENT_BUFFERED_KIB_AT)
        all.partitions += Atomics.load(words, at + CLIENT_BUFFERED_PARTITIONS_AT)
      }
    }
    const scale = this.bytesMax / limits!.processBytes
    return {
      bytes: Math.max(thread.bytes, scale * all.bytes),
      partitions: Math.max(thread.partitions, scale * all.partitions),
    }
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
