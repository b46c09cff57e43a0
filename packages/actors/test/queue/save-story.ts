// One story of long jobs that save their states, through failovers, repeated requests, silent workers, failures and a full disk. Each job counts
// up to `STEPS`, and the entries tell what is durable.

import assert from 'node:assert/strict'
import type {
  Grant,
  Outcome,
  QueueAnswer,
  QueueOp,
  QueueOperation,
  SentJob,
} from '#actors/log/queue/protocol/messages.js'
import { DONE } from '#actors/log/queue/service/job-table.js'
import { savedOf } from '#actors/log/queue/service/queue-format.js'
import { QueueReader } from '#actors/log/queue/service/queue-reader.js'
import type { TortureCounts, Trace } from '../../../core/test/simulation/run-seeds.js'
import { below, type Random, randomOf } from '../../../core/test/support/random.js'
import type { Batch } from './memory-log.js'
import { grantsOf, never, outage, ServiceWorld, TARGET, textOf } from './service-world.js'

const IDS = ['a', 'b', 'c', 'd']
const STEPS = 30
const ROUNDS = 40
/** Longer than the service waits for a silent worker. */
const SILENCE_MS = 9000
/** A reserve with no room for an entry, none for a start, and little. */
const ROOMS = [0, 30_000, 60_000, 200_000]

interface Job {
  lease: string | undefined
  saved: string | undefined
  error: string | undefined
  hasRow: boolean
  isDone: boolean
}

interface Worker {
  readonly id: number
  isOver: boolean
  silentUntilMs: number
}

const maybeText = (bytes: Uint8Array | undefined): string | undefined => bytes && textOf(bytes)

export class SaveStory {
  readonly #world: ServiceWorld
  readonly #random: Random
  readonly #counts: TortureCounts
  readonly #trace: Trace | undefined
  readonly #jobs = new Map<number, Job>()
  /** By job and lease: the number of the last stored save. */
  readonly #numbers = new Map<string, number>()
  readonly #workers: Worker[] = []
  #faults: number
  #failure: unknown

  constructor(seed: number, counts: TortureCounts, trace?: Trace) {
    const random = randomOf(-seed)
    const sooner = (amount: number): number => amount / 100_000
    const world = new ServiceWorld({ sooner, isPaced: true, isGone: (worker) => this.#workers[worker].isOver }, seed)
    this.#world = world
    this.#random = random
    this.#counts = counts
    this.#trace = trace
    this.#faults = [0, 0.01, 0.04][below(random, 3)]
    world.delayMs = (call) => (call === 'append' ? 20 : 1) * random() ** 3
    world.faultOf = (call) =>
      call === 'append' && random() < this.#faults ? (random() < 0.5 ? 'crash' : 'late') : undefined
    world.onStored = (batch) => this.#checking(() => this.#onStored(batch))
  }

  #count(what: string): void {
    this.#trace?.(`${this.#world.clock.nowMs().toFixed(1)} ms: ${what}`)
    this.#counts.faults.set(what, (this.#counts.faults.get(what) ?? 0) + 1)
  }

  #checking(check: () => void): void {
    try {
      check()
    } catch (error) {
      this.#failure ??= error
    }
  }

  async #pass(ms: number): Promise<void> {
    await this.#world.clock.pass(ms)
    const [error = this.#failure] = this.#world.failures
    if (error !== undefined) throw error
  }

