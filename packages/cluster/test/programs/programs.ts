import { type CheckpointPolicy, type HeldPartition, type Share, systemErrorCode } from '@walrus-log/core'
import type { Credentials } from '#cluster/security/access.js'
import { below } from '../../../core/test/support/random.js'
import { oneOf } from '../world/events.js'
import { addressOf, CLIENT_PORT, type World } from '../world/world.js'
import type { Load } from '../world/world-story.js'
import { ConnectedProgram, type Producer, type Setting, type Topic } from './connected-program.js'

/** The last partition exists only in stories that add it while they run. */
const PARTITIONS = [0, 1, 2]
const TOPIC = { partitions: 2 }
/** A placeholder for the partition of an unacknowledged record, which is unknown if the producer chooses the partition itself. */
const ANY = -1
const CHECKPOINTS: CheckpointPolicy[] = ['each', { every: 4 }, 'manual']
/** Error codes that guarantee that an append stored nothing. */
const NOT_STORED = ['NO_QUORUM', 'NOT_CONNECTED', 'CLOSED']
/** The maximum number of times per minute that a host restarts its forwarding thread. */
const RESTARTS_MAX = 8
/** Marks a generation that was released. */
const NO_MEMBER = -1

interface Sent {
  /** Records of the same producer must stay in order. */
  producer: string
  partition: number
  /** `acknowledged` or an error code. Undefined while the append is in flight. */
  outcome?: string
  offset?: number | undefined
}

interface Worker {
  connected: ConnectedProgram
  /** Functions that wake the worker when it is sleeping. */
  wakes: (() => void)[]
  /** Resolves when the worker has stopped producing. */
  done: Promise<unknown>
  isClosing: boolean
  /** The values that the worker's tailing reader received, by partition and offset. Undefined if it has no such reader. */
  followed: string[][] | undefined
  /** How many times the worker's forwarding thread was killed. */
  deaths: number
}

export function settingOf(world: World, timeoutMs: number, wakeMs = (): number => 0): Setting {
  return { world, seeds: seedsOf(world), timeoutMs, wakeMs }
}

const nameOf = ({ partition, generation }: HeldPartition): string =>
  `generation ${generation} of partition ${partition}`

export const seedsOf = (world: World): Setting['seeds'] =>
  world.nodes.filter(({ isAstray }) => !isAstray).map(({ host }) => ({ host: addressOf(host), port: CLIENT_PORT }))

/**
 * Clients that append to a topic, read and trim it, and consume it as one group. Some stories add a partition. The clients die, close, lose
 * their forwarding threads and are cut off, in addition to the node faults.
 *
 * Invariants, which do not cover records whose trim was requested:
 * - An acknowledged record is stored once, at the acknowledged offset, and in its producer's order.
 * - A refused record is not stored, unless the error was `UNKNOWN_OUTCOME`.
 * - A reader receives every record that was acknowledged before it started.
 * - Each generation of a partition goes to one member, and skips no unhandled record.
 * - In the end every record is handled, and the partitions are assigned evenly.
 */
export class Programs implements Load {
  readonly #setting: Setting
  readonly #workers = new Set<Worker>()
  readonly #sent = new Map<string, Sent>()
  /** The values that consumers received, by partition and offset. */
  readonly #handled: (string | undefined)[][] = PARTITIONS.map(() => [])
  /** The member that owns each generation, keyed by `nameOf`. */
  readonly #grants = new Map<string, number>()
  /** By partition: unhandled offsets that a grant has passed. They must hold no record, like those that opening a `producerId` uses. */
  readonly #passed = PARTITIONS.map(() => new Map<number, string>())
  readonly #activeFaults: (() => void)[] = []
  readonly #closings: Promise<void>[] = []
  /** By partition: the highest trim offset that was requested, and the highest that was acknowledged. */
  readonly #trimsAsked = PARTITIONS.map(() => 0)
  readonly #trimsDone = PARTITIONS.map(() => 0)
  readonly #hasTrims: boolean
  /** Resolves once the extra partition has been added. */
  #growing: Promise<unknown> | undefined
  #isProducing = true

  constructor(world: World, credentials = world.credentials) {
    const { random } = world
    this.#hasTrims = random() < 0.3
    const wakeMsMax = oneOf(random, [0.1, 5, 50])
    const wakeMs = (): number => random() * (this.#isProducing && random() < 0.005 ? 3000 : wakeMsMax)
    this.#setting = { ...settingOf(world, oneOf(random, [2000, 8000, 30_000]), wakeMs), credentials }
    for (let count = 1 + below(random, 2); count >= 0; count--) this.#start()
  }

  get #world(): World {
    return this.#setting.world
  }

