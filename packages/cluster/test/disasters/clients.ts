import type { Topic, TopicOptions, Walrus } from '@walrus-log/actors'
import { isWalrusError, systemErrorCode } from '@walrus-log/core'
import type { ApiName, ErrorName } from '#kafka/wire/index.js'
import { below } from '../../../core/test/support/random.js'
import { isOutage } from '../bank/bank.js'
import { Brokers, type ResultName, type Setting, TOPIC } from '../kafka/simulation/brokers.js'
import { ClassicConsumer } from '../kafka/simulation/classic-consumer.js'
import type { KafkaConsumer } from '../kafka/simulation/consumer.js'
import { HeartbeatConsumer } from '../kafka/simulation/heartbeat-consumer.js'
import type { Values } from '../kafka/simulation/ledger.js'
import { KafkaProducer } from '../kafka/simulation/producer.js'
import { oneOf } from '../world/events.js'
import type { World } from '../world/world.js'
import { ReadModel, type Scheduled, SurvivingGroup, SurvivingRecords } from './ledger.js'

/** The date at which stories begin. The leader epochs that follow a data loss are derived from this date. */
export const START_DATE_MS = Date.UTC(2027, 0, 1)
const DUE_MS_MAX = 6000
const RETRY_MS = 200
/** How long the groups may take to catch up. With the newer group protocol, a dead member keeps its partitions for 45 s. */
const CAUGHT_UP_MS = 120_000
const STORE_ERRORS = ['STORE_UNAVAILABLE', 'STORE_FENCED']

/** A process with a `Walrus`: a client of the cluster, or the host itself. */
export interface Application {
  readonly isOver: boolean
  run<Result>(use: (walrus: Walrus) => Promise<Result>): Promise<Result>
  pause(ms: number): Promise<void>
}

/** A client with bootstrap addresses chosen by the story. Like Java's producer, it recovers if the log loses its sequence numbers. */
class Client extends Brokers {
  addresses: () => readonly string[] = () => []

  override any(): string {
    return oneOf(this.setting.world.random, this.addresses())
  }

  override checkResult(api: ApiName, code: number | undefined, harmless: readonly ErrorName[]): ResultName {
    const forgotten = api === 'Produce' ? (['OUT_OF_ORDER_SEQUENCE_NUMBER', 'UNKNOWN_PRODUCER_ID'] as const) : []
    return super.checkResult(api, code, [...harmless, ...forgotten])
  }
}

/** A client that, like KafkaJS, sends no leader epoch, and so cannot detect a truncation. */
class EpochlessClient extends Client {
  override learnLeader(partition: number, id: number): void {
    this.leaders[partition] = { id, epoch: -1 }
  }
}

/** The name, protocol and client class of each Kafka group. */
const KAFKA_GROUPS = [
  ['classic', ClassicConsumer, Client],
  ['heartbeat', HeartbeatConsumer, Client],
  ['epochless', ClassicConsumer, EpochlessClient],
] as const

/**
 * The users of one topic whose log may be shortened: a Kafka producer, Kafka's groups, and an application that appends, consumes as a
 * native group, keeps a read model, schedules records and cancels some. `ledger.ts` has the invariants.
 */
export class Clients {
  readonly records = new SurvivingRecords()
  readonly #world: World
  readonly #setting: Setting
  readonly #options: TopicOptions & { partitions: number }
  readonly #addresses: () => readonly string[]
  readonly #kafkaGroups = KAFKA_GROUPS.map(([name]) => new SurvivingGroup(name))
  readonly #nativeGroup = new SurvivingGroup('native')
  readonly #model = new ReadModel()
  #members: KafkaConsumer[] = []
  #producer: KafkaProducer | undefined
  #application!: Application
  #topic!: Topic<string>
  #work: Promise<unknown> = Promise.resolve()
  #wakes: (() => void)[] = []
  #count = 0
  #isProducing = true

  /** `addresses` are those of the Kafka ports, which may change. */
  constructor(setting: Setting, options: TopicOptions & { partitions: number }, addresses: () => readonly string[]) {
    this.#world = setting.world
    this.#setting = { ...setting, mayShorten: true }
    this.#options = options
    this.#addresses = addresses
  }

