import path from 'node:path'
import { CURSOR_TOPIC } from '../cursor/cursor-store.js'
import { isWalrusError, systemErrorCode } from '../errors.js'
import { WATERMARKS_FILE } from '../format/watermarks-file.js'
import { saveHistory, topicHistoryOf } from '../log/history-file.js'
import { ensureLogId, loadLogId } from '../log/log-id.js'
import { isNodeFolder } from '../log/node-folder.js'
import { clampRegistry, loadRegistry, REGISTRY_FILE } from '../log/producers/producer-registry.js'
import { requireKnownPartitions } from '../log/topics/known-partitions.js'
import { STORE_NOTE } from '../log/topics/store-note.js'
import { checkSettings, encodeSettings } from '../log/topics/topic-file.js'
import { CONFIG_FILE, removeTopic, TopicStore } from '../log/topics/topic-store.js'
import type { TopicView } from '../log/topics/view-topic.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile, readWholeFile, removeIfThere } from '../storage/publish-file.js'
import {
  anotherLog,
  type BackupTally,
  backupBytes,
  backupPartition,
  hasSealed,
  requirePast,
} from './backup-partition.js'
import { type Cut, type CutPartition, type CutTopic, changesTooFast, cutLog, isGone } from './cut.js'
import { registerClusterProducers } from './node-copy.js'
import { dropStage, finishStagedBackup, StagedBackup } from './staged-backup.js'
import { isIncomplete, markComplete, markIncomplete, missingPartitions, stoppedNodeWarning } from './whole-backup.js'

export interface BackupOptions {
  fs: FileSystem
  /** The namespace's directory, whether or not a process writes there. */
  directory: string
  /** The namespace's directory in the backup; its lock is held by the caller. */
  target: string
  /** Read what was copied once more, and check every batch. */
  verify: boolean
  nowMs: number
  /** The log's own watermarks are no cut, as those of a node in a cluster: the copy stays marked as incomplete. */
  isPartial?: boolean
  /** The same for a stopped node that has all partitions: the copy may be used, with a warning. */
  isOfStoppedNode?: boolean
  /** See `CutOptions`. */
  filesMax?: number
}

/** The progress of a backup. */
export interface BackupProgress {
  /** Bytes copied so far. */
  bytes: number
  /** The estimated total. */
  bytesTotal: number
}

/** What a backup run copied, and what the backup now contains. */
export interface BackupReport extends BackupTally {
  /** Topics in the backup. */
  topics: number
  /** Partitions in the backup. */
  partitions: number
  /** Records in the backup. */
  records: number
  /** Why the backup may not be a consistent cut. Set only if the source is a stopped node's files or an incomplete backup. */
  warning?: string
}

/** What a backup in another package is given by the thread that runs it. */
export interface BackupRun extends Pick<BackupOptions, 'fs' | 'target' | 'verify'> {
  isStopped(): boolean
  onProgress(progress: BackupProgress): void
}

interface Planned {
  view: CutTopic
  settings: Uint8Array
  /** Other files of the topic's directory, as they were after the cut. */
  others: Map<string, Uint8Array>
}

/** Each round copies only what the one before has left, so the second one nearly always has all of its files pinned. */
const ROUNDS_MAX = 32

/**
 * Copies one cut of a log (see `cutLog`). If a trim or a compaction takes away a part of it first, the copy continues to a later cut.
 * A complete backup in the target stays unchanged until the new one is complete. Any other target is written in place, and is marked
 * as incomplete until it holds a whole cut.
 */
export function* backupLog(options: BackupOptions): Generator<BackupProgress, BackupReport, undefined> {
  const { fs, directory, target, isPartial } = options
  if (!isPartial) requireKnownPartitions(fs, directory)
  requireOwnCopy(options)
  finishStagedBackup(fs, target)
  if (isIncomplete(fs, target) || new TopicStore(fs, target).list().length === 0) {
    dropStage(fs, target)
    return yield* copyLog(options)
  }
  const staged = new StagedBackup(fs, target)
  const report = yield* copyLog({ ...options, fs: staged })
  staged.commit()
  return report
}

function* copyLog(options: BackupOptions): Generator<BackupProgress, BackupReport, undefined> {
  const { fs, directory, target, filesMax, isPartial = false, isOfStoppedNode = false } = options
  // What an earlier run was about to remove.
  new TopicStore(fs, target).finishDeletions()
  const progress: BackupProgress = { bytes: 0, bytesTotal: 0 }
  const tally: BackupTally = { copied: 0, kept: 0, bytes: 0 }
  let kept: number | undefined
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const cut = cutLog({ fs, directory, filesMax, copyOf: (...segment) => copyOfSegment(options, ...segment) })
    try {
      const isWhole = yield* copyCut(options, cut, progress, tally)
      // A further round finds there what this one has copied.
      kept ??= tally.kept
      if (!isWhole) continue
      if (isNodeFolder(fs, directory)) finishNodeCopy(options, cut)
      // A backup that was never opened as a log passes its mark on.
      const isOfIncomplete = isIncomplete(fs, directory) && !fs.exists(path.join(directory, WATERMARKS_FILE))
      if (!isPartial && !isOfIncomplete) markComplete(fs, target, isOfStoppedNode)
      const partitions = cut.topics.flatMap((topic) => topic.partitions)
      const records = partitions.reduce((sum, { readable }) => sum + readable.offset - readable.offsetFirst, 0)
      const report = { topics: cut.topics.length, partitions: partitions.length, records, ...tally, kept }
      if (isOfIncomplete)
        return { ...report, warning: `${directory} is an incomplete backup, so its copy is marked as incomplete too` }
      return isOfStoppedNode ? { ...report, warning: stoppedNodeWarning(target) } : report
    } finally {
      cut.close()
    }
  }
  throw changesTooFast(directory)
}

