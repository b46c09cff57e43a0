import type { Walrus } from '@walrus-log/actors'
import { CURSOR_TOPIC, STAGING_TOPIC, systemErrorCode, TRANSACTION_BATCHES_MAX } from '@walrus-log/core'
import { below, type Random } from '../../../../core/test/support/random.js'
import { isOutage } from '../../bank/bank.js'
import { chosen, OUTAGES, oneOf } from '../../world/events.js'
import { World } from '../../world/world.js'
import { adoptBackup, Backups } from '../backups.js'
import { type BankEvent, chooseEvents, Faults } from '../bank-events.js'
import { type SimulatedProcess, withProcesses } from '../simulated-process.js'
import { requireImported, requireOutageContained } from './limit-rules.js'
import { FINISH_MS, OUTPUTS, Pipeline, type PipelineOptions, TARGETS } from './pipeline.js'
import {
  type Books,
  recordsIn,
  requireExactBackup,
  requireRules,
  requireSameOutcome,
  requireStagingTrimmed,
} from './transaction-rules.js'

/** The cluster sizes to choose from. */
const SIZES = [1, 1, 1, 3, 3, 3, 3, 4]
/** The topics whose replicas may be damaged, and whose leaders the faults prefer. */
const TOPICS = [CURSOR_TOPIC, CURSOR_TOPIC, CURSOR_TOPIC, STAGING_TOPIC, 'inputs', 'counts']
const LONG_SHARE = 1 / 25
/** The share of stories that wait for the staging topic's periodic trim. */
const TRIMMED_SHARE = 1 / 8
const IMPORT_SHARE = 1 / 6
/** An import that is just allowed takes seconds. */
const LARGEST_IMPORT_SHARE = 1 / 20
const IMPORT_BATCHES = [100, 25_000, TRANSACTION_BATCHES_MAX + 1]
const OUTAGE_SHARE = 1 / 6
/** The date at which a story begins. It leaves room for the clock to jump back. */
const START_DATE_MS = Date.UTC(2030, 0)
const JUMPS_MS = [1000, 40 * 60_000, 3 * 3_600_000, 8 * 86_400_000]

function chooseOptions(random: Random): PipelineOptions {
  return {
    timeoutMs: oneOf(random, [2000, 8000, 30_000]),
    partitions: oneOf(random, [1, 2, 2]),
    clients: 1 + below(random, 2),
    pauseMsMax: oneOf(random, [2000, 8000]),
    failingShare: oneOf(random, [0, 0.1, 0.4]),
    stage: {
      recordsMax: oneOf(random, [1, 3, 1000]),
      parallel: oneOf(random, [1, 4]),
      timeoutMs: oneOf(random, [undefined, 1000]),
    },
  }
}

/** Runs transactions and a stage while applications and nodes fail, and then checks the rules of `transaction-rules.ts`. */
export class TransactionStory {
  readonly world: World
  readonly counts = new Map<string, number>()
  readonly #isLong: boolean
  /** The operators' commands and the repeated requests. */
  readonly #pending: Promise<void>[] = []
  #pipeline!: Pipeline
  #backups!: Backups<string>
  #faults!: Faults

  constructor(seed: number, trace?: (line: string) => void) {
    this.world = new World(seed, trace)
    const { random, ways, net, clock } = this.world
    this.#isLong = random() < LONG_SHARE
    clock.startDateMs = START_DATE_MS
    ways.leaseEntriesMax = oneOf(random, [30, 1000, 1000])
    ways.threads = oneOf(random, [3, 1, 1, 1])
    ways.syncMsMax = oneOf(random, [1, 10, 100])
    ways.journalSyncMsMax = oneOf(random, [1, 1, 10])
    // This also lowers the staging topic's limits: with 20 bytes, it is trimmed after each value, and only one value is kept in memory.
    ways.entriesMax = oneOf(random, [20, 20, 2000, 100_000])
    net.delayMsMax = oneOf(random, [1, 5, 10])
  }

  run(): Promise<void> {
    return withProcesses(async () => {
      await this.#begin()
      await this.#strain()
      await this.#disturb()
      const { createdMs } = await this.#finish()
      const { disk, acknowledged } = this.#backups
      if (acknowledged === undefined) return
      this.world.say('THE BACKUP IS ADOPTED')
      const world = this.world.successor()
      world.clock.startDateMs = this.world.clock.startDateMs
      await adoptBackup(world, disk)
      const adopted = this.#pipeline.successor(world, acknowledged)
      adopted.isChecked = (topic) => topic.name !== 'scratch' || topic.createdAt === createdMs['scratch']
      await requireExactBackup(adopted)
      this.#count('(backups adopted)')
    })
  }

