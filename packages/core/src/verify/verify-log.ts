import path from 'node:path'
import { types } from 'node:util'
import { pushAll } from '../arrays.js'
import { invalidOption } from '../check-options.js'
import { isWalrusError, systemErrorCode, WalrusError, withCode } from '../errors.js'
import { watermarkKey } from '../format/watermarks-file.js'
import { syncIfCopied } from '../log/copied-log.js'
import { noteLoss } from '../log/history-file.js'
import { loadRegistry, REGISTRY_FILE } from '../log/producers/producer-registry.js'
import { unsettle } from '../log/settled-partition.js'
import { requireKnownPartitions } from '../log/topics/known-partitions.js'
import { isName } from '../log/topics/names.js'
import { checkSettings, repairSettings, SETTINGS_BYTES_MAX } from '../log/topics/topic-file.js'
import { CONFIG_FILE, TopicStore } from '../log/topics/topic-store.js'
import { viewTopic } from '../log/topics/view-topic.js'
import { WalCheck } from '../log/wal/wal-check.js'
import { replayWal } from '../log/wal/wal-replay.js'
import { forgetWatermark, loadWatermarks, type WatermarkEntry, watermarkEntries } from '../log/watermarks/watermarks.js'
import { copyFile } from '../storage/copy-file.js'
import type { FileSystem } from '../storage/file-system.js'
import { readWholeFile } from '../storage/publish-file.js'
import { checkFileSystem, checkPath, copyFields } from './check-arguments.js'
import { ADVICE, type Finding, type FindingKind } from './findings.js'
import { isJson, type LostSettings, rebuildSettings } from './rebuild-settings.js'
import { REPAIR_MODES, type RepairMode, repairPartition } from './repair-partition.js'
import { type PartitionPlace, type PartitionReport, verifyPartition } from './verify-partition.js'

export interface VerifyOptions {
  fs: FileSystem
  /** The namespace's directory. The caller holds its lock, unless `beside` is set. */
  directory: string
  /** Another process has the log open, so only acknowledged records are checked. Cannot be combined with `repair`. */
  beside?: boolean
  /** Default: all topics. */
  topics?: readonly string[]
  repair?: RepairMode
  nowMs: number
}

export interface TopicReport {
  topic: string
  /** Findings about the topic's own files. Findings about a partition are in that partition's report. */
  findings: Finding[]
  partitions: PartitionReport[]
  /** The paths of the original files that a repair has saved. */
  kept: string[]
  /** The findings that remain after a repair. */
  remaining: Finding[]
}

/** Reads every byte of a log, topic by topic, and repairs it if `repair` is set. */
export function* verifyLog(given: VerifyOptions): Generator<TopicReport, void, undefined> {
  const options = takeOptions(given)
  const { fs, directory } = options
  const found = fs.list(directory).filter((name) => isTopic(fs, path.join(directory, name)))
  for (const topic of options.topics ?? []) {
    if (found.includes(topic)) continue
    const known = found.length > 0 ? `there are: ${found.join(', ')}` : 'there are none yet'
    throw new WalrusError('UNKNOWN_TOPIC', `there is no topic ${JSON.stringify(topic)} in ${directory}; ${known}`)
  }
  try {
    // Without this check, a repair could write to an empty mount point, and verification could overlook the missing disk.
    requireKnownPartitions(fs, directory)
    if (options.repair !== undefined) syncIfCopied(fs, directory)
    // Replay the WAL for all topics, as an open would. A partition whose replay fails keeps its ticket, and is reported below.
    if (options.repair !== undefined) replayWal(fs, directory, options.nowMs)
    const walCheck = new WalCheck(fs)
    const region = options.beside ? undefined : loadWatermarks(fs, directory)
    const watermarks = region === undefined ? new Map<string, WatermarkEntry>() : watermarkEntries(region)
    for (const topic of options.topics ?? found.sort()) yield verifyTopic(options, topic, watermarks, walCheck)
  } catch (error) {
    throw withCode(error)
  }
}

function isNames(topics: unknown): boolean {
  if (types.isProxy(topics) || !Array.isArray(topics)) return false
  return topics.every((topic) => typeof topic === 'string')
}

