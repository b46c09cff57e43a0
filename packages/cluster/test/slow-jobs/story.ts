// Three workers run jobs of 5 ms, 20 s and 5 minutes through one fault. No job may be lost, and each fault has its own limits on how long
// jobs wait and on which jobs run twice.

import assert from 'node:assert/strict'
import type { DeliveryContext, Producer, Topic, Walrus } from '@walrus-log/actors'
import { clearTimeout, setTimeout } from '@walrus-log/actors/internal/runtime/timers.js'
import { defineActor } from '@walrus-log/actors/internal/system/kernel/define-actor.js'
import { SESSION_TIMEOUT_MS } from '#cluster/groups/session-timeout.js'
import { HOLD_MS_MAX } from '../../../core/dist/cursor/crash-guard.js'
import { DRAIN_HALT_MS } from '../../../core/dist/cursor/drain.js'
import type { Trace } from '../../../core/test/simulation/run-seeds.js'
import { below } from '../../../core/test/support/random.js'
import type { Stage, StageProcess } from './stages.js'

const [SHORT_MS, MEDIUM_MS, LONG_MS] = [5, 20_000, 300_000]
const WORKERS = 3
const PARTITIONS = 12
const PARALLEL = 8
/** The pause between two jobs. Every `MEDIUM_EVERY`th takes 20 s, and the others 5 ms. */
const SEND_MS = 1000
const MEDIUM_EVERY = 10
/** How long a supervisor takes to restart a process. */
const RESTART_MS = 1000
/** Covers a takeover, a rebalance and its first halt. */
const SLACK_MS = 3000
/** The manual's number of crashes after which a record without retries is a dead letter. */
const CRASHES_MAX = 5
/** The manual's limit on the later halts of a moving partition, in mean calls. */
const HALT_CALLS = 4
/** A kill repeats the runs that have ended this recently, because their commit may have been in flight. */
const COMMIT_MS = 1000

interface Job {
  ms: number
  partition: number
  sentMs: number
  isCrashing: boolean
  runs: Run[]
}

interface Run {
  worker: Worker
  startMs: number
  /** Unset while it runs, and if its worker was killed. */
  endMs?: number
}

interface Worker {
  process: StageProcess
  /** Closes the log, with `deadlineMs` after the consumer, and exits. */
  stop(deadlineMs?: number): Promise<void>
  isOver: boolean
  /** When it was killed, or has exited. */
  endMs?: number
}

/** The time before a run. It begins when the job is sent, or when its previous run is lost. */
interface Wait {
  partition: number
  fromMs: number
  run: Run
}

type Period = [fromMs: number, toMs: number]

interface Limits {
  /** For how long jobs are still sent. Default: a minute. */
  lastsMs?: number
  /** How long a job may wait for a start. */
  waitMs(wait: Wait): number
  /** The runs that the fault may cost. No other run may be repeated. */
  mayRepeat(run: Run): boolean
  /** How many of one worker's runs may be repeated. Default: `PARALLEL`. */
  repeatsMax?: number
}

const NO_REPEATS = (): boolean => false

const overMs = ({ startMs, endMs, worker }: Run): number => endMs ?? worker.endMs ?? startMs
const meanMs = (runs: Run[]): number => runs.reduce((sum, run) => sum + overMs(run) - run.startMs, 0) / runs.length

/** How much of the wait lies in at least `depth` of the periods. */
function coveredMs({ fromMs, run }: Wait, periods: Period[], depth = 1): number {
  const timesMs = [fromMs, run.startMs, ...periods.flat().filter((ms) => ms > fromMs && ms < run.startMs)]
  timesMs.sort((one, other) => one - other)
  const isCovered = (ms: number): boolean => periods.filter(([from, to]) => from <= ms && ms < to).length >= depth
  return timesMs.slice(1).reduce((sum, ms, index) => sum + (isCovered(timesMs[index]) ? ms - timesMs[index] : 0), 0)
}

