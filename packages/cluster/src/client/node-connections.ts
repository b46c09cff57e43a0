import { isDenial, type Remote, systemErrorCode, type Timer, WalrusError } from '@walrus-log/core'
import type { NodeMachine } from '../machine.js'
import { nameOf } from '../net/addresses.js'
import { clientLinks } from '../net/calls/ask-cluster.js'
import type { KnownNode, NodeCalls } from '../net/calls/node-calls.js'
import type { CallOptions, OpenCalls } from '../net/calls/open-calls.js'
import { ClusterIdentity } from '../net/cluster-identity.js'
import type { Links, LinksOptions } from '../net/links.js'
import { SeedChoice } from '../net/seed-choice.js'
import { OPENING } from '../net/wire/binary-protocol.js'
import type { Address, Hello, LinkRefusal } from '../net/wire/messages.js'
import type { Credentials } from '../security/access.js'

/** How long a call may make no progress. This is longer than a node's own timeout, so no answer can be expected after that. */
const ASK_MS = 12_000
/** How often the nodes are pinged while calls are in flight. `GONE_MS` is the ping timeout, the same as between nodes. */
const PING_MS = 1500
const GONE_MS = 3000
/** After so many refusals between two pings, the nodes are pinged although no call is in flight, to find out whether a disk is full. */
const REFUSALS_MIN = 5
/** How long a node's report of a full disk counts. A disk at its limit is full one moment, and has room the next. */
const DISK_FULL_MS = 10_000

/** Errors after which another node may succeed: nothing was done, or the outcome is unknown. They include failures of a node's own disk. */
const TRANSIENT = /^(ASK_TIMEOUT|NOT_CONNECTED|CLOSED|MAILBOX_FULL|ACTOR_STOPPED|DISK_FULL|E[A-Z]+)$/

export type NodeCall<Result> = (node: Remote<NodeCalls>, via: Via) => Promise<Result>

/** The connection of a call. Each connection has its own `greeting` object. */
export interface Via {
  greeting: Hello
  /** At this end. */
  port: number | undefined
}

export const isTransient = (error: unknown): boolean => TRANSIENT.test(systemErrorCode(error))

/**
 * A client's connections to the nodes of a cluster. It starts from seed addresses, and discovers the rest from any node that replies. While
 * calls are in flight, it disconnects from unresponsive nodes so that their calls are retried elsewhere.
 *
 * `UNAUTHENTICATED` from a required node is fatal. `UNTRUSTED_NODE` is fatal only if the cluster as a whole is untrusted, or if a trusted
 * node confirms that the required node is alive at that address. Otherwise an unrelated server may have taken over the address of a node
 * that is down or has moved.
 */
export class NodeConnections {
  readonly #machine: NodeMachine
  /** The seed addresses. The array is not copied, because a simulation updates it as DNS would. */
  readonly #given: readonly Address[]
  /** Additional addresses, discovered by an earlier thread of this client. */
  readonly #remembered: readonly Address[]
  readonly #links: Links
  readonly #identity: ClusterIdentity
  /** Set until a client with several seeds has chosen its cluster. Meanwhile it dials only one seed at a time. */
  #choice: SeedChoice | undefined
  /** The last greeting during that choice. */
  #greeting: Hello | undefined
  #nodes: readonly KnownNode[] = []
  #discovering: Promise<void> | undefined
  /** Connection attempts in progress that check whether a node still refuses this client. */
  readonly #readmitting = new Map<number, Promise<void>>()
  /** Consecutive failures to connect to a seed. */
  #failures = 0
  #turn = 0
  /** The number of calls in flight. */
  #open = 0
  #refusals = 0
  /** By node. */
  readonly #fullUntilMs = new Map<number, number>()
  #pingTimer: Timer | undefined
  #isClosed = false

