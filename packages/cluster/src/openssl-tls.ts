// Implements `Tls` with node:tls, which is loaded at the first handshake. OpenSSL parses and verifies every certificate.

import { constants, type KeyObject } from 'node:crypto'
import { isIP, type Socket } from 'node:net'
import type { ConnectionOptions, SecureContext, SecureContextOptions, Server, TLSSocket } from 'node:tls'
import { isUint8Array } from '@walrus-log/core'
import {
  caPublicKeyOf,
  DERIVED_DOMAIN,
  makeNodeCertificate,
  serverNameOf,
  trustAnchorOf,
} from './security/certificates.js'
import { caKeyOf, memoize } from './security/secret.js'
import type { HandshakeFailure, OnHandshake, Tls, TlsClientSettings, TlsPeer, TlsServerSettings } from './tls.js'

const nodeTls = (): typeof import('node:tls') => process.getBuiltinModule('node:tls')

/** AES-128 is preferred, because decrypting it costs a sixth less than Node's default, AES-256. */
const PROTOCOL = {
  minVersion: 'TLSv1.3',
  ciphers: 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256',
} as const satisfies SecureContextOptions

/** OpenSSL's errors for bytes that are not a TLS record. */
const NOT_TLS = /^ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)$/
/** The size of the slices that a write is split into. In benchmarks, 64, 128 and 256 KiB were equally fast. */
const SLICE_BYTES = 128 * 1024
type Piece = Parameters<NonNullable<TLSSocket['_writev']>>[0][number]
const UNKNOWN: TlsPeer = { kind: 'unknown' }

/** Accepts only the derived certificate's signature type. Otherwise a server may present a default certificate with another key type. */
const derivedContext = (caKey: string, own?: SecureContextOptions): SecureContext =>
  nodeTls().createSecureContext({ ...PROTOCOL, ...own, ca: trustAnchorOf(caKey), sigalgs: 'ecdsa_secp256r1_sha256' })
const contextOfClient = memoize((caKey) => derivedContext(caKey))
const contextOfNode = memoize((secret) => derivedContext(caKeyOf(secret), makeNodeCertificate(secret, [])))

function dialling(settings: TlsClientSettings): { options: ConnectionOptions; peer: TlsPeer } {
  if ('host' in settings) {
    const { servername, ca, cert, key } = settings
    const host = servername ?? settings.host
    // An IP address is verified too, but must not be sent as the server name.
    return {
      options: { ...PROTOCOL, ca, cert, key, host, ...(isIP(host) === 0 && { servername: host }) },
      peer: UNKNOWN,
    }
  }
  const caKey = 'secret' in settings ? caKeyOf(settings.secret) : settings.caKey
  const secureContext = 'secret' in settings ? contextOfNode(settings.secret) : contextOfClient(caKey)
  return { options: { secureContext, servername: serverNameOf(caKey) }, peer: { kind: 'node', caKey } }
}

/** One handshake, from either end. It reports once: the secured socket, or a failure after the TCP socket has closed. */
class Handshake {
  readonly #tcp: Socket
  readonly #allowHalfOpen: boolean
  #done: OnHandshake | undefined
  #failure: HandshakeFailure | undefined

  constructor(tcp: Socket, done: OnHandshake) {
    this.#tcp = tcp
    this.#done = done
    this.#allowHalfOpen = tcp.allowHalfOpen
    // A peer that has stopped sending cannot finish the handshake.
    tcp.allowHalfOpen = false
    const onClosed = (): void => this.#report(this.#failure ?? { failure: 'lost', reason: 'the connection ended' })
    tcp.on('error', (error) => this.fail('lost', error))
    if (tcp.destroyed) setImmediate(onClosed)
    else tcp.once('close', onClosed)
  }

