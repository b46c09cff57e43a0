// The workload. Each process runs all of it, and starts again whatever fails.

import type { Consumer, Entities, JobContext, Producer, Topic, Walrus } from '@walrus-log/actors'
import { BATCH_BYTES_MAX } from '@walrus-log/actors/internal/log/direct/frames.js'
import { setImmediate } from '@walrus-log/actors/internal/runtime/timers.js'
import { systemErrorCode } from '@walrus-log/core'
import { below } from '../../../../core/test/support/random.js'
import { oneOf } from '../../world/events.js'
import { type Sharer, TIMEOUT_MS } from '../one-host.js'
import { nameOf, recordValue, type Sent, type StoredRecord } from './ledger.js'
import { openTasks, resultOf, type TaskRun, type Tasks } from './rules/queue.js'
import type { Worker } from './rules/repeats.js'
import type { Scene } from './scene.js'
import { COUNTER_KEYS, type Counter, openCounters, openTopics, type Topics } from './topics.js'

/** The longest pauses of an activity. It hurries only around a fault, because idle time costs little to simulate. */
const PAUSE_MS_HURRIED = 200
const PAUSE_MS = 6000
const RETRY_MS = 200
/** Longer than most faults. */
const LONG_JOB_MS = 15_000
const LARGE = { headers: { padding: new Uint8Array(BATCH_BYTES_MAX) } }
/** After these errors, a call may still take effect. */
const IN_DOUBT = ['UNKNOWN_OUTCOME', 'ASK_TIMEOUT', 'ACTOR_FAILED', 'LOG_DIVERGED']

/** Sets the time as of which a reader's error is judged. Default: when the error arrives. */
type Began = (ms: number) => void

export interface Opened {
  walrus: Walrus
  topics: Topics
  counters: Entities<Counter>
  tasks: Tasks
}

export class Application {
  readonly sharer: Sharer
  /** What its reader of `events` has received, without the records that it was told to forget. */
  followed: StoredRecord[] = []
  /** By activity: when its last successful step began. */
  readonly progressMs = new Map<string, number>()
  isClosing = false
  /** Whether every call that changes the log has ended, after `stop` or `close`. */
  isIdle = false
  #opened: Opened | undefined
  readonly #scene: Scene
  /** By activity: ends its pause. */
  readonly #wakes = new Map<string, () => void>()
  #hurriesUntilMs = 0
  #isStopping = false
  /** Numbers the messages of all activities to the counters, in the order of sending. */
  #messages = 0

