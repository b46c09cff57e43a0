// Formats records and gaps as text or JSON.

import type { Codec, Gap, LogRecord } from '@walrus-log/actors'
import type { Shown } from '@walrus-log/console'
import { keyText, printable, toBase64, toJson, toUtf8 } from '@walrus-log/core'
import type { Output } from './output.js'

export { printable }

type PrintedRecord = Pick<
  LogRecord<unknown>,
  'value' | 'bytes' | 'key' | 'headers' | 'offset' | 'timestamp' | 'partition'
> &
  Partial<Pick<LogRecord, 'isRedriven'>>

const LINE_ENDS = /[\r\n]+/g

type ValueText = (record: Pick<PrintedRecord, 'value' | 'bytes'>) => string

const VALUE_TEXTS: Record<Codec, ValueText> = {
  utf8: ({ value }) => String(value),
  bytes: ({ bytes }) => (bytes ? toBase64(bytes) : ''),
  // Printed as stored, because re-encoding would round large numbers. JSON has line breaks only between tokens, so replacing them is safe.
  json: ({ value, bytes }) => (bytes ? toUtf8(bytes).replace(LINE_ENDS, ' ') : toJson(value)),
  msgpack: ({ value }) => toJson(value),
}

/** The value as one line of text: JSON as it was stored, bytes as base64. */
export function valueAsText(record: Pick<PrintedRecord, 'value' | 'bytes'>, codec: Codec): string {
  return VALUE_TEXTS[codec](record)
}

/** Whether the value's text must be quoted to become JSON. */
const IS_TEXT: Record<Codec, boolean> = { utf8: true, bytes: true, json: false, msgpack: false }

/** One JSON object: partition, offset, timestamp (ms), key, headers if there are any, value. */
export function recordAsJson(record: PrintedRecord, codec: Codec): string {
  const { partition, offset, timestamp, key, headers } = record
  const isText = IS_TEXT[codec]
  const value =
    record.bytes === null ? 'null' : isText ? JSON.stringify(valueAsText(record, codec)) : valueAsText(record, codec)
  const parts = [
    `"partition":${partition}`,
    `"offset":${offset}`,
    `"timestamp":${timestamp}`,
    `"key":${key === null ? 'null' : JSON.stringify(keyText(key))}`,
    ...(headers ? [`"headers":${toJson(headers)}`] : []),
    `"value":${value}`,
  ]
  return `{${parts.join(',')}}`
}

/** Whether the record is a redriven dead letter. */
export function isRedriven(record: Partial<Pick<LogRecord, 'isRedriven'>>): boolean {
  try {
    return record.isRedriven === true
  } catch {
    // The record's headers cannot be decoded.
    return false
  }
}

/** The human-readable form: position, time, key, and as much of the value as fits. */
export function recordAsLine(record: PrintedRecord, codec: Codec, columns: number): string {
  const { partition, offset, timestamp, key } = record
  const head = `${partition}/${offset}  ${timeText(timestamp)}  ${key === null ? '' : `${keyText(key)}  `}`
  const mark = isRedriven(record) ? '(redriven)  ' : ''
  const line = printable(head + mark + (record.bytes === null ? '(no value)' : valueAsText(record, codec)))
  return line.length <= columns ? line : `${line.slice(0, Math.max(columns - 1, 20))}…`
}

/** Formats a timestamp. Falls back to milliseconds, because earlier versions accepted timestamps outside the range of `Date`. */
export function timeText(ms: number): string {
  const date = new Date(ms)
  return Number.isNaN(date.getTime()) ? `${ms} ms` : date.toISOString()
}

export function gapAsJson({ partition, gap, from, to }: Gap): string {
  return JSON.stringify({ partition, gap, from, to })
}

export function gapAsLine({ partition, gap, from, to }: Pick<Gap, 'partition' | 'gap' | 'from' | 'to'>): string {
  return `${partition}/${from}  (${gap}: records ${from} to ${to - 1} are missing)`
}

/** A `lengthMax` that never truncates a record. */
export const UNLIMITED_LENGTH = 2 ** 27

export function shownText(shown: Shown | null): string {
  if (shown === null) return '(no value)'
  return `${shown.form === 'hex' ? '0x' : ''}${shown.text}${shown.isCut ? '…' : ''}`
}

/** Formats the text as one line, truncated only on a terminal. */
export function fitToLine(text: string, { isTerminal, columns = 120 }: Pick<Output, 'isTerminal' | 'columns'>): string {
  const line = printable(isTerminal ? text.slice(0, columns + 1) : text)
  return !isTerminal || line.length <= columns ? line : `${line.slice(0, Math.max(columns - 1, 20))}…`
}
