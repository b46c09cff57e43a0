// Manages a node's additional data threads: starts them on demand, monitors them, and moves replicas. Used only by thread 0.

import { type Actors, pause } from '../../machine.js'
import { partitionOf } from '../../metadata/catalog.js'
import { type AdmissionReport, noConnections, sumOfReports } from '../../net/access/admission.js'
import type { ClusterStatus, ThreadStatus } from '../../net/calls/node-calls.js'
import type { ClientConnections } from '../../net/client-connections.js'
import type { ClientAppends } from '../api/appends.js'
import type { ProduceApi } from '../api/produce.js'
import { BEAT_MS, FAILURE_TIMEOUT_MS } from '../options.js'
import type { Part, PartDependencies } from '../part.js'
import type { ReplicaHost } from '../replica-host.js'
import type { PortReports, SecurityState } from '../security/port-security.js'
import { isOwnTopic } from '../topics.js'
import { BUSY, type ThreadLoad, type ThreadMove, ThreadPlacement } from './placement.js'
import { RemoteThread } from './remote-thread.js'
import type { DataThreadArgs, NodeUpdate, ThreadMeasure } from './thread-calls.js'
import type { ThreadReplicas } from './thread-replicas.js'

export interface DataThreadsOptions
  extends Pick<DataThreadArgs, 'directory' | 'hello' | 'user' | 'maintenanceUser' | 'cold'>,
    PartDependencies<'replicas' | 'links' | 'peers' | 'security' | 'catalog' | 'majority'> {
  system: Actors
  main: ThreadReplicas
  connections: ClientConnections
  produce: ProduceApi
  appends: ClientAppends
}

/** A thread that has missed more heartbeats than this is excluded from moves, and is shown as fully loaded. */
const LATE_BEATS = 2
/** After a thread misses this many heartbeats, its node reports a hang, so that other nodes take over its leases. */
const HANGING_BEATS = FAILURE_TIMEOUT_MS / BEAT_MS
/** A thread that has missed this many heartbeats is killed, and its replicas restart on thread 0. */
const KILL_BEATS = 14
/** How long a move waits for a new thread to start, and then for another node to reach it. */
const START_MS = 30_000
const REACH_MS = 5000
const REACH_POLL_MS = 50
/** The minimum delay before a failed thread is restarted. */
const RESTART_MS = 60_000
/** How long a backup waits for a thread to hold its writes. The wait is short, because the backup is correct without the hold. */
const HOLD_MS = 1000
const UNSTARTED: ThreadLoad = { load: 0, costs: [], isUnstarted: true }

export class DataThreads implements Part {
  readonly #options: DataThreadsOptions
  readonly #count: number
  readonly #placement = new ThreadPlacement()
  /** By thread number. A thread that has exited stays until its replacement starts. */
  readonly #threads = new Map<number, RemoteThread>()
  readonly #failures = new Map<number, { message: string; atMs: number }>()
  /** The end time of each backup's write hold, by id. */
  readonly #holds = new Map<number, number>()
  /** The last reported error, by thread. */
  readonly #walErrors = new Map<number, string>()
  /** The refusal counts of threads that were replaced. They are kept so that the node's counters never decrease. */
  #ofFormerThreads = noConnections()
  #mainLoad: ThreadMeasure = { load: 0, costs: [] }
  #idle: { atMs: number; idleMs: number } | undefined
  #isMoving = false
  #hasWarned = false
  #isStopping = false
  #isClosed = false

  constructor(options: DataThreadsOptions) {
    this.#options = options
    this.#count = options.settings.threads ?? 1
  }

  readonly methods = { threads: () => this.statuses() }

  get #running(): RemoteThread[] {
    return [...this.#threads.values()].filter(({ isOver }) => !isOver)
  }

  /** Whether a thread hangs, or has exited and left replicas that cannot restart yet. */
  get isHanging(): boolean {
    return this.#running.some(({ missedBeats, hasReplicas }) => hasReplicas && missedBeats > HANGING_BEATS)
  }

