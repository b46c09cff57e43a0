// Pure functions that track how much of each file has been ingested into a topic, as ranges of producer sequences.
//
// Records are sent in streams. Each chunk or key maps to one stream, and each stream has one named producer in one partition. The mapping
// depends only on the file, so a file's sequence ranges in each stream identify exactly which of its records are in the log.

import type { Format } from '../format.js'
import type { Table } from '../layout.js'

/** Ascending, half-open ranges of sequences, stored as start and end pairs. */
export type SequenceRanges = number[]

/** The end value that marks a range as open, meaning that a run is still writing it. */
const OPEN = Number.MAX_SAFE_INTEGER

/**
 * The settings that determine how a file is split into records. Null means that an earlier version did not store the value, except that a
 * null `key` means no key.
 */
export interface SplitSettings extends Pick<Table, 'quote' | 'isSpaced' | 'rules'> {
  format: Format
  delimiter: string
  key: string | null
  headBytes: number | null
  list: string | null
  isOldMac: boolean | null
  /** The remaining fields are missing in entries from earlier versions, which read holes like other bytes. */
  encoding?: string
  holeBytes?: number
  /** The positions of the file's seams; see `Seam`. */
  seams?: number[]
  /** See `Input`. Missing for UTF-8, and in entries up to 0.9.0, which were lenient throughout. */
  lenientTo?: number
  /** See `Input`. It is not a version of `rules`, because 0.9.0 must drop it when it resumes the file. Missing means true. */
  keepsStrays?: boolean
}

/** Release 0.9.0 refuses a file whose delimiter differs from the detected one, and quotes the stored delimiter in its message. */
const NEEDS_NEWER = ' (only Walrus 0.10.0 or later can resume this file)'

/** Whether the settings keep 0.9.0 from resuming the file, because it would count more records. */
export const isStricter = ({ delimiter }: SplitSettings): boolean => delimiter.endsWith(NEEDS_NEWER)

export function withStricter(reading: SplitSettings, isSet: boolean): SplitSettings {
  return { ...reading, delimiter: reading.delimiter.replace(NEEDS_NEWER, '') + (isSet ? NEEDS_NEWER : '') }
}

/** Identifies a file regardless of its name. */
export interface ContentIdentity {
  /** The number of bytes that the run read, or planned to read. */
  bytes: number
  /** A CRC of the start and the end of those bytes. */
  fingerprint: number
  /** CRCs of the first 8, 16, 32 … bytes, which quickly rule out most other files. Empty in entries from earlier versions. */
  beginnings: number[]
  /** Distinguishes a renamed log from a copy with the same bytes. */
  inode: number | null
}

export interface SourceFile extends ContentIdentity {
  /** The CRC of all bytes, if a run read the file to its end. Identifies the file after it has been compressed. */
  crc: number | null
  /** The file's last known path. */
  path: string
  reading: SplitSettings
  /** A run that ended has reported the rejects before this position. Missing in entries from earlier versions. */
  reportedBytes?: number
  /** The file's chunks are distributed over this many streams, starting with `streamFirst`. */
  streams: number
  streamFirst: number
  /** For each partition, a lower bound on the offsets of the file's records. */
  offsets: number[]
  /** For each stream, the sequences of the file's records. */
  ranges: SequenceRanges[]
}

/**
 * Consecutive files from a run that was killed before it could store which file each record came from. A later run works that out by
 * counting each file's records.
 */
export interface FileGroup {
  /** Indexes of the files, in reading order. */
  files: number[]
  /** For each stream, the sequences of the group's records. */
  ranges: SequenceRanges[]
  /** Earlier versions numbered chunks continuously across files. If this is set, `streamFirst` is valid only for the first file. */
  isNumberedThrough: boolean
}

/** The files of a topic, oldest first. */
export interface IngestedFiles {
  files: SourceFile[]
  groups: FileGroup[]
}

/** Limit on file entries. If it is exceeded, the oldest are dropped, and their files would be ingested again from the start. */
const FILES_MAX = 10_000

export const nothingIngested = (): IngestedFiles => ({ files: [], groups: [] })

export const countOf = (ranges: SequenceRanges): number =>
  ranges.reduce((sum, edge, index) => sum + (index % 2 === 0 ? -edge : edge), 0)

export const hasRecords = ({ ranges }: { ranges: SequenceRanges[] }): boolean => ranges.some(({ length }) => length > 0)

/** Whether the run had nothing to read. Such an entry identifies no file. */
export const isEmpty = ({ bytes, reading }: SourceFile): boolean => bytes <= (reading.holeBytes ?? 0)

/** The files that have, or may have, records in the log. */
export function filesWithRecords({ files, groups }: IngestedFiles): SourceFile[] {
  const grouped = new Set(groups.flatMap((group) => group.files))
  return files.filter((file, index) => !isEmpty(file) && (hasRecords(file) || grouped.has(index)))
}

/** Appends `more` to `ranges`, merging adjacent ranges. */
export function joinRanges(ranges: SequenceRanges, more: SequenceRanges): SequenceRanges {
  return more.length > 0 && ranges.at(-1) === more[0]
    ? [...ranges.slice(0, -1), ...more.slice(1)]
    : [...ranges, ...more]
}

