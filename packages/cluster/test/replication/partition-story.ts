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
import { maintenanceOf, requireComplete } from './story-maintenance.js'
import { namesOf, Producer } from './story-records.js'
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

const HEALTHY = { isLeaving: false, isDraining: false, isDeaf: false, isStuck: false, isRemoved: false }

export interface StoryNode {
  id: number
  generation: number
  disk: SimulatedDisk
  /** Undefined while the node is down. */
  partition: Replica | undefined
  /** The offset up to which the node's committed records have been checked. */
  checked: number
  /** The committed offset in the node's watermark file. */
  watermark: number
  isLeaving: boolean
  isDraining: boolean
  /** Whether the node is cut off from metadata updates. */
  isDeaf: boolean
  /** Whether the node's syncs hang forever. */
  isStuck: boolean
  /** Whether an operator has removed the node from the cluster. */
  isRemoved: boolean
}

interface StoryOptions {
  nodes: number
  /** The number of nodes that have a replica at the start. */
  copies: number
  copiesWanted?: number
  settings?: TopicRequest
  /** If true, there are no random faults and no random load, so only the test itself causes events. */
  isQuiet?: boolean
  /** Whether each node has a write-ahead log. If so, its replica uses that log from the start. */
  hasWal?: boolean
}

interface StartOptions {
  isSameProcess?: boolean
  leasesKnown?: number
}

/**
 * Simulates the replicas of one partition, with disks that fail and lose power, a network that drops messages, and a metadata store whose
 * updates arrive late. Every record that a node reports as committed is checked against all earlier commits.
 */
