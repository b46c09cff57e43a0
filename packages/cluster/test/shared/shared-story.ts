// Processes append, commit transactions, schedule and consume on a shared log, while its owner is killed, frozen and closed.

import assert from 'node:assert/strict'
import type { Topic, Walrus } from '@walrus-log/actors'
import type { TortureCounts, Trace } from '../../../core/test/simulation/run-seeds.js'
import { below, randomOf } from '../../../core/test/support/random.js'
import { OneHost, type Sharer, TIMEOUT_MS } from './one-host.js'

const PROCESSES = 3
const FAULTS = 6
const SETTLE_MS_MAX = 120_000
const NAMES = ['events', 'named', 'derived', 'left', 'right', 'jobs'] as const
type Topics = Record<(typeof NAMES)[number], Topic<string>>

const TIMEOUTS = ['UNKNOWN_OUTCOME', 'NO_QUORUM']
const DISK_ERRORS = ['DISK_FULL', 'SEGMENT_POISONED', 'UNKNOWN_OUTCOME', 'NO_QUORUM', 'OUT_OF_SEQUENCE']

export async function tellSharedStory(seed: number, counts: TortureCounts, trace?: Trace): Promise<void> {
  const uncaught: unknown[] = []
  const note = (error: unknown): void => void uncaught.push(error)
  const { emitWarning } = process
  process.on('unhandledRejection', note).on('uncaughtException', note)
  process.emitWarning = (warning) => trace?.(`  warning: ${warning}`)
  const story = new Story(seed, counts, trace)
  try {
    await story.run()
    if (uncaught.length > 0) throw uncaught[0]
  } finally {
    await story.host.release()
    await new Promise(setImmediate)
    process.emitWarning = emitWarning
    process.off('unhandledRejection', note).off('uncaughtException', note)
  }
}

class Story {
  readonly host: OneHost
  readonly #random
  readonly #counts: TortureCounts
  readonly #trace: Trace | undefined
  /** By topic and value: the acknowledged place, `'stored'` if the place is not told, or `'refused'` if it must not be stored. */
  readonly #outcomes = new Map<string, string>()
  /** The codes with which a call may fail. There are none unless the owner has been frozen for long, or the disk has been full. */
  readonly #excused = new Set<string>()
  readonly #closers = new Map<Sharer, () => void>()
  readonly #hasFullDisk: boolean
  #failure: unknown
  #isEnding = false

  constructor(seed: number, counts: TortureCounts, trace: Trace | undefined) {
    this.#random = randomOf(seed)
    this.host = new OneHost(this.#random)
    this.#counts = counts
    this.#trace = trace
    this.#hasFullDisk = this.#random() < 0.3
  }

  #say(line: string): void {
    this.#trace?.(`${this.host.clock.nowMs().toFixed(1)} ms: ${line}`)
  }

