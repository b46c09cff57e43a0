// The resources that a node needs before its parts can be built: its locked folder, identity, connections and actor system.

import path from 'node:path'
import {
  type DirectoryLock,
  isWalrusError,
  noteDurable,
  openKnownPartitions,
  openWatermarks,
  PoolGauges,
  requireKnownPartitions,
  syncIfCopied,
  type Timer,
  WalrusError,
  WatermarkPlaces,
} from '@walrus-log/core'
import type { Actors, NodeMachine } from '../machine.js'
import type { CallSource } from '../net/calls/node-calls.js'
import { ClientConnections } from '../net/client-connections.js'
import type { Address } from '../net/link.js'
import { Links } from '../net/links.js'
import { replayWals } from '../replication/storage/replica-storage.js'
import type { Caller } from '../security/access.js'
import { NODE_CALLER } from '../security/access.js'
import { BackgroundTasks } from './background-tasks.js'
import type { Dispatcher } from './dispatch.js'
import { refuseBackupAsDataDir } from './membership/adoption.js'
import { readIdentity, refuseIfSecure } from './membership/identity.js'
import { joinOrFound } from './membership/joining.js'
import { LocalPeer, PEER_NAME, starting } from './membership/local-peer.js'
import { NodeMembership } from './membership/membership.js'
import { Quorum } from './membership/quorum.js'
import { withRoomToStart } from './membership/start-room.js'
import { BEAT_MS, type FilledNodeOptions, hasSecret } from './options.js'
import type { NodePhase, PartDependencies } from './part.js'
import type { NodeSecurity } from './security/node-security.js'
import { SecurityMode } from './security/securing.js'
import { StoreBinding } from './tier/store-binding.js'

/** A node already listens while it joins its cluster. Until `dispatcher` is set, messages are dropped and callers are told to retry. */
export class NodeBase {
  readonly services: PartDependencies<
    'membership' | 'security' | 'links' | 'tasks' | 'pools' | 'majority' | 'watermarks' | 'raft'
  >
  readonly mode: SecurityMode
  readonly connections: ClientConnections
  /** Unresponsive threads, blocked by a hanging disk or by application code. */
  readonly blocked = new Set<number>()
  dispatcher: Dispatcher | undefined
  phase: NodePhase = 'starting'
  isEnded = false
  readonly #lock: DirectoryLock
  #system: Actors | undefined
  #binding: StoreBinding | undefined
  #tick: Timer | undefined

  constructor(machine: NodeMachine, settings: FilledNodeOptions, security: NodeSecurity) {
    const { fs } = machine
    const node = settings.nodeId
    const directory = path.join(settings.dataDir, `node-${node}`)
    refuseBackupAsDataDir(fs, directory)
    // Check before locking, because the lock writes to the folder.
    if (!hasSecret(settings)) refuseIfSecure(readIdentity(fs, directory), directory)
    fs.makeDirectory(directory)
    this.#lock = machine.lock(directory)
    try {
      const { membership, watermarks } = withRoomToStart(fs, directory, () => openFolder(machine, directory, settings))
      const pools = new PoolGauges((message, pool) => settings.onEvent?.({ type: 'pool-filling', pool, message }))
      this.mode = new SecurityMode(membership, security)
      this.connections = new ClientConnections({
        machine,
        hello: () => membership.hello(),
        authenticator: security.ports.authenticator,
        answer: (name, args, caller, source) => this.#answer(name, args, caller, source),
        routeOf: (partition) => this.dispatcher?.hostOf(partition)?.clientRoute,
        bytesElsewhere: () => this.dispatcher?.threadBytes() ?? 0,
      })
      const links = this.#linksOf(machine, membership, security)
      const tasks = new BackgroundTasks((event) => this.isEnded || settings.onEvent?.(event))
      const majority = new Quorum((isThere, votes) => settings.onEvent?.({ type: 'majority', isThere, votes }))
      const raft = new LocalPeer(machine, settings, membership)
      const own = { machine, settings, node, generation: membership.identity.generation, directory }
      this.services = { ...own, membership, security, links, tasks, pools, majority, watermarks, raft }
      security.onChange = () => links.recheck()
    } catch (error) {
      this.#lock.release()
      throw error
    }
  }

