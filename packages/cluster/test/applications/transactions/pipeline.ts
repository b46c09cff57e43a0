import type { Topic, TransformOptions, Walrus } from '@walrus-log/actors'
import type { TransactionRequest } from '@walrus-log/actors/internal/log/transaction/protocol.js'
import { type PartitionKey, systemErrorCode, type TopicInfo } from '@walrus-log/core'
import { pause } from '#cluster/machine.js'
import { below } from '../../../../core/test/support/random.js'
import { isOutage } from '../../bank/bank.js'
import type { Setting } from '../../programs/connected-program.js'
import { seedsOf } from '../../programs/programs.js'
import { oneOf } from '../../world/events.js'
import type { World, WorldNode } from '../../world/world.js'
import type { Applications, Seat } from '../bank-events.js'
import { SimulatedProcess } from '../simulated-process.js'

export const GROUP = 'counting'
/** The topics that clients append to. The stage reads `inputs`, and `scratch` may be deleted. */
export const TARGETS = ['inputs', 'audit', 'scratch'] as const
/** The topics that the stage appends to. */
export const OUTPUTS = ['counts', 'copies', 'dead'] as const
export type TopicName = (typeof TARGETS)[number] | (typeof OUTPUTS)[number]

/** How long a call may take after the last fault. */
export const FINISH_MS = 120_000
/** The errors that guarantee that a transaction has not committed. */
const REFUSALS = ['NO_QUORUM', 'NOT_CONNECTED', 'CLOSED', 'UNKNOWN_TOPIC']
const KEYS = ['a', 'b', 'c']
/** Each jump between these begins a batch. */
const TIMESTAMPS = [{}, {}, {}, { timestamp: 0 }, { timestamp: Date.UTC(2200, 0) }]

/** A record of a client's transaction, or of a call of the stage. */
export interface Value {
  /** Names the transaction or the call. */
  id: string
  /** The record's position in its transaction. */
  index: number
  /** How the stage's first attempt ends. With `poison`, every attempt throws. */
  fate?: 'throws' | 'hangs' | 'poison' | undefined
  /** The input of a call, as `partition/offset`. */
  input?: string
  /** The stage's state: how many inputs of this key and partition it has counted, including this one. */
  count?: number
  key?: string
}

/** A client's transaction. */
export interface Sent {
  id: string
  /** The topic of each record. */
  targets: { topic: TopicName; createdMs: number }[]
  outcome: 'unknown' | 'committed' | 'refused'
}

/** A commit, as it was sent to the coordinator. */
export interface Request {
  request: TransactionRequest
  isCommitted: boolean
}

export interface PipelineOptions {
  /** Passed to `Cluster.connect`. */
  timeoutMs: number
  partitions: number
  /** How many loops of each application run transactions. */
  clients: number
  pauseMsMax: number
  /** The share of inputs on which the stage's handler fails. */
  failingShare: number
  stage: Pick<TransformOptions, 'recordsMax' | 'parallel' | 'timeoutMs'>
}

interface Worker extends Seat {
  /** Resolves when the clients have stopped. */
  done: Promise<unknown>
  close?: () => Promise<void>
}

/** Applications that append to several topics in transactions, and count the inputs per key in a `transform` stage. */
export class Pipeline implements Applications {
  readonly world: World
  readonly options: PipelineOptions
  readonly seats = new Map<number, Worker>()
  readonly sent = new Map<string, Sent>()
  /** The ids of the transactions that have resolved. */
  readonly acknowledged: string[] = []
  readonly requests: Request[] = []
  /** For each call of the stage, the assignment under which it ran. */
  readonly assignments = new Map<string, number>()
  workMs: (seat: number) => number = () => 0
  /** While this is false, the clients send nothing. */
  isSending = true
  /** Whether a topic is checked. A backup keeps an earlier backup's copy of a deleted topic, which is not part of its cut. */
  isChecked: (topic: TopicInfo) => boolean = () => true
  readonly #setting: Setting
  readonly #wakes = new Set<() => void>()
  readonly #tapped = new WeakSet<object>()
  #inspector: SimulatedProcess | undefined
  #assigned = 0

  constructor(world: World, options: PipelineOptions) {
    this.world = world
    this.options = options
    this.#setting = { world, seeds: seedsOf(world), timeoutMs: options.timeoutMs, wakeMs: () => 0 }
  }

  /** Returns the pipeline of a cluster that has adopted a backup. `acknowledged` is what the backup must contain. */
  successor(world: World, acknowledged: readonly string[]): Pipeline {
    const next = new Pipeline(world, this.options)
    for (const sent of this.sent.values()) {
      const isLater = sent.outcome === 'committed' && !acknowledged.includes(sent.id)
      next.sent.set(sent.id, { ...sent, outcome: isLater ? 'unknown' : sent.outcome })
    }
    for (const [id, assignment] of this.assignments) next.assignments.set(id, assignment)
    next.#assigned = this.#assigned
    return next
  }

