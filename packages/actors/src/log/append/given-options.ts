import { types } from 'node:util'
import { shown, WalrusError } from '@walrus-log/core'
import { durabilityLevel } from '../shared/durability.js'
import { NO_RECORD_OPTIONS, type RecordOptions } from '../shared/options.js'
import { encodeHeaders, encodeKey } from '../values/codec.js'

/** The strongest durability that a record may name. Only a whole topic waits for the store, and a scratch directory keeps nothing. It changes with the topic's. */
export type DurabilityMax = () => 'none' | 'disk' | 'store'

const UP_TO_DISK: DurabilityMax = () => 'disk'

/** A record's options, checked and encoded. */
export interface GivenOptions {
  key: Uint8Array | undefined
  headers: Uint8Array | undefined
  timestamp: number | undefined
  /** 0: the topic's own. */
  level: number
  sequence: number | undefined
}

const NOTHING_GIVEN: Readonly<GivenOptions> = Object.freeze({
  key: undefined,
  headers: undefined,
  timestamp: undefined,
  level: 0,
  sequence: undefined,
})

/** The latest time that a `Date` can have. */
const TIMESTAMP_MAX = 8.64e15

/** One object for all records: it is read at once, before any code of a caller runs again. */
const given: GivenOptions = { ...NOTHING_GIVEN }

/**
 * Reads each option once and checks it. The result is valid until the next call, from wherever that comes. Throws
 * `INVALID_ARGUMENT`; what a getter threw is its `cause`.
 */
export function takeOptions(
  options: RecordOptions,
  takesSequences: boolean,
  durabilityMax: DurabilityMax = UP_TO_DISK,
): Readonly<GivenOptions> {
  if (options === NO_RECORD_OPTIONS) return NOTHING_GIVEN
  if (typeof options !== 'object' || options === null) throw noOptions(options)
  let { key, headers, timestamp, durability, sequence }: RecordOptions = NO_RECORD_OPTIONS
  try {
    ;({ key, headers, timestamp, durability, sequence } = options)
  } catch (cause) {
    throw noOptions(options, cause)
  }
  if (sequence !== undefined) checkSequence(sequence, takesSequences)
  const timestampMs = timestamp === undefined ? undefined : timestampOf(timestamp)
  const level = recordLevel(durability, durabilityMax)
  const keyBytes = encodeKey(key)
  const headersBytes = encodeHeaders(headers)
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
    `a record's options must be an object such as { key, headers }, but ${shown(options)} was given; omit them if there are none`,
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
    // Readers would see the record, or wait for it, against the topic's setting.
    throw new WalrusError(
      'INVALID_ARGUMENT',
      "durability 'store' cannot be set for one record; set it for the topic, or await walrus.stored() after the append",
      { field: 'durability' },
    )
  }
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `a record's durability must be 'none', 'os' or 'disk', but ${shown(durability)} was given; use one of these`,
    { field: 'durability' },
  )
}

function timestampOf(time: number | Date): number {
  const timestampMs = types.isDate(time) ? Date.prototype.getTime.call(time) : time
  if (Number.isSafeInteger(timestampMs) && timestampMs >= 0 && timestampMs <= TIMESTAMP_MAX) return timestampMs
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `a timestamp must be a Date or a whole number of milliseconds since 1970 up to ${TIMESTAMP_MAX}, but ${shown(timestampMs)} was given; pass Date.now(), or round it`,
    { field: 'timestamp' },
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
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `a sequence must be a non-negative integer, but ${shown(sequence)} was given; number the producer's records from 0`,
    { field: 'sequence' },
  )
}
