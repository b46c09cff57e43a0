// An additional data thread: its replicas, its node and client ports, and its own connections to the other nodes.

import { type ActorContext, type ActorRef, defineActor, type End, type Hooks } from '@walrus-log/actors'
import { freeBytes, WalrusError } from '@walrus-log/core'
import { WriteHold } from '../../backup/write-hold.js'
import { type NodeMachine, thisMachine } from '../../machine.js'
import { noConnections } from '../../net/access/admission.js'
import { runCall } from '../../net/access/authorizer.js'
import { refusalText } from '../../net/access/refusals.js'
import { type NodeMethods, runNodeCall } from '../../net/calls/node-calls.js'
import { ClientConnections } from '../../net/client-connections.js'
import { Links } from '../../net/links.js'
import { newRouteKey, type RouteOf } from '../../net/routes.js'
import { OPENING } from '../../net/wire/binary-protocol.js'
import type { Address, Hello, LinkRefusal } from '../../net/wire/messages.js'
import type { ReplicaOutlet } from '../../replication/replica-calls.js'
import { type ClientListener, CONNECTIONS_MAX, startListener } from '../../text/listener.js'
import { DataApi } from '../api/data.js'
import { FAILURE_TIMEOUT_MS } from '../options.js'
import { PortSecurity, type SecurityState } from '../security/port-security.js'
import { type DataThreadArgs, type DataThreadProtocol, forwardedCall, type NodeUpdate } from './thread-calls.js'
import { defaultSetup, type ReplicaSetup, ThreadReplicas } from './thread-replicas.js'

type Context = ActorContext<DataThreadProtocol, DataThreadArgs>

/** The limit on latency samples between two heartbeats. Further samples are dropped. */
const WAITS_MAX = 100_000

/** Defines the data thread's actor. The machine is a parameter so that a simulation can give each thread its own. */
export function dataThreadOn(machineOf: (context: Context) => NodeMachine, setupOf: () => ReplicaSetup) {
  return defineActor<DataThreadProtocol, DataThreadArgs>(
    (context) => new DataThread(machineOf(context), setupOf(), context).handlers(),
    { reentrant: true, overlapMax: Number.MAX_SAFE_INTEGER },
  )
}

export default dataThreadOn(() => thisMachine, defaultSetup)

class DataThread {
  readonly #machine: NodeMachine
  readonly #args: DataThreadArgs
  readonly #main: DataThreadArgs['main']['offer']
  readonly #keys: { raft: string; client: string }
  readonly #security: PortSecurity
  readonly #replicas: ThreadReplicas
  readonly #links: Links
  readonly #connections: ClientConnections
  readonly #api: DataApi
  readonly #hold: WriteHold
  readonly #watched = new Map<ActorRef<object>, (end: End) => void>()
  #listener: ClientListener | undefined
  #update: NodeUpdate = { places: {}, silent: [], stuck: undefined, bytesElsewhere: 0 }
  #updateMs: number
  #waitsMs: number[] = []

