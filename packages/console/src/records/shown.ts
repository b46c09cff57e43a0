// Converts records and values to plain data for the page and the commands. Numbers are never rounded, and truncation is flagged.

import { isUtf8 } from 'node:buffer'
import { types } from 'node:util'
import type { Codec, DeadLetter, JobInfo, LogRecord, PendingRecord } from '@walrus-log/actors'
import { isError, toUtf8 } from '@walrus-log/core'

/** A key, a value or headers, as text. */
export interface Shown {
  /**
   * `'json'`: as stored. `'msgpack'`: like JSON, but with `0x…` for bytes, `Date(…)`, and map keys of any type. `'hex'`: bytes that are not
   * text or cannot be decoded.
   */
  form: 'text' | 'json' | 'msgpack' | 'hex'
  /** The content in that form. */
  text: string
  /** Set if `text` is truncated. */
  isCut?: true
  /** Set if `text` shows the result of the `decode` option, and not the stored bytes. */
  isDecoded?: true
  /** Why `decode` has failed for this value. `text` then shows the stored bytes. */
  decodeError?: string
}

/** A record as plain data. */
export interface ShownRecord {
  /** The record's partition. */
  partition: number
  /** The record's offset. */
  offset: number
  /** Milliseconds since 1970. */
  timestamp: number
  /** Null if the record has no key. */
  key: Shown | null
  /** Null if the record has no headers. */
  headers: Shown | null
  /** Null if the record has no value. */
  value: Shown | null
  /** The size of the value in bytes. */
  bytes: number
  /** Set if the record is a dead letter. */
  deadLetter?: DeadLetter
  /** Set if the record is a redriven dead letter. Only the group named here receives it. */
  redriven?: DeadLetter
}

/** A job as plain data. Its error is truncated like its values, and a preview has no stack. */
export interface ShownJob extends Omit<JobInfo, 'input' | 'progress' | 'saved' | 'result'> {
  /** Null if the job has no input, or its record is damaged. */
  input: Shown | null
  /** The last progress, while it runs. A read-only log does not know it. */
  progress?: Shown | undefined
  /** The state that it has last saved. */
  saved?: Shown | undefined
  /** The handler's result, if it has returned one. */
  result?: Shown | null | undefined
  /** How long the last attempt of a finished job took, if that is known. */
  durationMs?: number | undefined
  /** Set if its input, result or error cannot be read from the log. */
  isDamaged?: true | undefined
}

/** The maximum length of a value in a list, in characters. */
export const PREVIEW_LENGTH = 400
/** The maximum length of a value shown on its own. Much longer text freezes the page. */
export const DETAIL_LENGTH = 100_000
/** About how many characters of values a list may have, beside its previews. It may be made inside an application, which must survive that. */
export const LIST_LENGTH_MAX = 16 * 1024 * 1024
/** Previews do not decode values above this size, because a list of them would block the thread for seconds. */
export const PREVIEW_DECODE_BYTES = 256 * 1024
// biome-ignore lint/suspicious/noControlCharactersInRegex: bytes with these are not shown as text.
const CONTROL = /[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]/

/** The `lengthMax` for a value in a list that has `left` characters to spare. */
export const lengthWithin = (left: number, lengthMax = PREVIEW_LENGTH): number =>
  Math.min(lengthMax, Math.max(Math.floor(left), PREVIEW_LENGTH))

export function showRecord(record: LogRecord<unknown>, codec: Codec, lengthMax = PREVIEW_LENGTH): ShownRecord {
  const { partition, offset, timestamp, key, bytes } = record
  const headers = attempt(() => record.headers)
  const deadLetter = letterIn(headers?.['walrus-dead-letter'], lengthMax)
  // A stage may have passed the header on from its input.
  const redriven = attempt(() => record.isRedriven) ? letterIn(headers?.['walrus-redriven'], lengthMax) : undefined
  return {
    partition,
    offset,
    timestamp,
    key: key && showBytes(key, Math.max(lengthMax, PREVIEW_LENGTH)),
    headers:
      headers === undefined ? { form: 'text', text: '(cannot be decoded)' } : headers && showValue(headers, lengthMax),
    value: showStored(record, codec, lengthMax),
    bytes: bytes?.length ?? 0,
    ...(deadLetter && { deadLetter }),
    ...(redriven && { redriven }),
  }
}

/** Any producer can write this header, so each field is coerced to its expected type. A preview has no stack. */
function letterIn(header: unknown, lengthMax: number): DeadLetter | undefined {
  const letter = header as Partial<DeadLetter> | null | undefined
  if (typeof letter?.topic !== 'string' || typeof letter.group !== 'string') return undefined
  const text = (part: unknown): string => (typeof part === 'string' ? part.slice(0, 2000) : '')
  const number = (part: unknown): number => (typeof part === 'number' ? part : 0)
  return {
    topic: text(letter.topic),
    partition: number(letter.partition),
    offset: number(letter.offset),
    timestamp: number(letter.timestamp),
    group: text(letter.group),
    attempts: number(letter.attempts),
    error: text(letter.error),
    ...(typeof letter.stack === 'string' && lengthMax > PREVIEW_LENGTH && { stack: letter.stack.slice(0, lengthMax) }),
    ...(letter.isEdited === true && { isEdited: true }),
  }
}

