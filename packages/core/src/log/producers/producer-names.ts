// How a `producerId`, here called a name, appears in batch headers.

import { createHash } from 'node:crypto'
import { NAMED_PRODUCER_ID_MIN } from '../../format/layout.js'
import { PARTITIONS_MAX } from '../../limits.js'
import { SCHEDULE_TOPIC } from '../topics/schedule-topic.js'
import { STAGING_TOPIC } from '../topics/staging-topic.js'

/** Derives an id from 52 bits of the name's SHA-256. */
export function producerIdOf(name: string): number {
  const digest = createHash('sha256').update(name).digest()
  return NAMED_PRODUCER_ID_MIN + digest.readUIntBE(0, 6) * 16 + (digest[6] & 15)
}

const FENCE_DISTANCE = 2 ** 50

const shifted = (id: number, distance: number): number =>
  NAMED_PRODUCER_ID_MIN + ((id - NAMED_PRODUCER_ID_MIN + distance) % NAMED_PRODUCER_ID_MIN)

/** The id of the batches by which a cluster marks that the producer was opened. */
export const fenceOf = (producer: number): number => shifted(producer, FENCE_DISTANCE)

/** The inverse of `fenceOf`. */
export const fencedBy = (fence: number): number => shifted(fence, NAMED_PRODUCER_ID_MIN - FENCE_DISTANCE)

/** A cluster opens this producer to make every replica evict idle names at the same offset. No name is expected to have this id. */
export const EVICTOR: number = NAMED_PRODUCER_ID_MIN + 2 ** 50 - 1
export const EVICTOR_FENCE: number = fenceOf(EVICTOR)

/** The scheduler, transactions and ingest append a number to these, which is below `PARTITIONS_MAX`. */
const RESERVED_PREFIXES = [`${SCHEDULE_TOPIC}/`, `${STAGING_TOPIC}/`, 'walrus-ingest-']

let reservedIds: Set<number> | undefined

/**
 * Whether Walrus itself writes to applications' topics under this id, and relies on its sequences for ever. Journals and entities need no
 * such protection, because each of their partitions has only one name.
 */
export function isReservedProducer(id: number): boolean {
  reservedIds ??= new Set(
    RESERVED_PREFIXES.flatMap((prefix) => Array.from({ length: PARTITIONS_MAX }, (_, at) => producerIdOf(prefix + at))),
  )
  return id === EVICTOR || reservedIds.has(id)
}
