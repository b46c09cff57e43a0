import path from 'node:path'
import { crc32 } from 'node:zlib'
import {
  batchBaseOffset,
  batchLength,
  CLUSTER_BATCH_BYTES_MAX,
  CURSOR_TOPIC,
  type CursorKey,
  dropStage,
  type FileSystem,
  finishStagedBackup,
  followsDefault,
  HISTORY_FILE,
  isDamage,
  leaderEpochAfterLoss,
  loadHistory,
  logFlags,
  markComplete,
  maxOf,
  maybeNoteRestore,
  openSegmentFile,
  openWatermarks,
  publishFile,
  REGISTRY_FILE,
  readWholeFile,
  readyForReplication,
  requireWholeBackup,
  STORE_NOTE,
  segmentBases,
  segmentFileName,
  syncIfCopied,
  systemErrorCode,
  type TopicConfig,
  type TopicHistory,
  TopicStore,
  verifyLog,
  WalrusError,
  WatermarkPlaces,
  walkHeaders,
  withOpening,
} from '@walrus-log/core'
import { dropIncoming, finishBackup, isClusterBackup, warningOf } from '../../backup/backup-folder.js'
import type { NodeMachine } from '../../machine.js'
import {
  historyKey,
  type LeaseEntry,
  leaseKey,
  partitionKey,
  type TopicEntry,
  topicKey,
  trimmedKey,
} from '../../metadata/catalog.js'
import { rewindCursors } from '../rewind-cursors.js'
import { FORMER_CURSORS_TOPIC, REPLICAS_DEFAULT } from '../topics.js'

// How a single-host log becomes the first node of a cluster:
//
// 1. `adopt` syncs and checks the log, and writes its topics' metadata to a file in its folder. The log is still usable on its own.
// 2. One rename makes that folder the node's. A note file replaces the folder, so that no application opens an empty log there.
// 3. The node founds its cluster with that metadata. The log's epochs become one lease of an earlier incarnation of the node.
//    The node recovers it as it would after a restart.
// 4. `finishAdoption` removes the file.

const ADOPTED_FILE = '.adopted'
/** Names that are reserved for a node's own files and topics. */
const TAKEN_NAMES = ['raft', 'node.json', 'node.json.tmp', FORMER_CURSORS_TOPIC]

type Register = [key: string, value: unknown]

export interface AdoptOptions {
  dataDir: string
  namespace: string
  node: number
  /** Accept a backup that is not a consistent cut, or that lacks partitions. Missing partitions start empty. */
  partial?: boolean | undefined
  onWarning?: (warning: string) => void
}

/** Makes the namespace's log the node's, or resumes doing so. Returns its topics. Throws `LOCKED` if an application has it open. */
export function adopt(machine: Pick<NodeMachine, 'fs' | 'lock' | 'dateMs'>, options: AdoptOptions): TopicConfig[] {
  const { fs } = machine
  const { dataDir, namespace, node } = options
  const [source, target] = [path.join(dataDir, namespace), path.join(dataDir, `node-${node}`)]
  if (source === target)
    throw refused(`${source} is the folder to adopt, so the new node needs another id; choose one with --node-id`)
  if (!isAdopted(fs, target) || isLog(fs, source)) {
    if (fs.exists(target))
      throw refused(
        `${target} already exists; start that node, or choose another id with --node-id. If it was started before the adoption by mistake, it lacks the log: stop it, and move its folder away`,
      )
    if (!isLog(fs, source)) throw refused(`there is no log in ${source}; select one with --dir and --namespace`)
    if (fs.exists(path.join(source, 'raft', 'partition.state')) || hasStarted(fs, source))
      throw refused(
        `${source} already belongs to a node; start that node, or adopt a copy made with 'walrus backup TARGET ${logFlags(source)}'`,
      )
    if (fs.exists(path.join(source, STORE_NOTE)))
      throw refused(
        `${source} is mirrored to an object store, which may have its older records; copy the whole log with 'walrus backup TARGET ${logFlags(source)}', and adopt that copy`,
      )
    const lock = machine.lock(source)
    try {
      syncIfCopied(fs, source)
      finishBackup(machine, source)
      finishStagedBackup(fs, source)
      const warning = warningOf(fs, source, options.partial ? undefined : requireWholeBackup(fs, source))
      if (warning !== undefined) options.onWarning?.(warning)
      const registers = JSON.stringify(prepare(machine, source, node))
      dropIncoming(fs, source)
      dropStage(fs, source)
      markComplete(fs, source)
      publishFile(fs, source, ADOPTED_FILE, Buffer.from(`${crc32(registers)} ${registers}`))
    } finally {
      lock.release()
    }
    moveUnlessOpened(machine, source, target)
  }
  fs.syncDirectory(dataDir)
  const note = `This log is node ${node} of a cluster now, in the folder node-${node}. Programs use it by Cluster.connect.\n`
  // Do not replace a backup's `node-N` folder with a note file, because a node of the new cluster may need that name.
  if (!fs.exists(source) && !/^node-\d+$/.test(namespace)) publishFile(fs, dataDir, namespace, Buffer.from(note))
  return new TopicStore(fs, target).list()
}

