// How the idempotent producers of Kafka's clients appear in batch headers. `ProducerTable` applies Kafka's rule to them.
//
//   id     UNNAMED_PRODUCER_ID_MIN + (the hour in which it was issued, modulo 256) * 2^42 + 42 random bits
//   epoch  2^31 + Kafka's epoch. The top bit selects the rule, because a name's id may lie in any range.

import { UNNAMED_PRODUCER_ID_MIN } from '../../format/layout.js'

const HOUR_MS = 3600 * 1000
const HOURS = 256
const RANDOM_IDS = 2 ** 42
const EPOCH_MIN = 2 ** 31
const SEQUENCES = 2 ** 31

/** A producer may be evicted after being idle for this long. */
export const KAFKA_PRODUCER_IDLE_MS = 3 * HOUR_MS
/** The maximum number of Kafka producers per partition. It may be exceeded to keep producers that have unacknowledged batches. */
export const KAFKA_PRODUCERS_MAX = 10_000
/**
 * This many of a partition's most recent Kafka producers never expire. An id's age wraps, so during 4 of every 256 hours an expired
 * producer is mistaken for a new one whose first batch is missing. The number is small because each segment's snapshot repeats them.
 */
export const KAFKA_PRODUCERS_KEPT = 256

/** `random` must have at least 6 bytes. */
export function newKafkaProducerId(dateMs: number, random: Buffer): number {
  const hour = Math.floor(dateMs / HOUR_MS) % HOURS
  return UNNAMED_PRODUCER_ID_MIN + hour * RANDOM_IDS + (random.readUIntBE(0, 6) % RANDOM_IDS)
}

export const isKafkaProducerId = (id: number): boolean => Number.isSafeInteger(id) && id >= UNNAMED_PRODUCER_ID_MIN

/** Converts a Kafka client's epoch to the epoch stored in batch headers. */
export const kafkaEpoch = (epoch: number): number => EPOCH_MIN + epoch

/** Whether the id and epoch belong to a Kafka producer. Pass the epoch as it is stored in a batch header. */
export const isKafkaProducer = (id: number, epoch: number): boolean =>
  epoch >= EPOCH_MIN && id >= UNNAMED_PRODUCER_ID_MIN

export const kafkaSequenceAfter = (sequenceFirst: number, recordCount: number): number =>
  (sequenceFirst + recordCount) % SEQUENCES

/** Whether the id was issued too recently for its producer to have expired. Allows the issuer's clock to be an hour ahead. */
export function isRecentKafkaProducer(id: number, dateMs: number): boolean {
  const issuedHour = Math.floor((id - UNNAMED_PRODUCER_ID_MIN) / RANDOM_IDS)
  const ageHours = (Math.floor(dateMs / HOUR_MS) - issuedHour + HOURS) % HOURS
  return ageHours * HOUR_MS < KAFKA_PRODUCER_IDLE_MS || ageHours === HOURS - 1
}