  #onStored({ offset, entry }: Batch): void {
    if (entry === undefined)
      this.#jobs.set(offset, { lease: undefined, saved: undefined, error: undefined, hasRow: false, isDone: false })
    if (entry?.part?.[5] !== undefined) this.#count('(checkpoint)')
    for (const [number, state, , , , lease, note, copy] of entry?.rows ?? []) {
      const job = this.#jobs.get(number)!
      const saved = note === undefined ? job.saved : maybeText(savedOf(note))
      if (copy !== undefined && saved !== undefined) this.#count('(copy)')
      if (state === DONE) assert.equal(saved, undefined, `job ${number} keeps its state when it is done`)
      else if (saved !== job.saved) {
        assert(saved !== undefined, `job ${number} loses its state`)
        const [, by, save] = saved.split(' ')
        // The start of an offered job may be stored together with its first save.
        assert(by === job.lease || !job.hasRow, `${by} changes the state of job ${number}, which ${job.lease} has`)
        assert(Number(save) > (this.#numbers.get(`${number} ${by}`) ?? 0), `job ${number} gets an older state back`)
        this.#numbers.set(`${number} ${by}`, Number(save))
        assert(job.error === undefined || (note as string[])[0] !== '', `a save drops the error of job ${number}`)
      }
      if (note !== undefined) job.error = (Array.isArray(note) && note[0]) || undefined
      Object.assign(job, { saved, hasRow: true, isDone: state === DONE })
      job.lease = lease === null ? undefined : `${lease[0]}/${lease[2]}`
    }
    for (const number of entry?.removed ?? []) assert(this.#jobs.get(number)!.isDone, `job ${number} is lost`)
  }

  /** Checks the answer as the service gives it. */
  async #deliver(request: QueueOperation): Promise<unknown> {
    const answer = await this.#world.send(request as QueueOperation<'get'>)
    this.#checking(() => {
      if (request.op === 'get') this.#checkShown(answer as SentJob)
      if (request.op === 'take')
        for (const [job, , , , , saved] of grantsOf(answer as never))
          assert.equal(maybeText(saved), this.#jobs.get(job)!.saved, `job ${job} starts with another state`)
      if (request.op !== 'save' || !answer) return
      const stored = this.#numbers.get(`${request.job} ${request.worker}/${request.sequence}`) ?? 0
      assert(stored >= request.number, `a save of job ${request.job} is acknowledged before it is durable`)
    })
    return answer
  }

