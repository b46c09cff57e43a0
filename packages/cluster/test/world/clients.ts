import type { Timer } from '@walrus-log/core'
import { FrameReader, frameOf } from '#cluster/net/wire/frame-reader.js'
import type { Credentials } from '#cluster/security/access.js'
import { parseToken, secretTokenOf } from '#cluster/security/token.js'
import { below } from '../../../core/test/support/random.js'
import { Bookkeeper, type Ledger } from './ledger.js'
import type { Program } from './program.js'
import type { SimulatedSocket } from './sockets.js'
import { addressOf, CLIENT_PORT, type World, type WorldNode } from './world.js'

export { type Ledger, newLedger } from './ledger.js'

const ANSWER_BYTES_MAX = 1024 * 1024
/** The client closes its connection after this long without a reply, as real clients do. */
const TIMEOUT_MS = 20_000
const RETRY_MS = 500

/** A text protocol client. It has one connection at a time, and may choose another node for each. */
export class Client {
  timeoutMs = TIMEOUT_MS
  /** How many connections have ended. */
  connections = 0
  /** Used for the next connection: a token, one line of the secret, or neither. Defaults to the world's credentials. */
  credentials: Credentials | undefined
  /** The token that the latest connection presented. */
  token: string | undefined
  readonly #world: World
  readonly #program: Program
  readonly #node: WorldNode | undefined
  #socket: SimulatedSocket | undefined
  /** Requests that wait for the TLS handshake. */
  #unsent: Buffer[] | undefined
  #answers: ((answer: string | undefined) => void)[] = []
  #timeout: Timer | undefined
  #pause: { timer: Timer; end: () => void } | undefined

  /** With `node`, the client connects only to that node. */
  constructor(world: World, node?: WorldNode, credentials?: Credentials) {
    this.credentials = credentials
    this.#world = world
    this.#program = world.program()
    this.#node = node
  }

  /** Resolves to undefined if the connection ends before the reply arrives. */
  ask(request: string): Promise<string | undefined> {
    return this.askTogether([request])[0]
  }

