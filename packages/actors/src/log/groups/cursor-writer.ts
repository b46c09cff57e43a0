import {
  COMMIT_BYTES_MAX,
  CURSOR_TOPIC,
  type CursorEntry,
  cursorBatches,
  type DropTally,
  encodeCursor,
  systemErrorCode,
  tallyEntry,
} from '@walrus-log/core'
import { loadLater } from '../../runtime/load-part.js'
import { type AckState, offsetOf } from '../append/ack.js'
import type { OwnProducer } from '../append/own-producer.js'
import { Producer } from '../append/producer.js'
import { currentPartitions } from '../client/added-partitions.js'
import type { StoreCalls } from '../client/calls.js'
import type { CursorLogPlace } from '../client/group-messages.js'
import type { LogClient } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'
import { SharedPartition } from '../common/shared-partition.js'
import { logLosses, storedGeneration } from '../forward/protocol/losses.js'

/** With `tally`, the partition's tally of dropped records is written instead of its cursor. */
type Commit = Omit<CursorEntry, 'version'> & { tally?: DropTally }

/**
 * Appends one thread's commits to the cursor log through an ordinary lane. Concurrent commits therefore share one write and one sync,
 * bypass the host's thread, and survive a crash of the segment writer.
 *
 * When a remote log has lost records, the forwarding thread refuses the batches of every producer of commits that was created before. A
 * commit is then repeated with a new producer, and without the cursors that the loss concerns.
 */
export class CursorWriter {
  readonly #client: LogClient
  #place: CursorLogPlace['place']
  #producer: OwnProducer<Uint8Array>
  #compactAt: number
  #writtenBytes = 0
  #store: Pick<StoreCalls, 'stored'> | undefined

  constructor(client: LogClient, { place, compactAt }: CursorLogPlace) {
    this.#client = client
    this.#compactAt = compactAt
    this.#place = place
    this.#producer = this.#newProducer()
  }

  #newProducer(): OwnProducer<Uint8Array> {
    const client = this.#client
    const producer = new Producer<Uint8Array>(client, this.#place, { partition: 0 }, (closed) => {
      client.producers.delete(closed)
    })
    client.producers.add(producer)
    return producer
  }

  /** Resolves when the cursors are durable. They may be split into several batches. */
  async write(cursors: readonly Commit[]): Promise<void> {
    const encoded = cursors.map((cursor) => encodeCursor(cursor.tally ? tallyEntry(cursor, cursor.tally) : cursor))
    const producer = this.#producer
    for (const values of cursorBatches(encoded)) await this.writeBatch(values, producer)
  }

  /** Appends encoded cursors as one batch. Resolves to the offset of the first, if it is known. */
  async writeBatch(
    values: Uint8Array[],
    producer: OwnProducer<Uint8Array> = this.#producer,
  ): Promise<number | undefined> {
    for (const { length } of values) this.#writtenBytes += length
    const receipt = await this.#append(values, producer)
    this.#written(receipt)
    const last = offsetOf(receipt)
    return last === undefined ? undefined : last + 1 - values.length
  }

  /**
   * Returns a writer for one topic's cursors. It waits for the bucket only if that topic has `'store'` durability, so commits for other
   * topics are not delayed.
   */
  forTopic(topic: TopicPlace): Pick<CursorWriter, 'write'> {
    const { memory, isForwarded } = this.#client
    const checked = { losses: 0 }
    const writer: Pick<CursorWriter, 'write'> = isForwarded
      ? { write: (cursors) => this.#writeCurrent(topic, cursors, checked) }
      : this
    if (!memory.hasStore) return writer
    const shared = new SharedPartition(memory, topic.partitions[0].slot)
    return {
      write: async (cursors) => {
        await writer.write(cursors)
        if (shared.awaitsStore) await this.#stored()
      },
    }
  }

  /** On a shared log, a worker thread does not ask through the host's thread, which may be blocked. */
  async #stored(): Promise<void> {
    const client = this.#client
    if (this.#store === undefined) {
      const relay = client.isShared ? await loadLater(() => import('../client/relay-port.js')) : undefined
      this.#store = relay?.RelayPort.pastHost(client) ?? client.storeControl
    }
    await this.#store.stored(true, CURSOR_TOPIC)
  }

  /**
   * Leaves out the cursors of grants from before a loss. Like those of any former member, they have no effect. `checked` has the log's count
   * of losses at the topic's last check.
   */
  async #writeCurrent(topic: TopicPlace, cursors: readonly Commit[], checked: { losses: number }): Promise<void> {
    const { memory, control, isInCluster } = this.#client
    for (;;) {
      // A shared log also counts a failed check, after which any topic may have a loss that has not been noticed.
      while (!isInCluster && checked.losses !== logLosses(memory)) {
        const losses = logLosses(memory)
        await control.refresh(topic.config.name, 0).catch((error) => {
          if (systemErrorCode(error) !== 'UNKNOWN_TOPIC') throw error
        })
        checked.losses = losses
      }
      const producer = this.#producer
      const partitions = currentPartitions(memory, topic)
      const current = cursors.flatMap((cursor) => {
        const { losses } = new SharedPartition(memory, partitions[cursor.partition].slot)
        const generation = storedGeneration(cursor.generation, losses)
        return generation === undefined ? [] : [{ ...cursor, generation }]
      })
      try {
        return await this.write(current)
      } catch (error) {
        const isRefused = ['LOG_DIVERGED', 'UNKNOWN_TOPIC'].includes(systemErrorCode(error))
        if (!isRefused && producer === this.#producer) throw error
      }
      const { place } = await control.cursorLog()
      if (producer !== this.#producer) continue
      producer.close().catch(() => {})
      this.#place = place
      this.#producer = this.#newProducer()
    }
  }

  /** Writes copies of existing entries, keeping their versions. */
  async copy(entries: readonly CursorEntry[]): Promise<void> {
    for (const copies of cursorBatches(entries.map((entry) => encodeCursor(entry, entry.version))))
      await this.#append(copies)
  }

  async #append(values: Uint8Array[], producer = this.#producer): Promise<AckState> {
    try {
      if (values.length === 1) return await producer.append(values[0])
      return (await producer.appendBatch(values))[values.length - 1]
    } catch (error) {
      // The caller that committed gets this error. Clear it here, so that `close` does not report it again.
      await producer.flush().catch(() => {})
      if (producer !== this.#producer || systemErrorCode(error) !== 'FORBIDDEN') throw error
      // All groups share the lane, so the missing permission may belong to another group's commit. Retry on a separate lane.
      const alone = this.#newProducer()
      return this.#append(values, alone).finally(() => alone.close().catch(() => {}))
    }
  }

  /** Requests a compaction when a commit makes the log too long, so that its length need not be polled. */
  #written(receipt: AckState): void {
    const offset = offsetOf(receipt)
    if (offset === undefined) return
    const isLong = this.#writtenBytes >= COMMIT_BYTES_MAX && this.#compactAt !== Number.POSITIVE_INFINITY
    if (offset < this.#compactAt && !isLong) return
    this.#writtenBytes = 0
    this.#compactAt = Number.POSITIVE_INFINITY
    this.#client.control.compactCursors(isLong).then(
      (compactAt) => {
        this.#compactAt = compactAt
      },
      // A failed compaction only leaves the log longer than necessary. A later commit tries again.
      () => {
        this.#compactAt = offset + RETRY_COMMITS
      },
    )
  }
}

const RETRY_COMMITS = 1024
