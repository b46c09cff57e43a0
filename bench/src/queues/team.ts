import { setTimeout as sleep } from 'node:timers/promises'
import { threadUsageSince } from '../machine.js'
import type { Child } from '../peers/run/child.js'
import type { Settings } from '../settings.js'
import type { QueueSteps } from '../workers/queue-process.js'
import { type StepProcess, startSteps } from '../workers/steps.js'
import type { EngineName } from './engines.js'
import { preparePlace } from './place.js'
import { PROCESSES } from './queue.js'
import { Tally } from './tally.js'

const POLL_MS = 5
/** This only guards against a hang. */
const WAIT_MS_MAX = 120_000
/** Time for the workers to store their last completions, or to run the timers that came due during a pause. */
const SETTLE_MS = 50
/** The untimed start of a turn, as a share of its timed run. It warms the caches again. */
const LEAD_IN_SHARE = 0.1

export interface Turn {
  jobsPerSecond: number
  /** For each job, in all processes and the server. */
  switches: number
  /** Likewise. */
  cpuMicroseconds: number
  /** The longest stall of any process's event loop. */
  stallMs: number
  /** The jobs that the slowest process added, as a percentage of the fastest one's. */
  slowestPercent: number
}

/** The fields of a turn beside its rate. */
export const DETAILS = [
  { field: 'stallMs', heading: 'longest stall, ms' },
  { field: 'slowestPercent', heading: "slowest process's share, %" },
  { field: 'switches', heading: 'switches per job' },
  { field: 'cpuMicroseconds', heading: 'CPU µs per job' },
] as const

export type TeamSettings = Pick<Settings, 'directory' | 'progress'>

const sum = (counts: number[]): number => counts.reduce((total, count) => total + count, 0)

/** The processes that use one queue, and its server if it has one. Between turns, all are paused by SIGSTOP and take no CPU time. Linux only. */
export class Team {
  readonly name: string
  readonly #processes: StepProcess<QueueSteps>[] = []
  /** By the process that added the jobs. They span all runs, so that a late repeat is noticed too. */
  readonly #tallies: Tally[]
  #server: Child | undefined

  constructor(name: string, processes = PROCESSES) {
    this.name = name
    this.#tallies = Array.from({ length: processes }, () => new Tally())
  }

  get processIds(): number[] {
    return [...this.#processes, ...(this.#server === undefined ? [] : [this.#server])].map(({ id }) => id)
  }

  async start(settings: TeamSettings, engine: EngineName): Promise<void> {
    const { place, server } = await preparePlace(settings, engine, this.name)
    this.#server = server
    const words = [engine, JSON.stringify(place)]
    for (const index of this.#tallies.keys())
      this.#processes.push(await startSteps('./queue-process.js', [...words, `${index}`, `${this.#tallies.length}`]))
    await this.#pause()
  }

  /** Each process adds jobs for `ms`, and the time counts until all are handled. Throws unless each job has run once. */
  async turn(callers: number, ms: number): Promise<Turn> {
    for (const id of this.processIds) process.kill(id, 'SIGCONT')
    await this.#settle()
    await this.#run(callers, ms * LEAD_IN_SHARE)
    const turn = await this.#run(callers, ms)
    await this.#pause()
    return turn
  }

  async #pause(): Promise<void> {
    await this.#settle()
    for (const id of this.processIds) process.kill(id, 'SIGSTOP')
  }

  async #settle(): Promise<void> {
    const endMs = performance.now() + WAIT_MS_MAX
    do {
      if (performance.now() > endMs) throw new Error(`${this.name}: a completion is not stored`)
      await sleep(SETTLE_MS)
    } while (!(await this.#processes[0].run('isSettled')))
  }

  async #run(callers: number, ms: number): Promise<Turn> {
    const meters = this.processIds.map(threadUsageSince)
    const startMs = performance.now()
    const added = await Promise.all(this.#processes.map(({ run }) => run('add', callers, ms)))
    const jobs = sum(added)
    const handled = async () => sum(await Promise.all(this.#processes.map(({ run }) => run('handled'))))
    while ((await handled()) < jobs && performance.now() - startMs < WAIT_MS_MAX) await sleep(POLL_MS)
    const seconds = (performance.now() - startMs) / 1000
    const threads = meters.flatMap((usage) => usage())
    const stallsMs = await Promise.all(this.#processes.map(({ run }) => run('stallMs')))
    await this.#verify(added)
    return {
      jobsPerSecond: jobs / seconds,
      switches: sum(threads.map(({ switches }) => switches)) / jobs,
      cpuMicroseconds: sum(threads.map(({ nanoseconds }) => nanoseconds)) / 1000 / jobs,
      stallMs: Math.max(...stallsMs),
      slowestPercent: (100 * Math.min(...added)) / Math.max(...added),
    }
  }

  async #verify(added: number[]): Promise<void> {
    for (const [index, jobs] of added.entries()) for (let job = 0; job < jobs; job++) this.#tallies[index].add()
    for (const { run } of this.#processes)
      for (const id of await run('takeHandledIds'))
        this.#tallies[id % added.length].start(Math.floor(id / added.length))
    try {
      for (const tally of this.#tallies) tally.check()
    } catch (cause) {
      throw new Error(`${this.name}: ${(cause as Error).message}`, { cause })
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map(({ kill }) => kill()))
    await this.#server?.kill()
  }
}