export const FAULTS = {
  async 'a rolling deploy'(story) {
    const heldUntilMs = new Map<number, number>()
    for (const old of story.living) {
      story.startWorker()
      await story.pass(10_000 * story.stage.random())
      // A partition with a running call stays with the closing worker until that call ends.
      for (const [job, { startMs }] of story.runningIn(old))
        heldUntilMs.set(job.partition, Math.max(heldUntilMs.get(job.partition) ?? 0, startMs + job.ms))
      story.stop(old, 2 * LONG_MS)
    }
    return {
      lastsMs: LONG_MS / 2,
      waitMs(wait) {
        const heldMs = (heldUntilMs.get(wait.partition) ?? 0) - wait.fromMs
        if (heldMs <= 0) return SLACK_MS
        // The jobs that have piled up meanwhile may take all slots.
        const calls = story.runsOf(wait.run.worker).map((run): Period => [run.startMs, overMs(run)])
        return heldMs + Math.min(coveredMs(wait, calls, PARALLEL), MEDIUM_MS) + SLACK_MS
      },
      mayRepeat: NO_REPEATS,
    }
  },

  async 'a close without a deadline, amid a burst'(story) {
    const victim = story.victim()
    story.burst(200)
    await story.until('the burst runs', () => story.runningIn(victim).some(([{ ms }]) => ms === SHORT_MS))
    const closedMs = story.stage.nowMs()
    story.stop(victim)
    story.startWorker()
    return {
      waitMs: () => SLACK_MS,
      mayRepeat: ({ worker, endMs = closedMs }) => worker === victim && endMs >= closedMs,
    }
  },

  'a kill': (story) => kill(story, 0),

  async 'a kill, with a successor that is slow to start'(story) {
    const delayMs = SESSION_TIMEOUT_MS + 1000
    const limits = await kill(story, delayMs)
    // While the survivors commit, each claim has to read the cursor log, so the claims take effect one by one.
    await story.pass(delayMs - 50)
    for (let ms = 0; ms < 200; ms += 2) {
      story.burst(4)
      await story.pass(2)
    }
    return limits
  },

  async 'a record that crashes its worker'(story) {
    story.send({ ms: 0, partition: below(story.stage.random, PARTITIONS), isCrashing: true })
    const crashing = story.jobs.at(-1)!
    return {
      waitMs(wait) {
        const takeovers = crashing.runs.map(({ startMs }): Period => [startMs, startMs + SESSION_TIMEOUT_MS + SLACK_MS])
        const owners = 1 + takeovers.filter(([fromMs, toMs]) => toMs > wait.fromMs && fromMs < wait.run.startMs).length
        const { runs } = story.jobs.find((job) => job.runs.includes(wait.run))!
        // A job that has been in several crashes may let the others go first, and then wait for another suspect.
        const isPrime = runs.indexOf(wait.run) >= 2
        const reruns = story.jobs.flatMap((job) => job.runs.slice(1).map((run): Period => [run.startMs, overMs(run)]))
        const heldMs = coveredMs(wait, isPrime ? [...takeovers, ...reruns] : takeovers)
        return heldMs + (owners + Number(isPrime)) * HOLD_MS_MAX + SLACK_MS
      },
      mayRepeat: (run) => run.worker.isOver && overMs(run) > run.worker.endMs! - COMMIT_MS,
    }
  },

  async 'a pause of the coordinator'(story) {
    const ms = SESSION_TIMEOUT_MS + 1000 + 1000 * story.stage.random()
    story.stage.freezeCoordinator(ms)
    return { waitMs: () => ms + SLACK_MS, mayRepeat: NO_REPEATS }
  },

  async 'a pause of everything'(story) {
    const { stage } = story
    const ms = 10_000 + 50_000 * stage.random()
    stage.freezeCoordinator(ms)
    for (const { process } of [story.sender, ...story.living]) process.freeze(ms + 200 * stage.random())
    return { waitMs: () => ms + SLACK_MS, mayRepeat: NO_REPEATS }
  },

  async 'a frozen worker'(story) {
    const victim = story.living.find(({ process }) => !process.isOwner())!
    victim.process.freeze(2 * MEDIUM_MS)
    return {
      waitMs: () => SESSION_TIMEOUT_MS + SLACK_MS,
      mayRepeat: ({ worker }) => worker === victim,
      // When it continues, it starts further jobs until it learns that it has lost its partitions.
      repeatsMax: 2 * PARALLEL,
    }
  },
} satisfies Record<string, (story: Story) => Promise<Limits>>

export type Fault = keyof typeof FAULTS

async function kill(story: Story, delayMs: number): Promise<Limits> {
  const victim = story.victim()
  const killedMs = story.stage.nowMs()
  if (delayMs > 0) story.stage.delayNextCoordinator!(delayMs)
  // A join that waits too would put all claims before the first grant.
  story.kill(victim, delayMs + RESTART_MS)
  return {
    waitMs: () => Math.max(SESSION_TIMEOUT_MS, delayMs) + SLACK_MS,
    mayRepeat: ({ worker, endMs = killedMs }) => worker === victim && endMs > killedMs - COMMIT_MS,
  }
}

