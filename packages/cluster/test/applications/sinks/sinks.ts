// The workload and the rules of the stories with sinks, on a cluster and on a shared log. Each process appends to one topic, and copies that
// topic to the `Database` with `eachBatch`, as a member of one group.

import assert from 'node:assert/strict'
import type { BatchContext, Consumer, LogRecord, Topic, Walrus } from '@walrus-log/actors'
// `eachBatch` loads this, which virtual time would not wait for.
import '@walrus-log/actors/internal/log/groups/each/batch-run.js'
import { CONTROL_HEADER, isControlRecord } from '@walrus-log/actors/internal/log/read/control-records.js'
import { ConsumerProgress, systemErrorCode } from '@walrus-log/core'
import { SESSION_TIMEOUT_MS } from '#cluster/groups/session-timeout.js'
import { below, type Random } from '../../../../core/test/support/random.js'
import { isOutage } from '../../bank/bank.js'
import { oneOf } from '../../world/events.js'
import { type After, AILMENTS, Database, type Row, type Surroundings } from './database.js'

export const TOPIC = 'orders'
const GROUP = 'warehouse'
/** Everything must be stored, and the lag must be 0, this long after the last fault. A late request to the database takes up to 40 s of it. */
export const FINISH_MS = 90_000
const POLL_MS = 500
const PARTITIONS_MAX = 5
/** The share of stories in which all sinks die at the end, and one without `follow` catches up. */
const CATCH_UP_SHARE = 1 / 4
/** What the usual seeds must have caused. */
export const EFFECTS = [
  '(catch-ups without follow)',
  '(commits of aborted calls)',
  '(cursors checked)',
  '(hidden offsets)',
  '(records repeated without positions)',
  '(resets)',
  '(stale writes refused)',
  '(trims)',
]

interface Order {
  id: number
  padding: string
}

export interface SinkOptions {
  /** With `none`, `eachBatch` gets no `positions`. With `unchecked`, the database does not compare them with `previous`. */
  positions: 'compared' | 'unchecked' | 'none'
  partitions: number
  /** The longest pause between two appends of a process. */
  pauseMsMax: number
  hiddenShare: number
  retryMs: number
  batch: { recordsMax: number; bytesMax: number; waitMs: number; timeoutMs: number | undefined }
}

export function chooseSinkOptions(random: Random): SinkOptions {
  return {
    positions: oneOf(random, ['compared', 'compared', 'compared', 'none'] as const),
    partitions: 1 + below(random, 3),
    pauseMsMax: oneOf(random, [1000, 4000]),
    hiddenShare: oneOf(random, [0, 0.2, 0.6]),
    retryMs: oneOf(random, [20, 300, 2000]),
    batch: {
      recordsMax: oneOf(random, [2, 5, 1000]),
      bytesMax: oneOf(random, [400, 2000, 1_000_000]),
      waitMs: oneOf(random, [0, 100, 1500]),
      timeoutMs: oneOf(random, [undefined, 500, 3000]),
    },
  }
}

/** A process of either world. */
export interface Process {
  readonly name: string
  readonly isOver: boolean
  readonly after: After
  run<Result>(use: (walrus: Walrus) => Promise<Result>): Promise<Result>
  /** Like SIGSTOP. Returns a function that resumes the process. */
  freeze(): () => void
  kill(): void
}

export interface Sink {
  readonly process: Process
  isStopping: boolean
  consumer?: Consumer<Order>
}

/** A fault or a command. It may return a function that ends it. */
export type SinkEvent = [name: string, action: () => (() => void) | undefined]

const pause = ({ after }: Process, ms: number): Promise<void> => new Promise((resolve) => void after(ms, resolve))
const isPassing = (error: unknown): boolean => isOutage(error) || systemErrorCode(error) === 'DISK_FULL'
const nameOf = ({ partition, offset, id }: Row): string => `${partition}/${offset} (${id})`

export class Sinks {
  readonly database: Database
  /** How much longer a sink's handler takes before it sends its request. */
  workMs: (sink: Sink) => number = () => 0
  isAppending = true
  /** How many processes are frozen in a call. Such a fault outlasts its event. */
  frozen = 0
  readonly #around: Surroundings
  readonly #options: SinkOptions
  readonly #sinks: Sink[] = []
  readonly #acknowledged: Row[] = []
  /** Each cursor that a sink has begun to commit, and the number of rows at that time. */
  readonly #cursors: { partition: number; offset: number; rows: number }[] = []
  /** The processes' appends and commands that have not ended. */
  readonly #busy = new Set<{ process: Process }>()
  /** By partition: the records before this offset may have been removed. */
  readonly #trimmedBefore: number[] = []
  #ids = 0
  #freezesNextCall = false

