import path from 'node:path'
import {
  assert,
  type BackupProgress,
  type BackupReport,
  BoundedFileSystem,
  backoffMs,
  changesTooFast,
  dropStage,
  finishStagedBackup,
  isDamage,
  segmentBases,
  verifyPartition,
  WalrusError,
} from '@walrus-log/core'
import type { Machine } from '../machine.js'
import type { LogEnds } from '../replication/waiting-calls.js'
import {
  type BackupLimitation,
  claimTarget,
  commitBackup,
  finishBackup,
  hasTopic,
  type PlannedBackupTopic,
  stageOf,
} from './backup-folder.js'
import { cutCluster, idOf, requireBackupRights, type TopicCut, withCut } from './cluster-cut.js'
import type { BackupDisk } from './partition-files.js'
import { type BackupSource, historiesOf, unlessDeleted } from './source.js'
import { StagedPartition } from './staged-partition.js'
import { HOLD_MS_MAX } from './write-hold.js'

export interface ClusterBackupOptions {
  /** `machine.fs` is the file system that the backup is written to. */
  machine: Machine
  cluster: BackupSource
  /** The namespace's directory in the backup; its lock is held by the caller. */
  target: string
  /** Reads the copied records back, and checks every batch. */
  verify: boolean
  caveat?: BackupLimitation
  isStopped?: () => boolean
  onProgress?: (progress: BackupProgress) => void
}

/** How many times a trim or compaction may invalidate the cut before writes are held for the whole copy. By then little is left to copy. */
const ROUNDS_UNHELD = 3
const ROUNDS_MAX = 32
const COPY_HOLD_MS_MIN = 500
/** Limit on the partitions that are copied concurrently. */
const COPIES_AT_ONCE = 8
const FILES_MAX = 64

const STOPPED = Symbol('stopped')

/**
 * Updates the backup in `target` to a consistent cut of a running cluster, reading from the partition leaders. If a trim or a compaction
 * removes part of the cut before it is copied, the copy continues to a later cut. The previous backup stays valid until the copy is
 * complete.
 */
export async function backupCluster(options: ClusterBackupOptions): Promise<BackupReport | 'stopped'> {
  const backup = new ClusterBackup(options)
  try {
    return await backup.run()
  } catch (error) {
    if (error === STOPPED) return 'stopped'
    throw error
  } finally {
    backup.close()
  }
}

class ClusterBackup {
  readonly #options: ClusterBackupOptions
  readonly #disk: BackupDisk
  /** The staged partitions of each topic, keyed by the topic's `idOf`. */
  readonly #staged = new Map<string, StagedPartition[]>()
  #bytes = 0
  #records = 0
  #recordsLeft = 0
  #failure: { error: unknown } | undefined

  constructor(options: ClusterBackupOptions) {
    const { machine } = options
    this.#options = options
    this.#disk = { fs: new BoundedFileSystem(machine.fs, FILES_MAX), dateMs: () => machine.dateMs() }
  }

