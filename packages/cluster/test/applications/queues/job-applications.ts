import assert from 'node:assert/strict'
import type { JobContext, JobInfo, JobQueue, QueueWorker, Walrus } from '@walrus-log/actors'
import { systemErrorCode } from '@walrus-log/core'
import { pause } from '#cluster/machine.js'
import { below } from '../../../../core/test/support/random.js'
import { isOutage } from '../../bank/bank.js'
import type { Setting } from '../../programs/connected-program.js'
import { seedsOf } from '../../programs/programs.js'
import { oneOf } from '../../world/events.js'
import type { World } from '../../world/world.js'
import type { Applications, Seat } from '../bank-events.js'
import { SimulatedProcess } from '../simulated-process.js'
import type { Add, Input, JobBook, Run } from './job-book.js'
import { QUEUE } from './scene.js'

/** How long the remaining jobs may take after the last fault. */
export const FINISH_MS = 180_000
/** A job that lingers outlasts a failover, and the time for which a new leader waits for its worker. */
const LINGER_MS_MAX = 25_000
const FATES = [undefined, undefined, undefined, 'throws', 'postpones', 'lingers'] as const

type Jobs = JobQueue<Input, Input>

export interface JobOptions {
  /** Passed to `Cluster.connect`. */
  timeoutMs: number
  parallel: number
  concurrency: number
  pauseMsMax: number
}

interface JobSeat extends Seat {
  /** Resolves when the seat has stopped adding. */
  done: Promise<unknown>
  worker?: QueueWorker
}

/** Applications that add jobs with ids, run them, and wait for some results. */
export class JobApplications implements Applications {
  readonly world: World
  readonly options: JobOptions
  readonly book: JobBook
  readonly seats = new Map<number, JobSeat>()
  workMs: (seat: number) => number = () => 0
  isAdding = true
  readonly #setting: Setting

  constructor(world: World, options: JobOptions, book: JobBook) {
    this.world = world
    this.options = options
    this.book = book
    this.#setting = { world, seeds: seedsOf(world), timeoutMs: options.timeoutMs, wakeMs: () => 0 }
  }

  get acknowledged(): readonly Add[] {
    return this.book.acknowledged
  }

  updateAddresses(): void {
    this.#setting.seeds.splice(0, Number.POSITIVE_INFINITY, ...seedsOf(this.world))
  }

