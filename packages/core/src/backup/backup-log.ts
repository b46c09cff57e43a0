import path from 'node:path'
import { isWalrusError, systemErrorCode } from '../errors.js'
import { WATERMARKS_FILE } from '../format/watermarks-file.js'
import { saveHistory, topicHistoryOf } from '../log/history-file.js'
import { ensureLogId, loadLogId } from '../log/log-id.js'
import { isNodeFolder } from '../log/node-folder.js'
import { clampRegistry, loadRegistry, REGISTRY_FILE } from '../log/producers/producer-registry.js'
import { loadState } from '../log/state-file.js'
import { CURSOR_TOPIC } from '../log/topics/cursor-topic.js'
import { requireKnownPartitions } from '../log/topics/known-partitions.js'
import { STORE_NOTE } from '../log/topics/store-note.js'
import { checkSettings, encodeSettings } from '../log/topics/topic-file.js'
import { followsDefault } from '../log/topics/topic-rules.js'
import { CONFIG_FILE, TopicStore } from '../log/topics/topic-store.js'
import type { TopicView } from '../log/topics/view-topic.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile, readWholeFile, removeIfExists } from '../storage/publish-file.js'
import {
  type BackupTally,
  backupBytes,
  backupPartition,
  differentLogError,
  hasSealed,
  requireEarlierBackup,
} from './backup-partition.js'
import { type Cut, type CutPartition, type CutTopic, changesTooFast, cutLog, isGone, pinnedFilesMax } from './cut.js'
import { registerClusterProducers } from './node-copy.js'
import { dropStage, finishStagedBackup, StagedBackup } from './staged-backup.js'
import { isIncomplete, markComplete, markIncomplete, missingPartitions, stoppedNodeWarning } from './whole-backup.js'

export interface BackupOptions {
  fs: FileSystem
  /** The namespace's directory. Another process may be writing to it. */
  directory: string
  /** The namespace's directory in the backup. The caller holds its lock. */
  target: string
  /** Reads the copy back and checks every batch. */
  verify: boolean
  nowMs: number
  /** Set if the source's watermarks do not form a consistent cut, as on a cluster node. The backup then stays marked as incomplete. */
  isPartial?: boolean
  /** Set if the source is a stopped node that has all partitions. The backup is then usable, but comes with a warning. */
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
  /** A warning that the backup may not be a consistent cut. Set only if the source is a stopped node or an incomplete backup. */
  warning?: string
}

/** The context that the backup thread passes to a backup implemented in another package. */
export interface BackupRun extends Pick<BackupOptions, 'fs' | 'target' | 'verify'> {
  isStopped(): boolean
  onProgress(progress: BackupProgress): void
}

interface Planned {
  view: CutTopic
  settings: Uint8Array
  /** The other files in the topic's directory, read after the cut. */
  others: Map<string, Uint8Array>
}

/** A generous limit on the rounds of copying. Each round copies only what the previous one missed, so two are nearly always enough. */
const ROUNDS_MAX = 32

/**
 * Copies a consistent cut of a log (see `cutLog`). If a trim or compaction removes part of the cut before it is copied, takes a later cut.
 * A complete backup in the target stays unchanged until the new one is complete. Any other target is written in place, and is marked as
 * incomplete until it contains a complete cut.
 */
