// The flags for topic settings, shared by `walrus topic create` and `alter`, and the code that formats those settings.

import type { AlterOptions } from '@walrus-log/actors'
import type { SettingChanges } from '@walrus-log/console/internal/operations/topics.js'
import { PARTITIONS_MAX, REPLICAS_MAX, type TopicInfo } from '@walrus-log/core'
import { type Command, Option } from 'commander'
import { count, durabilityText } from '../output/numbers.js'
import { countFrom, parseCount, parseDurability } from './option-values.js'

type Limit = number | 'none' | undefined

export interface SettingFlags
  extends Omit<AlterOptions, 'retention' | 'localRetention' | 'segmentMs' | 'bufferBytes' | 'signal'> {
  bufferBytes?: Limit
  segmentMs?: Limit
  retentionMs?: Limit
  retentionBytes?: Limit
  retentionRecords?: Limit
  localRetentionMs?: Limit
  localRetentionBytes?: Limit
}

const parseLimit = (text: string): Limit => (text === 'none' ? text : parseCount(text))

export function addSettingOptions(command: Command): Command {
  return command
    .option('--partitions <number>', 'number of partitions, which can only be increased', countFrom(1, PARTITIONS_MAX))
    .option('--durability <level>', 'disk, os, none, store, or the milliseconds between two syncs', parseDurability)
    .option('--replicas <number>', 'replicas of each partition in a cluster', countFrom(1, REPLICAS_MAX))
    .option('--retention-ms <ms>', 'keep records for at least this long; none: no such limit', parseLimit)
    .option('--retention-bytes <bytes>', 'keep at least this much of each partition, or none', parseLimit)
    .option('--retention-records <number>', 'keep at least this many records of each partition, or none', parseLimit)
    .option('--local-retention-ms <ms>', 'with an object store: keep on the disk for this long, or none', parseLimit)
    .option('--local-retention-bytes <bytes>', 'with an object store: keep this much on the disk, or none', parseLimit)
    .option(
      '--buffer-bytes <bytes>',
      'keep only unread records, and refuse appends beyond this size, or none',
      parseLimit,
    )
    .option('--segment-bytes <bytes>', 'roll a segment at this size', parseCount)
    .option('--segment-entries <number>', 'roll a segment after this many records', parseCount)
    .option('--segment-ms <ms>', 'roll a segment at this age, or none', parseLimit)
    .addOption(new Option('--compression <codec>', 'compression of sealed segments').choices(['none', 'lz4', 'zstd']))
    .addOption(
      new Option('--cleanup <policy>', "compact: keep only each key's latest record").choices(['delete', 'compact']),
    )
    .option('--delete-grace-ms <ms>', 'with compact: keep tombstones for at least this long', parseCount)
}

/** Each flag changes one retention limit, and leaves the other limits unchanged. */
export function settingsOf(flags: SettingFlags): SettingChanges {
  const { partitions, durability, replicas, segmentBytes, segmentEntries, compression, cleanup, deleteGraceMs } = flags
  const { retentionMs: ms, retentionBytes: bytes, retentionRecords: records } = flags
  return {
    partitions,
    durability,
    replicas,
    segmentBytes,
    segmentEntries,
    segmentMs: flags.segmentMs === 'none' ? null : flags.segmentMs,
    bufferBytes: flags.bufferBytes === 'none' ? null : flags.bufferBytes,
    compression,
    cleanup,
    deleteGraceMs,
    retention: limitsOf({ ms, bytes, records }),
    localRetention: limitsOf({ ms: flags.localRetentionMs, bytes: flags.localRetentionBytes }),
  }
}

function limitsOf(given: Record<string, Limit>): SettingChanges['retention'] {
  const changed = Object.entries(given).filter(([, limit]) => limit !== undefined)
  return changed.length === 0
    ? undefined
    : Object.fromEntries(changed.map(([name, limit]) => [name, limit === 'none' ? null : limit]))
}

/** One row for each setting that the topic has. */
export function settingRows({ name: _name, durability, createdAt, ...settings }: TopicInfo): string[][] {
  const rows = Object.entries(settings).map(([name, value]) => [name, textOf(value)])
  return [...rows, ['durability', durabilityText(durability)], ['created', new Date(createdAt).toISOString()]]
}

function textOf(value: unknown): string {
  if (typeof value === 'number') return count(value)
  if (typeof value === 'string') return value
  const limits = Object.entries(value ?? {}).filter(([, limit]) => limit !== undefined)
  return limits.map(([unit, limit]) => `${textOf(limit)} ${unit}`).join(', ') || 'none'
}
