// Converts stored headers for Kafka clients, and decides which records are hidden from them.

import { CONTROL_HEADER, REDRIVEN_HEADER, unpackValue } from '@walrus-log/actors/internal/log/record-parts.js'
import { isUint8Array, type RecordParts, type Region, toJson } from '@walrus-log/core'
import { putVarint, varintBytes } from './kafka-batch.js'
import { BINARY, head, MAP, NIL, readHead, STRING } from './msgpack.js'

/** The header that carries the raw bytes of undecodable headers. Only a faulty producer writes undecodable headers. */
const UNDECODABLE_HEADER = 'walrus-undecodable'

/**
 * The size of the headers in Kafka's format, or -1 if they are not plain. Headers are plain if every value is text, bytes or null. Headers
 * from Kafka producers are always plain, and headers that hide a record never are.
 */
export function plainHeadersBytes(bytes: Uint8Array, from: number, end: number): number {
  let at = readHead(bytes, from)
  const { kind, length: count } = head
  if (kind !== MAP || count > end - at) return -1
  let size = varintBytes(count)
  for (let left = 2 * count; left > 0; left--) {
    if (at >= end) return -1
    const isValue = (left & 1) === 1
    const isNull = isValue && bytes[at] === NIL
    at = readHead(bytes, at) + head.length
    if (!(head.kind === STRING || isNull || (isValue && head.kind === BINARY))) return -1
    size += varintBytes(head.length) + head.length
  }
  return at === end ? size : -1
}

/**
 * Converts headers that are not plain to Kafka's format, or returns undefined if the record is hidden. Values other than text and bytes
 * become JSON.
 *
 * Entity control records are hidden from every reader. A redriven dead letter is meant only for the native group in which it failed; any
 * other group would see it as a duplicate.
 */
export function convertHeaders(region: Region, record: RecordParts, topic: string): Uint8Array | undefined {
  const stored = region.view(record.headersAt, record.headersLength)
  try {
    const headers = unpackValue(stored) as Record<string, unknown>
    if (headers[CONTROL_HEADER] === true && record.valueLength < 0) return undefined
    if ((headers[REDRIVEN_HEADER] as { topic?: unknown } | null | undefined)?.topic === topic) return undefined
    return encodeHeaders(Object.entries(headers))
  } catch {
    return encodeHeaders([[UNDECODABLE_HEADER, stored]])
  }
}

export function isHidden(region: Region, record: RecordParts, topic: string): boolean {
  const { headersAt, headersLength } = record
  if (headersLength <= 0 || plainHeadersBytes(region.u8, headersAt, headersAt + headersLength) >= 0) return false
  return convertHeaders(region, record, topic) === undefined
}

/** The target group if the record is a redriven dead letter. */
export function redrivenGroup(region: Region, record: RecordParts, topic: string): unknown {
  // After this check it is safe to decode the headers, because those of a hidden record are always valid.
  if (!isHidden(region, record, topic)) return undefined
  const headers = unpackValue(region.view(record.headersAt, record.headersLength)) as Record<
    string,
    { group?: unknown }
  >
  return headers[REDRIVEN_HEADER]?.group
}

function encodeHeaders(headers: [string, unknown][]): Uint8Array {
  const fields = headers.flatMap(([name, value]) => [Buffer.from(name), bytesOf(value)])
  const lengths = fields.map((field) => field?.length ?? 0)
  const bytes = Buffer.allocUnsafe(
    lengths.reduce((sum, length) => sum + varintBytes(length) + length, varintBytes(headers.length)),
  )
  let at = putVarint(bytes, 0, headers.length)
  for (const field of fields) {
    at = putVarint(bytes, at, field?.length ?? -1)
    if (field !== null) bytes.set(field, at)
    at += field?.length ?? 0
  }
  return bytes
}

function bytesOf(value: unknown): Uint8Array | null {
  if (value === null || value === undefined) return null
  if (isUint8Array(value)) return value
  return Buffer.from(typeof value === 'string' || typeof value === 'bigint' ? String(value) : toJson(value))
}