/** Splits the ranges after the first `count` sequences. */
export function splitRanges(ranges: SequenceRanges, count: number): [SequenceRanges, SequenceRanges] {
  const taken: SequenceRanges = []
  let left = count
  for (let index = 0; index < ranges.length; index += 2) {
    const [first, end] = [ranges[index], ranges[index + 1]]
    if (end - first > left) {
      const rest = [first + left, end, ...ranges.slice(index + 2)]
      return [left > 0 ? [...taken, first, first + left] : taken, rest]
    }
    taken.push(first, end)
    left -= end - first
  }
  return [taken, []]
}

const joinedAll = (ranges: SequenceRanges[], more: SequenceRanges[]): SequenceRanges[] =>
  Array.from({ length: Math.max(ranges.length, more.length) }, (_, stream) => {
    return joinRanges(ranges[stream] ?? [], more[stream] ?? [])
  })

/**
 * Clamps all ranges to what is in the log. `nexts` holds the sequence after the last accepted one in each stream. This closes the open
 * ranges of a killed run, and shortens ranges whose records were lost in a power failure.
 */
export function settle({ files, groups }: IngestedFiles, nexts: readonly number[]): IngestedFiles {
  const clamp = (ranges: SequenceRanges[]) => ranges.map((edges, stream) => upTo(edges, nexts[stream]))
  const settled: IngestedFiles = { files: files.map((file) => ({ ...file, ranges: clamp(file.ranges) })), groups: [] }
  for (const group of groups) {
    const ranges = clamp(group.ranges)
    if (group.files.length === 1) addRanges(settled.files, group.files[0], ranges)
    else if (hasRecords({ ranges })) settled.groups.push({ ...group, ranges })
  }
  return settled
}

function upTo(ranges: SequenceRanges, end: number): SequenceRanges {
  const edges = ranges.map((edge) => Math.min(edge, end))
  return edges.filter((edge, index) => edge !== edges[index % 2 === 0 ? index + 1 : index - 1])
}

function addRanges(files: SourceFile[], index: number, ranges: SequenceRanges[]): void {
  files[index] = { ...files[index], ranges: joinedAll(files[index].ranges, ranges) }
}

/** Splits the first file's ranges off a group. `records` is that file's record count per stream, and `cuts` is its number of chunks. */
export function splitGroup(
  { files, groups }: IngestedFiles,
  group: FileGroup,
  { records, cuts }: { records: readonly number[]; cuts: number },
): IngestedFiles {
  const [index, ...others] = group.files
  const { streams, streamFirst } = files[index]
  const splits = group.ranges.map((ranges, stream) => {
    return splitRanges(ranges, Math.max((records[stream] ?? 0) - countOf(files[index].ranges[stream] ?? []), 0))
  })
  const left = { ...group, files: others, ranges: splits.map(([, rest]) => rest) }
  const given = [...files]
  addRanges(
    given,
    index,
    splits.map(([own]) => own),
  )
  if (group.isNumberedThrough) {
    const [next] = others
    given[next] = { ...given[next], streamFirst: (streamFirst + cuts) % streams }
  }
  // The last file gets the remaining records.
  if (others.length === 1) addRanges(given, others[0], left.ranges)
  const isOver = others.length === 1 || !hasRecords(left)
  return { files: given, groups: groups.flatMap((other) => (other !== group ? [other] : isOver ? [] : [left])) }
}

/** Begins a run over the files in `run`. They replace the entries whose indexes are in `replaced`. Call `settle` first. */
export function begin(
  ingested: IngestedFiles,
  run: readonly SourceFile[],
  replaced: ReadonlySet<number>,
  nexts: readonly number[],
): IngestedFiles {
  // Drop the entries without records, unless a group refers to them or they may have reported rejects.
  const grouped = new Set(ingested.groups.flatMap((group) => group.files))
  const kept = ingested.files.flatMap((file, index) => {
    return grouped.has(index) || (!replaced.has(index) && (hasRecords(file) || file.reportedBytes)) ? [index] : []
  })
  const forgotten = Math.max(kept.length + run.length - FILES_MAX, 0)
  const left = [...kept.slice(0, forgotten).filter((index) => grouped.has(index)), ...kept.slice(forgotten)]
  const files = [...left.map((index) => ingested.files[index]), ...run]
  const groups = ingested.groups.map((group) => ({ ...group, files: group.files.map((index) => left.indexOf(index)) }))
  const own = run.map((_, index) => left.length + index)
  const ranges = nexts.map((next) => [next, OPEN])
  return { files, groups: [...groups, { files: own, ranges, isNumberedThrough: false }] }
}

/** A run's result for one file. */
export interface FileResult {
  /** The number of records sent to each stream. */
  added: readonly number[]
  crc: number | undefined
  /** The position up to which all records were stored or rejected. */
  readBytes?: number | undefined
}

/** Ends the latest run. */
export function end(ingested: IngestedFiles, done: readonly FileResult[]): IngestedFiles {
  const { files, ranges } = ingested.groups.at(-1)!
  const ended = { files: [...ingested.files], groups: ingested.groups.slice(0, -1) }
  let left = ranges
  for (const [index, file] of files.entries()) {
    const splits = left.map((edges, stream) => splitRanges(edges, done[index].added[stream] ?? 0))
    addRanges(
      ended.files,
      file,
      splits.map(([own]) => own),
    )
    ended.files[file].crc = done[index].crc ?? ended.files[file].crc
    ended.files[file].reportedBytes = Math.max(done[index].readBytes ?? 0, ended.files[file].reportedBytes ?? 0)
    left = splits.map(([, rest]) => rest)
  }
  return ended
}