  constructor(around: Surroundings, options: SinkOptions) {
    this.#around = around
    this.#options = options
    this.database = new Database(around, options.positions === 'compared')
  }

  /** Runs the story, and notes every commit meanwhile. Asking the log for the cursors would miss those that are soon overwritten. */
  async watchingCursors(story: () => Promise<void>): Promise<void> {
    const { maybeBegin } = ConsumerProgress.prototype
    const { rows } = this.database
    const cursors = this.#cursors
    ConsumerProgress.prototype.maybeBegin = function (...args) {
      const commit = maybeBegin.apply(this, args)
      for (const { partition, offset } of commit?.cursors ?? []) cursors.push({ partition, offset, rows: rows.length })
      return commit
    }
    try {
      await story()
    } finally {
      ConsumerProgress.prototype.maybeBegin = maybeBegin
    }
  }

  start(process: Process): Sink {
    const sink: Sink = { process, isStopping: false }
    const onError = (error: unknown): void => {
      if (process.isOver || (sink.isStopping && (isPassing(error) || systemErrorCode(error) === 'CLOSED'))) return
      this.#around.fail(new Error(`${process.name} has failed: ${error}`, { cause: error }))
    }
    this.#sinks.push(sink)
    this.#around.say(`${process.name} starts`)
    this.#keepBusy(process, async (walrus) => {
      const topic = await this.#open(process, walrus)
      if (sink.isStopping) return
      this.#consume(sink, topic).catch(onError)
      while (this.isAppending && !sink.isStopping) {
        await this.#append(topic)
        await pause(process, this.#around.random() * this.#options.pauseMsMax)
      }
    }).catch(onError)
    return sink
  }

  /** Stops the process's work as SIGTERM would. */
  async stop(sink: Sink): Promise<void> {
    const deadlineMs = oneOf(this.#around.random, [0, 5000])
    const unlessOutage = (error: Error): void => {
      if (!isPassing(error) && !/^(STOP_TIMEOUT|CONSUMER_FENCED)$/.test(systemErrorCode(error)))
        this.#around.fail(error)
    }
    sink.isStopping = true
    await sink.process.run(async (walrus) => {
      await sink.consumer?.close({ deadlineMs }).catch(unlessOutage)
      await walrus.close().catch(unlessOutage)
    })
    this.#around.say(`${sink.process.name} has stopped`)
  }

  #keepBusy(process: Process, use: (walrus: Walrus) => Promise<void>): Promise<unknown> {
    const work = { process }
    this.#busy.add(work)
    return process.run(use).finally(() => this.#busy.delete(work))
  }

  async #insist<Result>(process: Process, call: () => Promise<Result>): Promise<Result> {
    for (; ; await pause(process, POLL_MS)) {
      try {
        return await call()
      } catch (error) {
        if (!isPassing(error)) throw error
      }
    }
  }

  #open(process: Process, walrus: Walrus): Promise<Topic<Order>> {
    const { partitions } = this.#options
    return this.#insist(process, () =>
      walrus.topic<Order>(TOPIC, { codec: 'json', partitions }).catch((error) =>
        // Partitions have been added.
        systemErrorCode(error) === 'TOPIC_MISMATCH' ? walrus.topic<Order>(TOPIC) : Promise.reject(error),
      ),
    )
  }

  async #append(topic: Topic<Order>): Promise<void> {
    const { random } = this.#around
    const appendOne = async (): Promise<void> => {
      const key = `k${below(random, 12)}`
      if (random() < this.#options.hiddenShare) {
        await topic.append(null, { key, headers: { [CONTROL_HEADER]: true } })
        return this.#around.count('(hidden offsets)')
      }
      const id = this.#ids++
      const padding = '.'.repeat(oneOf(random, [0, 0, 100, 500]))
      const { partition, offset } = await topic.append({ id, padding }, { key })
      this.#acknowledged.push({ partition, offset, id })
    }
    const burst = Array.from({ length: oneOf(random, [1, 2, 8]) }, appendOne)
    await Promise.all(burst.map((one) => one.catch((error) => isPassing(error) || Promise.reject(error))))
  }

  async #consume(sink: Sink, topic: Topic<Order>, follow = true): Promise<void> {
    const { database } = this
    const { process } = sink
    const { batch, retryMs, positions } = this.#options
    let running: AbortSignal | undefined
    const store = async (records: LogRecord<Order>[], context: BatchContext): Promise<void> => {
      const { signal, attempt } = context
      const offsets = records.map(({ partition, offset }) => `${partition}/${offset}`)
      this.#around.say(`  ${process.name} gets ${offsets.join(' ')}, attempt ${attempt}`)
      try {
        assert(running === undefined || running.aborted, 'one call runs at a time')
        this.#checkBatch(records, context)
      } catch (error) {
        // `eachBatch` would retry it.
        this.#around.fail(error as Error)
      }
      running = signal
      if (this.#freezesNextCall) this.#freeze(process)
      try {
        await pause(process, this.workMs(sink) + this.#around.random() * 20)
        const rows = records.map(({ partition, offset, value }) => ({ partition, offset, id: value.id }))
        await database.store(process.after, rows, context)
      } finally {
        if (running === signal) running = undefined
      }
    }
    sink.consumer = topic.consumer(GROUP, { follow })
    await sink.consumer.eachBatch(store, {
      ...batch,
      retryMs: () => retryMs,
      positions: positions === 'none' ? undefined : () => database.positions(process.after),
    })
    assert(sink.isStopping || !follow, 'a sink runs until it is closed')
  }

  /** The process sends its request after its partitions have moved. */
  #freeze(process: Process): void {
    const { clock, random, say } = this.#around
    this.#freezesNextCall = false
    say(`${process.name} is frozen in its call`)
    const thaw = process.freeze()
    this.frozen++
    clock.after(SESSION_TIMEOUT_MS * (1 + random()), () => {
      this.frozen--
      thaw()
    })
  }

  #checkBatch(records: LogRecord<Order>[], { positions, previous }: BatchContext): void {
    const { recordsMax, bytesMax } = this.#options.batch
    const bytes = records.reduce((sum, { storedBytes }) => sum + storedBytes, 0)
    assert(records.length >= 1 && records.length <= recordsMax, 'a batch has 1 to recordsMax records')
    assert(records.length === 1 || bytes <= bytesMax, 'a batch of several records takes at most bytesMax')
    assert(!records.some(isControlRecord), 'a batch has no hidden record')
    const partitions = new Set(this.#options.positions === 'none' ? [] : records.map(({ partition }) => partition))
    for (const map of [positions, previous])
      assert.deepEqual(new Set(map.keys()), partitions, 'a batch has a position for each of its partitions')
  }

  /** Every story may choose this fault, because the comparison with `previous` exists for it. */
  readonly lateWrite: SinkEvent = [
    'a sink is frozen in its next call',
    () => {
      this.#freezesNextCall = true
      return () => {
        this.#freezesNextCall = false
      }
    },
  ]

  /** The faults of the database, and the commands of an operator. */
  get events(): SinkEvent[] {
    const { ailments } = this.database
    const ailing = AILMENTS.map(
      (ailment): SinkEvent => [
        `the database ${ailment}`,
        () => {
          ailments.add(ailment)
          return () => void ailments.delete(ailment)
        },
      ],
    )
    const grow = (topic: Topic<Order>) =>
      topic.alter({ partitions: Math.min(topic.config.partitions + 1, PARTITIONS_MAX) })
    const resume = (): void => this.#command((topic) => topic.resumeGroup(GROUP))
    const pauseGroup = (): (() => void) => {
      this.#command((topic) => topic.pauseGroup(GROUP))
      return resume
    }
    const reset = (): (() => void) => {
      // Only a sink with positions may be moved past records that it lacks.
      const to = this.#options.positions === 'none' ? 'start' : oneOf(this.#around.random, ['start', 'end'] as const)
      this.#command(async (topic, process) => {
        await topic.pauseGroup(GROUP)
        await pause(process, POLL_MS)
        await topic.resetGroup(GROUP, { to })
        this.#around.count('(resets)')
      })
      return resume
    }
    // Removes only what the database has.
    const trim = async (topic: Topic<Order>): Promise<void> => {
      const row = this.database.rows.at(-1)
      if (row === undefined) return
      this.#trimmedBefore[row.partition] = Math.max(this.#trimmedBefore[row.partition] ?? 0, row.offset + 1)
      await topic.trim({ partition: row.partition, before: row.offset + 1 })
      this.#around.count('(trims)')
    }
    return [
      ...ailing,
      ['the topic is trimmed', () => void this.#command(trim)],
      ['a partition is added', () => void this.#command(grow)],
      ['the group is paused', pauseGroup],
      ['the group is reset', reset],
    ]
  }

  /** A command may be refused, as when the group does not exist yet, or still has a partition. */
  #command(command: (topic: Topic<Order>, process: Process) => Promise<unknown>): void {
    const living = this.#sinks.filter(({ process, isStopping }) => !process.isOver && !isStopping)
    if (living.length === 0) return
    const { process } = oneOf(this.#around.random, living)
    this.#keepBusy(process, async (walrus) => void (await command(await this.#open(process, walrus), process))).catch(
      (error) => this.#around.say(`  a command has failed: ${error}`),
    )
  }

  /** Call this when the faults have ended, with a process that is no sink. Resolves when the sinks have caught up, and all rules hold. */
  finish(process: Process): Promise<void> {
    this.isAppending = false
    return process.run(async (walrus) => {
      const topic = await this.#open(process, walrus)
      while ([...this.#busy].some((work) => !work.process.isOver)) await pause(process, POLL_MS)
      if (this.#around.random() < CATCH_UP_SHARE) await this.#catchUpAlone(process, walrus, topic)
      for (; ; await pause(process, POLL_MS)) {
        // An append whose outcome was unknown may still arrive, so the log must be the same before and after.
        const before = await this.#insist(process, () => readRows(walrus))
        if (!(await this.#insist(process, () => this.#hasCaughtUp(topic)))) continue
        const rows = [...this.database.rows]
        const log = await this.#insist(process, () => readRows(walrus))
        if (log.length === before.length) return this.#checkRows(log, rows)
      }
    })
  }

  /** Replaces all sinks with one that ends when it has caught up, and then with one that follows. */
  async #catchUpAlone(process: Process, walrus: Walrus, topic: Topic<Order>): Promise<void> {
    const sink = { process, isStopping: false }
    for (const { process } of this.#sinks) process.kill()
    const log = await this.#insist(process, () => readRows(walrus))
    await this.#insist(process, async () => {
      await topic.resumeGroup(GROUP).catch(unlessUnknownGroup)
      await this.#consume(sink, topic, false)
    })
    const stored = new Set(this.database.rows.map(nameOf))
    for (const row of log) assert(stored.has(nameOf(row)), `a sink without follow has ended before ${nameOf(row)}`)
    this.#around.count('(catch-ups without follow)')
    this.#consume(sink, topic).catch(this.#around.fail)
  }

  async #hasCaughtUp(topic: Topic<Order>): Promise<boolean> {
    const group = await topic.describeGroup(GROUP).catch(unlessUnknownGroup)
    if (group === undefined) return false
    this.#around.say(`  the group has ${JSON.stringify(group.partitions)}`)
    // The process that should have resumed it may have died.
    if (group.isPaused) await topic.resumeGroup(GROUP)
    const isOwned = group.partitions.every(({ member }) => member !== null)
    if (group.isPaused || !isOwned || group.lag > 0 || this.database.inFlight > 0) return false
    // After a reset to the end, the lag is 0 until the sinks have loaded their positions.
    const ids = new Set(this.database.rows.map(({ id }) => id))
    return this.#acknowledged.every(({ id }) => ids.has(id))
  }

  #checkRows(kept: Row[], rows: Row[]): void {
    const { count } = this.#around
    // Of the records that were trimmed, the appends and the database are the only witnesses.
    const known = [...kept, ...this.#acknowledged.filter(({ offset }) => offset >= 0)]
    const trimmed = rows.filter(({ partition, offset }) => offset < (this.#trimmedBefore[partition] ?? 0))
    const log = [...new Map([...known, ...trimmed].map((row) => [nameOf(row), row])).values()]
    log.sort((one, other) => one.offset - other.offset)
    const firstIndexOf = new Map<string, number>()
    for (const [index, row] of rows.entries()) {
      const isRepeated = firstIndexOf.has(nameOf(row))
      assert(!isRepeated || this.#options.positions === 'none', `${nameOf(row)} is stored twice`)
      count(isRepeated ? '(records repeated without positions)' : '(records checked)')
      if (!isRepeated) firstIndexOf.set(nameOf(row), index)
    }
    for (let partition = 0; partition < PARTITIONS_MAX; partition++) {
      const stored = [...firstIndexOf.keys()].filter((name) => name.startsWith(`${partition}/`))
      const expected = log.filter((row) => row.partition === partition).map(nameOf)
      assert.deepEqual(stored, expected, `the database has the records of partition ${partition}, in order`)
    }
    // The offset of an append that was sent again may be unknown.
    const ids = new Set(log.map(({ id }) => id))
    for (const row of this.#acknowledged) assert(ids.has(row.id), `${nameOf(row)} is stored`)
    for (const { partition, offset, rows: storedCount } of this.#cursors) {
      const last = log.findLast((row) => row.partition === partition && row.offset < offset)
      const isStored = last === undefined || firstIndexOf.get(nameOf(last))! < storedCount
      assert(isStored, `the cursor ${partition}/${offset} has passed a record that the database lacked`)
      count('(cursors checked)')
    }
  }
}

function unlessUnknownGroup(error: unknown): undefined {
  if (systemErrorCode(error) !== 'UNKNOWN_GROUP') throw error
}

async function readRows(walrus: Walrus): Promise<Row[]> {
  const rows: Row[] = []
  for await (const batch of (await walrus.topic<Order>(TOPIC)).read())
    for (const record of batch)
      if (!isControlRecord(record))
        rows.push({ partition: record.partition, offset: record.offset, id: record.value.id })
  return rows
}
