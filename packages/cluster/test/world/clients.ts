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
/** As users have their clients: whoever says nothing for so long is given up. */
const PATIENCE_MS = 20_000
/** Before a request that has failed is made again. */
const AGAIN_MS = 500

/** A program that speaks the text protocol with one node after the other, over one connection at a time. */
export class Client {
  patienceMs = PATIENCE_MS
  /** How many connections have ended. */
  connections = 0
  /** For its next connection: a token, one line of the secret, or neither. By default those of the world. */
  credentials: Credentials | undefined
  /** The one with which its latest connection began. */
  token: string | undefined
  readonly #world: World
  readonly #program: Program
  readonly #node: WorldNode | undefined
  #socket: SimulatedSocket | undefined
  /** Requests that wait for the TLS handshake. */
  #unsent: Buffer[] | undefined
  #answers: ((answer: string | undefined) => void)[] = []
  #patience: Timer | undefined
  #pause: { timer: Timer; end: () => void } | undefined

  /** `node`: the only one that it talks to. */
  constructor(world: World, node?: WorldNode, credentials?: Credentials) {
    this.credentials = credentials
    this.#world = world
    this.#program = world.program()
    this.#node = node
  }

  /** Undefined: the connection has ended before there was an answer. */
  ask(request: string): Promise<string | undefined> {
    return this.askTogether([request])[0]
  }

  /** With one write. */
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

  /** Its pause, if it makes one, ends after that time. */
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
    /** Why no request of this connection was carried out. */
    let refusal: string | undefined
    const read = (chunk: Buffer): void => {
      frames.add(chunk)
      for (let body = frames.next(); body !== undefined; body = frames.next()) {
        const answer = body.toString()
        // A node that ends a connection may say why, though no request waits.
        if (!isAuthenticating) this.#answers.shift()?.(answer)
        else if (answer !== 'OK') refusal = answer
        isAuthenticating = false
      }
      this.#wait()
    }
    const closed = (): void => {
      this.#socket = this.#unsent = undefined
      this.connections++
      // Without a connection nothing was sent.
      for (const answer of this.#answers.splice(0)) answer(socket.connecting ? 'ERR nobody listens' : refusal)
      this.#wait()
    }
    const serve = (): unknown => socket.on('data', read).on('close', closed)
    this.#socket = socket.on('error', () => {})
    if (token === undefined) serve()
    else {
      // Requests follow `AUTH` at once, so the node has to hold them back.
      this.#unsent = [frameOf(`AUTH ${token}`)]
      tls.connect(tcp, { caKey: parseToken(token)!.caKey }, ({ failure }) => {
        if (failure !== undefined) {
          refusal = failure === 'lost' ? 'ERR nobody listens' : `ERR UNTRUSTED_NODE: ${failure}`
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
    this.#patience?.cancel()
    if (this.#answers.length > 0) this.#patience = this.#program.machine.after(this.patienceMs, () => this.hangUp())
  }

  /** Does not wait for answers any more. */
  hangUp(): void {
    this.#program.machine.soon(() => this.#socket?.destroy())
  }

  /** From now on it waits for each answer, so that none is forgotten unnoticed; but not for that of a node which has died. */
  insist(): void {
    this.patienceMs = Number.POSITIVE_INFINITY
    this.#wait()
    if (this.#socket?.isOrphan || this.#socket?.connecting) this.hangUp()
  }

  /** Closes the connection when all is answered. */
  leave(): void {
    this.#socket?.end()
  }
}

/** What clients of a topic do until they are told to stop. */
export class Traffic {
  isOver = false
  /** Those that write and read until then. */
  readonly clients: Client[] = []
  readonly ledger: Ledger
  /** Sees each answer. */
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

  /** Sends numbered entries, some at once, and none of them twice. */
  write(pauseMs: number): Client {
    let isRegistered = false
    return this.#run(pauseMs, async (client, writer) => {
      isRegistered ||= (await client.ask(`REGISTER ${this.ledger.topic}`)) === 'OK'
      if (!isRegistered) return false
      return (await this.#some(4, () => this.#put(client, writer))).every((answer) => answer === 'OK')
    })
  }

  /** Asks for entries, some at once. */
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
        const isWell = await round(client, name)
        if (!this.isOver) await client.pause(world.random() * (isWell ? pauseMs : Math.max(pauseMs, AGAIN_MS)))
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

  /** Resolves when each client has its last answer, or has lost its connection. */
  async end(): Promise<void> {
    this.isOver = true
    for (const client of this.clients) client.wake(0)
    await Promise.all(this.#running)
  }

  /** Takes all entries that nobody has got. */
  async drain(node?: WorldNode): Promise<void> {
    const client = this.#insisting(node)
    const reader = ++this.#named
    const { puts, gets } = this.ledger
    for (;;) {
      const left = Math.min(puts.size - gets.length + 1, GETS_MAX)
      const answers = await Promise.all(Array.from({ length: left }, () => this.#get(client, reader)))
      if (answers.includes('EMPTY')) break
      if (!answers.every(isGood)) await client.pause(AGAIN_MS)
    }
    client.leave()
  }

  /** Stores a new entry, and gets it behind all that were left. To be called when no other client is at work. */
  async pass(node?: WorldNode, missed = 0): Promise<void> {
    const client = this.#insisting(node)
    const writer = ++this.#named
    const { topic, puts, gets } = this.ledger
    while (puts.size === 0 && (await client.ask(`REGISTER ${topic}`)) !== 'OK') await client.pause(AGAIN_MS)
    while ((await this.#put(client, writer)) !== 'OK') await client.pause(AGAIN_MS)
    client.leave()
    const value = [...puts.keys()].at(-1)
    await this.drain(node)
    if (gets.some((got) => got.value === value)) return
    if (missed >= this.ledger.getsLost) throw new Error(`${topic} has taken ${value}, and does not give it`)
    // A request whose client has gone may take an entry even now.
    await this.pass(node, missed + 1)
  }

  #insisting(node: WorldNode | undefined): Client {
    const client = new Client(this.#world, node)
    client.insist()
    return client
  }
}

/** As many as a connection takes at once. */
const GETS_MAX = 50

const isGood = (answer: string | undefined): boolean => answer?.startsWith('ERR') === false
