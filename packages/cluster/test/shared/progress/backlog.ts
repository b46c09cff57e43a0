// A backlog in a simulated shared log, and the lasting faults that the stories of progress have in common.

import assert from 'node:assert/strict'
import path from 'node:path'
import type { OpenOptions, Topic, Walrus } from '@walrus-log/actors'
import { readWholeFile } from '@walrus-log/core'
import { vi } from 'vitest'
import { syncs } from '../../../../actors/test/simulation/simulated-host.js'
import { replace } from '../../../../actors/test/support/replace.js'
import type { Trace } from '../../../../core/test/simulation/run-seeds.js'
import { below, type Random, randomOf } from '../../../../core/test/support/random.js'
import { DIRECTORY, OneHost, type Sharer } from '../one-host.js'

export const PARTITIONS = 4
export const SEGMENT_RECORDS = 12
export const SLOW_SYNC_MS = 40
/** How long a fault lasts before its remedy. It is longer than any timeout. */
export const FAULT_MS = 40_000
/** An append's outcome is unknown if there is not even room to undo it. */
export const NO_SPACE = /DISK_FULL|UNKNOWN_OUTCOME.*ENOSPC/
const BATCH_RECORDS = 3
const KEYS = 4 * PARTITIONS
const CALL_MS_MAX = 120_000

/** Records are numbered in the order of their appends. A batch has one key. */
export const keyOf = (id: number): number => Math.floor(id / BATCH_RECORDS) % KEYS
export const partitionOf = (id: number): number => keyOf(id) % PARTITIONS
export const idOf = (value: string | null): number => Number(/\d+/.exec(value!))
const textOf = (id: number): string => `<order ${id}>`

export interface Process {
  sharer: Sharer
  walrus: Walrus
}

export class Backlog {
  readonly host: OneHost
  readonly random: Random
  /** The offset of each acknowledged record. */
  readonly offsets: number[] = []
  /** The first error of a process that the fault does not explain. */
  failure: unknown
  readonly #trace: Trace | undefined
  readonly #releases: (() => void)[] = []

  static async tell(
    seed: number,
    options: OpenOptions,
    trace: Trace | undefined,
    story: (backlog: Backlog) => Promise<void>,
  ): Promise<void> {
    const backlog = new Backlog(randomOf(seed), options, trace)
    const warnings = vi.spyOn(process, 'emitWarning').mockImplementation((warning) => backlog.say(`${warning}`))
    try {
      await story(backlog)
    } finally {
      backlog.host.onEvent = () => {}
      for (const release of backlog.#releases) release()
      await backlog.host.release()
      await new Promise(setImmediate)
      warnings.mockRestore()
    }
  }

  private constructor(random: Random, options: OpenOptions, trace: Trace | undefined) {
    this.random = random
    this.host = new OneHost(random, options)
    this.#trace = trace
    this.host.onEvent = (event, { pid }) => this.say(`${pid}: ${event.type} ${'error' in event ? event.error : ''}`)
  }

  get nowMs(): number {
    return this.host.clock.nowMs()
  }

  say(line: string): void {
    this.#trace?.(`${Math.round(this.nowMs)} ms: ${line}`)
  }

  /** Returns whether the condition came true in time. */
  async pass(ms: number, isSo = (): boolean => false): Promise<boolean> {
    const hasCome = await this.host.pass(ms, () => this.failure !== undefined || isSo())
    if (this.failure !== undefined) throw this.failure
    return hasCome
  }

  async #settled<Result>(work: Promise<Result>): Promise<Result> {
    let isSettled = false
    const settle = (): void => {
      isSettled = true
    }
    work.then(settle, settle)
    assert(await this.pass(CALL_MS_MAX, () => isSettled), 'a call never ends')
    return work
  }

