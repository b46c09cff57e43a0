// One story of a queue's service: clients and workers run through faults, and the model checks each entry and each answer.

import assert from 'node:assert/strict'
import { systemErrorCode } from '@walrus-log/core'
import { LoneAdds } from '#actors/log/queue/lone-adds.js'
import {
  JOB_STATES,
  LONG_BLOCK_MS,
  type QueueAnswer,
  type QueueOp,
  type QueueOperation,
  type QueueSettings,
  type SentCounts,
  type SentJob,
  type SentStatus,
  SUSPECT_CRASHES,
  type TakeReply,
  TIMED_OUT,
} from '#actors/log/queue/protocol/messages.js'
import { DONE } from '#actors/log/queue/service/job-table.js'
import { QueueReader } from '#actors/log/queue/service/queue-reader.js'
import type { TortureCounts, Trace } from '../../../core/test/simulation/run-seeds.js'
import { below, type Random, randomOf } from '../../../core/test/support/random.js'
import type { Added, Batch } from './memory-log.js'
import { isFinished, leaseOf, noteText, Requests, ServiceModel } from './service-model.js'
import { type Run, type Stage, StoryWorker } from './service-workers.js'
import { grantsOf, outage, ServiceWorld, SLACK_BYTES, TARGET, TICK_MS, textOf } from './service-world.js'

/** After `damage`, the model no longer knows the queue, and fewer rules are checked. */
export type Mode = 'intact' | 'lost end' | 'damage'

const STEPS = 120
const NO_LIMIT = Number.POSITIVE_INFINITY
/** Longer than any freeze, delay or jump of the clock. */
const SETTLE_MS_MAX = 180_000
/** A repeated request arrives at most this much later. */
const REPEAT_MS_MAX = 2000

const oneOf = <Item>(random: Random, items: readonly Item[]): Item => items[below(random, items.length)]

export class ServiceStory implements Stage {
  readonly world: ServiceWorld
  readonly width: number
  readonly #random: Random
  readonly #mode: Mode
  readonly #counts: TortureCounts
  readonly #trace: Trace | undefined
  readonly #requests = new Requests()
  #model = new ServiceModel(this.#requests)
  #reader: QueueReader
  readonly #workers: StoryWorker[] = []
  /** Whether the host learns of a process's death, as a shared log does. */
  readonly #seesDeaths: boolean
  readonly #jobsMax: number | undefined
  /** By offset: what clients were told. */
  readonly #verdicts = new Map<number, boolean>()
  /** By input: the last run. */
  readonly #runs = new Map<string, Run>()
  readonly #ids: string[] = []
  /** By the number in a job's input: how many more workers it kills. */
  readonly #crashesLeft = new Map<number, number>()
  /** The numbers of the jobs that block their thread when they next start. */
  readonly #blocking = new Set<number>()
  /** The probability of a fault in each message, and in each call of the log. */
  #messageFaults: number
  #logFaults: number
  #inputs = 0
  #losses = 0
  #opens = 0
  #isDamaged = false
  #isFinishing = false
  #failure: unknown

  constructor(seed: number, mode: Mode, counts: TortureCounts, trace?: Trace) {
    const random = randomOf(-seed)
    this.#random = random
    // Entries are paced only while the workers have slots to spare.
    this.width = seed % 3 === 0 ? 10 : 1
    this.#mode = mode
    this.#counts = counts
    this.#trace = trace
    this.#seesDeaths = random() < 0.5
    this.#jobsMax = random() < 0.25 ? 25 + below(random, 20) : undefined
    this.#messageFaults = oneOf(random, [0, 0.02, 0.1])
    this.#logFaults = oneOf(random, [0, 0.003, 0.02])
    const divisor = oneOf(random, [1000, 100_000, 100_000])
    const isGone = (worker: number): boolean => this.#seesDeaths && this.#workers[worker].isOver
    const pollMs = this.#seesDeaths ? undefined : 20_000
    const world = new ServiceWorld(
      { sooner: (amount) => amount / divisor, jobsMax: this.#jobsMax, pollMs, isGone, isPaced: true },
      seed,
    )
    const [slowMs, readBytes] = [oneOf(random, [2, 30]), oneOf(random, [1, 1000, NO_LIMIT])]
    this.world = world
    this.#reader = this.#newReader()
    world.readBytes = (bytesMax) => Math.min(bytesMax, readBytes)
    world.delayMs = (call) => (random() < (call === 'end' || call === 'read' ? 0.9 : 0) ? 0 : slowMs * random() ** 3)
    world.faultOf = (call) => {
      if (random() >= this.#logFaults / (call === 'read' || call === 'end' ? 20 : 0.5)) return undefined
      const fault = oneOf(random, ['fail', 'late', 'crash', 'crash'] as const)
      this.#count(`${call}: ${fault}`)
      return fault
    }
    world.onStored = (batch) => this.#check(() => this.#onStored(batch))
    world.onTrim = (before) => this.#check(() => this.#onTrim(before))
  }

  #newReader(): QueueReader {
    return new QueueReader(this.world.log)
  }

  #say(line: string): void {
    this.#trace?.(`${this.world.clock.nowMs().toFixed(1)} ms: ${line}`)
  }