const sleep = (ms: number, signal?: AbortSignal): Promise<void> =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, ms)
    signal?.addEventListener('abort', () => {
      clearTimeout(timer)
      reject(signal.reason)
    })
  })

/** The handlers ask one of these. The log's close takes a while, because another is slow to stop. */
const service = defineActor<{ note(): void }, number>(({ args: stopMs }) => ({
  note() {},
  onStop: () => sleep(stopMs),
}))

const topicsOf = (walrus: Walrus): Promise<Topic<number>[]> =>
  Promise.all(
    ['jobs', 'done', 'dead'].map((name) =>
      walrus.topic<number>(name, { codec: 'json', partitions: name === 'jobs' ? PARTITIONS : 1 }),
    ),
  )

export class Story {
  readonly stage: Stage
  /** The waits that only a later halt explains. */
  readonly halted: Wait[] = []
  readonly jobs: Job[] = []
  sender!: { process: StageProcess; topics?: Topic<number>[]; producers: Producer<number>[] }
  readonly #trace: Trace | undefined
  readonly #workers: Worker[] = []
  /** The times at which processes are due to be restarted. */
  readonly #restartsMs: number[] = []
  #isSending = false
  #sendAtMs = 0
  #failure: unknown

  constructor(stage: Stage, trace?: Trace) {
    this.stage = stage
    this.#trace = trace
  }

  get living(): Worker[] {
    return this.#workers.filter(({ isOver }) => !isOver)
  }

  victim(): Worker {
    return this.living.find(({ process }) => process.isOwner()) ?? this.living[0]
  }

  runningIn(worker: Worker): [Job, Run][] {
    return this.jobs.flatMap((job) =>
      job.runs.filter((run) => run.worker === worker && run.endMs === undefined).map((run): [Job, Run] => [job, run]),
    )
  }

  async tell(fault: Fault): Promise<void> {
    for (let count = 0; count < WORKERS; count++) this.startWorker()
    await this.pass(2 * SESSION_TIMEOUT_MS)
    this.sender = {
      process: this.stage.start(async (walrus) => {
        this.sender.topics = await topicsOf(walrus)
      }, this.#fail),
      producers: [],
    }
    await this.until('the sender is ready', () => this.sender.topics !== undefined)
    for (let partition = 0; partition < PARTITIONS; partition += 3) this.send({ ms: LONG_MS, partition })
    this.#isSending = true
    await this.pass(MEDIUM_MS * (1 + this.stage.random()))
    this.#say(fault)
    const faultMs = this.stage.nowMs()
    const limits: Limits = await FAULTS[fault](this)
    await this.pass(limits.lastsMs ?? 3 * MEDIUM_MS)
    this.#isSending = false
    const isDone = ({ runs, isCrashing }: Job): boolean => isCrashing || runs.some(({ endMs }) => endMs !== undefined)
    await this.until('all jobs have run', () => this.jobs.every(isDone))
    await this.#checkLog()
    await this.#checkShares()
    this.#checkLimits(limits, faultMs)
  }

  #say(line: string): void {
    this.#trace?.(`${Math.round(this.stage.nowMs())} ms: ${line}`)
  }

