// A node's Kafka port. Only `NodeMachine.loadKafka` loads this file, and with it the rest of this folder.

import type { Socket } from 'node:net'
import type { GroupStore } from '@walrus-log/kafka/internal/group-store.js'
import { type StartedHandlers, startHandlers } from '@walrus-log/kafka/internal/server/handlers.js'
import { KafkaServer } from '@walrus-log/kafka/internal/server/server.js'
import type { Handlers } from '@walrus-log/kafka/internal/wire/index.js'
import type { NodeEntry } from '../../metadata/catalog.js'
import { type AdmissionReport, type AdmittedConnection, ConnectionAdmission } from '../../net/access/admission.js'
import { type OpenPort, openPort } from '../../net/open-port.js'
import type { Address } from '../../net/wire/messages.js'
import { useFeature } from '../features.js'
import type { NodeEvent } from '../options.js'
import { CURSORS_PARTITION } from '../topics.js'
import { securityOf } from './access.js'
import type { KafkaNode } from './kafka-node.js'
import { NodeBackend } from './node-backend.js'
import { APPEND_MS } from './ordered-appends.js'

/** The minimum interval between log lines about clients' requests. */
const NOTICE_MS = 10_000

export interface KafkaMeasures {
  isServing: boolean
  connections: number
  bufferedBytes: number
  badRequests: number
  /** Request counts by API. */
  requests: ReadonlyMap<string, number>
}

/**
 * Serves Kafka clients once this node has registered. Connections that arrive earlier wait for the registration.
 * While any node runs a version that does not support Kafka's producers and cursors, connections are closed and clients keep retrying,
 * because that node would drop a Kafka producer's batches as duplicates.
 */
export class KafkaListener {
  readonly backend: NodeBackend
  readonly #node: KafkaNode
  readonly #onEvent: ((event: NodeEvent) => void) | undefined
  readonly #handlers: StartedHandlers
  readonly #server: KafkaServer
  readonly #admission: ConnectionAdmission
  readonly #sockets = new Set<Socket>()
  readonly #requests = new Map<string, number>()
  /** Connections that wait for this node's registration, oldest first. Undefined afterwards. */
  #early: Set<Socket> | undefined = new Set()
  #port!: OpenPort
  #isServing = false
  /** The last warning that was logged about other nodes. */
  #warning: string | undefined
  #badRequests = 0
  #noticedMs = Number.NEGATIVE_INFINITY
  #portClosed: Promise<void> | undefined