  #count(what: string, count = 1): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + count)
  }

  async #begin(): Promise<void> {
    const { world } = this
    const { random } = world
    const [size, options] = [oneOf(random, SIZES), chooseOptions(random)]
    world.say(`${size} nodes, with ${JSON.stringify(world.ways)} and ${JSON.stringify(options)}`)
    await world.grow(size)
    const pipeline = new Pipeline(world, options)
    this.#pipeline = pipeline
    this.#backups = new Backups(pipeline)
    this.#faults = new Faults(pipeline, this.#backups, TOPICS, (name) => this.#count(name))
    for (let seat = oneOf(random, [0, 1, 1]); seat >= 0; seat--) pipeline.start(seat)
    if (random() < 0.1) return world.pass(random() * 1000)
    await world.until('the stage runs', () => pipeline.assignments.size > 0, FINISH_MS)
  }

  /** Takes some stories to a limit, while the pipeline runs. */
  async #strain(): Promise<void> {
    const { random, nodes } = this.world
    if (random() < IMPORT_SHARE) {
      const batches = random() < LARGEST_IMPORT_SHARE ? TRANSACTION_BATCHES_MAX : oneOf(random, IMPORT_BATCHES)
      await requireImported(this.#pipeline, batches)
      this.#count('(imports)')
    }
    if (nodes.length > 1 && random() < OUTAGE_SHARE) {
      await requireOutageContained(this.#pipeline)
      this.#count('(outages of one topic)')
    }
  }

  /** The events that only this story has. */
  get #events(): BankEvent[] {
    const { world } = this
    const { random, clock } = world
    const jump = (): void => {
      clock.startDateMs += oneOf(random, JUMPS_MS) * oneOf(random, [1, -1])
    }
    const grow = async (walrus: Walrus, process: SimulatedProcess): Promise<unknown> => {
      const topic = await this.#pipeline.open(process, walrus, oneOf(random, [...TARGETS, ...OUTPUTS]))
      return topic.alter({ partitions: topic.config.partitions + 1 })
    }
    return [
      ['sees the clocks jump', 1, jump],
      ['sees a topic deleted', 1, () => this.#operate((walrus) => walrus.deleteTopic('scratch'))],
      ['sees a partition added', 1, () => this.#operate(grow)],
      ['sees requests arrive again', 2, () => this.#repeatRequests()],
      ['sees a backup', 2, () => this.#backups.start()],
    ]
  }

  #operate(command: (walrus: Walrus, process: SimulatedProcess) => Promise<unknown>): void {
    const process = this.#pipeline.connect()
    const onError = (error: Error): void => {
      this.world.say(`  a command has failed: ${error}`)
      if (!isOutage(error) && !/^(UNKNOWN_TOPIC|TOPIC_MISMATCH|INVALID_ARGUMENT)$/.test(systemErrorCode(error)))
        this.world.fail(error)
    }
    const done = process.run((walrus) => command(walrus, process)).catch(onError)
    this.#pending.push(done.then(() => process.kill()))
  }

  /** Sends recent and old commits again, whatever their outcome was, as a network that delays and duplicates messages would. */
  #repeatRequests(): void {
    const { requests } = this.#pipeline
    for (const some of requests.length === 0 ? [] : [requests, requests.slice(-3)]) {
      const repeated = requireSameOutcome(this.#pipeline, oneOf(this.world.random, some))
      this.#pending.push(repeated.catch((error) => this.world.fail(error)))
    }
  }

  async #disturb(): Promise<void> {
    const { world } = this
    const { random, nodes, net, ways } = world
    const kinds = chooseEvents(random, this.#isLong ? 10 : 2 + below(random, 2), nodes.length)
    kinds.push(chosen(random, this.#events), chosen(random, this.#events))
    if (nodes.length > 1) kinds.push(chosen(random, OUTAGES))
    /** About how long an append takes. A transaction needs three. */
    const roundMs = 3 * net.delayMsMax + ways.syncMsMax
    for (let count = this.#isLong ? 12 + below(random, 12) : 3 + below(random, 4); count > 0; count--) {
      this.#pipeline.wake()
      await world.pass(random() * roundMs * 5)
      const aimedAt = random() < 0.7 ? this.#pipeline.leaderOf(oneOf(random, TOPICS)) : undefined
      const endFault = this.#faults.inject(oneOf(random, kinds), aimedAt)
      if (endFault !== undefined) world.clock.after(random() * oneOf(random, [100, 3000, 15_000]), endFault)
      await world.pass(random() * oneOf(random, [10, 300, 3000]))
    }
    if (this.#isLong || random() < 0.4) await world.pass(15_000, () => this.#faults.areOver)
  }

  async #finish(): Promise<Books> {
    const { world } = this
    const pipeline = this.#pipeline
    const killAll = (): void => {
      for (const seat of [...pipeline.seats.values()]) pipeline.kill(seat)
    }
    // Without applications, the cluster must apply what they have committed, and the cursors stay wherever the faults have left them.
    const isAbandoned = world.random() < 0.4
    if (isAbandoned) killAll()
    const healed = this.#faults.heal()
    if (isAbandoned) killAll()
    await healed
    await world.settled('all commands have ended', Promise.all(this.#pending), FINISH_MS)
    await world.until('the backup has ended', () => !this.#backups.isRunning, FINISH_MS)
    if (isAbandoned) await requireRules(pipeline, false)
    await pipeline.stopSending()
    pipeline.start(0)
    await pipeline.stopSending()
    const books = await requireRules(pipeline, true)
    if (world.random() < TRIMMED_SHARE) await requireStagingTrimmed(pipeline)
    for (const { outcome } of pipeline.sent.values()) this.#count(`(transactions: ${outcome})`)
    this.#count('(outputs checked)', recordsIn(books, 'counts').length)
    this.#count('(dead letters checked)', recordsIn(books, 'dead').length)
    return books
  }
}
