import {
  ADMIT,
  type BatchOrigin,
  batchBaseOffset,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
  batchSequenceFirst,
  encodeBatch,
  FENCED,
  maxOf,
  noteBatch,
  OUT_OF_SEQUENCE,
  type PartitionSize,
  ProducerTable,
  producerIdOf,
  type RawRecord,
  Region,
  recordOffsets,
  stampBatch,
  WalrusError,
} from '@walrus-log/core'
import type { NamedProducer, PartitionEnds } from '../log/forward/protocol/destination.js'
import type { QueueBatches } from '../log/queue/protocol/messages.js'

/** The id of the log's internal producer. No client producer has this id. */
const OWN_PRODUCER = 0

const fenced = (): WalrusError =>
  new WalrusError('PRODUCER_FENCED', 'a newer producer has this producerId; close this one')
const endOf = (batch: Region): number => batchBaseOffset(batch, 0) + batchRecordCount(batch, 0)

function regionOf(bytes: Uint8Array): Region {
  const region = Region.allocate(bytes.length)
  region.put(0, bytes)
  return region
}

/** Called for each batch that is stored. */
export type OnStored = (records: number, bytes: number) => void

/** The batches of one partition, in their on-disk form. Each is durable as soon as it is appended. */
export class MemoryPartition {
  readonly producers = new ProducerTable()
  #batches: Region[] = []
  #first = 0
  #next = 0
  #wakes: (() => void)[] = []
  readonly #onStored: OnStored
  readonly #onWake: (() => void) | undefined

  /** `onWake` is called at each `wake`. */
  constructor(onStored: OnStored, onWake?: () => void) {
    this.#onStored = onStored
    this.#onWake = onWake
  }

  get ends(): PartitionEnds {
    return { first: this.#first, next: this.#next }
  }

  get size(): PartitionSize {
    const bytes = this.#batches.reduce((sum, batch) => sum + batch.byteLength, 0)
    return { bytes, storedBytes: bytes, segments: 1 }
  }

  /** See `Destination.append`. */
  append(bytes: Uint8Array, isFirst = false): number {
    const batch = regionOf(bytes)
    const count = batchRecordCount(batch, 0)
    const [id, epoch] = [batchProducerId(batch, 0), batchProducerEpoch(batch, 0)]
    const sequence = batchSequenceFirst(batch, 0)
    // As at a cluster's leader, a producer without a `producerId` may skip sequences.
    const maySkip = isFirst && epoch === 0 && sequence > this.producers.lastSequence(id)
    const answer = maySkip ? ADMIT : this.producers.check(id, epoch, sequence, count)
    if (answer === FENCED) throw fenced()
    if (answer === OUT_OF_SEQUENCE) throw new WalrusError('OUT_OF_SEQUENCE', 'the batch leaves a gap in its sequence')
    if (answer !== ADMIT) return answer
    noteBatch(this.producers, batch, 0, this.#next)
    return this.#store(batch)
  }

  /** See `QueueLog.append`. Entries have no sequences. */
  appendEntry(bytes: Uint8Array): number {
    return this.#store(regionOf(bytes))
  }

  #store(batch: Region): number {
    const [offset, count] = [this.#next, batchRecordCount(batch, 0)]
    stampBatch(batch, 0, { baseOffset: offset, acknowledgedOffset: offset, leaseEpoch: 0, segmentId: 0 })
    this.#batches.push(batch)
    this.#next += count
    this.#onStored(count, batch.byteLength)
    this.wake()
    return offset
  }

  /** Appends the records as one batch, by default from the log's internal producer. */
  appendRecords(records: readonly RawRecord[], origin?: Omit<BatchOrigin, 'timestampMs'>): number {
    origin ??= {
      producerId: OWN_PRODUCER,
      producerEpoch: 0,
      sequenceFirst: this.producers.lastSequence(OWN_PRODUCER) + 1,
    }
    return this.append(encodeBatch(records, { ...origin, timestampMs: Date.now() }).region.u8)
  }

  /** Yields the batch that contains `offset`, and all later ones. */
  *from(offset: number): Generator<Region> {
    const batches = this.#batches
    for (let index = batches.findLastIndex((batch) => endOf(batch) <= offset) + 1; index < batches.length; index++)
      yield batches[index]
  }

  /** See `ClusterCalls.read`. */
  read(offset: number, bytesMax: number): Uint8Array | undefined {
    const batches = this.#select(offset, bytesMax)
    return batches.length === 0 ? undefined : Buffer.concat(batches.map(({ u8 }) => u8))
  }

  /** See `QueueLog.read`. */
  readBatches(offset: number, bytesMax: number): QueueBatches {
    const batches = this.#select(offset, bytesMax)
    const region = regionOf(Buffer.concat(batches.map(({ u8 }) => u8)))
    return { region, from: 0, to: region.byteLength, next: batches.length === 0 ? offset : endOf(batches.at(-1)!) }
  }

  #select(offset: number, bytesMax: number): Region[] {
    if (offset < this.#first)
      throw new WalrusError('OFFSET_OUT_OF_RANGE', `offset ${offset} was trimmed; read from ${this.#first}`, this.ends)
    const batches: Region[] = []
    let bytes = 0
    for (const batch of this.from(offset)) {
      bytes += batch.byteLength
      if (bytes > bytesMax && batches.length > 0) break
      batches.push(batch)
    }
    return batches
  }

  offsetOfTime(timestampMs: number): number {
    for (const batch of this.from(this.#first)) {
      for (const { offset, timestamp } of recordOffsets(batch, 0))
        if (offset >= this.#first && timestamp >= timestampMs) return offset
    }
    return this.#next
  }

  trim(before: number): void {
    this.#first = Math.max(this.#first, Math.min(before, this.#next))
    this.#batches = [...this.from(this.#first)]
    this.wake()
  }

  /** Resolves at the next `wake`. */
  changed(): Promise<void> {
    return new Promise((resolve) => this.#wakes.push(resolve))
  }

  wake(): void {
    for (const wake of this.#wakes.splice(0)) wake()
    this.#onWake?.()
  }
}

/** Opens a named producer in these partitions. It uses the `resumed` epoch if there is one, and a new epoch otherwise. */
export function fenceProducer(name: string, partitions: readonly MemoryPartition[], resumed?: number): NamedProducer {
  const id = producerIdOf(name)
  const tables = partitions.map(({ producers }) => producers)
  const newest = maxOf(tables.map((table) => table.epochOf(id)))
  const epoch = resumed ?? newest + 1
  if (epoch < newest) throw fenced()
  for (const table of tables) table.fence(id, epoch)
  return { id, epoch, lastSequences: tables.map((table) => table.lastSequence(id)) }
}