  async start(): Promise<Process> {
    let started!: Process
    await this.#settled(
      this.host.start(async (walrus, sharer) => {
        started = { walrus, sharer }
      }),
    )
    return started
  }

  in<Result>({ sharer, walrus }: Process, action: (walrus: Walrus) => Promise<Result>): Promise<Result> {
    return this.#settled(new Promise((resolve) => sharer.main.post(() => resolve(action(walrus)))))
  }

  /** Runs the action in a new process, as a command would. */
  async command<Result>(action: (walrus: Walrus) => Promise<Result>): Promise<Result> {
    const process = await this.start()
    const result = await this.in(process, action)
    await this.in(process, (walrus) => walrus.close())
    this.host.kill(process.sharer)
    return result
  }

  killAll(): void {
    this.say('all processes are killed')
    for (const sharer of this.host.sharers) this.host.kill(sharer)
  }

  /** Appends to the topic `orders`, one batch per partition at a time. */
  async append(walrus: Walrus, count: number): Promise<void> {
    const orders = await walrus.topic<string>('orders')
    const producers = Array.from({ length: PARTITIONS }, (_, partition) => orders.producer({ partition }))
    for (const end = this.offsets.length + count; this.offsets.length < end;) {
      const batches = producers.map((producer, partition) => {
        const first = this.offsets.length + partition * BATCH_RECORDS
        const values = Array.from({ length: BATCH_RECORDS }, (_, index) => textOf(first + index))
        return producer.appendBatch(values, { key: String(keyOf(first)) })
      })
      for (const { offset } of (await Promise.all(batches)).flat()) this.offsets.push(offset!)
    }
  }

  slowSyncs(): void {
    this.#releases.push(replace(syncs, 'delayMs', () => SLOW_SYNC_MS))
  }

  /** Appends to the topic `ballast` until the disk is full. */
  async fillDisk(walrus: Walrus): Promise<void> {
    const ballast: Topic<string> = await walrus.topic('ballast', { codec: 'utf8', segmentEntries: 4 })
    this.host.disk.bytesFree = 2 * 1024 * 1024
    await assert.rejects(async () => {
      for (;;) await ballast.append('b'.repeat(60_000))
    }, NO_SPACE)
    this.host.disk.bytesFree = 0
  }

  /** A random record from `idMin` on, in a full segment. */
  choose(idMin = 0): number {
    return idMin + below(this.random, this.offsets.length - idMin - PARTITIONS * SEGMENT_RECORDS)
  }

  #fileOf(id: number): string {
    const folder = path.join(DIRECTORY, 'orders', String(partitionOf(id)))
    const names = this.host.disk.list(folder).filter((name) => /^\d+\.log$/.test(name))
    const name = names.sort().findLast((each) => Number.parseInt(each, 10) <= this.offsets[id])!
    return path.join(folder, name)
  }

  /** Changes a byte of the record. Returns the records of its batch. */
  damageBatch(id = this.choose()): number[] {
    const file = this.#fileOf(id)
    const { disk } = this.host
    const open = disk.open(file, 'write')
    open.write(Buffer.from('?'), 0, 1, Buffer.from(readWholeFile(disk, file)).indexOf(textOf(id)))
    open.sync()
    this.say(`record ${id} in ${file} is damaged`)
    return Array.from({ length: BATCH_RECORDS }, (_, index) => id - (id % BATCH_RECORDS) + index)
  }

  /** Moves the record's segment out of the log, until the returned function is called. */
  removeSegment(id = this.choose()): () => void {
    const file = this.#fileOf(id)
    const aside = path.join(DIRECTORY, '..', 'aside')
    this.host.disk.rename(file, aside)
    this.say(`${file} is missing`)
    return () => this.host.disk.rename(aside, file)
  }

  /** Deletes the objects that hold one of the first records, until the returned function is called. */
  removeObjects(): () => void {
    const { objects } = this.host.stores.bucket
    const text = textOf(below(this.random, PARTITIONS * SEGMENT_RECORDS))
    const lost = [...objects].filter(([key, bytes]) => !key.includes('commits/') && Buffer.from(bytes).includes(text))
    assert(lost.length > 0, `no object has ${text}`)
    for (const [key] of lost) objects.delete(key)
    this.say(`${lost.map(([key]) => key)} is missing`)
    return () => {
      for (const [key, bytes] of lost) objects.set(key, bytes)
    }
  }
}
