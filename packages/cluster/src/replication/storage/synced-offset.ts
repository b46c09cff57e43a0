// Detects lost data: records how far a replica had synced, in a small file outside the partition's directory. If the segments end earlier,
// acknowledged records are missing, however intact the segments look.

import path from 'node:path'
import {
  decodeWatermark,
  encodeWatermark,
  type FileSystem,
  type OpenFile,
  Region,
  WATERMARK_BYTES,
} from '@walrus-log/core'

/** Of a partition in a node's log; `key` is the partition's in the catalog. */
export const markFileOf = (log: string, key: string): string => path.join(log, '.synced', key.replace('/', '.'))

/** As a watermark of the log, of which only the offset says something here. */
const UNUSED = { baseOffset: 0, position: 0, offsetFirst: 0, leaseEpoch: 0, opening: 1, isSynced: true }

/** See `ReplicaStorage`. */
interface SharedDirectorySync {
  syncDirectories(directories: readonly string[], done: (error?: unknown) => void): void
}

/**
 * The mark follows the syncs of the segments, so it lags while the replica uses the write-ahead log. The ticket in `partition.state`
 * vouches for the rest: replay restores those records, or finds them lost.
 *
 * The mark is raised without a sync. It survives a process crash; a power loss may bring back an older one, which claims less. Only
 * its first rise from 0 is synced, or a replica whose directory is gone would pass for one that never had a record. It is lowered and
 * synced before records are removed. Owned by the replica's thread.
 */
export class SyncedOffset {
  readonly #fs: FileSystem
  readonly #file: string
  readonly #region = Region.allocate(WATERMARK_BYTES)
  #open: OpenFile | undefined
  #offset = 0
  /** Whether it is above 0 after a loss of power. */
  #isKept = false
  /** Rises when the mark is lowered or reloaded, which outdates a sync in flight. */
  #version = 0

  constructor(fs: FileSystem, file: string) {
    this.#fs = fs
    this.#file = file
  }

  /** Whether the next `raise` blocks the thread for its syncs. */
  get isNew(): boolean {
    return !this.#isKept
  }

  /** 0 where nothing is known. */
  load(): number {
    this.close()
    this.#version++
    this.#offset = 0
    this.#isKept = false
    if (!this.#fs.exists(this.#file)) return 0
    this.#open = this.#fs.open(this.#file, 'write')
    this.#open.read(this.#region.u8, 0, WATERMARK_BYTES, 0)
    this.#offset = decodeWatermark(this.#region, 0)?.offset ?? 0
    this.#isKept = this.#offset > 0
    return this.#offset
  }

  raise(offset: number): void {
    this.#offset = offset
    try {
      const file = this.#write(offset)
      if (this.#isKept || offset === 0) return
      file.sync()
      for (const directory of this.#directories) this.#fs.syncDirectory(directory)
      this.#isKept = true
    } catch {
      // The older mark claims less, and the next one is on its way.
    }
  }

  /**
   * The first `raise`, without blocking: the file is synced in the background, and its directories together with those of other marks.
   * If that fails, the mark stays new.
   */
  startFirstRaise(offset: number, shared: SharedDirectorySync, done: () => void): void {
    const version = this.#version
    const finish = (error?: unknown): void => {
      if (error === undefined && version === this.#version) this.#isKept = true
      done()
    }
    const synced = (error?: unknown): void =>
      error === undefined ? shared.syncDirectories(this.#directories, finish) : done()
    this.#offset = offset
    try {
      const file = this.#write(offset)
      if (file.startSync !== undefined) return file.startSync(synced)
    } catch {
      // The next `raise` tries again.
    }
    done()
  }

  get #directories(): string[] {
    const directory = path.dirname(this.#file)
    return [directory, path.dirname(directory)]
  }

  lower(offset: number): void {
    if (this.#offset <= offset) return
    this.#version++
    this.#isKept &&= offset > 0
    this.#write(offset).sync()
    this.#offset = offset
  }

  #write(offset: number): OpenFile {
    this.#open ??= this.#fs.exists(this.#file) ? this.#fs.open(this.#file, 'write') : this.#make()
    encodeWatermark(this.#region, { ...UNUSED, offset })
    this.#open.write(this.#region.u8, 0, WATERMARK_BYTES, 0)
    return this.#open
  }

  #make(): OpenFile {
    const directory = path.dirname(this.#file)
    if (!this.#fs.exists(directory)) this.#fs.makeDirectory(directory)
    return this.#fs.open(this.#file, 'create')
  }

  close(): void {
    this.#open?.close()
    this.#open = undefined
  }
}