  connect(): SimulatedProcess {
    return new SimulatedProcess(this.#setting)
  }

  updateAddresses(): void {
    this.#setting.seeds.splice(0, Number.POSITIVE_INFINITY, ...seedsOf(this.world))
  }

  /** The leader of a topic's first partition, according to any node. */
  leaderOf(topic: string): WorldNode | undefined {
    const catalog = this.world.serving[0]?.node?.parts.catalog
    if (!catalog?.topics.has(topic)) return undefined
    return this.world.nodes[catalog.chains.get(catalog.keyOf(topic, 0))!.at(-1)!.holder - 1]
  }

  /** The only partition of an internal topic, if that exists. */
  ownPartition(topic: string): PartitionKey | undefined {
    const entry = this.world.serving[0].node!.parts.catalog.topics.get(topic)
    return entry && { topic, createdMs: entry.createdMs, partition: 0 }
  }

  start(number: number): Worker {
    const known = this.seats.get(number)
    if (known !== undefined) return known
    const process = this.connect()
    const seat: Worker = { number, process, isStopping: false, done: Promise.resolve() }
    const onError = (error: unknown): void => {
      const isCutOff = seat.isStopping && (isOutage(error) || systemErrorCode(error) === 'CLOSED')
      if (process.isOver || isCutOff) return
      this.world.fail(new Error(`application ${process.host} has failed: ${error}`, { cause: error }))
    }
    seat.done = process
      .run(async (walrus) => {
        this.#tap(process)
        const [inputs, counts, copies] = await Promise.all(
          (['inputs', 'counts', 'copies'] as const).map((name) => this.open(process, walrus, name)),
        )
        if (seat.isStopping) return
        this.#runStage(seat, inputs, counts, copies).catch(onError)
        await Promise.all(Array.from({ length: this.options.clients }, () => this.#runClient(seat, walrus)))
      })
      .catch(onError)
    this.seats.set(number, seat)
    this.world.say(`application ${process.host} starts in seat ${number}`)
    return seat
  }

  /** Opens the topic, and creates it if necessary. */
  async open({ connected }: SimulatedProcess, walrus: Walrus, name: TopicName): Promise<Topic<Value>> {
    const open = (partitions?: number) =>
      walrus.topic<Value>(name, { codec: 'json', ...(partitions && { partitions }) })
    const create = () =>
      open(name === 'dead' ? 1 : this.options.partitions).catch((error) =>
        // Partitions have been added.
        systemErrorCode(error) === 'TOPIC_MISMATCH' ? open() : Promise.reject(error),
      )
    return connected.insist(create, 'UNKNOWN_OUTCOME', 'UNKNOWN_TOPIC')
  }

  /** Notes the commits that the process's current forwarding thread sends. */
  #tap({ connected: { destination } }: SimulatedProcess): void {
    if (destination === undefined || this.#tapped.has(destination)) return
    this.#tapped.add(destination)
    const transact = destination.transact.bind(destination)
    destination.transact = async (request) => {
      const noted = { request: structuredClone(request), isCommitted: false }
      this.requests.push(noted)
      const lost = await transact(request)
      noted.isCommitted = lost.length === 0
      return lost
    }
  }

  async #runClient(seat: Worker, walrus: Walrus): Promise<void> {
    const { random } = this.world
    const { process } = seat
    const open = () => Promise.all(TARGETS.map((name) => this.open(process, walrus, name)))
    for (let topics = await open(); this.isSending && !seat.isStopping; await this.#pause(process)) {
      this.#tap(process)
      const choose = () => Array.from({ length: 1 + below(random, 5) }, () => topics[oneOf(random, [0, 0, 0, 1, 1, 2])])
      const burst = Array.from({ length: oneOf(random, [1, 1, 1, 3]) }, () => this.transact(process, walrus, choose()))
      if ((await Promise.all(burst)).includes('UNKNOWN_TOPIC')) topics = await open()
    }
  }

  /** Like `transact`, but opens the topics first. */
  async send(process: SimulatedProcess, walrus: Walrus, names: TopicName[]): Promise<string | undefined> {
    return this.transact(process, walrus, await Promise.all(names.map((name) => this.open(process, walrus, name))))
  }

  /** Appends one record to each of `topics` in one transaction. Resolves to the code of its error, if any. */
  async transact(process: SimulatedProcess, walrus: Walrus, topics: Topic<Value>[]): Promise<string | undefined> {
    const { random } = this.world
    const targets = topics.map(({ config }) => ({ topic: config.name as TopicName, createdMs: config.createdAt }))
    const sent: Sent = { id: `t${this.sent.size}`, targets, outcome: 'unknown' }
    const { id } = sent
    this.sent.set(id, sent)
    const error = await walrus
      .transaction((tx) => {
        for (const [index, topic] of topics.entries()) {
          const fails = random() < this.options.failingShare
          const fate = fails ? oneOf(random, ['throws', 'hangs', 'poison'] as const) : undefined
          tx.append(topic, { id, index, fate }, { key: oneOf(random, KEYS), ...oneOf(random, TIMESTAMPS) })
        }
      })
      .catch((error: Error) => error)
    if (process.isOver) return undefined
    this.world.say(
      `  application ${process.host}: ${id} to ${targets.map(({ topic }) => topic)}: ${error ?? 'committed'}`,
    )
    if (error === undefined) {
      sent.outcome = 'committed'
      this.acknowledged.push(id)
      return undefined
    }
    const code = systemErrorCode(error)
    if (REFUSALS.includes(code)) sent.outcome = 'refused'
    else if (code !== 'UNKNOWN_OUTCOME') throw error
    return code
  }

  async #runStage(seat: Worker, inputs: Topic<Value>, counts: Topic<Value>, copies: Topic<Value>): Promise<void> {
    const { world, assignments } = this
    const { connected, host } = seat.process
    const { stage } = this.options
    const states = new Map<number, { assignment: number; counts: Map<string, number> }>()
    const onAssigned = async (partition: number): Promise<void> => {
      const state = { assignment: this.#assigned++, counts: new Map<string, number>() }
      states.set(partition, state)
      world.say(`  application ${host} is assigned partition ${partition}, as assignment ${state.assignment}`)
      await connected.insist(async () => {
        for await (const batch of counts.read())
          for (const { value } of batch) {
            const count = Math.max(value.count!, state.counts.get(value.key!) ?? 0)
            if (value.input!.startsWith(`${partition}/`)) state.counts.set(value.key!, count)
          }
      })
    }
    const consumer = inputs.consumer(GROUP)
    seat.close = () => consumer.close()
    await consumer.transform(
      async (record, tx) => {
        const state = states.get(record.partition)!
        const [id, input, key] = [`c${assignments.size}`, `${record.partition}/${record.offset}`, String(record.key)]
        const { fate } = record.value
        assignments.set(id, state.assignment)
        // The output of an attempt that fails must not appear.
        tx.append(copies, { id, index: 0, input })
        if (fate === 'poison' || (fate === 'throws' && tx.attempt === 1)) throw new Error(`${input} fails`)
        const hangs = fate === 'hangs' && tx.attempt === 1
        const workMs = hangs ? 1.1 * (stage.timeoutMs ?? 500) : this.workMs(seat.number)
        if (workMs > 0 || world.random() < 0.5) await pause(connected.program.machine, workMs + world.random() * 20)
        tx.signal.throwIfAborted()
        const count = (state.counts.get(key) ?? 0) + 1
        tx.append(counts, { id, index: 1, input, key, count }, { key })
        state.counts.set(key, count)
        world.say(`  application ${host}: ${id} counts ${input} as ${key} ${count}`)
      },
      { ...stage, onAssigned, retryMs: [10, 300], deadLetters: 'dead' },
    )
    if (!seat.isStopping) throw new Error('the stage has ended')
  }

  #pause({ connected }: SimulatedProcess): Promise<void> {
    const { after } = connected.program.machine
    const { random, net } = this.world
    return new Promise((resolve) => {
      const end = (): void => {
        this.#wakes.delete(wake)
        resolve()
      }
      const wake = (): void => void after(random() * 2 * net.delayMsMax, end)
      this.#wakes.add(wake)
      after(this.isSending ? random() * this.options.pauseMsMax : 0, end)
    })
  }

  /** Wakes every client, so that a fault hits commits in flight. */
  wake(): void {
    for (const wake of this.#wakes) wake()
    this.#wakes.clear()
  }

  kill(seat: Seat, hasPower = true): void {
    seat.process.kill(hasPower)
    if (this.seats.get(seat.number) === seat) this.seats.delete(seat.number)
  }

  /** Stops the application as SIGTERM would. */
  async stop(seat: Worker): Promise<void> {
    seat.isStopping = true
    const unlessOutage = (error: Error): void => {
      if (!isOutage(error) && !/^(STOP_TIMEOUT|CONSUMER_FENCED)$/.test(systemErrorCode(error))) this.world.fail(error)
    }
    await seat.process.run(async (walrus) => {
      await seat.close?.().catch(unlessOutage)
      await walrus.close().catch(unlessOutage)
    })
    this.world.say(`application ${seat.process.host} has stopped`)
    this.kill(seat)
  }

  /** Advances time until the clients have their answers. They send nothing afterwards. */
  async stopSending(): Promise<void> {
    this.isSending = false
    this.wake()
    const done = [...this.seats.values()].filter(({ isStopping }) => !isStopping).map(({ done }) => done)
    await this.world.settled('all transactions are answered', Promise.all(done), FINISH_MS)
  }

  /** Runs `use` in a separate process, and advances time until it succeeds. */
  inspect<Result>(what: string, use: (walrus: Walrus, process: SimulatedProcess) => Promise<Result>): Promise<Result> {
    this.#inspector ??= this.connect()
    const process = this.#inspector
    const used = process.run((walrus) =>
      process.connected.insist(() => use(walrus, process), 'ASK_TIMEOUT', 'OFFSET_OUT_OF_RANGE'),
    )
    return this.world.settled(what, used, FINISH_MS)
  }
}