  fail(failure: HandshakeFailure['failure'], error: Error & { reason?: string }): void {
    if (this.#done === undefined) return
    this.#failure ??= { failure, reason: error.reason ?? error.message, error }
    this.#tcp.destroy()
  }

  succeed(socket: TLSSocket, peer: TlsPeer): void {
    const tcp = this.#tcp
    socket.on('error', () => {})
    if (tcp.destroyed) return
    socket.allowHalfOpen = this.#allowHalfOpen
    tieToTcp(socket, tcp)
    writeInSlices(socket)
    this.#report({ socket, peer })
  }

  #report(result: Parameters<OnHandshake>[0]): void {
    const done = this.#done
    this.#done = undefined
    done?.(result)
  }
}

/** Lets callers reset the TLS socket, and destroy the two sockets in any order. */
function tieToTcp(socket: TLSSocket, tcp: Socket): void {
  let isTcpClosed = false
  tcp.prependOnceListener('close', () => {
    isTcpClosed = true
  })
  // Node 26.15 crashes with a segmentation fault if a TLS socket with a write in flight is torn down while its TCP socket is closing.
  const destroy = socket._destroy.bind(socket)
  socket._destroy = (error, callback) => {
    if (tcp.destroyed && !isTcpClosed) tcp.once('close', () => destroy(error, callback))
    else destroy(error, callback)
  }
  // Node's `resetAndDestroy` throws on a TLS socket, so reset the TCP socket instead, unless it is already shutting down.
  socket.resetAndDestroy = () => {
    if (!tcp.destroyed && !socket.writableEnded) tcp.resetAndDestroy()
    return socket.destroy()
  }
}

/** Splits large writes, because Node encrypts a whole write before sending any of it. The peer can then decrypt while this side encrypts. */
function writeInSlices(socket: TLSSocket): void {
  const [write, writev] = [socket._write.bind(socket), socket._writev!.bind(socket)]
  const isLarge = ({ chunk }: Piece): boolean => isUint8Array(chunk) && chunk.length > SLICE_BYTES
  const writePieces = (pieces: Piece[], done: (error?: Error | null) => void): void => {
    const large = pieces.findIndex(isLarge)
    if (large === -1) return writev(pieces, done)
    const { chunk, encoding } = pieces[large]
    const rest = [{ chunk: chunk.subarray(SLICE_BYTES), encoding }, ...pieces.slice(large + 1)]
    writev([...pieces.slice(0, large), { chunk: chunk.subarray(0, SLICE_BYTES), encoding }], (error) => {
      if (error || socket.destroyed) done(error)
      else writePieces(rest, done)
    })
  }
  socket._writev = writePieces
  socket._write = (chunk, encoding, done) =>
    chunk.length > SLICE_BYTES ? writePieces([{ chunk, encoding }], done) : write(chunk, encoding, done)
}

function connect(tcp: Socket, settings: TlsClientSettings, done: OnHandshake): void {
  const handshake = new Handshake(tcp, done)
  const begin = (): void => {
    try {
      const { options, peer } = dialling(settings)
      // Set `rejectUnauthorized` explicitly, so that NODE_TLS_REJECT_UNAUTHORIZED cannot turn verification off.
      const socket = nodeTls().connect({ ...options, socket: tcp.setNoDelay(true), rejectUnauthorized: true })
      socket.once('secureConnect', () => handshake.succeed(socket, peer))
      socket.on('error', (error: NodeJS.ErrnoException) => {
        const code = String(error.code)
        const isUntrusted = Boolean(socket.authorizationError) || /^ERR_SSL_.*(ALERT|UNSUPPORTED_PROTOCOL)/.test(code)
        handshake.fail(isUntrusted ? 'untrusted' : NOT_TLS.test(code) ? 'plain' : 'lost', error)
      })
    } catch (error) {
      // OpenSSL has rejected this side's key or certificates.
      handshake.fail('untrusted', error as Error)
    }
  }
  // Wait for the connection, because until then Node may swap the socket's handle to try the host's next address.
  if (tcp.connecting) tcp.once('connect', begin)
  else if (!tcp.destroyed) begin()
}

/** Matches a TLS socket to its TCP socket, because Node offers no public link between them. */
const endpointsOf = (socket: Socket): string =>
  `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress} ${socket.localPort}`

