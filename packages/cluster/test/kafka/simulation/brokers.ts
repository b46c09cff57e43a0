import { pause } from '#cluster/machine.js'
import type { ApiName, ClientRequest, ClientResponse, ErrorName } from '#kafka/wire/index.js'
import { Disconnected, errorName, KafkaClient } from '../../../../kafka/test/support/client.js'
import { oneOf } from '../../world/events.js'
import type { Program } from '../../world/program.js'
import { addressOf, type World } from '../../world/world.js'

export const KAFKA_PORT = 9092
export const TOPIC = 'events'
/** Java's `socket.connection.setup.timeout.ms` and `retry.backoff.max.ms`. */
const CONNECT_MS = 10_000
const BACKOFF_MS_MAX = 1000

/** The settings shared by a story's Kafka clients. */
export interface Setting {
  world: World
  requestMs: number
  login?: { user: string; token: string; caKey: string }
  /** Whether a disaster may truncate the log. If not, a consumer that is past the end fails the story. */
  mayShorten?: boolean
  count(what: string): void
  /** Whether the topic is trimmed. If so, out-of-range fetches are retried, because a member that has lost its partition may send them. */
  hasTrims?: boolean
  /** Whether there are transactional producers, and a group that copies their records in transactions. */
  hasTransactions?: boolean
}

export interface Leader {
  /** -1 if there is no leader. */
  id: number
  epoch: number
}

interface CallOptions {
  lane?: string
  timeoutMs?: number
  version?: number | undefined
}

interface Connection {
  address: string
  /** Resolves to undefined if the connection could not be opened. */
  client: Promise<KafkaClient | undefined>
  close(): void
}

/** The name of an error code, or `NO_ANSWER` if there was no response. */
export type ResultName = ErrorName | 'NO_ANSWER'

/** A client's connections and cached cluster metadata, modelled on Java's `NetworkClient` and `Metadata`. */
export class Brokers {
  readonly program: Program
  readonly setting: Setting
  /** The leader of each partition. */
  readonly leaders: Leader[] = []
  topicId: string | undefined
  controllerId = -1
  disconnects = 0
  readonly #addresses = new Map<number, string>()
  /** The brokers that could not be reached since their address was last learned. */
  readonly #silent = new Set<number | string>()
  readonly #connections = new Map<string, Connection>()
  readonly #mechanism: 'plain' | 256 | 512
  #refreshing: Promise<void> | undefined
  #failures = 0

  constructor(setting: Setting) {
    this.setting = setting
    this.program = setting.world.program()
    // SCRAM is chosen less often, because it takes milliseconds of real time for each connection.
    this.#mechanism = oneOf(setting.world.random, [256, 512, 'plain', 'plain', 'plain', 'plain'] as const)
  }

  get nowMs(): number {
    return this.program.machine.nowMs()
  }

  pause(ms: number): Promise<void> {
    return pause(this.program.machine, ms)
  }

  say(line: string): void {
    this.setting.world.say(`  client ${this.program.host} ${line}`)
  }

  /** Runs the work in the background. A rejection fails the story. */
  start(work: Promise<unknown>): void {
    work.catch((error: Error) => this.setting.world.fail(error))
  }

  kill(): void {
    this.program.isOver = true
    this.setting.world.net.end(this.program, true)
  }

  /** Returns the error code's name. Throws if the Java client would treat the error as fatal. */
  checkResult(api: ApiName, code: number | undefined, harmless: readonly ErrorName[]): ResultName {
    const name = code === undefined ? 'NO_ANSWER' : (errorName(code) as ErrorName)
    if (name === 'NONE') return name
    this.say(`receives ${name} for ${api}`)
    this.setting.count(`${api}: ${name}`)
    if (name === 'NO_ANSWER' || harmless.includes(name)) return name
    if (name === 'OFFSET_OUT_OF_RANGE' && api === 'Fetch' && this.setting.hasTrims) return name
    throw new Error(`client ${this.program.host} gets the fatal error ${name} for ${api}`)
  }

  learn(id: number, host: string): void {
    this.#addresses.set(id, host)
    this.#silent.delete(id)
  }

  /** Records a partition's leader. A leader from an earlier epoch is ignored. */
  learnLeader(partition: number, id: number, epoch: number): void {
    const known = this.leaders[partition] ?? { id: -1, epoch: -1 }
    if (epoch === known.epoch && id !== known.id && id !== -1 && known.id !== -1)
      throw new Error(`brokers ${known.id} and ${id} lead partition ${partition} in epoch ${epoch}`)
    if (epoch >= known.epoch) this.leaders[partition] = { id, epoch }
  }

  /**
   * Sends a request to `to`, a broker id or an address. Requests on one lane are sent in call order.
   * Resolves to undefined if the connection closes. A timeout also closes the connection.
   */
  async call<Name extends ApiName>(
    to: number | string,
    name: Name,
    request: ClientRequest<Name>,
    { lane = 'data', timeoutMs = this.setting.requestMs, version }: CallOptions = {},
  ): Promise<ClientResponse<Name> | undefined> {
    const address = typeof to === 'string' ? to : this.#addresses.get(to)
    if (address === undefined) return undefined
    const connection = this.#connection(`${lane} ${to}`, address)
    const client = await connection.client
    if (client === undefined) return void this.#silent.add(to)
    const timer = this.program.machine.after(timeoutMs, connection.close)
    return client
      .send(name, request, version)
      .catch(unlessDisconnected)
      .finally(() => timer.cancel())
  }

