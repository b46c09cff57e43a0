import {
  COMMIT_BYTES_MAX,
  CURSOR_TOPIC,
  type CursorEntry,
  cursorBatches,
  encodeCursor,
  systemErrorCode,
} from '@walrus-log/core'
import { offsetOf, type Receipt } from '../append/ack.js'
import type { OwnProducer } from '../append/own-producer.js'
import { Producer } from '../append/producer.js'
import type { CursorLogPlace } from '../client/group-messages.js'
import type { LogClient } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'
import { SharedPartition } from '../shared/shared-partition.js'

/**
 * One thread's way into the cursor log: a lane to its segment writer, as to any other. So a commit is an append (one
 * write and one sync, shared by all that are in flight), goes through no other thread, and survives the death of the
 * writer's.
 */
export class CursorWriter {
  readonly #client: LogClient
  readonly #place: CursorLogPlace['place']
  readonly #producer: OwnProducer<Uint8Array>
  #compactAt: number
  #writtenBytes = 0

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

  /** Resolves when the cursors are on the disk; those of one batch are so all at once or not at all. `isAtomic`: all are one batch. */
  async write(cursors: readonly Omit<CursorEntry, 'version'>[], isAtomic = false): Promise<void> {
    const encoded = cursors.map((cursor) => encodeCursor(cursor))
    for (const values of isAtomic ? [encoded] : cursorBatches(encoded)) {
      for (const { length } of values) this.#writtenBytes += length
      this.#written(await this.#append(values))
    }
  }

  /** Writes the cursors of one topic. Those of a `'store'` topic wait for the bucket too, and so do not hold up other topics' commits. */
  forTopic({ partitions }: TopicPlace): Pick<CursorWriter, 'write'> {
    const { memory, control } = this.#client
    if (!memory.hasStore) return this
    const shared = new SharedPartition(memory, partitions[0].slot)
    return {
      write: async (cursors) => {
        await this.write(cursors)
        if (shared.awaitsStore) await control.stored!(true, CURSOR_TOPIC)
      },
    }
  }

  /** Writes entries as copies of what stands in the log already. */
  async copy(entries: readonly CursorEntry[]): Promise<void> {
    for (const copies of cursorBatches(entries.map((entry) => encodeCursor(entry, entry.version))))
      await this.#append(copies)
  }

  async #append(values: Uint8Array[], producer = this.#producer): Promise<Receipt> {
    try {
      if (values.length === 1) return await producer.append(values[0])
      return (await producer.appendBatch(values))[values.length - 1]
    } catch (error) {
      // Who waits for the commit is told; the log's end has nothing to add.
      await producer.flush().catch(() => {})
      if (producer !== this.#producer || systemErrorCode(error) !== 'FORBIDDEN') throw error
      // All groups share the lane, so the missing right may be that of another group's commit.
      const alone = this.#newProducer()
      return this.#append(values, alone).finally(() => alone.close().catch(() => {}))
    }
  }

  /** The commit that makes the log too long reports it, so the log needs no polling. */
  #written(receipt: Receipt): void {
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
      // It is only longer than it should be; the next commits try again.
      () => {
        this.#compactAt = offset + RETRY_COMMITS
      },
    )
  }
}

const RETRY_COMMITS = 1024
