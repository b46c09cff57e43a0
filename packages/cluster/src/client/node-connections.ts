import { isDenial, type Remote, systemErrorCode, type Timer, WalrusError } from '@walrus-log/core'
import type { NodeMachine } from '../machine.js'
import { nameOf } from '../net/addresses.js'
import { askingLinks } from '../net/calls/ask-cluster.js'
import type { KnownNode, NodeCalls } from '../net/calls/node-calls.js'
import type { CallOptions, OpenCalls } from '../net/calls/open-calls.js'
import { ClusterIdentity } from '../net/cluster-identity.js'
import type { Links, LinksOptions } from '../net/links.js'
import { OPENING } from '../net/wire/binary-protocol.js'
import type { Address } from '../net/wire/messages.js'
import type { Credentials } from '../security/access.js'

/** A call that makes no progress for longer than a node's own wait will get no answer. */
const ASK_MS = 12_000
/** While calls are open, so often the nodes are asked whether they are there; and so long they have to answer, as they have for each other. */
const LOOK_MS = 1500
const GONE_MS = 3000

/**
 * Errors that mean that nothing was done, or that the outcome is unknown, and that another
 * node may succeed. That is so too where a node's own disk has failed.
 */
const PASSING = /^(ASK_TIMEOUT|NOT_CONNECTED|CLOSED|MAILBOX_FULL|ACTOR_STOPPED|DISK_FULL|E[A-Z]+)$/

export const isPassing = (error: unknown): boolean => PASSING.test(systemErrorCode(error))

/**
 * A client's connections to the nodes of a cluster. It starts with some addresses, and learns the others from any node that
 * answers. While a call waits, it disconnects from nodes that have fallen silent, so that their calls go to others.
 *
 * `UNAUTHENTICATED` from a node that is needed is final. `UNTRUSTED_NODE` is final only if the cluster as a whole is not trusted, or if a
 * trusted node says that the needed one is alive at that address: a stranger may have taken the address of a node that is down or has moved.
 */
