import { checkOptionNames, invalidOption, shown, type Time, timeMsOf, WalrusError } from '@walrus-log/core'
import { durabilityLevel } from '../common/durability.js'
import { encodeKey } from '../values/codec.js'
import { encodeNewHeaders } from './new-headers.js'
import { NO_RECORD_OPTIONS, type RecordOptions } from './producer-options.js'
import { headersForQueue } from './queue-headers.js'

/**
 * The strongest durability that a single record may request. It is `'store'` only if the whole topic has that durability, and `'none'` in a
 * scratch directory, which does not outlive the process.
 */
export type DurabilityMax = () => 'none' | 'disk' | 'store'

const UP_TO_DISK: DurabilityMax = () => 'disk'

/** A record's options, checked and encoded. */
export interface EncodedRecordOptions {
  key: Uint8Array | undefined
  headers: Uint8Array | undefined
  timestamp: number | undefined
  /** 0 means the topic's durability. */
  level: number
  sequence: number | undefined
}

const NO_ENCODED_OPTIONS: Readonly<EncodedRecordOptions> = Object.freeze({
  key: undefined,
  headers: undefined,
  timestamp: undefined,
  level: 0,
  sequence: undefined,
})

const RECORD_OPTIONS: readonly string[] = ['key', 'headers', 'timestamp', 'durability', 'sequence', 'signal']

/** The largest timestamp that a `Date` can represent. */
const TIMESTAMP_MAX = 8.64e15

/** Reused for all records. This is safe because it is read before any user code runs again. */
const given: EncodedRecordOptions = { ...NO_ENCODED_OPTIONS }

/**
 * Reads and validates each option once. The result is valid until the next call in this thread. Throws `INVALID_ARGUMENT`; if a getter
 * threw, its error is the `cause`. `queue` is the topic's name, if it is a queue. `names` are the call's options, which include the first three of a record.
 */
export function encodeRecordOptions(
  options: RecordOptions,
  takesSequences: boolean,
  durabilityMax: DurabilityMax = UP_TO_DISK,
  queue?: string,
  names = RECORD_OPTIONS,
): Readonly<EncodedRecordOptions> {
  if (options === NO_RECORD_OPTIONS) return NO_ENCODED_OPTIONS
  if (typeof options !== 'object' || options === null) throw noOptions(options)
  let { key, headers, timestamp, durability, sequence }: RecordOptions = NO_RECORD_OPTIONS
  let isUsual = false
  try {
    // Most records have only these options, which are much quicker to compare than a list.
    for (const name in options) {
      isUsual = name === 'key' || name === 'headers' || name === 'timestamp'
      isUsual ||= name === 'sequence' && names === RECORD_OPTIONS
      if (!isUsual) break
    }
    ;({ key, headers, timestamp, durability, sequence } = options)
    isUsual &&= Object.getPrototypeOf(options) === Object.prototype
  } catch (cause) {
    throw noOptions(options, cause)
  }
  if (!isUsual) checkOptionNames(options, names)
  if (sequence !== undefined) checkSequence(sequence, takesSequences)
  const timestampMs = timestamp === undefined ? undefined : timestampOf(timestamp)
  const level = recordLevel(durability, durabilityMax)
  const keyBytes = encodeKey(key)
  let headersBytes = headers === undefined ? undefined : encodeNewHeaders(headers)
  if (queue !== undefined && headersBytes !== undefined)
    headersBytes = headersForQueue(headers!, headersBytes, keyBytes, queue)
  given.key = keyBytes
  given.headers = headersBytes
  given.timestamp = timestampMs
  given.level = level
  given.sequence = sequence
  return given
}

function noOptions(options: unknown, cause?: unknown): WalrusError {
  return new WalrusError(
    'INVALID_ARGUMENT',
    `a record's options must be an object such as { key, headers }; got ${shown(options)}`,
    { field: 'options', cause },
  )
}

function recordLevel(durability: RecordOptions['durability'], durabilityMax: DurabilityMax): number {
  if (durability === undefined) return 0
  if (durabilityMax() === 'none' && (durability === 'os' || durability === 'disk')) {
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `durability '${durability}' cannot be set for one record of a 'none' topic in a log that is opened by its URL; set it for the topic, or await walrus.stored() after the append`,
      { field: 'durability' },
    )
  }
  if (durability === 'none' || durability === 'os' || durability === 'disk') return durabilityLevel(durability)
  if (durability === 'store') {
    if (durabilityMax() === 'store') return 0
    // Refuse this option: the topic's durability decides when a record is visible, so readers would see it before it is in the store.
    throw new WalrusError(
      'INVALID_ARGUMENT',
      "durability 'store' cannot be set for one record; set it for the topic, or await walrus.stored() after the append",
      { field: 'durability' },
    )
  }
  throw invalidOption('durability', "'none', 'os' or 'disk'", durability)
}

function timestampOf(time: number | Time): number {
  const timestampMs = typeof time === 'number' ? time : (timeMsOf(time) ?? -1)
  if (Number.isSafeInteger(timestampMs) && timestampMs >= 0 && timestampMs <= TIMESTAMP_MAX) return timestampMs
  throw invalidOption(
    'timestamp',
    `a Date, a Temporal.Instant or an integer from 0 to ${TIMESTAMP_MAX} (milliseconds since 1970)`,
    timeMsOf(time) ?? time,
  )
}

function checkSequence(sequence: number, takesSequences: boolean): void {
  if (!takesSequences) {
    throw new WalrusError(
      'INVALID_ARGUMENT',
      'a sequence requires a producer that has a producerId and writes to one partition; set both, or omit the sequence',
      { field: 'sequence' },
    )
  }
  if (Number.isSafeInteger(sequence) && sequence >= 0) return
  throw invalidOption('sequence', 'a non-negative integer', sequence)
}
