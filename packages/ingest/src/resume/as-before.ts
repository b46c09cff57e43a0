// Reads a file as earlier runs did. Progress is a count of records, so any other reading would lose or repeat some.

import { isAscii } from 'node:buffer'
import type { OpenInput } from '../feed/feeder.js'
import { afterLastLine, newlineOf, WAITING_NOTE } from '../feed/last-line.js'
import { CHUNK_BYTES } from '../feed/sink.js'
import type { Format } from '../format.js'
import { encodingOf, type Input, type Seam } from '../input.js'
import { RULES } from '../layout.js'
import { isSameLog } from '../rotation.js'
import { openBytes } from '../source.js'
import { endsWithStray, hasRowAfterStray } from './counting.js'
import type { FileIdentity } from './file-identity.js'
import { type SourceFile, type SplitSettings, withStricter } from './ingested-files.js'
import { changed } from './recognition.js'

/** Opens a file and detects its layout. `before` is what an earlier run used; the run's own options take precedence. */
export type Open = (
  input: Input,
  before?: { format: Format; quote?: 'double' | undefined; isBegun?: boolean },
) => Promise<OpenInput>

/** A longer line is not repeated at a seam. */
const SEAM_BYTES_MAX = 1024 * 1024

/** Prepares a new file. If its own lines are misleading, it gets the format and encoding of the log's previous file. */
export async function newInput(
  input: OpenInput,
  identity: FileIdentity,
  sources: readonly SourceFile[],
  open: Open,
): Promise<OpenInput> {
  const { refusal, layout } = input
  const before = sources.findLast((source) => isSameLog(source, identity))
  if (before === undefined && refusal) throw refusal
  if (before === undefined || (!refusal && (before.reading.format === 'lines') === (layout.format === 'lines')))
    return input
  const encoding = input.encoding ?? (refusal && storedEncoding(before))
  return open({ ...unopened(input), encoding }, { format: before.reading.format })
}

/** Prepares a file that has an entry. Throws `INVALID_ARGUMENT` if it cannot be read as before. */
export async function knownInput(
  opened: OpenInput,
  identity: FileIdentity,
  source: SourceFile,
  key: string | undefined,
  open: Open,
): Promise<OpenInput> {
  const { format, quote, holeBytes = 0, lenientTo = source.bytes, keepsStrays = true } = source.reading
  const encoding = await encodingFor(opened, source)
  let input: OpenInput = { ...opened, lenientTo }
  // After a rename, the extension may suggest a different format.
  const isOther = format !== input.layout.format || holeBytes !== (input.holeBytes ?? 0)
  if (input.refusal || isOther || encodingOf({ encoding }) !== encodingOf(input)) {
    input = await open(
      { ...unopened(input), encoding, holeBytes },
      { format, quote: quote === 'around' ? 'double' : undefined, isBegun: true },
    )
  }
  if (opened.encoding !== undefined && encodingOf(opened) !== encodingOf(input)) {
    input = withNote(input, `the file keeps the encoding ${encoding}, with which it was begun`)
  }
  const beginsToKeep = input.keepsStrays && !keepsStrays
  input = await inputAsBefore({ ...input, keepsStrays }, identity, source)
  checkReading(input, source, key)
  if (identity.bytes > source.bytes) input = await grownInput(input, identity, source)
  if (!beginsToKeep) return input
  if (await hasRowAfterStray({ ...input, sizeBytes: Math.min(source.bytes, input.sizeBytes!) })) {
    throw changed(
      `${source.path} was ingested without the option allRows, and rows between its records were rejected`,
      'resume without that option, or ingest the file into a new topic',
    )
  }
  return { ...input, keepsStrays: true }
}

const unopened = ({ refusal: _refusal, ...input }: OpenInput): Input => ({ ...input, sizeBytes: input.fileBytes })

const withNote = (input: OpenInput, note: string): OpenInput => ({
  ...input,
  layout: { ...input.layout, notes: [...input.layout.notes, note] },
})

/** Earlier versions did not store the encoding, but stored a CRC only for UTF-8. */
const storedEncoding = ({ reading, crc }: SourceFile): string | undefined =>
  reading.encoding ?? (crc === null ? undefined : 'utf-8')

/** A file keeps its encoding, unless the run names another that gives the same text for the ingested bytes. */
async function encodingFor(input: OpenInput, entry: SourceFile): Promise<string | undefined> {
  const before = storedEncoding(entry)
  if (before === undefined || input.encoding === undefined || before === encodingOf(input))
    return before ?? input.encoding
  if ([before, encodingOf(input)].some((name) => name.startsWith('utf-16'))) return before
  const source = await openBytes({ ...input, sizeBytes: entry.bytes }, undefined)
  try {
    const space = Buffer.allocUnsafe(CHUNK_BYTES)
    for (let length = await source.read(space); length > 0; length = await source.read(space)) {
      if (!isAscii(space.subarray(0, length))) return before
    }
    return input.encoding
  } finally {
    await source.close()
  }
}

