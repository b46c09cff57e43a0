// Starts, stops and moves this node's replicas, one actor for each partition that it has or is about to get. Used only by thread 0.

import type { ActorRef } from '@walrus-log/actors'
import type { WatermarkPlaces } from '@walrus-log/core'
import { type NodeMachine, pause } from '../machine.js'
import { type Catalog, partitionOf, type TopicEntry, topicConfigOf } from '../metadata/catalog.js'
import type { Lease } from '../replication/lease.js'
import type { ReplicaInlet, ReplicaProtocol, ReplicaStart, ReplicaStatus } from '../replication/replica-calls.js'
import type { NodeView, PartitionLimits } from '../replication/replica-state.js'
import { DeletedTopics } from './deleted-topics.js'
import type { MaintenanceQueue } from './maintenance-queue.js'
import type { ReplicaHost, StartedReplica } from './replica-host.js'

export interface ReplicasOptions {
  machine: NodeMachine
  /** Thread 0, where every replica begins. */
  main: ReplicaHost
  chores: MaintenanceQueue
  catalog: Catalog
  node: number
  directory: string
  watermarks: WatermarkPlaces
  hasStore: boolean
  /** Of a topic. */
  limitsOf: (topic: string) => PartitionLimits
  /** Resolves when the metadata has decided, either way. */
  propose: (partition: string, lease: Lease) => Promise<unknown>
  /** null: what was reported for the partition is out of date. */
  onFailed: (partition: string, message: string | null) => void
  /** A replica has ended without answering its appends. */
  onLost: (partition: string) => void
  /** The files of a deleted topic are still there. */
  onKept: (topic: string, error: unknown) => void
}

interface RunningReplica extends StartedReplica {
  host: ReplicaHost
  /** What it was told: how many leases and which newest one, `Catalog.localFirst`, and the settings. */
  leases: number
  newest: number
  trimmed: number
  entry: TopicEntry
  /** `moved`: it is to end, and its successor is on the way. */
  move?: 'releasing' | 'moved' | undefined
}

type Succession = Pick<ReplicaStart, 'resigned' | 'inherited'>

/** Delay before a failed replica restarts. */
const AGAIN_MS = 1000
/** A replica whose disk hangs does not answer. */
const STATUS_MS = 1000
/** How long a leader that has moved waits for its next lease. Without it, the replicas fail over. */
const RENEWAL_MS = 1000

/** Invariant: at most one replica of a partition has its files open, in all threads together. */
export class Replicas {
  readonly chores: MaintenanceQueue
  readonly #options: ReplicasOptions
  readonly #deleted: DeletedTopics
  readonly #copies = new Map<string, Promise<RunningReplica | undefined>>()
  /** Those of `#copies` that have started, and not ended. */
  readonly #running = new Map<string, RunningReplica>()
  readonly #suspended = new Set<string>()
  #views: [number, NodeView][] = []
  #isOpen = false

  constructor(options: ReplicasOptions) {
    this.#options = options
    this.chores = options.chores
    this.#deleted = new DeletedTopics(options)
  }

