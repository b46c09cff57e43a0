// Decides whether an entity has already handled a record of a subscription.
//
// An entity remembers which records of a source partition have led to an event. The last offset is not enough: a restore, a rescue or a
// power failure may leave the partition shorter, and new records then get offsets that were used before. But they have a higher epoch, or
// a later timestamp. So a record counts as handled if one mark covers all three of its numbers. Usually there is a single mark.
//
// Invariant: every record that was noted stays covered, in whatever order records are noted.

/** Identifies a record of a subscription's partition. Earlier releases sent and stored the offset alone. */
export interface SourcePosition {
  readonly offset: number
  /** The lease epoch of its batch. */
  readonly epoch?: number | undefined
  readonly timeMs?: number | undefined
  /** The latest timestamp up to this record. Its event notes that one, so that earlier records without an event stay handled too. */
  readonly latestMs?: number | undefined
}

/** The highest offset, epoch and timestamp of some records. Null: not known, so it may be any. */
export type SourceMark = [offset: number, epoch: number | null, timeMs: number | null]

/** Beyond this many, the two oldest marks become one. */
const MARKS_MAX = 8

export function isCovered(
  marks: readonly SourceMark[],
  { offset, epoch = 0, timeMs = -Infinity }: SourcePosition,
): boolean {
  for (const mark of marks) if (covers(mark, offset, epoch, timeMs)) return true
  return false
}

/** Does what `withRecord` does, in place, if the record simply follows the only mark. Returns whether it has. */
export function maybeAdvance(marks: readonly SourceMark[], { offset, epoch, timeMs }: SourcePosition): boolean {
  const mark = marks[0]
  if (marks.length !== 1 || offset <= mark[0] || epoch !== mark[1]) return false
  mark[0] = offset
  mark[2] = higher(mark[2], timeMs ?? null)
  return true
}

/** The marks with one more record. The newest mark is the last. */
export function withRecord(marks: readonly SourceMark[], { offset, epoch, timeMs }: SourcePosition): SourceMark[] {
  const own: SourceMark = [offset, epoch ?? null, timeMs ?? null]
  const newest = marks.at(-1)
  // A mark without an epoch stays apart: it would keep covering whatever comes at lower offsets.
  const continues = newest !== undefined && offset > newest[0] && (newest[1] !== null || own[1] === null)
  const mark = continues ? merged(newest, own) : own
  if (continues && marks.length === 1) return [mark]
  const kept = marks.filter((other) => !covers(mark, other[0], other[1] ?? Infinity, other[2] ?? Infinity))
  if (kept.length >= MARKS_MAX) kept.splice(0, 2, merged(kept[0], kept[1]))
  kept.push(mark)
  return kept
}

function covers(mark: SourceMark, offset: number, epoch: number, timeMs: number): boolean {
  return offset <= mark[0] && epoch <= (mark[1] ?? Infinity) && timeMs <= (mark[2] ?? Infinity)
}

function merged(one: SourceMark, other: SourceMark): SourceMark {
  return [Math.max(one[0], other[0]), higher(one[1], other[1]), higher(one[2], other[2])]
}

function higher(one: number | null, other: number | null): number | null {
  return one === null || other === null ? null : Math.max(one, other)
}