  /** Error codes after which a reader starts over in this story. */
  get #overtaken(): string[] {
    return this.#hasTrims ? ['OFFSET_OUT_OF_RANGE'] : []
  }

  #mustBeStored({ partition, outcome, offset = 0 }: Sent): boolean {
    return outcome === 'acknowledged' && offset >= this.#trimsAsked[partition]
  }

  #start(): void {
    const connected: ConnectedProgram = new ConnectedProgram(this.#setting, {
      onShares: (member, shares) => {
        for (const share of shares) this.#granted(connected, member, share)
      },
      onReleased: (releases) => {
        for (const release of releases) this.#grants.set(nameOf(release), NO_MEMBER)
      },
    })
    const followed = this.#world.random() < 0.3 ? PARTITIONS.map(() => []) : undefined
    const worker: Worker = { connected, wakes: [], done: Promise.resolve(), isClosing: false, followed, deaths: 0 }
    const opened = connected.open('jobs', TOPIC)
    const fail = (error: Error): void => {
      const isExpected = connected.program.isOver || (worker.isClosing && systemErrorCode(error) === 'CLOSED')
      if (!isExpected) this.#world.fail(error)
    }
    this.#workers.add(worker)
    worker.done = opened.then((topic) => this.#produce(worker, topic)).catch(fail)
    opened.then((topic) => this.#read(worker, topic)).catch(fail)
    // Give only some clients a tailing reader. Such a reader keeps the end offsets current, which would hide other reads that fail to
    // refresh them.
    if (followed !== undefined)
      opened.then((topic) => connected.insist(() => this.#follow(followed, topic), ...this.#overtaken)).catch(fail)
    opened.then((topic) => this.#consume(worker, topic)).catch(fail)
  }

  #idle({ connected, wakes }: Worker, msMax = 4000): Promise<void> {
    return new Promise((resolve) => {
      wakes.push(resolve)
      connected.program.machine.after(this.#isProducing ? this.#world.random() * msMax : 0, resolve)
    })
  }

  /** Runs a series of producers, each of which releases its lane. */
  async #produce(worker: Worker, topic: Topic): Promise<void> {
    const { host } = worker.connected.program
    const { random } = this.#world
    const partition = random() < 0.5 ? undefined : below(random, topic.config.partitions)
    const name = random() < 0.5 ? `program ${host}` : undefined
    // After this many, producers are short-lived: they release their lanes when idle, and reuse each other's ids.
    if (random() < 0.5) for (let count = 0; count < 64; count++) topic.producer()
    for (let number = 0; this.#isProducing;) {
      const producer = topic.producer(name === undefined ? { partition } : { partition, producerId: name })
      const sent = { producer: name ?? `${host}:${number}`, partition: partition ?? ANY }
      let isOver = false
      const onOutcome = (outcome: string): void => {
        isOver ||= random() < (outcome === 'acknowledged' ? 0.05 : 0.5)
      }
      for (; this.#isProducing && !isOver; await this.#idle(worker))
        for (let count = below(random, 3); count >= 0; count--)
          void this.#append(worker, producer, `${host}:${number++}`, { ...sent }).then(onOutcome)
      await producer[Symbol.asyncDispose]()
    }
  }

  async #append(worker: Worker, producer: Producer, value: string, sent: Sent): Promise<string> {
    this.#sent.set(value, sent)
    const result = await producer.appendBatch([value]).then(
      ([{ partition, offset }]) => {
        if (sent.partition === ANY) sent.partition = partition
        return offset
      },
      (error: Error) => error,
    )
    if (worker.connected.program.isOver) return 'nothing'
    this.#world.say(`  ${value}: ${result}`)
    sent.outcome = typeof result === 'number' ? 'acknowledged' : systemErrorCode(result)
    if (typeof result === 'number') sent.offset = result < 0 ? undefined : result
    else if (![...NOT_STORED, 'UNKNOWN_OUTCOME'].includes(sent.outcome)) this.#world.fail(result)
    return sent.outcome
  }

  async #read(worker: Worker, topic: Topic): Promise<void> {
    const { connected } = worker
    const { random } = this.#world
    for (; this.#isProducing; await this.#idle(worker, 15_000)) {
      const partition = below(random, topic.config.partitions)
      const earlier = [...this.#sent].filter(([, sent]) => sent.partition === partition && this.#mustBeStored(sent))
      const first = this.#trimsDone[partition]
      const values = await connected.read(topic, partition, ...this.#overtaken)
      if (values.slice(0, first).some(Boolean))
        throw new Error(`a reader received records from before the trim at ${first}`)
      for (const [value, sent] of earlier)
        if (this.#mustBeStored(sent) && !values.includes(value))
          throw new Error(`${value} was acknowledged, but a later reader did not receive it`)
      if (this.#hasTrims && this.#isProducing && random() < 0.5)
        await this.#trim(connected, topic, partition, below(random, values.length + 1))
    }
  }

  async #trim(connected: ConnectedProgram, topic: Topic, partition: number, before: number): Promise<void> {
    this.#world.say(`  program ${connected.program.host} trims partition ${partition} before ${before}`)
    this.#trimsAsked[partition] = Math.max(this.#trimsAsked[partition], before)
    await connected.insist(() => topic.trim({ partition, before }), 'UNKNOWN_OUTCOME')
    this.#trimsDone[partition] = Math.max(this.#trimsDone[partition], before)
  }

  async #follow(followed: string[][], topic: Topic): Promise<void> {
    for (const known of followed) known.length = 0
    for await (const batch of topic.read({ follow: true })) {
      for (const { partition, offset, value } of batch) {
        const known = followed[partition]
        if (offset < known.length) throw new Error(`a reader received ${value} twice, or after a later record`)
        if (offset >= topic.offsets()[partition].next)
          throw new Error(`a reader received ${value} from beyond the end offset`)
        known[offset] = value
      }
    }
  }

  /** Runs a series of consumers. */
  async #consume(worker: Worker, topic: Topic): Promise<void> {
    const { connected } = worker
    const { random } = this.#world
    for (;;) {
      const checkpoint = oneOf(random, CHECKPOINTS)
      const consumer = topic.consumer('workers', { checkpoint })
      do {
        for (const { partition, offset, value } of await consumer.read({ wait: true, limit: 3 })) {
          this.#world.say(`  program ${connected.program.host} handles ${value}, at ${offset} of ${partition}`)
          this.#handled[partition][offset] ??= value
          if (this.#handled[partition][offset] !== value)
            throw new Error(`partition ${partition} has two records at offset ${offset}`)
        }
        await this.#idle(worker, 1000)
        if (checkpoint === 'manual')
          await connected.insist(() => consumer.commit(), 'UNKNOWN_OUTCOME', 'CONSUMER_FENCED')
      } while (!this.#isProducing || random() < 0.9)
      await consumer.close().catch((error) => {
        if (!['NO_QUORUM', 'UNKNOWN_OUTCOME'].includes(systemErrorCode(error))) throw error
      })
    }
  }

  #granted({ program: { host } }: ConnectedProgram, member: number, share: Share): void {
    const { partition, offset } = share
    const what = nameOf(share)
    const other = this.#grants.get(what)
    if (other === member) return
    this.#world.say(`  program ${host} gets ${what}, from ${offset} on`)
    if (other !== undefined)
      this.#world.fail(new Error(`a member was granted ${what}, which was already granted or released`))
    for (let at = Math.max(this.#handled[partition].length, this.#trimsAsked[partition]); at < offset; at++)
      this.#passed[partition].set(at, `${what} begins at ${offset}`)
    this.#grants.set(what, member)
  }

  /** Called before a node fault. Wakes the clients, and may inject a fault into one of them. */
  wake(): void {
    const world = this.#world
    const { random, net } = world
    this.#findNodes()
    for (const { connected, wakes } of this.#workers)
      for (const wake of wakes.splice(0)) connected.program.machine.after(random() * 20, wake)
    const worker = oneOf(random, [...this.#workers])
    const { host } = worker.connected.program
    if (random() < 0.1) this.#growing ??= this.#addPartition()
    const chance = random()
    if (chance < 0.15) {
      world.say(`EVENT: program ${host} is killed, and another one starts`)
      this.#workers.delete(worker)
      worker.connected.log.kill()
      this.#start()
    } else if (chance < 0.25) {
      world.say(`EVENT: program ${host} is about to close, and another one starts`)
      this.#workers.delete(worker)
      this.#closings.push(worker.connected.pause(random() * 40).then(() => this.#close(worker)))
      this.#start()
    } else if (chance < 0.4) {
      world.say(`EVENT: program ${host} is cut from nodes`)
      const links = world.nodes
        .filter(() => random() < 0.7)
        .map((node) => oneOf(random, [`${host}>${node.host}`, `${node.host}>${host}`]))
      const endFault = (): void => {
        for (const link of links) net.cut.delete(link)
      }
      for (const link of links) net.cut.add(link)
      this.#activeFaults.push(endFault)
      world.clock.after(random() * 12_000, endFault)
    }
    if (random() < 0.3 && worker.deaths++ < RESTARTS_MAX) {
      worker.connected.program.machine.after(random() * oneOf(random, [40, 400, 4000]), () => {
        world.say(`EVENT: the forwarding thread of program ${host} dies`)
        worker.connected.log.killForwarder()
      })
    }
  }

  async #addPartition(): Promise<void> {
    this.#world.say('EVENT: the topic gets another partition')
    const admin = new ConnectedProgram(this.#setting)
    const topic = await admin.open('jobs', TOPIC)
    await admin.insist(() => topic.alter({ partitions: PARTITIONS.length }), 'UNKNOWN_OUTCOME')
    admin.log.kill()
  }

  /** Replaces each client with one that uses these credentials. Resolves when the old clients have closed. */
  async redeploy(credentials: Credentials): Promise<void> {
    this.#setting.credentials = credentials
    this.#findNodes()
    for (const worker of [...this.#workers]) {
      this.#workers.delete(worker)
      this.#closings.push(worker.connected.pause(0).then(() => this.#close(worker)))
      this.#start()
    }
    await Promise.all([this.#growing, ...this.#closings])
  }

  #findNodes(): void {
    this.#setting.seeds.splice(0, Number.POSITIVE_INFINITY, ...seedsOf(this.#world))
  }

  async #close(worker: Worker): Promise<void> {
    const { connected } = worker
    worker.isClosing = true
    await connected.log.close()
    // Let the producers receive their outcomes first.
    await connected.pause(0)
    connected.log.kill()
  }

  async end(): Promise<void> {
    this.#isProducing = false
    this.#findNodes()
    for (const endFault of this.#activeFaults) endFault()
    await Promise.all([this.#growing, ...this.#closings, ...[...this.#workers].map(({ done }) => done)])
  }

  async check(): Promise<void> {
    this.#findNodes()
    const reader = new ConnectedProgram({ ...this.#setting, timeoutMs: 30_000 })
    const topic = await reader.open('jobs', TOPIC)
    const partitions = PARTITIONS.slice(0, this.#growing === undefined ? TOPIC.partitions : undefined)
    for (const partition of partitions) {
      this.#sent.set(`last of ${partition}`, { producer: 'last', partition, outcome: 'acknowledged' })
      await topic.producer({ partition }).append(`last of ${partition}`)
    }
    while (!(await this.#isGroupDone(topic))) await reader.pause(200)
    for (const partition of partitions) {
      const values = await reader.read(topic, partition)
      this.#requireKept(partition, values)
      this.#requireNoneSkipped(partition, values)
      const isAll = (got: typeof values): boolean =>
        String(got.slice(this.#trimsAsked[partition])) === String(values.slice(this.#trimsAsked[partition]))
      if (!isAll(this.#handled[partition]))
        throw new Error(`partition ${partition} has ${values}, but the group received ${this.#handled[partition]}`)
      for (const { followed } of this.#workers)
        while (followed !== undefined && !isAll(followed[partition])) await reader.pause(200)
    }
    reader.log.kill()
    for (const { connected } of this.#workers) connected.log.kill()
  }

  /** Whether everything is committed, the members are exactly the workers, and the partitions are assigned evenly. */
  async #isGroupDone(topic: Topic): Promise<boolean> {
    const [group] = (await topic.stats()).groups
    const shares = await Promise.all([...this.#workers].map(({ connected }) => connected.log.shares()))
    const { partitions } = topic.config
    const shareMax = Math.ceil(partitions / shares.length)
    const isShared = shares.every(({ length }) => length <= shareMax) && shares.flat().length === partitions
    return isShared && group?.lag === 0 && group.members === this.#workers.size
  }

  #requireNoneSkipped(partition: number, values: readonly (string | undefined)[]): void {
    for (const [offset, grant] of this.#passed[partition]) {
      const isAcknowledged = [...this.#sent.values()].some(
        (sent) => sent.partition === partition && sent.offset === offset,
      )
      if (isAcknowledged || (values[offset] ?? this.#handled[partition][offset]) !== undefined)
        throw new Error(`${grant}, and skips unhandled records`)
    }
  }

  #requireKept(partition: number, values: readonly (string | undefined)[]): void {
    const last = new Map<string, number>()
    for (const value of values)
      if (value !== undefined && !this.#sent.has(value)) throw new Error(`${value} is stored, but was never sent`)
    for (const [value, sent] of this.#sent) {
      const { producer, outcome, offset } = sent
      if (sent.partition !== partition && sent.partition !== ANY) continue
      const at = values.indexOf(value)
      const fail = (what: string): never => {
        throw new Error(`${value}, with the outcome ${outcome} ${offset ?? ''}, ${what} partition ${partition}`)
      }
      if (at === -1 && this.#mustBeStored(sent)) fail('is not in')
      if (at === -1) continue
      if (NOT_STORED.includes(outcome ?? '') || at !== (offset ?? at)) fail(`is at ${at} of`)
      if (at !== values.lastIndexOf(value)) fail('is duplicated in')
      if (at < (last.get(producer) ?? 0)) fail('is out of order in')
      last.set(producer, at)
    }
  }
}