  /** The clients' bytes in flight at the threads' ports, as of the last heartbeat. */
  get bytes(): number {
    let bytes = 0
    for (const thread of this.#threads.values()) if (thread.isUp) bytes += thread.report.bytes
    return bytes
  }

  tick(): void {
    this.#mainLoad = this.#options.main.measure()
    for (const thread of this.#running) {
      if (++thread.missedBeats > KILL_BEATS) thread.kill('it hung and was killed')
      this.#beat(thread)
    }
    this.#reportWalErrors()
    if (this.#count === 1 || this.#isMoving || this.#isStopping) return
    const threads = Array.from({ length: this.#count }, (_, thread) => this.#loadOf(thread))
    const nowMs = this.#options.machine.nowMs()
    const isWorthMoving = (partition: string): boolean => mayMove(partition) && !this.#leadsQueue(partition)
    const moves = this.#placement.plan({ nowMs, threads, idleCores: this.#idleCores(threads), mayMove: isWorthMoving })
    if (moves.length > 0) void this.#carryOut(moves)
  }

  /** A queue's service runs on thread 0. A move would restart it, and add thread switches to each of its turns. */
  #leadsQueue(partition: string): boolean {
    const { catalog, node } = this.#options
    const isQueue = catalog.topics.get(partitionOf(partition).topic)?.settings?.owner === 'queue'
    return isQueue && catalog.chains.get(partition)?.at(-1)?.holder === node
  }

  /** The measurements from the last heartbeat, by thread number. */
  get measures(): [thread: number, measure: ThreadMeasure][] {
    return [
      [0, this.#mainLoad],
      ...this.#running.map(({ thread, report }): [number, ThreadMeasure] => [thread, report]),
    ]
  }

  #reportWalErrors(): void {
    for (const [thread, { wal }] of this.measures) {
      if (wal?.error === undefined || wal.error === this.#walErrors.get(thread)) continue
      this.#walErrors.set(thread, wal.error)
      this.#options.settings.onEvent?.({ type: 'wal-failed', thread, message: wal.error })
    }
  }

  #beat(thread: RemoteThread): void {
    const { produce } = this.#options
    void thread.beat(this.#updateFor(thread)).then((waitsMs) => {
      for (const waitMs of waitsMs) produce.waits.add(waitMs)
    })
    this.#probe(thread)
  }

  /** Tests whether the thread's port is reachable by announcing it, which makes the other nodes dial it. */
  #probe(thread: RemoteThread): void {
    const { links } = this.#options
    if (thread.isReached || thread.raftRoute === undefined) return
    for (const node of this.#others) links.send(node, { to: 'route', partition: '', route: thread.raftRoute })
  }

  get #others(): number[] {
    const { peers, hello } = this.#options
    return Object.keys(peers.places)
      .map(Number)
      .filter((node) => node !== hello.node)
  }

  #updateFor(thread: RemoteThread): NodeUpdate {
    const { peers, connections, replicas, produce, majority } = this.#options
    let stuck: NodeUpdate['stuck']
    for (const partition of majority.isMissing ? replicas.partitionsAt(thread) : []) {
      const obstacle = produce.obstacleOf(partition)
      if (obstacle === undefined) continue
      stuck ??= { partitions: [], message: obstacle.message.replace(`${obstacle.code}: `, '') }
      stuck.partitions.push(partition)
    }
    return {
      places: peers.places,
      silent: this.#others.filter((node) => !peers.isAlive(node)),
      stuck,
      bytesElsewhere: connections.bytes + this.bytes - (thread.isUp ? thread.report.bytes : 0),
    }
  }

