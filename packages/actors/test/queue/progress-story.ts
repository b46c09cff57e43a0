// A queue's service on the real storage engine, under one fault that lasts until its documented remedy is applied. Afterwards every healthy job must
// be handled within the bound of docs/reference/progress.md, in its order.

import assert from 'node:assert/strict'
import path from 'node:path'
import { encodeBatch, readWholeFile, systemErrorCode, type Timer, verifyPartition } from '@walrus-log/core'
import {
  type JobState,
  type Outcome,
  QUEUE_HEADER,
  type QueueAnswer,
  type QueueLog,
  type QueueOp,
  type QueueOperation,
  type QueueRequest,
} from '#actors/log/queue/protocol/messages.js'
import { QueueServices } from '#actors/log/queue/service/queue-services.js'
import { pack } from '#actors/log/values/msgpack.js'
import { repairPartition } from '../../../core/dist/verify/repair-partition.js'
import type { TortureCounts, Trace } from '../../../core/test/simulation/run-seeds.js'
import { below, type Random, randomOf } from '../../../core/test/support/random.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { grantsOf, never, outage, TARGET, TICK_MS } from './service-world.js'
import { DIRECTORY, DiskPartition, SmallDisk } from './small-disk.js'

export const FAULTS = [
  'the queue fills the disk',
  'the queue fills the disk, and results are larger than inputs',
  'another program fills the disk',
  'another program keeps filling the disk',
  'jobs add jobs on a full disk, and some run for hours',
  'a damaged batch',
  'a missing segment',
  'slow commits',
  'restarts',
] as const
export type Fault = (typeof FAULTS)[number]

/** The manual's bound: work resumes within this time, and then goes on at the pace of its commits and limits. */
const RESUME_MS = 10_000
/** A worker's round is a report and a take. On a full disk, each may wait for a turn that copies jobs. */
const COMMITS_PER_ROUND = 6
const FAULT_MS = 60_000
/** The longest pause of a job that has met a full disk, unless the backlog is large. */
const POSTPONED_MS = 20_000
const WEEK_MS = 7 * 86_400_000

interface Job {
  readonly id: string
  readonly tenant: string
  readonly readyMs: number
  /** Its handler adds a job, or outlasts the story. */
  readonly does: 'add' | 'run on' | undefined
  starts: number
  postponements: number
}

/** One life of the process. */
interface Life {
  isOver: boolean
  readonly partition: DiskPartition
  readonly services: QueueServices
  readonly calls: Set<(error: Error) => void>
  readonly watchers: Set<() => void>
}

export class ProgressStory {
  readonly #clock = new VirtualClock()
  readonly #disk = new SmallDisk()
  readonly #random: Random
  readonly #fault: Fault
  readonly #counts: TortureCounts
  readonly #trace: Trace | undefined
  readonly #commitMs: number
  readonly #parallel: number
  readonly #tenants: number
  readonly #inputBytes: number
  readonly #result: Buffer
  /** The acknowledged jobs that must run, and the order in which they first did. */
  readonly #jobs = new Map<string, Job>()
  readonly #started: Job[] = []
  readonly #reports: string[] = []
  #ratePerSecond = Number.POSITIVE_INFINITY
  #life: Life
  #isOver = false
  #added = 0
  #replays = 0

  constructor(seed: number, fault: Fault, counts: TortureCounts, trace?: Trace) {
    const random = randomOf(seed)
    this.#clock.startDateMs = Date.UTC(2030, 0)
    this.#random = random
    this.#fault = fault
    this.#counts = counts
    this.#trace = trace
    this.#commitMs = fault === 'slow commits' || random() < 0.3 ? 40 : 1
    this.#parallel = fault === 'slow commits' ? 50 : [1, 5, 50][below(random, 3)]
    this.#tenants = [1, 3, 20][below(random, 3)]
    this.#inputBytes = fault.startsWith('a ') ? 2000 : [10, 300, 3000][below(random, 3)]
    this.#result = Buffer.from('sent'.padEnd(this.#hasLargeResults ? 10 * this.#inputBytes : 0))
    this.#life = this.#begin()
  }

