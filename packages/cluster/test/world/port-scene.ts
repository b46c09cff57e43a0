import type { Socket } from 'node:net'
import { encodeMessage, MessageReader, OPENING } from '#cluster/net/wire/binary-protocol.js'
import { FrameReader, frameOf } from '#cluster/net/wire/frame-reader.js'
import { type Hello, VERSIONS } from '#cluster/net/wire/messages.js'
import { type PortOptions, securedPort } from '../support/secured-port.js'
import type { Program } from './program.js'
import { addressOf, CLIENT_PORT, World } from './world.js'

export const greeting = (fields: Partial<Hello> = {}): Buffer =>
  Buffer.concat([OPENING, encodeMessage({ ...VERSIONS, ...fields })])
export const call = (id: number, name: string, ...args: unknown[]): Buffer =>
  encodeMessage({ to: 'answerer', call: ['call', id, name, args] })
export const requests = (...texts: string[]): Buffer => Buffer.concat(texts.map((text) => frameOf(text)))

/** A client that sends raw bytes, and records what it receives. */
export class RawClient {
  socket: Socket
  isClosed = false
  securedMs: number | undefined
  readonly #received: Buffer[] = []

  /** With `caKey`, `first` is sent after a TLS handshake. */
  constructor({ machine }: Program, host: string, first: Buffer[], caKey?: string) {
    this.socket = machine.net.connect({ host, port: CLIENT_PORT }).on('error', () => {})
    this.socket.on('close', () => {
      this.isClosed = true
    })
    const begin = (): void => {
      this.socket.on('data', (chunk: Buffer) => this.#received.push(chunk))
      if (first.length > 0) this.socket.write(Buffer.concat(first))
    }
    if (caKey === undefined) begin()
    else {
      machine.tls.connect(this.socket, { caKey }, (result) => {
        if (result.failure !== undefined) return void this.#received.push(frameOf(result.failure))
        this.socket = result.socket
        this.securedMs = machine.nowMs()
        begin()
      })
    }
  }

  get messages(): unknown[] {
    return new MessageReader(false).add(Buffer.concat(this.#received))
  }

  /** The text protocol's replies, or the reason why the handshake failed. */
  get texts(): string[] {
    const frames = new FrameReader(Number.POSITIVE_INFINITY)
    const texts: string[] = []
    frames.add(Buffer.concat(this.#received))
    for (let body = frames.next(); body !== undefined; body = frames.next()) texts.push(String(body))
    return texts
  }
}

/** One client port with a secret on a simulated network. */
export async function portScene(options: PortOptions = {}) {
  const world = new World(1)
  const node = world.program()
  const home = world.program()
  const host = addressOf(node.host)
  const port = await securedPort(node.machine, host, { port: CLIENT_PORT, ...options })
  return {
    ...port,
    world,
    plain: (first: Buffer[] = [], from = home) => new RawClient(from, host, first),
    secure: (first: Buffer[] = [], from = home) => new RawClient(from, host, first, port.access.caKey),
    /** Runs the action on the node, and waits for its effects to reach the clients. */
    async onNode(action: () => void): Promise<void> {
      node.machine.soon(action)
      await world.pass(50)
    },
  }
}