export function readingOf(input: OpenInput, key: string | undefined): SplitSettings {
  const { holeBytes = 0, seams = [], lenientTo = 0, keepsStrays = false } = input
  const { format, table, headBytes, list, isOldMac } = input.layout
  const { separator = ',', quote = 'around', isSpaced = false, rules = RULES.latest } = table ?? {}
  return {
    format,
    delimiter: separator,
    key: key ?? null,
    quote,
    isSpaced,
    rules,
    // Earlier versions would miscount a file with a hole or a seam. A negative value makes them refuse that file.
    headBytes: holeBytes > 0 || seams.length > 0 ? -1 - headBytes : headBytes,
    list: list ?? '',
    isOldMac,
    encoding: encodingOf(input),
    holeBytes,
    seams: seams.map(({ position }) => position),
    ...(encodingOf(input) !== 'utf-8' && { lenientTo }),
    keepsStrays,
  }
}

/** Keeps the layout that an earlier run detected, even if that run saw less of the file or used older rules. */
async function inputAsBefore(input: OpenInput, identity: FileIdentity, source: SourceFile): Promise<OpenInput> {
  const { layout, sizeBytes, fileBytes } = input
  const { bytes, reading } = source
  const { quote, isSpaced, rules } = reading
  const table = layout.table && { ...layout.table, quote, isSpaced, rules }
  if (table && rules <= RULES.blanksCount) table.columns = table.columns.slice(0, table.columnsNamed)
  // Earlier versions did not store `isOldMac`, and treated it as false if the file ended with a line feed.
  const isOldMac = reading.isOldMac ?? (layout.isOldMac && !(await identity.hasNewlineAt(bytes - 1)))
  // If the earlier run ingested an unterminated last line, include it in this run too.
  const isTaken = bytes > sizeBytes! && bytes <= fileBytes!
  const notes = layout.notes.filter((note) => note !== WAITING_NOTE || bytes !== fileBytes)
  const asBefore = { ...input, sizeBytes: isTaken ? bytes : sizeBytes, layout: { ...layout, table, isOldMac, notes } }
  const positions = (reading.seams ?? []).filter((position) => position <= identity.bytes)
  const seams = await Promise.all(positions.map((position) => seamAt(asBefore, identity, position)))
  return { ...asBefore, seams: seams.filter((seam) => seam !== undefined) }
}

/** Returns undefined if the line before `position` is too long. */
async function seamAt(input: OpenInput, identity: FileIdentity, position: number): Promise<Seam | undefined> {
  const { holeBytes = 0, layout } = input
  const from = Math.max(position - SEAM_BYTES_MAX - (position % 2), holeBytes)
  const bytes = await identity.read(from, position - from)
  const start = afterLastLine(bytes, encodingOf(input), layout.isOldMac)
  if (start === 0 && from > holeBytes) return undefined
  return { position, bytes: Buffer.concat([newlineOf(encodingOf(input)), bytes.subarray(start)]) }
}

/** The fields of `SplitSettings` that options control. The others are detected from the file. */
const OPTIONS = {
  format: 'format',
  delimiter: 'delimiter',
  key: 'key',
  headBytes: 'skipLines',
  list: 'records',
} as const

function checkReading(input: OpenInput, { path, reading: stored }: SourceFile, key: string | undefined): void {
  const [reading, now] = [withStricter(stored, false), readingOf(input, key)]
  for (const name of Object.keys(OPTIONS) as (keyof typeof OPTIONS)[]) {
    if (reading[name] === now[name] || (reading[name] === null && name !== 'key')) continue
    const before = name === 'headBytes' ? 'another value' : JSON.stringify(reading[name])
    throw changed(`${path} was ingested with ${before} for the option ${OPTIONS[name]}`, 'resume with the same value')
  }
}

async function grownInput(
  input: OpenInput,
  identity: FileIdentity,
  { path, bytes, reading }: SourceFile,
): Promise<OpenInput> {
  // Refuse a JSON document that has grown. It cannot have been simply appended to, because its closing brackets must have moved.
  if (reading.format === 'json' || input.layout.isReformatted) {
    throw changed(
      `${path} has grown, and a file of format json cannot be resumed once it grows`,
      'ingest it without --resume',
    )
  }
  if (input.sizeBytes! <= bytes || (await hasLineEndAt(input, identity, bytes))) return input
  if (input.layout.format === 'csv' && (await endsWithStray({ ...input, sizeBytes: bytes }))) return input
  // The earlier run may have stored the partial line as a record, which cannot be undone. A row of a table may span lines, so it is not repeated.
  const seam = input.layout.table ? undefined : await seamAt(input, identity, bytes)
  if (seam === undefined) {
    throw changed(
      `${path} had an unterminated last line when it was ingested (up to byte ${bytes}), and that line has grown since`,
      'ingest the new data from a separate file, or the whole file without --resume',
    )
  }
  const note = `an earlier run read an unterminated line up to byte ${bytes}, which has grown since; the whole line is ingested after that part`
  return withNote({ ...input, seams: [...(input.seams ?? []), seam] }, note)
}

/** Whether a line ends just before or just after `position`. */
async function hasLineEndAt(input: OpenInput, identity: FileIdentity, position: number): Promise<boolean> {
  const unitBytes = newlineOf(encodingOf(input)).length
  const textAt = async (from: number, units: number): Promise<string> =>
    new TextDecoder(input.encoding).decode(await identity.read(Math.max(from, 0), units * unitBytes))
  const [before, after] = [await textAt(position - unitBytes, 1), await textAt(position, 2)]
  if (input.layout.isOldMac) return /^[\r\n]/.test(before) || /^[\r\n]/.test(after)
  return before === '\n' || after[0] === '\n' || (before !== '\r' && after === '\r\n')
}
