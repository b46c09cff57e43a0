// Detects an input's layout from its name and first bytes, and rejects an input that is unreadable or ambiguous.

import { type Format, formatOfName } from '../format.js'
import type { Layout } from '../layout.js'
import { invalid } from '../options.js'
import { logOf } from '../rotation.js'
import { isText } from './encoding.js'
import { exportLayout } from './export.js'
import {
  beginsWithValue,
  formatOfContent,
  hasJson,
  hasKeyBeforeValue,
  hasObjectPerLine,
  isObjectOrList,
} from './format-of-content.js'
import type { Hints, InputHead } from './hints.js'
import { jsonLayout } from './json.js'
import { pipeCommand } from './pipe-command.js'
import { looksLikeTable, tableLayout } from './table.js'

const BYTE_ORDER_MARK = Buffer.from('\ufeff')

const MARKUP = /^<(?:!doctype|html|\?xml)\b/i

const TEXT_SHOWN_MAX = 60

/**
 * Detects an input's layout from its first bytes, or returns undefined if it needs more. All readers of the input use this result. Throws
 * `INVALID_ARGUMENT` if the input is unreadable or ambiguous.
 */
export function detectLayout(head: InputHead, hints: Hints): Layout | undefined {
  // Check the encoding first, because later error messages quote the text.
  if (!isText(head, hints)) return undefined
  const isMarked = head.bytes.indexOf(BYTE_ORDER_MARK) === 0
  const bytes = withoutEndMark(isMarked ? head.bytes.subarray(BYTE_ORDER_MARK.length) : head.bytes, head.isEnd)
  const isOldMac = hasReturnsOnly(bytes) || (hasQuotedCells(hints) && hasReturnsOnly(withoutQuoted(bytes)))
  if (isOldMac && !head.isLast) return undefined
  const text = {
    ...head,
    bytes: isOldMac ? Buffer.from(bytes.toString('latin1').replaceAll('\r', '\n'), 'latin1') : bytes,
  }
  const exported = exportLayout(text, hints)
  if (exported !== null) return exported && { ...exported, isOldMac }
  const format = formatOf(text, hints)
  if (format === undefined || !isOfKind(format, text, hints)) return undefined
  const layout = layoutOf(format, text, hints)
  return layout && { ...layout, isOldMac }
}

function withoutEndMark(bytes: Buffer, isEnd: boolean): Buffer {
  return isEnd && bytes.at(-1) === 0x1a ? bytes.subarray(0, -1) : bytes
}

const hasQuotedCells = ({ format, columns, quote, path = '' }: Hints): boolean =>
  quote !== 'none' && (columns !== undefined || (format ?? formatOfName(path)) === 'csv')

/** Empties the quoted cells of a table, whose line breaks may differ from those between the rows. The last cell may be incomplete. */
function withoutQuoted(bytes: Buffer): Buffer {
  // A line break with a carriage return would become two, so its cell is kept.
  const emptied = (cell: string): string => (cell.includes('\r\n') ? cell : '""')
  return Buffer.from(bytes.toString('latin1').replace(/(?<![\w\x80-\xff])"[^"]*(?:"|$)/g, emptied), 'latin1')
}

/** Whether lines end with only a carriage return. Ignores the last line ending, which another program may have added. */
function hasReturnsOnly(bytes: Buffer): boolean {
  let end = bytes.length
  while (end > 0 && (bytes[end - 1] === 0x0a || bytes[end - 1] === 0x0d)) end--
  const lines = bytes.subarray(0, end)
  return lines.includes('\r') && !lines.includes('\n')
}

/** Throws if the content does not match the format, such as a login page downloaded in place of the data. Returns false if it needs more bytes. */
function isOfKind(format: Format, { bytes, isLast }: InputHead, hints: Hints): boolean {
  // A known log may begin with a stack trace, whose lines are only rejects.
  if (format === 'lines' || (format === 'ndjson' && hints.isKnown)) return true
  const text = bytes.toString('utf8').trimStart()
  const refused = (what: string, todo: string) => {
    const shown = text.slice(0, TEXT_SHOWN_MAX).replace(/\s+/g, ' ').trimEnd()
    return invalid('files', `${hints.name} ${what} (${shown}): save the data itself${todo}; nothing was written`)
  }
  if (MARKUP.test(text)) throw refused(`is a web page or XML, not ${format}`, '')
  if (format === 'csv') {
    if (isObjectOrList(text)) throw refused('is JSON, not csv', ', or use --format json')
    return true
  }
  if (hints.format === undefined && hasKeyBeforeValue(text)) throw keyedLines(hints)
  const begins = hasJson(text.split('\n', 1)[0])
  if (format === 'json' && !begins && hasJson(text)) {
    throw refused('begins with text that is not JSON', `, or leave the line out, as in ${pipeCommand('sed 1d', hints)}`)
  }
  if (text === '' || begins || hasJson(text)) return true
  if (isLast) throw refused('has no JSON in its first lines', ', or use --format lines')
  return false
}

function keyedLines(hints: Hints): Error {
  const asExport = String.raw`jq -Rc 'split("\t") | {walrusExport: "json", timestamp: (now * 1000 | floor), key: .[0], value: (.[1] | fromjson)}'`
  return invalid(
    'files',
    `${hints.name} has a key, a tab and a value in its first line. To keep the keys, run ${pipeCommand(asExport, { ...hints, format: 'export' })}. To ingest only the values, run ${pipeCommand('cut -f2-', { ...hints, format: 'ndjson' })}, and name a field of theirs with --key. If they are not keys, --format json reads every JSON value as a record; nothing was written`,
  )
}

function formatOf(head: InputHead, hints: Hints): Format | undefined {
  if (hints.format) return hints.format
  if (hints.records !== undefined) return 'json'
  const format = likelyFormat(head, hints)
  return format === 'json' && hasObjectPerLine(head.bytes, head.isEnd) ? 'ndjson' : format
}

function likelyFormat(head: InputHead, { path = '', columns, resume }: Hints): Format | undefined {
  // When resuming, a rotated log keeps the format that its original name implied.
  const named = formatOfName(resume ? logOf(path) : path)
  if (columns !== undefined) return 'csv'
  if (named !== undefined && named !== 'ndjson') return named
  const isByName = named === 'ndjson' ? beginsWithValue(head.bytes, head.isLast) : false
  if (isByName !== false) return isByName && named
  const found = formatOfContent(head.bytes, head.isLast)
  // Trust an NDJSON file name even if some lines are invalid, but not if a value spans several lines.
  return named === 'ndjson' && found === 'lines' ? named : found
}

function layoutOf(format: Format, head: InputHead, hints: Hints): Layout | undefined {
  if (format === 'csv') return tableLayout(head, hints)
  if (format === 'json') return jsonLayout(head, hints)
  let text: string = format
  if (format === 'lines' && hints.format === undefined) {
    if (isObjectOrList(head.bytes.toString('utf8'))) text = 'lines; --format ndjson reads them as JSON'
    else if (looksLikeTable(head, hints)) text = 'lines; --format csv reads them as a table'
  }
  const none = { headBytes: 0, table: undefined, list: undefined, isOldMac: false, isEmpty: false }
  return { format, ...none, text, notes: [] }
}
