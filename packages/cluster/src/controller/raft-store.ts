import path from 'node:path'
import { encodeBatch } from '@walrus-log/core'
import type { Machine } from '../machine.js'
import { Packr } from '../packr.js'
import { restore, type Stored, type Write } from '../raft/raft.js'
import { ReplicaLog } from '../replication/storage/replica-log.js'
import { valuesOf } from '../replication/values.js'

const packr = new Packr({ useRecords: false, moreTypes: false })

export interface RaftStoreOptions {
  machine: Pick<Machine, 'fs' | 'dateMs'>
  directory: string
  segmentBytes: number
  /** All writes up to this number are on the disk. */
  onSynced: (number: number) => void
  /** The state of the disk is unknown: close the store, and reopen it. */
  onFailed: (error: unknown) => void
}

/**
 * What a Raft peer has written, in a partition of its own: a record for each write. Those before a snapshot go when that is on the
 * disk. Owned by the peer's thread. When a call has thrown, or a sync has failed, the peer ends, and begins again from what is here.
 * It does not open where files are missing or damaged, because the peer may have promised what stood there.
 */
export class RaftStore {
  readonly #options: RaftStoreOptions
  readonly #log: ReplicaLog
  /** Number of the last write. */
  #number = 0
  /** Offset of the last write with a snapshot. */
  #begin = 0
  #hasFailed = false

  constructor(options: RaftStoreOptions) {
    const { machine, directory, segmentBytes } = options
    const { fs, dateMs: now } = machine
    this.#options = options
    const markFile = path.join(path.dirname(directory), '.synced', path.basename(directory))
    this.#log = new ReplicaLog({ fs, directory, partition: 0, segmentBytes, now, markFile, isNameless: true })
    this.#log.open()
  }

  stored(): Stored {
    return restore(this.#writes())
  }

  *#writes(): Generator<Write> {
    const log = this.#log
    for (let offset = log.first; offset < log.next; ) {
      const batches = log.read(offset)!
      for (const value of valuesOf(batches).values) yield packr.unpack(value) as Write
      offset = batches.next
    }
  }

  write(write: Write): void {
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
      log.append(region, length, 1)
    } catch (error) {
      // The peer ends a moment later. Until then no sync may take the record for written.
      this.#hasFailed = true
      throw error
    }
    this.#number = write.number
    if (write.snapshot !== null) this.#begin = offset
    this.#sync()
  }

  /** One sync at a time: when pages are lost, the system tells only one of those that are under way. */
  #sync(): void {
    const log = this.#log
    if (this.#hasFailed || log.isSyncing || log.synced === log.next) return
    const number = this.#number
    const begin = this.#begin
    log.sync((error) => {
      try {
        if (error !== undefined) throw error
        log.forget(begin)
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
