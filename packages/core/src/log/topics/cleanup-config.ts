// A topic's cleanup settings (retention, compaction, compression and segment age), with their defaults and validation.

import type { Compression } from '../../compression/codec.js'
import { isPlainObject } from '../../realms.js'
import type { Retention } from '../retention/retention.js'

/** How old records are removed: by retention (`'delete'`), or also when their key has a newer record (`'compact'`). */
export type Cleanup = 'delete' | 'compact'

export const DELETE_GRACE_MS_DEFAULT = 24 * 3600 * 1000

/** How much of a partition stays on the local disk, in whole segments. The rest is read from the log's object store. */
export interface LocalRetention {
  /** Keeps records for at least this many milliseconds. Default: no limit. */
  ms?: number
  /** Keeps at least this many bytes. Default: no limit. */
  bytes?: number
}

/** Cleanup settings. An omitted limit does not apply. */
export interface CleanupConfig {
  /** How much data to retain. */
  retention?: Retention
  /** With an object store: how much data to keep on the local disk. */
  localRetention?: LocalRetention
  /** A non-empty segment is rolled at this age, in milliseconds, so that retention can remove it. `null`: roll by size only. */
  segmentMs?: number | null
  /** Whether a record is also removed when its key has a newer record. */
  cleanup?: Cleanup
  /** With `cleanup: 'compact'`: a tombstone is kept for at least this many milliseconds after its segment was sealed. */
  deleteGraceMs?: number
  /** The compression of sealed segments. Segments that are already compressed are not converted. */
  compression?: 'none' | Compression
  /** Makes the topic a bounded buffer of this many bytes, which only its groups free. `null`: an ordinary topic. */
  bufferBytes?: number | null
}

/** The longest delay that a Node timer supports. */
export const SEGMENT_MS_MAX = 2 ** 31 - 1

/** The age at which a segment is rolled. It defaults to `retention.ms`. */
export function effectiveSegmentMs({ segmentMs, retention }: CleanupConfig): number | undefined {
  if (segmentMs !== undefined) return segmentMs ?? undefined
  const ms = retention?.ms
  return ms === undefined ? undefined : Math.min(Math.max(ms, 1), SEGMENT_MS_MAX)
}

/** Whether the topic has neither retention nor a segment age. */
export function isKeptForever({ retention, segmentMs }: CleanupConfig): boolean {
  const hasLimit = retention !== undefined && Object.values(retention).some((limit) => limit !== undefined)
  return !hasLimit && typeof segmentMs !== 'number'
}

/** The name of the first invalid setting, if any. */
export function invalidCleanupField({
  retention,
  localRetention,
  segmentMs,
  cleanup,
  deleteGraceMs,
  compression,
  bufferBytes,
}: CleanupConfig): keyof CleanupConfig | undefined {
  if (cleanup !== undefined && cleanup !== 'delete' && cleanup !== 'compact') return 'cleanup'
  if (deleteGraceMs !== undefined && !isLimit(deleteGraceMs, 0)) return 'deleteGraceMs'
  if (compression !== undefined && !['none', 'lz4', 'zstd'].includes(compression)) return 'compression'
  if (retention !== undefined && !isRetention(retention, ['ms', 'bytes', 'records'])) return 'retention'
  if (localRetention !== undefined && !isRetention(localRetention, ['ms', 'bytes'])) return 'localRetention'
  if (segmentMs !== undefined && segmentMs !== null && !isLimit(segmentMs, 1, SEGMENT_MS_MAX)) return 'segmentMs'
  if (bufferBytes !== undefined && bufferBytes !== null && !isLimit(bufferBytes, 1)) return 'bufferBytes'
  return undefined
}

function isRetention(retention: unknown, names: readonly string[]): boolean {
  // Require a plain object. A `Date`, for example, has no enumerable fields but would be serialized as something else.
  if (typeof retention !== 'object' || retention === null || !isPlainObject(retention)) {
    return false
  }
  return Object.entries(retention).every(
    ([name, limit]) => names.includes(name) && (limit === undefined || isLimit(limit, 0)),
  )
}

function isLimit(value: unknown, min: number, max = Number.MAX_SAFE_INTEGER): boolean {
  return Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max
}
