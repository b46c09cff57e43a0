// One story of jobs that are replaced, removed, cancelled, cleared, retried and skipped, and of their hooks. It checks what users can see, and
// reads the entries only to learn what is durable.

import assert from 'node:assert/strict'
import {
  type Grant,
  JOB_STATES,
  type Notice,
  ON_DONE,
  ON_FAILED,
  type Outcome,
  type QueueAnswer,
  type QueueOp,
  type QueueOperation,
  type SentJob,
  type TakeRequest,
} from '#actors/log/queue/protocol/messages.js'
import { DONE, FAILED, HIDDEN } from '#actors/log/queue/service/job-table.js'
import { QueueReader } from '#actors/log/queue/service/queue-reader.js'
import type { TortureCounts, Trace } from '../../../core/test/simulation/run-seeds.js'
import { below, type Random, randomOf } from '../../../core/test/support/random.js'
import type { Batch } from './memory-log.js'
import { grantsOf, never, outage, ServiceWorld, TARGET, textOf } from './service-world.js'

const STEPS = 150
const IDS = ['a', 'b', 'c', 'd', 'e', 'f']
const HOOKS = ON_DONE | ON_FAILED
/** Longer than a notice waits for its confirmation. */
const SETTLE_MS = 130_000
/** A reserve with no room for an entry, none for a start, and little. */
const ROOMS = [0, 30_000, 60_000, 200_000]

interface Worker {
  readonly id: number
  readonly hooks: number
  /** The jobs whose outcomes are not acknowledged, and whether their handlers still run. */
  readonly runs: Map<number, { id: string; isRunning: boolean }>
  isOver: boolean
}

interface Addition {
  readonly id: string
  readonly replace: boolean
  /** Null while that is not known. */
  isNew: boolean | null
  hasStarted?: boolean
  isExcused?: boolean
}

const nameOf = (id: string): string => id.split('@')[0]

export class RevisionStory {
  readonly #world: ServiceWorld
  readonly #random: Random
  readonly #counts: TortureCounts
  readonly #trace: Trace | undefined
  readonly #workers: Worker[] = []
  #reader: QueueReader
  /** By the text of an outcome, which is unique: the job, its entry, and how often a hook has been called. */
  readonly #stored = new Map<string, { job: number; offset: number; isDone: boolean; calls: number }>()
  /** By id or schedule: the highest number that has started. */
  readonly #started = new Map<string, number>()
  /** By offset, except for occurrences. A record `isExcused` if a request may have ended its job. */
  readonly #added = new Map<number, Addition>()
  /** After a retry, a notice that a fault has lost is not delivered again. */
  readonly #retried = new Set<number>()
  readonly #finished = new Set<number>()
  readonly #retries: boolean
  /** What else may go wrong. */
  readonly #extra: 'full disk' | 'lost end' | undefined
  /** The log does not lose what is below this offset. */
  #setUpEnd = 0
  #losses = 0
  #faults: number
  #hadFaults: boolean
  #serial = 0
  #failure: unknown

  constructor(seed: number, counts: TortureCounts, trace?: Trace) {
    const random = randomOf(-seed)
    const sooner = (amount: number): number => amount / 100_000
    const world = new ServiceWorld({ sooner, isGone: (worker) => this.#workers[worker].isOver }, seed)
    this.#world = world
    this.#random = random
    this.#counts = counts
    this.#trace = trace
    this.#reader = new QueueReader(world.log)
    this.#faults = [0, 0.01, 0.04][below(random, 3)]
    this.#hadFaults = this.#faults > 0
    this.#retries = random() < 0.4
    this.#extra = ([undefined, undefined, 'full disk', 'lost end'] as const)[below(random, 4)]
    world.delayMs = (call) => (call === 'append' ? 20 : 1) * random() ** 3
    world.faultOf = (call) =>
      call === 'append' && random() < this.#faults ? (random() < 0.5 ? 'crash' : 'late') : undefined
    world.onStored = (batch) => this.#onStored(batch)
  }

  #count(what: string): void {
    this.#trace?.(`${this.#world.clock.nowMs().toFixed(1)} ms: ${what}`)
    this.#counts.faults.set(what, (this.#counts.faults.get(what) ?? 0) + 1)
  }

  readonly #fail = (error: unknown): void => {
    this.#trace?.(`VIOLATION: ${error}`)
    this.#failure ??= error
  }

  async #pass(ms: number): Promise<void> {
    await this.#world.clock.pass(ms)
    const [error = this.#failure] = this.#world.failures
    if (error !== undefined) throw error
  }

