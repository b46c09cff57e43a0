// Two threads write many partitions through their WALs, on a disk that fails and loses power at any call. The guarantees:
// - A strict open always succeeds, with every acknowledged record, and with none that was truncated, refused or deleted.
// - A read-only process sees every acknowledged record, or throws.
// - A thread has at most two WAL files. Once it is idle or closed, it has no file, ticket or timer.

import assert from 'node:assert/strict'
import path from 'node:path'
import { isWalrusError } from '#core/errors.js'
import { findReadable } from '#core/log/readable-end.js'
import { loadTicket } from '#core/log/state-file.js'
import { Wal } from '#core/log/wal/wal.js'
import { listWalFiles } from '#core/log/wal/wal-folder.js'
import { replayWal } from '#core/log/wal/wal-replay.js'
import { DeferredSyncs } from '../support/deferred-syncs.js'
import { START_MS } from '../support/partition.js'
import { below, type Random, randomOf } from '../support/random.js'
import { SimulatedDisk } from '../support/simulated-disk.js'
import { chooseFaults, countFaults, type TortureCounts, type Trace } from './run-seeds.js'
import { isFault, WalPartition } from './wal-partition.js'

const NAMESPACE = path.resolve('/data')
const WRITERS = [0, 1]
const BYPASSING_BYTES = 66_000

export function walOnce(seed: number, counts: TortureCounts, trace?: Trace): void {
  new WalStory(seed, counts, trace).run()
}

class WalStory {
  readonly #random: Random
  readonly #disk: SimulatedDisk
  readonly #syncs: DeferredSyncs
  readonly #counts: TortureCounts
  readonly #trace: Trace | undefined
  readonly #partitions: WalPartition[]
  readonly #writerOf = new Map<WalPartition, number>()
  readonly #wals: Wal[] = []
  /** The time at which each WAL has asked to be woken. A WAL does not run before that time. */
  readonly #wakeMs: number[] = []
  readonly #hasLargeWrites: boolean
  #nowMs = 0
  #serial = 0

