// Formats records as an export that `walrus ingest` reads back. The format is specified in docs/reference/export.md.

import { isUtf8 } from 'node:buffer'
import { isDeepStrictEqual } from 'node:util'
import type { Codec, LogRecord } from '@walrus-log/actors'
import { toBase64, toJson, toUtf8 } from '@walrus-log/core'
import {
  EXPORT_FIELD,
  guardCell,
  HAS_JSON_VALUES,
  headerEntries,
  packJson,
  QUEUE_FIELD,
} from '@walrus-log/ingest/internal/export-parts.js'
import { isRedriven, timeText, valueAsText } from '../output/record-text.js'

export type ExportedRecord = Pick<
  LogRecord,
  'partition' | 'offset' | 'timestamp' | 'key' | 'bytes' | 'value' | 'headers' | 'packedHeaders' | 'isRedriven'
>

/** A key, a value or headers. `base64` is set only if `text` does not round-trip to the stored bytes. */
interface Part {
  text?: string | undefined
  base64?: string | undefined
}

/** Whether a format can hold the text as it is. */
type Fits = (text: string) => boolean

function textPart(bytes: Uint8Array | null, fits: Fits): Part {
  if (bytes === null) return {}
  const text = isUtf8(bytes) ? toUtf8(bytes) : undefined
  return text !== undefined && fits(text) ? { text } : { base64: toBase64(bytes) }
}

/** `describe` returns the JSON text and whether that text is exact. It throws if the bytes cannot be decoded. */
function jsonPart(bytes: Uint8Array | null, describe: (bytes: Uint8Array) => [string, boolean]): Part {
  if (bytes === null) return {}
  try {
    const [text, isExact] = describe(bytes)
    return isExact ? { text } : { text, base64: toBase64(bytes) }
  } catch {
    return { base64: toBase64(bytes) }
  }
}

const VALUE_PARTS: Record<Codec, (record: ExportedRecord, fits: Fits) => Part> = {
  bytes: ({ bytes }, fits) => textPart(bytes, fits),
  utf8: ({ bytes }, fits) => textPart(bytes, fits),
  json: (record) =>
    jsonPart(record.bytes, (bytes) => {
      const text = valueAsText(record, 'json').trim()
      return [text, Buffer.from(text).equals(bytes)]
    }),
  msgpack: (record) =>
    jsonPart(record.bytes, (bytes) => {
      const text = toJson(record.value)
      return [text, packJson(JSON.parse(text)).equals(bytes)]
    }),
}

function partsOf(record: ExportedRecord, codec: Codec, fits: Fits): Record<'key' | 'value' | 'headers', Part> {
  const headers = jsonPart(record.packedHeaders, (bytes) => {
    const text = toJson(record.headers)
    return [text, isDeepStrictEqual(Object.entries(JSON.parse(text)), headerEntries(bytes))]
  })
  return { key: textPart(record.key, fits), value: VALUE_PARTS[codec](record, fits), headers }
}

export function recordAsNdjson(record: ExportedRecord, codec: Codec, isJob = false): string {
  const { key, value, headers } = partsOf(record, codec, () => true)
  const quoted = (text: string | undefined) => (text === undefined ? undefined : JSON.stringify(text))
  const fields = {
    [QUEUE_FIELD]: isJob || undefined,
    partition: record.partition,
    offset: record.offset,
    timestamp: record.timestamp,
    key: quoted(key.text) ?? 'null',
    value: (HAS_JSON_VALUES[codec] ? value.text : quoted(value.text)) ?? 'null',
    headers: headers.text,
    keyBase64: quoted(key.base64),
    valueBase64: quoted(value.base64),
    headersBase64: quoted(headers.base64),
    tombstone: record.bytes === null || undefined,
    redriven: isRedriven(record) || undefined,
  }
  let line = `{"${EXPORT_FIELD}":"${codec}"`
  for (const [name, json] of Object.entries(fields)) if (json !== undefined) line += `,"${name}":${json}`
  return `${line}}`
}

/** `redriven`, which is never empty, comes last because spreadsheets drop empty cells at the end of a row. */
export const CSV_HEADER = `${EXPORT_FIELD},partition,offset,timestamp,key,value,headers,keyBase64,valueBase64,headersBase64,redriven`

export const JOBS_CSV_HEADER = `${CSV_HEADER},${QUEUE_FIELD}`

/** Spreadsheets drop these characters, and other programs treat a file that contains them as binary. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern is meant to match them.
const CONTROL = /[\x00-\x08\x0b\x0c\x0e-\x1f]/

export function recordAsCsv(record: ExportedRecord, codec: Codec, isJob = false): string {
  const { key, value, headers } = partsOf(record, codec, (text) => !CONTROL.test(text))
  const texts = [
    timeText(record.timestamp),
    key.text,
    value.text,
    headers.text,
    key.base64,
    value.base64,
    headers.base64,
  ]
  const cells = texts.map((text) => {
    const cell = guardCell(text ?? null)
    return /[",;\t\r\n]|^\s|\s$/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell
  })
  return [codec, record.partition, record.offset, ...cells, isRedriven(record)].join(',') + (isJob ? ',true' : '')
}
