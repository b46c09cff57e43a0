import { systemErrorCode } from '@walrus-log/core'
import { APPEND_MS } from '#cluster/node/kafka/ordered-appends.js'
import { caKeyOf } from '#cluster/security/secret.js'
import { below } from '../../../../core/test/support/random.js'
import { ConnectedProgram, type Topic } from '../../programs/connected-program.js'
import { seedsOf, settingOf } from '../../programs/programs.js'
import { oneOf } from '../../world/events.js'
import { maybeSecured } from '../../world/run-story.js'
import { newToken } from '../../world/tokens.js'
import type { World } from '../../world/world.js'
import { type Load, WorldStory } from '../../world/world-story.js'
import { Brokers, KAFKA_PORT, LEADER_ERRORS, RETRIABLE_FOR_ADMIN, type Setting, TOPIC } from './brokers.js'
import { ClassicConsumer } from './classic-consumer.js'
import type { Instance, KafkaConsumer } from './consumer.js'
import { HeartbeatConsumer } from './heartbeat-consumer.js'
import { GroupLedger, RecordLedger, type Values } from './ledger.js'
import { KafkaProducer } from './producer.js'
import { CHURNED, TopicChurn } from './topic-churn.js'
import { TransactionLedger } from './transaction-ledger.js'
import { TransactionalProducer } from './transactional-producer.js'

const PARTITIONS = 2
const LATEST = -1
/** Faults last for `BUSY_MS` after the topic is created, and end no later than `BUSY_UNTIL_MS` after the story starts. */
const BUSY_MS = 4000
const BUSY_UNTIL_MS = 30_000
/** How long groups may wait for the sessions of dead members to expire. */
const SESSIONS_END_MS = 45_000
/** Longer than a leader waits for its followers before it gives up on an append. */
const DEAF_MS = APPEND_MS + 2000
/** Errors that guarantee that a native append was not stored. */
const NOT_STORED_CODES = ['NO_QUORUM', 'NOT_CONNECTED']

type StoryOptions = Pick<Setting, 'hasTrims' | 'hasTransactions'>

/** A story of a cluster with Kafka listeners, under load from `KafkaClients`. */
export class KafkaStory {
  readonly #story: WorldStory
  readonly #options: StoryOptions
  readonly world: World
  readonly counts: Map<string, number>

  constructor(seed: number, trace?: (line: string) => void, options: StoryOptions = {}) {
    this.#options = options
    this.#story = maybeSecured(seed, new WorldStory(seed, trace))
    this.world = this.#story.world
    this.counts = this.#story.counts
    this.world.flags.kafkaPort = KAFKA_PORT
  }

  run(): Promise<void> {
    const count = (what: string): void => void this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
    return this.#story.run((world) => new KafkaClients(world, count, this.#options))
  }
}

export class KafkaTransactionsStory extends KafkaStory {
  constructor(seed: number, trace?: (line: string) => void) {
    super(seed, trace, { hasTransactions: true })
  }
}

interface Group {
  /** Whether its members copy records in transactions. */
  isStage?: boolean
  ledger: GroupLedger
  kind: new (brokers: Brokers, ledger: GroupLedger, instance?: Instance) => KafkaConsumer
  members: Set<KafkaConsumer>
}

/**
 * The clients of one topic: Kafka producers with and without idempotence, a group for each Kafka protocol with some static members, an admin client, one that deletes and recreates other topics, and a native
 * producer and consumer. They are killed, closed and disconnected while faults hit the nodes. The invariants are in `ledger.ts`. A client
 * also fails the story on any error code that is fatal to the Java client.
 */