/** Windows cannot rename a folder that contains an open file, so the lock is not held here. Throws `LOCKED` if an application has since taken it. */
function moveUnlessOpened(machine: Pick<NodeMachine, 'fs' | 'lock'>, source: string, target: string): void {
  machine.fs.rename(source, target)
  try {
    machine.lock(target).release()
  } catch (error) {
    if (systemErrorCode(error) === 'LOCKED') machine.fs.rename(target, source)
    throw error
  }
}

/** A single-host log may have a topic named `node.json`. */
const hasStarted = (fs: FileSystem, directory: string): boolean =>
  fs.exists(path.join(directory, 'node.json')) && !isLog(fs, path.join(directory, 'node.json'))

function isLog(fs: FileSystem, directory: string): boolean {
  try {
    fs.list(directory)
    return true
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes(systemErrorCode(error))) return false
    throw error
  }
}

/** Prepares the log for replication, and returns the registers for its topics. */
function prepare({ fs, dateMs }: Pick<NodeMachine, 'fs' | 'dateMs'>, directory: string, node: number): Register[] {
  const store = new TopicStore(fs, directory)
  const topics = store.list()
  const taken = topics.find(({ name }) => TAKEN_NAMES.includes(name.toLowerCase()))
  if (taken !== undefined) throw refused(`the name ${taken.name} is reserved on a node; rename that topic's folder`)
  store.finishDeletions()
  maybeNoteRestore(fs, directory)
  const entries = openWatermarks(fs, directory, { opening: 1, pid: process.pid, openedMs: dateMs() })
  const watermarks = new WatermarkPlaces(directory, 1, entries)
  const purged = new Map(topics.map(({ name }) => [name, loadHistory(fs, path.join(directory, name)).purged]))
  const ready = ({ name, createdMs, segmentBytes, partitions }: TopicConfig) =>
    Array.from({ length: partitions }, (_, partition) =>
      readyForReplication({
        offsetPurged: purged.get(name)?.[partition],
        fs,
        directory: store.partitionDirectory(name, partition),
        partition,
        segmentBytes,
        now: dateMs,
        acknowledged: watermarks.take(name, createdMs, partition).synced,
      }),
    )
  const readied = new Map(topics.map((config) => [config.name, { config, ends: ready(config) }]))
  const cursors = readied.get(CURSOR_TOPIC)
  if (cursors !== undefined) {
    const endOf = ({ topic, createdMs, partition }: CursorKey): number | undefined => {
      const found = readied.get(topic)
      return found?.config.createdMs === createdMs ? found.ends[partition]?.offsetNext : undefined
    }
    rewindCursors(fs, directory, endOf, dateMs)
    cursors.ends = ready(cursors.config)
  }
  const registers = [...readied.values()].flatMap(({ config, ends }) =>
    registersOf(config, ends, loadHistory(fs, path.join(directory, config.name)), node, dateMs()),
  )
  requireIntact(fs, directory, dateMs())
  for (const { config, ends } of readied.values())
    for (const [partition, range] of ends.entries())
      requireReplicable(fs, store.partitionDirectory(config.name, partition), range)
  return registers
}

function registersOf(
  config: TopicConfig,
  ends: ReturnType<typeof readyForReplication>[],
  known: TopicHistory,
  node: number,
  nowMs: number,
): Register[] {
  const { name, partitions, createdMs, defaultDurability: _, ...settings } = config
  const epochLast = Math.max(1, known.leaderEpoch, maxOf(ends.map((end) => end.epochLast)))
  const leaseFirst = known.loss === undefined ? epochLast : leaderEpochAfterLoss(epochLast, nowMs)
  const opening = { createdMs, ends: ends.map(({ offsetNext }) => offsetNext), leaderEpoch: leaseFirst, nowMs }
  const histories = withOpening(known, { ...opening, random: Math.floor(nowMs) }).partitions
  if (followsDefault(config)) settings.durability = 'disk'
  if (settings.durability === 'none') settings.durability = 'os'
  if (settings.durability === 'store') settings.durability = 'disk'
  const entry: TopicEntry = { partitions, copies: settings.copies ?? REPLICAS_DEFAULT, createdMs, settings, leaseFirst }
  const lease: LeaseEntry = { holder: node, generation: 0, first: 0, copies: [node] }
  const registers: Register[] = [[topicKey(name), entry]]
  for (const [partition, { offsetFirst }] of ends.entries()) {
    registers.push([leaseKey(partitionKey(name, partition), leaseFirst), lease])
    registers.push([historyKey(partitionKey(name, partition)), histories[partition]])
    if (offsetFirst > 0) registers.push([trimmedKey(partitionKey(name, partition)), offsetFirst])
  }
  return registers
}

