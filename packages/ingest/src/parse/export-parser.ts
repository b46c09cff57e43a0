// Turns the lines or rows of an export (docs/reference/export.md) into records.

import { type Codec, RECORD_BYTES_MAX, toJson } from '@walrus-log/core'
import { EXPORT_FIELD, HAS_JSON_VALUES, headerEntries, packJson, unguardCell } from '../export-parts.js'
import type { ChunkText } from './chunk-text.js'
import { parseCsv } from './csv-parser.js'
import { memberText } from './key.js'
import type { ParsedRecord, ParserInput } from './parsed-record.js'
import type { ChunkRejects } from './rejects.js'
import { parseJsonLines, parseJsonSpans } from './text-parser.js'

/** The fields of a line or row. `value` is text (JSON text if the codec has JSON values). Null and undefined both mean "absent". */
type Fields = Record<string, unknown>

/** The maximum timestamp of a record. */
const TIMESTAMP_MAX = 8.64e15
/** A time zone is required, or the result would depend on the host's zone. */
const ISO_TIME = /^(?:\d{4}|\+\d{6})-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:?\d\d)$/

const VALUE_BYTES: Record<Codec, (text: string) => Uint8Array> = {
  bytes: (text) => Buffer.from(text),
  utf8: (text) => Buffer.from(text),
  json(text) {
    jsonOf(text, 'value')
    return Buffer.from(text)
  },
  msgpack: (text) => packJson(jsonOf(text, 'value')),
}

export function* parseExport(text: ChunkText, input: ParserInput, rejects: ChunkRejects): Generator<ParsedRecord> {
  const codec = input.codec!
  for (const { value, position } of objectsOf(text, input, rejects)) {
    let record: ParsedRecord | undefined
    try {
      const json = Buffer.from(value!.buffer, value!.byteOffset, value!.length).toString()
      const fields = input.table ? fieldsOfRow(json) : fieldsOfLine(json, codec)
      record = fields && recordOf(fields, codec, position)
    } catch (error) {
      rejects.add(text.bytes, position, (error as Error).message)
    }
    if (record) yield record
  }
}

function objectsOf(text: ChunkText, input: ParserInput, rejects: ChunkRejects): Generator<ParsedRecord> {
  if (input.table) return parseCsv(text, input, rejects)
  return input.spans ? parseJsonSpans(text, input.spans, undefined, rejects) : parseJsonLines(text, undefined, rejects)
}

/** An export has no line break in a value's JSON text, so a tool has added it. Every line break is between tokens, as is the space after a name. */
function withoutIndentation(json: string | undefined): string | undefined {
  if (!json?.includes('\n')) return json
  return json
    .split('\n')
    .map((line) => line.trim().replace(/^("[^"\\]*(?:\\.[^"\\]*)*":) /, '$1'))
    .join('')
}

function fieldsOfLine(json: string, codec: Codec): Fields {
  const fields: Fields = JSON.parse(json) ?? {}
  if (fields['value'] === undefined && fields['valueBase64'] === undefined) throw new Error('no field "value"')
  if (fields['tombstone'] === true) return { ...fields, value: null, valueBase64: null }
  // Take the value from the source text, because `JSON.parse` rounds large numbers.
  if (HAS_JSON_VALUES[codec]) fields['value'] = withoutIndentation(memberText(json, 'value'))
  return fields
}

/** Returns undefined for an empty row, and for a repeated header, which occurs if exports were concatenated. */
function fieldsOfRow(json: string): Fields | undefined {
  const cells: [string, string][] = Object.entries(JSON.parse(json))
  if (cells.every(([, cell]) => cell.trim() === '')) return undefined
  const fields: Fields = Object.fromEntries(cells.map(([name, cell]) => [name, unguardCell(cell)]))
  if (fields[EXPORT_FIELD] === EXPORT_FIELD) return undefined
  if (typeof fields['headers'] === 'string') fields['headers'] = jsonOf(fields['headers'], 'headers')
  return fields
}

function recordOf(fields: Fields, codec: Codec, position: number): ParsedRecord {
  if (fields[EXPORT_FIELD] !== codec) throw wrongField(fields, EXPORT_FIELD, `"${codec}", as in the first record`)
  const key = base64Of(fields, 'keyBase64') ?? bytesOf(fields, 'key', VALUE_BYTES.utf8)
  const value = base64Of(fields, 'valueBase64') ?? bytesOf(fields, 'value', VALUE_BYTES[codec]) ?? null
  if (value === null && key === undefined) throw new Error('neither a key nor a value; a tombstone needs a key')
  const headers = headersOf(fields)
  const bytes = (key?.length ?? 0) + (value?.length ?? 0) + (headers?.length ?? 0)
  if (bytes > RECORD_BYTES_MAX) throw new Error(`a record of ${bytes} bytes is over the limit of ${RECORD_BYTES_MAX}`)
  const partition = Number(fields['partition'] ?? 0)
  if (!Number.isSafeInteger(partition) || partition < 0)
    throw wrongField(fields, 'partition', 'an integer of at least 0')
  return { value, key, position, exported: { partition, timestamp: timestampOf(fields), headers } }
}

function bytesOf(fields: Fields, name: string, encode: (text: string) => Uint8Array): Uint8Array | undefined {
  const text = fields[name] ?? undefined
  if (text === undefined) return undefined
  if (typeof text !== 'string' || !text.isWellFormed()) throw wrongField(fields, name, 'well-formed text')
  return encode(text)
}

function base64Of(fields: Fields, name: string): Uint8Array | undefined {
  return bytesOf(fields, name, (text) => {
    // Node silently skips invalid characters, so validate the text by re-encoding the result.
    const bytes = Buffer.from(text, 'base64')
    if (bytes.toString('base64') !== text) throw wrongField(fields, name, 'base64')
    return bytes
  })
}

function headersOf(fields: Fields): Uint8Array | undefined {
  const packed = base64Of(fields, 'headersBase64')
  if (packed !== undefined) {
    try {
      toJson(headerEntries(packed))
    } catch {
      throw wrongField(fields, 'headersBase64', 'a msgpack map')
    }
    return packed
  }
  const headers = fields['headers'] ?? undefined
  if (headers === undefined) return undefined
  if (typeof headers !== 'object' || Array.isArray(headers)) throw wrongField(fields, 'headers', 'an object')
  return packJson(headers)
}

function timestampOf(fields: Fields): number {
  const time = fields['timestamp']
  const ms = typeof time !== 'string' ? time : ISO_TIME.test(time) ? Date.parse(time) : /^\d+$/.test(time) && +time
  if (typeof ms === 'number' && Number.isInteger(ms) && ms >= 0 && ms <= TIMESTAMP_MAX) return ms
  throw wrongField(fields, 'timestamp', 'milliseconds since 1970, or a time such as 2026-01-31T12:00:00.000Z')
}

function jsonOf(text: string, name: string): unknown {
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new Error(`${name} is not JSON: ${(error as Error).message}`)
  }
}

function wrongField(fields: Fields, name: string, wanted: string): Error {
  return new Error(`${name} must be ${wanted}; got ${JSON.stringify(fields[name]) ?? 'nothing'}`)
}
