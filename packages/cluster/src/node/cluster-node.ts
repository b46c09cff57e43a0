import path from 'node:path'
import { type ActorRef, defineActor } from '@walrus-log/actors'
import {
  type DirectoryLock,
  isWalrusError,
  openKnownPartitions,
  openWatermarks,
  requireKnownPartitions,
  type Timer,
  WalrusError,
  WatermarkPlaces,
} from '@walrus-log/core'
import { Metadata } from '../controller/metadata.js'
import type { RaftUser } from '../controller/raft.actor.js'
import { type Actors, type NodeMachine, pause, thisMachine } from '../machine.js'
import { Catalog } from '../metadata/catalog.js'
import { ClusterStarts } from '../metadata/cluster-starts.js'
import { type AdmissionReport, noConnections, sumOfReports } from '../net/access/admission.js'
import { noRefusals } from '../net/access/refusals.js'
import { ClientConnections } from '../net/client-connections.js'
import type { Address } from '../net/link.js'
import { Links } from '../net/links.js'
import { OPENING } from '../net/wire/binary-protocol.js'
import type { RaftStatus } from '../raft/raft.js'
import type { ReplicaUser } from '../replication/replica-calls.js'
import { replayWals } from '../replication/storage/replica-storage.js'
import { NODE_CALLER } from '../security/access.js'
import { type ClientListener, startListener } from '../text/listener.js'
import { ClusterAdminApi } from './api/cluster-admin.js'
import type { TextApi } from './api/text.js'
import { BackgroundTasks } from './background-tasks.js'
import { Balancer } from './balancer.js'
import { moveFormerCursors } from './cursor-migration.js'
import { Traffic } from './dispatch.js'
import { HANGING } from './http/health.js'
import { finishAdoption, refuseBackupAsDataDir } from './membership/adoption.js'
import { DiskStamp } from './membership/disk-stamp.js'
import { FailureDetector } from './membership/failure-detector.js'
import { readIdentity, refuseIfSecure } from './membership/identity.js'
import { announce, belong, founding, isStoreLost, register, storeLost } from './membership/joining.js'
import { NodeMembership } from './membership/membership.js'
import { Quorum } from './membership/quorum.js'
import { RaftVoters } from './membership/raft-voters.js'
import { type Metric, measureNode } from './metrics.js'
import type { NodeParts } from './node-parts.js'
import { BEAT_MS, type FilledNodeOptions, GONE_MS, hasSecret } from './options.js'
import { Pruner } from './pruner.js'
import { NodeSecurity } from './security/node-security.js'
import { Securing } from './security/securing.js'
import { leave } from './shutdown.js'
import { startDataParts } from './start-parts.js'
import { type ReplicaSetup, usualSetup } from './threads/thread-replicas.js'
import { StoreBinding } from './tier/store-binding.js'

const PEER_NAME = 'raft'

/**
 * A node of a cluster: its peer for the metadata, its replicas of partitions, its connections, and its listener for clients. Everything here
 * is in the thread that started it; the peer is an actor on another thread, and busy replicas move to further data threads.
 * This file starts the parts, joins them, and ends them; what goes between them then is in `Traffic`.
 */
export class ClusterNode {
  readonly #options: FilledNodeOptions
  readonly #directory: string
  readonly #machine: NodeMachine
  readonly #lock: DirectoryLock
  readonly #standing: NodeMembership
  readonly #parts = {} as NodeParts
  readonly #traffic: Traffic
  #system!: Actors
  #openDoor: ClientListener | undefined
  #beat: Timer | undefined
  #binding: StoreBinding | undefined
  #isRegistered = false
  #isEnded = false
  readonly #majority = new Quorum((isThere, votes) => this.#options.onEvent?.({ type: 'majority', isThere, votes }))
  /** Threads that do not answer: a disk hangs, or an application does not give way. */
  readonly #blocked = new Set<number>()
  #peerFailure: { message: string; atMs: number } | undefined
  #closing: Promise<void> | undefined

