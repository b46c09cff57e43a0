import {
  batchBaseOffset,
  batchLength,
  batchProducerId,
  batchRecordOffset,
  batchSequenceFirst,
  decodeRecords,
  encodeBatch,
  NAMED_PRODUCER_ID_MIN,
  Region,
  stampBatch,
} from '@walrus-log/core'

/** A client that sends numbered records exactly once, despite node failures. */
export class Producer {
  readonly id: number
  /** The sequence of the next record. */
  made = 0
  /** All records below this sequence are known to be committed. */
  settled = 0
  /** Unacknowledged batches, in order. They are resent unchanged. */
  readonly open: { sequenceEnd: number; batch: Uint8Array }[] = []
  /** The number of unacknowledged batches sent since the last refusal. */
  sent = 0
  sentMs = 0
  /** After a refusal, the producer waits until this time. */
  pausedUntilMs = 0

  constructor(number: number) {
    this.id = NAMED_PRODUCER_ID_MIN + number
  }

  make(count: number): void {
    const batch = batchOf(this, this.made, count)
    this.made += count
    this.open.push({ sequenceEnd: this.made, batch })
  }
}

/** A record's name and value are `PRODUCER:SEQUENCE`. Each key is reused for a while, and the last record of some keys is a tombstone. */
export function recordOf(name: string): { key: string; isTombstone: boolean } {
  const [producer, sequence] = name.split(':').map(Number)
  return { key: `${producer}.${Math.floor(sequence / 60)}.${sequence % 5}`, isTombstone: sequence % 60 > 56 }
}

function batchOf(producer: Producer, sequenceFirst: number, count: number): Uint8Array {
  const records = Array.from({ length: count }, (_, index) => {
    const name = `${producer.id - NAMED_PRODUCER_ID_MIN}:${sequenceFirst + index}`
    const { key, isTombstone } = recordOf(name)
    return { key: Buffer.from(key), value: isTombstone ? null : Buffer.from(name) }
  })
  const { region, length } = encodeBatch(records, {
    producerId: producer.id,
    producerEpoch: 1,
    sequenceFirst,
    timestampMs: 1,
  })
  stampBatch(region, 0, { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
  return region.u8.slice(0, length)
}

export function* namesOf(bytes: Uint8Array): Generator<[name: string, offset: number]> {
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  for (let at = 0; at < bytes.length; at += batchLength(region, at)) {
    for (const [index, { value }] of decodeRecords(region, at).entries()) {
      const offset = batchRecordOffset(region, at, index)
      const sequence = batchSequenceFirst(region, at) + offset - batchBaseOffset(region, at)
      const name = `${batchProducerId(region, at) - NAMED_PRODUCER_ID_MIN}:${sequence}`
      yield [value === null ? name : Buffer.from(value).toString(), offset]
    }
  }
}