  #open({ connected }: SimulatedProcess, walrus: Walrus): Promise<Jobs> {
    const { concurrency } = this.options
    return connected.insist(() => walrus.queue<Input, Input>(QUEUE, { concurrency }), 'UNKNOWN_OUTCOME')
  }

  start(number: number): JobSeat {
    const known = this.seats.get(number)
    if (known !== undefined) return known
    const process = new SimulatedProcess(this.#setting)
    const seat: JobSeat = { number, process, isStopping: false, done: Promise.resolve() }
    const onError = (error: unknown): void => {
      if (process.isOver || (seat.isStopping && (isOutage(error) || systemErrorCode(error) === 'CLOSED'))) return
      this.world.fail(new Error(`application ${process.host} has failed: ${error}`, { cause: error }))
    }
    const run = async (walrus: Walrus): Promise<void> => {
      const jobs = await this.#open(process, walrus)
      if (seat.isStopping) return
      const options = { parallel: this.options.parallel, retryMs: [100, 100, 100] }
      seat.worker = jobs.work((input, context) => this.#handle(seat, input, context), options)
      seat.worker.closed.catch(onError)
      while (this.isAdding && !seat.isStopping) {
        const burst = Array.from({ length: oneOf(this.world.random, [1, 1, 4]) }, () => this.#add(seat, jobs, onError))
        await Promise.all(burst)
        await process.connected.pause(this.world.random() * this.options.pauseMsMax)
      }
    }
    seat.done = process.run(run).catch(onError)
    this.seats.set(number, seat)
    this.world.say(`application ${process.host} starts in seat ${number}`)
    return seat
  }

  async #add({ process }: JobSeat, jobs: Jobs, onError: (error: unknown) => void): Promise<void> {
    const { random } = this.world
    const { adds } = this.book
    // The padding of duplicates is garbage, which makes the service copy jobs forward and trim.
    const isAgain = adds.length > 0 && random() < 0.6
    const id = isAgain ? oneOf(random, adds.slice(-3)).id : `j${adds.length}`
    const input = { add: adds.length, fate: oneOf(random, FATES), padding: '.'.repeat(isAgain ? 1500 : 0) }
    const add: Add = { id, input, isAcknowledged: false }
    adds.push(add)
    const options = { id, priority: below(random, 2), afterMs: oneOf(random, [undefined, undefined, 500]) }
    const added = await jobs.add(input, options).catch((error): undefined => {
      if (systemErrorCode(error) === 'DISK_FULL') this.book.refuse(add)
      else if (!isOutage(error)) throw error
    })
    this.world.say(`  application ${process.host}: add ${input.add} of ${id}: ${JSON.stringify(added)}`)
    if (added === undefined) return
    this.book.acknowledge(add, added.isNew)
    if (random() < 0.7) return
    const onResult = (result: Input): void => assert.equal(adds[result.add].id, id)
    jobs
      .result(id)
      .then(onResult)
      .catch((error) => systemErrorCode(error) === 'JOB_FAILED' || onError(error))
  }

  async #handle({ process, number }: JobSeat, input: Input, { id, signal, progress, postpone }: JobContext) {
    const { world, book } = this
    const fate = book.runs.some((run) => run.id === id) ? undefined : input.fate
    world.say(`  application ${process.host} starts ${id}`)
    let run: Run
    try {
      run = book.start(id, process.host)
    } catch (error) {
      world.fail(error as Error)
      throw error
    }
    progress(input.add)
    const ms = this.workMs(number) + world.random() * (fate === 'lingers' ? LINGER_MS_MAX : 50)
    await pause(process.connected.program.machine, ms)
    if (signal.aborted && !book.disturbed.has(process.host))
      world.fail(new Error(`application ${process.host} has lost job ${id}: ${signal.reason}`))
    run.state = fate === 'throws' || fate === 'postpones' ? 'threw' : 'returned'
    if (fate === 'throws') throw new Error('its first attempt fails')
    return fate === 'postpones' ? postpone(200) : input
  }

  kill(seat: Seat, hasPower = true): void {
    this.book.disturbed.add(seat.process.host)
    seat.process.kill(hasPower)
    if (this.seats.get(seat.number) === seat) this.seats.delete(seat.number)
  }

  /** Stops the application as SIGTERM would. */
  async stop(seat: JobSeat): Promise<void> {
    seat.isStopping = true
    this.book.disturbed.add(seat.process.host)
    const unlessOutage = (error: Error): void => void (isOutage(error) || this.world.fail(error))
    await seat.process.run(async (walrus) => {
      await seat.worker?.close({ deadlineMs: 1000 }).catch(unlessOutage)
      await walrus.close().catch(unlessOutage)
    })
    this.kill(seat)
  }

  /** Advances time until all jobs have finished, and returns them. */
  async finish(): Promise<{ jobs: JobInfo<Input, Input>[]; isTrimmed: boolean }> {
    this.isAdding = false
    const staying = [...this.seats.values()].filter(({ isStopping }) => !isStopping)
    await this.world.settled('all adds are answered', Promise.all(staying.map(({ done }) => done)), FINISH_MS)
    this.start(-1)
    const process = new SimulatedProcess(this.#setting)
    const { connected } = process
    const read = async (queue: Jobs) => {
      for (;;) {
        const before = await queue.counts()
        const jobs = [...(await queue.list('done', { limit: 10_000 })), ...(await queue.list('failed'))]
        const isTrimmed = (await queue.topic.stats()).partitions[0].first > 0
        if (before.waiting + before.delayed + before.running === 0) return { jobs, isTrimmed }
        await connected.pause(2000)
      }
    }
    // A queue that has refused adds must accept and run one again, now that every disk has room.
    const addLast = async (queue: Jobs): Promise<void> => {
      const input = { add: this.book.adds.length, fate: undefined, padding: '' }
      await connected.insist(() => connected.pause(1000).then(() => queue.add(input, { id: 'last' })), 'DISK_FULL')
      assert.equal((await connected.insist(() => queue.result('last'))).add, input.add)
    }
    const finished = process.run(async (walrus) => {
      const queue = await this.#open(process, walrus)
      const found = await connected.insist(() => read(queue))
      if (this.book.adds.some(({ isRefused }) => isRefused)) await addLast(queue)
      return found
    })
    return this.world.settled('all jobs have finished', finished, FINISH_MS)
  }
}