  /**
   * To be called once the catalog has all leases that there were when the node started. A replica that knew fewer of them could help an old
   * partition leader.
   */
  open(): void {
    this.#isOpen = true
    const { deleted, chains } = this.#options.catalog
    for (const topic of deleted.keys()) this.#delete(topic)
    for (const partition of chains.keys()) this.leased(partition)
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** These registers have changed. To be called before `leased`. */
  changed(keys: readonly string[]): void {
    if (!this.#isOpen) return
    const namesOf = (kind: string): Set<string> =>
      new Set(keys.filter((key) => key.startsWith(kind)).map((key) => key.slice(kind.length)))
    for (const topic of namesOf('deleted/')) this.#delete(topic)
    for (const partition of [...namesOf('trimmed/'), ...namesOf('stored/')]) this.#tell(partition)
    const topics = namesOf('topic/')
    for (const key of topics.size > 0 ? this.#copies.keys() : [])
      if (topics.has(partitionOf(key).topic)) this.#tell(key)
  }

  /** Stops the replicas of deleted topics of that name, and has their files removed. */
  #delete(topic: string): void {
    const { catalog } = this.#options
    const dropped = [...this.#copies].filter(([key]) => partitionOf(key).topic === topic && catalog.isDeleted(key))
    const ended = dropped.map(async ([key, beginning]) => {
      this.#copies.delete(key)
      this.#running.delete(key)
      await drop(await beginning)
      await this.chores.stop(key)
    })
    this.#deleted.remove(topic, Promise.allSettled(ended))
  }

  /** Stops the partition's replica, if there is one, and runs `work` while nothing has its files open. No replica of it starts until then. */
  async suspend(partition: string, work: () => Promise<void>): Promise<void> {
    const beginning = this.#copies.get(partition)
    const suspended = Promise.resolve(undefined)
    this.#copies.set(partition, suspended)
    this.#suspended.add(partition)
    try {
      const copy = await beginning
      this.#running.delete(partition)
      await drop(copy)
      await this.chores.stop(partition)
      await work()
    } finally {
      this.#suspended.delete(partition)
      // The next replica reports a failure again.
      this.#options.onFailed(partition, null)
      if (this.#copies.get(partition) === suspended) this.#copies.delete(partition)
      if (!this.#options.catalog.isDeleted(partition)) this.leased(partition)
    }
  }

  /** The partition has other leases now. */
  leased(partition: string): void {
    if (!this.#isOpen) return
    const chain = this.#options.catalog.chains.get(partition)!
    if (this.#copies.has(partition)) this.#tell(partition)
    else if (chain.at(-1)?.copies.includes(this.#options.node)) void this.#make(partition)
  }

  /** One that has not started yet is told when it has. */
  #tell(partition: string): void {
    const { catalog, limitsOf } = this.#options
    const copy = this.#running.get(partition)
    if (copy === undefined || catalog.isDeleted(partition)) return
    const { topic } = partitionOf(partition)
    const { inlet } = copy
    const [trimmed, entry] = [catalog.localFirst(partition), catalog.topics.get(topic)!]
    const chain = catalog.chains.get(partition)!
    const newest = chain.at(-1)!.number
    const isPruned = chain.length - copy.leases !== newest - copy.newest
    if (newest === copy.newest && trimmed > copy.trimmed) inlet.trim(trimmed)
    if (entry !== copy.entry) inlet.configure(topicConfigOf(topic, entry), limitsOf(topic))
    Object.assign(copy, { trimmed, entry })
    if (newest === copy.newest) return
    inlet.addLeases(chain.slice(isPruned ? 0 : copy.leases), trimmed)
    Object.assign(copy, { leases: chain.length, newest })
  }

  /** Where the partition's replica is running. */
  inletOf(partition: string): ReplicaInlet | undefined {
    return this.#running.get(partition)?.inlet
  }

  /** The same, once a replica that is starting has started. `isMade`: where there is none, one is made. */
  async awaitInlet(partition: string, isMade = false): Promise<ReplicaInlet | undefined> {
    await (isMade ? this.#make(partition) : this.#copies.get(partition))
    return this.inletOf(partition)
  }

  /** The running replica, or a promise of it while it starts or moves. */
  find(partition: string): StartedReplica | undefined | Promise<StartedReplica | undefined> {
    return this.#running.get(partition) ?? this.#copies.get(partition)?.then(() => this.#running.get(partition))
  }

  hostOf(partition: string): ReplicaHost | undefined {
    return this.#running.get(partition)?.host
  }

  partitionsAt(host: ReplicaHost): string[] {
    return [...this.#running].filter(([, copy]) => copy.host === host).map(([partition]) => partition)
  }

  #make(partition: string): Promise<unknown> | undefined {
    if (this.#isOpen && !this.#copies.has(partition))
      this.#copies.set(partition, this.#begin(partition, this.#options.main, { resigned: 0 }))
    return this.#copies.get(partition)
  }

  /** Only where there is one. */
  async existing(partition: string): Promise<ActorRef<ReplicaProtocol> | undefined> {
    return (await this.#copies.get(partition))?.ref
  }

  async #begin(key: string, wanted: ReplicaHost, succession: Succession): Promise<RunningReplica | undefined> {
    const { main, limitsOf, catalog, hasStore } = this.#options
    const { topic, partition } = partitionOf(key)
    const host = wanted.isOver ? main : wanted
    // Deleted during a move. The removal of its files waits for this call, so this must not wait for the removal.
    if (catalog.isDeleted(key)) return undefined
    try {
      // Neither an earlier topic of this name nor an earlier replica has the files any more.
      await this.#deleted.removed(topic)
      await this.chores.stop(key)
      if (!this.#isOpen || catalog.isDeleted(key)) return undefined
      const entry = catalog.topics.get(topic)!
      const config = topicConfigOf(topic, entry)
      const start = { key, config, partition, limits: limitsOf(topic), hasStore, ...succession }
      const { ref, inlet, read, release, ended } = await host.start(start)
      const copy: RunningReplica = { ref, inlet, read, release, ended, host, leases: 0, newest: 0, trimmed: 0, entry }
      void ended.then(({ error }) => {
        if (this.#running.get(key) === copy) this.#running.delete(key)
        if (copy.move !== 'moved') this.#ended(key, host, error)
      })
      this.#running.set(key, copy)
      inlet.setNodes(this.#views)
      this.#tell(key)
      return copy
    } catch (error) {
      this.#ended(key, host, error)
      return undefined
    }
  }

  /** Restarts the replica in the same thread, whose write-ahead log may have some of its records, or in thread 0 if that has ended. */
  #ended(partition: string, host: ReplicaHost, error: unknown): void {
    const { machine, catalog, node, onFailed, onLost } = this.#options
    const ended = this.#copies.get(partition)
    // After `suspend`, the partition has no replica or another one.
    const isWanted = (): boolean =>
      this.#isOpen &&
      !catalog.isDeleted(partition) &&
      !this.#suspended.has(partition) &&
      this.#copies.get(partition) === ended
    if (!isWanted()) return
    onLost(partition)
    if (host.isOver) onFailed(partition, null)
    else if (error !== undefined) onFailed(partition, String((error as Error).message))
    machine.after(host.isOver ? 0 : AGAIN_MS, () => {
      if (!isWanted()) return
      const lease = catalog.chains.get(partition)?.at(-1)
      const resigned = lease?.holder === node ? lease.number : 0
      this.#copies.set(partition, this.#begin(partition, host, { resigned }))
    })
  }

  /** Resolves to whether the replica runs in that thread now. Calls and messages wait while it is between the two. */
  async move(partition: string, to: ReplicaHost): Promise<boolean> {
    const { machine, propose, onLost } = this.#options
    const copy = this.#running.get(partition)
    if (copy === undefined || copy.host === to || copy.move !== undefined) return false
    copy.move = 'releasing'
    const released = await copy.release()
    copy.move = undefined
    if (released === undefined || this.#running.get(partition) !== copy || this.#suspended.has(partition)) return false
    const { renewal, ...succession } = released
    copy.move = 'moved'
    this.#running.delete(partition)
    const renewed = renewal && Promise.race([propose(partition, renewal), pause(machine, RENEWAL_MS)])
    const moved = Promise.all([drop(copy), renewed]).then(() => {
      if (copy.host.isOver) onLost(partition)
      return this.#begin(partition, to, succession)
    })
    this.#copies.set(partition, moved)
    return (await moved)?.host === to
  }

  setViews(views: [number, NodeView][]): void {
    this.#views = views
    for (const { inlet } of this.#running.values()) inlet.setNodes(views)
  }

  /** Gives all leases to other nodes that can take them. Resolves to whether none is left. */
  async leave(): Promise<boolean> {
    const copies = await Promise.all(this.#copies.values())
    const left = await Promise.all(copies.map((copy) => copy?.ref.ask.leave().catch(() => true) ?? true))
    return left.every((isGone) => isGone)
  }

  /** Where the replicas stand that answer in time. */
  async statuses(): Promise<[partition: string, status: ReplicaStatus][]> {
    const asked = [...this.#copies].map(async ([partition, copy]): Promise<[string, ReplicaStatus][]> => {
      const status = await (await copy)?.ref.ask.with({ timeout: STATUS_MS }).status()
      return status === undefined ? [] : [[partition, status]]
    })
    return (await Promise.all(asked.map((status) => status.catch(() => [])))).flat()
  }

  close(): void {
    this.#isOpen = false
    this.#deleted.close()
    void this.chores.stop()
    for (const copy of this.#copies.values()) void copy.then((copy) => copy?.ref.tell.end())
  }
}

async function drop(copy: StartedReplica | undefined): Promise<void> {
  void copy?.ref.tell.with({ onFull: 'wait' }).drop()
  await copy?.ended
}