  constructor(scene: Scene) {
    this.#scene = scene
    const startMs = scene.nowMs
    const hasRelay = !scene.isMixed || scene.host.sharers.length % 3 !== 1
    const ran = scene.host.start((walrus) => this.#run(walrus), { hasRelay })
    this.sharer = scene.host.sharers.at(-1)!
    ran.catch((error) => {
      this.#failed('opening', error, startMs)
      this.kill()
    })
  }

  get isOver(): boolean {
    return this.sharer.main.isOver
  }

  /** The activities that have completed no step since `ms`. */
  stalledSince(ms: number): string[] {
    if (this.#opened === undefined) return ['opening']
    return [...this.progressMs].flatMap(([activity, progressMs]) => (progressMs < ms ? activity : []))
  }

  /** Calls `use` in the main thread. */
  run<Result>(use: (opened: Opened) => Promise<Result>): Promise<Result> {
    return new Promise((resolve) => this.sharer.main.post(() => resolve(use(this.#opened!))))
  }

  hurry(ms: number): void {
    this.#hurriesUntilMs = this.#scene.nowMs + ms
    this.wake([...this.#wakes.keys()])
  }

  /** Lets the activities take their next step soon. */
  wake(activities: string[]): void {
    for (const activity of activities) this.#wakes.get(activity)?.()
  }

  /** Begins no more changes. The consumers go on. */
  stop(): void {
    this.#isStopping = true
    this.hurry(Number.POSITIVE_INFINITY)
  }

  /** Stops, closes the log and exits. */
  close(): void {
    this.isClosing = true
    this.stop()
  }

  kill(): void {
    this.#scene.host.kill(this.sharer)
  }

  async #run(walrus: Walrus): Promise<void> {
    const { ledger, setup } = this.#scene
    const [topics, counters, tasks] = await Promise.all([
      openTopics(walrus, setup === 'mirror'),
      openCounters(walrus, this.#scene.areCountersSafe),
      openTasks(walrus),
    ])
    this.#opened = { walrus, topics, counters, tasks }
    void this.#keep(
      'queue worker',
      () => tasks.work((_, context) => this.#runTask(context), { parallel: 4, retryMs: [0, 100] }).closed,
    )
    this.#consume(topics)
    await Promise.all(this.#produce(this.#opened))
    this.isIdle = true
    if (!this.isClosing) return
    const startMs = this.#scene.nowMs
    await walrus.close().then(
      () => ledger.storedMs.push(startMs),
      (error) => this.#failed('close', error, startMs),
    )
    this.#scene.say(`process ${this.sharer.pid} has closed the log`)
    this.kill()
  }

  #produce({ walrus, topics, counters, tasks }: Opened): Promise<void>[] {
    const { random, ledger, setup } = this.#scene
    const { events, named, left, right, jobs, recent, safe } = topics
    // A large batch moves its lane from the main thread to the forwarding thread.
    const sized = (topic: string) => (topic !== 'recent' && random() < 0.01 ? LARGE : undefined)
    // With a timestamp, each record is a batch of its own, and a long burst has more of them than a producer table remembers. The other
    // calls share batches, also across callbacks, as a server's do.
    const burst = async (topic: Sent['topic'], producer: Producer<string>, next: () => string, length: number) => {
      const way = oneOf(random, ['apart', 'apart', 'one callback', 'many callbacks'])
      const options = () => ({ ...sized(topic), timestamp: way === 'apart' ? Date.now() : undefined })
      const send = (value: string) =>
        this.#send([topic], value, async () => (await producer.appendBatch([value], options()))[0])
      const sendLater = () => new Promise<void>((resolve) => setImmediate(() => resolve(send(next()))))
      await allSettled(Array.from({ length }, way === 'many callbacks' ? sendLater : () => send(next())))
    }
    const length = (): number => (random() < 0.2 ? 24 : 2)
    const anyKey = (): string => COUNTER_KEYS[below(random, COUNTER_KEYS.length)]
    const [unnamed, trimmed] = [events.producer(), recent.producer()]
    let idempotent: Producer<string> | undefined
    const activities: Record<string, (next: () => string) => Promise<unknown>> = {
      events: (next) => burst('events', unnamed, next, length()),
      recent: (next) => burst('recent', trimmed, next, 3),
      safe: (next, value = next()) => this.#send(['safe'], value, () => safe.append(value)),
      named: async (next) => {
        try {
          idempotent ??= named.producer({ producerId: `process ${this.sharer.pid}` })
          await idempotent.ready()
          await burst('named', idempotent, next, length())
          await idempotent.flush()
        } catch (error) {
          await idempotent?.close().catch(() => {})
          idempotent = undefined
          throw error
        }
      },
      transaction: (next, value = next()) =>
        this.#send(['left', 'right'], value, () =>
          walrus.transaction((transaction) => {
            for (const topic of [left, right]) transaction.append(topic, value)
          }),
        ),
      schedule: (next, value = next()) =>
        this.#send(['jobs'], value, async () => void (await jobs.schedule(value, { afterMs: 50, key: value }))),
      // All processes add a job with the same id.
      tasks: (next) =>
        allSettled(
          [next(), `second ${Math.floor(this.#scene.nowMs / 1000)}`].map((id) => {
            const tenant = [undefined, 'a', 'a', 'b'][below(random, 4)]
            return this.#send(['tasks'], id, async () => (await tasks.add(id, { id, tenant })).isNew)
          }),
        ),
      ask: () => this.#ask(counters, anyKey(), 'add'),
      read: () => allSettled([anyKey(), anyKey()].map((key) => this.#ask(counters, key, 'count'))),
      tell: () => this.#tell(counters, anyKey()),
    }
    if (setup === 'mirror')
      activities['stored'] = async () => {
        const startMs = this.#scene.nowMs
        await walrus.stored()
        ledger.storedMs.push(startMs)
      }
    return Object.entries(activities).map(([activity, step]) => this.#repeat(activity, step))
  }

  #ask(counters: Entities<Counter>, key: string, method: keyof Counter): Promise<void> {
    const value = recordValue(this.sharer.pid, this.#messages++)
    const { ask } = counters.get(key)
    if (method === 'add') return this.#send(['counters'], value, () => ask.add(value), key)
    return this.#send(['reads'], value, () => ask.count(), key)
  }

  /** The answer to a later ask acknowledges the tells, unless a failure was reported meanwhile. */
  async #tell(counters: Entities<Counter>, key: string): Promise<void> {
    const scene = this.#scene
    const { events, pid } = this.sharer
    const eventsBefore = events.length
    const tells: Sent[] = []
    while (tells.length < 3) {
      const value = recordValue(pid, this.#messages++)
      const sent: Sent = {
        topic: 'counters',
        key,
        value,
        sentMs: scene.nowMs,
        outcome: 'unknown',
        settledMs: Number.POSITIVE_INFINITY,
      }
      tells.push(sent)
      scene.ledger.sent.push(sent)
      counters.get(key).tell.add(value)
      await this.#sleep(5 * scene.random())
    }
    await this.#ask(counters, key, 'count')
    if (this.isOver || events.slice(eventsBefore).some(({ type }) => type === 'failed')) return
    for (const sent of tells) Object.assign(sent, { outcome: 'acknowledged', settledMs: scene.nowMs })
  }

  async #repeat(activity: string, step: (next: () => string) => Promise<unknown>): Promise<void> {
    let count = 0
    this.progressMs.set(activity, -1)
    for (; !this.#isStopping; await this.#rest(activity)) {
      const startMs = this.#scene.nowMs
      try {
        await step(() => recordValue(this.sharer.pid, count++))
        this.progressMs.set(activity, startMs)
      } catch (error) {
        this.#failed(activity, error, startMs)
      }
    }
  }

  /** Makes a call that stores `value`, and enters its outcome in the ledger. */
  async #send(topics: Sent['topic'][], value: string, call: () => Promise<unknown>, key?: string): Promise<void> {
    const scene = this.#scene
    const entries = topics.map(
      (topic): Sent => ({
        topic,
        key,
        value,
        sentMs: scene.nowMs,
        outcome: 'unknown',
        settledMs: Number.POSITIVE_INFINITY,
      }),
    )
    const settle = (outcome: Sent['outcome'], result?: unknown): void => {
      if (!this.isOver) for (const sent of entries) Object.assign(sent, { outcome, result, settledMs: scene.nowMs })
    }
    for (const sent of entries) scene.ledger.sent.push(sent)
    try {
      settle('acknowledged', await call())
    } catch (error) {
      if (!IN_DOUBT.includes(systemErrorCode(error))) settle('refused')
      throw error
    }
  }

  #consume({ events, derived, jobs, recent }: Topics): void {
    const scene = this.#scene
    const { random, ledger } = scene
    const member = (
      topic: Topic<string>,
      group: string,
      use: (consumer: Consumer<string>, began: Began) => Promise<unknown>,
    ): void =>
      void this.#keep(group, async (began) => {
        const consumer = topic.consumer(group)
        await use(consumer, began).finally(() => consumer.close().catch(() => {}))
      })
    member(events, 'stage', (stage) =>
      stage.transform(({ value }, transaction) => void transaction.append(derived, value)),
    )
    member(jobs, 'workers', (consumer, began) => {
      const worker = { sharer: this.sharer, hasFailed: false }
      let startedMs = scene.nowMs
      const handle = (record: Parameters<typeof nameOf>[0]): Promise<void> => {
        startedMs = scene.nowMs
        return this.#work(nameOf(record), worker)
      }
      return consumer.each(handle, { parallel: 16 }).catch((error) => {
        worker.hasFailed = true
        // After a failure, `each` starts no job. It lets the running ones end, and tries to commit them, before it rejects.
        began(Math.max(startedMs, scene.nowMs - LONG_JOB_MS - 500 - TIMEOUT_MS))
        throw error
      })
    })
    for (const [topic, group] of [
      [events, 'billing'],
      [recent, 'tail'],
    ] as const)
      member(topic, group, async (consumer, began) => {
        for (;;) {
          const records = await consumer.read({ wait: true })
          began(scene.nowMs)
          for (const record of records) ledger.handled[group].add(nameOf(record))
          await this.#sleep(40 * random())
          await consumer.commit()
        }
      })
    void this.#keep('follower', async () => {
      this.followed = []
      for await (const batch of events.read({ follow: true }))
        for (const { partition, offset, value } of batch) this.followed.push({ partition, offset, value })
    })
  }

  async #work(job: string, worker: Worker): Promise<void> {
    const scene = this.#scene
    scene.check(() => scene.repeats.started(job, worker))
    const untilMs = scene.nowMs + (scene.random() < 0.15 ? LONG_JOB_MS : 0)
    // A long job ends early once the application stops.
    while (scene.nowMs < untilMs && !this.#isStopping) await this.#sleep(500)
    scene.ledger.handled.workers.add(job)
  }

  async #runTask({ id, tenant, attempt, signal }: JobContext): Promise<string> {
    const scene = this.#scene
    const run: TaskRun = { id, tenant, attempt, sharer: this.sharer, startMs: scene.nowMs, state: 'running' }
    scene.check(() => scene.taskRuns.started(run))
    signal.addEventListener('abort', () => scene.check(() => scene.taskRuns.aborted(run, this.isClosing)))
    const untilMs = scene.nowMs + (scene.random() < 0.1 ? LONG_JOB_MS : 0)
    await this.#sleep(50 * scene.random())
    while (scene.nowMs < untilMs && !this.#isStopping && !signal.aborted) await this.#sleep(500)
    signal.throwIfAborted()
    run.state = attempt === 1 && scene.random() < 0.1 ? 'failed' : 'returned'
    if (run.state === 'failed') throw new Error('the first attempt fails')
    return resultOf(id)
  }

  /** Restarts a reader whenever it fails. */
  async #keep(activity: string, run: (began: Began) => Promise<void>): Promise<void> {
    for (; !this.isClosing; await this.#sleep(RETRY_MS)) {
      let startMs: number | undefined
      try {
        await run((ms) => {
          startMs = ms
        })
        throw new Error('it has ended')
      } catch (error) {
        if (!this.isClosing) this.#failed(activity, error, startMs ?? this.#scene.nowMs)
      }
    }
  }

  #failed(activity: string, error: unknown, startMs: number): void {
    if (this.isOver) return
    const what = `${activity} has failed in process ${this.sharer.pid}`
    this.#scene.say(`  ${what}: ${error}`)
    this.#scene.check(() => this.#scene.excuses.require(what, error, this.sharer, startMs))
    if (systemErrorCode(error) === 'STORE_FENCED') this.close()
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.sharer.main.machine.after(ms, resolve))
  }

  /** The pause between two steps, which `wake` shortens. */
  #rest(activity: string): Promise<void> {
    const { random, nowMs } = this.#scene
    if (nowMs < this.#hurriesUntilMs) return this.#sleep(PAUSE_MS_HURRIED * random())
    return new Promise((resolve) => {
      const end = (): void => {
        if (this.#wakes.get(activity) === wake) this.#wakes.delete(activity)
        resolve()
      }
      const wake = (): void => void this.#sleep(PAUSE_MS_HURRIED * random()).then(end)
      this.#wakes.set(activity, wake)
      void this.#sleep(PAUSE_MS * random()).then(end)
    })
  }
}

/** Like `Promise.all`, but rejects only once all have settled. */
async function allSettled(calls: Promise<unknown>[]): Promise<void> {
  await Promise.allSettled(calls)
  await Promise.all(calls)
}