class KafkaClients implements Load {
  readonly #setting: Setting
  readonly #records = new RecordLedger()
  readonly #producers = new Set<KafkaProducer>()
  readonly #transactions = new TransactionLedger(this.#records)
  readonly #transactional = new Map<TransactionalProducer, { isDone: boolean }>()
  readonly #groups: Group[] = [
    { ledger: new GroupLedger('classic'), kind: ClassicConsumer, members: new Set() },
    { ledger: new GroupLedger('heartbeat'), kind: HeartbeatConsumer, members: new Set() },
  ]
  readonly #nativeGroup = new GroupLedger('native')
  readonly #nativeSetting: ReturnType<typeof settingOf>
  readonly #admin: Brokers
  readonly #clients: Brokers[] = []
  readonly #zombies: Brokers[] = []
  /** Includes consumers that have left their group but may still be running. */
  readonly #consumers: KafkaConsumer[] = []
  /** The highest requested trim offset, by partition. */
  readonly #trims: number[] = []
  readonly #heals: (() => void)[] = []
  /** Work that must finish before the topic is checked. */
  readonly #work: Promise<unknown>[] = []
  #wakes: (() => void)[] = []
  #native: ConnectedProgram | undefined
  #readyMs: number | undefined
  #partitions = PARTITIONS
  #isProducing = true
  #deafUntilMs = 0

  constructor(world: World, count: Setting['count'], options: StoryOptions) {
    const requestMs = oneOf(world.random, [2000, 8000, 30_000])
    this.#setting = { world, requestMs, count, ...options }
    if (options.hasTransactions) {
      const kind = oneOf(world.random, [ClassicConsumer, ClassicConsumer, HeartbeatConsumer])
      this.#groups.splice(0, 2, { ledger: new GroupLedger('stage'), kind, members: new Set(), isStage: true })
    }
    this.#nativeSetting = settingOf(world, requestMs)
    this.#admin = this.#newClient()
    this.#spawn(this.#begin())
  }

  get #world(): World {
    return this.#setting.world
  }

  get isBusy(): boolean {
    const untilMs = Math.min((this.#readyMs ?? BUSY_UNTIL_MS) + BUSY_MS, BUSY_UNTIL_MS)
    return this.#world.clock.nowMs() < Math.max(untilMs, this.#deafUntilMs)
  }

  #spawn(work: Promise<unknown>): void {
    this.#work.push(work.catch((error: Error) => this.#world.fail(error)))
  }

  #newClient(): Brokers {
    const brokers = new Brokers(this.#setting)
    this.#clients.push(brokers)
    return brokers
  }

  async #begin(): Promise<void> {
    const { random, credentials } = this.#world
    if (credentials.secret !== undefined) await this.#createToken(credentials.secret)
    await this.#createTopic()
    this.#readyMs = this.#admin.nowMs
    this.#startProducer(true)
    if (!this.#setting.hasTransactions) this.#startProducer(random() < 0.5)
    else for (const id of ['first', 'second']) this.#startTransactional(id)
    for (const group of this.#groups) for (let count = below(random, 2); count >= 0; count--) this.#join(group)
    await Promise.all([
      this.#watchEnds(),
      this.#runNative(),
      this.#setting.hasTrims && this.#runTrims(),
      random() < 0.3 && this.#runChurn(),
    ])
  }

  async #runChurn(): Promise<void> {
    const brokers = this.#newClient()
    for (const churn = new TopicChurn(brokers); this.#isProducing; await this.#rest(brokers, 2000)) await churn.round()
  }

  async #createToken(secret: string): Promise<void> {
    const world = this.#world
    const topics = [TOPIC, ...CHURNED]
    const rights = { admin: topics, produce: topics, consume: topics, group: ['*'] }
    for (let attempt = 0; this.#setting.login === undefined; await this.#admin.pause(200)) {
      const user = `clients-${attempt++}`
      const { token, request } = newToken(world, secret, user, rights)
      const node = oneOf(world.random, world.serving) ?? world.nodes[0]
      await world
        .at(node, this.#admin.program)
        .createToken(user, request)
        .then(
          () => Object.assign(this.#setting, { login: { user, token, caKey: caKeyOf(secret) } }),
          (error: Error) => this.#admin.say(`gets no token: ${error.message}`),
        )
    }
  }

  async #createTopic(): Promise<void> {
    const admin = this.#admin
    const configs = [{ name: 'walrus.codec', value: 'utf8' }]
    const topics = [{ name: TOPIC, numPartitions: PARTITIONS, replicationFactor: -1, configs }]
    for (let isUncertain = false; ; await admin.backOff(1)) {
      const code = (await admin.call(admin.any(), 'CreateTopics', { topics }))?.topics[0].errorCode
      const existing = isUncertain ? (['TOPIC_ALREADY_EXISTS'] as const) : []
      const result = admin.checkResult('CreateTopics', code, [...RETRIABLE_FOR_ADMIN, ...existing])
      if (result === 'NONE' || result === 'TOPIC_ALREADY_EXISTS') return
      isUncertain ||= result !== 'NOT_CONTROLLER'
    }
  }

  async #addPartition(): Promise<void> {
    const admin = this.#newClient()
    this.#world.say('EVENT: the topic gets another partition')
    const topics = [{ name: TOPIC, count: ++this.#partitions }]
    for (let isUncertain = false; ; await admin.backOff(1)) {
      const code = (await admin.call(admin.any(), 'CreatePartitions', { topics }))?.results[0].errorCode
      const existing = isUncertain ? (['INVALID_PARTITIONS'] as const) : []
      const result = admin.checkResult('CreatePartitions', code, [...RETRIABLE_FOR_ADMIN, ...existing])
      if (result === 'NONE' || result === 'INVALID_PARTITIONS') break
      isUncertain ||= result !== 'NOT_CONTROLLER'
    }
    for (const client of this.#clients) client.start(this.#learnPartitions(client))
  }

  /** Refreshes the metadata until all partitions are known. The Java client refreshes every five minutes. */
  async #learnPartitions(client: Brokers): Promise<void> {
    await client.pause(this.#world.random() * 2000)
    while (client.leaders.length < this.#partitions) await client.refresh()
  }

  #rest(client: { pause(ms: number): Promise<void> }, msMax: number): Promise<void> {
    return new Promise((resolve) => {
      const { random } = this.#world
      this.#wakes.push(() => void client.pause(random() * 20).then(resolve))
      void client.pause(this.#isProducing ? random() * msMax : 0).then(resolve)
    })
  }

  /** Checks that the end offset reported by a leader is never before an acknowledged record. */
  async #watchEnds(): Promise<void> {
    const admin = this.#admin
    for (await admin.awaitTopic(); this.#isProducing; await this.#rest(admin, 4000)) {
      const partitionIndex = below(this.#world.random, admin.leaders.length)
      const end = this.#records.endOf(partitionIndex)
      const topics = [{ name: TOPIC, partitions: [{ partitionIndex, timestamp: LATEST }] }]
      const response = await admin.call(admin.leaders[partitionIndex].id, 'ListOffsets', { replicaId: -1, topics })
      const found = response?.topics[0].partitions[0]
      const harmless = [...LEADER_ERRORS, 'LEADER_NOT_AVAILABLE', 'REQUEST_TIMED_OUT'] as const
      if (admin.checkResult('ListOffsets', found?.errorCode, harmless) !== 'NONE') await admin.refresh()
      else if (found!.offset < end)
        throw new Error(
          `partition ${partitionIndex} is reported to end at ${found!.offset}, but ${end} were acknowledged`,
        )
    }
  }

  async #runTrims(): Promise<void> {
    const admin = this.#newClient()
    for (await admin.awaitTopic(); this.#isProducing; await this.#rest(admin, 1000)) {
      const partitionIndex = below(this.#world.random, PARTITIONS)
      const offset = this.#trimmable(partitionIndex)
      if (offset <= (this.#trims[partitionIndex] ?? 0)) continue
      this.#trims[partitionIndex] = offset
      const topics = [{ name: TOPIC, partitions: [{ partitionIndex, offset }] }]
      const response = await admin.call(admin.leaders[partitionIndex].id, 'DeleteRecords', { topics })
      const harmless = [...LEADER_ERRORS, 'LEADER_NOT_AVAILABLE', 'REQUEST_TIMED_OUT'] as const
      const result = admin.checkResult('DeleteRecords', response?.topics[0].partitions[0].errorCode, harmless)
      if (result === 'NONE') this.#setting.count('(trims)')
      else await admin.refresh()
    }
  }

  /** The offset below which every group has handled all records. */
  #trimmable(partition: number): number {
    const isStarting = ({ brokers, owned }: KafkaConsumer): boolean =>
      !brokers.program.isOver && owned.has(partition) && (owned.get(partition)!.position ?? -1) < 0
    if (this.#consumers.some(isStarting)) return 0
    const handled = this.#nativeGroup.handledOf(partition)
    let offset = Math.min(handled.length, ...this.#groups.map(({ ledger }) => ledger.floorOf(partition)))
    while (offset > 0 && offset < handled.length && handled[offset] === undefined) offset++
    return offset
  }

  /** Reads a partition, and fills in the trimmed records from those that the native consumer received. */
  async #readAll(reader: ConnectedProgram, topic: Topic, partition: number): Promise<Values> {
    const values = await reader.read(topic, partition, ...(this.#setting.hasTrims ? ['OFFSET_OUT_OF_RANGE'] : []))
    const trimmed = this.#nativeGroup.handledOf(partition).slice(0, this.#trims[partition] ?? 0)
    for (const [offset, value] of trimmed.entries()) if (value !== undefined) values[offset] ??= value
    return values
  }

  #startProducer(isIdempotent: boolean): void {
    const { random } = this.#world
    const brokers = this.#newClient()
    const deliveryMs = this.#setting.requestMs + oneOf(random, [500, 120_000, 120_000])
    const producer = new KafkaProducer(brokers, this.#records, { isIdempotent, deliveryMs })
    this.#producers.add(producer)
    const produce = async (): Promise<void> => {
      for (await producer.open(); this.#isProducing; await this.#rest(brokers, 2000)) {
        // Refresh the metadata, so that later batches may go to a new leader and overtake those still in flight to the old one.
        if (!producer.isDone) brokers.start(brokers.refresh())
        for (let count = below(random, oneOf(random, [1, 8])); count >= 0; count--)
          producer.send(below(random, brokers.leaders.length), 1 + below(random, 3), random() < 0.03)
      }
    }
    brokers.start(produce())
  }

  #startTransactional(id: string): void {
    const { random } = this.#world
    const brokers = this.#newClient()
    const producer = new TransactionalProducer(brokers, this.#transactions, id)
    const state = { isDone: false }
    this.#transactional.set(producer, state)
    const produce = async (): Promise<void> => {
      for (; this.#isProducing && this.#transactional.has(producer); await this.#rest(brokers, 1000))
        await producer.transact(Array.from({ length: 1 + below(random, 6) }))
      state.isDone = true
    }
    brokers.start(produce())
  }

  /** The former producer may live on until its transaction ends, and compete with its successor. */
  #replaceTransactional(): void {
    const { random } = this.#world
    const producer = oneOf(random, [...this.#transactional.keys()])
    this.#world.say(`EVENT: client ${producer.brokers.program.host} gets a successor as ${producer.id}`)
    this.#transactional.delete(producer)
    if (random() < 0.5) producer.brokers.kill()
    else this.#zombies.push(producer.brokers)
    this.#startTransactional(producer.id)
  }

  #join(group: Group, inherited?: Instance): void {
    const brokers = this.#newClient()
    const isStatic = !group.isStage && this.#world.random() < 0.4
    const instance = inherited ?? (isStatic ? { id: `instance-${brokers.program.host}`, claims: 0 } : undefined)
    const consumer = new group.kind(brokers, group.ledger, instance)
    if (group.isStage)
      consumer.transactions = new TransactionalProducer(brokers, this.#transactions, `stage-${brokers.program.host}`)
    group.members.add(consumer)
    this.#consumers.push(consumer)
    brokers.start(consumer.run().then(() => brokers.kill()))
    if (this.#partitions > PARTITIONS) brokers.start(this.#learnPartitions(brokers))
  }

  async #runNative(): Promise<void> {
    const native = new ConnectedProgram(this.#nativeSetting)
    this.#native = native
    const topic = await native.open(TOPIC)
    const consume = async (): Promise<void> => {
      const consumer = topic.consumer(this.#nativeGroup.name, { checkpoint: 'each' })
      for (;;)
        for (const { partition, offset, value } of await consumer.read({ wait: true }))
          this.#nativeGroup.handle(partition, offset, offset, value)
    }
    consume().catch((error: Error) => native.program.isOver || this.#world.fail(error))
    for (let number = 0; this.#isProducing; await this.#rest(native, 4000))
      await this.#append(topic, `native:${number++}`)
  }

  /** Appends a record with a native producer. Opening a named producer uses up one offset in each partition. */
  async #append(topic: Topic, value: string): Promise<void> {
    const { random } = this.#world
    const partition = below(random, PARTITIONS)
    await using producer = topic.producer(random() < 0.5 ? { partition } : { partition, producerId: 'native' })
    const sent = this.#records.send(value, value, partition)
    try {
      const [{ offset }] = await producer.appendBatch([value])
      Object.assign(sent, { outcome: 'acknowledged', offset: offset < 0 ? undefined : offset })
    } catch (error) {
      if (NOT_STORED_CODES.includes(systemErrorCode(error))) sent.outcome = 'refused'
      else if (systemErrorCode(error) !== 'UNKNOWN_OUTCOME') throw error
    }
  }

  /** Called just before a node fault. Wakes the clients so that they are active, and may inject a client fault too. */
  wake(): void {
    const world = this.#world
    const { random } = world
    this.#findNodes()
    if (this.#readyMs === undefined) return
    for (const wake of this.#wakes.splice(0)) wake()
    const consumers = this.#groups.flatMap(({ members }) => [...members])
    for (const one of consumers) one.brokers.program.machine.after(random() * 60, () => one.wake())
    if (this.#partitions === PARTITIONS && random() < 0.05) this.#spawn(this.#addPartition())
    if (this.#setting.hasTransactions && random() < 0.2) this.#replaceTransactional()
    if (this.#deafUntilMs === 0 && random() < 0.05) this.#deafenLeader()
    const chance = random()
    if (chance < 0.1) this.#replaceProducer()
    else if (chance < 0.4) this.#changeMembers(oneOf(random, this.#groups))
    else if (chance < 0.7)
      this.#cut(oneOf(random, [...this.#producers, ...this.#transactional.keys(), ...consumers]).brokers)
  }

  #replaceProducer(): void {
    const producer = oneOf(this.#world.random, [...this.#producers])
    this.#world.say(`EVENT: client ${producer.brokers.program.host} is killed, and another producer starts`)
    this.#producers.delete(producer)
    producer.brokers.kill()
    this.#startProducer(true)
  }

  #changeMembers(group: Group): void {
    const { random } = this.#world
    const member = oneOf(random, [...group.members])
    const { program } = member.brokers
    // Kill members only rarely, because a dead KIP-848 member keeps its partitions for 45 s, which makes the story long.
    const fate = oneOf(random, ['stays', 'closes', 'closes', random() < 0.3 ? 'is killed' : 'stays'] as const)
    this.#world.say(`EVENT: a member joins group ${group.ledger.name}, and client ${program.host} ${fate}`)
    if (fate !== 'stays') group.members.delete(member)
    if (fate === 'closes') program.machine.after(random() * 40, () => member.close(true))
    if (fate === 'is killed') member.brokers.kill()
    this.#join(group, fate === 'stays' ? undefined : member.instance)
  }

  /** Cuts a client's links to some nodes, usually so that its requests arrive but the responses do not. */
  #cut({ program: { host } }: Brokers): void {
    const { random, nodes } = this.#world
    this.#world.say(`EVENT: client ${host} is cut off from some nodes`)
    const ways = nodes
      .filter(() => random() < 0.7)
      .map((node) => (random() < 0.7 ? `${node.host}>${host}` : `${host}>${node.host}`))
    this.#cutFor(ways, random() * 12_000)
  }

  /** A leader still replicates but hears no follower, so it cannot know that its successor has kept the batches. */
  #deafenLeader(): void {
    const { nodes, clock } = this.#world
    const producers = [...this.#producers].filter(({ maySend }) => maySend)
    const leader = nodes.find(({ id }) => id === producers.at(-1)?.brokers.leaders[0].id)
    if (leader === undefined || nodes.length === 1) return
    this.#world.say(`EVENT: node ${leader.id}, which leads partition 0, hears no other node`)
    this.#deafUntilMs = clock.nowMs() + DEAF_MS
    this.#cutFor(
      nodes.filter((node) => node !== leader).map(({ host }) => `${host}>${leader.host}`),
      DEAF_MS,
    )
    for (const producer of producers) producer.brokers.program.machine.soon(() => producer.send(0, 1))
  }

  #cutFor(ways: readonly string[], ms: number): void {
    const { net, clock } = this.#world
    const heal = (): void => {
      for (const way of ways) net.cut.delete(way)
    }
    for (const way of ways) net.cut.add(way)
    this.#heals.push(heal)
    clock.after(ms, heal)
  }

  #findNodes(): void {
    this.#nativeSetting.seeds.splice(0, Number.POSITIVE_INFINITY, ...seedsOf(this.#world))
  }

  async end(): Promise<void> {
    const admin = this.#admin
    const untilMs = admin.nowMs + SESSIONS_END_MS
    this.#isProducing = false
    this.#findNodes()
    for (const heal of this.#heals) heal()
    for (const wake of this.#wakes.splice(0)) wake()
    await Promise.all(this.#work)
    for (const zombie of this.#zombies) zombie.kill()
    while (![...this.#producers, ...this.#transactional.values()].every(({ isDone }) => isDone)) await admin.pause(200)
    while (admin.nowMs < untilMs && !this.#groups.every((group) => this.#isShared(group))) await admin.pause(200)
  }

  /** Whether each partition has exactly one owner. */
  #isShared({ members }: Group): boolean {
    const owned = [...members].flatMap((member) => [...member.owned.keys()])
    return owned.length === this.#partitions && new Set(owned).size === owned.length
  }

  async check(): Promise<void> {
    this.#findNodes()
    const reader = new ConnectedProgram({ ...this.#nativeSetting, timeoutMs: 30_000 })
    const topic = await reader.open(TOPIC)
    // A request from a dead client may still be stored, so repeat until a round finds no new records.
    for (let partition = 0, isLast = false; partition < this.#partitions; partition += isLast ? 1 : 0) {
      const values = await this.#readAll(reader, topic, partition)
      this.#records.requireKept(partition, values)
      while (!this.#isConsumed(partition, values)) await reader.pause(200)
      isLast = (await this.#readAll(reader, topic, partition)).length === values.length
      for (const ledger of isLast ? [this.#nativeGroup, ...this.#groups.map(({ ledger }) => ledger)] : [])
        ledger.requireAllHandled(partition, values)
    }
    if (this.#setting.hasTransactions) await this.#checkTransactions(reader, topic)
    await this.#leave()
    for (const program of [reader, this.#native!]) program.log.kill()
  }

  /** The stage appends to partitions that were already checked, so this waits until all of them are consumed at once. */
  async #checkTransactions(reader: ConnectedProgram, topic: Topic): Promise<void> {
    const readAll = (): Promise<Values[]> =>
      Promise.all(Array.from({ length: this.#partitions }, (_, partition) => this.#readAll(reader, topic, partition)))
    for (let earlier: Values[] | undefined; ; await reader.pause(200)) {
      const partitions = await readAll()
      for (const [partition, values] of partitions.entries()) this.#records.requireKept(partition, values)
      if (earlier !== undefined && String(partitions) === String(earlier)) return this.#transactions.check(partitions)
      earlier = partitions.every((values, partition) => this.#isConsumed(partition, values)) ? partitions : undefined
    }
  }

  #isConsumed(partition: number, values: Values): boolean {
    const isCommitted = (group: Group): boolean =>
      this.#isShared(group) && [...group.members].some((member) => member.hasCommitted(partition, values.length))
    return this.#nativeGroup.hasHandled(partition, values) && this.#groups.every(isCommitted)
  }

  /** Makes the members leave their groups, so that the nodes can become idle. */
  async #leave(): Promise<void> {
    const members = this.#groups.flatMap(({ members }) => [...members])
    for (const member of members) member.brokers.program.machine.soon(() => member.close())
    while (members.some(({ brokers }) => !brokers.program.isOver)) await this.#admin.pause(200)
    for (const client of this.#clients) client.kill()
  }
}
