import assert from 'node:assert/strict'
import { checkEntitiesOptions } from '#actors/entities/entities-options.js'
import { entityOptionsOf, keyText } from '#actors/entities/entity-type.js'
import type { DeduplicationKey } from '#actors/entities/routing/messages.js'
import { PartitionRoutes } from '#actors/entities/routing/partition-routes.js'
import { Senders } from '#actors/entities/routing/senders.js'
import { defineRunner } from '#actors/entities/runner.js'
import { changeWithoutRunner } from '#actors/entities/storage/stored-changes.js'
import { storedEntitiesOf } from '#actors/entities/storage/stored-entities.js'
import { defineJournaledActor } from '#actors/journal/define-journaled-actor.js'
import { partitionOfKey } from '#actors/log/append/partitioner.js'
import { thisClock } from '#actors/runtime/due-alarm.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import type { TortureCounts, Trace } from '../../../../core/test/simulation/run-seeds.js'
import { below, type Random } from '../../../../core/test/support/random.js'
import { Link, SimulatedEntityLog, TOPICS } from './simulated-kind-log.js'
import { SLOW_COMMIT_MS, settle } from './worlds.js'

/** A reminder, and how its handler behaves. Its tag is unique. */
interface Plan {
  name: string
  tag: string
  at: number
  everyMs?: number
  isSlow: boolean
}

/** A declaration of the reminder `JOB`. The command waits for `waitMs` after `remind`, and the handler before it persists. */
interface Job {
  cron: string
  missed: 'one' | 'each'
  waitMs: number
}

type Event =
  | { op: 'declare'; nowMs: number }
  | { op: 'occurred'; dueAt: number; isExtra: boolean; nowMs: number }
  | { op: 'set'; plan: Plan }
  | { op: 'rang'; plan: Plan; nowMs: number }
  | { op: 'cancel'; name: string }
  | { op: 'record'; tag: string }

interface Alarms {
  set(plan: Plan): void
  setLater(plan: Plan): void
  /** Sets the reminder without persisting an event. */
  setQuietly(plan: Plan): void
  setAndFail(plan: Plan): void
  cancel(name: string): void
  record(tag: string): void
  ring(plan: Plan): void
  declare(job: Job): void
  occur(waitMs: number): void
  count(): number
}

const JOB = 'job'
/** The manual's bound for a due reminder after a remedy: the longest backoff, and the reopening of its partition. */
const RESUME_MS = 70_000
const START_MS = Date.UTC(2030, 0, 1)
/** Both match each of the story's first seconds, up to `JOB_END_MS`. */
const CRONS = ['0-15 0 0 * * *', '0-15 0 * * * *']
const JOB_END_MS = START_MS + 15_000

const sleep = (ms: number): Promise<void> => new Promise((resolve) => thisClock.after(ms, resolve))

/** Defines an entity with reminders. Its state is the number of its events. */
function alarmsOf(mayFail: () => void) {
  const same = (count: unknown): number => {
    mayFail()
    return count as number
  }
  return defineJournaledActor<Alarms, number, Event>({
    initial: 0,
    apply: (count) => count + 1,
    snapshot: same,
    restore: same,
    commands: (_context, { state, persist, remind, cancelReminder, currentReminder }) => {
      const arm = (plan: Plan): void => remind(plan.name, { at: plan.at, everyMs: plan.everyMs }).ring(plan)
      const set = (plan: Plan): Promise<void> => {
        arm(plan)
        return persist({ op: 'set', plan })
      }
      return {
        set,
        async setLater(plan) {
          await undefined
          return set(plan)
        },
        setQuietly: arm,
        setAndFail(plan) {
          arm(plan)
          throw new Error('told to fail')
        },
        cancel(name) {
          cancelReminder(name)
          return persist({ op: 'cancel', name })
        },
        record: (tag) => persist({ op: 'record', tag }),
        ring(plan) {
          mayFail()
          const event: Event = { op: 'rang', plan, nowMs: thisClock.dateMs() }
          return plan.isSlow ? Promise.resolve().then(() => persist(event)) : persist(event)
        },
        async declare({ waitMs, ...calendar }) {
          const nowMs = thisClock.dateMs()
          remind(JOB, calendar).occur(waitMs)
          if (waitMs > 0) await sleep(waitMs)
          return persist({ op: 'declare', nowMs })
        },
        async occur(waitMs) {
          if (waitMs > 0) await sleep(waitMs)
          mayFail()
          const { dueAt, isExtra } = currentReminder()!
          return persist({ op: 'occurred', dueAt, isExtra, nowMs: thisClock.dateMs() })
        },
        count: state,
      }
    },
  })
}