  /** Opens the topic in a new process, which replaces the previous one. Resolves once the topic is open. */
  attach(application: Application): Promise<void> {
    return application.run(async (walrus) => {
      const open = () => walrus.topic<string>(TOPIC, { ...this.#options, codec: 'utf8' })
      const topic = await insist(application, open)
      const watched = (work: Promise<unknown>) => work.catch((error) => application.isOver || this.#world.fail(error))
      this.#application = application
      this.#topic = topic
      void watched(insist(application, () => this.#consume(topic)))
      void watched(insist(application, () => this.#project(topic)))
      this.#work = watched(Promise.all([this.#append(application, topic), this.#schedule(application, topic)]))
    })
  }

  /** Starts the Kafka clients, after killing any previous ones. The new members resume at their groups' committed offsets. */
  startKafka(): void {
    const { random } = this.#world
    for (const client of [this.#producer, ...this.#members]) client?.brokers.kill()
    const connect = (kind: typeof Client): Client =>
      Object.assign(new kind(this.#setting), { addresses: this.#addresses })
    this.#members = KAFKA_GROUPS.flatMap(([, protocol, kind], group) =>
      Array.from({ length: random() < 0.2 ? 2 : 1 }, () => new protocol(connect(kind), this.#kafkaGroups[group])),
    )
    for (const member of this.#members) member.brokers.start(member.run())
    const options = { isIdempotent: random() < 0.7, deliveryMs: 120_000 }
    this.#producer = new KafkaProducer(connect(Client), this.records, options)
    this.#producer.brokers.start(this.#produce(this.#producer))
  }

  /** Wakes all clients, so that a fault hits requests in flight. */
  wake(): void {
    for (const wake of this.#wakes.splice(0)) wake()
    for (const member of this.#members)
      member.brokers.program.machine.after(this.#world.random() * 200, () => member.wake())
  }

  /** Advances time, and wakes the clients once per round. */
  async work(rounds: number, pauseMsMax = 1000): Promise<void> {
    for (let round = 0; round < rounds; round++) {
      this.wake()
      await this.#world.pass(50 + this.#world.random() * pauseMsMax)
    }
  }

  /** Call after a disaster. The log may grow past the old positions before `thaw` resumes the frozen consumers. */
  async resume(thaw: () => void): Promise<void> {
    await this.work(below(this.#world.random, 8), 50)
    thaw()
    await this.#world.settled('old ids are cancelled', this.#cancelDoubtful())
  }

  /** Freezes some Kafka group members. Returns a function that resumes them at their old positions. */
  freezeMembers(): () => void {
    const frozen = this.#members.filter(() => this.#world.random() < 0.4).map(({ brokers }) => brokers.program)
    for (const program of frozen) program.isStopped = true
    return () => {
      for (const program of frozen) this.#world.resume(program)
    }
  }

  /** Schedules new records, which may get the offsets of lost ones, and then cancels every record that may have been lost. */
  #cancelDoubtful(): Promise<void> {
    const [application, topic] = [this.#application, this.#topic]
    return application.run(async () => {
      const doubtful = this.records.scheduled.filter((one) => one.id !== undefined && this.records.isDoubtful(one))
      await Promise.all([1, 2, 3].map(() => this.#scheduleOne(topic, 3000)))
      await Promise.all(doubtful.map((record) => this.#cancel(topic, record)))
    })
  }

  #idle(client: Pick<Application, 'pause'>, msMax: number): Promise<void> {
    const { random } = this.#world
    return new Promise((resolve) => {
      this.#wakes.push(() => void client.pause(random() * 20).then(resolve))
      void client.pause(this.#isProducing ? random() * msMax : 0).then(resolve)
    })
  }

  #anyPartition(): number {
    return below(this.#world.random, this.#options.partitions)
  }

  async #produce(producer: KafkaProducer): Promise<void> {
    for (await producer.open(); this.#isProducing; await this.#idle(producer.brokers, 3000))
      producer.send(this.#anyPartition(), 1 + below(this.#world.random, 4))
  }

  async #consume(topic: Topic<string>): Promise<void> {
    const consumer = topic.consumer(this.#nativeGroup.name)
    try {
      for await (const { partition, offset, value } of consumer)
        this.#nativeGroup.handle(partition, offset, offset, value)
    } finally {
      await consumer.close().catch(unlessOutage)
    }
  }

  /** Keeps the read model up to date, for as long as this is the latest process. */
  async #project(topic: Topic<string>): Promise<void> {
    const model = this.#model
    while (topic === this.#topic) {
      try {
        for await (const batch of topic.read({ follow: true, positions: model.positions })) {
          if (topic !== this.#topic) return
          model.apply(batch)
        }
      } catch (error) {
        if (!isWalrusError(error) || error.code !== 'LOG_DIVERGED') throw error
        this.#world.say(`  the read model receives ${error.message}`)
        this.#setting.count('(read models rewound)')
        if (topic === this.#topic) model.rewind(error.partition!, error.offset!, error.resumeAt!)
      }
    }
  }

  async #append(application: Application, topic: Topic<string>): Promise<void> {
    for (; this.#isProducing; await this.#idle(application, 4000)) {
      const [value, partition] = [`native:${this.#count++}`, this.#anyPartition()]
      const sent = this.records.send(value, value, partition)
      const producer = topic.producer({ partition })
      const appended = await producer.append(value).catch(unlessOutage)
      await producer.close().catch(unlessOutage)
      if (appended === undefined) continue
      this.#world.say(`  ${value} is acknowledged at ${partition}/${appended.offset}`)
      Object.assign(sent, { outcome: 'acknowledged', offset: appended.offset < 0 ? undefined : appended.offset })
    }
  }

  async #schedule(application: Application, topic: Topic<string>): Promise<void> {
    const { random } = this.#world
    for (; this.#isProducing; await this.#idle(application, 3000)) {
      const pending = this.records.scheduled.filter(({ sent }) => sent.outcome === 'acknowledged').slice(-5)
      if (pending.length > 0 && random() < 0.25) await this.#cancel(topic, oneOf(random, pending))
      else await this.#scheduleOne(topic, random() * oneOf(random, [500, DUE_MS_MAX]))
    }
  }

  async #scheduleOne(topic: Topic<string>, afterMs: number): Promise<void> {
    const at = this.#world.clock.dateMs() + Math.floor(afterMs)
    const record = this.records.schedule(`scheduled:${this.#count++}`, this.#anyPartition(), at)
    const result = await topic.schedule(record.value, { at, partition: record.sent.partition }).catch(unlessOutage)
    if (result === undefined) return
    this.#world.say(`  ${record.value} is scheduled in ${Math.floor(afterMs)} ms as ${result.id}`)
    this.records.acknowledgeSchedule(record, result.id)
  }

  async #cancel(topic: Topic<string>, { value, sent, id }: Scheduled): Promise<void> {
    const { outcome } = sent
    sent.outcome = 'unknown'
    const isCancelled = await topic.cancelScheduled(id!).catch(unlessOutage)
    this.#world.say(`  unscheduling ${value} (${id}) returns ${isCancelled}`)
    if (isCancelled !== undefined) sent.outcome = isCancelled ? 'refused' : outcome
    if (isCancelled) this.#setting.count('(records unscheduled)')
  }

  /** Call after the last fault. Lets the clients finish, and checks the invariants. */
  async finish(): Promise<void> {
    const world = this.#world
    const [application, topic] = [this.#application, this.#topic]
    const inspect = <Result>(what: string, call: () => Promise<Result>): Promise<Result> =>
      world.settled(
        what,
        application.run(() => insist(application, call)),
      )
    this.#isProducing = false
    this.wake()
    await world.settled('the application has its answers', this.#work)
    await world.until("Kafka's producer has its answers", () => this.#producer!.isDone)
    await world.pass(Math.max(0, ...this.records.scheduled.map(({ dueMs }) => dueMs - world.clock.dateMs())))
    await world.until('no record is pending', async () => !(await inspect('the stats', () => topic.stats())).scheduled)

    const partitions = await inspect('the topic is read', () => readAll(topic))
    this.#setting.count(this.records.countLost(partitions) > 0 ? '(stories that lost records)' : '(other stories)')
    for (const [partition, values] of partitions.entries()) this.records.requireKept(partition, values)
    const readers = [this.#nativeGroup, ...this.#kafkaGroups, this.#model]
    const faults = (): string[] => readers.flatMap((reader) => reader.faultIn(partitions) ?? [])
    const untilMs = world.clock.nowMs() + CAUGHT_UP_MS
    while (faults().length > 0 && world.clock.nowMs() < untilMs) await world.pass(RETRY_MS)
    if (faults().length > 0) throw new Error(faults().join('; '))
  }
}

async function readAll(topic: Topic<string>): Promise<Values[]> {
  const partitions = Array.from({ length: topic.config.partitions }, (): string[] => [])
  for await (const batch of topic.read())
    for (const { partition, offset, value } of batch) partitions[partition][offset] = value
  return partitions
}

function unlessOutage(error: unknown): undefined {
  if (!isOutage(error) && !STORE_ERRORS.includes(systemErrorCode(error))) throw error
}

async function insist<Result>(application: Application, call: () => Promise<Result>): Promise<Result> {
  for (; ; await application.pause(RETRY_MS)) {
    try {
      return await call()
    } catch (error) {
      unlessOutage(error)
    }
  }
}
