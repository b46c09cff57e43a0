import { connect, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'
import { thisMachine } from '#cluster/machine.js'
import { type ClientListener, type ListenerOptions, startListener } from '#cluster/text/listener.js'
import { MemoryHandler } from './memory-handler.js'

/** Prefixes the text with `length`, which may be deliberately wrong. */
export function frame(text: string | Uint8Array, length = Buffer.byteLength(text)): Buffer {
  const head = Buffer.alloc(4)
  head.writeUInt32LE(length)
  return Buffer.concat([head, Buffer.from(text)])
}

/** A raw text protocol connection, independent of the product's own client. */
export class TextConnection {
  readonly socket: Socket
  /** The number of chunks received. */
  reads = 0
  readonly #answers: string[] = []
  #uncut: Buffer[] = []
  #uncutBytes = 0
  #wantedBytes = 4
  #isEnded = false
  #wake = () => {}

  constructor(port: number) {
    this.socket = connect({ port, host: '127.0.0.1', noDelay: true, allowHalfOpen: true })
    this.socket.on('data', (chunk: Buffer) => {
      this.reads++
      this.#cut(chunk)
      this.#wake()
    })
    this.socket.on('error', () => {})
    for (const event of ['end', 'close']) {
      this.socket.on(event, () => {
        this.#isEnded = true
        this.#wake()
      })
    }
  }

  /** Resolves to all answers so far, once there are `count` of them or the server has closed the connection. */
  async answers(count: number): Promise<string[]> {
    while (this.#answers.length < count && !this.#isEnded) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    return [...this.#answers]
  }

  /** Resolves to all answers once the server closes the connection. */
  async rest(): Promise<string[]> {
    return this.answers(Number.POSITIVE_INFINITY)
  }

  async ask(...requests: (string | Uint8Array)[]): Promise<string[]> {
    const before = this.#answers.length
    this.socket.write(Buffer.concat(requests.map((request) => frame(request))))
    return (await this.answers(before + requests.length)).slice(before)
  }

  #cut(chunk: Buffer): void {
    this.#uncut.push(chunk)
    this.#uncutBytes += chunk.length
    if (this.#uncutBytes < this.#wantedBytes) return
    const bytes = Buffer.concat(this.#uncut)
    let at = 0
    for (;;) {
      this.#wantedBytes = 4
      if (bytes.length - at < 4) break
      this.#wantedBytes += bytes.readUInt32LE(at)
      if (bytes.length - at < this.#wantedBytes) break
      this.#answers.push(bytes.toString('utf8', at + 4, at + this.#wantedBytes))
      at += this.#wantedBytes
    }
    this.#uncut = [bytes.subarray(at)]
    this.#uncutBytes = bytes.length - at
  }
}

export interface ServedHandler<Served> {
  handler: Served
  server: ClientListener
  connect(): TextConnection
}

/** Serves a text handler until the current test ends. */
export async function serve<Served extends MemoryHandler = MemoryHandler>(
  handler: Served = new MemoryHandler() as Served,
  options: Partial<ListenerOptions> = {},
): Promise<ServedHandler<Served>> {
  const server = await startListener({ machine: thisMachine, host: '127.0.0.1', port: 0, handler, ...options })
  const connections: TextConnection[] = []
  onTestFinished(async () => {
    for (const { socket } of connections) socket.destroy()
    await server.close()
  })
  return {
    handler,
    server,
    connect() {
      const connection = new TextConnection(server.port)
      connections.push(connection)
      return connection
    },
  }
}