interface Process {
  readonly system: TestSystem
  readonly link: Link
  readonly senders: Senders
  /** Stops the runner gracefully and starts another. If `between` is given, it is called after the stop and before the start. */
  restartRunner(between?: () => void): void
  open: number
}

const NAMES = ['a', 'b', 'c']
const FOREVER = { timeoutMs: Number.POSITIVE_INFINITY }

/**
 * Sets, cancels and runs reminders and deletes entities, while processes die and stall, appends and handlers fail, states are compacted or
 * lost, and the clock jumps in both directions. The events are the record of what happened. It checks that:
 *
 * - a reminder fires once, or once per period, and fires early at most as often as `runReminder` was called;
 * - no nominal time of a calendar runs twice, and none is skipped while the same calendar is declared again and again;
 * - a reminder does not fire if it was cancelled, replaced or deleted, or if its command failed;
 * - once the faults stop, all other reminders fire;
 * - a deletion happens once, and does not affect the state built by later events;
 * - once all reminders have fired or been cancelled, none is listed, failing or overdue;
 * - a subscription's record is handled once, even across deletions.
 */
export class ReminderStory {
  readonly #random: Random
  readonly #counts: TortureCounts
  readonly #trace: Trace | undefined
  readonly #spansProcesses: boolean
  readonly #log: SimulatedEntityLog
  readonly #kind
  readonly #keys: string[]
  readonly #timers = new Set<{ atMs: number; action: () => void }>()
  readonly #processes: Process[] = []
  /** The tags of acknowledged reminders that were set without an event, by key. */
  readonly #quiet = new Map<string, string[]>()
  readonly #failed = new Set<string>()
  readonly #deletions = new Map<string, { sent: number; acknowledged: number }>()
  /** How often `runReminder` was called, by key and name. */
  readonly #runs = new Map<string, number>()
  readonly #violations: unknown[] = []
  #failureRate: number
  #nowMs = 0
  #dateShiftMs = START_MS
  #latestMs = 0
  #tags = 0