  /** Starts then wait while the backlog is copied forward, for which the manual has no bound. */
  get #hasLargeResults(): boolean {
    return this.#fault.includes('results')
  }

  get #usesLog(): boolean {
    return this.#fault.startsWith('jobs add')
  }

  #say(line: string): void {
    this.#trace?.(`${this.#clock.nowMs().toFixed(0)} ms: ${line}`)
  }

  #begin(): Life {
    const clock = this.#clock
    const after = (ms: number, action: () => void): Timer => clock.after(ms, () => life.isOver || action())
    const report = (line: string): void => void (this.#reports.push(line) && this.#say(line))
    const life: Life = {
      isOver: false,
      partition: new DiskPartition(this.#disk),
      calls: new Set(),
      watchers: new Set(),
      services: new QueueServices({
        clock: { dateMs: clock.dateMs, after },
        tickMs: TICK_MS,
        isGone: () => false,
        openLog: async () => this.#logOf(life),
        onFailed: (what, error) => report(`${what}: ${error.message}`),
        onWarning: report,
        sooner: (amount) => amount / 128,
      }),
    }
    return life
  }

  #logOf(life: Life): QueueLog {
    const { partition, watchers } = life
    const later = async <Result>(ms: number, action: () => Result): Promise<Result> => {
      await this.#clock.sleep(ms)
      return life.isOver ? never : action()
    }
    this.#replays++
    return {
      get first() {
        return partition.first
      },
      end: () => partition.end,
      watch: (offset, wake) => {
        if (partition.end > offset) void later(0, wake)
        else watchers.add(wake)
        return () => watchers.delete(wake)
      },
      read: (offset, bytesMax, use) => later(0, () => use(partition.read(offset, bytesMax))),
      append: (batch) => later(this.#commitMs, () => partition.append(batch, true)),
      trim: (before) => later(this.#commitMs, () => partition.trim(before)),
      reserve: {
        get roomBytes() {
          return partition.reserve.roomBytes
        },
        refill: () => later(1, () => partition.refill()),
      },
      close() {},
    }
  }

  /** Kills the service's process. `meanwhile` runs before the next one opens the files. */
  #restart(meanwhile = (): void => {}): void {
    const life = this.#life
    this.#say('restart')
    this.#counts.recoveries++
    life.isOver = true
    meanwhile()
    this.#life = this.#begin()
    for (const reject of life.calls) reject(outage())
  }

  #send<Op extends QueueOp>(operation: QueueOperation<Op> & { op: Op }): Promise<QueueAnswer<Op>> {
    const { calls, services } = this.#life
    return new Promise((resolve, reject) => {
      calls.add(reject)
      services
        .handle({ ...TARGET, ...operation } as QueueRequest)
        .then(resolve as (answer: unknown) => void, reject)
        .finally(() => calls.delete(reject))
    })
  }

  #ask<Op extends QueueOp>(operation: QueueOperation<Op> & { op: Op }): Promise<QueueAnswer<Op>> {
    return this.#clock.run(this.#send<Op>(operation), RESUME_MS)
  }

  /** Returns false if the disk is full. */
  #add(afterMs?: number, does?: Job['does']): boolean {
    const [id, tenant] = [`job ${this.#added++}`, `tenant ${below(this.#random, this.#tenants)}`]
    const nowMs = this.#clock.dateMs()
    const dueAt = afterMs === undefined ? undefined : nowMs + afterMs
    const headers = Buffer.from(pack({ [QUEUE_HEADER]: { tenant, dueAt } }, 'headers'))
    const record = { key: Buffer.from(id), headers, value: Buffer.from(`<${id}>`.padEnd(this.#inputBytes, '.')) }
    const origin = { producerId: 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: nowMs }
    const { region, length } = encodeBatch([record], origin)
    const { partition, watchers } = this.#life
    this.#counts.actions++
    try {
      partition.append(region.view(0, length), false)
    } catch (error) {
      if (systemErrorCode(error) !== 'DISK_FULL') throw error
      return false
    } finally {
      for (const wake of watchers) if (watchers.delete(wake)) wake()
    }
    if (afterMs !== WEEK_MS)
      this.#jobs.set(id, { id, tenant, readyMs: dueAt ?? nowMs, does, starts: 0, postponements: 0 })
    return true
  }

  /** No two jobs become ready at the same time, unless both were delayed. Stops when the disk is full. */
  async #addBacklog(count: number): Promise<void> {
    for (let left = count; left > 0; left--) {
      await this.#clock.pass(2)
      const does = !this.#usesLog ? undefined : left % 40 === 0 ? 'run on' : left % 3 === 0 ? undefined : 'add'
      if (!this.#add(this.#random() < 0.15 ? 1 + 2 * below(this.#random, 40) : undefined, does)) break
      // The service does not always run.
      if (this.#random() < 0.02) void this.#send({ op: 'counts' }).catch(() => {})
    }
    await this.#clock.pass(100)
  }

  /** A worker in another process. It runs each take's jobs at once. It postpones those that meet a full disk, and repeats a failed request, as `QueueWorker` does. */
  async #work(): Promise<void> {
    const worker = 1
    const pause = (): Promise<undefined> => this.#clock.sleep(1000).then(() => undefined)
    const beat = (): void => {
      if (!this.#isOver) void this.#send({ op: 'beat', worker, host: 'host', pid: 1 }).catch(pause).then(beat)
    }
    beat()
    const idle = { worker, ending: [], knowsSuspects: false, takesSuspect: false }
    const running: number[] = []
    for (let sequence = 1; !this.#isOver; sequence++) {
      // The long jobs have slots of their own.
      const take = { ...idle, sequence, running: [...running], parallel: this.#parallel + running.length }
      const outcomes: Outcome[] = []
      for (const [number, , , record, mark] of grantsOf(
        (await this.#send({ op: 'take', ...take }).catch(pause)) ?? null,
      )) {
        const job = this.#jobs.get(record?.[0] ?? '')
        if (job !== undefined && job.starts++ === 0) this.#started.push(job)
        if (job?.does === 'run on') running.push(number)
        else if (job?.does !== 'add' || this.#add()) outcomes.push([number, sequence, 'done', 0, this.#result, mark])
        else
          outcomes.push([
            number,
            sequence,
            'postpone',
            Math.min(1000 * 2 ** job.postponements++, POSTPONED_MS),
            null,
            mark,
          ])
      }
      while (outcomes.length > 0 && !this.#isOver)
        if ((await this.#send({ op: 'report', worker, outcomes, progress: [] }).catch(pause)) === null) break
    }
  }

  get #left(): Job[] {
    return [...this.#jobs.values()].filter(({ starts, postponements }) => starts === postponements)
  }

  async #requireProgress(when: string, resumeMs = RESUME_MS, jobs = this.#left.length): Promise<void> {
    const paceMs = Math.max((COMMITS_PER_ROUND * this.#commitMs) / this.#parallel, 1000 / this.#ratePerSecond)
    const untilMs = this.#clock.nowMs() + resumeMs + jobs * paceMs
    while (this.#left.length > 0 && this.#clock.nowMs() < untilMs) await this.#clock.pass(50)
    assert.equal(this.#left.length, 0, `${this.#left.length} of ${this.#jobs.size} jobs have not started ${when}`)
    await this.#clock.pass(2000)
  }

  async #requireAdds(when: string): Promise<void> {
    const untilMs = this.#clock.nowMs() + RESUME_MS
    while (!this.#add()) {
      assert(this.#clock.nowMs() < untilMs, `adds are still refused ${when}`)
      await this.#clock.pass(100)
    }
    await this.#requireProgress(when)
  }

  async #clear(state: JobState): Promise<void> {
    const { seen: before } = await this.#ask({ op: 'counts' })
    while ((await this.#ask({ op: 'clear', state, before })) > 0);
  }

  #maybeRestartSoon(): void {
    const ms = below(this.#random, 50 * this.#commitMs)
    if (this.#random() < 0.5) this.#clock.after(ms, () => this.#isOver || this.#restart())
  }

  async #fillDisk(): Promise<void> {
    const disk = this.#disk
    const isOwn = this.#fault.startsWith('the queue fills')
    if (isOwn) disk.freeBlocks = Math.max(256, (this.#inputBytes * (250 + below(this.#random, 250))) >> 10)
    await this.#addBacklog(isOwn ? 100_000 : 50 + below(this.#random, 250))
    if (!isOwn) disk.freeBlocks = 0
    let isFilling = this.#fault === 'another program keeps filling the disk'
    const fill = (): void => {
      if (!isFilling) return
      disk.freeBlocks = 0
      this.#clock.after(1 + below(this.#random, 200), fill)
    }
    fill()
    this.#maybeRestartSoon()
    void this.#work()
    if (isFilling) {
      await this.#clock.pass(FAULT_MS)
      await this.#ask({ op: 'counts' })
      assert(this.#started.length > 0, 'no job starts while another program fills the disk')
    } else if (this.#usesLog) {
      await this.#clock.pass(RESUME_MS + (this.#jobs.size * COMMITS_PER_ROUND * this.#commitMs) / this.#parallel)
      assert(
        this.#left.every(({ starts }) => starts > 0),
        'postponed or long jobs hold up others on the full disk',
      )
      await this.#clock.pass(FAULT_MS)
    } else await this.#requireProgress('on the full disk', this.#hasLargeResults ? FAULT_MS : RESUME_MS)
    assert(this.#replays <= 2, `the service has replayed its log ${this.#replays} times`)
    isFilling = false
    if (isOwn) await this.#clear('done')
    else disk.freeBlocks = Number.MAX_SAFE_INTEGER
    if (this.#usesLog)
      await this.#requireProgress('after space was freed', POSTPONED_MS + RESUME_MS, 2 * this.#left.length)
    await this.#requireAdds(isOwn ? 'after the done jobs were cleared' : 'after space was freed')
  }

  async #damage(): Promise<void> {
    const { files } = this.#disk
    await this.#addBacklog(150 + below(this.#random, 150))
    const segments = files.list(DIRECTORY).filter((name) => name.endsWith('.log'))
    const file = path.join(DIRECTORY, segments.sort()[1 + below(this.#random, segments.length - 3)])
    const intact = Buffer.from(readWholeFile(files, file, 2 ** 20))
    const inFile = [...this.#jobs.keys()].filter((id) => intact.includes(`<${id}>`))
    const hit = this.#fault === 'a missing segment' ? inFile : [inFile[below(this.#random, inFile.length)]]
    const names = [file, file.replace(/log$/, 'index')]
    const flip = (): void => {
      const at = intact.indexOf(`<${hit[0]}>`)
      const handle = files.open(file, 'write')
      handle.write(Buffer.from([readWholeFile(files, file, 2 ** 20)[at] ^ 1]), 0, 1, at)
      handle.sync()
    }
    const move = (from: string, to: string): void => {
      for (const name of names) files.rename(name + from, name + to)
    }
    this.#restart(this.#fault === 'a missing segment' ? () => move('', '.aside') : flip)
    void this.#work()
    await this.#clock.pass(FAULT_MS)
    assert.match(this.#reports.join(), /SEGMENT_CORRUPT/, 'the queue waits without saying why')
    if (this.#random() < 0.5) {
      this.#say('the file is restored')
      this.#restart(this.#fault === 'a missing segment' ? () => move('.aside', '') : flip)
    } else {
      this.#say('the loss is accepted')
      for (const id of hit) this.#jobs.delete(id)
      const place = { topic: TARGET.topic, partition: 0, directory: DIRECTORY }
      this.#restart(() => repairPartition(this.#disk, place, verifyPartition(this.#disk, place), 'skip', 0))
    }
    await this.#requireProgress('after the remedy')
    await this.#requireAdds('after the remedy')
  }

  async #drain(): Promise<void> {
    const isSlow = this.#fault === 'slow commits'
    if (isSlow) this.#ratePerSecond = [50, 200][below(this.#random, 2)]
    await this.#ask({ op: 'configure', settings: { ratePerSecond: this.#ratePerSecond } })
    await this.#addBacklog(isSlow ? 3 * this.#ratePerSecond : 100 + below(this.#random, 200))
    void this.#work()
    // Without a fault to recover from, only the first round may take longer.
    if (isSlow) return this.#requireProgress('at their rate', 500)
    for (let restarts = 1 + below(this.#random, 4); restarts > 0; restarts--) {
      this.#restart()
      await this.#clock.pass(1000 + below(this.#random, 10 * this.#commitMs))
    }
    await this.#requireProgress('after the restarts')
  }

  async tell(): Promise<void> {
    const fault = this.#fault
    this.#counts.faults.set(fault, (this.#counts.faults.get(fault) ?? 0) + 1)
    this.#say(`${fault}; commits of ${this.#commitMs} ms, ${this.#parallel} slots, inputs of ${this.#inputBytes} bytes`)
    this.#add(WEEK_MS)
    try {
      await (fault.includes('disk') ? this.#fillDisk() : fault.startsWith('a ') ? this.#damage() : this.#drain())
      assert.equal((await this.#ask({ op: 'get', id: 'job 0' }))?.state, 'delayed', "next week's job is gone")
    } finally {
      this.#isOver = true
      this.#life.isOver = true
    }
    const lastReadyMs = new Map<string, number>()
    for (const { id, tenant, readyMs, starts, postponements } of this.#started) {
      assert.equal(starts, 1 + postponements, `${id} has started ${starts} times`)
      assert(readyMs >= (lastReadyMs.get(tenant) ?? 0), `${id} has started after a job that was ready later`)
      lastReadyMs.set(tenant, readyMs)
    }
  }
}