  #linksOf(machine: NodeMachine, membership: NodeMembership, security: NodeSecurity): Links {
    return new Links({
      machine,
      hello: () => membership.hello(),
      security: security.ports.ofLinks,
      check: (hello, isSecure) => {
        const refusal = membership.check(hello)
        if (isSecure && refusal === undefined) this.mode.greeted(hello)
        return refusal
      },
      onDenied: (reason) => security.log(reason, 'warn'),
      onMessage: (from, message) => {
        // A closing node still hands over its leases and the Raft leadership.
        if (this.phase === 'closing' && message.to !== 'raft' && message.to !== 'copy') return
        this.dispatcher?.receive(from, message)
      },
      answer: (name, args) => this.#answer(name, args, NODE_CALLER),
      routeOf: (partition) => this.dispatcher?.hostOf(partition)?.raftRoute,
      onRefused: (refusal) => membership.refused(refusal),
      onReplicating: (partition) => {
        this.dispatcher?.replicating(partition)
        this.connections.replicating(partition)
      },
      onGone: (gone) => this.dispatcher?.gone(gone),
    })
  }

  #answer(name: string, args: readonly unknown[], caller: Caller, source?: CallSource): unknown {
    if (this.dispatcher === undefined) throw starting(this.services.node)
    return this.dispatcher.answer(name, args, caller, source)
  }

  /** Listens for other nodes, joins or founds the cluster, and starts the actor system. */
  async join(): Promise<NodeEnvironment> {
    const { machine, settings, membership, links, raft } = this.services
    const { raftHost, raftAdvertiseHost, raftPort, store } = settings
    const port = await links.listen({ host: raftHost, port: raftPort })
    const own: Address = { host: raftAdvertiseHost ?? raftHost, port }
    membership.at = own
    const join = (): Promise<void> => joinOrFound(machine, own, settings, membership, links)
    if (store === undefined) await join()
    else {
      const thread = await this.unlessEnded(machine.startTier(store))
      this.#binding = new StoreBinding(machine, settings, membership, thread)
      await this.#binding.start(join)
    }
    const actors = machine.startActors({
      // Do not spin: a node waits for disks and for other nodes, which may need this host's cores.
      polling: false,
      onEvent: (event) => {
        if (event.type === 'thread-blocked') this.blocked.add(event.thread)
        else if (event.type === 'thread-unblocked' || event.type === 'thread-ended') this.blocked.delete(event.thread)
        else if (event.type === 'failed' && event.path === `/${PEER_NAME}`) raft.failed(event.error)
      },
    })
    this.#system = await this.unlessEnded(actors)
    this.#system.ref()
    return { own, system: this.#system, binding: this.#binding }
  }

  /** Closes the resource if the node ended while the resource was starting, because `end` could not close it then. */
  async unlessEnded<Started extends { close(): Promise<void> }>(starting: Promise<Started>): Promise<Started> {
    const started = await starting
    if (!this.isEnded) return started
    await started.close()
    throw new WalrusError('CLOSED', 'the start of this node was aborted')
  }

  tickLater(): void {
    if (this.isEnded) return
    this.#tick = this.services.machine.after(BEAT_MS, () => {
      this.tickLater()
      this.dispatcher?.parts.tick(this.phase)
    })
  }

  /** Stops the node immediately, at any stage of its startup. */
  async end(): Promise<void> {
    this.isEnded = true
    this.#tick?.cancel()
    this.services.security.close()
    this.dispatcher?.parts.close()
    await this.services.links.close()
    await this.#system?.close().catch((error) => {
      if (!isWalrusError(error) || error.code !== 'STOP_TIMEOUT') throw error
    })
    await this.dispatcher?.parts.release()
    if (this.#binding !== undefined) await this.#binding.close()
    this.#lock.release()
  }
}

/** Checks the node's locked folder, begins an incarnation, and replays the write-ahead logs. */
function openFolder(machine: NodeMachine, directory: string, settings: FilledNodeOptions) {
  const { fs } = machine
  machine.ignoreInGitIfNew?.(directory)
  requireKnownPartitions(fs, directory, true)
  syncIfCopied(fs, directory)
  const membership = new NodeMembership(machine, directory, settings)
  replayWals(machine, directory)
  const opening = 1 + Math.floor(machine.random() * (2 ** 32 - 1))
  const opened = { opening, pid: process.pid, openedMs: machine.dateMs() }
  openKnownPartitions(fs, directory, opening)
  const watermarks = new WatermarkPlaces(directory, opening, openWatermarks(fs, directory, opened))
  noteDurable(fs, directory)
  return { membership, watermarks }
}

export interface NodeEnvironment {
  /** The address at which other nodes reach this one. */
  own: Address
  system: Actors
  binding: StoreBinding | undefined
}