  async run(): Promise<BackupReport> {
    const { machine, cluster, target } = this.#options
    const { fs } = this.#disk
    fs.makeDirectory(target)
    finishBackup(this.#disk, target)
    // The previous run may have copied a node's files instead. If it was interrupted, finish it first.
    finishStagedBackup(fs, target)
    await requireBackupRights(cluster)
    for (let round = 0; round < ROUNDS_MAX; round++) {
      const copy = async (cut: TopicCut[]): Promise<TopicCut[] | undefined> => {
        const topics = cut.map(({ config }) => config)
        if (round === 0) {
          claimTarget(fs, target, cluster.clusterId, topics)
          dropStage(fs, target)
        }
        return (await this.#copy(cut)) ? cut : undefined
      }
      const cut = await (round < ROUNDS_UNHELD
        ? cutCluster(machine, cluster).then(copy)
        : withCut(machine, cluster, copy, backoffMs(round - ROUNDS_UNHELD, COPY_HOLD_MS_MIN, HOLD_MS_MAX)))
      if (cut !== undefined) return this.#commit(cut)
    }
    throw changesTooFast('the cluster')
  }

  /** Resolves to true if the backup and the staged records together cover the whole cut. */
  async #copy(cut: readonly TopicCut[]): Promise<boolean> {
    const work = cut.flatMap((topic) =>
      this.#stagesOf(topic).map((staged, partition): [StagedPartition, LogEnds] => [staged, topic.ends[partition]]),
    )
    let isComplete = true
    this.#recordsLeft = 0
    await this.#each(work, async (staged, ends) => {
      const records = await unlessDeleted(staged.prepare(ends))
      this.#recordsLeft += records ?? 0
      if (records === undefined) isComplete = false
    })
    // Copy the cursor log first: it is last in the cut, and is trimmed most often.
    await this.#each(isComplete ? work.reverse() : [], async (staged, ends) => {
      if (!(await unlessDeleted(staged.copy(ends)))) isComplete = false
    })
    return isComplete
  }

  #stagesOf({ config, ends }: TopicCut): StagedPartition[] {
    const { cluster, target } = this.#options
    const disk = this.#disk
    const stages = this.#staged.getOrInsert(idOf(config), [])
    // A later cut may have more partitions.
    if (stages.length < ends.length) {
      const isInBackup = hasTopic(disk.fs, target, config)
      const onCopied = (bytes: number, records: number): void => this.#copied(bytes, records)
      for (let partition = stages.length; partition < ends.length; partition++) {
        const former = isInBackup ? path.join(target, config.name, String(partition)) : undefined
        const stage = stageOf(target, config, partition)
        stages.push(new StagedPartition({ disk, cluster, config, partition, stage, former, onCopied }))
      }
    }
    // Compaction may be turned on at any time.
    for (const staged of stages) staged.configure(config)
    return stages
  }

  /** Waits for all running actions before it rejects, so that nothing is written afterwards. */
  async #each(
    work: readonly [StagedPartition, LogEnds][],
    action: (staged: StagedPartition, ends: LogEnds) => Promise<void>,
  ): Promise<void> {
    const queue = work.values()
    const drainQueue = async (): Promise<void> => {
      try {
        for (const [staged, ends] of queue) {
          this.#requireRunning()
          await action(staged, ends)
        }
      } catch (error) {
        this.#failure ??= { error }
      }
    }
    await Promise.all(Array.from({ length: COPIES_AT_ONCE }, drainQueue))
    this.#requireRunning()
  }

  #requireRunning(): void {
    if (this.#failure !== undefined) throw this.#failure.error
    if (this.#options.isStopped?.()) throw STOPPED
  }

  #copied(bytes: number, records: number): void {
    this.#bytes += bytes
    this.#records += records
    this.#recordsLeft = Math.max(this.#recordsLeft - records, 0)
    const bytesLeft = Math.round((this.#recordsLeft * this.#bytes) / this.#records)
    this.#options.onProgress?.({ bytes: this.#bytes, bytesTotal: this.#bytes + bytesLeft })
    this.#requireRunning()
  }

  async #commit(cut: readonly TopicCut[]): Promise<BackupReport> {
    const { target, verify, caveat } = this.#options
    const { fs } = this.#disk
    const segmentsIn = (directory: string): number =>
      fs.exists(directory) ? segmentBases(fs.list(directory)).length : 0
    const report = { topics: cut.length, partitions: 0, records: 0, copied: 0, kept: 0, bytes: this.#bytes }
    const plan: PlannedBackupTopic[] = []
    for (const { config, ends } of cut) {
      const planned: PlannedBackupTopic = {
        config,
        partitions: [],
        caveat,
        histories: await historiesOf(this.#options.cluster, config),
      }
      for (const [partition, staged] of this.#staged.get(idOf(config))!.entries()) {
        this.#requireRunning()
        const { first, next } = ends[partition]
        const stage = await staged.finish()
        const directory = stageOf(target, config, partition)
        if (stage !== null && verify) this.#requireIntact(config.name, partition, directory)
        planned.partitions.push({ first, next, stage, purged: staged.purged })
        report.partitions++
        report.records += next - first
        report.copied += segmentsIn(directory)
        if (stage !== 'replaces') report.kept += segmentsIn(path.join(target, config.name, String(partition)))
      }
      assert(planned.partitions.length === config.partitions, "a backup has all of a topic's partitions")
      plan.push(planned)
    }
    this.close()
    commitBackup(this.#disk, target, plan)
    return report
  }

  #requireIntact(topic: string, partition: number, directory: string): void {
    const { fs } = this.#options.machine
    const finding = verifyPartition(fs, { topic, partition, directory }).findings.find(isDamage)
    if (finding === undefined) return
    fs.removeTree(directory)
    const { file, what, position } = finding
    const message = `${file} did not read back as it was written (${what}); the previous backup is unchanged. Check the disk, and run the backup again`
    throw new WalrusError('SEGMENT_CORRUPT', message, { file, position })
  }

  close(): void {
    for (const stages of this.#staged.values()) for (const staged of stages) staged.close()
  }
}