const OPTIONS = ['fs', 'directory', 'beside', 'topics', 'repair', 'nowMs'] as const

/** Checks all options before any file is touched. */
function takeOptions(given: VerifyOptions): VerifyOptions {
  const options = copyFields(given, OPTIONS)
  const { fs, directory, topics, repair, nowMs } = options
  checkFileSystem(fs)
  checkPath('directory', directory)
  if (topics !== undefined && !isNames(topics)) throw invalidOption('topics', 'an array of names', topics)
  if (repair !== undefined && !REPAIR_MODES.includes(repair))
    throw invalidOption('repair', `one of ${REPAIR_MODES.join(', ')}`, repair)
  if (!(Number.isSafeInteger(nowMs) && nowMs >= 0))
    throw invalidOption('nowMs', 'a timestamp such as Date.now()', nowMs)
  return options
}

/** Whether a directory belongs to a topic: it must contain a settings file or a partition. */
function isTopic(fs: FileSystem, directory: string): boolean {
  if (!isName(path.basename(directory))) return false
  return fs.exists(path.join(directory, CONFIG_FILE)) || fs.exists(path.join(directory, '0'))
}

const isLostBeginning = ({ kind, offsetTo }: Finding): boolean => kind === 'state' && offsetTo !== undefined

function verifyTopic(
  options: VerifyOptions,
  topic: string,
  watermarks: ReadonlyMap<string, WatermarkEntry>,
  walCheck: WalCheck,
): TopicReport {
  const { fs, directory, repair, nowMs } = options
  const report: TopicReport = { topic, findings: [], partitions: [], kept: [], remaining: [] }
  const settings = checkTopic(fs, directory, topic)
  pushAll(report.findings, settings)
  const places = partitionsOf(fs, directory, topic)
  // Without intact settings, the topic's watermarks cannot be identified.
  const isKnown = !settings.some(({ kind }) => kind === 'settings' || kind === 'version')
  const { createdMs, owner } = isKnown ? new TopicStore(fs, directory).get(topic) : {}
  const known = places.map(({ partition }) =>
    createdMs === undefined ? undefined : watermarks.get(watermarkKey(topic, createdMs, partition)),
  )
  for (const [at, place] of places.entries()) {
    place.acknowledged = known[at]?.synced
    report.partitions.push(options.beside ? verifyBeside(fs, directory, place) : verifyAtRest(fs, place, walCheck))
  }
  if (repair === undefined) return report
  if (settings.some(({ kind }) => kind === 'settings'))
    pushAll(report.kept, repairTopicFile({ fs, directory, topic, places, watermarks, nowMs }))
  pushAll(report.remaining, checkTopic(fs, directory, topic))
  for (const [at, place] of places.entries()) {
    const partition = report.partitions[at]
    if (partition.findings.length === 0) continue
    // A lost beginning looks like a trim afterwards, so only the history tells entities and journals that its loss was accepted.
    const needsHistory = owner !== undefined && owner !== 'queue' && partition.findings.some(isLostBeginning)
    if (needsHistory || (repair === 'cut' && partition.findings.some(isDamage)))
      noteLoss(fs, path.join(directory, topic), 'damage')
    unsettle(fs, place.directory)
    pushAll(report.kept, repairPartition(fs, place, partition, repair, nowMs))
    // The stored watermark no longer applies, unless the repair failed.
    const found = verifyAtRest(fs, { ...place, acknowledged: undefined }, walCheck).findings
    const isRepaired = partition.findings.some(isDamage) && !found.some(isDamage)
    if (isRepaired && known[at] !== undefined) forgetWatermark(fs, directory, known[at])
    pushAll(report.remaining, found)
  }
  return report
}

/** A file that is being changed can cause a false finding. A finding counts as corruption only if it persists for this many attempts. */
const ATTEMPTS_MAX = 4

/**
 * Verifies a partition while its writer is running, so files may be sealed, created or removed at any time. Checks only the records that
 * were acknowledged before the call, because later ones may be half written. `directory` is the namespace's directory.
 */
