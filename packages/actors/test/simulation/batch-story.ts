// A batch handler in the test kit, with bad records, outages that flap, a full disk, consumers that come and go, and crashes. Everything but the
// application and its database is the production code.

import assert from 'node:assert/strict'
import { type BatchContext, type LogRecord, NonRetryableError, type TestKit, WalrusError } from '#actors/index.js'
import type { TortureCounts, Trace } from '../../../core/test/simulation/run-seeds.js'
import { below, type Random, randomOf } from '../../../core/test/support/random.js'
import { lettersOf, Positions, sorted } from '../handlers/kinds.js'
import { valuesOf } from '../transaction/support.js'

const FORMS = ['transformBatch', 'eachBatch', 'positions', 'workBatch'] as const
const STEPS = 25
const TIMEOUT_MS = 500
/** Without a witness, a handler blames this many records before it sees an outage. */
const FEW = 3
const FINISH_ROUNDS_MAX = 200

interface Item {
  key: string
  fault: 'throws' | 'hangs' | 'is not retryable' | undefined
  /** The outages in which it has failed alone. */
  outages: Set<number>
}

export class BatchStory {
  readonly #kit: TestKit
  readonly #random: Random
  readonly #counts: TortureCounts
  readonly #trace: Trace | undefined
  readonly #options
  /** By value. */
  readonly #items: Item[] = []
  /** What the calls that have succeeded have written, in order. */
  readonly #rows: number[] = []
  readonly #positions = new Positions()
  #members: { close(options?: { deadlineMs: number }): Promise<void> }[] = []
  #state: 'up' | 'down' | 'full' = 'up'
  #outages = 0
  /** How many handlers have run during an outage, counting each once for each. */
  readonly #exposed = new Set<string>()
  #handlers = 0
  #interruptions = 0
  #failure: unknown

