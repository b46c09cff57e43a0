import path from 'node:path'
import {
  anotherLog,
  assert,
  compressNext,
  type FileSystem,
  HISTORY_FILE,
  type History,
  markComplete,
  markIncomplete,
  publishFile,
  readWholeFile,
  registerClusterProducers,
  removeForgotten,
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
import type { Ends } from '../replication/waiting-calls.js'
import { idOf } from './cluster-cut.js'
import { type BackupDisk, openPartition } from './partition-files.js'

// A cluster's backup is a log of one host. It goes from one cut to the next in steps that a crash may interrupt:
//
// 1. New records are collected in `.incoming`. The backup is still the former cut.
// 2. The plan is written there. From then on the new cut is safe, and `finishBackup` needs no cluster to complete it.
// 3. The records move in, while the backup is marked as incomplete. Every step of that can be repeated.
// 4. The plan, the mark and `.incoming` are removed.

const INCOMING = '.incoming'
const PLAN_FILE = '.plan'
/** Names the cluster whose backup this is. */
const CLUSTER_FILE = '.cluster'

/** Says which records a backup of a node's folder lacks. */
const OMISSION_FILE = '.omitted'
const OMISSION_BYTES_MAX = 1024 * 1024

/** Of a backup whose source was a node's folder, and not its cluster. */
export interface Caveat {
  isPartial: boolean
  isOfStoppedNode: boolean
  omission: string | undefined
}

export interface PlannedPartition extends Ends {
  /** What its stage does to the backup's folder; null: nothing is staged. */
  stage: 'replaces' | 'continues' | null
}

export interface PlannedTopic {
  config: TopicConfig
  partitions: PlannedPartition[]
  /** Read after the cut, so they may have later epochs. Undefined: the cluster has not told them. */
  histories?: History[] | undefined
  /** The same in all topics of a plan, which earlier releases read as a list. */
  caveat?: Caveat | undefined
}

export const stageOf = (target: string, config: TopicConfig, partition: number): string =>
  path.join(target, INCOMING, idOf(config), String(partition))

export const isClusterBackup = (fs: FileSystem, directory: string): boolean =>
  fs.exists(path.join(directory, CLUSTER_FILE))

/** For those who use the backup: `warning`, and which records it is known to lack. */
export function warningOf(fs: FileSystem, directory: string, warning: string | undefined): string | undefined {
  const file = path.join(directory, OMISSION_FILE)
  if (!fs.exists(file)) return warning
  const omission = Buffer.from(readWholeFile(fs, file, OMISSION_BYTES_MAX))
    .toString()
    .trim()
  return warning === undefined ? omission : `${warning}; ${omission}`
}

/** Whether the backup has this very topic, and not an earlier one of its name. */
export function hasTopic(fs: FileSystem, target: string, { name, createdMs }: TopicConfig): boolean {
  return (
    fs.exists(path.join(target, name, 'topic.json')) && new TopicStore(fs, target).get(name).createdMs === createdMs
  )
}

/** Refuses a target that holds another log, before anything is written. */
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
    if (known !== cluster) throw anotherLog(target, 'it is a backup of another cluster')
  } else {
    // Such as the copy of a node's files that an earlier version has made.
    const there = new TopicStore(fs, target).list()
    const shared = topics.filter(({ name }) => there.some((other) => other.name === name))
    const other = shared.find((config) => !hasTopic(fs, target, config))
    if (other !== undefined)
      throw anotherLog(target, `its topic ${JSON.stringify(other.name)} is a different topic with the same name`)
    if (there.length > 0 && shared.length === 0) throw anotherLog(target, "it has none of the cluster's topics")
    if (there.length === 0) markIncomplete(fs, target)
    if (cluster !== undefined) publishFile(fs, target, CLUSTER_FILE, Buffer.from(`${cluster}\n`))
  }
}

/** Steps 2 to 4. The stages are durable. */
export function commitBackup(disk: BackupDisk, target: string, plan: readonly PlannedTopic[]): void {
  const { fs } = disk
  const incoming = path.join(target, INCOMING)
  // Of a process that has opened the backup. They would hide what moves in now.
  if (wasOpened(fs, target)) fs.remove(path.join(target, WATERMARKS_FILE))
  fs.syncDirectory(target)
  fs.makeDirectory(incoming)
  publishFile(fs, incoming, PLAN_FILE, Buffer.from(JSON.stringify(plan)))
  finishBackup(disk, target)
}

const wasOpened = (fs: FileSystem, target: string): boolean => fs.exists(path.join(target, WATERMARKS_FILE))

/** Steps 3 and 4, if a plan is there. The caller holds the target's lock. */
export function finishBackup(disk: BackupDisk, target: string): void {
  const { fs } = disk
  const file = path.join(target, INCOMING, PLAN_FILE)
  if (!fs.exists(file)) return
  // It has been used as a log since the plan was made, and what was written to it must stay.
  if (wasOpened(fs, target)) return dropPlan(fs, target)
  const plan = JSON.parse(Buffer.from(readWholeFile(fs, file)).toString()) as PlannedTopic[]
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

/** Removes what an interrupted backup has collected. */
export function dropIncoming(fs: FileSystem, target: string): void {
  fs.removeTree(path.join(target, INCOMING))
}

function moveTopicIn(disk: BackupDisk, target: string, { config, partitions, histories }: PlannedTopic): void {
  const { fs } = disk
  const store = new TopicStore(fs, target)
  const folder = path.join(target, config.name)
  if (fs.exists(path.join(folder, 'topic.json')) && !hasTopic(fs, target, config))
    store.delete(config.name, disk.dateMs())
  writeTopicConfig(fs, target, config)
  if (histories !== undefined) saveHistory(fs, folder, topicHistoryOf(histories))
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
    // Opening makes the folder, and syncs what is in it.
    const log = openPartition(disk, directory, config, partition)
    log.close()
    const openBase = segmentBases(fs.list(directory)).at(-1) ?? log.next
    if (first > log.first) {
      writeState(fs, directory, { offsetFirst: first })
      removeForgotten(fs, directory, openBase, 0)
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
      log.producers.forgetNameless(log.next)
      while (log.next < staged.next) {
        const { bytes, first } = staged.read(log.next, staged.next, PIECE_BYTES)!
        assert(first === log.next, 'a stage continues where its backup ends')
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
  for (let step = { done: 0, isMore: true }; step.isMore; )
    step = compressNext(fs, directory, openBase, step.done, compression, () => false)
}
