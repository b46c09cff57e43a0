import { type FileSystem, NAMED_PRODUCER_ID_MIN, type OpenFile, STATE_FILE, type TopicRequest } from '@walrus-log/core'
import { type Machine, thisMachine } from '#cluster/machine.js'
import type { Lease } from '#cluster/replication/lease.js'
import type { ReplicaMaintenance } from '#cluster/replication/maintenance/maintenance.js'
import type { ReplicaMessage } from '#cluster/replication/messages.js'
import { Replica } from '#cluster/replication/replica.js'
import type { NodeView, PartitionLimits } from '#cluster/replication/replica-state.js'
import { ReplicaLog } from '#cluster/replication/storage/replica-log.js'
import { ReplicaStorage, replayWals } from '#cluster/replication/storage/replica-storage.js'
import { below, type Random, randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { namesOf, Producer } from './story-records.js'
import { requireWhole, upkeepOf } from './story-upkeep.js'
import { VirtualNetwork } from './virtual-network.js'

export const DIRECTORY = '/data/trips/0'
export const MARK_FILE = '/data/.synced/trips.0'
const TURN_MS = 10
const LIMITS: PartitionLimits = {
  leaseEntriesMax: 20,
  leaseCheckMs: 100,
  copiesWanted: 3,
  syncMsMax: 1000,
  beatMs: 100,
  recoverMs: 200,
}

const WELL = { isLeaving: false, isDraining: false, isDeaf: false, isStuck: false, isRemoved: false }

export interface StoryNode {
  id: number
  generation: number
  disk: SimulatedDisk
  /** Undefined: the node is down. */
  partition: Replica | undefined
  /** Up to where its committed records were compared. */
  checked: number
  /** What its file of watermarks says: up to where it has what is committed. */
  watermark: number
  isLeaving: boolean
  isDraining: boolean
  /** It hears nothing of the metadata. */
  isDeaf: boolean
  /** Its syncs do not end. */
  isStuck: boolean
  /** An operator has taken it out of the cluster. */
  isRemoved: boolean
}

interface StoryOptions {
  nodes: number
  /** How many of them have copies at the beginning. */
  copies: number
  copiesWanted?: number
  /** Of the topic. */
  settings?: TopicRequest
  /** Nothing happens but what the test does. */
  isQuiet?: boolean
  /** Each node has a write-ahead log, which its replica enters at once. */
  hasWal?: boolean
}

interface StartOptions {
  isSameLife?: boolean
  leasesKnown?: number
}

/**
 * Nodes with a partition each, on disks that fail and lose their power, a network that loses messages, and a metadata store that is
 * slow to tell. What any node calls committed is compared with what any node ever did.
 */
export class PartitionStory {
  /** Says which messages from copy to copy are lost, beside those that the network loses by chance. */
  isLost: (from: number, to: number, message: ReplicaMessage) => boolean = () => false
  /** What becomes of wishes for a lease. Those that are late come with `hearWishes`. */
  wishes: 'heard' | 'lost' | 'late' = 'heard'
  /** Nodes of an older version do not say whom they hear. */
  isSilentAboutOthers = false
  readonly time = new VirtualClock()
  readonly network: VirtualNetwork
  readonly nodes: StoryNode[] = []
  readonly producers: Producer[] = []
  readonly chain: Lease[] = []
  /** Each committed record, by its offset. */
  readonly told: string[] = []
  /** As the metadata has it. */
  trimmed = 0
  recoveries = 0
  damages = 0
  /** Syncs that write-ahead logs have served to replicas that have stopped since. */
  sharedSyncs = 0
  trace: ((line: string) => void) | undefined
  #damaged: StoryNode | undefined
  /** The newest lease that was asked for with each node as the only copy. The wish may come late. */
  readonly #wishedAlone = new Map<StoryNode, number>()
  #late: { node: StoryNode; lease: Lease }[] = []
  readonly #random: Random
  readonly #copiesWanted: number | undefined
  readonly #settings: TopicRequest
  readonly #upkeeps = new WeakMap<Replica, ReplicaMaintenance>()
  readonly #isQuiet: boolean
  readonly #hasWal: boolean
  readonly #storages = new Map<StoryNode, ReplicaStorage>()
  #hasFaults: boolean
  #isLoaded: boolean

  constructor(
    seed: number,
    { nodes, copies, copiesWanted, settings = {}, isQuiet = false, hasWal = false }: StoryOptions,
    trace?: (line: string) => void,
  ) {
    this.#copiesWanted = copiesWanted
    this.#settings = settings
    this.#isQuiet = isQuiet
    this.#hasWal = hasWal
    this.#hasFaults = !isQuiet
    this.#isLoaded = !isQuiet
    this.#random = randomOf(seed)
    this.trace = trace
    this.network = new VirtualNetwork(this.time, this.#random)
    for (let id = 1; id <= nodes; id++) {
      const disk = new SimulatedDisk(randomOf(seed * 31 + id))
      this.nodes.push({ id, generation: 0, disk, partition: undefined, checked: 0, watermark: 0, ...WELL })
    }
    const members = this.nodes.slice(0, copies).map(({ id }) => id)
    this.chain.push({ number: 1, holder: 1, generation: 1, first: 0, copies: members })
    for (const node of this.nodes) this.start(node)
    for (let number = 1; number <= 3; number++) this.producers.push(new Producer(number))
    this.#turn()
  }

  /**
   * `isSameLife`: only the copy has failed, and begins anew. `leasesKnown`: what the node finds of the metadata on its disk, which
   * may be old.
   */
  start(node: StoryNode, { isSameLife = false, leasesKnown = this.#leasesKnown }: StartOptions = {}): void {
    if (node.partition !== undefined) return
    if (!isSameLife) node.generation++
    const { id, generation } = node
    const copiesWanted = this.#copiesWanted ?? (this.chain.length === 1 ? this.chain[0].copies.length : 3)
    const fs = withLateSyncs(node, this.time, this.#random)
    const log = new ReplicaLog({
      fs,
      ...(this.#hasWal && { storage: this.#openStorage(node, fs) }),
      directory: DIRECTORY,
      partition: 0,
      segmentBytes: this.#settings.segmentBytes ?? 16 * 1024,
      hasUpkeep: true,
      now: () => Math.floor(this.time.nowMs()),
      markFile: MARK_FILE,
    })
    node.partition = new Replica({
      node: id,
      generation,
      log,
      limits: { ...LIMITS, copiesWanted },
      resigned: isSameLife ? this.chain.length : 0,
      services: {
        send: (to, given) => {
          // The copy may free its bytes behind this call.
          const message =
            given.type === 'feed' && given.batches ? { ...given, batches: new Uint8Array(given.batches) } : given
          this.trace?.(`${this.time.nowMs().toFixed(1)} ${id} -> ${to} ${summary(message)}`)
          if (!this.isLost(id, to, message)) this.network.send(id, to, () => this.#of(to)?.receive(id, message))
        },
        propose: (lease) => this.#propose(node, lease),
        random: this.#random,
        fail: (error) => {
          throw error
        },
      },
    })
    this.trace?.(`${this.time.nowMs().toFixed(1)} ${id} starts, generation ${generation}`)
    const { partition, disk } = node
    const upkeep = upkeepOf({
      partition,
      disk,
      directory: DIRECTORY,
      settings: this.#settings,
      time: this.time,
      random: this.#random,
      isLiving: () => node.partition === partition,
      trim: (before) => this.network.send(id, 0, () => this.trim(before)),
    })
    this.#upkeeps.set(partition, upkeep)
    node.partition.remember(node.watermark)
    node.partition.setNodes(this.#views(node))
    node.partition.addLeases(this.chain.slice(0, leasesKnown))
  }

  #openStorage(node: StoryNode, fs: FileSystem): ReplicaStorage {
    const { time } = this
    const after: Machine['after'] = (ms, action) => {
      time.after(ms, () => this.#storages.get(node) === storage && action())
      return { cancel() {} }
    }
    const nowMs = (): number => time.nowMs()
    const machine = { ...thisMachine, fs, nowMs, dateMs: () => Math.floor(nowMs()), after, sooner: () => 1 }
    machine.soon = (action) => void after(0, action)
    try {
      replayWals(machine, '/data')
    } catch {
      // The node would not start, and be started again.
      node.disk.calmly(() => replayWals(machine, '/data'))
    }
    const storage = new ReplicaStorage(machine, { directory: '/data', thread: 0, filesMax: 100 })
    this.#storages.set(node, storage)
    return storage
  }

  get #leasesKnown(): number {
    return this.#hasFaults ? 1 + below(this.#random, this.chain.length) : this.chain.length
  }

  stop(node: StoryNode, losesPower: boolean): void {
    if (node.partition === undefined) return
    this.trace?.(`${this.time.nowMs().toFixed(1)} ${node.id} dies${losesPower ? ' and loses its power' : ''}`)
    this.sharedSyncs += node.partition.log.sharedSyncs
    this.#storages.get(node)?.wal.abandon()
    this.#storages.delete(node)
    node.partition = undefined
    node.checked = 0
    // In a quiet story, the power takes all that was not synced.
    if (losesPower) node.disk.losePower(this.#isQuiet ? () => 0.5 : this.#random)
    else node.disk.restart()
  }

  /** The metadata has all copies forget the records before. */
  trim(before: number): void {
    if (before > this.told.length) throw new Error(`${before} records are to be trimmed, of ${this.told.length}`)
    this.trace?.(`${this.time.nowMs().toFixed(1)} trim before ${before}`)
    this.trimmed = Math.max(this.trimmed, before)
  }

  /** Lets time pass until something is so. */
  until(what: string, isSo: () => boolean): void {
    const end = this.time.nowMs() + 20_000
    while (!isSo()) {
      if (this.time.nowMs() > end) throw new Error(`never came true: ${what}`)
      this.pass(1)
    }
  }

  pass(ms: number): void {
    this.time.advance(ms)
  }

  /** A producer makes a record. Returns whether it is acknowledged by now. */
  put(producer = 1): () => boolean {
    const { [producer - 1]: maker } = this.producers
    maker.make(1)
    const { made } = maker
    return () => maker.settled >= made
  }

  /** Records that are acknowledged one after the other. */
  fill(count: number): void {
    for (let number = 0; number < count; number++) this.until('a record is acknowledged', this.put())
  }

  /** Breaks a file of a node that is down, so that its next start finds damage. */
  damage({ disk }: StoryNode, file: string): void {
    disk.calmly(() => {
      const open = disk.open(`${DIRECTORY}/${file}`, 'write')
      open.write(new Uint8Array(open.size()).fill(1), 0, open.size(), 0)
      open.sync()
    })
  }

  /** Takes the partition's files away from a node that is down. */
  loseFiles({ disk }: StoryNode): void {
    disk.calmly(() => disk.removeTree(DIRECTORY))
  }

  /** Puts the disk of a node that is down back to its first day. Nobody is told that the records were acknowledged. */
  putBack(node: StoryNode): void {
    this.loseFiles(node)
    node.disk.calmly(() => node.disk.remove(MARK_FILE))
    node.watermark = 0
    this.told.length = 0
  }

  /** One copy at a time, while others have everything that is committed. */
  #maybeDamage(node: StoryNode): void {
    const { copies } = this.chain.at(-1)!
    const { synced = 0, epochFenced = 0 } = this.#damaged?.partition?.log ?? {}
    // A copy that has begun to be replaced helps again in a later lease only, whatever its files still have.
    const isMending = this.#damaged !== undefined && (synced < this.told.length || epochFenced > this.chain.length + 1)
    const mayBeAlone = (this.#wishedAlone.get(node) ?? 0) > this.chain.length
    if (isMending || mayBeAlone || (copies.length === 1 && copies.includes(node.id))) return
    const files = node.disk.calmly(() => node.disk.list(DIRECTORY))
    const segment = files
      .filter((file) => file.endsWith('.log'))
      .sort()
      .at(-1)
    if (segment === undefined) return
    this.damage(node, this.#random() < 0.5 ? segment : STATE_FILE)
    this.#damaged = node
    this.damages++
  }

  #of(id: number): Replica | undefined {
    return this.nodes[id - 1]?.partition
  }

  /** What a node knows of the others: mostly right, and late. */
  #views(node: StoryNode): Map<number, NodeView> {
    return new Map(
      this.nodes.flatMap(({ id, generation, partition, isLeaving, isDraining, isRemoved }) => {
        if (isRemoved) return []
        const isHeard =
          partition !== undefined && !this.network.isLost(id, node.id) && !this.network.isLost(node.id, id)
        const isAlive = isHeard && !(this.#hasFaults && this.#random() < 0.002)
        const hears = this.nodes.filter((other) => other.partition !== undefined && !this.network.isLost(other.id, id))
        const isSaid = !this.isSilentAboutOthers && partition !== undefined && !this.network.isLost(id, node.id)
        const said = isSaid ? hears.map((other) => other.id) : undefined
        return [[id, { generation, isAlive, isLeaving, isDraining, hears: said }]]
      }),
    )
  }

  /** Wishes for a lease, and the answers, may be lost. */
  #propose(node: StoryNode, lease: Lease): void {
    if (lease.copies.length === 1) this.#wishedAlone.set(this.nodes[lease.copies[0] - 1], lease.number)
    if (this.wishes === 'late') this.#late.push({ node, lease })
    if (this.wishes === 'heard') this.network.send(node.id, 0, () => this.#decide(node, lease))
  }

  hearWishes(): void {
    this.wishes = 'heard'
    for (const { node, lease } of this.#late.splice(0)) this.#decide(node, lease)
  }

  /** The metadata's compare-and-set. */
  #decide(node: StoryNode, lease: Lease): void {
    if (lease.number !== this.chain.length + 1) return
    this.trace?.(`${this.time.nowMs().toFixed(1)} lease ${JSON.stringify(lease)}`)
    if (lease.holder === node.id && lease.number > 1) this.recoveries++
    this.chain.push(lease)
  }

  /** Some time passes: each node has a turn, and hears what the metadata says. */
  #turn(): void {
    for (const node of this.nodes) {
      const { partition } = node
      if (partition === undefined) continue
      if (this.#random() < 0.3 && !node.isDeaf) {
        partition.setNodes(this.#views(node))
        partition.trim(this.trimmed)
        partition.addLeases(this.chain)
      }
      partition.turn(this.time.nowMs())
      this.#check(node)
      this.#upkeeps.get(partition)!.turn()
    }
    for (const producer of this.producers) this.#produce(producer)
    this.time.after(TURN_MS, () => this.#turn())
  }

  #check(node: StoryNode): void {
    const { partition } = node
    if (partition === undefined || partition.failure !== undefined) return
    const { committed, log } = partition
    node.watermark = committed
    if (committed <= node.checked) return
    node.disk.calmly(() => {
      for (let offset = Math.max(node.checked, log.first); offset < committed; ) {
        const batches = log.read(offset, committed)!
        for (const [value, at] of namesOf(batches.bytes)) {
          if (at >= this.told.length) this.told.push(value)
          else if (this.told[at] !== value) {
            throw new Error(`node ${node.id} has ${value} at offset ${at}, where ${this.told[at]} was committed`)
          }
        }
        offset = batches.next
      }
    })
    node.checked = committed
  }

  #produce(producer: Producer): void {
    const nowMs = this.time.nowMs()
    if (this.#isLoaded && producer.open.length < 10 && this.#random() < 0.3) producer.make(1 + below(this.#random, 4))
    if (producer.sent > 0 && nowMs - producer.sentMs > 300) producer.sent = 0
    if (nowMs < producer.restsUntilMs) return
    const holder = this.chain.at(-1)!.holder
    const unsent = producer.open.slice(producer.sent)
    while (unsent.length > 0) {
      const together = unsent.splice(0, unsent.length === 1 ? 1 : 1 + below(this.#random, 3))
      this.network.send(0, holder, () => this.#submit(holder, producer, together))
      producer.sentMs = nowMs
    }
    producer.sent = producer.open.length
  }

  #submit(holder: number, producer: Producer, open: Producer['open']): void {
    const submission = { batches: Buffer.concat(open.map(({ batch }) => batch)), firsts: open.map(() => false) }
    this.#of(holder)?.submit(submission, (settled) => {
      this.trace?.(`${this.time.nowMs().toFixed(1)} ${holder} settles ${producer.id} ${JSON.stringify(settled)}`)
      const outcomes = typeof settled === 'string' ? [settled] : settled
      const sequence = open[outcomes.findLastIndex((outcome) => typeof outcome === 'number')]?.sequenceEnd
      // Nobody else may have heard of it when this node dies.
      if (sequence !== undefined) this.#check(this.nodes[holder - 1])
      const refused = outcomes.find((outcome) => typeof outcome === 'string')
      this.network.send(holder, 0, () => this.#settled(producer, sequence, refused))
    })
  }

  #settled(producer: Producer, sequence: number | undefined, refused: string | undefined): void {
    const { id } = producer
    if (refused !== undefined && producer.sent > 0) {
      producer.sent = 0
      producer.restsUntilMs = this.time.nowMs() + 40
    }
    while (sequence !== undefined && producer.open.length > 0 && producer.open[0].sequenceEnd <= sequence) {
      const { sequenceEnd } = producer.open.shift()!
      producer.sent = Math.max(producer.sent - 1, 0)
      for (; producer.settled < sequenceEnd; producer.settled++) {
        const value = `${id - NAMED_PRODUCER_ID_MIN}:${producer.settled}`
        if (!this.told.includes(value))
          throw new Error(`${value} was acknowledged, and no node has called it committed`)
      }
    }
  }

  /** Something happens to nodes, disks or the network. */
  disturb(): void {
    const node = this.nodes[below(this.#random, this.nodes.length)]
    const chance = this.#random()
    if (chance < 0.35) {
      this.stop(node, this.#random() < 0.5)
      // A lease that it has asked for may make it the only copy.
      this.pass(this.network.delayMsMax)
      if (this.#random() < 0.2) this.#maybeDamage(node)
    } else if (chance < 0.75) for (const each of this.nodes) this.start(each)
    else if (chance < 0.82) this.network.cut.add(pairOf(this.nodes.length, this.#random))
    else if (chance < 0.88) this.network.oneWay.add(`${node.id}>${1 + below(this.#random, this.nodes.length)}`)
    else if (chance < 0.95) this.#joinNetwork()
    else if (this.#random() < 0.5) node.isLeaving = !node.isLeaving
    else node.isDraining = !node.isDraining
  }

  #joinNetwork(): void {
    this.network.cut.clear()
    this.network.oneWay.clear()
  }

  /** All faults end. Then all records are committed, new ones too, and all copies have them. */
  heal(): void {
    this.#hasFaults = false
    this.#joinNetwork()
    this.network.lossRate = 0
    this.network.lateRate = 0
    this.isLost = () => false
    this.wishes = 'heard'
    this.network.repeatRate = 0
    for (const node of this.nodes) {
      node.disk.rates.clear()
      node.disk.coming.clear()
      node.disk.bytesFree = Number.POSITIVE_INFINITY
      Object.assign(node, WELL, { isRemoved: node.isRemoved })
      if (!node.isRemoved) this.start(node)
    }
    this.#isLoaded = false
    this.time.advance(5_000)
    const made = this.producers.map((producer) => {
      producer.make(1)
      return producer.made
    })
    this.time.advance(5_000)
    for (const [index, producer] of this.producers.entries()) {
      if (producer.settled < made[index]) {
        const failures = this.nodes
          .map(({ partition }) => String(partition === undefined ? 'down' : (partition.failure ?? 'well')))
          .join('; ')
        throw new Error(`producer ${index + 1} waits at ${producer.settled} of ${made[index]}: ${failures}`)
      }
    }
    this.#requireOnce()
    const { copies, first } = this.chain.at(-1)!
    for (const copy of copies) {
      const partition = this.#of(copy)!
      const { committed, failure, log } = partition
      if (committed < first) {
        const begin = `lease ${this.chain.length} begins at ${first}`
        throw new Error(`node ${copy} has come to ${committed}, and ${begin}`, { cause: failure })
      }
      if (log.first < this.trimmed) throw new Error(`node ${copy} begins at ${log.first}, below ${this.trimmed}`)
      requireWhole(partition, this.told, this.#settings.cleanup === 'compact')
      this.#requireProducers(partition)
    }
  }

  /** The copy knows how far each producer has come, wherever it has begun. */
  #requireProducers({ node, log }: Replica): void {
    for (const { id, made } of this.producers) {
      const known = log.producers.lastSequence(id) + 1
      if (known !== made) throw new Error(`node ${node} knows of ${known} records of a producer that has made ${made}`)
    }
  }

  /** Each producer's records are there once, in the order in which they were made. */
  #requireOnce(): void {
    const next = new Map<string, number>()
    for (const [offset, value] of this.told.entries()) {
      const [producer, sequence] = value.split(':')
      const expected = next.get(producer) ?? 0
      if (Number(sequence) !== expected)
        throw new Error(`offset ${offset} has ${value}, ${producer}:${expected} expected`)
      next.set(producer, expected + 1)
    }
  }
}

const pairOf = (nodes: number, random: Random): string => {
  const low = 1 + below(random, nodes - 1)
  return `${low}-${low + 1 + below(random, nodes - low)}`
}

function summary(message: object): string {
  return JSON.stringify(message, (_key, value) => (value instanceof Uint8Array ? value.length : value))
}

/** The disk, whose syncs take their time. */
function withLateSyncs(node: StoryNode, time: VirtualClock, random: Random): FileSystem {
  const { disk } = node
  const late = (file: OpenFile): OpenFile => ({
    ...file,
    startSync(done) {
      const sync = () => {
        if (node.isStuck) return time.after(10, sync)
        let error: Error | undefined
        try {
          file.sync()
        } catch (failure) {
          error = failure as Error
        }
        done(error)
      }
      time.after(random() * 10, sync)
    },
  })
  return {
    open: (path, mode) => late(disk.open(path, mode)),
    list: (directory) => disk.list(directory),
    makeDirectory: (directory) => disk.makeDirectory(directory),
    syncDirectory: (directory) => disk.syncDirectory(directory),
    rename: (from, to) => disk.rename(from, to),
    remove: (path) => disk.remove(path),
    removeTree: (directory) => disk.removeTree(directory),
    exists: (path) => disk.exists(path),
  }
}

/** Gives one batch to a partition, and does not listen to its answer. */
export function submitOne(
  partition: Replica,
  batch: Uint8Array,
  given: { isFirst?: boolean; lease?: number } = {},
): void {
  partition.submit({ batches: new Uint8Array(batch), firsts: [given.isFirst ?? false], lease: given.lease }, () => {})
}