  /** A random reachable broker or bootstrap address. Pass `isSeed` after a failure, because a known broker may have moved. */
  any(isSeed = false): number | string {
    const { random, nodes } = this.setting.world
    const seeds = nodes.filter(({ isAstray }) => !isAstray).map(({ host }) => addressOf(host))
    const known = [...this.#addresses.keys()].filter((id) => !this.#silent.has(id))
    return oneOf<number | string>(random, !isSeed && known.length > 0 && random() < 0.5 ? known : seeds)
  }

  /** Waits before a retry, with exponential backoff. */
  backOff(failures: number): Promise<void> {
    return this.pause(Math.min(100 * 2 ** failures, BACKOFF_MS_MAX) * (0.8 + 0.4 * this.setting.world.random()))
  }

  /** Fetches the metadata from one broker. Backs off first, except on the first call. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#refresh().finally(() => {
      this.#refreshing = undefined
    })
    return this.#refreshing
  }

  async #refresh(): Promise<void> {
    if (this.#failures > 0 || this.topicId !== undefined) await this.backOff(this.#failures)
    const before = JSON.stringify(this.leaders)
    const request = { topics: [{ name: TOPIC }], allowAutoTopicCreation: false }
    const timeoutMs = Math.min(this.setting.requestMs, CONNECT_MS)
    const response = await this.call(this.any(), 'Metadata', request, { lane: 'metadata', timeoutMs })
    const topic = response?.topics[0]
    for (const { nodeId, host } of response?.brokers ?? []) this.learn(nodeId, host)
    this.controllerId = response?.controllerId ?? this.controllerId
    if (this.checkResult('Metadata', topic?.errorCode, ['UNKNOWN_TOPIC_OR_PARTITION']) === 'NONE') {
      this.topicId ??= topic!.topicId
      if (this.topicId !== topic!.topicId) throw new Error('the topic has two ids')
      for (const { partitionIndex, leaderId, leaderEpoch } of topic!.partitions)
        this.learnLeader(partitionIndex, leaderId, leaderEpoch)
    }
    this.#failures = JSON.stringify(this.leaders) === before ? this.#failures + 1 : 0
  }

  async awaitTopic(): Promise<void> {
    while (this.topicId === undefined) await this.refresh()
  }

  #connection(key: string, address: string): Connection {
    const known = this.#connections.get(key)
    if (known?.address === address) return known
    known?.close()
    const { machine } = this.program
    const { login } = this.setting
    const socket = machine.net.connect({ host: address, port: KAFKA_PORT }).on('error', () => {})
    let client: KafkaClient | undefined
    const close = (): void => {
      if (this.#connections.get(key) !== connection) return
      this.#connections.delete(key)
      this.disconnects++
      client?.close()
      socket.destroy()
      // Schedule an empty callback, because the socket emits its events on later ticks.
      machine.soon(() => {})
    }
    const timer = machine.after(CONNECT_MS, close)
    const open = async (): Promise<KafkaClient | undefined> => {
      const isSecured = new Promise<boolean>((resolve) =>
        login ? machine.tls.connect(socket, { caKey: login.caKey }, ({ failure }) => resolve(!failure)) : resolve(true),
      )
      if (!(await isSecured) || socket.destroyed) return undefined
      client = new KafkaClient(socket, `client-${this.program.host}`)
      this.checkResult('ApiVersions', (await client.send('ApiVersions', CLIENT_SOFTWARE)).errorCode, [])
      if (login !== undefined) this.checkResult('SaslAuthenticate', await this.#logIn(client, login), [])
      timer.cancel()
      return client
    }
    const connection: Connection = { address, client: open().catch(unlessDisconnected), close }
    socket.on('close', close)
    this.#connections.set(key, connection)
    return connection
  }

  #logIn(client: KafkaClient, { user, token }: NonNullable<Setting['login']>): Promise<number> {
    return this.#mechanism === 'plain' ? client.plain(user, token) : client.scram(user, token, this.#mechanism)
  }
}

const CLIENT_SOFTWARE = { clientSoftwareName: 'simulation', clientSoftwareVersion: '1' }

function unlessDisconnected(error: unknown): undefined {
  if (error instanceof Disconnected) return undefined
  throw error
}

/** These errors make a client look up the partition's leader again. */
export const LEADER_ERRORS = [
  'NOT_LEADER_OR_FOLLOWER',
  'FENCED_LEADER_EPOCH',
  'UNKNOWN_LEADER_EPOCH',
  'REPLICA_NOT_AVAILABLE',
  'OFFSET_NOT_AVAILABLE',
  'KAFKA_STORAGE_ERROR',
  'UNKNOWN_TOPIC_OR_PARTITION',
] as const satisfies readonly ErrorName[]

export const RETRIABLE_FOR_ADMIN = ['NOT_CONTROLLER', 'REQUEST_TIMED_OUT', 'KAFKA_STORAGE_ERROR'] as const