  constructor(node: KafkaNode, onEvent: ((event: NodeEvent) => void) | undefined) {
    const { machine, security } = node
    this.#node = node
    this.#onEvent = onEvent
    this.backend = new NodeBackend(node)
    this.#handlers = startHandlers(this.backend, groupStoreOf(node), {
      pools: node.pools,
      offsetsRetentionMs: node.settings.kafkaOffsetsRetentionMs,
      onError: (error) => this.#notice(`Kafka's group coordinator: ${(error as Error).message}`),
    })
    this.#server = new KafkaServer({
      handlers: counted(this.#handlers.handlers, this.#requests),
      pools: node.pools,
      clock: machine,
      onError: (error) => this.#notice(`a Kafka request failed unexpectedly: ${(error as Error).stack ?? error}`),
    })
    this.#admission = new ConnectionAdmission({
      machine,
      connectionsMax: this.#server.limits.connectionsMax,
      serve: (incoming) => this.#serve(incoming),
      tls: security.ports.tls,
      onFull: (areAllTaken) => onEvent?.({ type: 'connections', areAllTaken }),
      onRefusal: security.onRefusal,
    })
  }

  async listen(address: Address): Promise<void> {
    const names = { whom: "Kafka's clients", field: 'kafkaPort' }
    this.#port = await openPort(this.#node.machine, address, (tcp) => this.#accept(tcp), names)
  }

  get address(): Address {
    return { host: this.#port.host, port: this.#port.port }
  }

  #accept(tcp: Socket): void {
    if (this.#early !== undefined) return this.#hold(this.#early, tcp)
    if (!this.#isServing) return void tcp.on('error', () => {}).destroy()
    this.#sockets.add(tcp)
    tcp.on('close', () => this.#sockets.delete(tcp))
    this.#admission.accept(tcp)
  }

  /** Scripts start their client as soon as the port is open, and some clients exit if their first connection is closed. */
  #hold(early: Set<Socket>, tcp: Socket): void {
    early.add(tcp.on('error', () => {}).on('close', () => early.delete(tcp)))
    if (early.size <= this.#server.limits.connectionsMax) return
    const [oldest] = early
    early.delete(oldest)
    oldest.destroy()
  }

  #releaseEarly(release: (tcp: Socket) => void): void {
    const early = this.#early ?? []
    this.#early = undefined
    for (const tcp of early) if (!tcp.destroyed) release(tcp)
  }

  #serve(incoming: AdmittedConnection): void {
    const { security, metadata } = this.#node
    const onBadRequest = (address: string, message: string): void => {
      this.#badRequests++
      this.#notice(`closed the Kafka connection from ${address}: ${message}`)
    }
    const options = { authenticator: security.ports.authenticator, registers: metadata.registers, onBadRequest }
    this.#server.accept(incoming.socket, securityOf(incoming, options))
  }

  #notice(message: string): void {
    const nowMs = this.#node.machine.nowMs()
    if (nowMs < this.#noticedMs + NOTICE_MS) return
    this.#noticedMs = nowMs
    this.#onEvent?.({ type: 'kafka', level: 'warn', message })
  }

  changed(keys: readonly string[]): void {
    if (keys.some((key) => key.startsWith('deleted/'))) this.backend.dropDeleted()
    const { id, generation, catalog } = this.#node
    const { nodes } = catalog
    if (!keys.some((key) => key.startsWith('node/')) || nodes.get(id)?.generation !== generation) return
    this.#isServing = true
    this.#releaseEarly((tcp) => this.#accept(tcp))
    const warning = portWarning(nodes)
    if (warning === this.#warning) return
    this.#warning = warning
    const message = warning ?? "all nodes serve Kafka's clients"
    this.#onEvent?.({ type: 'kafka', level: warning === undefined ? 'info' : 'warn', message })
  }

  report(): AdmissionReport {
    return this.#admission.report()
  }

  measure(): KafkaMeasures {
    const { connectionCount: connections, bufferedBytes } = this.#server
    const totals = { badRequests: this.#badRequests, requests: this.#requests }
    return { isServing: this.#isServing, connections, bufferedBytes, ...totals }
  }

  /** Stops accepting requests, and briefly waits to answer the appends in flight. */
  close(): Promise<void> {
    this.#portClosed ??= this.#port.close()
    this.#releaseEarly((tcp) => tcp.destroy())
    this.#admission.close()
    return this.#server.close()
  }

  /** Closes all connections immediately. */
  async end(): Promise<void> {
    void this.close()
    for (const socket of this.#sockets) socket.destroy()
    this.#handlers.close()
    this.backend.close()
    await this.#portClosed
  }
}

/** Kafka's group coordinator runs with the native one, on the cursor partition's leader. A term is the lifetime of one `GroupCoordinator`. */
function groupStoreOf(node: KafkaNode): GroupStore {
  const { id, catalog, groups, links } = node
  const leader = (): number | undefined => catalog.chains.get(CURSORS_PARTITION)?.at(-1)?.holder
  // Without a quorum there is no coordinator, and the client retries.
  const none = (): undefined => undefined
  return {
    locate: () => useFeature(node, 'kafka').then(leader, none),
    term: async () => (leader() === id ? groups.kafkaGroups().catch(none) : undefined),
    stage: (...args) => {
      const coordinator = leader() ?? id
      return (coordinator === id ? groups.methods : links.to(coordinator, APPEND_MS, true)).kafkaStage(...args)
    },
    requireTransactions: () => groups.requireTransactions(),
  }
}

function portWarning(nodes: ReadonlyMap<number, NodeEntry>): string | undefined {
  const portless = [...nodes].flatMap(([id, { kafka }]) => (kafka ? [] : id)).join(' and ')
  if (portless === '') return undefined
  return `Kafka's clients cannot use the partitions and groups that a node without a Kafka port leads; restart node ${portless} with --kafka-port`
}

function counted(handlers: Handlers, counts: Map<string, number>): Handlers {
  const entries = Object.entries(handlers) as [string, (request: unknown, context: unknown) => unknown][]
  return Object.fromEntries(
    entries.map(([api, handler]) => [
      api,
      (request: unknown, context: unknown) => {
        counts.set(api, (counts.get(api) ?? 0) + 1)
        return handler(request, context)
      },
    ]),
  )
}