  #count(what: string): void {
    this.#counts.faults.set(what, (this.#counts.faults.get(what) ?? 0) + 1)
  }

  get #living(): Sharer[] {
    return this.host.sharers.filter(({ main }) => !main.isOver)
  }

  async #pass(ms: number, isSo = () => false): Promise<boolean> {
    const result = await this.host.pass(ms, () => this.#failure !== undefined || isSo())
    if (this.#failure !== undefined) throw this.#failure
    return result
  }

  async #until(what: string, isSo: () => boolean): Promise<void> {
    assert(await this.#pass(SETTLE_MS_MAX, isSo), `timed out waiting until ${what}`)
  }

  async run(): Promise<void> {
    for (let fault = 0; fault < FAULTS; fault++) {
      while (this.#living.length < PROCESSES) this.#start((walrus, sharer) => this.#work(walrus, sharer))
      const before = this.#outcomes.size
      await this.#until('the processes make progress', () => this.#outcomes.size > before + 30)
      await this.#pass(150 * this.#random())
      await this.#inflict()
    }
    this.#isEnding = true
    await this.#pass(2 * TIMEOUT_MS)
    await this.#until('every call has ended', () => this.#living.every((sharer) => !this.#closers.has(sharer)))
    for (const sharer of this.#living) this.host.kill(sharer)
    let isChecked = false
    this.#start(async (walrus, sharer) => {
      await this.#check(await topicsOf(walrus), sharer)
      isChecked = true
    })
    await this.#until('the log is checked', () => isChecked)
    this.#counts.recoveries += this.host.terms
    this.#counts.actions += this.#outcomes.size
  }

  #start(run: (walrus: Walrus, sharer: Sharer) => Promise<void>): void {
    const started = this.host.start(run)
    const sharer = this.host.sharers.at(-1)!
    started.catch((error) => {
      this.#failed(sharer, error)
      this.host.kill(sharer)
    })
  }

  #failed(sharer: Sharer, error: Error & { code?: string }): void {
    if (sharer.main.isOver) return
    this.#say(`process ${sharer.pid}: ${error.message}`)
    if (!this.#excused.has(error.code!)) this.#failure ??= error
  }

  async #inflict(): Promise<void> {
    const { host } = this
    await this.#until('there is an owner', () => host.owner !== undefined)
    const owner = host.owner!
    const others = this.#living.filter((sharer) => sharer !== owner)
    const other = others[below(this.#random, others.length)] ?? owner
    const freeze = (sharer: Sharer, ms: number): void => host.freeze([sharer.main, sharer.forwarder], ms)
    const duringRecovery = async (inflict: (successor: Sharer) => void): Promise<void> => {
      host.kill(owner)
      if (!(await this.#pass(1000, () => host.owner !== undefined))) return
      await this.#pass(40 * this.#random() ** 2)
      if (host.isOpening) this.#count('(before the files were open)')
      if (host.owner !== undefined) inflict(host.owner)
    }
    const faults: Record<string, () => unknown> = {
      'kill the owner': () => host.kill(owner),
      'kill its successor too': () => duringRecovery((successor) => host.kill(successor)),
      'freeze its successor': () => duringRecovery((successor) => freeze(successor, 1000 * this.#random())),
      'kill another': () => host.kill(other),
      'close the owner': () => this.#closers.get(owner)?.(),
      "end the owner's thread": () => {
        this.#excused.add('UNKNOWN_OUTCOME')
        owner.log.killForwarder()
      },
      'freeze another, and kill the owner': () => {
        freeze(other, 7000 * this.#random())
        this.#excused.add('CONSUMER_FENCED')
        host.kill(owner)
      },
      'freeze the owner, and maybe kill it': async () => {
        for (const code of [...TIMEOUTS, 'CONSUMER_FENCED']) this.#excused.add(code)
        const ms = 1.5 * TIMEOUT_MS * this.#random()
        freeze(owner, ms)
        await this.#pass(ms - 1)
        if (this.#random() < 0.5) host.kill(owner)
      },
    }
    if (this.#hasFullDisk)
      faults['fill the disk, and kill the owner'] = async () => {
        for (const code of DISK_ERRORS) this.#excused.add(code)
        host.disk.rates.set('disk full', 0.3)
        await this.#pass(60 * this.#random())
        host.kill(owner)
        await this.#pass(60 * this.#random())
        host.disk.rates.delete('disk full')
      }
    const names = Object.keys(faults)
    const name = this.#hasFullDisk && this.#random() < 0.4 ? names.at(-1)! : names[below(this.#random, names.length)]
    this.#say(`${name} (the owner is ${owner.pid}, the other ${other.pid})`)
    this.#count(name)
    await faults[name]()
    await this.#pass(300 * this.#random())
  }

  async #work(walrus: Walrus, sharer: Sharer): Promise<void> {
    const random = this.#random
    const pause = (ms: number) => new Promise<void>((resolve) => sharer.main.machine.after(ms * random(), resolve))
    const { events, named, derived, left, right, jobs } = await topicsOf(walrus)
    let isClosing = false
    this.#closers.set(sharer, () => {
      isClosing = true
    })
    const noted = (topics: string[], value: string, call: Promise<unknown>): Promise<void> =>
      call.then(
        (ack) => {
          const { partition, offset } = Object(ack)
          for (const topic of topics)
            this.#outcomes.set(`${topic} ${value}`, offset === undefined ? 'stored' : `${partition}/${offset}`)
        },
        (error) => {
          this.#failed(sharer, error)
          const isRefused = error.code !== 'UNKNOWN_OUTCOME' && !sharer.main.isOver
          if (isRefused) for (const topic of topics) this.#outcomes.set(`${topic} ${value}`, 'refused')
        },
      )
    const repeat = async (pauseMs: number, step: (value: () => string) => Promise<unknown>): Promise<void> => {
      for (let count = 0; !isClosing && !this.#isEnding; await pause(pauseMs))
        await step(() => `${sharer.pid}.${count++}`)
    }
    // Each record is a batch of its own, and a burst has more of them than a producer table remembers.
    const burst = (topic: Topic<string>, producer: ReturnType<Topic<string>['producer']>, value: () => string) => {
      const values = Array.from({ length: random() < 0.3 ? 60 : 2 }, value)
      const append = async (one: string) => (await producer.appendBatch([one]))[0]
      return Promise.all(values.map((one) => noted([topic.name], one, append(one))))
    }
    const unnamed = events.producer()
    let idempotent: typeof unnamed | undefined
    const stage = events.consumer('stage')
    stage
      .transform(({ value }, transaction) => void transaction.append(derived, value))
      .catch((error) => isClosing || this.#failed(sharer, error))
    await Promise.all([
      repeat(120, (value) => burst(events, unnamed, value)),
      repeat(120, async (value) => {
        try {
          idempotent ??= named.producer({ producerId: `process ${sharer.pid}` })
          await idempotent.ready()
          await burst(named, idempotent, value)
          await idempotent.flush()
        } catch (error) {
          this.#failed(sharer, error as Error)
          await idempotent?.close().catch(() => {})
          idempotent = undefined
        }
      }),
      repeat(150, (next) => {
        const value = next()
        const committed = walrus.transaction((transaction) => {
          for (const topic of [left, right]) transaction.append(topic, value)
        })
        return noted(['left', 'right'], value, committed)
      }),
      repeat(150, (next) => {
        const value = next()
        return noted(
          ['jobs'],
          value,
          jobs.schedule(value, { afterMs: 50 }).then(() => {}),
        )
      }),
    ])
    this.#closers.delete(sharer)
    if (!isClosing) return
    await walrus.close().catch((error) => this.#failed(sharer, error))
    this.host.kill(sharer)
  }

  async #check(topics: Topics, { main }: Sharer): Promise<void> {
    const { events, derived, jobs } = topics
    await events
      .consumer('stage', { follow: false })
      .transform(({ value }, transaction) => void transaction.append(derived, value))
    while ((await jobs.stats()).scheduled) await new Promise<void>((resolve) => main.machine.after(100, resolve))
    const stored = new Map<string, string>()
    for (const name of NAMES) {
      const last = new Map<string, number>()
      for await (const batch of topics[name].read()) {
        for (const { partition, offset, value } of batch) {
          assert(!stored.has(`${name} ${value}`), `${name} has ${value} twice`)
          stored.set(`${name} ${value}`, `${partition}/${offset}`)
          const [pid, count] = value.split('.').map(Number)
          const isOrdered = count > (last.get(`${pid} ${partition}`) ?? -1) || name === 'derived' || name === 'jobs'
          assert(isOrdered, `${name} has ${value} after a later record`)
          last.set(`${pid} ${partition}`, count)
        }
      }
    }
    for (const [record, outcome] of this.#outcomes) {
      const place = stored.get(record)
      const isRight =
        outcome === 'refused' ? place === undefined : place !== undefined && ['stored', place].includes(outcome)
      assert(isRight, `${record} is at ${place}, but its outcome was ${outcome}`)
    }
    const valuesIn = (name: string) =>
      [...stored.keys()].flatMap((record) => (record.startsWith(`${name} `) ? record.slice(name.length) : [])).sort()
    assert.deepEqual(valuesIn('derived'), valuesIn('events'), 'each event is transformed once')
    assert.deepEqual(valuesIn('left'), valuesIn('right'), 'each transaction is whole')
  }
}

async function topicsOf(walrus: Walrus): Promise<Topics> {
  // Small segments, so that producer tables are also rebuilt from their snapshots.
  const settings = { codec: 'utf8', segmentBytes: 64 * 1024 } as const
  const opened = NAMES.map(async (name) => [
    name,
    await walrus.topic(name, { ...settings, partitions: name === 'events' ? 2 : 1 }),
  ])
  return Object.fromEntries(await Promise.all(opened))
}