function copyOfSegment(
  { fs, directory, target }: BackupOptions,
  topic: string,
  partition: number,
  base: number,
): string | undefined {
  const [own, copy] = [directory, target].map((place) => path.join(place, topic, String(partition)))
  return hasSealed(fs, own, copy, base) ? copy : undefined
}

/** Returns whether the target has the whole cut. */
function* copyCut(
  options: BackupOptions,
  { topics }: Cut,
  progress: BackupProgress,
  tally: BackupTally,
): Generator<BackupProgress, boolean, undefined> {
  const { fs, target } = options
  const plans = planTopics(options, topics)
  if (plans === undefined) return false
  for (const view of topics) if (isSameTopic(options, view)) requirePasts(options, view)
  progress.bytesTotal = progress.bytes
  for (const { config, partitions } of topics) {
    for (const view of partitions) {
      const place = path.join(target, config.name, String(view.partition))
      progress.bytesTotal += backupBytes({ fs: view.pinned.fs, view, target: place })
    }
  }
  markIncomplete(fs, target)
  // Left by opening the backup as a log. They would hide what is copied now.
  removeIfThere(fs, path.join(target, WATERMARKS_FILE))
  let isWhole = true
  // Whatever ends this in the middle must leave no place beyond the records either.
  for (const plan of plans.sort((left, right) => rankOf(left) - rankOf(right))) {
    const replaced = prepareTopic(options, plan)
    publishTopic(options, plan, true)
    for (const view of plan.view.partitions) {
      const copying = copyPartition(options, plan.view.config.name, view, tally)
      let step = copying.next()
      try {
        for (; !step.done; step = copying.next()) {
          progress.bytes += step.value
          yield progress
        }
      } finally {
        copying.return(false)
      }
      isWhole &&= step.value
    }
    publishTopic(options, plan, false)
    if (replaced !== undefined) removeTopic(fs, replaced)
  }
  return isWhole
}

/** Yields the number of bytes of each piece. Returns whether the copy is the partition as of the cut. */
function* copyPartition(
  { fs, target, verify, nowMs }: BackupOptions,
  topic: string,
  view: CutPartition,
  tally: BackupTally,
): Generator<number, boolean, undefined> {
  const backup = { view, target: path.join(target, topic, String(view.partition)), verify, nowMs }
  try {
    yield* backupPartition({ ...backup, fs: view.pinned.fs }, tally)
    return !view.pinned.isRewritten()
  } catch (error) {
    // Files of two generations of a segment look like damage.
    if (!isGone(error) && !(isWalrusError(error) && error.code === 'SEGMENT_CORRUPT')) throw error
  }
  // What is left spares the next round its work. Real damage is thrown here.
  yield* backupPartition({ ...backup, fs }, tally)
  return false
}

/** A partition that the node lacks must not pass for an empty one. */
function finishNodeCopy({ fs, directory, target, nowMs }: BackupOptions, { topics }: Cut): void {
  for (const { config, partitions, registry } of topics) {
    const ends = partitions.map(({ readable }) => readable.offset)
    const folder = path.join(target, config.name)
    if (registry === undefined) registerClusterProducers(fs, folder, ends)
    // The epochs are in the cluster's metadata, so one stands for all that have begun by now.
    const history = [{ id: config.createdMs, offset: 0, idLast: Math.max(config.createdMs, Math.floor(nowMs)) }]
    if (config.name !== CURSOR_TOPIC) saveHistory(fs, folder, topicHistoryOf(ends.map(() => history)))
  }
  for (const name of missingPartitions(fs, directory)) {
    const place = path.join(target, name)
    if (fs.exists(place) && fs.list(place).length === 0) fs.removeTree(place)
  }
}

/**
 * If a topic was deleted and made again, the new one replaces the old one in the copy of the same log, and in no
 * other: if the log itself was lost and begun again, the copy may be all that is left.
 */
