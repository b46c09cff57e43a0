import path from 'node:path'
import { TopicStore } from '#core/log/topics/topic-store.js'
import { Wal, type WalOptions } from '#core/log/wal/wal.js'
import { listWalFiles } from '#core/log/wal/wal-folder.js'
import type { FileSystem, OpenFile } from '#core/storage/file-system.js'
import { WalPartition } from '../simulation/wal-partition.js'
import { UnsyncedFileSystem } from './unsynced-file-system.js'

const SIZES = { segmentBytes: 200_000, segmentEntries: 1000 }

/** A WAL and single-partition topics `t0`, `t1`, …, with a clock that the test advances. */
export class WalFixture<Disk extends FileSystem> {
  readonly fs: Disk
  readonly directory: string
  readonly wal: Wal
  readonly partitions: WalPartition[]
  nowMs = 0
  #serial = 0

  constructor(fs: Disk, directory: string, count = 3, options: Partial<WalOptions> = {}) {
    this.fs = fs
    this.directory = directory
    const now = (): number => this.nowMs
    this.wal = new Wal({ fs, directory, writer: 0, now, isBlocking: true, scoreToEnter: 0, ...options })
    this.partitions = Array.from({ length: count }, (_, topic) => {
      new TopicStore(fs, directory).open(`t${topic}`, { codec: 'utf8', ...SIZES }, { durability: 'disk' }, 1)
      const partition = new WalPartition(fs, path.join(directory, `t${topic}`, '0'), SIZES)
      partition.open(this.wal)
      return partition
    })
  }

  get files(): string[] {
    return listWalFiles(this.fs, this.directory).map(({ file }) => file)
  }

  /** Each partition writes a record and waits for its sync. */
  round(partitions = this.partitions): this {
    for (const partition of partitions) partition.append(`${this.#serial++}`.padEnd(600, '.'))
    for (const partition of partitions) partition.requestSync()
    this.wal.turn()
    return this
  }

  /** Advances the clock by `ms`, and runs every WAL turn that is due. */
  wait(ms = 0): this {
    this.nowMs += ms
    while (this.wal.dueInMs === 0) this.wal.turn()
    return this
  }

  /** Gives each partition a ticket, one record synced in its segment, and three records synced only in the WAL. */
  fill(): this {
    return this.round().wait().round().round().round()
  }

  /** Simulates a process crash. */
  abandon(): void {
    this.wal.abandon()
    for (const partition of this.partitions) partition.abandon()
  }
}

/** Real files without `startSync`, so that a fixture needs no turn of the event loop. */
export class BlockingFileSystem extends UnsyncedFileSystem {
  override open(file: string, mode: 'read' | 'write' | 'create'): OpenFile {
    return Object.assign(super.open(file, mode), { startSync: undefined })
  }
}