export function showStored(
  record: { bytes: Uint8Array | null; value: unknown },
  codec: Codec,
  lengthMax = PREVIEW_LENGTH,
): Shown | null {
  const { bytes } = record
  if (bytes === null) return null
  if (codec !== 'msgpack') return showBytes(bytes, lengthMax, codec)
  if (lengthMax <= PREVIEW_LENGTH && bytes.length > PREVIEW_DECODE_BYTES)
    return { form: 'msgpack', text: '', isCut: true }
  return attempt(() => showValue(record.value, lengthMax)) ?? showHex(bytes, lengthMax)
}

export function showBytes(bytes: Uint8Array, lengthMax = PREVIEW_LENGTH, codec: Codec = 'bytes'): Shown {
  let end = Math.min(bytes.length, lengthMax)
  // Do not split a UTF-8 sequence.
  for (let back = 0; back < 3 && end < bytes.length && (bytes[end] & 0xc0) === 0x80; back++) end--
  const head = bytes.subarray(0, end)
  const text = isUtf8(head) ? toUtf8(head) : undefined
  if (text === undefined || (codec === 'bytes' && CONTROL.test(text))) return showHex(bytes, lengthMax)
  return { form: codec === 'json' ? 'json' : 'text', text, ...(end < bytes.length && { isCut: true }) }
}

function showHex(bytes: Uint8Array, lengthMax: number): Shown {
  const head = bytes.subarray(0, Math.min(lengthMax / 2, bytes.length))
  return { form: 'hex', text: hexOf(head), ...(head.length < bytes.length && { isCut: true }) }
}

export const hexOf = ({ buffer, byteOffset, byteLength }: ArrayBufferView): string =>
  Buffer.from(buffer, byteOffset, byteLength).toString('hex')

/** Formats a decoded value. It stops at `lengthMax`, so the cost does not depend on the value's size. */
export function showValue(value: unknown, lengthMax = PREVIEW_LENGTH): Shown {
  let text = ''
  const ancestors = new Set<unknown>()
  const list = <Item>(open: string, items: Iterable<Item>, put: (item: Item) => void, close: string): void => {
    text += open
    let separator = ''
    for (const item of items) {
      if (text.length > lengthMax) return
      text += separator
      separator = ','
      put(item)
    }
    text += close
  }
  const putEntry = ([name, member]: [unknown, unknown]): void => {
    put(name)
    text += ':'
    put(member)
  }
  const put = (part: unknown): void => {
    const scalar = ancestors.has(part) ? '(circular)' : scalarText(part, lengthMax)
    text += scalar ?? ''
    if (scalar !== undefined) return
    ancestors.add(part)
    if (Array.isArray(part) || types.isSet(part) || types.isTypedArray(part))
      list('[', part as Iterable<unknown>, put, ']')
    else list('{', types.isMap(part) ? part : Object.entries(part as object), putEntry, '}')
    ancestors.delete(part)
  }
  put(value)
  return text.length > lengthMax
    ? { form: 'msgpack', text: text.slice(0, lengthMax), isCut: true }
    : { form: 'msgpack', text }
}

/** Formats a scalar. Returns undefined for a container, such as an array or an object. */
function scalarText(value: unknown, lengthMax: number): string | undefined {
  if (typeof value === 'string') return JSON.stringify(value.slice(0, lengthMax))
  if (typeof value !== 'object' || value === null) return Object.is(value, -0) ? '-0' : String(value)
  if (types.isUint8Array(value)) return `0x${hexOf(value.subarray(0, Math.min(lengthMax, value.length)))}`
  if (types.isArrayBuffer(value)) return scalarText(new Uint8Array(value), lengthMax)
  if (types.isDataView(value)) return `0x${hexOf(value)}`
  if (types.isDate(value)) return `Date(${JSON.stringify(value)})`
  if (isError(value)) return `Error(${scalarText(`${value.name}: ${value.message}`, lengthMax)})`
  return types.isRegExp(value) ? `RegExp(${JSON.stringify(String(value))})` : undefined
}

/** Returns the result of `decode`, or undefined if it throws. */
export function attempt<Result>(decode: () => Result): Result | undefined {
  try {
    return decode()
  } catch {
    return undefined
  }
}

const UNITS = Object.entries({ d: 86_400_000, h: 3_600_000, min: 60_000, s: 1000, ms: 1 })

/** A recurring record's schedule, as in `0 2 1 * * (Europe/Berlin)` or `every 90 min`. A period is never rounded. */
export function scheduleText({ cron, timeZone, everyMs }: PendingRecord): string | undefined {
  if (everyMs === undefined) return cron && `${cron} (${timeZone})`
  const [unit, unitMs] = UNITS.find(([, ms]) => everyMs % ms === 0)!
  return `every ${everyMs / unitMs} ${unit}`
}
