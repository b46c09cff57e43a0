import { ATTRIBUTE_THINNED, BATCH_HEADER_BYTES, closeBatch, Region, STAGING_TOPIC, stampBatch } from '@walrus-log/core'
import type { EncodedRecords } from './protocol.js'

/** The `producerId` with which the coordinator appends to a partition. */
export const producerNameOf = (partition: number): string => `${STAGING_TOPIC}/${partition}`

/** See `PartitionProducer.append`. */
export const attributesOf = ({ records }: EncodedRecords): number => (records.length === 0 ? ATTRIBUTE_THINNED : 0)

/** Encodes consecutive batches of an idempotent producer, for a partition that is not reached through a lane. */
export function closedBatches(
  batches: readonly EncodedRecords[],
  producer: { producerId: number; producerEpoch: number; sequenceFirst: number },
): Uint8Array {
  const region = Region.allocate(batches.reduce((bytes, { records }) => bytes + BATCH_HEADER_BYTES + records.length, 0))
  let at = 0
  let { sequenceFirst } = producer
  for (const batch of batches) {
    const end = at + BATCH_HEADER_BYTES + batch.records.length
    region.put(at + BATCH_HEADER_BYTES, batch.records)
    closeBatch(region, at, end, { ...batch, ...producer, sequenceFirst, attributes: attributesOf(batch) })
    stampBatch(region, at, { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
    sequenceFirst += batch.recordCount
    at = end
  }
  return region.u8
}
