// The rules of the Kafka listener's records.

import { foundIn } from '../world-rule.mjs'

const inHandlers = foundIn('@kafka/records/handlers', 'Kafka records: ')
const inTranscoding = foundIn('@kafka/records/transcoding', 'Kafka records: ')

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const KAFKA_RECORDS_RULES = [
  inHandlers('stall no reader', 'a fetch reads on until it has a visible record', [
    'records/fetch',
    '«progress.bytes > 0 && this.#bytes >= minBytes»',
    'true',
  ]),
  inHandlers('stall no reader', 'the reported end follows the last visible record', [
    'records/visible-end',
    '«isHidden(region, record, topic)»',
    'false',
  ]),
  inHandlers('compaction has removed', 'a remembered end is dropped once its record is gone', [
    'records/fetch',
    "«topic.config.cleanup === 'compact'»",
    'false',
  ]),
  inHandlers('out of range only once', 'only confirmed offsets make a fetch out of range', [
    'records/fetch',
    '«await partition.confirmedOffsets()»',
    'partition.offsets()',
  ]),
  inHandlers('keeps the order of requests', 'appends wait while decompression holds too much', [
    'records/pacing',
    '«this.#inflatedBytes < INFLATED_BYTES_MAX»',
    'true',
  ]),
  inTranscoding('earliest and latest time', 'a batch is split where its times lie too far apart', [
    'records/from-kafka',
    '«Math.abs(timestamp - part.timestampFirst) >= 2 ** 31»',
    'false',
  ]),
  inTranscoding('too far from the first', 'a run of records ends where a time needs another batch', [
    'records/to-kafka',
    '«Math.abs(timestampSum) >= 2 ** 31»',
    'false',
  ]),
  inTranscoding('before its own content', 'an LZ4 match stays within its frame', [
    'records/lz4-frame',
    '«distance > to - first»',
    'false',
  ]),
]
