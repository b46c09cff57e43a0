import { encodeBatch, type FileSystem, NAMED_PRODUCER_ID_MIN, type OpenFile } from '@walrus-log/core'
import { type Machine, thisMachine } from '#cluster/machine.js'
import { ReplicaLog } from '#cluster/replication/storage/replica-log.js'
import { ReplicaStorage, replayWals } from '#cluster/replication/storage/replica-storage.js'
import { markFileOf } from '#cluster/replication/storage/synced-offset.js'
import { visitRecords } from '#cluster/replication/values.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'

export const NODE_FOLDER = '/data/node-1'
const SYNC_MS = 2

export const folderOf = (topic: string): string => `${NODE_FOLDER}/${topic}/0`

interface StorageThreadOptions {
  disk?: SimulatedDisk
  thread?: number
  filesMax?: number
  /** If false, each replica enters the WAL at once, and a checkpoint happens after 20 s. */
  hasRealThresholds?: boolean
}

/** A newly started data thread that has replica logs but no replicas. Its disk and clock are simulated. */
export class StorageThread {
  readonly time = new VirtualClock()
  readonly disk: SimulatedDisk
  readonly storage: ReplicaStorage
  /** The files that were synced in the background, written and closed, in order. */
  readonly calls = { synced: [] as string[], written: [] as string[], closed: [] as string[] }
  /** Selects the files whose syncs hang. */
  isHanging: (file: string) => boolean = () => false
  /** How long a sync of a directory blocks the thread. */
  directorySyncMs = 0
  /** The total time spent blocked in directory syncs. The thread's clock includes it. */
  blockedMs = 0
  readonly #options: StorageThreadOptions

  constructor(options: StorageThreadOptions = {}) {
    const { disk = new SimulatedDisk(), thread = 0, filesMax = 1000, hasRealThresholds = false } = options
    const { time } = this
    this.#options = options
    this.disk = disk
    const machine: Machine = {
      ...thisMachine,
      fs: this.#fileSystem(),
      nowMs: () => time.nowMs() + this.blockedMs,
      dateMs: time.dateMs,
      after: time.after,
      soon: time.soon,
      sooner: (count) => (hasRealThresholds ? count : 10),
    }
    disk.makeDirectory(NODE_FOLDER)
    replayWals(machine, NODE_FOLDER, thread)
    this.storage = new ReplicaStorage(machine, { directory: NODE_FOLDER, thread, filesMax })
  }

  /** Creates a log without opening it. */
  logOf(topic: string): ReplicaLog {
    const { storage } = this
    const files = { directory: folderOf(topic), markFile: markFileOf(NODE_FOLDER, `${topic}/0`) }
    const settings = { partition: 0, segmentBytes: 2 ** 20, hasMaintenance: true, now: () => 1 }
    return new ReplicaLog({ fs: storage.fs, storage, ...files, ...settings })
  }

  open(topic = 'trips'): ReplicaLog {
    const log = this.logOf(topic)
    log.open()
    return log
  }

  /** Opens a log that has the records `a` and `b` in its segment, and `c` only in the WAL. */
  openInWal(topic = 'trips'): ReplicaLog {
    const log = this.open(topic)
    this.store([log], 'a')
    // This record is too large for the WAL, so it is always synced in the segment.
    this.store([log], 'b'.padEnd(70_000))
    this.store([log], 'c')
    if (log.walSyncs !== 1) throw new Error(`the WAL has served ${log.walSyncs} syncs`)
    return log
  }

  /** Appends a record to each log, and advances time until all are durable. */
  store(logs: readonly ReplicaLog[], value: string): void {
    for (const log of logs) {
      append(log, value)
      log.sync((error) => {
        if (error !== undefined) throw error
      })
    }
    this.pass(10 * SYNC_MS)
    if (logs.some((log) => log.synced !== log.next)) throw new Error(`${value} is not synced`)
  }

  pass(ms: number): void {
    this.time.advance(ms)
  }

  /** Loses all unsynced data. */
  losePower(): void {
    this.disk.losePower(() => 0.5)
  }

  /** Returns this thread's successor after a restart of the node. */
  restart(): StorageThread {
    this.disk.restart()
    return new StorageThread({ ...this.#options, disk: this.disk })
  }

  #fileSystem(): FileSystem {
    const { disk, time, calls } = this
    const watched = (file: OpenFile, path: string): OpenFile => ({
      ...file,
      write(...args) {
        calls.written.push(path)
        file.write(...args)
      },
      startSync: (done) => {
        const sync = (): void => {
          if (this.isHanging(path)) return void time.after(SYNC_MS, sync)
          calls.synced.push(path)
          try {
            file.sync()
          } catch (error) {
            return done(error as Error)
          }
          done()
        }
        time.after(SYNC_MS, sync)
      },
      close: () => void calls.closed.push(path),
    })
    return {
      open: (path, mode) => watched(disk.open(path, mode), path),
      list: (directory) => disk.list(directory),
      makeDirectory: (directory) => disk.makeDirectory(directory),
      syncDirectory: (directory) => {
        this.blockedMs += this.directorySyncMs
        disk.syncDirectory(directory)
      },
      rename: (from, to) => disk.rename(from, to),
      remove: (path) => disk.remove(path),
      removeTree: (directory) => disk.removeTree(directory),
      exists: (path) => disk.exists(path),
    }
  }
}

export function append(log: ReplicaLog, value: string): void {
  const origin = { producerId: NAMED_PRODUCER_ID_MIN, producerEpoch: 1, sequenceFirst: log.next, timestampMs: 1 }
  const { region, length } = encodeBatch([{ value: Buffer.from(value) }], origin)
  log.append(region, length, 1)
}

/** The log's values, joined. */
export function textOf(log: ReplicaLog): string {
  let text = ''
  for (let offset = log.first; offset < log.next;) {
    offset = visitRecords(log.read(offset)!, ({ value }) => {
      text += Buffer.from(value!).toString().trim()
    })
  }
  return text
}
