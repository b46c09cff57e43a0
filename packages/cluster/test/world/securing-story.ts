import { readWholeFile, systemErrorCode } from '@walrus-log/core'
import { encodeMessage } from '#cluster/net/wire/binary-protocol.js'
import type { RefusalMessage } from '#cluster/net/wire/messages.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'
import { below } from '../../../core/test/support/random.js'
import type { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { Programs } from '../programs/programs.js'
import { Client, type Traffic } from './clients.js'
import { EVENTS, oneOf, type Scene, type WorldEvent } from './events.js'
import { CLIENT_HELLO, RawConnection } from './raw-connection.js'
import { SecuringOperator } from './securing-operator.js'
import { RAFT_PORT } from './sockets.js'
import { StaleCallers } from './stale-callers.js'
import { SECRET_FILE, type World } from './world.js'
import { type Load, WorldStory } from './world-story.js'

const TOKEN_FILE = '/etc/walrus/token'
const TEXT_RIGHTS = { produce: ['*'], consume: ['trips', 'ord*'], group: ['__get'] }
const PROGRAM_RIGHTS = { admin: ['jobs'], group: ['work*'] }
const DENIAL = /^ERR (UNAUTHENTICATED|FORBIDDEN|UNTRUSTED_NODE)/
/** The longest allowed gap between acknowledgements in a story without faults. A failover would exceed it. */
const GAP_MS_MAX = 1500
const PUT_EVERY_MS = 250
/** One seed in this many runs without faults. */
const FAULTLESS_EVERY = 4

/** Faults that these stories omit. Without them, no node has a valid reason to be excluded from the cluster. */
const LEFT_OUT = /removed|drained|address|--join|flipped bit|loses (a topic|its votes|its disk)|cannot be$/
const SECURING_EVENTS: WorldEvent[] = [
  ...EVENTS.filter(([name]) => !LEFT_OUT.test(name)),
  ['has a slow link to another', 1, slowLink],
]

function slowLink({ world: { net, random }, node, other }: Scene): () => void {
  const link = `${other.host}>${node.host}`
  net.slow.set(link, 1 + random() * 20)
  return () => void net.slow.delete(link)
}

/** A `WorldStory` in which an operator secures the cluster, revokes tokens and changes the secret. */
export class SecuringStory {
  readonly world: World
  readonly counts: Map<string, number>
  readonly #story: WorldStory
  readonly #isFaultless: boolean
  #securing: Securing | undefined

  constructor(seed: number, trace?: (line: string) => void) {
    this.#story = new WorldStory(seed, (line) => {
      this.#securing?.requireHidden(line, 'an event or an error')
      trace?.(line)
    })
    this.world = this.#story.world
    this.counts = this.#story.counts
    this.#isFaultless = seed % FAULTLESS_EVERY === 0
    this.#story.events = this.#isFaultless ? [] : SECURING_EVENTS
    this.#story.sizes = this.#isFaultless ? [3] : [1, 2, 3, 3, 3, 3, 3, 4]
    if (!this.#isFaultless) return
    Object.assign(this.world.ways, { syncMsMax: 10, journalSyncMsMax: 10, leaseEntriesMax: 1000 })
    this.world.net.delayMsMax = 5
  }

  run(): Promise<void> {
    return this.#story.run((world, traffic) => {
      this.#securing = new Securing(world, traffic, this.#isFaultless)
      return this.#securing
    })
  }
}

/**
 * The operator's steps, and the affected clients. In addition to the checks of `WorldStory`, `Programs` and `StaleCallers`:
 *
 * - A text client is denied only if its credentials are being withdrawn, and a native client is never denied.
 * - Without faults, records are acknowledged continuously.
 * - No message from a plain peer can exclude a node, and a secured node does not start without its secret.
 * - No secret or token is sent without TLS, or appears in an event, in an error or on a node's disk.
 */
class Securing implements Load {
  isBusy = true
  readonly #world: World
  readonly #operator: SecuringOperator
  readonly #isFaultless: boolean
  readonly #programs: Programs | undefined
  readonly #clients: Client[]
  /** The tokens that nodes are allowed to deny. Undefined stands for a plain connection. */
  readonly #withdrawn = new Set<string | undefined>()
  readonly #stale = new Set<StaleCallers>()
  #secret: string
  #textToken: string | undefined

