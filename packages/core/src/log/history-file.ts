// The histories of a topic's partitions on one host, and in a backup. A cluster keeps them in its metadata.

import path from 'node:path'
import { crc32 } from 'node:zlib'
import { maxOf } from '../arrays.js'
import { WATERMARKS_FILE } from '../format/watermarks-file.js'
import { isErrorOf } from '../realms.js'
import type { FileSystem } from '../storage/file-system.js'
import { readWholeFile, replaceFile, TEMPORARY_SUFFIX } from '../storage/publish-file.js'
import {
  type History,
  isDivergence,
  leaderEpochAfterLoss,
  leaderEpochOfOpening,
  nextEpochId,
  withEpoch,
} from './history.js'
import { isName } from './topics/names.js'
import { CONFIG_FILE } from './topics/topic-store.js'

export const HISTORY_FILE = 'history.json'

/** Why a log may have lost acknowledged records. */
export type LossReason = 'takeover' | 'restore' | 'reboot' | 'damage'

export interface TopicHistory {
  /** The epoch started by the last open, or 0 if none was recorded. Partitions added since then have only this epoch. */
  epochId: number
  /** The wall-clock time of the last open. Set only if `epochId` is ahead of that time. */
  openedMs?: number
  /** The leader epoch of the last divergence, or 0 if there was none. */
  leaderEpoch: number
  /** The cluster's last epoch. Set in a cluster's backup, and in a log restored from it. */
  clusterEpochId?: number | undefined
  /** Set if records may have been lost and the consumer groups have not been rewound yet. */
  loss?: LossReason | undefined
  partitions: History[]
  /** Per partition, the offset below which compaction may have removed tombstones. It is saved before they are removed. */
  purged?: number[] | undefined
}

const UNRECORDED: TopicHistory = { epochId: 0, leaderEpoch: 0, partitions: [] }

/** While the clock is behind, an opening skips fewer epoch ids than this. Ids count milliseconds, so the clock soon catches up. */
const SKIPPED_IDS = 2 ** 16
/** After a known loss it skips this many more, to stay above the ids and leader epochs of at least 64 lost openings. */
const SKIPPED_IDS_AFTER_LOSS = 64 * SKIPPED_IDS

/** Loads the history from the topic's directory. A damaged file is treated as data loss, because it may have recorded a loss. */
export function loadHistory(fs: FileSystem, directory: string): TopicHistory {
  const file = path.join(directory, HISTORY_FILE)
  if (!fs.exists(file)) return UNRECORDED
  try {
    const { check, ...history } = JSON.parse(new TextDecoder().decode(readWholeFile(fs, file)))
    if (check === crc32(JSON.stringify(history))) return history
  } catch (error) {
    if (!(isErrorOf('SyntaxError', error) || isErrorOf('TypeError', error))) throw error
  }
  return { ...UNRECORDED, loss: 'damage' }
}

/** A partition's writer passes its `partition`, because the writers of the others may be saving the history too. */
export function saveHistory(fs: FileSystem, directory: string, history: TopicHistory, partition?: number): void {
  const check = crc32(JSON.stringify(history))
  const suffix = partition === undefined ? TEMPORARY_SUFFIX : `.${partition}${TEMPORARY_SUFFIX}`
  replaceFile(fs, directory, HISTORY_FILE, Buffer.from(`${JSON.stringify({ ...history, check })}\n`), suffix)
  fs.syncDirectory(directory)
}

/** Makes the next open of the topic in `directory` record a divergence. */
export function noteLoss(fs: FileSystem, directory: string, loss: LossReason): void {
  saveHistory(fs, directory, { ...loadHistory(fs, directory), loss })
}

/** Detects a restored backup by its missing watermarks file. Call it with the namespace's directory, before opening it for writing. */
export function maybeNoteRestore(fs: FileSystem, directory: string): void {
  if (fs.exists(path.join(directory, WATERMARKS_FILE))) return
  for (const topic of fs.list(directory).filter(isName))
    if (fs.exists(path.join(directory, topic, CONFIG_FILE))) noteLoss(fs, path.join(directory, topic), 'restore')
}

export function historyOf(
  { epochId, leaderEpoch, partitions }: TopicHistory,
  createdMs: number,
  partition: number,
): History {
  return partitions[partition] ?? [{ id: epochId || createdMs, offset: 0, ...(leaderEpoch > 0 && { leaderEpoch }) }]
}

/** Builds a topic's history for a cluster's backup. */
export function topicHistoryOf(partitions: History[], purged?: number[]): TopicHistory {
  const epochId = maxOf(partitions.map((history) => history.at(-1)!.id))
  const leaderEpoch = maxOf(partitions.map((history) => history.findLast(isDivergence)?.leaderEpoch ?? 0))
  return { epochId, leaderEpoch, clusterEpochId: epochId, partitions, ...(purged?.some(Boolean) && { purged }) }
}

/** The lowest lease epoch that the next open of the topic may use. */
export const nextLeaderEpoch = ({ epochId, leaderEpoch, loss }: TopicHistory, nowMs: number): number =>
  loss === undefined ? leaderEpoch : leaderEpochAfterLoss(Math.max(leaderEpoch, leaderEpochOfOpening(epochId)), nowMs)

/**
 * Starts a new epoch when the topic is opened. `ends` holds the partitions' end offsets, and `random` is a random non-negative integer.
 * Leaves `loss` set.
 */
export function withOpening(
  known: TopicHistory,
  opening: { createdMs: number; ends: readonly number[]; leaderEpoch: number; nowMs: number; random?: number },
): TopicHistory {
  const { createdMs, ends, leaderEpoch, nowMs, random = 0 } = opening
  const before = ends.map((_, partition) => historyOf(known, createdMs, partition))
  const skipped = (random % SKIPPED_IDS) + (known.loss === undefined ? 0 : SKIPPED_IDS_AFTER_LOSS)
  const id = before.reduce((highest, history) => Math.max(highest, nextEpochId(history, nowMs, skipped)), 0)
  // A damaged history file may have listed any epoch up to now, whereas a missing file means that there were no epochs.
  const isUnknown = known.epochId === 0 && known.loss === 'damage'
  const partitions = before.map((history, partition) =>
    withEpoch(isUnknown ? [{ ...history[0], idLast: id - 1 }] : history, {
      id,
      offset: ends[partition],
      ...(known.loss !== undefined && { leaderEpoch }),
      ...(known.loss === 'damage' && { followsDamage: true }),
    }),
  )
  const { clusterEpochId, loss } = known
  const purged = known.purged?.map((offset, partition) => Math.min(offset, ends[partition] ?? 0))
  return {
    epochId: id,
    ...(id > nowMs && { openedMs: nowMs }),
    leaderEpoch,
    clusterEpochId,
    loss,
    partitions,
    ...(purged && { purged }),
  }
}
