// Decides whether an entity has already handled a subscription's record.
//
// An entity remembers which records of a source partition have produced an event. The last offset is not enough: a restore, a rescue or a
// power failure may shorten the partition, and new records then reuse offsets. But those records have a higher epoch or a later timestamp.
// A record therefore counts as handled if one mark covers its offset, epoch and timestamp. Usually there is a single mark.
//
// Invariant: every record that was added stays covered, in whatever order records are added.

/** Identifies a record of a subscription's partition. Earlier releases stored the offset alone. */
export interface SourcePosition {
  readonly offset: number
  /** The lease epoch of its batch. */
  readonly epoch?: number | undefined
  readonly timeMs?: number | undefined
  /** The partition's latest timestamp up to this record. It makes the mark also cover earlier records that produced no event. */
  readonly latestMs?: number | undefined
}

/** The highest offset, epoch and timestamp of a set of records. Null means unknown, and covers any value. */
export type SourceMark = [offset: number, epoch: number | null, timeMs: number | null]

/** Above this limit, the two oldest marks are merged. */
const MARKS_MAX = 8

export function isCovered(
  marks: readonly SourceMark[],
  { offset, epoch = 0, timeMs = -Infinity }: SourcePosition,
): boolean {
  for (const mark of marks) if (covers(mark, offset, epoch, timeMs)) return true
  return false
}

/** A fast path of `withRecord`: if there is only one mark and the record follows it, advances the mark in place and returns true. */
export function maybeAdvance(marks: readonly SourceMark[], { offset, epoch, timeMs }: SourcePosition): boolean {
  const mark = marks[0]
  if (marks.length !== 1 || offset <= mark[0] || epoch !== mark[1]) return false
  mark[0] = offset
  mark[2] = higher(mark[2], timeMs ?? null)
  return true
}

/** Returns marks that also cover this record. The newest mark is last. */
export function withRecord(marks: readonly SourceMark[], { offset, epoch, timeMs }: SourcePosition): SourceMark[] {
  const own: SourceMark = [offset, epoch ?? null, timeMs ?? null]
  const newest = marks.at(-1)
  // Do not merge a record that has an epoch into a mark that has none. The result would keep covering new records at lower offsets.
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