/** Throws if the log has corrupt records, because they could not be replicated to other nodes. */
function requireIntact(fs: FileSystem, directory: string, nowMs: number): void {
  for (const report of verifyLog({ fs, directory, nowMs })) {
    const finding = [report, ...report.partitions].flatMap(({ findings }) => findings).find(isDamage)
    if (finding === undefined) continue
    const { file, what, position } = finding
    throw new WalrusError(
      'SEGMENT_CORRUPT',
      `${file}: ${what}; 'walrus verify ${logFlags(directory)}' says how to fix it, then adopt the log again`,
      { file, position },
    )
  }
}

/** Throws if a batch is too large to replicate. The check includes the whole first segment, because a new replica receives all of it. */
function requireReplicable(
  fs: FileSystem,
  directory: string,
  range: { offsetFirst: number; offsetNext: number },
): void {
  const bases = segmentBases(fs.list(directory))
  for (const [index, base] of bases.entries()) {
    const end = bases[index + 1] ?? range.offsetNext
    if (index + 1 < bases.length && end <= range.offsetFirst) continue
    const file = openSegmentFile(fs, path.join(directory, segmentFileName(base)), 'read')
    try {
      if (file.size() <= CLUSTER_BATCH_BYTES_MAX) continue
      walkHeaders(file, base, end, (region, at) => {
        if (batchLength(region, at) <= CLUSTER_BATCH_BYTES_MAX) return
        throw refused(
          `${directory} has a batch of ${batchLength(region, at)} bytes at offset ${batchBaseOffset(region, at)}, and a cluster replicates at most ${CLUSTER_BATCH_BYTES_MAX}; trim the topic until the segment ${base} is removed, or copy its records into another topic in smaller batches and delete it`,
        )
      })
    } finally {
      file.close()
    }
  }
}

/** Throws if the data directory is a backup. A new node there would serve an empty cluster, and its folder would then block `adopt`. */
export function refuseBackupAsDataDir(fs: FileSystem, directory: string): void {
  const dataDir = path.dirname(directory)
  const backup = path.join(dataDir, 'default')
  if (fs.exists(directory) || !isLog(fs, backup) || !isClusterBackup(fs, backup)) return
  const message = `${dataDir} is a backup of a cluster, and a new node there would have none of its topics; run 'walrus cluster adopt --dir COPY' on a copy of it first, or start the node with an empty directory`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'dataDir' })
}

/** Whether the node's folder is an adopted log that has not founded its cluster yet. */
export const isAdopted = (fs: FileSystem, directory: string): boolean => fs.exists(path.join(directory, ADOPTED_FILE))

/** The initial registers of the node's cluster. */
export function adoptedRegisters(fs: FileSystem, directory: string): Register[] {
  if (!isAdopted(fs, directory)) return []
  const file = path.join(directory, ADOPTED_FILE)
  const text = Buffer.from(readWholeFile(fs, file)).toString()
  const registers = text.slice(text.indexOf(' ') + 1)
  if (text.startsWith(`${crc32(registers)} `)) return JSON.parse(registers) as Register[]
  const message = `${file} is damaged; remove it and node.json, rename the folder back, and repeat the adoption`
  throw new WalrusError('SEGMENT_CORRUPT', message, { file })
}

/** Call once the cluster has committed any entry, because its initial registers are then durable. */
export function finishAdoption(fs: FileSystem, directory: string): void {
  if (!isAdopted(fs, directory)) return
  // These files are no longer needed: the partitions now track the producers' names and epochs, and the metadata has the histories.
  for (const { name } of new TopicStore(fs, directory).list()) {
    const folder = path.join(directory, name)
    for (const file of [REGISTRY_FILE, HISTORY_FILE])
      if (fs.exists(path.join(folder, file))) fs.remove(path.join(folder, file))
    fs.syncDirectory(folder)
  }
  fs.remove(path.join(directory, ADOPTED_FILE))
}

const refused = (message: string): WalrusError => new WalrusError('INVALID_ARGUMENT', message, { field: 'dir' })