  constructor(world: World, traffic: readonly Traffic[], isFaultless: boolean) {
    this.#world = world
    this.#isFaultless = isFaultless
    this.#operator = new SecuringOperator(world, isFaultless)
    this.#secret = this.#operator.makeSecret()
    this.#programs = world.random() < 0.5 ? new Programs(world, {}) : undefined
    this.#clients = traffic.flatMap(({ clients }) => clients)
    for (const each of traffic) each.onAnswer = (answer, client) => this.#checkAnswer(answer, client)
    if (isFaultless) this.#requireNoGap().catch((error: Error) => world.fail(error))
    for (const client of this.#clients) client.credentials = {}
    world.net.onPlain = (bytes) => this.requireHidden(bytes, 'a plain connection')
    this.#operate().catch((error: Error) => world.fail(error))
  }

  async #operate(): Promise<void> {
    const { random } = this.#world
    await this.#operator.writeSecrets([this.#secret])
    await this.#giveSecret()
    await this.#moveClients()
    const undoes = random() < 0.3
    await this.#secure(undoes)
    if (undoes) await this.#undoAndSecure()
    const steps: (() => Promise<void>)[] = []
    if (random() < 0.7) steps.push(() => this.#revoke())
    if (random() < 0.6) steps.push(() => this.#changeSecret())
    if (random() < 0.4) steps.push(() => this.#forgetSecret())
    while (steps.length > 0) await steps.splice(below(random, steps.length), 1)[0]()
    this.isBusy = false
  }

  async #giveSecret(): Promise<void> {
    await this.#operator.restartAll({ secretFile: SECRET_FILE, allowPlain: true })
    this.#world.credentials = { secret: this.#secret }
    this.#retireByPlainPeer()
  }

  async #moveClients(): Promise<void> {
    const operator = this.#operator
    this.#useTextToken(await operator.createToken(this.#secret, 'text', TEXT_RIGHTS), 0.5)
    this.#world.files.set(TOKEN_FILE, await operator.createToken(this.#secret, 'programs', PROGRAM_RIGHTS))
    await this.#programs?.redeploy({ tokenFile: TOKEN_FILE })
  }

  /** Reconnects a fraction (`share`) of the text clients with the token. The others keep their old credentials until they are denied. */
  #useTextToken(token: string | undefined, share: number): void {
    this.#textToken = token
    for (const client of this.#clients) {
      if (client.credentials?.token === token || (!this.#isFaultless && this.#world.random() >= share)) continue
      client.credentials = { token }
      client.hangUp()
    }
  }

  async #staleCallers(what: string, access: { token?: string; secret?: string }): Promise<StaleCallers> {
    const callers = new StaleCallers(this.#world, what, access, 'trips/0')
    this.#stale.add(callers)
    await this.#operator.pause(3000)
    callers.withdraw()
    return callers
  }

  async #secure(isUndone: boolean): Promise<void> {
    const world = this.#world
    const operator = this.#operator
    const plain = await this.#staleCallers('a plain caller', {})
    this.#withdrawn.add(undefined)
    const members = [...world.serving]
    // The command is refused until every member is known to have the secret.
    const { unconfirmed } = await operator.command('secure', (cluster) => cluster.secure(true), 'INVALID_ARGUMENT')
    for (const { id } of members) if (!unconfirmed.includes(id)) plain.confirmed(id)
    world.count('(secured)')
    await operator.pause(2000)
    this.#useTextToken(this.#textToken, 1)
    if (!isUndone) {
      for (const { flags } of [world, ...world.nodes]) flags.allowPlain = world.random() < 0.7
      return
    }
    // Wait for all nodes. Otherwise a retry that is still queued at a frozen node could run after the next command.
    await operator.untilAll('all nodes are secured', ({ security }) => security?.isSecured === true)
    plain.stop()
    this.#stale.delete(plain)
  }

  /** Runs `secure --undo`, sometimes restarts a node without a secret, and then secures the cluster again. */
  async #undoAndSecure(): Promise<void> {
    const world = this.#world
    const operator = this.#operator
    await operator.until('all nodes confirm the undo', async () => {
      const undo = operator.command('secure --undo', (cluster) => cluster.secure(false), 'INVALID_ARGUMENT')
      return (await undo).unconfirmed.length === 0
    })
    await operator.untilAll('all nodes allow plain peers', ({ security }) => security?.mode === 'allow-plain')
    world.count('(undone)')
    if (world.random() < 0.5) {
      const token = this.#textToken
      this.#withdrawn.add(token)
      this.#useTextToken(undefined, 1)
      world.credentials = {}
      await this.#programs?.redeploy({})
      const node = oneOf(world.random, world.nodes)
      await operator.restart(node, { secretFile: undefined, allowPlain: false })
      await operator.untilAll('all nodes answer', ({ security }) => security !== undefined)
      await operator.restart(node, { secretFile: SECRET_FILE, allowPlain: true })
      world.credentials = { secret: this.#secret }
      this.#useTextToken(token, 0.5)
      await this.#programs?.redeploy({ tokenFile: TOKEN_FILE })
      world.count('(a node without the secret again)')
    }
    await this.#secure(false)
  }

  async #revoke(): Promise<void> {
    const operator = this.#operator
    const token = await operator.createToken(this.#secret, 'leaked', { monitor: true })
    await operator.command('token grant', (cluster) =>
      cluster.grantRights('leaked', { ...NO_RIGHTS, consume: ['trips'] }),
    )
    const leaked = await this.#staleCallers('a revoked token', { token })
    await operator.command('token revoke', (cluster) => cluster.revokeToken('leaked', false))
    if (this.#isFaultless) for (const { id } of this.#world.nodes) leaked.confirmed(id)
    await this.#renewTokens()
    for (const name of ['text', 'programs'])
      await operator.command(`token revoke ${name} --older`, (cluster) => cluster.revokeToken(name, true))
    await operator.pause(2000)
    this.#useTextToken(this.#textToken, 1)
    // Wait for all nodes. Otherwise a retry that is still queued at a frozen node could revoke tokens that are created later.
    await operator.until('the token is refused everywhere', () => leaked.isAppliedEverywhere)
    this.#world.count('(revoked)')
  }

  /** Renews the tokens. Native clients keep running, and reread their token file when their connections close. */
  async #renewTokens(): Promise<void> {
    this.#withdrawn.add(this.#textToken)
    this.#useTextToken(await this.#operator.createToken(this.#secret, 'text', {}, true), 0.5)
    this.#world.files.set(TOKEN_FILE, await this.#operator.createToken(this.#secret, 'programs', {}, true))
  }

  async #changeSecret(): Promise<void> {
    const world = this.#world
    const operator = this.#operator
    const old = this.#secret
    const forgotten = await operator.createToken(old, 'forgotten', { consume: ['trips'] })
    this.#secret = operator.makeSecret()
    await operator.writeSecrets([this.#secret, old])
    await operator.untilLoaded([this.#secret, old])
    world.credentials = { secret: this.#secret }
    await this.#renewTokens()
    await Promise.all([
      this.#staleCallers('the old secret', { secret: old }),
      this.#staleCallers('a token of the old secret', { token: forgotten }),
    ])
    await operator.writeSecrets([this.#secret])
    await operator.untilLoaded([this.#secret])
    for (const callers of [...this.#stale].slice(-2)) for (const { id } of world.nodes) callers.confirmed(id)
    this.#useTextToken(this.#textToken, 1)
    await operator.pause(3000)
    world.count('(secret changed)')
  }

  async #forgetSecret(): Promise<void> {
    const operator = this.#operator
    const node = oneOf(this.#world.random, this.#world.nodes)
    await operator.untilAll('all nodes are secured', ({ security }) => security?.isSecured === true)
    await operator.restart(node, { secretFile: undefined, allowPlain: false }, () => /secret/.test(node.ending))
    if (node.node !== undefined) throw new Error(`node ${node.id} was secured, but serves without its secret`)
    await operator.restart(node, { secretFile: SECRET_FILE })
    this.#world.count('(started without the secret)')
  }

  /** A peer without the secret tells each node that it was removed from the cluster. */
  #retireByPlainPeer(): void {
    const refusal: RefusalMessage = { refused: 'a plain peer says so', isFinal: true }
    const program = this.#world.program()
    for (const { host } of this.#world.serving) {
      for (const messages of [[refusal], [CLIENT_HELLO, refusal]]) {
        const connection = new RawConnection(program, { host, port: RAFT_PORT }, () => {})
        connection.write(Buffer.concat(messages.map(encodeMessage)))
        program.machine.after(1000, () => connection.close())
      }
    }
  }

  #checkAnswer(answer: string | undefined, { token }: Client): void {
    if (!DENIAL.test(answer ?? '')) return
    if (!this.#withdrawn.has(token)) throw new Error(`a client with valid credentials was refused: ${answer}`)
    this.#world.count('(text requests denied)')
  }

  async #requireNoGap(): Promise<void> {
    const client = new Client(this.#world)
    this.#clients.push(client)
    while ((await client.ask('REGISTER steady')) !== 'OK') await client.pause(PUT_EVERY_MS)
    for (let lastMs = client.nowMs; this.isBusy; await client.pause(PUT_EVERY_MS)) {
      const answer = await client.ask('PUT steady entry')
      if (client.nowMs - lastMs > GAP_MS_MAX)
        throw new Error(`without any fault, nothing was acknowledged for ${Math.round(client.nowMs - lastMs)} ms`)
      if (answer === 'OK') lastMs = client.nowMs
    }
    client.leave()
  }

  /** Fails the story if `content` contains the random part of any secret or token. */
  requireHidden(content: Buffer | string, where: string): void {
    if (this.#operator.confidential.some((each) => content.includes(each.slice(each.lastIndexOf('.') + 1))))
      this.#world.fail(new Error(`a secret or a token is in ${where}`))
  }

  wake(): void {
    this.#programs?.wake()
  }

  async end(): Promise<void> {
    await this.#programs?.end()
  }

  async check(): Promise<void> {
    const world = this.#world
    const stale = [...this.#stale]
    await this.#operator.until('all nodes refuse old access', () => stale.every((each) => each.isAppliedEverywhere))
    for (const callers of stale) callers.stop()
    await this.#programs?.check()
    for (const { id, disk, isExcluded, isLost, ending } of world.nodes) {
      if (isExcluded || isLost) throw new Error(`node ${id} is no longer a member of the cluster: ${ending}`)
      for (const [path, bytes] of disk.calmly(() => filesOf(disk, '/data'))) this.requireHidden(bytes, path)
    }
  }
}

function filesOf(disk: SimulatedDisk, path: string): [string, Buffer][] {
  try {
    return [[path, Buffer.from(readWholeFile(disk, path, 2 ** 30))]]
  } catch (error) {
    if (systemErrorCode(error) !== 'EISDIR') throw error
    return disk.list(path).flatMap((name) => filesOf(disk, `${path}/${name}`))
  }
}