export class NodeConnections {
  readonly #machine: NodeMachine
  /** Not copied, because a simulation keeps them up to date as DNS would. */
  readonly #given: readonly Address[]
  /** Further addresses that an earlier thread of this client knew. */
  readonly #remembered: readonly Address[]
  readonly #links: Links
  readonly #identity: ClusterIdentity
  #nodes: readonly KnownNode[] = []
  #discovering: Promise<void> | undefined
  /** Dials that check whether a node still refuses this client. */
  readonly #readmitting = new Map<number, Promise<void>>()
  /** Of the dials of seeds, in a row. */
  #failures = 0
  #turn = 0
  /** Calls without an answer. */
  #open = 0
  #look: Timer | undefined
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
    this.#links = askingLinks(machine, identity, onUnreachable, credentials)
  }

  get #seeds(): readonly Address[] {
    return [...this.#given, ...this.#remembered]
  }

  /** Undefined until a node has answered. */
  get known(): readonly KnownNode[] | undefined {
    return this.#nodes.length > 0 ? this.#nodes : undefined
  }

  /** Nodes that this client cannot reach, or that the node which answered last does not hear. */
  get missing(): number[] {
    const missing = this.#nodes.filter(({ id, isAlive }) => !isAlive || !this.#links.isConnected(id))
    return missing.map(({ id }) => id).sort((one, other) => one - other)
  }

  /** Names the other clusters that answer where this client looks for nodes that it lacks. Undefined if there are none. */
  get mismatch(): string | undefined {
    const absent = this.#nodes.filter(({ id }) => !this.isConnected(id))
    return this.#identity.mismatchAt(absent.length === this.#nodes.length ? [...absent, ...this.#seeds] : absent)
  }

  isConnected(node: number, isLoad = false): boolean {
    return this.#links.isConnected(node, isLoad)
  }

  /** Makes one call of that node. It leaves at once, or rejects with `NOT_CONNECTED`. `isLoad`: it carries records. */
  async ask<Result>(
    node: number,
    call: (node: Remote<NodeCalls>) => Promise<Result>,
    isLoad = false,
    onProgress?: () => void,
  ): Promise<Result> {
    this.#lookLater()
    if (!this.isConnected(node, isLoad)) throw notConnected(`there is no connection to node ${node}`)
    this.#open++
    try {
      return await call(this.#links.to(node, ASK_MS, isLoad, onProgress))
    } finally {
      this.#open--
    }
  }

  /** The connection for a partition's records: to its data thread if that has greeted, else to the node's client port. */
  forRecords(node: number, partition: string): OpenCalls | undefined {
    this.#lookLater()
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
    } finally {
      this.#open--
    }
  }

  /** Makes one call of the next node in turn that is connected. */
  async askAny<Result>(call: (node: Remote<NodeCalls>) => Promise<Result>, onProgress?: () => void): Promise<Result> {
    const connected = this.#nodes.filter(({ id }) => this.isConnected(id))
    if (connected.length > 0) return this.ask(connected[this.#turn++ % connected.length].id, call, false, onProgress)
    this.#lookLater()
    await this.#discover()
    throw notConnected('no node is connected yet')
  }

  /** Asks the next of the addresses that the client was given, or that an earlier thread of it knew. */
  #discover(): Promise<void> {
    this.#discovering ??= this.#links
      .at(this.#seeds[this.#turn++ % this.#seeds.length], { opening: OPENING })
      .nodes()
      .then(
        (nodes) => {
          this.#failures = 0
          this.#learn(nodes)
        },
        (error) => {
          this.#failures++
          if (systemErrorCode(error) === 'UNAUTHENTICATED') throw error
          throw this.#denialOfAll() ?? (isDenial(error) ? notConnected(error.message) : error)
        },
      )
      .finally(() => {
        this.#discovering = undefined
      })
    return this.#discovering
  }

  /** The denial of most known nodes. Before any is known, that of any seed, once each has been tried. */
  #denialOfAll(): WalrusError | undefined {
    const denialsAt = (addresses: readonly Address[]) => addresses.flatMap((at) => this.#links.denialAt(at) ?? [])
    if (this.#nodes.length === 0) return this.#failures < this.#seeds.length ? undefined : denialsAt(this.#seeds)[0]
    const denials = denialsAt(this.#nodes)
    return 2 * denials.length > this.#nodes.length ? denials[0] : undefined
  }

  /** Whether the last dial of that node ended in a denial. */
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

  /** Whether a trusted node hears that node now, and knows it by the same address. */
  async #isAlive({ id, host, port }: KnownNode): Promise<boolean> {
    const nodes = await this.askAny((any) => any.nodes())
    this.#learn(nodes)
    return nodes.some((node) => node.id === id && node.isAlive && node.host === host && node.port === port)
  }

  #learn(nodes: readonly KnownNode[]): void {
    // One that has just started knows nothing yet.
    if (nodes.length === 0) return
    this.#nodes = nodes
    this.#identity.addresses = nodes
    this.#links.setAddresses(new Map(nodes.map(({ id, host, port }) => [id, { host, port }])))
  }

  /** Makes sure that these nodes are known, as far as any other one knows them. */
  async meet(nodes: readonly number[]): Promise<void> {
    if (!nodes.every((node) => this.#nodes.some(({ id }) => id === node)))
      this.#learn(await this.askAny((any) => any.nodes()))
  }

  #lookLater(): void {
    if (this.#isClosed) return
    this.#look ??= this.#machine.after(LOOK_MS, () => {
      this.#look = undefined
      if (this.#open > 0) this.#lookLater()
      if (this.#open > 0 || this.missing.length > 0) this.#lookAtAll()
    })
  }

  #lookAtAll(): void {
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
    this.#look?.cancel()
    await this.#links.close()
  }
}

export const notConnected = (reason: string): WalrusError => new WalrusError('NOT_CONNECTED', `${reason}; retry`)
