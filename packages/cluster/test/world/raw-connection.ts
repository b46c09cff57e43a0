import { type Hello, VERSIONS } from '#cluster/net/wire/messages.js'
import type { HandshakeFailure, TlsClientSettings } from '#cluster/tls.js'
import type { Program } from './program.js'
import type { SimulatedSocket } from './sockets.js'
import { addressOf } from './world.js'

/** The greeting of a client or a command. */
export const CLIENT_HELLO: Hello = { ...VERSIONS, node: 0, generation: 0, disk: '', cluster: '' }

/** A raw connection to a simulated node. It follows no protocol, so it can continue after a real client would give up. */
export class RawConnection {
  isClosed = false
  failure: HandshakeFailure['failure'] | undefined
  readonly #socket: SimulatedSocket
  /** Bytes written before the handshake finished. */
  #unsent: Uint8Array[] | undefined

  constructor(
    { machine }: Program,
    to: { host: number; port: number; tls?: TlsClientSettings | undefined },
    onData: (chunk: Buffer) => void,
  ) {
    const socket = machine.net.connect({ host: addressOf(to.host), port: to.port })
    this.#socket = socket.on('error', () => {}) as unknown as SimulatedSocket
    socket.on('close', () => {
      this.isClosed = true
    })
    if (to.tls === undefined) {
      socket.on('data', onData)
      return
    }
    const unsent: Uint8Array[] = []
    this.#unsent = unsent
    machine.tls.connect(socket, to.tls, ({ failure }) => {
      this.failure = failure
      if (failure !== undefined) return
      this.#unsent = undefined
      socket.on('data', onData)
      for (const bytes of unsent) this.write(bytes)
    })
  }

  /** Sends the bytes as handshake data, because on a Raft port the simulated network requires ordinary writes to be whole frames. */
  write(bytes: Uint8Array): void {
    if (this.#unsent !== undefined) this.#unsent.push(bytes)
    else if (this.#socket.writable) this.#socket.sendHandshake(Buffer.from(bytes))
  }

  close(): void {
    this.#socket.destroy()
  }
}
