// Converts between a value and the text that a user types. A value gets a draft only if reading that draft gives the same value back.

import { isUtf8 } from 'node:buffer'
import { isDeepStrictEqual, types } from 'node:util'
import type { Codec, LogRecord } from '@walrus-log/actors'
import { isPlainObject, NESTING_MAX, shown, WalrusError } from '@walrus-log/core'
import { attempt, DETAIL_LENGTH, hexOf, showBytes } from './shown.js'

/** `'text'` is JSON in a topic with the codec `'json'` or `'msgpack'`. `'none'` is a record without a value. */
export interface Draft {
  format: 'text' | 'hex' | 'none'
  text: string
}

/** The maximum length of a draft, in characters. */
export const DRAFT_LENGTH_MAX = DETAIL_LENGTH

/** Everything but msgpack is kept as bytes, so that it is stored as it was typed. */
export type ParsedDraft = { bytes: Uint8Array; value?: undefined } | { value: unknown; bytes?: undefined }

const invalid = (field: string, problem: string): WalrusError =>
  new WalrusError('INVALID_ARGUMENT', `the ${field === 'headers' ? 'headers field' : field} ${problem}`, { field })

/** Throws `INVALID_ARGUMENT` if the value is too large, or if editing it as text would change other parts of it. */
export function draftOf(record: LogRecord<unknown>, codec: Codec): Draft {
  const { bytes } = record
  if (bytes === null) return { format: 'none', text: '' }
  const remedy = 'redrive it from your code, with redrive({ partition, offset, value })'
  const tooLarge = invalid('value', `has more than ${DRAFT_LENGTH_MAX} characters, too many to edit here; ${remedy}`)
  if (bytes.length > 3 * DRAFT_LENGTH_MAX) throw tooLarge
  const draft = codec === 'msgpack' ? attempt(() => draftOfValue(record.value)) : draftOfBytes(bytes, codec)
  if (draft === undefined)
    throw invalid('value', `has a part that an edit would change, such as a Set, a Map, an error or NaN; ${remedy}`)
  if (draft.text.length > DRAFT_LENGTH_MAX) throw tooLarge
  return draft
}

function draftOfBytes(bytes: Uint8Array, codec: Codec): Draft {
  const text = Buffer.from(bytes).toString()
  // A browser's text field turns a carriage return into a line feed.
  const isText = showBytes(bytes, bytes.length, codec).form !== 'hex' && !/[\0\r]/.test(text)
  return isText ? { format: 'text', text } : { format: 'hex', text: hexOf(bytes) }
}

function draftOfValue(value: unknown): Draft | undefined {
  const text = JSON.stringify(tagged(value), null, 2)
  // Cloning turns a `Buffer` into a `Uint8Array`, as decoding msgpack does.
  return isDeepStrictEqual(structuredClone(readTagged(text, 'value')), structuredClone(value))
    ? { format: 'text', text }
    : undefined
}

/** Throws `INVALID_ARGUMENT` unless the draft is a value of the codec. */
export function readDraft({ format, text }: Draft, codec: Codec): ParsedDraft {
  if (format === 'none') return { value: null }
  if (codec === 'msgpack') {
    if (format === 'hex') throw invalid('value', 'of a msgpack topic cannot be hex; write it as JSON')
    const value = readTagged(text, 'value')
    // A redrive would take undefined to mean that the letter is not edited.
    if (value === undefined) throw invalid('value', 'cannot be undefined as a whole; write null instead')
    return { value }
  }
  const bytes = readBytes(format, text, 'value')
  if (codec !== 'bytes' && !isUtf8(bytes)) throw invalid('value', `is not UTF-8, which the codec ${codec} requires`)
  if (codec === 'json' && isDeeperThan(readJson(bytes.toString(), 'value'), NESTING_MAX))
    throw invalid('value', `is nested more than ${NESTING_MAX} levels deep`)
  return { bytes }
}

function isDeeperThan(json: unknown, levels: number): boolean {
  if (typeof json !== 'object' || json === null) return false
  return levels === 0 || Object.values(json).some((member) => isDeeperThan(member, levels - 1))
}

