import type { Socket } from 'node:net'
import { assert } from '@walrus-log/core'
import { caKeyOf } from '#cluster/security/secret.js'
import type { HandshakeFailure, OnHandshake, Tls, TlsPeer } from '#cluster/tls.js'
import type { SimulatedSocket } from './sockets.js'

/** Each flight is one fixed-size record. As with real TLS, a plain reader mistakes this header for a frame length of 16 MiB. */
const HEADER = Buffer.from([0x16, 0x03, 0x01, 0x01, 0x00])
const RECORD_BYTES = HEADER.length + 256

/**
 * Simulates TLS without cryptography. As in TLS 1.3, the handshake has three flights, which travel like any other bytes: the dialler asks
 * for a CA, the server names the CA of its certificate, and the dialler names the CA of its own certificate. The secured socket is the TCP
 * socket itself, marked `isEncrypted`. The operator's certificates are not simulated.
 */
export const simulatedTls: Tls = {
  connect(tcp, settings, done) {
    assert(!('host' in settings), 'a simulated client has a token or the secret')
    const caKey = 'secret' in settings ? caKeyOf(settings.secret) : settings.caKey
    const handshake = new Handshake(tcp, done)
    handshake.send(caKey)
    handshake.receive('plain', (shown) => {
      if (shown !== caKey) return handshake.fail('untrusted', 'unable to verify the first certificate')
      handshake.send('secret' in settings ? caKey : '')
      handshake.succeed({ kind: 'node', caKey })
    })
  },

  accept(tcp, settings, done) {
    const caKeys = settings.secrets.map(caKeyOf)
    const handshake = new Handshake(tcp, done)
    handshake.receive('lost', (asked) => {
      handshake.send(caKeys.includes(asked) ? asked : caKeys[0])
      handshake.receive('lost', (caKey) =>
        handshake.succeed(caKeys.includes(caKey) ? { kind: 'node', caKey } : { kind: 'unknown' }),
      )
    })
  },
}

class Handshake {
  readonly #socket: SimulatedSocket
  readonly #done: OnHandshake
  #failure: HandshakeFailure | undefined
  #received: Buffer = Buffer.alloc(0)
  #expected: { otherwise: HandshakeFailure['failure']; onFlight: (text: string) => void } | undefined

  constructor(tcp: Socket, done: OnHandshake) {
    this.#socket = tcp as unknown as SimulatedSocket
    this.#done = done
    tcp.on('error', (error) => this.fail('lost', error.message, error))
    if (tcp.destroyed) process.nextTick(this.#onClosed)
    else tcp.on('close', this.#onClosed).on('end', this.#onEnd).on('data', this.#onData).resume()
    this.#socket.stir()
  }

  readonly #onClosed = (): void => this.#done(this.#failure ?? { failure: 'lost', reason: 'the connection ended' })
  readonly #onEnd = (): void => void this.#socket.destroy()

  readonly #onData = (chunk: Buffer): void => {
    this.#received = Buffer.concat([this.#received, chunk])
    const { otherwise, onFlight } = this.#expected!
    if (this.#received.length < HEADER.length) return
    if (!HEADER.equals(this.#received.subarray(0, HEADER.length))) return this.fail(otherwise, 'wrong version number')
    if (this.#received.length < RECORD_BYTES) return
    const text = this.#received.toString('latin1', HEADER.length, RECORD_BYTES).trim()
    this.#received = this.#received.subarray(RECORD_BYTES)
    onFlight(text)
  }

  send(text: string): void {
    this.#socket.sendHandshake(Buffer.concat([HEADER, Buffer.from(text.padEnd(RECORD_BYTES - HEADER.length))]))
  }

  /** Waits for the next flight. If anything else arrives, the handshake fails with `otherwise`. */
  receive(otherwise: HandshakeFailure['failure'], onFlight: (text: string) => void): void {
    this.#expected = { otherwise, onFlight }
  }

  fail(failure: HandshakeFailure['failure'], reason: string, error?: Error): void {
    this.#failure ??= { failure, reason, error }
    this.#socket.destroy()
  }

  succeed(peer: TlsPeer): void {
    const socket = this.#socket
    socket.off('close', this.#onClosed).off('end', this.#onEnd).off('data', this.#onData)
    // Like a new socket, the stream starts flowing as soon as it has a listener.
    Object.assign(socket, { readableFlowing: null, isEncrypted: true })
    if (this.#received.length > 0) socket.unshift(this.#received)
    socket.stir()
    this.#done({ socket: socket as unknown as Socket, peer })
  }
}
