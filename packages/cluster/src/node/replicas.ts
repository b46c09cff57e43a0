// Starts, stops and moves this node's replicas: one actor for each partition that the node has or is about to get. Used only by thread 0.

import type { ActorRef } from '@walrus-log/actors'
import { TopicStore, type WatermarkPlaces } from '@walrus-log/core'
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
  /** Thread 0, where every replica starts. */
  main: ReplicaHost
  maintenance: MaintenanceQueue
  catalog: Catalog
  node: number
  directory: string
  watermarks: WatermarkPlaces
  hasStore: boolean
  limitsOf: (topic: string) => PartitionLimits
  /** Resolves once the proposal is accepted or rejected. */
  propose: (partition: string, lease: Lease) => Promise<unknown>
  /** A null message clears the partition's earlier failure. */
  onFailed: (partition: string, message: string | null) => void
  /** Called when a replica has stopped without answering its appends. */
  onLost: (partition: string) => void
  /** Called when the files of a deleted topic could not be removed. */
  onRemovalFailed: (topic: string, error: unknown) => void
}

interface RunningReplica extends StartedReplica {
  host: ReplicaHost
  /** The state last sent to the replica: the number of leases, the newest lease, `Catalog.localFirst`, and the settings. */
  leases: number
  newest: number
  trimmed: number
  entry: TopicEntry
  /** `moved`: the replica is stopping, and its successor is about to start. */
  move?: 'releasing' | 'moved' | undefined
}

type Succession = Pick<ReplicaStart, 'resigned' | 'inherited'>

/** Delay before a failed replica restarts. */
const RESTART_MS = 1000
/** The time limit for a status request, because a replica whose disk hangs does not answer. */
const STATUS_MS = 1000
/** How long a leader that has moved waits for its next lease. After that, the replicas fail over. */
const RENEWAL_MS = 1000

/** Invariant: across all threads, at most one replica of a partition has its files open. */
export class Replicas {
  readonly maintenance: MaintenanceQueue
  readonly #options: ReplicasOptions
  readonly #deleted: DeletedTopics
  /** Keeps each topic's settings on disk, for `walrus verify`, `stats` and `backup`. */
  readonly #store: TopicStore
  readonly #replicas = new Map<string, Promise<RunningReplica | undefined>>()
  /** The entries of `#replicas` that have started and not yet ended. */
  readonly #running = new Map<string, RunningReplica>()
  readonly #suspended = new Set<string>()
  #views: [number, NodeView][] = []
  #isOpen = false

  constructor(options: ReplicasOptions) {
    this.#options = options
    this.maintenance = options.maintenance
    this.#deleted = new DeletedTopics(options)
    this.#store = new TopicStore(options.machine.fs, options.directory)
  }