export function readBytes(format: 'text' | 'hex', text: string, field: string): Buffer {
  if (format === 'text') return Buffer.from(wellFormed(text, field))
  const digits = text.replace(/^\s*0x|\s/g, '')
  if (digits.length % 2 === 0 && !/[^\da-f]/i.test(digits)) return Buffer.from(digits, 'hex')
  throw invalid(field, 'is not hex; write two digits for each byte, as in 00ff')
}

function wellFormed(text: string, field: string): string {
  if (text.isWellFormed()) return text
  throw invalid(field, 'has a lone surrogate, which UTF-8 cannot encode; remove it')
}

function readJson(text: string, field: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    throw invalid(field, `is not JSON: ${(error as Error).message}`)
  }
}

/** Replaces what JSON lacks with objects such as `{ "$date": … }`. */
function tagged(value: unknown): unknown {
  if (value === undefined) return { $undefined: true }
  if (typeof value === 'bigint') return { $bigint: String(value) }
  if (types.isDate(value)) return { $date: value.toISOString() }
  if (types.isUint8Array(value)) return { $bytes: hexOf(value) }
  if (Array.isArray(value)) return value.map(tagged)
  if (typeof value !== 'object' || value === null || !isPlainObject(value)) return value
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, tagged(member)]))
}

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|(-?\d[\d.eE+-]*)/g
/** Much deeper values would overflow the stack. */
const DEPTH_MAX = 100

/** A number's digits, without its sign, point, exponent and outer zeros. */
const significant = (number: string): string => /[1-9](?:\d*[1-9])?/.exec(number.replace(/[eE].*|\./g, ''))?.[0] ?? ''

/** Reads JSON with the objects of `tagged`, for msgpack. Throws `INVALID_ARGUMENT` for anything that would not be stored as typed. */
export function readTagged(text: string, field: string): unknown {
  const parsed = readJson(text, field)
  for (const [, digits] of text.matchAll(STRING_OR_NUMBER)) {
    const number = Number(digits ?? 0)
    if (!Number.isFinite(number) || significant(digits ?? '0') !== significant(String(number)))
      throw invalid(
        field,
        `has the number ${shown(digits)}, which would be rounded; write it with fewer digits, or as {"$bigint": "…"}`,
      )
  }
  const read = (value: unknown, depth: number): unknown => {
    if (typeof value === 'string') return wellFormed(value, field)
    if (typeof value !== 'object' || value === null) return value
    if (depth === DEPTH_MAX) throw invalid(field, `is nested more than ${DEPTH_MAX} levels deep`)
    if (Array.isArray(value)) return value.map((member) => read(member, depth + 1))
    if (Object.hasOwn(value, '__proto__')) throw invalid(field, 'has a field __proto__, which msgpack would rename')
    const entries = Object.entries(value)
    if (entries.length === 1 && TAGS.includes(entries[0][0])) return untagged(...entries[0], field)
    return Object.fromEntries(entries.map(([name, member]) => [wellFormed(name, field), read(member, depth + 1)]))
  }
  return read(parsed, 0)
}

const TAGS = ['$undefined', '$bigint', '$date', '$bytes']

function untagged(tag: string, content: unknown, field: string): unknown {
  if (tag === '$undefined' && content === true) return undefined
  if (typeof content === 'string') {
    if (tag === '$bytes') return readBytes('hex', content, field)
    if (tag === '$bigint' && /^-?\d+$/.test(content)) return BigInt(content)
    // The comparison refuses 31 February, and times without a zone.
    const iso = tag === '$date' && new Date(content).toJSON()
    if (iso && [iso, iso.replace('.000Z', 'Z')].includes(content)) return new Date(content)
  }
  const forms = '{"$date": "2026-01-31T12:00:00Z"}, {"$bigint": "1"}, {"$bytes": "00ff"} or {"$undefined": true}'
  throw invalid(field, `has an invalid ${tag}; write it as in ${forms}`)
}