export function* backupLog(options: BackupOptions): Generator<BackupProgress, BackupReport, undefined> {
  const { fs, directory, target, isPartial } = options
  if (!isPartial) {
    requireKnownPartitions(fs, directory)
    new TopicStore(fs, directory).requireAllSettings()
  }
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
  const { fs, directory, target, isPartial = false, isOfStoppedNode = false } = options
  let filesMax = options.filesMax ?? pinnedFilesMax()
  // Finish the deletions of an interrupted run.
  new TopicStore(fs, target).finishDeletions()
  const progress: BackupProgress = { bytes: 0, bytesTotal: 0 }
  const tally: BackupTally = { copied: 0, kept: 0, bytes: 0 }
  let kept: number | undefined
  const overtaken = new Set<string>()
  for (let round = 0; round < ROUNDS_MAX; round++) {
    let cut: Cut | undefined
    try {
      cut = cutLog({
        fs,
        directory,
        filesMax,
        copyOf: (...segment) => copyOfSegment(options, ...segment),
        isTrimmedOften: ({ name, bufferBytes }) => Boolean(bufferBytes) || overtaken.has(name),
      })
      const isComplete = yield* copyCut(options, cut, progress, tally, overtaken)
      // Keep the first round's count, because later rounds also count the segments that earlier rounds copied.
      kept ??= tally.kept
      if (!isComplete) continue
      if (isNodeFolder(fs, directory)) finishNodeCopy(options, cut)
      // The copy of an incomplete backup is incomplete too, unless the source has since been opened as a log.
      const isOfIncomplete = isIncomplete(fs, directory) && !fs.exists(path.join(directory, WATERMARKS_FILE))
      if (!isPartial && !isOfIncomplete) markComplete(fs, target, isOfStoppedNode)
      const partitions = cut.topics.flatMap((topic) => topic.partitions)
      const records = partitions.reduce((sum, { readable }) => sum + readable.offset - readable.offsetFirst, 0)
      const report = { topics: cut.topics.length, partitions: partitions.length, records, ...tally, kept }
      if (isOfIncomplete)
        return { ...report, warning: `${directory} is an incomplete backup, so its copy is marked as incomplete too` }
      return isOfStoppedNode ? { ...report, warning: stoppedNodeWarning(target) } : report
    } catch (error) {
      // The application may use most of the descriptors. A cut that pins fewer files is as consistent, but is overtaken more easily.
      if (filesMax === 0 || !['EMFILE', 'ENFILE'].includes(systemErrorCode(error))) throw error
      filesMax = Math.floor(filesMax / 4)
    } finally {
      cut?.close()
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
  const [own, copy] = [directory, target].map((folderPath) => path.join(folderPath, topic, String(partition)))
  return hasSealed(fs, own, copy, base) ? copy : undefined
}

/** Returns whether the entire cut was copied. Adds the topics that lost a part of it meanwhile to `overtaken`. */
function* copyCut(
  options: BackupOptions,
  { topics }: Cut,
  progress: BackupProgress,
  tally: BackupTally,
  overtaken: Set<string>,
): Generator<BackupProgress, boolean, undefined> {
  const { fs, target } = options
  const plans = planTopics(options, topics)
  if (plans === undefined) return false
  for (const view of topics) if (isSameTopic(options, view)) requireEarlierBackups(options, view)
  progress.bytesTotal = progress.bytes
  for (const { config, partitions } of topics) {
    for (const view of partitions) {
      const folderPath = path.join(target, config.name, String(view.partition))
      progress.bytesTotal += backupBytes({ fs: view.pinned.fs, view, target: folderPath })
    }
  }
  markIncomplete(fs, target)
  // If the backup was ever opened as a log, it has a watermarks file, which would hide the records that are copied now.
  removeIfExists(fs, path.join(target, WATERMARKS_FILE))
  let isComplete = true
  // Cursors are copied last, so that an interruption cannot leave a cursor past the end of its partition.
  for (const plan of plans.sort((left, right) => rankOf(left) - rankOf(right))) {
    prepareTopic(options, plan)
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
      isComplete &&= step.value
      if (!step.value) overtaken.add(plan.view.config.name)
    }
    publishTopic(options, plan, false)
  }
  return isComplete
}

/** Yields the size of each piece. Returns whether the copy matches the partition as of the cut. */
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
    // Tolerate apparent corruption here, because a mix of files from two generations of a segment looks corrupt.
    if (!isGone(error) && !(isWalrusError(error) && error.code === 'SEGMENT_CORRUPT')) throw error
  }
  // Copy the remaining files now, to shorten the next round. Real corruption throws here.
  try {
    yield* backupPartition({ ...backup, fs }, tally)
  } catch (error) {
    // Retention keeps deleting the next segment to copy. The next cut pins that segment.
    if (!isGone(error) || !fs.exists(backup.target)) throw error
  }
  return false
}

/**
 * Completes the backup of a node by adding the producer registry and the epoch history, which a node does not store. Also removes the
 * folders of partitions that the node lacks, since they would look like empty partitions.
 */
function finishNodeCopy({ fs, directory, target, nowMs }: BackupOptions, { topics }: Cut): void {
  for (const { config, partitions, registry } of topics) {
    const ends = partitions.map(({ readable }) => readable.offset)
    const folder = path.join(target, config.name)
    if (registry === undefined) registerClusterProducers(fs, folder, ends)
    // The real epoch history is in the cluster's metadata, so write a single entry that covers all epochs up to now.
    const history = [{ id: config.createdMs, offset: 0, idLast: Math.max(config.createdMs, Math.floor(nowMs)) }]
    const purged = ends.map((_, at) => loadState(fs, path.join(directory, config.name, String(at))).offsetPurged ?? 0)
    if (config.name !== CURSOR_TOPIC)
      saveHistory(
        fs,
        folder,
        topicHistoryOf(
          ends.map(() => history),
          purged,
        ),
      )
  }
  for (const name of missingPartitions(fs, directory)) {
    const folderPath = path.join(target, name)
    if (fs.exists(folderPath) && fs.list(folderPath).length === 0) fs.removeTree(folderPath)
  }
}

/**
 * Throws if the target is a backup of another log. If the log was lost and then recreated, that backup may be the only copy of the old
 * topics, so the recreated ones must not replace them.
 */
function requireOwnCopy({ fs, directory, target }: BackupOptions): void {
  if (fs.exists(path.join(target, STORE_NOTE))) throw differentLogError(target, 'it is mirrored to an object store')
  const [own, there] = [directory, target].map((folderPath) => loadLogId(fs, folderPath))
  if (own !== undefined && own === there) return
  if (own !== undefined && there !== undefined) throw differentLogError(target, 'it is a backup of another log')
  const topics = new TopicStore(fs, directory)
  for (const { name, createdMs } of new TopicStore(fs, target).list()) {
    if (fs.exists(path.join(directory, name, CONFIG_FILE)) && topics.get(name).createdMs !== createdMs)
      throw differentLogError(target, `its topic ${JSON.stringify(name)} is a different topic`)
  }
  if (own !== undefined) ensureLogId(fs, target, own)
}