  constructor(kit: TestKit, counts: TortureCounts, trace?: Trace) {
    this.#kit = kit
    this.#random = randomOf(kit.seed)
    this.#counts = counts
    this.#trace = trace
    this.#options = {
      form: FORMS[kit.seed % FORMS.length],
      partitions: this.#pick([1, 3]),
      batchMax: this.#pick([1, 3, 20, 100]),
      parallel: this.#pick([1, 1, 3]),
      waitMs: this.#pick([0, 100]),
      retryMs: this.#pick([[], [], [50, 2000]]),
      keys: this.#pick([2, 1000]),
      badShare: this.#pick([0, 0.03, 0.2]),
      hasOutages: this.#pick([false, true]),
      hasInterruptions: this.#pick([false, true]),
    }
    trace?.(JSON.stringify(this.#options))
  }

  #pick<Choice>(choices: readonly Choice[]): Choice {
    return choices[below(this.#random, choices.length)]
  }

  #note(what: string): void {
    this.#trace?.(`${Date.now() % 1e7}: ${what}`)
    this.#counts.faults.set(what, (this.#counts.faults.get(what) ?? 0) + 1)
  }

  async run(): Promise<void> {
    await this.#join()
    for (let step = 0; step < STEPS; step++) {
      this.#counts.actions++
      await this.#act()
      await this.#kit.advance(this.#pick([0, 5, 30, 300, 4000]))
    }
    this.#state = 'up'
    // Bad records with nothing between them look like an outage, so healthy ones keep arriving.
    for (let rounds = 0; !(await this.#isFinished()); rounds++) {
      assert(rounds < FINISH_ROUNDS_MAX, 'every record gets its outcome')
      await this.#add(1, 0)
      await this.#kit.advance(20_000)
    }
    await this.#check()
  }

  async #act(): Promise<void> {
    const { hasOutages, hasInterruptions, badShare } = this.#options
    const act = this.#pick(['add', 'add', 'add', 'up', 'up', 'down', 'full', 'join', 'leave', 'crash'] as const)
    if (act === 'add') return this.#add(this.#pick([1, 5, 40]), badShare)
    if (act === 'down' && !hasOutages) return
    if (act === 'up' || act === 'down' || act === 'full') {
      if (act === 'down' && this.#state !== 'down') this.#outages++
      this.#state = act
      return this.#note(act)
    }
    if (!hasInterruptions) return
    this.#interruptions++
    this.#note(act)
    if (act === 'leave' && this.#members.length > 1)
      return this.#kit.until(this.#members.shift()!.close(this.#pick([undefined, { deadlineMs: 1000 }])))
    if (act === 'crash') {
      await this.#kit.crash()
      this.#members = []
    }
    if (this.#members.length < 3) await this.#join()
  }

  #input() {
    return this.#kit.walrus.topic<number>('in', { codec: 'json', partitions: this.#options.partitions })
  }

  async #add(count: number, badShare: number): Promise<void> {
    const added = Array.from({ length: count }, () => {
      const fault =
        this.#random() < badShare ? this.#pick(['throws', 'throws', 'hangs', 'is not retryable'] as const) : undefined
      // A witness may not overtake its key, so the healthy records at the end have their own.
      const key = `k${badShare === 0 && count === 1 ? -this.#items.length : below(this.#random, this.#options.keys)}`
      return { key, input: this.#items.push({ key, fault, outages: new Set() }) - 1 }
    })
    if (this.#options.form === 'workBatch')
      await (await this.#kit.walrus.queue('in')).addAll(added.map(({ input }) => ({ input })))
    else {
      const topic = await this.#input()
      await Promise.all(added.map(({ key, input }) => topic.append(input, { key })))
    }
  }

  async #join(): Promise<void> {
    const { walrus } = this.#kit
    const { form, batchMax, parallel, waitMs, retryMs } = this.#options
    const options = { waitMs, retryMs, timeoutMs: TIMEOUT_MS, deadLetters: 'dead' }
    const handler = ++this.#handlers
    const fail = (error: unknown): void => {
      this.#failure ??= error
    }
    if (form === 'workBatch') {
      const queue = await walrus.queue<number, undefined>('in')
      const worker = queue.workBatch(
        (jobs) =>
          this.#call(
            handler,
            jobs.map(({ input }) => input),
          ),
        { ...options, parallel, jobsMax: batchMax },
      )
      worker.closed.catch(fail)
      return void this.#members.push(worker)
    }
    const out = await walrus.topic<number>('out', { codec: 'json' })
    const consumer = (await this.#input()).consumer('g')
    const valuesIn = (records: LogRecord<number>[]): number[] => records.map(({ value }) => value)
    const sink = (records: LogRecord<number>[], context: BatchContext) =>
      this.#call(handler, valuesIn(records), () => form === 'positions' && this.#positions.store(context))
    const positions = (): string[] => {
      if (this.#state === 'down') throw new Error('down')
      return this.#positions.load()
    }
    const running =
      form === 'transformBatch'
        ? consumer.transformBatch(
            (records, { transactionOf }) => {
              for (const record of records) transactionOf(record).append(out, record.value)
              return this.#call(handler, valuesIn(records))
            },
            { ...options, parallel, recordsMax: batchMax },
          )
        : consumer.eachBatch(sink, {
            ...options,
            recordsMax: batchMax,
            positions: form === 'positions' ? positions : undefined,
          })
    running.catch(fail)
    this.#members.push(consumer)
  }

  async #call(handler: number, values: number[], beforeCommit?: () => void): Promise<void> {
    assert(values.length <= this.#options.batchMax, 'a call has at most batchMax records')
    await this.#kit.sleep(this.#pick([1, 1, 20]))
    this.#trace?.(`${Date.now() % 1e7}: handler ${handler} has ${values}, ${this.#state}`)
    if (this.#state === 'full') throw new WalrusError('DISK_FULL', 'full')
    if (this.#state === 'down') {
      if (values.length === 1) this.#items[values[0]].outages.add(this.#outages)
      this.#exposed.add(`${handler} ${this.#outages}`)
      throw new Error('down')
    }
    const fault = values.map((value) => this.#items[value].fault).find(Boolean)
    if (fault === 'hangs') await new Promise(() => {})
    if (fault !== undefined) throw new (fault === 'throws' ? Error : NonRetryableError)('bad')
    beforeCommit?.()
    this.#rows.push(...values)
  }

  async #isFinished(): Promise<boolean> {
    if (this.#failure !== undefined) throw this.#failure
    if (this.#options.form !== 'workBatch') return (await (await this.#input()).describeGroup('g')).lag === 0
    const { done, failed } = await (await this.#kit.walrus.queue('in')).counts()
    return done + failed === this.#items.length
  }

  async #check(): Promise<void> {
    const { form, retryMs } = this.#options
    const kit = this.#kit
    const letters = await kit.until(lettersOf(kit.walrus))
    const lettered = new Set(letters.map(({ value }) => value))
    const stored =
      form === 'transformBatch' ? await kit.until(valuesOf(await kit.walrus.topic<number>('out'))) : this.#rows
    assert.deepEqual(
      sorted(new Set([...stored, ...lettered])),
      [...this.#items.keys()],
      'every record is stored or a dead letter',
    )
    if (form === 'transformBatch')
      assert.equal(stored.length + letters.length, this.#items.length, 'each has one outcome')
    if (form === 'positions') assert.equal(new Set(stored).size, stored.length, 'each row is stored once')
    if (form === 'workBatch' && this.#interruptions === 0)
      assert.equal(stored.length + letters.length, this.#items.length, 'each job runs once')
    if (form !== 'workBatch') this.#checkOrder(stored)
    const healthy = [...lettered].filter((value) => this.#items[value].fault === undefined)
    // An outage that ends for just one witness, and then begins again, looks like a bad record.
    const unexplained = healthy.filter((value) => this.#items[value].outages.size < 2)
    for (const value of healthy)
      assert(this.#items[value].outages.size > 0, `healthy record ${value} has failed without an outage`)
    const unexplainedMax = form === 'positions' ? 0 : FEW * this.#exposed.size
    assert(unexplained.length <= unexplainedMax, `outages have made dead letters of ${unexplained}`)
    for (const { value, attempts } of letters)
      if (this.#items[value].fault !== 'is not retryable')
        assert.equal(attempts, retryMs.length + 1, `the attempts of ${value}`)
    if (lettered.size > healthy.length) this.#note(`${form} has given up a bad record`)
    if (this.#exposed.size > 0 && healthy.length === 0) this.#note(`${form} has outlasted an outage`)
  }

  /** A sink without positions may repeat records, but a key's last write is its newest. The others never write a key out of order. */
  #checkOrder(stored: number[]): void {
    for (const [key, values] of Map.groupBy(stored, (value) => this.#items[value].key)) {
      if (this.#options.form === 'eachBatch')
        assert.equal(values.at(-1), Math.max(...values), `the last write of ${key}`)
      else assert.deepEqual(values, sorted(values), `the order of ${key}`)
    }
  }
}