  /** Sends the requests in one write. */
  askTogether(requests: readonly string[]): Promise<string | undefined>[] {
    const socket = this.#socket ?? this.#connect()
    const expect = (resolve: (answer: string | undefined) => void): void => {
      if (this.#answers.push(resolve) === 1) this.#wait()
    }
    const answers = requests.map(() => new Promise(expect))
    const bytes = Buffer.concat(requests.map((request) => frameOf(request)))
    if (this.#unsent === undefined) socket.write(bytes)
    else this.#unsent.push(bytes)
    return answers
  }

  get nowMs(): number {
    return this.#world.clock.nowMs()
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        this.#pause = undefined
        resolve()
      }
      this.#pause = { timer: this.#program.machine.after(ms, end), end }
    })
  }

  /** If the client is pausing, makes the pause end after `ms`. */
  wake(ms: number): void {
    if (this.#pause === undefined) return
    this.#pause.timer.cancel()
    this.#pause.timer = this.#program.machine.after(ms, this.#pause.end)
  }

  #connect(): SimulatedSocket {
    const { nodes, serving, random } = this.#world
    const known = serving.length > 0 ? serving : nodes.slice(0, 1)
    const { host } = this.#node ?? known[below(random, known.length)]
    const address = { host: addressOf(host), port: CLIENT_PORT }
    const { net, tls } = this.#program.machine
    const tcp = net.connect(address)
    const socket = tcp as unknown as SimulatedSocket
    const { secret, token = secret && secretTokenOf(secret) } = this.credentials ?? this.#world.credentials
    const frames = new FrameReader(ANSWER_BYTES_MAX)
    this.token = token
    let isAuthenticating = token !== undefined
    /** Set if the connection was refused, in which case none of its requests was executed. */
    let refusal: string | undefined
    const read = (chunk: Buffer): void => {
      frames.add(chunk)
      for (let body = frames.next(); body !== undefined; body = frames.next()) {
        const answer = body.toString()
        // A node may send an error before it closes a connection, even if no request is pending.
        if (!isAuthenticating) this.#answers.shift()?.(answer)
        else if (answer !== 'OK') refusal = answer
        isAuthenticating = false
      }
      this.#wait()
    }
    const closed = (): void => {
      this.#socket = this.#unsent = undefined
      this.connections++
      // If the connection was never established, nothing was sent.
      for (const answer of this.#answers.splice(0)) answer(socket.connecting ? 'ERR connection failed' : refusal)
      this.#wait()
    }
    const serve = (): unknown => socket.on('data', read).on('close', closed)
    this.#socket = socket.on('error', () => {})
    if (token === undefined) serve()
    else {
      // Send requests right after `AUTH`, without waiting for its reply, so that the node has to queue them.
      this.#unsent = [frameOf(`AUTH ${token}`)]
      tls.connect(tcp, { caKey: parseToken(token)!.caKey }, ({ failure }) => {
        if (failure !== undefined) {
          refusal = failure === 'lost' ? 'ERR connection failed' : `ERR UNTRUSTED_NODE: ${failure}`
          return closed()
        }
        serve()
        socket.write(Buffer.concat(this.#unsent!))
        this.#unsent = undefined
      })
    }
    return socket
  }

  #wait(): void {
    this.#timeout?.cancel()
    if (this.#answers.length > 0) this.#timeout = this.#program.machine.after(this.timeoutMs, () => this.hangUp())
  }

  /** Closes the connection without waiting for replies. */
  hangUp(): void {
    this.#program.machine.soon(() => this.#socket?.destroy())
  }

  /** Disables the timeout, so that a lost reply fails the story. A connection to a dead node is still closed. */
  insist(): void {
    this.timeoutMs = Number.POSITIVE_INFINITY
    this.#wait()
    if (this.#socket?.isOrphan || this.#socket?.connecting) this.hangUp()
  }

  /** Closes the connection once all requests are answered. */
  leave(): void {
    this.#socket?.end()
  }
}

/** Text protocol clients that write to and read from one topic until they are stopped. */
export class Traffic {
  isOver = false
  readonly clients: Client[] = []
  readonly ledger: Ledger
  onAnswer: (answer: string | undefined, client: Client) => void = () => {}
  readonly #world: World
  readonly #book: Bookkeeper
  readonly #running: Promise<void>[] = []
  #named = 0
  #sent = 0

  constructor(world: World, ledger: Ledger) {
    this.#world = world
    this.ledger = ledger
    this.#book = new Bookkeeper(ledger, world.rules)
  }

  /** Starts a client that sends numbered entries, several at a time, without ever resending one. */
  write(pauseMs: number): Client {
    let isRegistered = false
    return this.#run(pauseMs, async (client, writer) => {
      isRegistered ||= (await client.ask(`REGISTER ${this.ledger.topic}`)) === 'OK'
      if (!isRegistered) return false
      return (await this.#some(4, () => this.#put(client, writer))).every((answer) => answer === 'OK')
    })
  }

  /** Starts a client that requests entries, several at a time. */
  read(pauseMs: number): Client {
    return this.#run(pauseMs, async (client, reader) =>
      (await this.#some(3, () => this.#get(client, reader))).every(isGood),
    )
  }

  #some<Answer>(countMax: number, ask: () => Promise<Answer>): Promise<Answer[]> {
    return Promise.all(Array.from({ length: 1 + below(this.#world.random, countMax) }, ask))
  }

  #run(pauseMs: number, round: (client: Client, name: number) => Promise<boolean>): Client {
    const world = this.#world
    const client = new Client(world)
    const name = ++this.#named
    const run = async (): Promise<void> => {
      while (!this.isOver) {
        const isOk = await round(client, name)
        if (!this.isOver) await client.pause(world.random() * (isOk ? pauseMs : Math.max(pauseMs, RETRY_MS)))
      }
      client.leave()
    }
    this.clients.push(client)
    this.#running.push(run().catch((error: Error) => world.fail(error)))
    return client
  }

  async #put(client: Client, writer: number): Promise<string | undefined> {
    const value = `${writer}.${client.connections}:${++this.#sent}`
    return this.#ask(client, writer, `PUT ${this.ledger.topic} ${value}`, this.#book.put(value))
  }

  #get(client: Client, reader: number): Promise<string | undefined> {
    return this.#ask(client, reader, `GET ${this.ledger.topic}`, this.#book.get(reader))
  }

  async #ask(client: Client, name: number, request: string, note: (answer: string | undefined) => void) {
    const answer = await client.ask(request)
    this.#world.say(`  client ${name}: ${request}: ${answer ?? 'no answer'}`)
    note(answer)
    this.onAnswer(answer, client)
    return answer
  }

  /** Stops the clients. Resolves once each has received its last reply or lost its connection. */
  async end(): Promise<void> {
    this.isOver = true
    for (const client of this.clients) client.wake(0)
    await Promise.all(this.#running)
  }

  /** Consumes all remaining entries. */
  async drain(node?: WorldNode): Promise<void> {
    const client = this.#patientClient(node)
    const reader = ++this.#named
    const { puts, gets } = this.ledger
    for (;;) {
      const left = Math.min(puts.size - gets.length + 1, GETS_MAX)
      const answers = await Promise.all(Array.from({ length: left }, () => this.#get(client, reader)))
      if (answers.includes('EMPTY')) break
      if (!answers.every(isGood)) await client.pause(RETRY_MS)
    }
    client.leave()
  }

  /** Stores a new entry, and consumes the topic up to that entry. Call only while no other client is active. */
  async pass(node?: WorldNode, missed = 0): Promise<void> {
    const client = this.#patientClient(node)
    const writer = ++this.#named
    const { topic, puts, gets } = this.ledger
    while (puts.size === 0 && (await client.ask(`REGISTER ${topic}`)) !== 'OK') await client.pause(RETRY_MS)
    while ((await this.#put(client, writer)) !== 'OK') await client.pause(RETRY_MS)
    client.leave()
    const value = [...puts.keys()].at(-1)
    await this.drain(node)
    if (gets.some((got) => got.value === value)) return
    if (missed >= this.ledger.getsLost) throw new Error(`${topic} accepted ${value}, but does not deliver it`)
    // A request from a disconnected client may still consume an entry.
    await this.pass(node, missed + 1)
  }

  #patientClient(node: WorldNode | undefined): Client {
    const client = new Client(this.#world, node)
    client.insist()
    return client
  }
}

/** The number of requests that a connection accepts at once. */
const GETS_MAX = 50

const isGood = (answer: string | undefined): boolean => answer?.startsWith('ERR') === false