  #count(what: string): void {
    this.#say(what)
    this.#counts.faults.set(what, (this.#counts.faults.get(what) ?? 0) + 1)
  }

  /** Runs a rule from inside the service or a worker, which would otherwise take the violation for an error of its own. */
  #check(rule: () => void): void {
    try {
      rule()
    } catch (error) {
      this.#fail(error)
    }
  }

  readonly #fail = (error: unknown): void => {
    if (this.#failure === undefined) this.#say(`VIOLATION: ${error}`)
    this.#failure ??= error
  }

  async #pass(ms: number): Promise<void> {
    await this.world.clock.pass(ms)
    for (const error of this.world.failures.splice(0))
      if (!this.#isDamaged || systemErrorCode(error) !== 'SEGMENT_CORRUPT') this.#fail(error)
    if (this.#failure !== undefined) throw this.#failure
  }

  #onStored(batch: Batch): void {
    const { offset, entry, jobs } = batch
    if (this.#trace) this.#say(`  ${offset}: ${shown(entry ? { ...entry, part: entry.part !== null } : jobs)}`)
    if (this.#isDamaged) return
    if (this.#opens !== this.world.opens) this.#model.forgetTurns()
    this.#opens = this.world.opens
    const offered = this.#model.pending[0]?.number
    this.#model.follow(batch)
    if (entry?.rows.some(([job, state]) => job === offered && state === DONE)) this.#count('(held start)')
    if (entry?.part) this.#count('(checkpoint)')
    if (entry?.rows.some((row) => row[7] !== undefined)) this.#count('(copy)')
  }

  #onTrim(before: number): void {
    this.#count('(trim)')
    assert(before <= this.world.syncedEnd, 'a trim does not wait for a sync')
    if (!this.#isDamaged)
      for (const { number, recordAt } of this.#model.jobs.values())
        assert(recordAt >= before, `a trim passes job ${number}`)
  }

  /** The network. It loses, repeats and reorders requests and replies. */
  async send(request: QueueOperation, process: number): Promise<unknown> {
    const { clock } = this.world
    const random = this.#random
    const isFaulty = (what: string): boolean => {
      const isSo = random() < this.#messageFaults / 3
      if (isSo) this.#count(what)
      return isSo
    }
    const travel = (): Promise<void> => clock.sleep((random() < this.#messageFaults ? 150 : 1) * random())
    const deliver = this.#delivery(request, process)
    await travel()
    if (isFaulty('lost request')) throw outage()
    if (isFaulty('repeated request')) clock.after(REPEAT_MS_MAX * random() ** 4, () => deliver().catch(() => {}))
    // A client repeats a request for a new owner, or leaves that to its caller.
    const answer = await deliver().catch((error) => (random() < 0.5 ? travel().then(deliver) : Promise.reject(error)))
    await travel()
    if (isFaulty('lost reply')) throw outage()
    return answer
  }

  #delivery(request: QueueOperation, process: number): () => Promise<unknown> {
    const [end, losses] = [this.world.log.end(), this.#losses]
    this.#requests.note(request)
    return async () => {
      if (this.#trace) this.#say(`  > ${shown(request)}`)
      const answer = await this.world.send(request as never, process)
      if (this.#trace)
        this.#say(
          `  < ${shown(request)}: ${shown(answer)} ${request.op === 'take' ? grantsOf(answer as never).map(([job]) => job) : ''}`,
        )
      if (this.#isDamaged) this.#check(() => this.#checkDespiteDamage(request, answer))
      else if (losses === this.#losses || request.op === 'take')
        this.#check(() => this.#checkAnswer(request, answer, end))
      return answer
    }
  }

  /** `end` is the end of the log when the request was made. */
  #checkAnswer(request: QueueOperation, answer: unknown, end: number): void {
    const model = this.#model
    const isComplete = this.#jobsMax === undefined
    model.dateMsMax = Math.max(model.dateMsMax, this.world.clock.dateMs())
    if (request.op === 'take')
      for (const [number, tries, , record] of grantsOf(answer as TakeReply | null)) {
        const job = model.checkGrant(number, leaseOf(request.worker, request.sequence))
        if (job.state !== 'running') this.#count('(offer)')
        assert.deepEqual([record && textOf(record[3]), tries], [job.added.input, job.tries])
      }
    if (request.op === 'get' || (request.op === 'result' && answer !== 'again' && answer !== null))
      model.checkFound(request.id, answer as SentJob | null, end)
    if (request.op === 'list') for (const sent of answer as SentJob[]) model.checkJob(sent)
    if (request.op === 'counts' || request.op === 'status') model.checkCounts(answer as SentCounts)
    if (request.op === 'status' && (answer as SentStatus).isFull) this.#count('(full index)')
    if (request.op === 'counts' && isComplete) assert((answer as SentCounts).seen >= end, 'counts lack an added job')
    if (request.op === 'report')
      for (const [job, sequence] of request.outcomes)
        assert(
          model.jobs.get(job)?.lease !== leaseOf(request.worker, sequence) ||
            this.#messageFaults > 0 ||
            this.#losses > 0,
          `the outcome of job ${job} is not durable`,
        )
    if (request.op !== 'areNew') return
    for (const [index, offset] of request.offsets.entries()) {
      const isNew = (answer as (boolean | null)[])[index]
      if (isNew !== null) this.#noteVerdict(offset, isNew)
    }
  }

  #noteVerdict(offset: number, isNew: boolean): void {
    assert.equal(isNew, this.#verdicts.get(offset) ?? isNew, `the verdict on record ${offset} has changed`)
    this.#verdicts.set(offset, isNew)
  }

  /** A result is the job's own, or is known to be damaged. */
  #checkDespiteDamage({ op }: QueueOperation, answer: unknown): void {
    const jobs = (op === 'list' ? answer : op === 'get' && answer !== null ? [answer] : []) as SentJob[]
    for (const { job, state, record, note, isNoteLost } of jobs)
      if (state === 'done' && record !== null && !isNoteLost)
        assert(noteText(note)?.startsWith(`${textOf(record[3])} `), `job ${job} has the result ${noteText(note)}`)
  }

  onStart(run: Run): void {
    const record = run.grant[3]
    if (record === null) return
    const last = this.#runs.get(textOf(record[3]))
    this.#runs.set(textOf(record[3]), run)
    this.#counts.actions++
    if (run.grant[2] === SUSPECT_CRASHES) this.#count('(suspect)')
    const number = Number.parseInt(textOf(record[3]).slice(1), 10)
    if (run.grant[2] >= TIMED_OUT) this.#count('(timed out)')
    if (this.#blocking.delete(number)) this.#block(run.worker)
    const crashesLeft = this.#crashesLeft.get(number) ?? 0
    if (crashesLeft > 0) {
      this.#crashesLeft.set(number, crashesLeft - 1)
      this.#kill(run.worker)
    }
    const isHealthy = last !== undefined && !last.worker.isOver && !this.#mayBeLost(last) && !last.hasOutcome
    if (isHealthy && !run.mayBeLost && !this.#isDamaged)
      this.#fail(new Error(`job ${run.grant[0]} runs in two healthy workers`))
  }

  #mayBeLost({ mayBeLost, worker, grant: [, , , record] }: Run): boolean {
    return mayBeLost || (worker.blockedUntilMs > 0 && record !== null && this.#requests.cancelled.has(record[0]))
  }

  onLost(run: Run): void {
    this.#count('(lost job)')
    if (!this.#mayBeLost(run) && !this.#isDamaged)
      this.#fail(new Error(`the healthy worker ${run.worker.id} has lost job ${run.grant[0]}`))
  }

  /** Resolves to undefined after an error that a fault explains. */
  #ask<Op extends QueueOp>(request: QueueOperation<Op> & { op: Op }): Promise<QueueAnswer<Op> | undefined> {
    return (this.send(request as QueueOperation, -1) as Promise<QueueAnswer<Op>>).catch((error) => {
      const code = systemErrorCode(error)
      if (code !== 'ASK_TIMEOUT' && (code !== 'RESOURCE_EXHAUSTED' || this.#jobsMax === undefined)) this.#fail(error)
      return undefined
    })
  }

  get #living(): StoryWorker[] {
    return this.#workers.filter(({ isOver }) => !isOver)
  }

  #startWorkers(count: number): void {
    while (this.#living.length < count) this.#workers.push(new StoryWorker(this, this.#workers.length))
  }

  #add(): void {
    const { world } = this
    const random = this.#random
    const jobs = Array.from({ length: random() < 0.8 ? 1 : 1 + below(random, 12) }, (): Added => {
      const input = `#${this.#inputs++}`.padEnd(300 * random() ** 6, '.')
      const id = random() < 0.3 ? this.#someId() : `id ${this.#inputs}`
      const job: Added = { id, input, isRedriven: random() < 0.2 }
      if (random() < 0.7) job.tenant = oneOf(random, ['a', 'a', 'b', 'c'])
      if (random() < 0.3) job.priority = oneOf(random, [-1, 1])
      if (random() < 0.15) job.dueAt = world.clock.dateMs() + below(random, 10_000) - 2500
      this.#ids.push(id)
      return job
    })
    const first = world.add(...jobs)
    const request = { op: 'areNew' as const, offsets: jobs.map((_, index) => first + index) }
    if (random() < 0.8) void this.#ask(request)
    if (random() < 0.3)
      world.clock.after(
        3000 * random(),
        this.#unlessLost(() => this.#ask(request)),
      )
    if (random() < 0.2)
      void this.#ask({ op: oneOf(random, ['get', 'result'] as const), id: jobs[0].id, caller: 1 } as never)
  }

  /** One caller adds job after job, and asks about each id while its record is being synced. */
  async #addAlone(): Promise<void> {
    const [{ world }, random, losses, lone] = [this, this.#random, this.#losses, new LoneAdds()]
    for (let left = below(random, 30); left > 0; left--) {
      const input = `#${this.#inputs++}`
      const id = random() < 0.3 ? this.#someId() : `id ${this.#inputs}`
      let freeAt = -1
      world.send({ op: 'freeAt', id }).then(
        (offset) => {
          freeAt = offset
        },
        () => {},
      )
      await world.clock.sleep(random())
      if (losses < this.#losses) return
      this.#ids.push(id)
      const offset = world.add({ id, input })
      if (lone.note(id, offset, freeAt)) {
        this.#count('(early answer)')
        if (!this.#isDamaged) this.#noteVerdict(offset, true)
      } else if (random() < 0.5) await this.#ask({ op: 'areNew', offsets: [offset] })
    }
  }

  /** One caller adds a job as soon as it has the last one's result. */
  async #awaitEach(): Promise<void> {
    const [{ world }, losses] = [this, this.#losses]
    for (let left = below(this.#random, 12); left > 0 && losses === this.#losses && !this.#isFinishing; left--) {
      const [input, id] = [`#${this.#inputs++}`, `id ${this.#inputs}`]
      this.#ids.push(id)
      world.add({ id, input })
      await this.#ask({ op: 'result', id, caller: 1 })
    }
  }

  #unlessLost(action: () => unknown): () => void {
    const losses = this.#losses
    return () => void (losses === this.#losses && action())
  }

  #someId(): string {
    return this.#ids.at(-1 - below(this.#random, 30)) ?? `other ${this.#inputs}`
  }

  #settings(): Partial<QueueSettings> {
    const random = this.#random
    return {
      concurrency: oneOf(random, [1, 3, NO_LIMIT, NO_LIMIT]),
      concurrencyPerTenant: oneOf(random, [1, 2, NO_LIMIT, NO_LIMIT]),
      ratePerSecond: oneOf(random, [10, 50, NO_LIMIT, NO_LIMIT, NO_LIMIT]),
      keepMs: oneOf(random, [0, 300, 3000, 60_000]),
      keepFailedMs: oneOf(random, [300, 60_000]),
      keepMax: this.#jobsMax === undefined ? oneOf(random, [3, 1000]) : 4,
      isPaused: random() < 0.1,
    }
  }

  async #operate(): Promise<void> {
    const random = this.#random
    const [id, state, dice] = [this.#someId(), oneOf(random, JOB_STATES), random()]
    if (dice < 0.2) await this.#ask({ op: 'cancel', id })
    else if (dice < 0.3) await this.#ask({ op: 'configure', settings: this.#settings() })
    else if (dice < 0.4) await this.#ask({ op: 'list', state, limit: 20, after: null })
    else if (dice < 0.55) await this.#ask({ op: 'counts' })
    else if (dice < 0.7) await this.#ask({ op: 'status' })
    else if (dice < 0.72 && state !== 'running') await this.#ask({ op: 'clear', state, before: this.world.log.end() })
    else {
      const sent = await this.#ask({ op: 'get', id })
      if (sent?.state === 'failed' || sent?.state === 'cancelled')
        await this.#ask({ op: 'retry', id, job: sent.job, timeMs: sent.timeMs })
      else if (sent?.state === 'delayed') await this.#endDelays([sent])
    }
  }

  async #endDelays(jobs: SentJob[]): Promise<void> {
    if (await this.#ask({ op: 'retryDelayed', jobs: jobs.map(({ job, timeMs }) => [job, timeMs]) }))
      this.#count('(ended delay)')
  }

  #inflict(): void {
    const { world } = this
    const { clock } = world
    const random = this.#random
    const worker = this.#living.find(({ runs }) => runs.size > 0) ?? oneOf(random, this.#living)
    const faults: Record<string, () => unknown> = {
      crash: () => world.crash(),
      'crash after an add': () => {
        this.#add()
        clock.after(4 * random(), () => world.crash())
      },
      'dead worker': () => this.#kill(worker),
      'crashing job': () => this.#crashesLeft.set(this.#inputs, 2 + below(random, 2)),
      'leaving worker': () => worker.leave(),
      'blocked worker': () => this.#block(worker),
      'blocking job': () => this.#blocking.add(this.#inputs),
      'frozen worker': () => {
        worker.frozenUntilMs = Math.max(worker.frozenUntilMs, clock.nowMs() + 12_000 * random())
        this.#suspect(worker, worker.frozenUntilMs)
      },
      'clock jump': () => {
        const byMs = random() < 0.7 ? below(random, 70_000) : -below(random, 10_000)
        this.#model.dateMsMax = Math.max(this.#model.dateMsMax, clock.dateMs())
        this.#model.wasClockSetBack ||= byMs < 0
        clock.startDateMs += byMs
      },
    }
    const name = oneOf(random, Object.keys(faults))
    if (this.#mode !== 'intact' && random() < 0.3) return this.#mode === 'damage' ? this.#damage() : this.#loseEnd()
    this.#count(name)
    faults[name]()
  }

  /** A worker keeps the jobs that it has started, unless they are cancelled or well past its `timeoutMs`. */
  #block(worker: StoryWorker): void {
    const nowMs = this.world.clock.nowMs()
    const ms = 15_000 * this.#random()
    worker.block(nowMs + ms, this.#random() < 0.7)
    if (worker.timeoutMs !== undefined && worker.blockedUntilMs - nowMs >= worker.timeoutMs + LONG_BLOCK_MS)
      this.#suspect(worker, nowMs)
  }

  /** The replies that are on their way may be out of date too. */
  #suspect(worker: StoryWorker, untilMs: number): void {
    worker.suspectedUntilMs =
      Math.max(worker.suspectedUntilMs, untilMs, worker.blockedUntilMs, worker.frozenUntilMs) + 10 * TICK_MS
    for (const run of worker.runs.values()) run.mayBeLost = true
  }

  #kill(worker: StoryWorker): void {
    worker.isOver = true
    if (this.#seesDeaths) this.world.services.endProcess(worker.id)
    this.#startWorkers(1)
  }

  #damage(): void {
    const batch = oneOf(this.#random, this.world.log.kept)
    if (batch === undefined) return
    this.#count(`damaged ${batch.entry === undefined ? 'job' : 'entry'}`)
    this.#say(`  at ${batch.offset}`)
    batch.isDamaged = true
    this.#isDamaged = true
  }

  /** Loses some of what no sync has covered. */
  #loseEnd(): void {
    const { world } = this
    const { dateMsMax, wasClockSetBack } = this.#model
    this.#count('lost end')
    this.#losses++
    // A lost job's outcome rightly counts for a new one with its id, which the model would take for a wrong result.
    this.#ids.length = 0
    world.loseEnd(Math.max(world.syncedEnd, world.log.end() - below(this.#random, 40 * this.#random())))
    this.#reader = this.#newReader()
    this.#model = Object.assign(new ServiceModel(this.#requests), { dateMsMax, wasClockSetBack })
    for (const batch of world.log.batches) {
      this.#model.forgetTurns()
      this.#model.follow(batch)
    }
    for (const offset of this.#verdicts.keys()) if (offset >= this.#model.seen) this.#verdicts.delete(offset)
    for (const worker of this.#living) this.#suspect(worker, world.clock.nowMs())
    if (this.#random() < 0.5) this.#add()
  }

  /** A replay of the log as it is now has exactly the model's jobs, whether it starts afresh or has followed the log. No time passes meanwhile. */
  async #checkReplays(): Promise<void> {
    const model = this.#model
    const nowMs = Math.max(model.dateMsMax, this.world.clock.dateMs())
    model.dateMsMax = nowMs
    for (const reader of [this.#newReader(), this.#reader]) {
      const listed: SentJob[] = []
      for (const state of JOB_STATES) {
        const request = { ...TARGET, op: 'list', state, limit: 10_000, after: null } as const
        const jobs = (await reader.handle(request, nowMs)) as SentJob[]
        if (this.#isDamaged) this.#checkDespiteDamage(request, jobs)
        else for (const sent of jobs) listed.push(sent)
      }
      if (this.#isDamaged) continue
      const inputs = listed.map(({ job, record }) => [job, record && textOf(record[3])] as const)
      assert.deepEqual(new Map(inputs), new Map(model.foreseen.map(({ number, added }) => [number, added.input])))
      for (const sent of listed) model.checkJob(sent)
      assert.deepEqual(await reader.handle({ ...TARGET, op: 'settings' }, nowMs), model.settings)
    }
  }

  async tell(): Promise<void> {
    const random = this.#random
    const [workers, pauseMs, faults] = [1 + below(random, 4), oneOf(random, [20, 200, 600]), 0.2 * random()]
    void this.#ask({ op: 'configure', settings: this.#settings() })
    for (let step = 0; step < STEPS; step++) {
      this.#startWorkers(workers)
      if (random() < 0.7) this.#add()
      if (random() < 0.03) this.#addAlone().catch(this.#fail)
      if (random() < 0.04) this.#awaitEach().catch(this.#fail)
      if (random() < 0.4) void this.#operate()
      if (random() < faults) this.#inflict()
      await this.#pass(pauseMs * random() ** 2)
      if (random() < 0.08) await this.#checkReplays()
    }
    await this.#finish()
    this.#counts.recoveries += this.world.opens
  }

  async #settled<Op extends QueueOp>(request: QueueOperation<Op> & { op: Op }): Promise<QueueAnswer<Op>> {
    for (;;) {
      const answer = await this.world.clock.run(this.#ask<Op>(request), SETTLE_MS_MAX)
      await this.#pass(0)
      if (answer !== undefined) return answer
    }
  }

  /** Once the faults stop, all jobs finish. When they have expired, the log is small, and the service has no timer. */
  async #finish(): Promise<void> {
    const { world } = this
    const { clock, log } = world
    this.#say('the faults end')
    this.#isFinishing = true
    this.#messageFaults = 0
    this.#logFaults = 0
    this.#startWorkers(2)
    await this.#pass(REPEAT_MS_MAX + 1000)
    const settings = { isPaused: false, ...(this.#jobsMax !== undefined && { keepMax: 4 }) }
    await this.#settled({ op: 'configure', settings })
    // No request helps the service meanwhile, except with suspects that are far from due.
    const isDone = async (): Promise<boolean> => {
      const reader = this.#isDamaged ? undefined : this.#reader
      const list = { op: 'list', state: 'delayed', limit: 10_000, after: null } as const
      const delayed = (await (reader?.handle({ ...TARGET, ...list }, clock.dateMs()) ??
        this.#settled(list))) as SentJob[]
      const suspects = delayed.filter(({ crashes, timeMs }) => crashes && timeMs > clock.dateMs() + SETTLE_MS_MAX / 10)
      if (suspects.length > 0) void this.#endDelays(suspects)
      const { counts, seen } = (await (reader?.handle({ ...TARGET, op: 'counts' }, this.#model.dateMsMax) ??
        this.#settled({ op: 'counts' }))) as SentCounts
      // Finished jobs may fill the index for a moment, because none expires while a wait for a result is being renewed.
      const hasUnread = log.batches.some(
        ({ offset, jobs, isDamaged }) => jobs.length > 0 && !isDamaged && offset >= seen,
      )
      return counts[0] + counts[1] + counts[2] === 0 && !hasUnread
    }
    for (const untilMs = clock.nowMs() + SETTLE_MS_MAX; !(await isDone()); await this.#pass(2000)) {
      const stuck = [...this.#model.jobs.values()].filter((job) => !isFinished(job))
      assert(clock.nowMs() < untilMs, `jobs do not finish: ${shown(stuck.slice(0, 2))}`)
    }
    await this.#checkReplays()
    for (const state of JOB_STATES) await this.#settled({ op: 'list', state, limit: 10_000, after: null })
    if (this.#isDamaged) this.#checkUndamagedJobs()
    else
      for (const [offset, isNew] of this.#verdicts)
        assert.equal(isNew, this.#model.verdicts.get(offset), `the verdict on record ${offset} was wrong`)
    for (const worker of this.#living) worker.leave()
    await this.#settled({ op: 'configure', settings: { keepMs: 0, keepFailedMs: 0 } })
    await this.#pass(SETTLE_MS_MAX)
    await this.#settled({ op: 'counts' })
    await this.#pass(5 * TICK_MS)
    assert.deepEqual((await this.#settled({ op: 'status' })).counts, [0, 0, 0, 0, 0, 0])
    assert.equal(clock.pending, 0, 'an idle queue has a timer')
    const slackBytes = Math.max(SLACK_BYTES, 2 ** 24 / 1000)
    assert(log.keptBytes < 2 * slackBytes, `an empty queue keeps ${log.keptBytes} bytes`)
  }

  /** Damage loses only the jobs whose records or copies it hits. */
  #checkUndamagedJobs(): void {
    const { batches } = this.world.log
    const uses = new Map<string, number>()
    for (const id of this.#ids) uses.set(id, (uses.get(id) ?? 0) + 1)
    // A record with a lost verdict may take its id from an earlier job, but never the other way round.
    const served = new Set<string>()
    const hit = new Set(
      batches.flatMap(({ entry, isDamaged }) =>
        (isDamaged ? (entry?.rows ?? []) : []).flatMap((row) => (row[7] ? row[0] : [])),
      ),
    )
    for (const { offset, jobs, isDamaged } of batches.toReversed())
      for (const [index, { id, input }] of [...jobs.entries()].reverse()) {
        const isNew = uses.get(id) === 1 || this.#verdicts.get(offset + index) === true
        const isWithdrawn = this.#requests.cancelled.has(id) || this.#requests.mayClear(offset + index, ...JOB_STATES)
        if (isDamaged || hit.has(offset + index) || isWithdrawn || this.#runs.has(input!)) served.add(id)
        assert(!isNew || served.has(id), `job ${offset + index} has never run`)
      }
  }
}

const shown = (value: unknown): string =>
  JSON.stringify(value, (_, item) => (item instanceof Uint8Array || item?.type === 'Buffer' ? '…' : item))
