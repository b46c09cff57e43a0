// Mutation rules for the Kafka listener's records.

import { foundIn } from '../world-rule.mjs'

const inHandlers = foundIn('@kafka/records/handlers', 'Kafka records: ')
const inTranscoding = foundIn('@kafka/records/transcoding', 'Kafka records: ')

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const KAFKA_RECORDS_RULES = [
  inHandlers('never stalls a reader', 'a fetch keeps reading until it finds a visible record', [
    'records/fetch',
    '«progress.bytes > 0 && this.#bytes >= minBytes»',
    'true',
  ]),
  inHandlers('never stalls a reader', 'the reported end follows the last visible record', [
    'records/visible-end',
    '«isHidden(region, record, topic)»',
    'false',
  ]),
  inHandlers('compaction has removed', 'a cached end offset is dropped once compaction removes its record', [
    'records/fetch',
    "«topic.config.cleanup === 'compact'»",
    'false',
  ]),
  inHandlers('only after confirming', 'only confirmed offsets make a fetch out of range', [
    'records/fetch',
    '«await partition.confirmedOffsets()»',
    'partition.offsets()',
  ]),
  inHandlers('preserves request order', 'appends wait while too many decompressed bytes are in memory', [
    'records/pacing',
    '«this.#inflatedBytes < INFLATED_BYTES_MAX»',
    'true',
  ]),
  inTranscoding('preserves extreme timestamps', 'a produced batch is split if its timestamps are too far apart', [
    'records/from-kafka',
    '«Math.abs(timestamp - part.timestampFirst) >= 2 ** 31»',
    'false',
  ]),
  inTranscoding('too far from the first', 'a fetch starts a new batch if a timestamp delta would overflow', [
    'records/to-kafka',
    '«Math.abs(timestampSum) >= 2 ** 31»',
    'false',
  ]),
  inTranscoding('before the start of its content', 'an LZ4 match stays within its frame', [
    'records/lz4-frame',
    '«distance > to - first»',
    'false',
  ]),
]