  /** Call once the catalog has all leases from before this start. Otherwise a replica could acknowledge a former leader's writes. */
  open(): void {
    this.#isOpen = true
    const { deleted, chains } = this.#options.catalog
    for (const topic of deleted.keys()) this.#delete(topic)
    for (const partition of chains.keys()) this.leased(partition)
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** Call before `leased`. */
  changed(keys: readonly string[]): void {
    if (!this.#isOpen) return
    const namesOf = (kind: string): Set<string> =>
      new Set(keys.filter((key) => key.startsWith(kind)).map((key) => key.slice(kind.length)))
    for (const topic of namesOf('deleted/')) this.#delete(topic)
    for (const partition of [...namesOf('trimmed/'), ...namesOf('stored/')]) this.#update(partition)
    const topics = namesOf('topic/')
    for (const key of topics.size > 0 ? this.#replicas.keys() : [])
      if (topics.has(partitionOf(key).topic)) this.#update(key)
  }

  /** Stops the replicas of deleted topics with that name, and removes their files. */
  #delete(topic: string): void {
    const { catalog } = this.#options
    const dropped = [...this.#replicas].filter(([key]) => partitionOf(key).topic === topic && catalog.isDeleted(key))
    const ended = dropped.map(async ([key, beginning]) => {
      this.#replicas.delete(key)
      this.#running.delete(key)
      await drop(await beginning)
      await this.maintenance.stop(key)
    })
    this.#deleted.remove(topic, Promise.allSettled(ended))
  }

  /** Stops the partition's replica, if there is one, and runs `work` while its files are closed. No replica starts until `work` has finished. */
  async suspend(partition: string, work: () => Promise<void>): Promise<void> {
    const beginning = this.#replicas.get(partition)
    const suspended = Promise.resolve(undefined)
    this.#replicas.set(partition, suspended)
    this.#suspended.add(partition)
    try {
      const replica = await beginning
      this.#running.delete(partition)
      await drop(replica)
      await this.maintenance.stop(partition)
      await work()
    } finally {
      this.#suspended.delete(partition)
      // Clear the failure. The next replica reports it again if it persists.
      this.#options.onFailed(partition, null)
      if (this.#replicas.get(partition) === suspended) this.#replicas.delete(partition)
      if (!this.#options.catalog.isDeleted(partition)) this.leased(partition)
    }
  }

  leased(partition: string): void {
    if (!this.#isOpen) return
    const chain = this.#options.catalog.chains.get(partition)!
    if (this.#replicas.has(partition)) this.#update(partition)
    else if (chain.at(-1)?.copies.includes(this.#options.node)) void this.#make(partition)
  }

  /** Sends metadata changes to a running replica. A replica that is starting is updated once it has started. */
  #update(partition: string): void {
    const { catalog, limitsOf } = this.#options
    const replica = this.#running.get(partition)
    if (replica === undefined || catalog.isDeleted(partition)) return
    const { topic } = partitionOf(partition)
    const { inlet } = replica
    const [trimmed, entry] = [catalog.localFirst(partition), catalog.topics.get(topic)!]
    const chain = catalog.chains.get(partition)!
    const newest = chain.at(-1)!.number
    const isPruned = chain.length - replica.leases !== newest - replica.newest
    if (newest === replica.newest && trimmed > replica.trimmed) inlet.trim(trimmed)
    if (entry !== replica.entry) {
      const config = topicConfigOf(topic, entry)
      inlet.configure(config, limitsOf(topic))
      try {
        this.#store.follow(config)
      } catch {
        // Ignore the failure. The settings are safe in the metadata, and the file is updated when a replica next starts.
      }
    }
    Object.assign(replica, { trimmed, entry })
    if (newest === replica.newest) return
    inlet.addLeases(chain.slice(isPruned ? 0 : replica.leases), trimmed)
    Object.assign(replica, { leases: chain.length, newest })
  }

  /** Returns undefined unless the partition's replica is running. */
  inletOf(partition: string): ReplicaInlet | undefined {
    return this.#running.get(partition)?.inlet
  }

  /** Like `inletOf`, but waits for a replica that is starting. With `mayCreate`, starts one if there is none. */
  async awaitInlet(partition: string, mayCreate = false): Promise<ReplicaInlet | undefined> {
    await (mayCreate ? this.#make(partition) : this.#replicas.get(partition))
    return this.inletOf(partition)
  }

  /** The running replica, or a promise of it while it is starting or moving. */
  find(partition: string): StartedReplica | undefined | Promise<StartedReplica | undefined> {
    return this.#running.get(partition) ?? this.#replicas.get(partition)?.then(() => this.#running.get(partition))
  }

  hostOf(partition: string): ReplicaHost | undefined {
    return this.#running.get(partition)?.host
  }

  partitionsAt(host: ReplicaHost): string[] {
    return [...this.#running].filter(([, replica]) => replica.host === host).map(([partition]) => partition)
  }

  #make(partition: string): Promise<unknown> | undefined {
    if (this.#isOpen && !this.#replicas.has(partition))
      this.#replicas.set(partition, this.#begin(partition, this.#options.main, { resigned: 0 }))
    return this.#replicas.get(partition)
  }

  /** Waits for a replica that is starting, but does not create one. */
  async existing(partition: string): Promise<ActorRef<ReplicaProtocol> | undefined> {
    return (await this.#replicas.get(partition))?.ref
  }

  async #begin(key: string, wanted: ReplicaHost, succession: Succession): Promise<RunningReplica | undefined> {
    const { main, limitsOf, catalog, hasStore } = this.#options
    const { topic, partition } = partitionOf(key)
    const host = wanted.isOver ? main : wanted
    // The topic was deleted during a move. The removal of its files waits for this call, so waiting for the removal would deadlock.
    if (catalog.isDeleted(key)) return undefined
    try {
      // Wait until no earlier topic of this name and no earlier replica uses the files.
      await this.#deleted.removed(topic)
      await this.maintenance.stop(key)
      if (!this.#isOpen || catalog.isDeleted(key)) return undefined
      const entry = catalog.topics.get(topic)!
      const config = topicConfigOf(topic, entry)
      // A replica in this thread stores the settings as it starts, which spreads the syncs of many new topics over many turns.
      const areSettingsStored = host !== main
      if (areSettingsStored) this.#store.follow(config)
      const start = { key, config, areSettingsStored, partition, limits: limitsOf(topic), hasStore, ...succession }
      const { ref, inlet, read, release, ended } = await host.start(start)
      const replica: RunningReplica = {
        ref,
        inlet,
        read,
        release,
        ended,
        host,
        leases: 0,
        newest: 0,
        trimmed: 0,
        entry,
      }
      void ended.then(({ error }) => {
        if (this.#running.get(key) === replica) this.#running.delete(key)
        if (replica.move !== 'moved') this.#ended(key, host, error)
      })
      this.#running.set(key, replica)
      inlet.setNodes(this.#views)
      this.#update(key)
      return replica
    } catch (error) {
      this.#ended(key, host, error)
      return undefined
    }
  }

  /** Restarts the replica on the same thread, whose write-ahead log may have some of its records, or on thread 0 if that thread has exited. */
  #ended(partition: string, host: ReplicaHost, error: unknown): void {
    const { machine, catalog, node, onFailed, onLost } = this.#options
    const ended = this.#replicas.get(partition)
    // After `suspend`, the partition has no replica or a different one.
    const isWanted = (): boolean =>
      this.#isOpen &&
      !catalog.isDeleted(partition) &&
      !this.#suspended.has(partition) &&
      this.#replicas.get(partition) === ended
    if (!isWanted()) return
    onLost(partition)
    if (host.isOver) onFailed(partition, null)
    else if (error !== undefined) onFailed(partition, String((error as Error).message))
    machine.after(host.isOver ? 0 : RESTART_MS, () => {
      if (!isWanted()) return
      const lease = catalog.chains.get(partition)?.at(-1)
      const resigned = lease?.holder === node ? lease.number : 0
      this.#replicas.set(partition, this.#begin(partition, host, { resigned }))
    })
  }

  /** Resolves to whether the replica now runs on that thread. Calls and messages wait during the move. */
  async move(partition: string, to: ReplicaHost): Promise<boolean> {
    const { machine, propose, onLost } = this.#options
    const replica = this.#running.get(partition)
    if (replica === undefined || replica.host === to || replica.move !== undefined) return false
    replica.move = 'releasing'
    const released = await replica.release()
    replica.move = undefined
    if (released === undefined || this.#running.get(partition) !== replica || this.#suspended.has(partition))
      return false
    const { renewal, ...succession } = released
    replica.move = 'moved'
    this.#running.delete(partition)
    const renewed = renewal && Promise.race([propose(partition, renewal), pause(machine, RENEWAL_MS)])
    const moved = Promise.all([drop(replica), renewed]).then(() => {
      if (replica.host.isOver) onLost(partition)
      return this.#begin(partition, to, succession)
    })
    this.#replicas.set(partition, moved)
    return (await moved)?.host === to
  }

  setViews(views: [number, NodeView][]): void {
    this.#views = views
    for (const { inlet } of this.#running.values()) inlet.setNodes(views)
  }

  /** Hands all leases over to other nodes that can take them. Resolves to whether none is left. */
  async leave(): Promise<boolean> {
    const replicas = await Promise.all(this.#replicas.values())
    const left = await Promise.all(replicas.map((replica) => replica?.ref.ask.leave().catch(() => true) ?? true))
    return left.every((isGone) => isGone)
  }

  /** The statuses of the replicas that answer in time. */
  async statuses(): Promise<[partition: string, status: ReplicaStatus][]> {
    const asked = [...this.#replicas].map(async ([partition, replica]): Promise<[string, ReplicaStatus][]> => {
      const status = await (await replica)?.ref.ask.with({ timeoutMs: STATUS_MS }).status()
      return status === undefined ? [] : [[partition, status]]
    })
    return (await Promise.all(asked.map((status) => status.catch(() => [])))).flat()
  }

  close(): void {
    this.#isOpen = false
    this.#deleted.close()
    void this.maintenance.stop()
    for (const replica of this.#replicas.values()) void replica.then((replica) => replica?.ref.offer.end())
  }
}

async function drop(replica: StartedReplica | undefined): Promise<void> {
  void replica?.ref.tell.with({ onFull: 'wait' }).drop()
  await replica?.ended
}