export class PartitionStory {
  /** Selects messages between replicas to drop, in addition to those that the network drops at random. */
  isLost: (from: number, to: number, message: ReplicaMessage) => boolean = () => false
  /** What happens to lease proposals. Late ones are held until `deliverProposals`. */
  proposals: 'delivered' | 'lost' | 'late' = 'delivered'
  /** Imitates an older version, whose nodes do not report which peers they can hear from. */
  isSilentAboutOthers = false
  readonly time = new VirtualClock()
  readonly network: VirtualNetwork
  readonly nodes: StoryNode[] = []
  readonly producers: Producer[] = []
  readonly chain: Lease[] = []
  /** The committed records, by offset. */
  readonly committedRecords: string[] = []
  /** The trim offset in the metadata. */
  trimmed = 0
  recoveries = 0
  damages = 0
  /** The number of syncs that went through the write-ahead log, counting only replicas that have since stopped. */
  walSyncs = 0
  trace: ((line: string) => void) | undefined
  #damaged: StoryNode | undefined
  /** For each node, the newest lease proposal that would make it the only replica. Such a proposal may take effect late. */
  readonly #proposedAlone = new Map<StoryNode, number>()
  #late: { node: StoryNode; lease: Lease }[] = []
  readonly #random: Random
  readonly #copiesWanted: number | undefined
  readonly #settings: TopicRequest
  readonly #maintenances = new WeakMap<Replica, ReplicaMaintenance>()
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
      this.nodes.push({ id, generation: 0, disk, partition: undefined, checked: 0, watermark: 0, ...HEALTHY })
    }
    const members = this.nodes.slice(0, copies).map(({ id }) => id)
    this.chain.push({ number: 1, holder: 1, generation: 1, first: 0, copies: members })
    for (const node of this.nodes) this.start(node)
    for (let number = 1; number <= 3; number++) this.producers.push(new Producer(number))
    this.#turn()
  }

  /**
   * `isSameProcess`: only the replica has failed and restarts, not its node. `leasesKnown`: the number of leases in the metadata on the
   * node's disk, which may be stale.
   */
  start(node: StoryNode, { isSameProcess = false, leasesKnown = this.#leasesKnown }: StartOptions = {}): void {
    if (node.partition !== undefined) return
    if (!isSameProcess) node.generation++
    const { id, generation } = node
    const copiesWanted = this.#copiesWanted ?? (this.chain.length === 1 ? this.chain[0].copies.length : 3)
    const fs = withLateSyncs(node, this.time, this.#random)
    const log = new ReplicaLog({
      fs,
      ...(this.#hasWal && { storage: this.#openStorage(node, fs) }),
      directory: DIRECTORY,
      partition: 0,
      segmentBytes: this.#settings.segmentBytes ?? 16 * 1024,
      hasMaintenance: true,
      restBytes: 0,
      now: () => Math.floor(this.time.nowMs()),
      markFile: MARK_FILE,
    })
    node.partition = new Replica({
      node: id,
      generation,
      log,
      limits: { ...LIMITS, copiesWanted },
      resigned: isSameProcess ? this.chain.length : 0,
      services: {
        send: (to, given) => {
          // Copy the batches, because the replica may free their memory after this call.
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
    const maintenance = maintenanceOf({
      partition,
      disk,
      directory: DIRECTORY,
      settings: this.#settings,
      time: this.time,
      random: this.#random,
      isRunning: () => node.partition === partition,
      trim: (before) => this.network.send(id, 0, () => this.trim(before)),
    })
    this.#maintenances.set(partition, maintenance)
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
      // A real node would fail to start and be restarted, so replay again, this time without disk faults.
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
    this.trace?.(`${this.time.nowMs().toFixed(1)} ${node.id} dies${losesPower ? ' in a power failure' : ''}`)
    this.walSyncs += node.partition.log.walSyncs
    this.#storages.get(node)?.wal.abandon()
    this.#storages.delete(node)
    node.partition = undefined
    node.checked = 0
    // In a quiet story, a power failure loses all unsynced data.
    if (losesPower) node.disk.losePower(this.#isQuiet ? () => 0.5 : this.#random)
    else node.disk.restart()
  }

  /** Records in the metadata that all replicas should delete the records below `before`. */
  trim(before: number): void {
    if (before > this.committedRecords.length)
      throw new Error(`cannot trim ${before} of ${this.committedRecords.length} records`)
    this.trace?.(`${this.time.nowMs().toFixed(1)} trim before ${before}`)
    this.trimmed = Math.max(this.trimmed, before)
  }

  /** Advances time until the condition holds. */
  until(what: string, condition: () => boolean): void {
    const end = this.time.nowMs() + 20_000
    while (!condition()) {
      if (this.time.nowMs() > end) throw new Error(`timed out waiting until ${what}`)
      this.pass(1)
    }
  }

  pass(ms: number): void {
    this.time.advance(ms)
  }

  /** Produces one record. Returns a function that reports whether it has been acknowledged. */
  put(producer = 1): () => boolean {
    const { [producer - 1]: source } = this.producers
    source.make(1)
    const { made } = source
    return () => source.settled >= made
  }

  /** Produces `count` records, and waits for each to be acknowledged. */
  fill(count: number): void {
    for (let number = 0; number < count; number++) this.until('a record is acknowledged', this.put())
  }

  /** Overwrites a file of a stopped node, so that its next start detects corruption. */
  damage({ disk }: StoryNode, file: string): void {
    disk.calmly(() => {
      const open = disk.open(`${DIRECTORY}/${file}`, 'write')
      open.write(new Uint8Array(open.size()).fill(1), 0, open.size(), 0)
      open.sync()
    })
  }

  /** Deletes the partition's files on a stopped node. */
  loseFiles({ disk }: StoryNode): void {
    disk.calmly(() => disk.removeTree(DIRECTORY))
  }

  /** Resets a stopped node's disk to its initial state, leaving no trace that its records were acknowledged. */
  resetDisk(node: StoryNode): void {
    this.loseFiles(node)
    node.disk.calmly(() => node.disk.remove(MARK_FILE))
    node.watermark = 0
    this.committedRecords.length = 0
  }

  /** Corrupts only one replica at a time, and only while others have all committed records. */
  #maybeDamage(node: StoryNode): void {
    const { copies } = this.chain.at(-1)!
    const { synced = 0, epochFenced = 0 } = this.#damaged?.partition?.log ?? {}
    // A corrupted replica counts as under repair until a later lease begins, whatever its files still contain.
    const isRepairing =
      this.#damaged !== undefined && (synced < this.committedRecords.length || epochFenced > this.chain.length + 1)
    const mayBeAlone = (this.#proposedAlone.get(node) ?? 0) > this.chain.length
    if (isRepairing || mayBeAlone || (copies.length === 1 && copies.includes(node.id))) return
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

  /** A node's view of its peers, which is delayed and occasionally wrong. */
  #views(node: StoryNode): Map<number, NodeView> {
    return new Map(
      this.nodes.flatMap(({ id, generation, partition, isLeaving, isDraining, isRemoved }) => {
        if (isRemoved) return []
        const hasRecentHeartbeat =
          partition !== undefined && !this.network.isLost(id, node.id) && !this.network.isLost(node.id, id)
        const isAlive = hasRecentHeartbeat && !(this.#hasFaults && this.#random() < 0.002)
        const hears = this.nodes.filter((other) => other.partition !== undefined && !this.network.isLost(other.id, id))
        const isReported = !this.isSilentAboutOthers && partition !== undefined && !this.network.isLost(id, node.id)
        const reported = isReported ? hears.map((other) => other.id) : undefined
        return [[id, { generation, isAlive, isLeaving, isDraining, hears: reported }]]
      }),
    )
  }

  /** Lease proposals and their answers may be lost. */
  #propose(node: StoryNode, lease: Lease): void {
    if (lease.copies.length === 1) this.#proposedAlone.set(this.nodes[lease.copies[0] - 1], lease.number)
    if (this.proposals === 'late') this.#late.push({ node, lease })
    if (this.proposals === 'delivered') this.network.send(node.id, 0, () => this.#decide(node, lease))
  }

  deliverProposals(): void {
    this.proposals = 'delivered'
    for (const { node, lease } of this.#late.splice(0)) this.#decide(node, lease)
  }

  /** Accepts or rejects a proposed lease with a compare-and-set, as the metadata store does. */
  #decide(node: StoryNode, lease: Lease): void {
    if (lease.number !== this.chain.length + 1) return
    this.trace?.(`${this.time.nowMs().toFixed(1)} lease ${JSON.stringify(lease)}`)
    if (lease.holder === node.id && lease.number > 1) this.recoveries++
    this.chain.push(lease)
  }

  /** Gives each node a turn, and sometimes a metadata update. */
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
      this.#maintenances.get(partition)!.turn()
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
      for (let offset = Math.max(node.checked, log.first); offset < committed;) {
        const batches = log.read(offset, committed)!
        for (const [value, at] of namesOf(batches.bytes)) {
          if (at >= this.committedRecords.length) this.committedRecords.push(value)
          else if (this.committedRecords[at] !== value) {
            throw new Error(
              `node ${node.id} has ${value} at offset ${at}, where ${this.committedRecords[at]} was committed`,
            )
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
    if (nowMs < producer.pausedUntilMs) return
    const leader = this.chain.at(-1)!.holder
    const unsent = producer.open.slice(producer.sent)
    while (unsent.length > 0) {
      const together = unsent.splice(0, unsent.length === 1 ? 1 : 1 + below(this.#random, 3))
      this.network.send(0, leader, () => this.#submit(leader, producer, together))
      producer.sentMs = nowMs
    }
    producer.sent = producer.open.length
  }

  #submit(leader: number, producer: Producer, open: Producer['open']): void {
    const submission = { batches: Buffer.concat(open.map(({ batch }) => batch)), firsts: open.map(() => false) }
    this.#of(leader)?.submit(submission, (settled) => {
      this.trace?.(`${this.time.nowMs().toFixed(1)} ${leader} settles ${producer.id} ${JSON.stringify(settled)}`)
      const outcomes = typeof settled === 'string' ? [settled] : settled
      const sequence = open[outcomes.findLastIndex((outcome) => typeof outcome === 'number')]?.sequenceEnd
      // Check now, because this node may die before any other learns of the commit.
      if (sequence !== undefined) this.#check(this.nodes[leader - 1])
      const refused = outcomes.find((outcome) => typeof outcome === 'string')
      this.network.send(leader, 0, () => this.#settled(producer, sequence, refused))
    })
  }

  #settled(producer: Producer, sequence: number | undefined, refused: string | undefined): void {
    const { id } = producer
    if (refused !== undefined && producer.sent > 0) {
      producer.sent = 0
      producer.pausedUntilMs = this.time.nowMs() + 40
    }
    while (sequence !== undefined && producer.open.length > 0 && producer.open[0].sequenceEnd <= sequence) {
      const { sequenceEnd } = producer.open.shift()!
      producer.sent = Math.max(producer.sent - 1, 0)
      for (; producer.settled < sequenceEnd; producer.settled++) {
        const value = `${id - NAMED_PRODUCER_ID_MIN}:${producer.settled}`
        if (!this.committedRecords.includes(value))
          throw new Error(`${value} was acknowledged, but no node has reported it as committed`)
      }
    }
  }

  /** Applies one random event to the nodes, disks or network. */
  disturb(): void {
    const node = this.nodes[below(this.#random, this.nodes.length)]
    const chance = this.#random()
    if (chance < 0.35) {
      this.stop(node, this.#random() < 0.5)
      // Wait for proposals in flight, which may make this node the only replica.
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

  /** Ends all faults, and checks that all records, including new ones, are committed and reach every replica. */
  heal(): void {
    this.#hasFaults = false
    this.#joinNetwork()
    this.network.lossRate = 0
    this.network.lateRate = 0
    this.isLost = () => false
    this.proposals = 'delivered'
    this.network.repeatRate = 0
    for (const node of this.nodes) {
      node.disk.rates.clear()
      node.disk.coming.clear()
      node.disk.bytesFree = Number.POSITIVE_INFINITY
      Object.assign(node, HEALTHY, { isRemoved: node.isRemoved })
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
          .map(({ partition }) => String(partition === undefined ? 'down' : (partition.failure ?? 'healthy')))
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
        throw new Error(`node ${copy} has committed only up to ${committed}, but ${begin}`, { cause: failure })
      }
      if (log.first < this.trimmed) throw new Error(`node ${copy} begins at ${log.first}, below ${this.trimmed}`)
      requireComplete(partition, this.committedRecords, this.#settings.cleanup === 'compact')
      this.#requireProducers(partition)
    }
  }

  /** Checks that the replica knows each producer's last sequence, wherever its log starts. */
  #requireProducers({ node, log }: Replica): void {
    for (const { id, made } of this.producers) {
      const known = log.producers.lastSequence(id) + 1
      if (known !== made)
        throw new Error(`node ${node} knows of ${known} records of a producer that has produced ${made}`)
    }
  }

  /** Checks that each producer's records appear once and in order. */
  #requireOnce(): void {
    const next = new Map<string, number>()
    for (const [offset, value] of this.committedRecords.entries()) {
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

/** Wraps the node's disk so that syncs take time. */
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

/** Submits one batch to a replica, and ignores the answer. */
export function submitOne(
  partition: Replica,
  batch: Uint8Array,
  given: { isFirst?: boolean; lease?: number } = {},
): void {
  partition.submit({ batches: new Uint8Array(batch), firsts: [given.isFirst ?? false], lease: given.lease }, () => {})
}
