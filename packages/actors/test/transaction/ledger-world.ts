// The environment of one host's `TransactionCoordinator`, in memory and on virtual time.

import {
  BATCH_HEADER_BYTES,
  CursorRounds,
  type Cursors,
  CursorTable,
  decodeRecords,
  encodeBatch,
  type TopicConfig,
  WalrusError,
} from '@walrus-log/core'
import { lostRangeError } from '#actors/log/common/visit-values.js'
import { closedBatches, producerNameOf } from '#actors/log/transaction/closed-batches.js'
import { TransactionCoordinator } from '#actors/log/transaction/coordinator.js'
import type { PartitionProducer, TargetedRecords, TransactionPort } from '#actors/log/transaction/protocol.js'
import { fenceProducer, MemoryPartition } from '#actors/testkit/memory-partition.js'
import { seededRandom } from '#actors/testkit/random.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'

export const TOPICS = ['a', 'b'] as const
type TopicName = (typeof TOPICS)[number]

/** One record, which `textsOf` returns as `text`. */
export function recordFor(topic: TopicName, text: string, bytes = 0): TargetedRecords {
  const value = Buffer.alloc(Math.max(bytes, text.length), ' ')
  value.write(text)
  const { region, length } = encodeBatch([{ value }], {
    producerId: 0,
    producerEpoch: 0,
    sequenceFirst: 0,
    timestampMs: 0,
  })
  const records = region.u8.subarray(BATCH_HEADER_BYTES, length)
  return { topic, createdMs: 1, partition: 0, records, recordCount: 1, timestampFirst: 0, timestampMax: 0 }
}

export class LedgerWorld {
  readonly clock = new VirtualClock()
  readonly table = new CursorTable()
  readonly staged = new MemoryPartition(() => {})
  readonly topics = { a: new MemoryPartition(() => {}), b: new MemoryPartition(() => {}) }
  /** Topics whose appends fail. */
  readonly refusing = new Set<TopicName>()
  /** The offsets of staged values that fail their checksums, and whether a repair has skipped them. */
  readonly damaged = new Set<number>()
  isRepaired = false
  /** The error messages that the coordinator has reported. */
  readonly failures: string[] = []
  coordinator!: TransactionCoordinator
  commitMs = 1
  diskBytes = Number.POSITIVE_INFINITY
  readonly #random: () => number
  #life = 0
  #version = 0

  constructor(seed: number) {
    this.#random = seededRandom(seed)
    this.clock.randomBytes = (count) => Buffer.from(Array.from({ length: count }, () => this.below(256)))
    this.restart()
  }

  below(count: number): number {
    return Math.floor(this.#random() * count)
  }

  get usedBytes(): number {
    return this.staged.size.bytes + this.topics.a.size.bytes + this.topics.b.size.bytes
  }

  textsOf(topic: TopicName): string[] {
    const records = [...this.topics[topic].from(0)].flatMap((batch) => decodeRecords(batch, 0))
    return records.map(({ value }) => Buffer.from(value!.subarray(0, 32)).toString().trim())
  }

  /** Kills the process, whose writes in flight are lost, and starts another. */
  restart(): void {
    const life = ++this.#life
    this.coordinator?.close()
    const write = async <Result>(bytes: number, effect: () => Result): Promise<Result> => {
      await this.clock.sleep(this.commitMs + this.below(3))
      if (life !== this.#life) throw new WalrusError('CLOSED', 'the process has ended')
      if (this.diskBytes < Number.POSITIVE_INFINITY && this.usedBytes + bytes >= this.diskBytes)
        throw new WalrusError('DISK_FULL', 'a simulated full disk')
      return effect()
    }
    const writerOf = (partition: MemoryPartition, topic?: TopicName): Promise<PartitionProducer> =>
      write(0, () => {
        const { id: producerId, epoch: producerEpoch, lastSequences } = fenceProducer(producerNameOf(0), [partition])
        const append: PartitionProducer['append'] = (batches, sequenceFirst) =>
          write(
            batches.reduce((bytes, { records }) => bytes + BATCH_HEADER_BYTES + records.length, 0),
            () =>
              batches.map((batch) => {
                if (topic !== undefined && this.refusing.has(topic)) throw new Error('a simulated refusal')
                const offset = partition.append(closedBatches([batch], { producerId, producerEpoch, sequenceFirst }))
                sequenceFirst += batch.recordCount
                return offset
              }),
          )
        return { sequenceFirst: lastSequences[0] + 1, append }
      })
    const log: Cursors = {
      table: this.table,
      catchUp: async () => {},
      write: (entries) =>
        write(0, () => {
          for (const entry of entries) this.table.maybeTake({ ...entry, version: this.#version++ })
        }),
    }
    const port: TransactionPort = {
      clock: this.clock,
      hasRemoteClients: false,
      freeBytes: async () => this.diskBytes - this.usedBytes,
      openStaging: async () => ({
        ...(await writerOf(this.staged)),
        ...this.staged.ends,
        lossId: 0,
        read: async (from) => this.#read(from),
        trim: async (before) => this.staged.trim(before),
      }),
      openWriter: ({ topic }) => writerOf(this.topics[topic as TopicName], topic as TopicName),
      configOf: async () => ({}) as TopicConfig,
      onFailed: (_what, { message }) => void this.failures.push(message),
    }
    this.coordinator = new TransactionCoordinator({ port, log, writes: new CursorRounds(log) })
  }

  #read(from: number): Uint8Array {
    if (!this.damaged.has(from)) return this.staged.read(from, 1)!
    if (this.isRepaired) throw lostRangeError('the staging topic', [from, from + 1])
    throw new WalrusError('SEGMENT_CORRUPT', 'a simulated checksum error')
  }
}
