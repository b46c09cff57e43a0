// The summary that a run returns, and how it is computed.

import type { Durability, TopicConfig } from '@walrus-log/core'
import type { FilledIngestOptions } from '../options.js'
import type { Position, Reject, Tally } from './tally.js'

/** Time from sending a batch until it is acknowledged, in milliseconds. */
export interface LatencyMs {
  /** Median. */
  p50: number
  /** 99th percentile. */
  p99: number
  /** 99.9th percentile. */
  p999: number
}

/** What one writer thread wrote during the run. */
export interface WriterSummary {
  /** Number of the writer, from 0. */
  writer: number
  /** The writer's partitions, as `topic/partition`. */
  partitions: string[]
  /** Records written. */
  records: number
  /** Bytes written to segment files. */
  bytes: number
  /** Batches written. */
  batches: number
  /** Write system calls. */
  writes: number
  /** Syncs of segment files. */
  syncs: number
  /** The writer's acknowledgement latency. */
  ackLatencyMs: LatencyMs
}

/** Result of an ingest, as `walrus ingest --json` prints it. See `docs/operating/ingest.md`. */
export interface IngestSummary {
  /** Topic that received the records. */
  topic: string
  /** Directory of the log, or the addresses of the cluster. */
  dir: string
  /** The input files. */
  files: string[]
  /** Number of acknowledged records that this run wrote. */
  records: number
  /** Input records that an earlier run had already written. */
  resumed: number
  /** Bytes of the values and keys that this run wrote. */
  bytes: number
  /** Time from the first record sent to the last one acknowledged, excluding verification. */
  seconds: number
  /** `records` divided by `seconds`. */
  recordsPerSecond: number
  /** `bytes` divided by `seconds`, in MB of 1,000,000 bytes. */
  mbPerSecond: number
  /** Number of rejected records. With `resume`, it excludes those that an earlier run has reported, unless `strict` is set. */
  rejected: number
  /** The first 20 rejected records, in input order. */
  rejects: Reject[]
  /** Number of empty lines skipped in files of format `lines`. */
  emptyLines: number
  /** Notices about how the files were read, such as the lines skipped above a CSV header. Each begins with the file's name. */
  notes: string[]
  /** Whether the records were read back and match the input. Records that retention or a trim has removed meanwhile are left out. */
  verified: boolean
  /** Whether each partition holds a file's records in the file's order. */
  ordered: boolean
  /** Records compared; null if verification was skipped or interrupted. */
  verifiedRecords: number | null
  /** Duration of the verification; null if it was skipped or interrupted. */
  verifySeconds: number | null
  /** Differences that verification found. */
  verifyProblems: string[]
  /** Syncs of segment files. */
  syncs: number
  /** Average records per sync; null if there were no syncs. */
  recordsPerSync: number | null
  /** Latency of acknowledgements. */
  ackLatencyMs: LatencyMs
  /** What each writer thread wrote. Empty for a cluster. */
  writers: WriterSummary[]
  /** Threads that parsed and sent. */
  producers: number
  /** Number of partitions of the topic; 0 if a resumed run had only empty files, and did not create it. */
  partitions: number
  /** Durability of the topic. */
  durability: Durability
  /** Records in the topic before the run. */
  appendedTo: number
  /** Whether a signal ended the run early. */
  interrupted: boolean
  /** Position reached in the input; null if nothing was read. */
  position: Position | null
}

export interface SummaryParts {
  options: FilledIngestOptions & { producers: number }
  files: string[]
  notes: string[]
  config: Pick<TopicConfig, 'name' | 'partitions' | 'durability'>
  /** Records in the topic before the run. */
  appendedTo: number
  tally: Tally
  stats: { writers: WriterSummary[]; syncs: number; ackLatencyMs: LatencyMs }
  seconds: number
  isCluster: boolean
  isOrdered: boolean
  /** Null if verification was skipped or interrupted. */
  verifyResult: { problems: string[]; seconds: number; records: number } | null
  isInterrupted: boolean
}

export function buildSummary(parts: SummaryParts): IngestSummary {
  const { options, config, tally, stats, seconds, verifyResult } = parts
  const records = tally.content.records - tally.there.records
  const bytes = tally.content.bytes - tally.there.bytes
  return {
    topic: config.name,
    dir: options.dir,
    files: parts.files,
    records,
    resumed: tally.there.records,
    bytes,
    seconds,
    recordsPerSecond: perSecond(records, seconds),
    mbPerSecond: perSecond(bytes, seconds) / BYTES_PER_MB,
    rejected: tally.rejectsCount,
    rejects: tally.rejects,
    emptyLines: tally.emptyLines,
    notes: parts.notes,
    verified: verifyResult !== null && verifyResult.problems.length === 0,
    ordered: parts.isOrdered,
    verifiedRecords: verifyResult?.records ?? null,
    verifySeconds: verifyResult?.seconds ?? null,
    verifyProblems: verifyResult?.problems ?? [],
    syncs: stats.syncs,
    recordsPerSync: stats.syncs > 0 ? records / stats.syncs : null,
    ackLatencyMs: stats.ackLatencyMs,
    writers: parts.isCluster ? [] : stats.writers.filter((writer) => writer.records > 0),
    producers: options.producers || 1,
    partitions: config.partitions,
    durability: config.durability,
    appendedTo: parts.appendedTo,
    interrupted: parts.isInterrupted,
    position: tally.position,
  }
}

/** Returns the change in the counters since `before`. Latencies cannot be subtracted, so they cover the time since the log was opened. */
export function statsSince(before: SummaryParts['stats'], now: SummaryParts['stats']): SummaryParts['stats'] {
  const writers = now.writers.map((writer) => {
    const earlier = before.writers.find((other) => other.writer === writer.writer)
    const since = { ...writer }
    for (const name of ['records', 'bytes', 'batches', 'writes', 'syncs'] as const) since[name] -= earlier?.[name] ?? 0
    return since
  })
  return { ...now, writers, syncs: now.syncs - before.syncs }
}

export const BYTES_PER_MB = 1_000_000

export function perSecond(count: number, seconds: number): number {
  return seconds > 0 ? count / seconds : 0
}