  constructor(machine: NodeMachine, setup: ReplicaSetup, context: Context) {
    const { args } = context
    const { node, generation } = args.hello
    this.#machine = machine
    this.#args = args
    this.#main = args.main.offer
    this.#updateMs = machine.nowMs()
    this.#keys = { raft: newRouteKey(machine), client: newRouteKey(machine) }
    // No refresh is needed here: a client first connects to the main port, which refreshes the metadata for its token.
    this.#security = new PortSecurity(machine, args.security, async () => {})
    const watch = (ref: ActorRef<object>): Promise<End> =>
      new Promise((resolve) => {
        this.#watched.set(ref, resolve)
        context.watch(ref)
      })
    const actors = { spawn: context.spawn, watch }
    this.#replicas = new ThreadReplicas({ ...args, machine, setup, node, generation, actors, outlet: this.#outlet() })
    this.#hold = new WriteHold(machine)
    this.#api = new DataApi({
      machine,
      replicaOf: (partition) => this.#replicas.get(partition),
      readEarlier: args.cold?.ask.with({ timeoutMs: Number.POSITIVE_INFINITY }).read,
      obstacleOf: (partition) => {
        const { stuck } = this.#update
        return stuck?.partitions.includes(partition) ? new WalrusError('NOT_CONNECTED', stuck.message) : undefined
      },
      onAcknowledged: (waitMs) => this.#waitsMs.length < WAITS_MAX && this.#waitsMs.push(waitMs),
    })
    const routeOf: RouteOf = (partition) => (this.#replicas.get(partition) === undefined ? null : undefined)
    this.#links = this.#newLinks(routeOf)
    // The only calls that a data thread's port answers.
    const methods: Partial<NodeMethods> = {
      appendAll: this.#hold.gated(this.#api.methods.appendAll),
      read: this.#api.methods.read,
    }
    this.#connections = new ClientConnections({
      machine,
      hello: () => args.hello,
      authenticator: this.#security.authenticator,
      answer: (name, given, caller) => runCall(caller, methods, name, given),
      key: this.#keys.client,
      routeOf,
      bytesElsewhere: () => this.#update.bytesElsewhere,
    })
  }

  #outlet(): ReplicaOutlet {
    const patient = this.#args.main.tell.with({ onFull: 'wait' })
    return {
      send: (partition, node, message) => {
        // Stop sending if the main thread hangs.
        if (this.#machine.nowMs() - this.#updateMs < FAILURE_TIMEOUT_MS)
          this.#links.send(node, { to: 'copy', partition, message })
      },
      settle: (partition, call, settled) => {
        if (call < 0) void patient.settle(partition, forwardedCall(call), settled)
        else this.#api.appends.settled(partition, call, settled)
      },
    }
  }

  #newLinks(routeOf: RouteOf): Links {
    return new Links({
      machine: this.#machine,
      key: this.#keys.raft,
      routeOf,
      hello: () => this.#args.hello,
      security: this.#security.ofLinks,
      check: (hello) => this.#check(hello),
      onMessage: (from, message) => {
        if (message.to !== 'copy') return
        const replica = this.#replicas.get(message.partition)
        if (replica !== undefined) replica.inlet.receive(from, message.message)
        // Forward the answer to the leader that has just moved. Waiting for the follower to repeat it would delay the leader's clients.
        else if (message.message.type === 'fed') this.#main.passOn(from, message.partition, message.message)
        // Drop the batches. The sender is redirected to the main port, and resends the message there.
        else if (message.message.type === 'feed') freeBytes(message.message.batches)
      },
      answer: (name, args) => runNodeCall({ read: this.#api.methods.read }, name, args),
      onDenied: (reason) => void this.#main.refused(reason),
      onReached: () => void this.#main.reached(),
      onReplicating: (partition) => {
        this.#api.appends.progressed(partition, this.#machine.nowMs())
        this.#connections.replicating(partition)
        this.#main.replicating(partition)
      },
      // These events are already reported by the main thread's own connections.
      onRefused() {},
      onGone() {},
    })
  }

  /** Disconnects a node that was removed or replaced after it learned the key. All other admission checks run on the main thread. */
  #check({ node, generation, cluster }: Hello): LinkRefusal | undefined {
    const own = this.#args.hello
    const isKnown = generation >= (this.#update.places[node]?.generation ?? Number.POSITIVE_INFINITY)
    if (isKnown && (cluster === own.cluster || cluster === '')) return undefined
    return { reason: `a data thread of node ${own.node} does not know node ${node}`, isFinal: false }
  }

  handlers(): DataThreadProtocol & Hooks {
    return {
      listen: (raft, client, security) => {
        this.#secure(security)
        return this.#listen(raft, client).catch((error: Error) => error.message)
      },
      secure: (state) => this.#secure(state),
      beat: (update) => {
        this.#learn(update)
        const waitsMs = this.#waitsMs
        this.#waitsMs = []
        const ports = { clients: this.#listener?.report() ?? noConnections(), nodes: this.#links.report() }
        return { ...this.#replicas.measure(), waitsMs, ports, bytes: this.#connections.bytes }
      },
      start: (start) =>
        this.#replicas.start(start).then(
          ({ ref, ended }) => {
            void ended.then(({ error }) => this.#ended(start.key, error))
            return ref
          },
          (error?: Error) => error?.message ?? 'the replica has stopped',
        ),
      release: async (partition) => this.#replicas.get(partition)?.release(),
      holdWrites: (id, ms) => this.#hold.hold(id, ms),
      closeClientPort: () => void this.#listener?.close(),
      onEnded: (ref, end) => {
        this.#watched.get(ref)?.(end)
        this.#watched.delete(ref)
      },
      // There is no need to stop the replicas: they are children of this actor, so they have already ended.
      onStop: async () => {
        this.#replicas.close()
        await Promise.all([this.#links.close(), this.#listener?.close()])
      },
    }
  }

  async #listen(raft: Address, client: Address | null): ReturnType<DataThreadProtocol['listen']> {
    const raftRoute = { port: await this.#links.listen(raft), key: this.#keys.raft }
    if (client === null) return { raft: raftRoute, client: undefined }
    this.#listener = await startListener({
      machine: this.#machine,
      ...client,
      // The threads' ports together accept as many connections as the main port. A client that is refused here uses the main port.
      connectionsMax: Math.floor(CONNECTIONS_MAX / (this.#args.threads - 1)),
      authenticator: this.#security.authenticator,
      tls: this.#security.tls,
      onRefusal: (notice) => void this.#main.refused(refusalText(notice)),
      other: { opening: OPENING, accept: (socket, incoming) => this.#connections.accept(socket, incoming) },
    })
    return { raft: raftRoute, client: { port: this.#listener.port, key: this.#keys.client } }
  }

  #secure(state: SecurityState): void {
    this.#security.update(state)
    this.#links.recheck()
  }

  #learn(update: NodeUpdate): void {
    const { node } = this.#args.hello
    this.#update = update
    this.#updateMs = this.#machine.nowMs()
    const others = Object.entries(update.places).filter(([id]) => Number(id) !== node)
    this.#links.setAddresses(new Map(others.map(([id, { host, port }]) => [Number(id), { host, port }])))
    this.#links.recheck()
    for (const id of update.silent) this.#links.renew(id)
  }

  #ended(partition: string, error: Error | undefined): void {
    this.#api.appends.drop((call) => call.partition === partition)
    void this.#args.main.tell.with({ onFull: 'wait' }).ended(partition, error?.message)
  }
}
