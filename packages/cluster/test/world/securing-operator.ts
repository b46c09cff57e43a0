import { systemErrorCode } from '@walrus-log/core'
import { pause } from '#cluster/machine.js'
import type { ClusterStatus } from '#cluster/net/calls/node-calls.js'
import type { FilledNodeOptions } from '#cluster/node/options.js'
import type { Rights } from '#cluster/security/access.js'
import { caKeyOf, keyIdOf } from '#cluster/security/secret.js'
import { isWell } from './checks.js'
import { oneOf } from './events.js'
import type { Program } from './program.js'
import { newToken } from './tokens.js'
import { SECRET_FILE, type World, type WorldNode } from './world.js'

const LOOK_MS = 250
/** What an outage explains. */
const PASSING = ['NOT_CONNECTED', 'ASK_TIMEOUT', 'NO_QUORUM', 'UNKNOWN_OUTCOME', 'CLOSED']

/** Does what the manual says, and repeats a command that an outage has made fail. Any other failure is a fault. */
export class SecuringOperator {
  /** Every secret and token that it has made. */
  readonly confidential: string[] = []
  readonly #world: World
  readonly #program: Program
  /** Whether it waits until all replicas have caught up before it restarts a node. */
  readonly #isCareful: boolean

  constructor(world: World, isCareful: boolean) {
    this.#world = world
    this.#program = world.program()
    this.#isCareful = isCareful
  }

  pause(msMax: number): Promise<void> {
    return pause(this.#program.machine, this.#world.random() * msMax)
  }

  async until(what: string, isSo: () => boolean | Promise<boolean>): Promise<void> {
    const world = this.#world
    world.say(`OPERATOR: waits until ${what}`)
    while (!(await isSo())) {
      // Its log says to name another member.
      for (const node of world.nodes.filter(({ isMisled }) => isMisled && world.serving.length > 0)) {
        world.kill(node, false)
        world.start(node)
      }
      await pause(this.#program.machine, LOOK_MS)
    }
  }

  /** At any node. `codes`: further errors after which it tries again. */
  async command<Result>(
    what: string,
    call: (cluster: ReturnType<World['at']>) => Promise<Result>,
    ...codes: string[]
  ): Promise<Result> {
    const world = this.#world
    for (; ; await pause(this.#program.machine, LOOK_MS)) {
      const node = oneOf(world.random, world.serving)
      if (node === undefined) continue
      try {
        const result = await call(world.at(node, this.#program))
        world.say(`${what === 'status' ? ' ' : 'OPERATOR:'} node ${node.id} has answered ${what}`)
        return result
      } catch (error) {
        world.say(`OPERATOR: ${what} fails at node ${node.id}: ${(error as Error).message}`)
        if (![...PASSING, ...codes].includes(systemErrorCode(error))) throw error
      }
    }
  }

  /** Until `status` says that of all nodes, also of those that are still joining. */
  untilAll(what: string, isSo: (node: ClusterStatus['nodes'][number]) => boolean): Promise<void> {
    return this.until(what, async () => {
      const { nodes } = await this.command('status', (cluster) => cluster.status())
      return nodes.length === this.#world.nodes.length && nodes.every(isSo)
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

  /** Host by host. Nodes that join later get the new file. */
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

  /** Node by node. Nodes that join later get these flags. */
  async restartAll(flags: Partial<FilledNodeOptions>): Promise<void> {
    Object.assign(this.#world.flags, flags)
    for (const node of this.#shuffledNodes()) await this.restart(node, flags)
  }

  /** Resolves when the node serves again, or `hasEnded`. */
  async restart(node: WorldNode, flags: Partial<FilledNodeOptions>, hasEnded = (): boolean => false): Promise<void> {
    const world = this.#world
    if (this.#isCareful && node.node !== undefined) await this.until('all is well', () => isWell(world))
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
