import path from 'node:path'
import { DiskReserve, encodeBatch, RESERVE_FILE } from '@walrus-log/core'
import type { Machine } from '../machine.js'
import { Packr } from '../packr.js'
import { type RaftWrite, restore, type StoredRaftState } from '../raft/raft.js'
import { ReplicaLog } from '../replication/storage/replica-log.js'
import { valuesOf } from '../replication/values.js'

const packr = new Packr({ useRecords: false, moreTypes: false })

/** The reserve grows with the snapshot in steps of this size. */
const STEP_BYTES = 64 * 1024

export interface RaftStoreOptions {
  machine: Pick<Machine, 'fs' | 'dateMs'>
  directory: string
  segmentBytes: number
  /** Called when all writes up to `number` are durable. */
  onSynced: (number: number) => void
  /** Called when the state of the disk is unknown. The owner must then close the store and reopen it. */
  onFailed: (error: unknown) => void
}

/**
 * A Raft peer's durable state, stored in a dedicated partition with one record per write. Records before a snapshot are deleted once the
 * snapshot is durable. Owned by the peer's thread. If a call throws or a sync fails, the peer restarts from this store. Opening fails if
 * files are missing or corrupt, because the peer may have acknowledged their contents.
 */
export class RaftStore {
  readonly #options: RaftStoreOptions
  readonly #log: ReplicaLog
  readonly #reserve: DiskReserve
  /** Number of the last write. */
  #number = 0
  /** Offset of the last write with a snapshot. */
  #snapshotOffset = 0
  #hasFailed = false
  /** What the owner wants set aside. */
  #reserveBytes = 0
  /** The size of the last write with a snapshot. */
  #snapshotBytes = 0
  /** Whether a write has found the disk full since the last snapshot. */
  #isShort = false
  /** The offset of the snapshot that has started a segment, until the segments before it are removed. */
  #rolledAt: number | undefined

  constructor(options: RaftStoreOptions) {
    const { machine, directory, segmentBytes } = options
    const { dateMs: now } = machine
    const fs = new DiskReserve(machine.fs, path.join(directory, RESERVE_FILE))
    this.#options = options
    this.#reserve = fs
    fs.onFull = () => {
      this.#isShort = true
    }
    const markFile = path.join(path.dirname(directory), '.synced', path.basename(directory))
    this.#log = new ReplicaLog({
      fs,
      directory,
      partition: 0,
      segmentBytes,
      restBytes: 0,
      now,
      markFile,
      hasNoNamedProducers: true,
    })
    this.#log.open()
  }

  /** Sets disk space aside, if there is any, for the writes on a full disk: `bytes` for entries, and room for the next snapshot. */
  fillReserve(bytes: number): void {
    this.#reserveBytes = bytes
    if (bytes > 0) this.#reserve.fill(bytes + Math.floor(this.#snapshotBytes / STEP_BYTES) * STEP_BYTES)
  }

  stored(): StoredRaftState {
    return restore(this.#writes())
  }

  *#writes(): Generator<RaftWrite> {
    const log = this.#log
    for (let offset = log.first; offset < log.next;) {
      const batches = log.read(offset)!
      for (const value of valuesOf(batches).values) {
        const write = packr.unpack(value!) as RaftWrite
        if (write.snapshot !== null) this.#snapshotBytes = value!.length
        yield write
      }
      offset = batches.next
    }
  }

  write(write: RaftWrite): void {
    if (this.#hasFailed) return
    const log = this.#log
    const offset = log.next
    const record = { value: packr.pack(write) }
    const { region, length } = encodeBatch([record], {
      producerId: 1,
      producerEpoch: 0,
      sequenceFirst: offset,
      timestampMs: this.#options.machine.dateMs(),
    })
    try {
      // On a full disk, a snapshot starts a segment, so that the reserve gets back what the writes before it have used.
      if (write.snapshot !== null && this.#isShort) {
        this.#isShort = false
        this.#rolledAt = offset
        log.roll()
      }
      log.append(region, length, 1)
    } catch (error) {
      // The peer is about to stop. Until it does, no sync may report this record as written.
      this.#hasFailed = true
      throw error
    }
    this.#number = write.number
    if (write.snapshot !== null) [this.#snapshotOffset, this.#snapshotBytes] = [offset, length]
    this.#sync()
  }

  /** Only one sync runs at a time, because the kernel reports lost pages to only one of several concurrent syncs. */
  #sync(): void {
    const log = this.#log
    if (this.#hasFailed || log.isSyncing || log.synced === log.next) return
    const number = this.#number
    const snapshotOffset = this.#snapshotOffset
    log.sync((error) => {
      try {
        if (error !== undefined) throw error
        log.forget(snapshotOffset)
        if (this.#rolledAt !== undefined && snapshotOffset >= this.#rolledAt) {
          this.#rolledAt = undefined
          log.removeTrimmedRest()
          this.fillReserve(this.#reserveBytes)
        }
        this.#options.onSynced(number)
        this.#sync()
      } catch (failure) {
        this.#hasFailed = true
        this.#options.onFailed(failure)
      }
    })
  }

  close(): void {
    this.#log.close()
  }
}
