// Definitions shared by the export writer and the export parser. The format is specified in docs/reference/export.md.

import { CopiedHeaders, REDRIVEN_HEADER, unpackValue } from '@walrus-log/actors/internal/log/record-parts.js'
import type { Codec } from '@walrus-log/core'

export { packValue, QUEUE_HEADER, REDRIVEN_HEADER, unpackValue } from '@walrus-log/actors/internal/log/record-parts.js'

/** The field that identifies an export. Its value is the topic's codec. */
export const EXPORT_FIELD = 'walrusExport'

/** The field that marks the export of a queue's jobs. */
export const QUEUE_FIELD = 'walrusQueue'

/** Whether a codec's values are written as JSON. The others are written as text. */
export const HAS_JSON_VALUES: Record<Codec, boolean> = { json: true, msgpack: true, utf8: false, bytes: false }

export const isCodec = (name: unknown): name is Codec =>
  typeof name === 'string' && Object.hasOwn(HAS_JSON_VALUES, name)

/** Matches where a formula could begin. A spreadsheet may also start a cell after a semicolon, tab or line break, even in quotes. */
const UNSAFE = /(?<=^|[;\t\r\n])(?='|[\p{Zs}\ufeff"]*[=+\-@＝＋－＠])|^(?=\p{Zs}*[\t\r\n]|$)/gu
const GUARD = /(?<=^|[;\t\r\n])'/g

/** Inserts an apostrophe wherever a formula could begin. An empty cell means null, so an empty string is written as a lone apostrophe. */
export const guardCell = (text: string | null): string => text?.replace(UNSAFE, "'") ?? ''

export const unguardCell = (cell: string): string | null => (cell === '' ? null : cell.replace(GUARD, ''))

/**
 * Encodes the result of `JSON.parse` as msgpack. These bytes are part of the export format, so they must not depend on the library that the
 * codec uses.
 */
export function packJson(value: unknown): Buffer {
  const parts: Uint8Array[] = []
  const add = (type: number, bytes = 0, number = 0): void => {
    const part = Buffer.allocUnsafe(1 + bytes)
    part[0] = type
    if (bytes === 8) part.writeDoubleBE(number, 1)
    else if (number < 0) part.writeIntBE(number, 1, bytes)
    else if (bytes > 0) part.writeUIntBE(number, 1, bytes)
    parts.push(part)
  }
  /** `type` is the first of three consecutive type bytes, for 8, 16 and 32 bits. */
  const addSized = (type: number, number: number, magnitude = number): void => {
    const size = magnitude < 0x100 ? 0 : magnitude < 0x1_0000 ? 1 : 2
    add(type + size, 1 << size, number)
  }
  const addCount = (type: number, count: number): void =>
    count < 0x1_0000 ? add(type, 2, count) : add(type + 1, 4, count)
  const addValue = (part: unknown): void => {
    if (part === null) add(0xc0)
    else if (typeof part === 'boolean') add(part ? 0xc3 : 0xc2)
    else if (typeof part === 'number') {
      if (!Number.isInteger(part) || part < -(2 ** 31) || part >= 2 ** 32) add(0xcb, 8, part)
      else if (part >= -0x20 && part < 0x80) add(part & 0xff)
      else if (part > 0) addSized(0xcc, part)
      else addSized(0xd0, part, -2 * part - 1)
    } else if (typeof part === 'string') {
      const bytes = Buffer.from(part)
      if (bytes.length < 0x20) add(0xa0 | bytes.length)
      else addSized(0xd9, bytes.length)
      parts.push(bytes)
    } else if (Array.isArray(part)) {
      if (part.length < 0x10) add(0x90 | part.length)
      else addCount(0xdc, part.length)
      for (const member of part) addValue(member)
    } else {
      const entries = Object.entries(part as object)
      addCount(0xde, entries.length)
      for (const member of entries.flat()) addValue(member)
    }
  }
  addValue(value)
  return Buffer.concat(parts)
}

export type HeaderEntry = [name: unknown, value: unknown]

/** Decodes stored headers into ordered entries, or throws. An object would lose duplicate names, which Kafka producers may send. */
export function headerEntries(packed: Uint8Array): HeaderEntry[] {
  const bytes = Buffer.from(packed.buffer, packed.byteOffset, packed.length)
  const countBytes = bytes[0] === 0xde ? 2 : bytes[0] === 0xdf ? 4 : 0
  if (countBytes === 0 && (bytes[0] & 0xf0) !== 0x80) throw new Error('the headers are not a msgpack map')
  const count = countBytes === 0 ? bytes[0] & 0x0f : bytes.readUIntBE(1, countBytes)
  if (count > bytes.length) throw new Error('the headers are truncated')
  // Decode the map's bytes as an array of alternating names and values.
  const arrayHead = Buffer.from([0xdd, 0, 0, 0, 0])
  arrayHead.writeUInt32BE(count * 2, 1)
  const flat = unpackValue(Buffer.concat([arrayHead, bytes.subarray(1 + countBytes)])) as unknown[]
  return Array.from({ length: count }, (_, at) => [flat[at * 2], flat[at * 2 + 1]])
}

/** A `walrus-redriven` header is renamed to this if it would otherwise hide an ingested record from all consumer groups but one. */
const WAS_REDRIVEN_HEADER = 'walrus-was-redriven'

/** The headers that an exported record gets in `topic`. */
export function ingestedHeaders(packed: Uint8Array, topic: string): HeaderEntry[] {
  return headerEntries(packed).map(([name, value]) => {
    const isHiding = name === REDRIVEN_HEADER && (value as { topic?: unknown } | null)?.topic === topic
    return [isHiding ? WAS_REDRIVEN_HEADER : name, value]
  })
}

/** A `Map` key that is encoded as a string. Unlike a string, it lets one `Map` hold the same header name several times. */
class HeaderName {
  readonly #name: unknown

  constructor(name: unknown) {
    this.#name = name
  }

  toJSON(): unknown {
    return this.#name
  }
}

/** Converts entries to a producer's `headers` option. */
export function headersOption(entries: readonly HeaderEntry[]): Record<string, unknown> {
  return CopiedHeaders.of(new Map(entries.map(([name, value]) => [new HeaderName(name), value])))
}