function requireOwnCopy({ fs, directory, target }: BackupOptions): void {
  if (fs.exists(path.join(target, STORE_NOTE))) throw anotherLog(target, 'it is mirrored to an object store')
  const [own, there] = [directory, target].map((place) => loadLogId(fs, place))
  if (own !== undefined && own === there) return
  if (own !== undefined && there !== undefined) throw anotherLog(target, 'it is a backup of another log')
  const topics = new TopicStore(fs, directory)
  for (const { name, createdMs } of new TopicStore(fs, target).list()) {
    if (fs.exists(path.join(directory, name, CONFIG_FILE)) && topics.get(name).createdMs !== createdMs)
      throw anotherLog(target, `its topic ${JSON.stringify(name)} is a different topic`)
  }
  if (own !== undefined) ensureLogId(fs, target, own)
}

function isSameTopic({ fs, target }: BackupOptions, { config }: TopicView): boolean {
  if (!fs.exists(path.join(target, config.name, CONFIG_FILE))) return false
  return new TopicStore(fs, target).get(config.name).createdMs === config.createdMs
}

/** Before anything is written: a partition that is refused later leaves the copy as it was. */
function requirePasts({ target }: BackupOptions, { config, partitions }: CutTopic): void {
  for (const view of partitions) {
    try {
      requirePast({ fs: view.pinned.fs, view, target: path.join(target, config.name, String(view.partition)) })
    } catch (error) {
      // Forgotten while it was looked at. It is looked at again before it is written.
      if (systemErrorCode(error) !== 'ENOENT') throw error
    }
  }
}

const rankOf = ({ view }: Planned): number => (view.config.name === CURSOR_TOPIC ? 1 : 0)

/** Undefined: a topic was deleted or got more partitions since the cut. */
function planTopics({ fs, directory }: BackupOptions, topics: readonly CutTopic[]): Planned[] | undefined {
  try {
    const plans = topics.map((view) => {
      const place = path.join(directory, view.config.name)
      const others = new Map<string, Uint8Array>()
      for (const file of fs.list(place).filter(isOtherFile)) others.set(file, readWholeFile(fs, path.join(place, file)))
      return { view, settings: withoutStore(readWholeFile(fs, path.join(place, CONFIG_FILE))), others }
    })
    const store = new TopicStore(fs, directory)
    return topics.every(({ config }) => store.get(config.name).partitions === config.partitions) ? plans : undefined
  } catch (error) {
    if (!isGone(error)) throw error
    return undefined
  }
}

/** A backup is a whole local log, which opens without a store, also in a release that knows none. */
function withoutStore(bytes: Uint8Array): Uint8Array {
  if (checkSettings(bytes) !== 'sound') return bytes
  const { version: _version, check: _check, localRetention, ...config } = JSON.parse(new TextDecoder().decode(bytes))
  if (config.durability === 'store') return encodeSettings({ ...config, durability: 'disk' })
  return localRetention === undefined ? bytes : encodeSettings(config)
}

/** What others keep beside a topic's partitions, such as the command's account of what was ingested. */
const isOtherFile = (file: string): boolean =>
  /^[a-z]+\.json$/.test(file) && file !== CONFIG_FILE && file !== REGISTRY_FILE

/**
 * Makes room for a topic that was deleted and made again. Returns the place of the old copy, which is to be removed.
 */
function prepareTopic({ fs, target, nowMs }: BackupOptions, { view }: Planned): string | undefined {
  const { name, createdMs } = view.config
  const place = path.join(target, name)
  let replaced: string | undefined
  if (fs.exists(path.join(place, CONFIG_FILE))) {
    const known = new TopicStore(fs, target).get(name)
    if (known.createdMs !== createdMs) {
      replaced = path.join(target, `.deleted-${name}.${nowMs}`)
      fs.rename(place, replaced)
      fs.syncDirectory(target)
    }
  }
  fs.makeDirectory(place)
  return replaced
}

/**
 * The topic's settings, its producers, and its other files. They are copied before the records, because a missing
 * producer's name does harm, and a name that has not written yet does none.
 */
function publishTopic(options: BackupOptions, { view, settings, others }: Planned, isBefore: boolean): void {
  const { fs, target } = options
  const { config, registry } = view
  const place = path.join(target, config.name)
  if (registry !== undefined) {
    const ends = view.partitions.map(({ readable }) => (isBefore ? 0 : readable.offset))
    const known = isBefore ? loadRegistry(fs, place) : undefined
    const since = ends.map((end, partition) => known?.since[partition] ?? end)
    publishUnlessSame(fs, place, REGISTRY_FILE, clampRegistry(registry, since))
  }
  if (!isBefore) return
  publishUnlessSame(fs, place, CONFIG_FILE, settings)
  for (const [file, bytes] of others) publishUnlessSame(fs, place, file, bytes)
  // Such as what a trial opening of the backup has written.
  const stale = fs.list(place).filter((file) => isOtherFile(file) && !others.has(file))
  for (const file of stale) fs.remove(path.join(place, file))
  if (stale.length > 0) fs.syncDirectory(place)
}

function publishUnlessSame(fs: FileSystem, directory: string, file: string, bytes: Uint8Array): void {
  const name = path.join(directory, file)
  if (fs.exists(name) && Buffer.compare(readWholeFile(fs, name), bytes) === 0) return
  publishFile(fs, directory, file, bytes)
}