  constructor(spansProcesses: boolean, random: Random, counts: TortureCounts, trace?: Trace) {
    this.#random = random
    this.#counts = counts
    this.#trace = trace
    this.#spansProcesses = spansProcesses
    this.#log = new SimulatedEntityLog(random, 1 + below(random, 2), spansProcesses)
    this.#log.failureRate = random() < 0.5 ? 0 : random() * 0.02
    this.#log.unknownRate = random() < 0.5 ? 0 : random()
    this.#log.outageRate = random() < 0.5 ? 0 : random() * 0.2
    this.#failureRate = random() < 0.5 ? 0 : random() * 0.3
    this.#keys = Array.from({ length: 2 + below(random, 6) }, (_, index) => `k${index}`)
    const definition = alarmsOf(() => {
      if (random() < this.#failureRate) throw new Error('bad luck')
    })
    const settings = checkEntitiesOptions({
      topic: 'lists',
      awakeMax: 1 + below(random, 4),
      idleMs: 1 + below(random, 500),
      replayMax: 2 + below(random, 60),
      supervision: { pauseMs: 1, pauseMsMax: 4, restartsMax: Number.POSITIVE_INFINITY },
    })
    this.#kind = { options: entityOptionsOf(definition), settings }
  }

  async run(): Promise<void> {
    const real = { ...thisClock }
    thisClock.dateMs = () => this.#nowMs + this.#dateShiftMs
    thisClock.after = (ms, action) => {
      const timer = { atMs: this.#nowMs + ms, action }
      this.#timers.add(timer)
      return { cancel: () => this.#timers.delete(timer) }
    }
    try {
      for (let count = this.#spansProcesses ? 3 : 1; count > 0; count--) this.#processes.push(this.#start())
      await this.#act()
      await this.#lastingFault()
      await this.#end()
    } finally {
      Object.assign(thisClock, real)
    }
  }

  async #act(): Promise<void> {
    const random = this.#random
    const faultRate = random() * 0.015
    for (let action = 300 + below(random, 1_000); action > 0; action--) {
      const choice = random()
      const index = below(random, this.#processes.length)
      const process = this.#processes[index]
      if (choice < faultRate) this.#fault(index)
      else if (choice < 0.08) await this.#passTime(below(random, 200))
      else if (choice < 0.65) for (let steps = below(random, 8); steps > 0; steps--) this.#log.step()
      else if (process.link.isPaused) process.link.isPaused = random() < 0.9
      else if (choice < 0.73) this.#send(process)
      else process.system.step()
      await settle()
      this.#counts.actions++
    }
  }

  /** Reminders become due during a fault that lasts. The story has no new messages then, because a full disk would refuse them. */
  async #lastingFault(): Promise<void> {
    const [log, random] = [this.#log, this.#random]
    const index = below(random, this.#processes.length)
    const stored = log.partitions[below(random, log.partitions.length)][TOPICS[below(random, TOPICS.length)]]
    const faults: Record<string, () => void> = {
      'full disk': () => Object.assign(log, { isFull: true }),
      'slow commits': () => Object.assign(log, { commitMs: SLOW_COMMIT_MS }),
      'blocked thread': () => Object.assign(this.#processes[index].link, { isPaused: true }),
      'missing segment': () => {
        stored.missing = { from: below(random, stored.next), to: stored.next }
        if (random() < 0.5) this.#kill(index)
      },
      'states repaired': () => {
        for (const each of this.#processes.keys()) this.#kill(each)
        for (const { states } of log.partitions) {
          const from = below(random, states.next)
          const to = from + below(random, states.next - from + 1)
          const records = states.records.filter(({ offset }) => offset < from || offset >= to)
          if (from < to) Object.assign(states, { records, gap: [from, to], owner: undefined })
        }
      },
    }
    const name = Object.keys(faults)[below(random, Object.keys(faults).length)]
    this.#trace?.(`lasting: ${name}`)
    this.#counts.faults.set(`lasting: ${name}`, (this.#counts.faults.get(`lasting: ${name}`) ?? 0) + 1)
    faults[name]()
    await (log.commitMs > 0 ? this.#runFor(1_000, SLOW_COMMIT_MS) : this.#runFor(15_000, 1_500))
    Object.assign(log, { isFull: false, commitMs: 0 })
    stored.missing = undefined
  }

  #start(): Process {
    this.#counts.recoveries++
    const system = new TestSystem({ threads: 1, seed: below(this.#random, 2 ** 31), settle })
    const link = new Link()
    const run = () => {
      const ref = system.spawnIn(
        0,
        defineRunner<undefined>(() => ({ ...this.#kind, log: this.#log.viewOf(link) })),
      )
      ref.tell.open()
      return ref
    }
    let runner = run()
    const senders = new Senders(new PartitionRoutes(system.kernel(0), this.#log.viewOf(link)), async () => {})
    let isBetween = false
    const restartRunner = (between?: () => void): void => {
      if (isBetween) return
      const stopped = system.kernel(0).stop(runner)
      isBetween = between !== undefined
      if (!isBetween) runner = run()
      else
        void stopped.then(() => {
          isBetween = false
          between!()
          runner = run()
        })
    }
    return { system, link, senders, restartRunner, open: 0 }
  }

  #kill(index: number): void {
    const { link } = this.#processes[index]
    link.isDead = true
    this.#log.evict(link)
    this.#processes[index] = this.#start()
  }

  #fault(index: number): void {
    const { link, restartRunner } = this.#processes[index]
    const faults: Record<string, () => void> = {
      'process died': () => this.#kill(index),
      'runner left': restartRunner,
      'changed without a runner': () =>
        restartRunner(this.#spansProcesses ? undefined : () => this.#changeAlone(this.#processes[index], link)),
      compaction: () => this.#log.compact(),
      'clock jumped': () => {
        this.#dateShiftMs += below(this.#random, 6_000) - 3_000
      },
      'presumed dead': () => {
        link.isPaused = this.#spansProcesses
        this.#log.evict(link)
      },
      'states lost': () => {
        for (const each of this.#processes.keys()) this.#kill(each)
        for (const { states } of this.#log.partitions) Object.assign(states, { records: [], owner: undefined })
      },
    }
    const name = Object.keys(faults)[below(this.#random, Object.keys(faults).length)]
    this.#trace?.(`process ${index}: ${name}`)
    this.#counts.faults.set(name, (this.#counts.faults.get(name) ?? 0) + 1)
    faults[name]()
  }

  /** Deletes an entity or runs a reminder while no runner is active. The change races with the start of the next runner. */
  #changeAlone(process: Process, link: Link): void {
    if (link.isDead) return
    const keyIndex = below(this.#random, this.#keys.length)
    const key = this.#keys[keyIndex]
    const reminder = keyIndex % 2 === 0 || this.#random() < 0.5 ? NAMES[below(this.#random, NAMES.length)] : undefined
    const deletions = reminder === undefined ? this.#noteDeletion(key) : this.#noteRun(key, reminder)
    const change = { key, reminder, partition: partitionOfKey(Buffer.from(key), this.#log.partitions.length) }
    const outcome = changeWithoutRunner(this.#log.viewOf(link), change, this.#random).catch((error) =>
      /^(DISK_FULL|SEGMENT_CORRUPT|\w+_FENCED)$/.test(error.code) ? undefined : Promise.reject(error),
    )
    this.#await(process, outcome, (isDone) => isDone && deletions && deletions.acknowledged++)
  }

  #noteRun(key: string, name: string): undefined {
    this.#trace?.(`run ${key} ${name}`)
    this.#runs.set(`${key} ${name}`, (this.#runs.get(`${key} ${name}`) ?? 0) + 1)
  }

  #noteDeletion(key: string): { sent: number; acknowledged: number } {
    const deletions = this.#deletions.get(key) ?? { sent: 0, acknowledged: 0 }
    this.#deletions.set(key, deletions)
    deletions.sent++
    this.#trace?.(`delete ${key}`)
    return deletions
  }

  async #passTime(ms: number): Promise<void> {
    this.#nowMs += ms
    this.#log.passTo(this.#nowMs)
    for (const timer of [...this.#timers]) if (timer.atMs <= this.#nowMs && this.#timers.delete(timer)) timer.action()
    for (const { system, link } of this.#processes) if (!link.isPaused) await system.runAt(this.#nowMs)
  }

  #send(process: Process): void {
    const random = this.#random
    const keyIndex = below(random, this.#keys.length)
    const key = this.#keys[keyIndex]
    if (keyIndex < 3 && random() < 0.3) return this.#sendToJob(process, keyIndex)
    const tag = String(this.#tags++)
    const name = NAMES[below(random, NAMES.length)]
    const plan: Plan = { name, tag, at: thisClock.dateMs() + below(random, 1_500), isSlow: random() < 0.3 }
    const id = random() < 0.3 ? `id ${tag}` : undefined
    this.#latestMs = Math.max(this.#latestMs, plan.at)
    const choice = random()
    if (choice < 0.3) this.#ask(process, key, 'set', plan, id)
    else if (choice < 0.37) this.#ask(process, key, 'set', { ...plan, everyMs: 300 + below(random, 700) }, id)
    else if (choice < 0.47) this.#ask(process, key, 'setLater', plan, id)
    else if (choice < 0.62) {
      const quiet = this.#quiet.get(key) ?? []
      this.#quiet.set(key, quiet)
      this.#ask(process, key, 'setQuietly', { ...plan, name: tag }, id, () => quiet.push(tag))
    } else if (choice < 0.66) {
      this.#failed.add(tag)
      this.#ask(process, key, 'setAndFail', plan, id)
    } else if (choice < 0.76) this.#ask(process, key, 'cancel', name, id)
    else if (choice < 0.8) {
      this.#noteRun(key, name)
      this.#await(process, process.senders.runReminder(key, name, FOREVER))
    } else if (choice < 0.88 || keyIndex % 2 === 0) {
      const offset = below(random, 2 + Math.floor(this.#tags / 8))
      this.#ask(process, key, 'record', `record ${offset}`, ['source', offset])
    } else {
      const deletions = this.#noteDeletion(key)
      this.#await(process, process.senders.delete(key, FOREVER), () => deletions.acknowledged++)
    }
  }

  /** The first key runs each missed occurrence. The second changes its calendar, and may be deleted. */
  #sendToJob(process: Process, keyIndex: number): void {
    const random = this.#random
    const key = this.#keys[keyIndex]
    if (random() < 0.2) {
      this.#noteRun(key, JOB)
      this.#await(process, process.senders.runReminder(key, JOB, FOREVER))
      return
    }
    const cron = CRONS[keyIndex === 1 ? below(random, 2) : 0]
    const job: Job = { cron, missed: keyIndex === 0 ? 'each' : 'one', waitMs: 300 * below(random, 3) }
    this.#ask(process, key, 'declare', job)
  }

  #ask(
    process: Process,
    key: string,
    method: keyof Alarms,
    arg: unknown,
    mark?: DeduplicationKey,
    then?: (answer: unknown) => void,
  ) {
    this.#trace?.(`${method} ${key} ${JSON.stringify(arg)} ${mark}`)
    this.#await(process, process.senders.get(key).request(method, [arg], mark, FOREVER), then)
  }

  #await(process: Process, answer: Promise<unknown>, then?: (answer: unknown) => void): void {
    const onRefusal = (error: { code: string }): void => {
      if (!['ACTOR_FAILED', 'ALREADY_DONE', 'UNKNOWN_OUTCOME', 'DISK_FULL'].includes(error.code))
        this.#violations.push(error)
    }
    process.open++
    void answer.then(then, onRefusal).finally(() => process.open--)
  }

  async #runFor(ms: number, stepMs: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= stepMs) {
      await this.#passTime(stepMs)
      for (let steps = 1; steps > 0; await this.#passTime(0)) for (steps = 0; steps < 50 && this.#log.step();) steps++
    }
  }

  async #drain(): Promise<void> {
    for (let rounds = 0; this.#processes.some(({ open }) => open > 0); rounds++) {
      assert(rounds < 300, 'messages are never answered')
      await this.#runFor(200, 200)
    }
  }

  async #end(): Promise<void> {
    this.#log.failureRate = 0
    this.#log.outageRate = 0
    this.#failureRate = 0
    for (const { link } of this.#processes) link.isPaused = false
    await this.#drain()
    // Send no messages for longer than the maximum backoff, so that only reminders activate their entities.
    await this.#runFor(Math.max(this.#latestMs - thisClock.dateMs(), 0) + RESUME_MS, 10_000)
    const endMs = thisClock.dateMs()
    // There are at most 16 slow occurrences. Use small steps, because with a small `awakeMax` each reminder needs its own step.
    for (let count = 0; count < 16 && this.#isJobRunning(); count++) await this.#runFor(600, 50)
    await this.#runFor(2_000, 20)
    const counts = new Map<string, unknown>()
    for (const key of this.#keys) this.#checkEvents(key, endMs)
    for (const key of this.#keys) assert(this.#checkJob(key) > JOB_END_MS, `an occurrence of ${key} is lost`)
    // Cancel all reminders, because periodic ones would keep changing the event count.
    for (const key of this.#keys) for (const name of [...NAMES, JOB]) this.#ask(this.#processes[0], key, 'cancel', name)
    await this.#drain()
    const stored = storedEntitiesOf('lists', this.#log.viewOf(new Link()).partitions, assert.fail as never, () => {})
    const listed = stored.reminders().then(({ reminders }) => assert.deepEqual(reminders, []))
    this.#await(this.#processes[0], listed)
    await this.#drain()
    for (const { system } of this.#processes)
      for (const { reminders } of system.kernel(0).snapshot().actors)
        if (reminders !== undefined) assert.deepEqual(reminders, { topic: 'lists', failing: 0, overdue: 0 })
    this.#kill(0)
    for (const key of this.#keys)
      this.#ask(this.#processes[0], key, 'count', undefined, undefined, (count) => counts.set(key, count))
    await this.#drain()
    if (this.#violations.length > 0) throw this.#violations[0]
    for (const key of this.#keys) assert.equal(counts.get(key), this.#checkEvents(key, 0), `the state of ${key}`)
  }

  #isJobRunning(): boolean {
    return this.#keys.some((key) => this.#checkJob(key) <= JOB_END_MS)
  }

  /** Checks the occurrences of a key's `JOB`. Returns the nominal time that has to run next, or infinity if there is none. */
  #checkJob(key: string): number {
    const records = this.#log.partitions.flatMap(({ events }) => events.records)
    const secondAfter = (ms: number): number => Math.max(1_000 * Math.floor(ms / 1_000) + 1_000, START_MS)
    let [lastMs, nextMs, extras] = [0, Number.POSITIVE_INFINITY, 0]
    for (const { headers, value } of records.filter((record) => keyText(record.key!) === key)) {
      const event = value as Event | null
      if (headers?.['deleted'] !== undefined) [lastMs, nextMs] = [0, Number.POSITIVE_INFINITY]
      if (event?.op === 'declare' && nextMs === Number.POSITIVE_INFINITY) nextMs = secondAfter(event.nowMs)
      if (event?.op !== 'occurred') continue
      if (event.isExtra) {
        assert(++extras <= (this.#runs.get(`${key} ${JOB}`) ?? 0), `${key} has too many extra runs`)
        continue
      }
      assert(event.dueAt > lastMs, `${key} has repeated the occurrence ${event.dueAt}`)
      if (key !== 'k1') assert.equal(event.dueAt, nextMs, `the next occurrence of ${key}`)
      lastMs = event.dueAt
      nextMs = secondAfter(key === 'k0' ? lastMs : Math.max(lastMs, event.nowMs))
    }
    return nextMs
  }

  /** Checks a key's events, and that its periodic reminders fired since `sinceMs`. Returns the number of events after the last deletion. */
  #checkEvents(key: string, sinceMs: number): number {
    const records = this.#log.partitions.flatMap(({ events }) => events.records)
    const pending = new Map<string, Plan>()
    const rangMs = new Map<string, number>()
    const periodsNext = new Map<string, number>()
    const runsLeft = new Map(this.#runs)
    const handled = new Set<string>()
    const erased = new Set<string>()
    let [count, deletions] = [0, 0]
    for (const { headers, value } of records.filter((record) => keyText(record.key!) === key)) {
      const event = value as Event | null
      this.#trace?.(`${key}: ${JSON.stringify(event ?? Object.keys(headers!))}`)
      if (headers?.['deleted'] !== undefined) {
        for (const { tag } of pending.values()) erased.add(tag)
        pending.clear()
        count = 0
        deletions++
      }
      if (event === null) continue
      count++
      if (event.op === 'set') pending.set(event.plan.name, event.plan)
      else if (event.op === 'cancel') pending.delete(event.name)
      else if (event.op === 'record')
        assert(handled.size < handled.add(event.tag).size, `${event.tag} was handled twice`)
      else if (event.op === 'rang') {
        const { name, tag, at, everyMs = Number.POSITIVE_INFINITY, isSlow } = event.plan
        const periodOf = (timeMs: number): number => Math.floor((timeMs - at) / everyMs)
        const isPending = pending.get(name)?.tag === tag
        const periodNext = periodsNext.get(tag) ?? 0
        assert(periodNext === 0 || everyMs !== Number.POSITIVE_INFINITY, `${tag} fired twice`)
        if (event.nowMs < at || periodOf(event.nowMs) < periodNext) {
          const left = runsLeft.get(`${key} ${name}`) ?? 0
          assert(left > 0, `${tag} fired early, or twice in a period`)
          runsLeft.set(`${key} ${name}`, left - 1)
        }
        periodsNext.set(tag, Math.max(periodOf(event.nowMs), periodNext) + 1)
        assert(!this.#failed.has(tag), `${tag} fired although its command failed`)
        assert(!erased.has(tag), `${tag} fired after a deletion`)
        // A handler that has already started is not aborted.
        assert(isPending || isSlow || name === tag, `${tag} fired although it was cancelled or replaced`)
        rangMs.set(tag, event.nowMs)
        if (isPending && everyMs === Number.POSITIVE_INFINITY) pending.delete(name)
      }
    }
    for (const { tag, everyMs } of pending.values())
      assert(everyMs !== undefined && rangMs.get(tag)! >= sinceMs, `${tag} of ${key} is lost`)
    if (deletions === 0) for (const tag of this.#quiet.get(key) ?? []) assert(rangMs.has(tag), `quiet ${tag} is lost`)
    const { sent = 0, acknowledged = 0 } = this.#deletions.get(key) ?? {}
    assert(acknowledged <= deletions && deletions <= sent, `${key} has ${deletions} deletions for ${sent} messages`)
    return count
  }
}
