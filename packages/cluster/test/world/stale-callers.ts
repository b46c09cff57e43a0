import { pause } from '#cluster/machine.js'
import { encodeMessage, MessageReader, OPENING } from '#cluster/net/wire/binary-protocol.js'
import type { NodeMessage, RefusalMessage, Route } from '#cluster/net/wire/messages.js'
import { parseToken, secretTokenOf } from '#cluster/security/token.js'
import { Client } from './clients.js'
import type { Program } from './program.js'
import { CLIENT_HELLO, RawConnection } from './raw-connection.js'
import { RAFT_PORT } from './sockets.js'
import { CLIENT_PORT, type World, type WorldNode } from './world.js'

const ROUND_MS = 1000
/** A connection with this many unanswered calls is replaced. */
const UNANSWERED_MAX = 5

interface Line {
  connection: RawConnection
  /** The unanswered calls, by id. The value is true if the node had already withdrawn access when the call was sent. */
  open: Map<number, boolean>
}

/**
 * Callers that keep reading a partition through every port of every node, using access that an operator is about to withdraw. They ignore
 * refusals. A node has *applied* the withdrawal once it has refused a caller or confirmed the withdrawal to the operator. From then on,
 * that node must not answer a new call on any connection, even after a restart.
 */
export class StaleCallers {
  readonly #world: World
  readonly #program: Program
  readonly #what: string
  readonly #access: { token?: string; secret?: string }
  readonly #partition: string
  /** The connections, by host and port. */
  readonly #lines = new Map<string, Line>()
  readonly #textClients = new Map<WorldNode, Client>()
  readonly #routes = new Map<WorldNode, Route>()
  readonly #applied = new Set<number>()
  #calls = 0
  #isWithdrawn = false

  /** Without a token or a secret, the callers do not use TLS. */
  constructor(world: World, what: string, access: { token?: string; secret?: string }, partition: string) {
    this.#world = world
    this.#program = world.program()
    this.#what = what
    this.#access = access
    this.#partition = partition
    this.#run().catch((error: Error) => world.fail(error))
  }

  /** Call this before the operator first tries to withdraw access. */
  withdraw(): void {
    this.#isWithdrawn = true
  }

  confirmed(node: number): void {
    this.#applied.add(node)
  }

  get isAppliedEverywhere(): boolean {
    return this.#world.nodes.every(({ id }) => this.#applied.has(id))
  }

  stop(): void {
    for (const client of this.#textClients.values()) client.hangUp()
    this.#program.isOver = true
    this.#world.net.end(this.#program, true)
  }

  async #run(): Promise<void> {
    const { nodes, random } = this.#world
    for (;;) {
      for (const node of nodes) {
        const route = this.#routes.get(node)
        this.#call(node, CLIENT_PORT)
        void this.#askInText(node)
        if (route !== undefined) this.#call(node, route.port, route.key)
        if (this.#access.token === undefined) this.#call(node, RAFT_PORT)
      }
      // Call more often while a node is starting, because it may still have an outdated view of who has access.
      const isStarting = nodes.some(({ program, node }) => program !== undefined && node === undefined)
      await pause(this.#program.machine, (0.5 + random()) * (isStarting ? ROUND_MS / 5 : ROUND_MS))
    }
  }

  async #askInText(node: WorldNode): Promise<void> {
    const client = this.#textClients.get(node) ?? new Client(this.#world, node, this.#access)
    this.#textClients.set(node, client)
    const isApplied = this.#applied.has(node.id)
    const answer = await client.ask('METRICS')
    if (isApplied && answer?.startsWith('ERR ') === false) this.#servedTooLate(node, 'in the text protocol')
  }

  #call(node: WorldNode, port: number, key?: string): void {
    const name = `${node.host}:${port}`
    let line = this.#lines.get(name)
    if (line?.connection.failure === 'untrusted') this.#refused(node, 'an unknown CA')
    if (line === undefined || line.connection.isClosed || line.open.size >= UNANSWERED_MAX) {
      line?.connection.close()
      line = this.#dial(node, port, key)
      this.#lines.set(name, line)
    }
    line.open.set(++this.#calls, this.#applied.has(node.id))
    line.connection.write(
      encodeMessage({ to: 'answerer', call: ['call', this.#calls, 'read', [this.#partition, 0, 1]] }),
    )
  }

  #dial(node: WorldNode, port: number, key: string | undefined): Line {
    const { secret, token = secret && secretTokenOf(secret) } = this.#access
    const isLink = port === RAFT_PORT
    const asClient = token === undefined ? undefined : { caKey: parseToken(token)!.caKey }
    const tls = isLink && secret !== undefined ? { secret } : asClient
    const open: Line['open'] = new Map()
    const reader = new MessageReader(false)
    const receive = (message: NodeMessage | RefusalMessage): void => {
      if ('refused' in message) {
        if (message.code === 'UNAUTHENTICATED') this.#refused(node, message.refused)
      } else if (message.to === 'route' && message.route !== null) this.#routes.set(node, message.route)
      else if (message.to === 'asker') {
        const [kind, id] = message.answer
        if (kind === 'answer' && open.get(id)) this.#servedTooLate(node, `at port ${port}`)
        if (kind === 'answer' && key !== undefined) this.#world.count('stale callers at thread ports')
        open.delete(id)
      }
    }
    const connection = new RawConnection(this.#program, { host: node.host, port, tls }, (chunk) => {
      for (const message of reader.add(chunk)) receive(message as NodeMessage | RefusalMessage)
    })
    const hello = encodeMessage({ ...CLIENT_HELLO, ...(isLink ? {} : { token, key, wantsRoutes: true }) })
    connection.write(isLink ? hello : Buffer.concat([OPENING, hello]))
    return { connection, open }
  }

  #servedTooLate({ id }: WorldNode, where: string): void {
    this.#world.fail(new Error(`node ${id} serves ${this.#what} ${where}, after it has withdrawn that access`))
  }

  #refused({ id }: WorldNode, reason: string): void {
    if (!this.#isWithdrawn) this.#world.fail(new Error(`node ${id} refuses ${this.#what} too early: ${reason}`))
    if (!this.#applied.has(id)) this.#world.say(`node ${id} refuses ${this.#what}: ${reason}`)
    this.#applied.add(id)
  }
}