function isSameTopic({ fs, target }: BackupOptions, { config }: TopicView): boolean {
  if (!fs.exists(path.join(target, config.name, CONFIG_FILE))) return false
  return new TopicStore(fs, target).get(config.name).createdMs === config.createdMs
}

/** Checks all partitions before anything is written, so that a refusal leaves the backup unchanged. */
function requireEarlierBackups({ target }: BackupOptions, { config, partitions }: CutTopic): void {
  for (const view of partitions) {
    try {
      requireEarlierBackup({ fs: view.pinned.fs, view, target: path.join(target, config.name, String(view.partition)) })
    } catch (error) {
      // Ignore a segment that was deleted during the check. The partition is checked again before it is written.
      if (systemErrorCode(error) !== 'ENOENT') throw error
    }
  }
}

const rankOf = ({ view }: Planned): number => (view.config.name === CURSOR_TOPIC ? 1 : 0)

/** Returns undefined if a topic was deleted or gained partitions since the cut. */
function planTopics({ fs, directory }: BackupOptions, topics: readonly CutTopic[]): Planned[] | undefined {
  try {
    const plans = topics.map((view) => {
      const folderPath = path.join(directory, view.config.name)
      const others = new Map<string, Uint8Array>()
      for (const file of fs.list(folderPath).filter(isOtherFile))
        others.set(file, readWholeFile(fs, path.join(folderPath, file)))
      return { view, settings: withoutStore(readWholeFile(fs, path.join(folderPath, CONFIG_FILE))), others }
    })
    const store = new TopicStore(fs, directory)
    return topics.every(({ config }) => store.get(config.name).partitions === config.partitions) ? plans : undefined
  } catch (error) {
    if (!isGone(error)) throw error
    return undefined
  }
}

/** Removes the store settings and any foreign white space. A backup is a complete local log. */
function withoutStore(bytes: Uint8Array): Uint8Array {
  if (checkSettings(bytes) !== 'sound') return bytes
  const {
    version: _version,
    check: _check,
    localRetention: _local,
    ...config
  } = JSON.parse(new TextDecoder().decode(bytes))
  // A backup is synced, so its recovery need not know the default of the log's run.
  if (followsDefault(config)) return encodeSettings({ ...config, durability: 'disk', defaultDurability: 'disk' })
  return encodeSettings(config.durability === 'store' ? { ...config, durability: 'disk' } : config)
}

/** Files that other components keep in a topic's directory, such as `ingest.json`. */
const isOtherFile = (file: string): boolean =>
  /^[a-z]+\.json$/.test(file) && file !== CONFIG_FILE && file !== REGISTRY_FILE

/** If the topic was deleted and recreated, moves its old backup aside. */
function prepareTopic(options: BackupOptions, { view }: Planned): void {
  const { fs, target } = options
  const folderPath = path.join(target, view.config.name)
  const topics = new TopicStore(fs, target)
  if (topics.has(view.config.name) && !isSameTopic(options, view)) {
    if (fs instanceof StagedBackup) fs.moveTopicAside(folderPath)
    else topics.moveAside(view.config.name)
  }
  fs.makeDirectory(folderPath)
}

/**
 * Copies the topic's settings, producer registry and other files. Call it before copying the records: a registered producer without records
 * is harmless, but records of an unregistered producer are not.
 */
function publishTopic(options: BackupOptions, { view, settings, others }: Planned, isBefore: boolean): void {
  const { fs, target } = options
  const { config, registry } = view
  const folderPath = path.join(target, config.name)
  if (registry !== undefined) {
    const ends = view.partitions.map(({ readable }) => (isBefore ? 0 : readable.offset))
    const known = isBefore ? loadRegistry(fs, folderPath) : undefined
    const since = ends.map((end, partition) => known?.since[partition] ?? end)
    publishUnlessSame(fs, folderPath, REGISTRY_FILE, clampRegistry(registry, since))
  }
  if (!isBefore) return
  publishUnlessSame(fs, folderPath, CONFIG_FILE, settings)
  for (const [file, bytes] of others) publishUnlessSame(fs, folderPath, file, bytes)
  // Remove files that the source lacks, such as those written when the backup was opened for a test.
  const stale = fs.list(folderPath).filter((file) => isOtherFile(file) && !others.has(file))
  for (const file of stale) fs.remove(path.join(folderPath, file))
  if (stale.length > 0) fs.syncDirectory(folderPath)
}

function publishUnlessSame(fs: FileSystem, directory: string, file: string, bytes: Uint8Array): void {
  const name = path.join(directory, file)
  if (fs.exists(name) && Buffer.compare(readWholeFile(fs, name), bytes) === 0) return
  publishFile(fs, directory, file, bytes)
}
