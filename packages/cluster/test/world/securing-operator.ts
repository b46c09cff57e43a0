import { systemErrorCode } from '@walrus-log/core'
import { pause } from '#cluster/machine.js'
import type { ClusterStatus } from '#cluster/net/calls/node-calls.js'
import type { FilledNodeOptions } from '#cluster/node/options.js'
import type { Rights } from '#cluster/security/access.js'
import { caKeyOf, keyIdOf } from '#cluster/security/secret.js'
import { isClusterHealthy } from './checks.js'
import { oneOf } from './events.js'
import type { Program } from './program.js'
import { newToken } from './tokens.js'
import { SECRET_FILE, type World, type WorldNode } from './world.js'

const POLL_MS = 250
/** Error codes that an outage can cause. */
const TRANSIENT = ['NOT_CONNECTED', 'ASK_TIMEOUT', 'NO_QUORUM', 'UNKNOWN_OUTCOME', 'CLOSED']

/** An operator who follows the manual, and retries commands that fail because of an outage. Any other error fails the story. */
export class SecuringOperator {
  /** All secrets and tokens created so far. */
  readonly confidential: string[] = []
  readonly #world: World
  readonly #program: Program
  /** Whether to wait for all replicas to catch up before restarting a node. */
  readonly #isCareful: boolean

  constructor(world: World, isCareful: boolean) {
    this.#world = world
    this.#program = world.program()
    this.#isCareful = isCareful
  }

  pause(msMax: number): Promise<void> {
    return pause(this.#program.machine, this.#world.random() * msMax)
  }

  async until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const world = this.#world
    world.say(`OPERATOR: waits until ${what}`)
    while (!(await condition())) {
      // Restart the nodes whose join address does not answer, so that they join through another member, as their logs advise.
      for (const node of world.nodes.filter(({ isMisled }) => isMisled && world.serving.length > 0)) {
        world.kill(node, false)
        world.start(node)
      }
      await pause(this.#program.machine, POLL_MS)
    }
  }

  /** Runs a command on a random node. `codes` lists additional errors to retry. */
  async command<Result>(
    what: string,
    call: (cluster: ReturnType<World['at']>) => Promise<Result>,
    ...codes: string[]
  ): Promise<Result> {
    const world = this.#world
    for (; ; await pause(this.#program.machine, POLL_MS)) {
      const node = oneOf(world.random, world.serving)
      if (node === undefined) continue
      try {
        const result = await call(world.at(node, this.#program))
        world.say(`${what === 'status' ? ' ' : 'OPERATOR:'} node ${node.id} has answered ${what}`)
        return result
      } catch (error) {
        world.say(`OPERATOR: ${what} fails at node ${node.id}: ${(error as Error).message}`)
        if (![...TRANSIENT, ...codes].includes(systemErrorCode(error))) throw error
      }
    }
  }

  /** Waits until the status of every node satisfies the predicate, including nodes that are still joining. */
  untilAll(what: string, condition: (node: ClusterStatus['nodes'][number]) => boolean): Promise<void> {
    return this.until(what, async () => {
      const { nodes } = await this.command('status', (cluster) => cluster.status())
      return nodes.length === this.#world.nodes.length && nodes.every(condition)
    })
  }

  makeSecret(): string {
    this.confidential.push(this.#world.makeSecret())
    return this.confidential.at(-1)!
  }

  async createToken(secret: string, name: string, rights: Partial<Rights>, isAgain = false): Promise<string> {
    const { token, request } = newToken(this.#world, secret, name, rights, isAgain)
    this.confidential.push(token)
    await this.command(`token create ${name}`, (cluster) => cluster.createToken(name, request))
    return token
  }

  /** Writes the secret file on one host at a time. Nodes that join later get the new file. */
  async writeSecrets(secrets: readonly string[]): Promise<void> {
    const world = this.#world
    world.files.set(SECRET_FILE, `${secrets.join('\n')}\n`)
    for (const node of this.#shuffledNodes()) {
      world.say(`OPERATOR: writes ${secrets.length} secrets for node ${node.id}`)
      node.files.set(SECRET_FILE, world.files.get(SECRET_FILE)!)
      await this.pause(1000)
    }
  }

  untilLoaded(secrets: readonly string[]): Promise<void> {
    const keyIds = String(secrets.map((secret) => keyIdOf(caKeyOf(secret))))
    return this.untilAll('all nodes have read the file', ({ security }) => String(security?.keyIds) === keyIds)
  }

  /** Restarts one node at a time. Nodes that join later get these flags. */
  async restartAll(flags: Partial<FilledNodeOptions>): Promise<void> {
    Object.assign(this.#world.flags, flags)
    for (const node of this.#shuffledNodes()) await this.restart(node, flags)
  }

  /** Restarts the node. Resolves when it is serving again, or when `hasEnded` returns true. */
  async restart(node: WorldNode, flags: Partial<FilledNodeOptions>, hasEnded = (): boolean => false): Promise<void> {
    const world = this.#world
    if (this.#isCareful && node.node !== undefined)
      await this.until('the cluster is healthy', () => isClusterHealthy(world))
    const { program } = node
    world.say(`OPERATOR: restarts node ${node.id} with ${JSON.stringify(flags)}`)
    Object.assign(node.flags, flags)
    program?.machine.soon(() => {
      const { isWanted } = node
      void world.stop(node)
      node.isWanted = isWanted
    })
    const isBack = (): boolean => node.program !== program && node.node !== undefined
    await this.until(`node ${node.id} is back`, () => isBack() || hasEnded())
  }

  #shuffledNodes(): WorldNode[] {
    const { nodes, random } = this.#world
    const drawn = nodes.map((node) => ({ node, turn: random() }))
    return drawn.sort((one, other) => one.turn - other.turn).map(({ node }) => node)
  }
}