/** Accepts TLS connections through a `tls.Server` that never listens, because a bare `TLSSocket` does not verify client certificates. */
class Acceptor {
  readonly #server: Server
  readonly #authorities: readonly { caKey: string; publicKey: KeyObject }[]
  readonly #hasClientCa: boolean
  readonly #handshakes = new Map<string, Handshake>()

  constructor({ secrets, names, own = {} }: TlsServerSettings) {
    const tls = nodeTls()
    const caKeys = secrets.map(caKeyOf)
    this.#hasClientCa = own.clientCa !== undefined
    this.#authorities = caKeys.map((caKey) => ({ caKey, publicKey: caPublicKeyOf(caKey) }))
    const ca = [...caKeys.map(trustAnchorOf), ...(own.clientCa === undefined ? [] : [own.clientCa])]
    // Session resumption is disabled, so every connection must present its certificate.
    const common = { ...PROTOCOL, ca, honorCipherOrder: true, secureOptions: constants.SSL_OP_NO_TICKET }
    const pairs = secrets.map((secret) => makeNodeCertificate(secret, names))
    const contexts = new Map(
      pairs.map((pair, index) => [serverNameOf(caKeys[index]), tls.createSecureContext({ ...common, ...pair })]),
    )
    const [first] = contexts.values()
    this.#server = tls.createServer({
      ...common,
      // Use the secret's oldest line, because a client's CA file does not cover a line that was just added.
      ...(own.cert === undefined ? pairs.at(-1) : { cert: own.cert, key: own.key }),
      requestCert: true,
      // Clients with tokens have no certificate. `#peerOf` decides what a certificate proves.
      rejectUnauthorized: false,
      SNICallback: (name, choose) =>
        choose(null, name.endsWith(DERIVED_DOMAIN) ? (contexts.get(name) ?? first) : undefined),
    })
    this.#server.on('tlsClientError', (_error, socket) => socket.destroy())
    this.#server.on('secureConnection', (socket) => {
      const handshake = this.#handshakes.get(endpointsOf(socket))
      if (handshake === undefined) socket.destroy()
      else handshake.succeed(socket, this.#peerOf(socket))
    })
  }

  accept(tcp: Socket, done: OnHandshake): void {
    const endpoints = endpointsOf(tcp)
    const handshake = new Handshake(tcp, (result) => {
      if (this.#handshakes.get(endpoints) === handshake) this.#handshakes.delete(endpoints)
      done(result)
    })
    // A socket that was reset has no remote address.
    if (tcp.destroyed || tcp.remoteAddress === undefined) return void tcp.destroy()
    this.#handshakes.set(endpoints, handshake)
    this.#server.emit('connection', tcp.setNoDelay(true))
  }

  /** OpenSSL has verified the chain against all CAs. A peer is a node only if a derived CA signed its certificate directly, whatever names it has. */
  #peerOf(socket: TLSSocket): TlsPeer {
    const certificate = socket.authorized ? socket.getPeerX509Certificate() : undefined
    if (certificate === undefined) {
      const isRejected = this.#hasClientCa && socket.getPeerX509Certificate() !== undefined
      return isRejected ? { kind: 'rejected', fault: String(socket.authorizationError) } : UNKNOWN
    }
    const authority = this.#authorities.find(({ publicKey }) => certificate.verify(publicKey))
    if (authority !== undefined) return { kind: 'node', caKey: authority.caKey }
    const name: unknown = certificate.toLegacyObject().subject?.CN
    return typeof name === 'string' ? { kind: 'certificate', name } : { kind: 'rejected', fault: 'no single CN' }
  }
}

const acceptors = new WeakMap<TlsServerSettings, Acceptor>()

function accept(tcp: Socket, settings: TlsServerSettings, done: OnHandshake): void {
  const acceptor = acceptors.getOrInsertComputed(settings, () => new Acceptor(settings))
  acceptor.accept(tcp, done)
}

export const opensslTls: Tls = { connect, accept }