  /** A full disk makes done jobs expire. */
  #checkShown(sent: SentJob | null): void {
    if (sent === null) return
    const { job, saved, note, state } = sent
    const known = this.#jobs.get(job)!
    assert.equal(maybeText(saved), known.saved, `job ${job} is shown with another state`)
    if (state !== 'done') assert.deepEqual(note, known.error === undefined ? null : [known.error, null])
  }

  /** Repeats the request until it is answered. Copies of it may arrive much later. */
  async #insist<Op extends QueueOp>(
    request: QueueOperation<Op> & { op: Op },
    worker?: Worker,
  ): Promise<QueueAnswer<Op>> {
    const [{ clock }, random] = [this.#world, this.#random]
    for (;;) {
      await clock.sleep(Math.max(random() ** 3, (worker?.silentUntilMs ?? 0) - clock.nowMs()))
      if (worker?.isOver) return never
      if (request.op === 'save' && random() < 0.05) {
        this.#count('repeated save')
        clock.after(500 * random(), () => this.#deliver(request as QueueOperation).catch(() => {}))
      }
      try {
        const answer = await this.#deliver(request as QueueOperation)
        if (random() < this.#faults) throw outage()
        return answer as QueueAnswer<Op>
      } catch (error) {
        if (request.op === 'save' && (error as { code?: string }).code === 'DISK_FULL') this.#count('(refused)')
        await clock.sleep(50)
      }
    }
  }

  #startWorker(): void {
    const worker: Worker = { id: this.#workers.length, isOver: false, silentUntilMs: 0 }
    this.#workers.push(worker)
    const beat = async (): Promise<void> => {
      for (;;) await this.#insist({ op: 'beat', worker: worker.id, host: 'host', pid: 1 }, worker)
    }
    const work = async (): Promise<void> => {
      const idle = { worker: worker.id, parallel: 1, running: [], ending: [] }
      for (let [sequence, knowsSuspects] = [1, false]; ; sequence++) {
        const take = { ...idle, sequence, knowsSuspects, takesSuspect: knowsSuspects, knowsBlocks: true }
        const reply = await this.#insist({ op: 'take', ...take }, worker)
        knowsSuspects = reply?.hasSuspects ?? false
        for (const grant of grantsOf(reply)) await this.#run(worker, sequence, grant)
      }
    }
    void beat()
    void work()
  }

  async #run(worker: Worker, sequence: number, [job, , , , mark, saved]: Grant): Promise<void> {
    const random = this.#random
    let step = Number.parseInt(maybeText(saved) ?? '0', 10)
    if (step > 0) this.#count('(resumed)')
    const report = async (kind: Outcome[2], note: Outcome[4] = null): Promise<void> => {
      const outcomes: Outcome[] = [[job, sequence, kind, below(random, 50), note, mark]]
      await this.#insist({ op: 'report', worker: worker.id, outcomes, progress: [] }, worker)
    }
    for (let number = 1; step < STEPS; number++) {
      await this.#world.clock.sleep(300 * random() ** 2)
      const dice = random()
      if (dice < 0.08) return report(dice < 0.05 ? 'retry' : 'failed', [`error in step ${step}`, null])
      if (dice < 0.12) return report(dice < 0.1 ? 'postpone' : 'release')
      const state = Buffer.from(`${++step} ${worker.id}/${sequence} ${number} `.padEnd(3000 * random() ** 3, '.'))
      const save = { worker: worker.id, job, sequence, mark, number, saved: state }
      if (!(await this.#insist({ op: 'save', ...save }, worker))) return this.#count('(fenced)')
    }
    return report('done', Buffer.from('done'))
  }

  async #revive(id: string): Promise<void> {
    const sent = await this.#insist({ op: 'get', id })
    if (sent?.state !== 'failed' && sent?.state !== 'cancelled') return
    const { job, state, timeMs } = sent
    this.#count('(retried)')
    if (state === 'cancelled' || this.#random() < 0.5) await this.#insist({ op: 'retry', id, job, timeMs })
    else await this.#insist({ op: 'retryAll', before: this.#world.log.end(), countedMs: 0, limit: 10, after: null })
  }

  #disturb(): void {
    const [world, random] = [this.#world, this.#random]
    const [dice, id] = [random(), IDS[below(random, IDS.length)]]
    const alive = this.#workers.filter(({ isOver }) => !isOver)
    const worker = alive[below(random, alive.length)]
    if (dice < 0.1) world.crash()
    else if (dice < 0.2) worker.silentUntilMs = world.clock.nowMs() + SILENCE_MS
    else if (dice < 0.25) {
      worker.isOver = true
      this.#startWorker()
    } else if (dice < 0.3) void this.#insist({ op: 'cancel', id })
    else if (dice < 0.45)
      world.roomBytes = world.roomBytes === undefined ? ROOMS[below(random, ROOMS.length)] : undefined
    else void this.#revive(id)
  }

  async tell(): Promise<void> {
    const world = this.#world
    for (const id of IDS) world.add({ id })
    for (let left = 3; left > 0; left--) this.#startWorker()
    for (let round = 0; round < ROUNDS; round++) {
      this.#counts.actions++
      this.#disturb()
      await this.#pass(600 * this.#random())
    }
    this.#faults = 0
    world.roomBytes = undefined
    const reader = new QueueReader(world.log.copy())
    for (const id of IDS)
      this.#checkShown((await reader.handle({ op: 'get', id, ...TARGET }, world.clock.dateMs())) as SentJob)
    for (let left = 200; [...this.#jobs.values()].some(({ isDone }) => !isDone); left--) {
      assert(left > 0, 'all jobs finish once the faults have ended')
      for (const id of IDS) void this.#revive(id)
      await this.#pass(1000)
    }
    for (const worker of this.#workers) worker.isOver = true
  }
}
