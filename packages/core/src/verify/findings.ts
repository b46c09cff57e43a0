/** The kind of problem found in a file. Applications may branch on these values. */
export type FindingKind =
  /** Corrupt or missing batches, followed by intact ones. */
  | 'batches'
  /** A batch that has a valid checksum but wrong record lengths, as written by its producer. Repair leaves it unchanged. */
  | 'records'
  /** A torn write or corruption at the end of a partition. The two cannot be distinguished. */
  | 'tail'
  /** A corrupt segment header. */
  | 'header'
  /** A segment is missing, although other files show that it existed. */
  | 'missing'
  /** An index that is corrupt or does not match its segment. */
  | 'index'
  | 'gaps'
  /** A compressed segment stores some parts twice, and one of the copies is corrupt. */
  | 'compression'
  /** A corrupt producer snapshot or producer registry. */
  | 'producers'
  /** The state file, which stores the first offset, is corrupt or does not match the segments. */
  | 'state'
  /** The file that stores compaction's progress is corrupt. */
  | 'compaction'
  /** The write-ahead log has records that a segment lacks, or is itself missing or damaged. */
  | 'wal'
  /** An object in the store is corrupt or missing, or its stub is corrupt. Repair leaves it unchanged. */
  | 'object'
  /** A topic's settings are missing or corrupt. */
  | 'settings'
  /** A file that belongs elsewhere, or overlaps another. Repair leaves it unchanged. */
  | 'misplaced'
  /** A format that this version does not support. Repair leaves it unchanged. */
  | 'version'

/** A problem found in a file, with its byte range and offset range. The end of a range is exclusive, and undefined if unknown. */
export interface Finding {
  kind: FindingKind
  topic: string
  partition?: number
  file: string
  position: number
  positionTo?: number
  offset?: number
  offsetTo?: number
  /** What was found, and what to do about it. */
  what: string
  advice: string
}

export const ADVICE: Record<FindingKind, string> = {
  batches:
    "restore the file from a backup; or '--repair skip' keeps all intact records, '--repair truncate' ends the log there",
  records: "fix its producer, and trim the topic past the batch (with '--cluster' if this is a node's folder)",
  tail: "the next open truncates it; restore the file from a backup first, or '--repair skip' truncates it and keeps the original",
  header:
    "restore the file from a backup; or '--repair skip' continues without it, '--repair truncate' ends the log before it",
  missing:
    "restore the file from a backup; or '--repair skip' leaves a gap, '--repair truncate' ends the log before it",
  index: "'--repair skip' rebuilds it from its segment",
  gaps: "restore the file from a backup; or '--repair skip' rescans its segment for lost records",
  compression: "nothing is lost yet: '--repair skip' rewrites the segment from its intact part",
  producers: "restore the file from a backup; or '--repair skip' removes it, and the next open rebuilds it if possible",
  state:
    "restore what is missing from a backup; or '--repair skip' repairs the file if one of the copies in it is intact, and the log then begins with the first existing segment",
  compaction: "remove the file, or '--repair skip' removes it: compaction then rescans all segments",
  wal: "'--repair skip' replays what the write-ahead log has, and accepts the loss of any part of it that is missing or damaged",
  settings:
    "restore the file from a backup; or '--repair skip' repairs one bad byte, accepts edited settings if they are valid, and rebuilds lost ones",
  object: 'restore the object from a backup or an earlier version in the bucket, or trim the topic past the segment',
  misplaced: 'move it out of the directory',
  version: 'use the version that wrote it',
}
