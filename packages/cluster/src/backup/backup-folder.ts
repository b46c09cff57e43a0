import path from 'node:path'
import {
  assert,
  compressNext,
  differentLogError,
  type FileSystem,
  HISTORY_FILE,
  type History,
  loadHistory,
  markComplete,
  markIncomplete,
  publishFile,
  readWholeFile,
  registerClusterProducers,
  removeTrimmed,
  saveHistory,
  segmentBases,
  type TopicConfig,
  TopicStore,
  topicHistoryOf,
  WATERMARKS_FILE,
  writeState,
  writeTopicConfig,
} from '@walrus-log/core'
import { checkBatches } from '../replication/checked-batches.js'
import { PIECE_BYTES } from '../replication/storage/replica-log.js'
import type { LogEnds } from '../replication/waiting-calls.js'
import { idOf } from './cluster-cut.js'
import { type BackupDisk, openPartition } from './partition-files.js'

// A cluster's backup is an ordinary single-host log. It advances from one cut to the next in crash-safe steps:
//
// 1. New records are staged in `.incoming`. The backup still holds the previous cut.
// 2. The plan is written to `.incoming`. The new cut is now durable, and `finishBackup` can complete it without the cluster.
// 3. The staged records are moved in while the backup is marked incomplete. This step is idempotent.
// 4. The plan, the mark and `.incoming` are removed.

const INCOMING = '.incoming'
const PLAN_FILE = '.plan'
/** The file that holds the id of the cluster that was backed up. */
const CLUSTER_FILE = '.cluster'

/** The file that describes which records are missing from a backup of a node's folder. */
const OMISSION_FILE = '.omitted'
const OMISSION_BYTES_MAX = 1024 * 1024

/** The limitations of a backup that was taken from a node's folder instead of from the cluster. */
export interface BackupLimitation {
  isPartial: boolean
  isOfStoppedNode: boolean
  omission: string | undefined
}

export interface PlannedBackupPartition extends LogEnds {
  /** Whether the staged records replace or extend the partition's folder in the backup; null if nothing is staged. */
  stage: 'replaces' | 'continues' | null
  /** The offset below which the leader may have removed tombstones. Earlier releases omit it. */
  purged?: number
}

export interface PlannedBackupTopic {
  config: TopicConfig
  partitions: PlannedBackupPartition[]
  /** The partitions' histories. They are read after the cut, so they may include later epochs. Undefined if the cluster did not report them. */
  histories?: History[] | undefined
  /** The backup's limitations. They are repeated in every topic, because earlier releases expect the plan to be a list of topics. */
  caveat?: BackupLimitation | undefined
}

export const stageOf = (target: string, config: TopicConfig, partition: number): string =>
  path.join(target, INCOMING, idOf(config), String(partition))

export const isClusterBackup = (fs: FileSystem, directory: string): boolean =>
  fs.exists(path.join(directory, CLUSTER_FILE))

/** Returns `warning`, followed by a note on any records that the backup is known to lack. */
export function warningOf(fs: FileSystem, directory: string, warning: string | undefined): string | undefined {
  const file = path.join(directory, OMISSION_FILE)
  if (!fs.exists(file)) return warning
  const omission = Buffer.from(readWholeFile(fs, file, OMISSION_BYTES_MAX))
    .toString()
    .trim()
  return warning === undefined ? omission : `${warning}; ${omission}`
}

/** Whether the backup contains this topic, as opposed to an earlier topic with the same name. */
export function hasTopic(fs: FileSystem, target: string, { name, createdMs }: TopicConfig): boolean {
  return (
    fs.exists(path.join(target, name, 'topic.json')) && new TopicStore(fs, target).get(name).createdMs === createdMs
  )
}

/** Throws if the target already holds a different log. Runs before anything is written. */
export function claimTarget(
  fs: FileSystem,
  target: string,
  cluster: string | undefined,
  topics: readonly TopicConfig[],
): void {
  const file = path.join(target, CLUSTER_FILE)
  const known = fs.exists(file)
    ? Buffer.from(readWholeFile(fs, file, 256))
        .toString()
        .trim()
    : undefined
  if (known !== undefined && cluster !== undefined) {
    if (known !== cluster) throw differentLogError(target, 'it is a backup of another cluster')
  } else {
    // The target has no cluster id, for example because an earlier version copied it from a node's files. Compare the topics instead.
    const existing = new TopicStore(fs, target).list()
    const common = topics.filter(({ name }) => existing.some((other) => other.name === name))
    const other = common.find((config) => !hasTopic(fs, target, config))
    if (other !== undefined)
      throw differentLogError(target, `its topic ${JSON.stringify(other.name)} is a different topic with the same name`)
    if (existing.length > 0 && common.length === 0)
      throw differentLogError(target, "it has none of the cluster's topics")
    if (existing.length === 0) markIncomplete(fs, target)
    if (cluster !== undefined) publishFile(fs, target, CLUSTER_FILE, Buffer.from(`${cluster}\n`))
  }
}