  constructor(
    machine: NodeMachine,
    seeds: readonly Address[],
    identity: ClusterIdentity = new ClusterIdentity(),
    onUnreachable?: LinksOptions['onUnreachable'],
    credentials?: Credentials,
  ) {
    this.#machine = machine
    const given = new Set(seeds.map(nameOf))
    this.#given = seeds
    this.#remembered = identity.addresses.filter((address) => !given.has(nameOf(address)))
    this.#identity = identity
    if (identity.id === '' && given.size > 1) this.#choice = new SeedChoice(seeds)
    const check = (hello: Hello, address: Address): LinkRefusal | undefined => {
      if (this.#choice === undefined) return identity.check(hello, address)
      this.#greeting = hello
      return undefined
    }
    this.#links = clientLinks(machine, { check }, onUnreachable, credentials)
  }

  /** Why this client has not settled for the only node that answers. */
  get refusal(): WalrusError | undefined {
    return this.#choice?.refusal
  }

  get #seeds(): readonly Address[] {
    return [...this.#given, ...this.#remembered]
  }

  /** The nodes of the cluster; undefined until a node has answered. */
  get known(): readonly KnownNode[] | undefined {
    return this.#nodes.length > 0 ? this.#nodes : undefined
  }

  /** Nodes that this client cannot reach, or that the last node to reply considers down. */
  get missing(): number[] {
    const missing = this.#nodes.filter(({ id, isAlive }) => !isAlive || !this.#links.isConnected(id))
    return missing.map(({ id }) => id).sort((one, other) => one - other)
  }

  /** Describes any other clusters that reply at the addresses of unreachable nodes. Undefined if there are none. */
  get mismatch(): string | undefined {
    const absent = this.#nodes.filter(({ id }) => !this.isConnected(id))
    return this.#identity.mismatchAt(absent.length === this.#nodes.length ? [...absent, ...this.#seeds] : absent)
  }

  /** The nodes that have recently reported a full disk. */
  get full(): number[] {
    const nowMs = this.#machine.nowMs()
    return this.#nodes.map(({ id }) => id).filter((id) => nowMs < (this.#fullUntilMs.get(id) ?? nowMs))
  }

  isConnected(node: number, isLoad = false): boolean {
    return this.#links.isConnected(node, isLoad)
  }

  /** Describes a node that this client refuses for its release. Undefined if there is none. */
  get outdated(): string | undefined {
    return this.#nodes.map(({ id }) => this.#links.mismatchOf(id)).find((reason) => reason !== undefined)
  }

  /** Calls the node at once, or rejects with `NOT_CONNECTED`. Set `isLoad` if the call or its reply carries records. */
  async ask<Result>(node: number, call: NodeCall<Result>, isLoad = false, onProgress?: () => void): Promise<Result> {
    this.#schedulePing()
    if (!this.isConnected(node, isLoad)) throw notConnectedError(`there is no connection to node ${node}`)
    this.#open++
    try {
      const via = { greeting: this.#links.greetingOf(node, isLoad), port: this.#links.portOf(node, isLoad) }
      return await call(this.#links.to(node, ASK_MS, isLoad, onProgress), via)
    } catch (error) {
      if (isTransient(error)) this.#refusals++
      throw error
    } finally {
      this.#open--
    }
  }

  /** Returns the connection for a partition's records: to the node's data thread once connected, and to its client port until then. */
  forRecords(node: number, partition: string): OpenCalls | undefined {
    this.#schedulePing()
    return this.#links.forRecords(node, partition)
  }

  /** Makes one call on a connection that `forRecords` has just returned. */
  async append<Name extends 'appendAll' | 'appendMany'>(
    connection: OpenCalls,
    name: Name,
    args: Parameters<NodeCalls[Name]>,
    onProgress: CallOptions['onProgress'],
    onParts?: CallOptions['onParts'],
  ): Promise<ReturnType<NodeCalls[Name]>> {
    this.#open++
    try {
      const options = { timeoutMs: ASK_MS, isLoad: true, onProgress, onParts }
      return (await connection.ask(name, args as never, options)) as ReturnType<NodeCalls[Name]>
    } catch (error) {
      if (isTransient(error)) this.#refusals++
      throw error
    } finally {
      this.#open--
    }
  }

  /** Calls the next connected node, round-robin. */
  async askAny<Result>(call: NodeCall<Result>, onProgress?: () => void): Promise<Result> {
    const connected = this.#nodes.filter(({ id }) => this.isConnected(id))
    if (connected.length > 0) return this.ask(connected[this.#turn++ % connected.length].id, call, false, onProgress)
    this.#schedulePing()
    await this.#discover()
    throw notConnectedError('no node is connected yet')
  }

  /** Asks the next seed address for the list of nodes. */
  #discover(): Promise<void> {
    if (this.#discovering !== undefined) return this.#discovering
    const seed = this.#seeds[this.#turn++ % this.#seeds.length]
    this.#discovering = this.#links
      .at(seed, { opening: OPENING })
      .nodes()
      .then(
        (nodes) => {
          this.#failures = 0
          if (this.#accepts(seed, nodes)) this.#learn(nodes)
        },
        (error) => {
          this.#failures++
          this.#choice?.failed(seed, systemErrorCode(error) === 'UNTRUSTED_NODE')
          if (systemErrorCode(error) === 'UNAUTHENTICATED') throw error
          throw this.#denialOfAll() ?? (isDenial(error) ? notConnectedError(error.message) : error)
        },
      )
      .finally(() => {
        this.#discovering = undefined
      })
    return this.#discovering
  }

  /** Binds the client to the cluster of the seed that has listed these nodes, unless it must go on looking. */
  #accepts(seed: Address, nodes: readonly KnownNode[]): boolean {
    if (this.#choice === undefined) return true
    const greeting = this.#greeting!
    if (!nodes[0]?.isLast && !this.#choice.accepts(seed, greeting.cluster, nodes.length)) return false
    this.#choice = undefined
    return this.#identity.check(greeting, seed) === undefined
  }

  /** Returns a denial if most known nodes refuse this client. If no node is known, returns any seed's denial once all seeds have been tried. */
  #denialOfAll(): WalrusError | undefined {
    const denialsAt = (addresses: readonly Address[]) => addresses.flatMap((at) => this.#links.denialAt(at) ?? [])
    if (this.#nodes.length === 0) return this.#failures < this.#seeds.length ? undefined : denialsAt(this.#seeds)[0]
    const denials = denialsAt(this.#nodes)
    return 2 * denials.length > this.#nodes.length ? denials[0] : undefined
  }

  /** Whether the node denied the last connection attempt. */
  isRefusedBy(node: number): boolean {
    if (this.isConnected(node)) return false
    const address = this.#nodes.find(({ id }) => id === node)
    return address !== undefined && this.#links.denialAt(address) !== undefined
  }

  /** Dials a node that has refused this client, and rejects if it still does. */
  requireAdmitted(node: number): Promise<void> {
    let dial = this.#readmitting.get(node)
    if (dial !== undefined) return dial
    const known = this.#nodes.find(({ id }) => id === node)!
    dial = this.#links
      .at(known, { opening: OPENING, timeoutMs: GONE_MS })
      .nodes()
      .then(
        () => {},
        async (error) => {
          if (isDenial(error) && (error.code !== 'UNTRUSTED_NODE' || (await this.#isAlive(known)))) throw error
        },
      )
      .finally(() => this.#readmitting.delete(node))
    this.#readmitting.set(node, dial)
    return dial
  }

  /** Whether a trusted node reports this node as alive at the same address. */
  async #isAlive({ id, host, port }: KnownNode): Promise<boolean> {
    const nodes = await this.askAny((any) => any.nodes())
    this.#learn(nodes)
    return nodes.some((node) => node.id === id && node.isAlive && node.host === host && node.port === port)
  }

  #learn(nodes: readonly KnownNode[]): void {
    // Ignore an empty list, which a node returns if it has only just started.
    if (nodes.length === 0) return
    for (const { id, isDiskFull } of nodes)
      if (isDiskFull) this.#fullUntilMs.set(id, this.#machine.nowMs() + DISK_FULL_MS)
    this.#nodes = nodes
    this.#identity.addresses = nodes
    this.#links.setAddresses(new Map(nodes.map(({ id, host, port }) => [id, { host, port }])))
  }

  /** Refreshes the list of nodes if any of the given nodes is unknown. */
  async ensureKnown(nodes: readonly number[]): Promise<void> {
    if (!nodes.every((node) => this.#nodes.some(({ id }) => id === node)))
      this.#learn(await this.askAny((any) => any.nodes()))
  }

  #schedulePing(): void {
    if (this.#isClosed) return
    this.#pingTimer ??= this.#machine.after(PING_MS, () => {
      this.#pingTimer = undefined
      if (this.#open > 0) this.#schedulePing()
      if (this.#open > 0 || this.missing.length > 0 || this.#refusals >= REFUSALS_MIN) this.#pingAll()
      this.#refusals = 0
    })
  }

  #pingAll(): void {
    for (const { id } of this.#nodes) {
      this.#links
        .to(id, GONE_MS)
        .nodes()
        .then(
          (nodes) => this.#learn(nodes),
          () => this.#links.renew(id),
        )
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#pingTimer?.cancel()
    await this.#links.close()
  }
}

export const notConnectedError = (reason: string): WalrusError => new WalrusError('NOT_CONNECTED', `${reason}; retry`)