  /** Returns undefined if the thread cannot take part in moves now. */
  #loadOf(number: number): ThreadLoad | undefined {
    if (number === 0) return this.#mainLoad
    const thread = this.#threads.get(number)
    if (thread?.isOver === false) return this.#isUsable(thread) ? thread.report : undefined
    const failedMs = this.#failures.get(number)?.atMs ?? Number.NEGATIVE_INFINITY
    // If other nodes cannot reach one thread's port, they will not reach the next either.
    const isBlocked = this.#running.some((other) => !this.#isReached(other))
    return isBlocked || this.#options.machine.nowMs() < failedMs + RESTART_MS ? undefined : UNSTARTED
  }

  #isReached(thread: RemoteThread): boolean {
    return thread.isReached || this.#others.length === 0
  }

  #isUsable(thread: RemoteThread): boolean {
    return thread.isUp && thread.missedBeats <= LATE_BEATS && this.#isReached(thread)
  }

  /** Querying the operating system is slow, so it is done only while a thread is busy. */
  #idleCores(threads: readonly (ThreadLoad | undefined)[]): number {
    const { machine } = this.#options
    const before = this.#idle
    const isBusy = threads.some((thread) => thread !== undefined && thread.load > BUSY)
    this.#idle = isBusy ? { atMs: machine.nowMs(), idleMs: machine.idleMs() } : undefined
    if (before === undefined || this.#idle === undefined) return 0
    const idle = (this.#idle.idleMs - before.idleMs) / (this.#idle.atMs - before.atMs)
    // A core counts as idle if it is at least three quarters idle.
    return Math.max(Math.floor(idle + 1 / 4), 0)
  }

  async #carryOut(moves: ThreadMove[]): Promise<void> {
    this.#isMoving = true
    const move = async ({ partition, to }: ThreadMove): Promise<void> =>
      this.#placement.ended(partition, await this.move(partition, to), this.#options.machine.nowMs())
    await Promise.all(moves.map(move))
    this.#isMoving = false
  }

  /** Starts the thread if it is not running. Resolves to whether the replica has moved. */
  async move(partition: string, to: number): Promise<boolean> {
    const { main, replicas, settings } = this.#options
    if (to >= this.#count || !mayMove(partition) || this.#isStopping) return false
    const host = to === 0 ? main : await this.#usable(to)
    const hasMoved = host !== undefined && !this.#isStopping && (await replicas.move(partition, host))
    if (hasMoved) settings.onEvent?.({ type: 'replica-moved', partition, thread: to })
    return hasMoved
  }

  async #usable(number: number): Promise<RemoteThread | undefined> {
    const { machine, settings } = this.#options
    const known = this.#threads.get(number)
    const thread = known === undefined || known.isOver ? this.#start(number) : known
    const waitUntil = async (condition: () => boolean, withinMs: number): Promise<void> => {
      const endMs = machine.nowMs() + withinMs
      while (!condition() && !thread.isOver && !this.#isStopping && machine.nowMs() < endMs)
        await pause(machine, REACH_POLL_MS)
    }
    await waitUntil(() => thread.isUp, START_MS)
    this.#probe(thread)
    await waitUntil(() => this.#isUsable(thread), REACH_MS)
    if (this.#isUsable(thread)) return thread
    if (thread.raftRoute === undefined || this.#isReached(thread) || this.#hasWarned || this.#isStopping)
      return undefined
    this.#hasWarned = true
    settings.onEvent?.({ type: 'thread-unreachable', thread: number, port: thread.raftRoute.port })
    return undefined
  }

  #start(number: number): RemoteThread {
    const { machine, system, settings, directory, hello, user, maintenanceUser, cold, appends, connections } =
      this.#options
    const { raftThreadPort = 0, clientThreadPort = 0 } = settings
    const portFrom = (first: number): number => (first === 0 ? 0 : first + number - 1)
    // Do not announce a randomly chosen port to clients, because it would not be reachable at the advertised address.
    const isHidden = settings.clientAdvertise !== undefined && clientThreadPort === 0
    const thread = new RemoteThread({
      machine,
      system,
      args: { thread: number, threads: this.#count, directory, hello, user, maintenanceUser, cold },
      refused: (message) => this.#options.security.log(message, 'warn'),
      security: () => this.#options.security.state,
      raft: { host: settings.raftHost, port: portFrom(raftThreadPort) },
      client: isHidden ? null : { host: settings.clientHost, port: portFrom(clientThreadPort) },
      isClosed: () => this.#isClosed,
      onFailed: (message) => this.#failed(number, message),
      onSpawned: () => {
        for (const [id, endMs] of this.#holds) void thread.holdWrites(id, Math.max(endMs - machine.nowMs(), 0), HOLD_MS)
        this.#beat(thread)
      },
      passOn: (from, partition, message) =>
        void this.#options.replicas.awaitInlet(partition).then((inlet) => inlet?.receive(from, message)),
      settle: (partition, call, settled) => appends.settled(partition, call, settled),
      replicating: (partition) => {
        appends.progressed(partition, machine.nowMs())
        connections.replicating(partition)
      },
    })
    const former = Object.values(this.#threads.get(number)?.report.ports ?? {}).map(onlyRefusals)
    this.#ofFormerThreads = sumOfReports([this.#ofFormerThreads, ...former])
    this.#threads.set(number, thread)
    return thread
  }

  #failed(thread: number, message: string): void {
    const { machine, settings } = this.#options
    const before = this.#failures.get(thread)
    this.#failures.set(thread, { message, atMs: machine.nowMs() })
    // A failed replay is retried every second, so suppress repeats.
    const isRepeated = before?.message === message && machine.nowMs() < before.atMs + RESTART_MS
    if (!isRepeated) settings.onEvent?.({ type: 'thread-failed', thread, message })
  }

  /** See `WriteHold`. Resolves once the threads' ports hold their writes too. */
  async holdWrites(id: number, ms: number): Promise<void> {
    const nowMs = this.#options.machine.nowMs()
    this.#holds.set(id, nowMs + ms)
    for (const [other, endMs] of this.#holds) if (endMs <= nowMs) this.#holds.delete(other)
    await Promise.all(this.#running.map((thread) => thread.holdWrites(id, ms, HOLD_MS)))
  }

  /** The reports of the additional threads' ports, as of the last heartbeat. */
  portReports(kind: keyof PortReports): AdmissionReport[] {
    const reports = [...this.#threads.values()].flatMap(({ isUp, report: { ports } }) =>
      ports === undefined ? [] : isUp ? ports[kind] : onlyRefusals(ports[kind]),
    )
    return kind === 'clients' ? [...reports, this.#ofFormerThreads] : reports
  }

  /** Resolves once the threads have the state, or are considered hung. */
  async secure(state: SecurityState): Promise<void> {
    await Promise.all(this.#running.map((thread) => thread.secure(state)))
  }

  /** Thread 0 and all other running threads. */
  statuses(): ThreadStatus[] {
    const { main, replicas } = this.#options
    const statusOf = (host: ReplicaHost, load: number): ThreadStatus => {
      const partitions = replicas.partitionsAt(host).map(partitionOf)
      partitions.sort((one, other) => one.topic.localeCompare(other.topic, 'en') || one.partition - other.partition)
      const names = partitions.map(({ topic, partition }) => `${topic}/${partition}`)
      return { thread: host.thread, load: Math.round(load * 100) / 100, partitions: names }
    }
    const others = this.#running.map((thread) =>
      statusOf(thread, thread.missedBeats > LATE_BEATS ? 1 : thread.report.load),
    )
    return [statusOf(main, this.#mainLoad.load), ...others.sort((one, other) => one.thread - other.thread)]
  }

  /** Adds each node's threads. A node that does not answer is shown without them. */
  async addTo(pending: Promise<ClusterStatus>): Promise<ClusterStatus> {
    const { catalog, links, peers } = this.#options
    const threadsOf = async (id: number) =>
      id === this.#options.node
        ? this.statuses()
        : await links
            .to(id)
            .threads()
            .catch(() => undefined)
    const alive = [...catalog.nodes.keys()].filter((id) => peers.isAlive(id))
    const [status, ...found] = await Promise.all([pending, ...alive.map(threadsOf)])
    const nodes = status.nodes.map((node) => {
      const threads = found[alive.indexOf(node.id)]
      return threads === undefined ? node : { ...node, threads }
    })
    return { ...status, nodes }
  }

  /** Call when the node is stopping. Ends all moves, and closes the threads' client ports. */
  stop(): void {
    this.#isStopping = true
    for (const thread of this.#running) thread.closeClientPort()
  }

  /** The threads themselves end with the node's actor system. */
  close(): void {
    this.#isStopping = this.#isClosed = true
  }
}

const onlyRefusals = ({ refusals }: AdmissionReport): AdmissionReport => ({ ...noConnections(), refusals })

/** Internal topics stay on thread 0, because the group coordinator runs there and uses the cursor partition's replica directly. */
const mayMove = (partition: string): boolean => !isOwnTopic(partitionOf(partition).topic)