/** Performs steps 2 to 4 (see the top of this file). The staged records must already be durable. */
export function commitBackup(disk: BackupDisk, target: string, plan: readonly PlannedBackupTopic[]): void {
  const { fs } = disk
  const incoming = path.join(target, INCOMING)
  // Watermarks left by a process that opened the backup would hide the new records.
  if (wasOpened(fs, target)) fs.remove(path.join(target, WATERMARKS_FILE))
  fs.syncDirectory(target)
  fs.makeDirectory(incoming)
  publishFile(fs, incoming, PLAN_FILE, Buffer.from(JSON.stringify(plan)))
  finishBackup(disk, target)
}

const wasOpened = (fs: FileSystem, target: string): boolean => fs.exists(path.join(target, WATERMARKS_FILE))

/** Performs steps 3 and 4 (see the top of this file) if a plan exists. The caller must hold the target's lock. */
export function finishBackup(disk: BackupDisk, target: string): void {
  const { fs } = disk
  const file = path.join(target, INCOMING, PLAN_FILE)
  if (!fs.exists(file)) return
  // The backup was opened as a log after the plan was written, and any records appended to it must be preserved.
  if (wasOpened(fs, target)) return dropPlan(fs, target)
  const plan = JSON.parse(Buffer.from(readWholeFile(fs, file)).toString()) as PlannedBackupTopic[]
  markIncomplete(fs, target)
  new TopicStore(fs, target).finishDeletions()
  for (const topic of plan) moveTopicIn(disk, target, topic)
  const { isPartial, isOfStoppedNode, omission } = plan[0]?.caveat ?? {}
  if (omission !== undefined) publishFile(fs, target, OMISSION_FILE, Buffer.from(`${omission}\n`))
  else if (fs.exists(path.join(target, OMISSION_FILE))) fs.remove(path.join(target, OMISSION_FILE))
  if (!isPartial) markComplete(fs, target, isOfStoppedNode)
  dropPlan(fs, target)
}

function dropPlan(fs: FileSystem, target: string): void {
  fs.remove(path.join(target, INCOMING, PLAN_FILE))
  fs.syncDirectory(path.join(target, INCOMING))
  dropIncoming(fs, target)
}

/** Removes the staged files, such as those of an interrupted backup. */
export function dropIncoming(fs: FileSystem, target: string): void {
  fs.removeTree(path.join(target, INCOMING))
}

function moveTopicIn(disk: BackupDisk, target: string, { config, partitions, histories }: PlannedBackupTopic): void {
  const { fs } = disk
  const store = new TopicStore(fs, target)
  const folder = path.join(target, config.name)
  if (store.has(config.name) && !hasTopic(fs, target, config)) store.moveAside(config.name)
  writeTopicConfig(fs, target, config)
  const { purged: before } = loadHistory(fs, folder)
  const purged = partitions.map((planned, at) => (planned.stage === null ? before?.[at] : planned.purged) ?? 0)
  if (histories !== undefined) saveHistory(fs, folder, topicHistoryOf(histories, purged))
  else if (fs.exists(path.join(folder, HISTORY_FILE))) fs.remove(path.join(folder, HISTORY_FILE))
  for (const [partition, { first, stage }] of partitions.entries()) {
    const [staged, directory] = [stageOf(target, config, partition), store.partitionDirectory(config.name, partition)]
    if (stage === 'replaces' && fs.exists(staged)) {
      fs.removeTree(directory)
      fs.syncDirectory(folder)
      fs.rename(staged, directory)
      fs.syncDirectory(folder)
      fs.syncDirectory(path.dirname(staged))
    }
    if (stage === 'continues') appendStaged(disk, staged, directory, config, partition)
    // Opening creates the folder and syncs its contents.
    const log = openPartition(disk, directory, config, partition)
    log.close()
    const openBase = segmentBases(fs.list(directory)).at(-1) ?? log.next
    if (first > log.first) {
      writeState(fs, directory, { offsetFirst: first })
      removeTrimmed(fs, directory, openBase, 0)
    }
    if (stage !== null) compress(fs, directory, openBase, config)
  }
  const ends = partitions.map(({ next }) => next)
  registerClusterProducers(fs, folder, ends)
}

function appendStaged(disk: BackupDisk, from: string, to: string, config: TopicConfig, partition: number): void {
  const staged = openPartition(disk, from, config, partition)
  try {
    const log = openPartition(disk, to, config, partition)
    try {
      log.producers.forgetUnnamed(log.next)
      while (log.next < staged.next) {
        const { bytes, first } = staged.read(log.next, staged.next, PIECE_BYTES)!
        assert(first === log.next, 'staged records start where the backup ends')
        log.append(checkBatches(bytes, first)!, bytes.length)
      }
    } finally {
      log.close()
    }
  } finally {
    staged.close()
  }
}

function compress(fs: FileSystem, directory: string, openBase: number, { compression = 'none' }: TopicConfig): void {
  if (compression === 'none') return
  for (let step = { done: 0, isMore: true }; step.isMore;)
    step = compressNext(fs, directory, openBase, step.done, compression, () => false)
}