  #onStored({ offset, entry, jobs }: Batch): void {
    this.#trace?.(`  ${offset}: ${JSON.stringify(entry ? { ...entry, part: entry.part !== null } : jobs)}`)
    if (entry === undefined) return
    if (entry.part) this.#count('(checkpoint)')
    if (entry.duplicates.length > 0) this.#count('(skipped)')
    for (const [job, state, , notice, , lease, note, copy] of entry.rows) {
      if (copy) this.#count('(copy)')
      if (lease?.[6]) this.#count('(superseded)')
      if (state < DONE && this.#finished.delete(job)) this.#count('(retried)')
      if (state !== DONE && state !== FAILED) continue
      if (notice & HIDDEN) this.#count('(hidden)')
      this.#finished.add(job)
      const text = note && (Array.isArray(note) ? note[0] : textOf(note))
      if (text && !this.#stored.has(text)) this.#stored.set(text, { job, offset, isDone: state === DONE, calls: 0 })
    }
  }

  /** Repeats the request until it is answered. The network may lose or repeat it, or lose the answer. */
  async #insist<Op extends QueueOp>(
    request: QueueOperation<Op> & { op: Op },
    worker?: Worker,
  ): Promise<QueueAnswer<Op>> {
    for (;;) {
      const answer = await this.#send<Op>(request, worker).catch((error) => {
        if (error.code === 'DISK_FULL') this.#count('(refused)')
        else if (error.code !== 'ASK_TIMEOUT') this.#fail(error)
        return this.#world.clock.sleep(error.code === 'DISK_FULL' ? 500 : 20).then(() => 'failed' as const)
      })
      if (answer !== 'failed') return answer
    }
  }

  async #send<Op extends QueueOp>(request: QueueOperation<Op> & { op: Op }, worker?: Worker): Promise<QueueAnswer<Op>> {
    const [world, random] = [this.#world, this.#random]
    await world.clock.sleep(random())
    if (worker?.isOver) return never
    if (random() < this.#faults) throw outage()
    const deliver = (): Promise<QueueAnswer<Op>> =>
      world.send<Op>(request, worker?.id ?? -1).finally(() => this.#excuse(request as QueueOperation))
    if (random() < this.#faults) world.clock.after(500 * random(), () => worker?.isOver || deliver().catch(() => {}))
    const answer = await deliver()
    await world.clock.sleep(random())
    if (random() < this.#faults) throw outage()
    return worker?.isOver ? never : answer
  }

  /** Call when a request has ended. A `cancel` names no job, so a late repeat also ends a replacement. */
  #excuse(request: QueueOperation): void {
    if (request.op !== 'remove' && request.op !== 'cancel' && request.op !== 'clear') return
    for (const [job, added] of this.#added)
      if (request.op === 'clear') added.isExcused ||= request.state === 'delayed' && job < request.before
      else added.isExcused ||= added.id === request.id && (request.op === 'cancel' || job === request.job)
  }

  #startWorker(hooks: number): void {
    const worker: Worker = { id: this.#workers.length, hooks, runs: new Map(), isOver: false }
    this.#workers.push(worker)
    const beat = async (): Promise<void> => {
      for (;;) await this.#insist({ op: 'beat', worker: worker.id, host: 'host', pid: 1 }, worker)
    }
    void Promise.all([beat(), this.#takeJobs(worker)]).catch(this.#fail)
  }

  async #takeJobs(worker: Worker): Promise<void> {
    const { id, hooks, runs } = worker
    for (let sequence = 1, knowsSuspects = false; ; sequence++) {
      const state: Omit<TakeRequest, 'worker' | 'sequence'> = {
        parallel: 3,
        running: [],
        ending: [...runs.keys()],
        knowsSuspects,
        takesSuspect: knowsSuspects,
      }
      const take = { op: 'take' as const, worker: id, sequence, ...state, knowsBlocks: true, hooks }
      const reply = await this.#send<'take'>(take, worker).catch(() => this.#world.clock.sleep(20))
      if (!reply) continue
      knowsSuspects = reply.hasSuspects
      for (const grant of grantsOf(reply)) this.#run(worker, grant, sequence).catch(this.#fail)
      for (const { job, timeMs, note, record } of reply.notices ?? []) {
        this.#count('(delivered)')
        const text = Array.isArray(note) ? note[0] : textOf(note)
        assert(text.startsWith(`${textOf(record![3])} `), `the notice of job ${job} has another job's outcome`)
        this.#callHook(worker, text, [job, timeMs]).catch(this.#fail)
      }
      // Meanwhile, jobs expire before their notices can be delivered.
      if (this.#random() < 0.1) await this.#world.clock.sleep(1000 * this.#random())
    }
  }

  async #run(worker: Worker, [job, , , record, mark]: Grant, sequence: number): Promise<void> {
    const random = this.#random
    const [id, name] = [record![0], nameOf(record![0])]
    this.#counts.actions++
    // A retry revives an earlier occurrence on purpose.
    if (id === name || !this.#retries) {
      for (const { runs } of this.#living)
        for (const [other, run] of runs)
          assert(nameOf(run.id) !== name || !run.isRunning, `job ${job} starts beside job ${other}`)
      assert(job >= (this.#started.get(name) ?? 0), `job ${job} starts after its replacement`)
    }
    this.#started.set(name, job)
    if (id === name) this.#added.get(job)!.hasStarted = true
    const run = { id, isRunning: true }
    worker.runs.set(job, run)
    await this.#world.clock.sleep(600 * random() ** 3)
    run.isRunning = false
    const text = `${textOf(record![3])} outcome ${this.#serial++}`
    const kind = (['done', 'done', 'failed', 'failed', 'retry', 'release'] as const)[below(random, 6)]
    const note = kind === 'done' ? Buffer.from(text) : kind === 'release' ? null : ([text, null] as [string, null])
    const outcomes: Outcome[] = [[job, sequence, kind, below(random, 100), note, mark]]
    const own = await this.#insist(
      { op: 'report', worker: worker.id, outcomes, progress: [], hooks: worker.hooks },
      worker,
    )
    if (worker.runs.get(job) === run) worker.runs.delete(job)
    if (own?.length) await this.#callHook(worker, text, [own[0][0], own[0][1]])
  }

  async #callHook(worker: Worker, text: string, notice: Notice): Promise<void> {
    const stored = this.#stored.get(text)
    assert(stored?.job === notice[0], `a hook hears of '${text}', which is not stored`)
    await this.#world.clock.sleep(800 * this.#random() ** 4)
    if (worker.isOver) return
    stored.calls++
    await this.#insist({ op: 'report', worker: worker.id, outcomes: [], progress: [], heard: [notice] }, worker)
  }

  get #living(): Worker[] {
    return this.#workers.filter(({ isOver }) => !isOver)
  }

  #kill(worker: Worker): void {
    worker.isOver = true
    this.#world.services.endProcess(worker.id)
  }

  async #add(id: string, input: string, replace: boolean): Promise<void> {
    const [world, random, losses] = [this.#world, this.#random, this.#losses]
    const dueAt = random() < 0.2 ? world.clock.dateMs() + below(random, 3000) : undefined
    const job = world.add({ id, input, replace, dueAt, priority: below(random, 2) })
    const added: Addition = { id, replace, isNew: replace || null }
    this.#added.set(job, added)
    const [isNew] = await this.#insist({ op: 'areNew', offsets: [job] })
    assert(!replace || isNew !== false || losses < this.#losses, `replacement ${job} is called a duplicate`)
    if (!replace && losses === this.#losses) added.isNew = isNew
  }

  async #remove(id: string): Promise<void> {
    const losses = this.#losses
    const job = await this.#insist({ op: 'find', id })
    if (job < 0) return
    await this.#insist({ op: 'remove', id, job })
    const left = await this.#insist({ op: 'get', id })
    assert(left?.job !== job || losses < this.#losses, `job ${job} is still there`)
  }

  async #cancel(id: string): Promise<void> {
    const losses = this.#losses
    const before = await this.#insist({ op: 'get', id })
    if (!(await this.#insist({ op: 'cancel', id }))) return
    this.#count('(cancelled)')
    const after = await this.#insist({ op: 'get', id })
    if (after !== null && after.job === before?.job && losses === this.#losses)
      assert(after.state === 'cancelled' || after.isCancelling, `job ${after.job} is not cancelled`)
  }

  /** Fills the disk, or frees it. */
  #fill(): void {
    const world = this.#world
    world.roomBytes = world.roomBytes === undefined ? ROOMS[below(this.#random, ROOMS.length)] : undefined
    this.#count('full disk')
  }

  /** The power fails, so the workers end too. */
  #loseEnd(): void {
    const world = this.#world
    const end = Math.max(world.syncedEnd, this.#setUpEnd, world.log.end() - below(this.#random, 20))
    const living = this.#living
    for (const worker of living) worker.isOver = true
    world.loseEnd(end)
    this.#count('lost end')
    this.#losses++
    this.#hadFaults = true
    this.#reader = new QueueReader(world.log)
    this.#started.clear()
    for (const [text, { offset }] of this.#stored) if (offset >= end) this.#stored.delete(text)
    // The next service decides again about the records that no entry covers.
    const { seen } = world.log.entries.at(-1)!.entry!
    for (const [job, added] of this.#added)
      if (job >= end) this.#added.delete(job)
      else if (job >= seen && !added.replace) added.isNew = null
    for (const { hooks } of living) this.#startWorker(hooks)
  }

  #checkAdded(): void {
    const replaced = new Set<string>()
    for (const [job, { id, replace, isNew, hasStarted, isExcused }] of [...this.#added].reverse()) {
      assert(isNew !== false || !hasStarted, `duplicate ${job} has run`)
      assert(!isNew || hasStarted || isExcused || replaced.has(id), `job ${job} has never run`)
      if (replace) replaced.add(id)
    }
  }

  async #act(): Promise<void> {
    const [world, random] = [this.#world, this.#random]
    const [id, dice] = [IDS[below(random, IDS.length)], random()]
    const input = `input ${this.#serial++}`.padEnd(400 * random() ** 3, '.')
    if (this.#extra !== undefined && random() < 0.03) return this.#extra === 'lost end' ? this.#loseEnd() : this.#fill()
    if (dice < 0.55) await this.#add(id, input, dice < 0.4)
    else if (dice < 0.72) world.add({ id: `tick@${this.#serial}`, input, overlap: 'skip', occurs: true })
    else if (dice < 0.8) await this.#remove(id)
    else if (dice < 0.83) await this.#cancel(id)
    else if (dice < 0.85) {
      const state = (['done', 'failed', 'failed', 'cancelled', 'delayed'] as const)[below(random, 5)]
      if (await this.#insist({ op: 'clear', state, before: (await this.#insist({ op: 'counts' })).seen }))
        this.#count('(cleared)')
    } else if (dice < 0.9 && this.#retries) {
      const { seen: before, nowMs } = await this.#insist({ op: 'status' })
      const countedMs = nowMs!
      for (const { job } of this.#stored.values()) if (job < before) this.#retried.add(job)
      while ((await this.#insist({ op: 'retryAll', before, countedMs, limit: 100, after: null })) === 'again')
        this.#count('(held retry)')
    } else if (dice < 0.95) await this.#reader.handle({ ...TARGET, op: 'counts' }, world.clock.dateMs())
    else if (this.#faults > 0 && random() < 0.5) world.crash()
    else if (this.#faults > 0) {
      const worker = this.#living[below(random, this.#living.length)]
      this.#kill(worker)
      this.#startWorker(worker.hooks)
    }
  }

  async #listed(ask: (request: QueueOperation<'list'>) => Promise<unknown>): Promise<unknown[]> {
    const jobs: SentJob[] = []
    for (const state of JOB_STATES)
      jobs.push(...((await ask({ op: 'list', state, limit: 1000, after: null })) as SentJob[]))
    return jobs.map(({ job, state, attempts, timeMs, durationMs }) => [job, state, attempts, timeMs, durationMs])
  }

  async tell(): Promise<void> {
    const [world, random] = [this.#world, this.#random]
    const { clock } = world
    const settled = <Op extends QueueOp>(request: QueueOperation<Op> & { op: Op }): Promise<QueueAnswer<Op>> =>
      clock.run(this.#insist<Op>(request))
    const keepMs = [0, 200, 600_000][below(random, 3)]
    await settled({ op: 'configure', settings: { keepMs, keepFailedMs: keepMs, keepFailedMax: below(random, 20) } })
    this.#startWorker(HOOKS)
    while (world.log.entries.at(-1)!.entry!.hooks !== HOOKS) await this.#pass(100)
    for (let others = below(random, 3); others > 0; others--) this.#startWorker(below(random, HOOKS + 1))
    this.#setUpEnd = world.log.end()
    for (let step = 0; step < STEPS; step++) {
      this.#act().catch(this.#fail)
      await this.#pass(300 * random() ** 3)
    }
    this.#faults = 0
    world.roomBytes = undefined
    await this.#pass(SETTLE_MS)
    assert.deepEqual((await settled({ op: 'counts' })).counts.slice(0, 3), [0, 0, 0], 'all jobs finish')
    this.#checkAdded()
    for (const [text, { job, isDone, calls }] of this.#stored) {
      const mayBeUnheard =
        this.#extra === 'full disk' ? isDone || this.#retried.has(job) : this.#hadFaults && this.#retried.has(job)
      assert(calls > 0 || mayBeUnheard, `no hook has heard of '${text}'`)
      assert(calls <= 1 || this.#hadFaults, `${calls} hooks have heard of '${text}'`)
    }
    const last = world.add({ id: `tick@${++this.#serial}`, overlap: 'skip', occurs: true })
    await this.#pass(20_000)
    assert.equal(this.#started.get('tick'), last, 'the schedule goes on')
    const served = await this.#listed(settled as never)
    for (const reader of [this.#reader, new QueueReader(world.log)])
      assert.deepEqual(
        await this.#listed((request) => reader.handle({ ...TARGET, ...request }, clock.dateMs())),
        served,
      )
    for (const worker of this.#living) this.#kill(worker)
    await settled({ op: 'configure', settings: { keepMs: 0, keepFailedMs: 0 } })
    await this.#pass(SETTLE_MS)
    const { jobs, hooks } = world.log.entries.at(-1)!.entry!
    assert.deepEqual([jobs, hooks, clock.pending], [0, undefined, 0], 'nothing is kept, and no timer is left')
    this.#counts.recoveries += world.opens
  }
}
