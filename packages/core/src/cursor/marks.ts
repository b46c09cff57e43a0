/**
 * The state that a cursor needs besides its offset when records are handled out of order. It is plain data, because it is sent in grants
 * and between nodes.
 *
 * Invariants, with the cursor's `offset`: offset <= end; `open` ascends within [offset, end), and starts at `offset` unless it is empty;
 * every offset in `retries` and `suspects` is within `open`.
 */
export interface CursorMarks {
  /** No record at or after this offset has been handled or has failed. */
  end: number
  /** Pairs `from, to`: the ranges of unhandled offsets before `end`. */
  open: number[]
  /** Triples `offset, tries, dueMs`: how often a record has failed, and the Unix time of its next attempt. */
  retries: number[]
  /** The total number of failed attempts in this partition. */
  failed: number
  /** The total number of records sent to the dead-letter topic. */
  dead: number
  /** Pairs `offset, code` for the records that are suspected of a crash. See `CrashGuard`. */
  suspects?: number[] | undefined
  /** Set until the partition's owner has finished its first few handler calls. See `CrashGuard`. */
  isWatched?: boolean | undefined
}

/** The levels of suspicion. Each says what the record was doing when its process ended. */
export const RAN_WITH_OTHERS = 1
export const RAN_ALONE = 2
export const RAN_ALONE_TWICE = 3
/** The stored code of each level. Earlier releases refuse other codes, and blame a record only if it crashes while it runs alone. */
export const SUSPICION_CODES: readonly number[] = [0, 2, 1, 3]

/** A group's position in a partition. */
export interface Cursor {
  /** The first unhandled record. */
  offset: number
  /** Set if later records have been handled or have failed. */
  marks?: CursorMarks | undefined
}

/** Clamps a cursor and its marks to the offsets [first, next). */
export function cursorWithin({ offset, marks }: Cursor, first: number, next: number): Cursor {
  const within = (at: number): number => Math.min(Math.max(at, first), next)
  if (marks === undefined) return { offset: within(offset) }
  const open: number[] = []
  for (let index = 0; index < marks.open.length; index += 2) {
    const [from, to] = [within(marks.open[index]), within(marks.open[index + 1])]
    if (from < to) open.push(from, to)
  }
  const rowsWithin = (rows: number[], width: number): number[] =>
    rows.filter((_number, index) => {
      const at = rows[index - (index % width)]
      return at >= first && at < next
    })
  const retries = rowsWithin(marks.retries, 3)
  const suspects = marks.suspects && { suspects: rowsWithin(marks.suspects, 2) }
  const end = within(marks.end)
  return { offset: open[0] ?? end, marks: { ...marks, end, open, retries, ...suspects } }
}

/** One past the last offset that the cursor or its marks cover. */
export function cursorEnd({ offset, marks }: Cursor): number {
  return marks?.end ?? offset
}

/** The number of unhandled records before `end`. */
export function openCount({ open }: CursorMarks): number {
  let count = 0
  for (let index = 0; index < open.length; index += 2) count += open[index + 1] - open[index]
  return count
}

/** Pairs `from, to`: the ranges of unhandled offsets in a partition with the offsets [first, next). */
export function unhandledSpans(cursor: Cursor, first: number, next: number): number[] {
  const within = cursorWithin(cursor, first, next)
  const [open, end] = [within.marks?.open ?? [], cursorEnd(within)]
  return end < next ? [...open, end, next] : open
}

/** The inverse of `unhandledSpans`. */
export function cursorOfSpans(spans: readonly number[], next: number): Cursor {
  const open: number[] = []
  for (let index = 0; index < spans.length; index += 2) {
    if (spans[index] === open.at(-1)) open[open.length - 1] = spans[index + 1]
    else if (spans[index] < spans[index + 1]) open.push(spans[index], spans[index + 1])
  }
  const end = open.at(-1) === next ? open.splice(-2)[0] : next
  return open.length === 0
    ? { offset: end }
    : { offset: open[0], marks: { end, open, retries: [], failed: 0, dead: 0 } }
}

/** The longest varint for a number below 2^53. */
const NUMBER_BYTES_MAX = 8

/** See docs/internals/format.md. Offsets are stored as deltas, so that most fit into one byte. */
export function encodeMarks(offset: number, marks: CursorMarks): Uint8Array {
  const { end, retries, failed, dead } = marks
  const open = spansOf(marks)
  const bytes = Buffer.allocUnsafe((5 + open.length + retries.length) * NUMBER_BYTES_MAX)
  let length = 0
  const put = (number: number): void => {
    let rest = number
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes[length++] = 0x80 | (rest % 0x80)
    bytes[length++] = rest
  }
  for (const number of [end - offset, failed, dead, open.length / 2, retries.length / 3]) put(number)
  for (let index = 0; index < open.length; index++) put(open[index] - (open[index - 1] ?? offset))
  for (let index = 0; index < retries.length; index += 3) {
    put(retries[index] - (retries[index - 3] ?? offset))
    put(retries[index + 1])
    put(retries[index + 2])
  }
  return bytes.subarray(0, length)
}