  constructor(seed: number, counts: TortureCounts, trace: Trace | undefined) {
    const random = randomOf(seed)
    this.#random = random
    this.#counts = counts
    this.#trace = trace
    this.#disk = new SimulatedDisk(randomOf(seed ^ 0x5bd1_e995))
    this.#disk.trace = trace
    this.#syncs = new DeferredSyncs(this.#disk, random)
    this.#hasLargeWrites = random() < 0.2
    const sizes = { segmentBytes: this.#hasLargeWrites ? 160_000 : 16_384, segmentEntries: 5 + below(random, 60) }
    this.#partitions = Array.from(
      { length: 3 + below(random, 6) },
      (_, topic) => new WalPartition(this.#syncs.fs, path.join(NAMESPACE, `t${topic}`, '0'), sizes),
    )
    for (const partition of this.#partitions) this.#writerOf.set(partition, random() < 0.75 ? 0 : 1)
  }

  run(): void {
    const disk = this.#disk
    disk.makeDirectory(NAMESPACE)
    this.#start(WRITERS)
    chooseFaults(disk, this.#random)
    // Lower the rates, so that partitions have time to enter the WAL between failures.
    for (const [fault, rate] of disk.rates) disk.rates.set(fault, rate / 4)
    try {
      for (let left = 100 + below(this.#random, 300); left > 0; left--) {
        this.#counts.actions++
        this.#act()
        if (disk.isDead) this.#crash()
        const files = disk.calmly(() => listWalFiles(disk, NAMESPACE))
        // Each partition that cannot leave the WAL may keep two more files.
        const filesMax = 2 + 2 * this.#partitions.length
        for (const writer of WRITERS)
          assert(files.filter((file) => file.writer === writer).length <= filesMax, 'too many files')
      }
      this.#end()
    } finally {
      countFaults(disk, this.#counts)
      for (const { acknowledgedByWal } of this.#partitions) this.#count('acknowledged by WAL', acknowledgedByWal)
    }
  }

  #act(): void {
    const random = this.#random
    const partition = this.#partitions[below(random, this.#partitions.length)]
    const actions: [weight: number, name: string, action: () => void][] = [
      [30, 'round', () => this.#round()],
      [10, 'append', () => partition.append(this.#value())],
      [30, 'progress', () => this.#progress(1 + below(random, 12))],
      [3, 'wait', () => (this.#nowMs += below(random, 6000))],
      [3, 'write back', () => this.#disk.writeBack(random)],
      [1, 'roll', () => partition.roll()],
      [1, 'trim', () => partition.trim(below(random, partition.acknowledged.offset + 1))],
      [2, 'truncate', () => this.#truncate(partition)],
      [1, 'move', () => this.#move(partition)],
      [0.5, 'delete', () => this.#delete(partition)],
      [8, 'repair', () => this.#repairAll()],
      [1, 'fail a sync', () => this.#disk.coming.set('sync error', below(random, 6))],
      [0.5, 'kill a thread', () => this.#restart([below(random, WRITERS.length)])],
      [2, 'die soon', () => (this.#disk.callsLeft = below(random, 30))],
    ]
    let chosen = random() * actions.reduce((sum, [weight]) => sum + weight, 0)
    for (const [weight, name, action] of actions) {
      chosen -= weight
      if (chosen >= 0) continue
      this.#trace?.(`--- ${name} ${partition.directory}`)
      return action()
    }
  }

  #value(): string {
    const isLarge = this.#hasLargeWrites && this.#random() < 0.02
    return `${this.#serial++}`.padEnd(isLarge ? BYPASSING_BYTES : below(this.#random, 700), '.')
  }

  #round(): void {
    const chosen = this.#partitions.filter(() => this.#random() < 0.7)
    for (const partition of chosen) partition.append(this.#value())
    for (const partition of chosen) partition.requestSync()
  }

  /** Runs the WALs that are due and completes syncs. Returns whether the last step had any work. */
  #progress(steps: number): boolean {
    let isBusy = true
    for (let step = 0; step < steps && isBusy; step++) {
      isBusy = false
      for (const writer of WRITERS) {
        if (this.#wakeMs[writer] > this.#nowMs) continue
        isBusy = true
        this.#wakeMs[writer] = Number.POSITIVE_INFINITY
        this.#wals[writer].turn()
      }
      if (this.#syncs.endOne()) isBusy = true
    }
    return isBusy
  }

  #truncate(partition: WalPartition): void {
    const point = partition.ends.at(-1 - below(this.#random, 6))
    if (point === undefined || partition.log === undefined) return
    if (this.#random() < 0.5) partition.leave()
    partition.discardFrom(point)
    this.#repair(partition)
  }

  #move(partition: WalPartition): void {
    if (partition.log === undefined) return
    partition.close()
    this.#writerOf.set(partition, 1 - this.#writerOf.get(partition)!)
    this.#tolerate(() => this.#open(partition))
  }

  #delete(partition: WalPartition): void {
    if (this.#random() < 0.5) partition.close()
    else partition.abandon()
    const disk = this.#disk
    if (disk.isDead) return
    disk.calmly(() => {
      disk.removeTree(path.dirname(partition.directory))
      disk.makeDirectory(partition.directory)
    })
    partition.reset()
    this.#tolerate(() => this.#open(partition))
  }

  #repairAll(): void {
    for (const partition of this.#partitions) if (partition.log === undefined) this.#repair(partition)
  }

  #repair(partition: WalPartition): void {
    this.#tolerate(() => {
      partition.cut()
      this.#open(partition)
    })
  }

  #open(partition: WalPartition): void {
    partition.open(this.#wals[this.#writerOf.get(partition)!])
    this.#disk.calmly(() => partition.check())
  }

  /** Returns whether the action succeeded. */
  #tolerate(action: () => void): boolean {
    try {
      action()
      return true
    } catch (error) {
      if (!isFault(error)) throw error
      return false
    }
  }

  /** Recovers from a process crash. The process may die again during recovery. */
  #crash(): void {
    const disk = this.#disk
    while (disk.isDead) {
      this.#counts.recoveries++
      this.#stop(WRITERS)
      this.#syncs.forget()
      if (this.#random() < 0.3) disk.restart()
      else {
        disk.losePower(this.#random)
        disk.calmly(() => this.#checkReadOnly())
      }
      if (this.#random() < 0.4) disk.callsLeft = below(this.#random, 60)
      this.#start(WRITERS)
    }
  }

  #checkReadOnly(): void {
    for (const { directory, acknowledged } of this.#partitions) {
      try {
        const options = { directory, partition: 0, watermark: undefined, isLive: false, skip: false }
        assert(
          findReadable({ fs: this.#disk, ...options }).offset >= acknowledged.offset,
          `${directory} lacks acknowledged records`,
        )
      } catch (error) {
        if (!isWalrusError(error) || !error.message.includes('only in the write-ahead log')) throw error
        this.#count('replay needed', 1)
      }
    }
  }

  #restart(writers: number[]): void {
    this.#stop(writers)
    this.#start(writers)
  }

  #partitionsOf(writers: number[]): WalPartition[] {
    return this.#partitions.filter((partition) => writers.includes(this.#writerOf.get(partition)!))
  }

  #stop(writers: number[]): void {
    for (const writer of writers) this.#wals[writer].abandon()
    for (const partition of this.#partitionsOf(writers)) partition.abandon()
  }

  #start(writers: number[]): void {
    const random = this.#random
    for (const writer of writers) {
      const replay = (): void => {
        const { failures, kept } = replayWal(this.#syncs.fs, NAMESPACE, START_MS, writer)
        assert.deepEqual(kept, [])
        if (failures.length > 0) throw failures[0].error
      }
      while (!this.#tolerate(replay)) if (this.#disk.isDead) return
      this.#wakeMs[writer] = Number.POSITIVE_INFINITY
      this.#wals[writer] = new Wal({
        fs: this.#syncs.fs,
        directory: NAMESPACE,
        writer,
        now: () => this.#nowMs,
        isBlocking: random() < 0.3,
        wake: (delayMs) => (this.#wakeMs[writer] = this.#nowMs + delayMs),
        onError: (error) => assert(isFault(error), error as Error),
        checkpointBytes: 2000 + below(random, 30_000),
        scoreToEnter: random() < 0.7 ? 0 : 2,
      })
    }
    for (const partition of this.#partitionsOf(writers)) this.#tolerate(() => this.#open(partition))
  }

  /** Stops injecting faults, and checks that everything settles. */
  #end(): void {
    const disk = this.#disk
    disk.callsLeft = Number.POSITIVE_INFINITY
    // Do not use `calmly` here, because it would hide a write-back that has already failed.
    disk.rates.clear()
    disk.coming.clear()
    const settle = (): void => {
      // An earlier write-back may have failed. If so, the next sync reports it.
      do {
        this.#repairAll()
        for (const partition of this.#partitions) partition.requestSync()
        assert(!this.#progress(10_000), 'a WAL never becomes idle')
      } while (this.#partitions.some(({ log }) => log === undefined))
    }
    settle()
    assert(!this.#partitions.some((partition) => partition.isWaiting()), 'a request was never answered')
    if (this.#random() < 0.5) {
      for (let second = 0; second < 30; second++, this.#nowMs += 1000) settle()
      for (const wal of this.#wals) assert.deepEqual([wal.tickets, wal.dueInMs], [0, Number.POSITIVE_INFINITY])
    } else {
      for (const partition of this.#partitions) partition.close()
      for (const wal of this.#wals) if (!this.#tolerate(() => wal.close())) return
    }
    assert.deepEqual(listWalFiles(disk, NAMESPACE), [])
    this.#stop(WRITERS)
    disk.losePower(this.#random)
    for (const { directory } of this.#partitions) assert(!loadTicket(disk, directory)?.isCurrent, 'a ticket is left')
    this.#start(WRITERS)
    assert(this.#partitions.every(({ log }) => log !== undefined))
  }

  #count(what: string, by: number): void {
    if (by > 0) this.#counts.faults.set(what, (this.#counts.faults.get(what) ?? 0) + by)
  }
}