function verifyBeside(fs: FileSystem, directory: string, place: PartitionPlace): PartitionReport {
  for (let attempt = 1; ; attempt++) {
    try {
      const end = viewTopic(fs, directory, place.topic, true).partitions[place.partition]?.readable.offset ?? 0
      const report = verifyPartition(fs, place)
      report.findings = report.findings.filter(({ offset }) => offset === undefined || offset < end)
      if (report.findings.length === 0 || attempt === ATTEMPTS_MAX) return report
    } catch (error) {
      if (systemErrorCode(error) !== 'ENOENT' || attempt === ATTEMPTS_MAX) throw error
    }
  }
}

/** Verifies a partition that has no running writer. Its segments may lack records that are only in the write-ahead log. */
function verifyAtRest(fs: FileSystem, place: PartitionPlace, walCheck: WalCheck): PartitionReport {
  const report = verifyPartition(fs, place)
  if (report.findings.some(({ kind }) => kind === 'version')) return report
  const problem = walCheck.problemOf(place.directory)
  if (problem === undefined) return report
  const { isLost, ...where } = problem
  const finding: Finding = { kind: 'wal', topic: place.topic, partition: place.partition, ...where, advice: ADVICE.wal }
  // Until the WAL is replayed, the segments look corrupt. Omit those findings, because following their advice would lose recoverable data.
  report.findings = isLost ? [finding, ...report.findings] : [finding]
  return report
}

/** A malformed batch does not count as corruption, because it is stored exactly as it was written. */
export const isDamage = ({ kind }: Finding): boolean => kind !== 'records'

function checkTopic(fs: FileSystem, directory: string, topic: string): Finding[] {
  const file = path.join(directory, topic, CONFIG_FILE)
  const find = (kind: FindingKind, what: string): Finding[] => [
    { kind, topic, file, position: 0, what, advice: ADVICE[kind] },
  ]
  if (!fs.exists(file)) return find('settings', 'is missing')
  const bytes = readWholeFile(fs, file, SETTINGS_BYTES_MAX)
  if (checkSettings(bytes) === 'damaged') return find('settings', 'is damaged or was edited')
  try {
    new TopicStore(fs, directory).get(topic)
    return checkRegistry(fs, directory, topic)
  } catch (error) {
    if (!isWalrusError(error)) throw error
    return error.code === 'FORMAT_VERSION' ? find('version', error.message) : find('settings', error.message)
  }
}

/** Checks the producer registry. Repair never removes it, because it is the only record of which producers are fenced. */
function checkRegistry(fs: FileSystem, directory: string, topic: string): Finding[] {
  try {
    loadRegistry(fs, path.join(directory, topic))
    return []
  } catch (error) {
    if (!isWalrusError(error)) throw error
    const file = path.join(directory, topic, REGISTRY_FILE)
    const advice =
      'restore the file from a backup; without one, move it out of the directory, which resets every producerId'
    return [{ kind: 'producers', topic, file, position: 0, what: error.message, advice }]
  }
}

/** Lists a topic's partitions by their directories, because the settings may be corrupt. */
function partitionsOf(fs: FileSystem, directory: string, topic: string): PartitionPlace[] {
  const names = fs.list(path.join(directory, topic)).filter((name) => /^(0|[1-9]\d{0,3})$/.test(name))
  const partitions = names.map(Number).sort((left, right) => left - right)
  return partitions.map((partition) => {
    return { topic, partition, directory: path.join(directory, topic, String(partition)) }
  })
}

/** Returns the path of the original file, if there was one and it has been replaced. */
function repairTopicFile(lost: LostSettings): string[] {
  const { fs, directory, topic, nowMs } = lost
  const file = path.join(directory, topic, CONFIG_FILE)
  const bytes = fs.exists(file) ? readWholeFile(fs, file, SETTINGS_BYTES_MAX) : undefined
  const kept = bytes === undefined ? [] : [`${file}.damaged-${nowMs}`]
  for (const copy of kept) copyFile(fs, file, copy)
  try {
    if (bytes !== undefined && (isJson(bytes) || repairSettings(bytes) !== undefined))
      new TopicStore(fs, directory).accept(topic)
    else rebuildSettings(lost)
    return kept
  } catch (error) {
    // Settings that are legible but invalid can be corrected by hand, which loses less than rebuilding them.
    if (!isWalrusError(error)) throw error
    for (const copy of kept) fs.remove(copy)
    return []
  }
}