/** Suspicions are stored as empty spans. */
function spansOf({ open, end, suspects = [], isWatched }: CursorMarks): number[] {
  const spans: number[] = []
  for (let index = 0, suspect = 0; index < open.length; index += 2) {
    let from = open[index]
    for (; suspect < suspects.length && suspects[suspect] < open[index + 1]; suspect += 2) {
      if (from < suspects[suspect]) spans.push(from, suspects[suspect])
      from = suspects[suspect]
      for (let count = suspects[suspect + 1]; count > 0; count--) spans.push(from, from)
    }
    spans.push(from, open[index + 1])
  }
  if (isWatched) spans.push(end, end)
  return spans
}

/** The inverse of `spansOf`. Returns undefined if an empty span is invalid. */
function fromSpans(spans: number[], end: number): Pick<CursorMarks, 'open' | 'suspects' | 'isWatched'> | undefined {
  const open: number[] = []
  const suspects: number[] = []
  let empties = 0
  for (let index = 0; index < spans.length; index += 2) {
    const [from, to] = [spans[index], spans[index + 1]]
    if (empties >= SUSPICION_CODES.length || (empties > 0 && from !== spans[index - 1])) return undefined
    if (from === to) {
      empties++
      continue
    }
    if (empties > 0) suspects.push(from, empties)
    empties = 0
    if (open.at(-1) === from) open[open.length - 1] = to
    else open.push(from, to)
  }
  if (empties > 1 || (empties === 1 && spans.at(-1) !== end)) return undefined
  return { open, ...(suspects.length > 0 && { suspects }), ...(empties === 1 && { isWatched: true }) }
}

/** The maximum number of a partition's records that are read but not yet handled. If all of them fail, the cursor takes about 100 KB. */
export const OPEN_RECORDS_MAX = 10_000

const MARKS_BYTES_MAX = 5 * (1 + OPEN_RECORDS_MAX) * NUMBER_BYTES_MAX

/** The maximum number of unhandled ranges in a cursor whose records are not in memory. Chosen to fit in `MARKS_BYTES_MAX`. */
export const OPEN_SPANS_MAX = 49_000

/** Returns undefined if the bytes are not valid marks for a cursor at `offset`. `isUnbounded` lifts the limit on open records. */
export function decodeMarks(offset: number, bytes: Uint8Array, isUnbounded = false): CursorMarks | undefined {
  const numbers = bytes.length <= MARKS_BYTES_MAX ? decodeNumbers(bytes) : undefined
  if (numbers === undefined || numbers.length !== 5 + 2 * numbers[3] + 3 * numbers[4]) return undefined
  const [length, failed, dead, spans] = numbers
  const open = numbers.slice(5, 5 + 2 * spans)
  const retries = numbers.slice(5 + 2 * spans)
  for (let index = 0; index < open.length; index++) open[index] += open[index - 1] ?? offset
  for (let index = 0; index < retries.length; index += 3) retries[index] += retries[index - 3] ?? offset
  const listed = fromSpans(open, offset + length)
  if (listed === undefined) return undefined
  const marks = { end: offset + length, ...listed, retries, failed, dead }
  const isValid =
    Number.isSafeInteger(marks.end) && (open[0] ?? marks.end) === offset && (open.at(-1) ?? 0) <= marks.end
  return isValid && (isUnbounded || openCount(marks) <= OPEN_RECORDS_MAX) && areRetriesOpen(marks) ? marks : undefined
}

function areRetriesOpen({ open, retries }: CursorMarks): boolean {
  for (let index = 0, span = 0; index < retries.length; index += 3) {
    while (open[span + 1] <= retries[index]) span += 2
    if (!(open[span] <= retries[index]) || retries[index] === retries[index - 3]) return false
  }
  return true
}

function decodeNumbers(bytes: Uint8Array): number[] | undefined {
  const numbers: number[] = []
  let number = 0
  let weight = 1
  for (const byte of bytes) {
    number += (byte & 0x7f) * weight
    weight *= 0x80
    if (byte >= 0x80) continue
    if (!Number.isSafeInteger(number)) return undefined
    numbers.push(number)
    number = 0
    weight = 1
  }
  return weight === 1 ? numbers : undefined
}