  readonly #fail = (error: unknown): void => {
    this.#failure ??= error
  }

  /** Meanwhile sends jobs, and restarts killed workers. */
  async pass(ms: number, isOver = () => false): Promise<void> {
    const { stage } = this
    for (const endMs = stage.nowMs() + ms; stage.nowMs() < endMs && !isOver();) {
      for (; this.#restartsMs[0] <= stage.nowMs(); this.#restartsMs.shift()) this.startWorker()
      if (stage.nowMs() >= this.#sendAtMs) {
        this.#sendAtMs = stage.nowMs() + SEND_MS
        const isMedium = this.jobs.length % MEDIUM_EVERY === 0
        if (this.#isSending) this.send({ ms: isMedium ? MEDIUM_MS : SHORT_MS })
      }
      await stage.pass(Math.ceil(Math.min(endMs, this.#sendAtMs) - stage.nowMs()), isOver)
      if (this.#failure !== undefined) throw this.#failure
    }
  }

  async until(what: string, isSo: () => boolean): Promise<void> {
    await this.pass(6 * LONG_MS, isSo)
    assert(isSo(), `timed out waiting until ${what}`)
  }

  send({
    ms,
    partition = below(this.stage.random, PARTITIONS),
    isCrashing = false,
  }: Partial<Job> & { ms: number }): void {
    const id = this.jobs.push({ ms, partition, sentMs: this.stage.nowMs(), isCrashing, runs: [] }) - 1
    const { process, topics, producers } = this.sender
    process.enter(() => {
      producers[partition] ??= topics![0].producer({ partition })
      producers[partition].append(id).catch(this.#fail)
    })
  }

  burst(count: number): void {
    for (let sent = 0; sent < count; sent++) this.send({ ms: SHORT_MS })
  }

  startWorker(): void {
    const number = this.#workers.length + 1
    const onError = (error: unknown): void => void (worker.isOver || this.#fail(error))
    const run = async (walrus: Walrus): Promise<void> => {
      const [jobs, done] = await topicsOf(walrus)
      const [audit] = await Promise.all([1, 500].map((args) => walrus.spawn(service, { args })))
      const consumer = jobs.consumer('workers', { checkpoint: 'each' })
      let isStopping = false
      worker.stop = async (deadlineMs) => {
        isStopping = true
        if (deadlineMs !== undefined) await consumer.close({ deadlineMs })
        await walrus.close()
      }
      const handle = async ({ value: id }: { value: number }, { signal }: DeliveryContext): Promise<void> => {
        if (worker.isOver) return
        const job = this.jobs[id]
        const run: Run = { worker, startMs: this.stage.nowMs() }
        job.runs.push(run)
        this.#say(`worker ${number} starts job ${id} of ${job.ms} ms in partition ${job.partition}`)
        if (job.isCrashing) this.kill(worker)
        await sleep(job.ms, signal)
        await audit.ask.note()
        await done.append(id)
        run.endMs = this.stage.nowMs()
      }
      await consumer.each(handle, { parallel: PARALLEL, order: 'none', deadLetters: 'dead' }).catch((error) => {
        if (!isStopping || error.code !== 'CLOSED') throw error
      })
    }
    const worker = { process: this.stage.start(run, onError), isOver: false } as Worker
    this.#workers.push(worker)
    this.#say(`worker ${number} is started`)
  }

  stop(worker: Worker, deadlineMs?: number): void {
    this.#say(`worker ${this.#workers.indexOf(worker) + 1} is stopped`)
    worker.process.enter(() => void worker.stop(deadlineMs).then(() => this.#end(worker), this.#fail))
  }

  kill(worker: Worker, restartMs = RESTART_MS): void {
    this.#end(worker)
    this.#restartsMs.push(this.stage.nowMs() + restartMs)
  }

  #end(worker: Worker): void {
    this.#say(`worker ${this.#workers.indexOf(worker) + 1} has ended`)
    worker.isOver = true
    worker.endMs = this.stage.nowMs()
    worker.process.kill()
  }

  /** The group catches up, every healthy job has stored its result, and only a crashing one is a dead letter. */
  async #checkLog(): Promise<void> {
    const [jobs, ...results] = this.sender.topics!
    let stored: number[][] | undefined
    const read = async (): Promise<void> => {
      while ((await jobs.describeGroup('workers')).lag > 0) await sleep(SEND_MS)
      const values: number[][] = [[], []]
      for (const [index, topic] of results.entries())
        for await (const batch of topic.read()) for (const { value } of batch) values[index].push(value)
      stored = values
    }
    this.sender.process.enter(() => void read().catch(this.#fail))
    await this.until('the group has no lag', () => stored !== undefined)
    const [done, dead] = stored!
    const ids = (isCrashing: boolean): number[] =>
      this.jobs.flatMap((job, id) => (job.isCrashing === isCrashing ? [id] : []))
    assert.deepEqual(dead, ids(true), `jobs ${dead} are dead letters`)
    assert.deepEqual(new Set(done), new Set(ids(false)), 'each healthy job has stored its result')
  }

  /** Sends a job to each partition of the idle group, to see which worker has it. */
  async #checkShares(): Promise<void> {
    await this.pass(RESTART_MS + SLACK_MS)
    for (let partition = 0; partition < PARTITIONS; partition++) this.send({ ms: SHORT_MS, partition })
    const probes = this.jobs.slice(-PARTITIONS)
    await this.until('each partition is served', () => probes.every(({ runs }) => runs.length > 0))
    const shares = this.living.map((worker) => probes.filter(({ runs }) => runs[0].worker === worker).length)
    assert.deepEqual(shares, new Array(WORKERS).fill(PARTITIONS / WORKERS), `the workers have ${shares} partitions`)
  }

  runsOf(worker: Worker, partition?: number): Run[] {
    const jobs = this.jobs.filter((job) => job.partition === (partition ?? job.partition))
    return jobs.flatMap(({ runs }) => runs.filter((run) => run.worker === worker))
  }

  /**
   * Whether a later halt of a `Drain` explains the wait. One begins when a run that outlasted the previous halt ends, while runs that
   * have started beside it go on. It lasts for at most `HALT_CALLS` mean calls. If those runs end sooner, the partition moves at once,
   * and otherwise later.
   */
  #isInLaterHalt({ partition, fromMs, run }: Wait, faultMs: number): boolean {
    return this.#workers.some((worker) => {
      const runs = this.runsOf(worker, partition)
      const isMoved = (afterMs: number): boolean =>
        this.#workers.some(
          (other) => other !== worker && this.runsOf(other, partition).some(({ startMs }) => startMs >= afterMs),
        )
      return runs.some(({ startMs, endMs: haltMs }) => {
        if (haltMs === undefined || haltMs > fromMs + SLACK_MS || !isMoved(haltMs)) return false
        const beside = runs.filter((other) => other.startMs <= haltMs && overMs(other) > haltMs)
        // The previous halt began between these two times.
        const earliestMs = Math.max(startMs, faultMs)
        const latestMs = Math.min(haltMs, ...beside.map((other) => other.startMs)) - DRAIN_HALT_MS
        if (beside.length === 0 || latestMs < earliestMs) return false
        const ended = runs.filter((other) => overMs(other) >= earliestMs && overMs(other) <= haltMs)
        const meansMs = [latestMs, ...ended.map(overMs).filter((ms) => ms < latestMs)].map((sinceMs) =>
          meanMs(ended.filter((other) => overMs(other) >= sinceMs)),
        )
        const expiryMs = haltMs + Math.max(DRAIN_HALT_MS, HALT_CALLS * Math.max(...meansMs))
        const idleMs = Math.max(...beside.map(overMs))
        return run.startMs <= Math.min(expiryMs, idleMs) + SLACK_MS && (run.startMs < idleMs || run.worker !== worker)
      })
    })
  }

  #checkLimits({ waitMs, mayRepeat, repeatsMax = PARALLEL }: Limits, faultMs: number): void {
    const repeatedIn = new Map<Worker, number>()
    const waitsMs: number[] = []
    for (const [id, { ms, partition, sentMs, isCrashing, runs }] of this.jobs.entries()) {
      assert(runs.length <= CRASHES_MAX + (isCrashing ? 0 : 1), `job ${id} ran ${runs.length} times`)
      const excused = runs.length > 1 ? runs.filter(mayRepeat) : []
      assert(runs.length - excused.length <= 1, `job ${id} of ${ms} ms ran again without a reason`)
      for (const { worker } of excused) repeatedIn.set(worker, (repeatedIn.get(worker) ?? 0) + 1)
      let fromMs = sentMs
      for (const run of runs) {
        const wait = { partition, fromMs, run }
        const waitedMs = Math.round(run.startMs - fromMs)
        const isAllowed = waitedMs <= waitMs(wait) || this.#isInLaterHalt(wait, faultMs)
        if (isAllowed && waitedMs > waitMs(wait)) this.halted.push(wait)
        assert(isAllowed, `job ${id} of ${ms} ms waited for ${waitedMs} ms in partition ${partition}`)
        if (ms === SHORT_MS && run === runs[0]) waitsMs.push(waitedMs)
        if (run.endMs !== undefined) break
        fromMs = Math.max(run.startMs, run.worker.endMs ?? faultMs)
      }
    }
    for (const count of repeatedIn.values()) assert(count <= repeatsMax, `${count} runs of one worker were repeated`)
    waitsMs.sort((one, other) => one - other)
    const [median, most] = [waitsMs[waitsMs.length >> 1], waitsMs.at(-1)]
    this.#say(`short jobs waited for ${median} ms in the median, and ${most} ms at most`)
    this.#say(`runs repeated, by worker: ${[...repeatedIn.values()]}`)
  }
}