  private constructor(machine: NodeMachine, options: FilledNodeOptions, security: NodeSecurity) {
    const { fs } = machine
    this.#machine = machine
    this.#options = options
    this.#parts.security = security
    this.#parts.tasks = new BackgroundTasks((event) => this.#isEnded || options.onEvent?.(event))
    this.#directory = path.join(options.dataDir, `node-${options.nodeId}`)
    refuseBackupAsDataDir(fs, this.#directory)
    // Before the lock, which is written to the folder.
    if (!hasSecret(options)) refuseIfSecure(readIdentity(fs, this.#directory), this.#directory)
    fs.makeDirectory(this.#directory)
    this.#lock = machine.lock(this.#directory)
    try {
      requireKnownPartitions(fs, this.#directory, true)
      this.#standing = new NodeMembership(machine, this.#directory, options)
      replayWals(machine, this.#directory)
      const opening = 1 + Math.floor(machine.random() * (2 ** 32 - 1))
      const opened = { opening, pid: process.pid, openedMs: machine.dateMs() }
      openKnownPartitions(fs, this.#directory, opening)
      const entries = openWatermarks(fs, this.#directory, opened)
      const watermarks = new WatermarkPlaces(this.#directory, opening, entries)
      this.#traffic = new Traffic(machine, options, this.#standing, watermarks, this.#parts)
    } catch (error) {
      this.#lock.release()
      throw error
    }
  }

  /** Resolves when the node belongs to its cluster and serves clients. The node closes `security`, also if it fails to start. */
  static async join(
    options: FilledNodeOptions,
    machine: NodeMachine = thisMachine,
    setup: ReplicaSetup = usualSetup(),
    security = new NodeSecurity(machine, options),
  ): Promise<ClusterNode> {
    let node: ClusterNode
    try {
      node = new ClusterNode(machine, options, security)
    } catch (error) {
      security.close()
      throw error
    }
    const { signal } = options
    let stop: () => void = () => {}
    const stopped = new Promise<never>((_, reject) => {
      stop = () => reject(signal?.reason)
      signal?.addEventListener('abort', stop)
    })
    try {
      await Promise.race([node.#start(setup), stopped, node.excluded])
    } catch (error) {
      await node.#end()
      throw error
    } finally {
      signal?.removeEventListener('abort', stop)
    }
    return node
  }

  async #start(setup: ReplicaSetup): Promise<void> {
    const { nodeId: node, raftHost, raftAdvertiseHost, raftPort } = this.#options
    const { generation } = this.#standing.identity
    const machine = this.#machine
    const parts = this.#parts
    const { security } = parts
    parts.securing = new Securing({
      machine,
      settings: this.#options,
      standing: this.#standing,
      security,
      majority: this.#majority,
      parts,
      clients: () => this.#clientReport(),
    })
    const connections = new ClientConnections({
      machine,
      hello: () => this.#standing.hello(),
      authenticator: security.ports.authenticator,
      answer: (name, args, caller) => this.#traffic.answer(name, args, caller),
      routeOf: (partition) => parts.copies.hostOf(partition)?.clientRoute,
      bytesElsewhere: () => parts.threads.bytes,
    })
    parts.connections = connections
    parts.links = new Links({
      machine,
      hello: () => this.#standing.hello(),
      security: security.ports.ofLinks,
      check: (hello, isSecure) => {
        const refusal = this.#standing.check(hello)
        if (isSecure && refusal === undefined) parts.securing.greeted(hello)
        return refusal
      },
      onDenied: (reason) => security.log(reason, 'warn'),
      onMessage: (from, message) => this.#traffic.receive(from, message),
      answer: (name, args) => this.#traffic.answer(name, args, NODE_CALLER),
      routeOf: (partition) => parts.copies?.hostOf(partition)?.raftRoute,
      onRefused: (refusal) => this.#standing.refused(refusal),
      onReplicating: (partition) => {
        parts.programs?.appends.progressed(partition, machine.nowMs())
        connections.replicating(partition)
      },
      onGone: (gone) => {
        parts.neighbours?.look()
        parts.peer?.tell.miss(gone)
      },
    })
    security.onChange = () => {
      parts.links.recheck()
      parts.tasks.watch("publishing the secret's key ids", parts.securing.publishKeys())
    }
    const port = await parts.links.listen({ host: raftHost, port: raftPort })
    const own: Address = { host: raftAdvertiseHost ?? raftHost, port }
    this.#standing.at = own
    const join = (): Promise<void> => belong(machine, own, this.#options, this.#standing, parts.links)
    const { store } = this.#options
    await (store === undefined ? join() : this.#bind(store, join))
    this.#system = await machine.startActors({
      // A node waits for disks and for other nodes, which may need the cores of this host.
      polling: false,
      onEvent: (event) => {
        if (event.type === 'thread-blocked') this.#blocked.add(event.thread)
        else if (event.type === 'thread-unblocked' || event.type === 'thread-ended') this.#blocked.delete(event.thread)
        if (event.type !== 'failed' || event.path !== `/${PEER_NAME}`) return
        if (!isStoreLost(event.error)) this.#peerFailed(event.error.message)
        // While the node starts, that ends with the same error.
        else if (parts.peer !== undefined) this.#standing.end(storeLost(node, event.error))
      },
    })
    this.#system.ref()
    parts.metadata = new Metadata({
      machine,
      node,
      generation,
      group: {
        propose: (data) => parts.peerGroup.propose(data),
        readIndex: () => parts.peerGroup.readIndex(),
        compact: (index, data) => void parts.peer.tell.with({ onFull: 'wait' }).compact(index, data),
      },
      onChange: (keys) => this.#traffic.changed(keys),
    })
    parts.catalog = new Catalog(parts.metadata.registers)
    parts.starts = new ClusterStarts(parts.metadata.registers, parts.catalog)
    this.#standing.catalog = parts.catalog
    parts.neighbours = new FailureDetector(
      {
        machine,
        node,
        generation,
        own,
        links: parts.links,
        catalog: parts.catalog,
        goneMs: GONE_MS,
        onViews: (views) => parts.copies.setViews(views),
        onAlive: (id, isAlive) => {
          const isPlanned = parts.catalog.nodes.get(id)?.isLeaving === true
          if (this.#closing === undefined) this.#options.onEvent?.({ type: 'neighbour', node: id, isAlive, isPlanned })
        },
        onPlaces: (places) => this.#standing.remember({ places }),
      },
      this.#standing.identity.places,
    )
    this.#standing.peers = parts.neighbours
    parts.stamp = new DiskStamp(this.#standing, parts)
    parts.pruner = new Pruner({ ...parts, machine })
    const user = this.#system.spawn(
      defineActor<RaftUser & ReplicaUser>(() => this.#traffic.user()),
      { mailbox: { bytes: MAILBOX_BYTES } },
    )
    // Without it the node would hear nothing more of its replicas and of the metadata, and look alive.
    void this.#system.watch(user).then(
      ({ error }) => {
        const message = `an internal actor of this node has failed (${error?.message ?? 'it has ended'}); restart the node`
        if (this.#closing === undefined) this.#standing.end(new WalrusError('ACTOR_FAILED', message))
      },
      () => {},
    )
    startDataParts(parts, {
      machine,
      settings: this.#options,
      setup,
      directory: this.#directory,
      hello: this.#standing.hello(),
      system: this.#system,
      user: user as ActorRef<ReplicaUser>,
      traffic: this.#traffic,
      majority: this.#majority,
      binding: this.#binding,
    })
    parts.peer = await this.#system
      .spawn<typeof import('../controller/raft.actor.js')>(new URL('../controller/raft.actor.js', import.meta.url), {
        name: PEER_NAME,
        mailbox: { bytes: MAILBOX_BYTES },
        // A full disk may have room again at any time.
        supervision: { restartsMax: Number.MAX_SAFE_INTEGER, pauseMsMax: 1000 },
        args: {
          id: node,
          directory: this.#directory,
          user: user as ActorRef<RaftUser>,
          founding: this.#standing.identity.isFounder ? founding(machine, this.#standing, own) : undefined,
        },
      })
      .catch((error: Error) => {
        throw isStoreLost(error.cause) ? storeLost(node, error.cause as Error) : error
      })
    parts.peerGroup = new RaftVoters({ machine, node, links: parts.links, peer: parts.peer })
    security.follow({ registers: parts.metadata.registers, refresh: () => parts.securing.refresh() })
    parts.operations = new ClusterAdminApi({
      starts: parts.starts,
      machine,
      catalog: parts.catalog,
      metadata: parts.metadata,
      peerGroup: parts.peerGroup,
      neighbours: parts.neighbours,
      door: parts.door,
      groupsAt: (id) => (id === node ? parts.groups.methods : parts.links.to(id)),
      status: () => parts.peer.ask.status(),
    })
    parts.balancer = new Balancer({
      ...parts,
      machine,
      node,
      directory: this.#directory,
      watermarks: this.#traffic.watermarks,
      majority: this.#majority,
      leaseEntriesMax: this.#options.leaseEntriesMax,
      onKept: (partition, message) => this.#traffic.upkeepFailed(partition, message),
    })
    parts.neighbours.connect()
    // Each by itself, because one of them may never answer.
    for (const address of [...this.#options.join, ...this.#options.peers])
      void announce(machine, address, this.#options, this.#standing, parts, () => this.#closing !== undefined)
    this.#beatLater()
    this.#openDoor = await startListener({
      machine,
      host: this.#options.clientHost,
      port: this.#options.clientPort,
      door: parts.door,
      onFull: (areAllTaken) => this.#options.onEvent?.({ type: 'connections', areAllTaken }),
      authenticator: security.ports.authenticator,
      tls: security.ports.tls,
      onRefusal: security.onRefusal,
      other: { opening: OPENING, accept: (socket, incoming) => connections.accept(socket, incoming) },
    })
    if (this.#options.kafkaPort !== undefined) await this.#listenForKafka(this.#options.kafkaPort)
    await register(machine, this.#options, this.#standing, parts, this.#openDoor)
    this.#isRegistered = true
    void moveFormerCursors(machine, parts)
    finishAdoption(machine.fs, this.#directory)
  }

  async #listenForKafka(port: number): Promise<void> {
    const [machine, parts, majority] = [this.#machine, this.#parts, this.#majority]
    const { KafkaListener } = (await machine.loadKafka()) as typeof import('./kafka/listener.js')
    const { node: id, generation, cluster } = this.#standing.identity
    const node = { machine, id, generation, cluster, majority, parts, directory: this.#directory }
    const kafka = new KafkaListener({ ...node, settings: this.#options }, this.#options.onEvent)
    await kafka.listen({ host: this.#options.clientHost, port })
    parts.kafka = kafka
    if (!this.#isEnded) return
    await kafka.end()
    throw new WalrusError('CLOSED', 'the start of this node was given up')
  }

  async #bind(store: NonNullable<FilledNodeOptions['store']>, join: () => Promise<void>): Promise<void> {
    const thread = await this.#machine.startTier(store)
    if (this.#isEnded) {
      await thread.close()
      throw new WalrusError('CLOSED', 'the start of this node was given up')
    }
    this.#binding = new StoreBinding(this.#machine, this.#options, this.#standing, thread)
    await this.#binding.start(join)
  }

  #beatLater(): void {
    this.#beat = this.#machine.after(BEAT_MS, () => {
      this.#beatLater()
      this.#parts.threads.beat()
      this.#parts.securing.beat()
      // Others are to take the leases of a node that cannot follow the metadata, because it would not learn whom to serve.
      this.#parts.neighbours.isWell = this.isWell && this.#peerObstacle === undefined
      this.#parts.neighbours.beat()
      if (this.#closing === undefined) this.#parts.balancer.beat()
      if (this.#closing === undefined && this.#isRegistered) this.#parts.tier?.beat()
      if (this.#closing === undefined && this.#isRegistered && this.#parts.neighbours.isWell) this.#maintain()
      // It fails only with the Raft peer, which is reported.
      void this.#lookForMajority().catch(() => {})
    })
  }

  #maintain(): void {
    const { tasks, stamp, pruner } = this.#parts
    tasks.run('writing node.json', () => this.#standing.notePruned())
    tasks.run('stamping the disk', () => stamp.beat())
    tasks.run('pruning the metadata', () => pruner.beat())
  }

  #peerFailed(message: string): void {
    this.#peerFailure = { message, atMs: this.#machine.nowMs() }
    this.#options.onEvent?.({ type: 'peer-failed', message })
  }

  async #lookForMajority(): Promise<void> {
    const { catalog, neighbours, peer } = this.#parts
    const ids = [...catalog.nodes.keys()]
    const isComplete = ids.length > 0 && ids.every((id) => neighbours.isAlive(id))
    // The peer's thread is not woken for what is known without it.
    if (isComplete && !this.#majority.isMissing)
      return this.#majority.look({ answering: ids.length, voters: ids.length }, this.#machine.nowMs())
    const voters = (await peer.ask.status()).members.filter(({ isVoter }) => isVoter)
    const answering = voters.filter(({ id }) => neighbours.isAlive(id)).length
    this.#majority.look({ answering, voters: voters.length }, this.#machine.nowMs())
  }

  /** Where clients reach this node, and other nodes. */
  get addresses(): { client: Address; raft: Address; kafka?: Address } {
    const { host, port } = this.#openDoor!
    const place = this.#parts.neighbours.places[this.#options.nodeId]
    const kafka = this.#parts.kafka?.address
    return { client: { host, port }, raft: { host: place.host, port: place.port }, ...(kafka && { kafka }) }
  }

  /** The listener itself, for applications in this process. */
  get door(): TextApi {
    return this.#parts.door
  }

  /** Moves a replica as the placement would. Resolves to whether it has moved. */
  moveReplica(partition: string, thread: number): Promise<boolean> {
    return this.#parts.threads.move(partition, thread)
  }

  status(): Promise<RaftStatus> {
    return this.#parts.peer.ask.status()
  }

  /** Whether its threads answer. */
  get isWell(): boolean {
    return this.#blocked.size === 0 && !this.#parts.threads.isHanging
  }

  get #peerObstacle(): string | undefined {
    if (this.#traffic.isPeerHanging) return 'its disk does not answer'
    const failure = this.#peerFailure
    return failure !== undefined && this.#machine.nowMs() - failure.atMs < GONE_MS ? failure.message : undefined
  }

  /** Why this node cannot take and give records now, if it cannot. */
  get obstacle(): string | undefined {
    if (this.#closing !== undefined) return 'this node is stopping'
    if (!this.isWell) return HANGING
    if (this.#majority.isMissing) return (this.#majority.signal.reason as Error).message
    if (this.#peerObstacle !== undefined) return `the metadata cannot be written: ${this.#peerObstacle}`
    const failed = this.#traffic.failedCopy
    return failed && `${failed.partition}: its files cannot be used: ${failed.message}`
  }

  #clientReport(): AdmissionReport {
    const ofPorts = [this.#openDoor, this.#parts.kafka].map((port) => port?.report() ?? noConnections())
    return sumOfReports([...ofPorts, ...this.#parts.threads.portReports('clients')])
  }

  /** What this node and its actors have counted, and where they stand. `refusals`: of its HTTP port. */
  measure(refusals = noRefusals()): Promise<Metric[]> {
    const { links, threads, security } = this.#parts
    const ofHttp = { ...noConnections(), refusals }
    return measureNode({
      ports: sumOfReports([this.#clientReport(), links.report(), ...threads.portReports('nodes'), ofHttp]),
      expiries: security.expiries(),
      directory: this.#directory,
      system: this.#system,
      copies: this.#parts.copies,
      threads: this.#parts.threads,
      waits: this.#parts.programs.waits,
      groups: this.#parts.groups,
      tier: this.#parts.tier,
      kafka: this.#parts.kafka,
      members: [...this.#parts.catalog.nodes.keys()],
      isAlive: (id) => this.#parts.neighbours.isAlive(id),
      status: () => this.status(),
    })
  }

  /** Rejects when the node has no part in its cluster any more, or cannot do it. It is to be closed then. */
  get excluded(): Promise<never> {
    return this.#standing.excluded
  }

  /** Answers what was accepted, hands the leases over, and ends. */
  close(): Promise<void> {
    this.#traffic.isClosing = true
    this.#parts.threads.stop()
    // Answers that follow from the exclusion leave first.
    this.#closing ??=
      this.#standing.identity.excluded === '' ? this.#close() : pause(this.#machine, 0).then(() => this.#end())
    return this.#closing
  }

  async #close(): Promise<void> {
    try {
      await leave({ machine: this.#machine, ...this.#parts, node: this.#options.nodeId, openDoor: this.#openDoor! })
      // Only now, so that its clients have been told the new leaders.
      if (this.#parts.kafka !== undefined) await this.#parts.kafka.close()
    } finally {
      await this.#end()
    }
  }

  async #end(): Promise<void> {
    this.#isEnded = true
    this.#beat?.cancel()
    const kafkaClosed = this.#parts.kafka?.end()
    this.#parts.tier?.close()
    this.#parts.security.close()
    this.#parts.threads?.close()
    this.#parts.copies?.close()
    this.#parts.door?.close()
    this.#parts.groups?.close()
    this.#parts.schedule?.close()
    this.#parts.metadata?.close()
    // Twice does no harm: a start that failed has left nothing, or no listener. What clients still wait for ends with the calls below.
    const closed = this.#openDoor?.close().catch(() => {})
    await this.#parts.links?.close()
    await this.#system?.close().catch((error) => {
      if (!isWalrusError(error) || error.code !== 'STOP_TIMEOUT') throw error
    })
    this.#parts.main?.close()
    await closed
    if (kafkaClosed !== undefined) await kafkaClosed
    await this.#parts.copies?.chores.close()
    if (this.#binding !== undefined) await this.#binding.close()
    this.#lock.release()
  }
}

/** Some pieces of large partitions, and a snapshot of the metadata. */
const MAILBOX_BYTES = 64 * 1024 * 1024
