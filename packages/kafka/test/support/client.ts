import { createHash, createHmac, pbkdf2Sync } from 'node:crypto'
import net from 'node:net'
import type { Duplex } from 'node:stream'
import {
  APIS,
  type ApiName,
  type ClientRequest,
  type ClientResponse,
  decodeResponse,
  ErrorCode,
  encodeRequest,
  LENGTH_BYTES,
} from '#kafka/wire/index.js'

/** The connection closed before the response arrived. */
export class Disconnected extends Error {}

interface Pending {
  correlationId: number
  onFrame(frame: Buffer): void
  reject(error: Error): void
}

export const errorName = (code: number): string =>
  Object.entries(ErrorCode).find(([, known]) => known === code)?.[0] ?? `error ${code}`

export const latestVersion = (name: ApiName): number => APIS[name].versions[1]

/** Every version of an API that the listener offers. */
export function versionsOf(name: ApiName): number[] {
  const [min, max] = APIS[name].versions
  return Array.from({ length: max - min + 1 }, (_, index) => min + index)
}

/** One connection to a broker, over a real or simulated socket. It has no timeouts or retries. */
export class KafkaClient {
  readonly closed: Promise<void>
  isClosed = false
  readonly #socket: Duplex
  readonly #clientId: string
  readonly #pending: Pending[] = []
  #received: Buffer = Buffer.alloc(0)
  #correlationId = 0

  constructor(socket: Duplex, clientId = 'test') {
    this.#socket = socket
    this.#clientId = clientId
    socket.on('data', (chunk: Buffer) => this.#receive(chunk)).on('error', () => {})
    this.closed = new Promise((resolve) => {
      socket.on('close', () => {
        this.#end(new Disconnected('the connection has ended'))
        resolve()
      })
    })
  }

  /** Connects to a loopback port. */
  static to(port: number, clientId?: string): KafkaClient {
    return new KafkaClient(net.connect({ host: '127.0.0.1', port, noDelay: true }), clientId)
  }

  /** Sends the request immediately, even if others are in flight. Omitted fields get their defaults. */
  send<Name extends ApiName>(
    name: Name,
    request: ClientRequest<Name> = {},
    version = latestVersion(name),
  ): Promise<ClientResponse<Name>> {
    return new Promise((resolve, reject) => {
      if (this.isClosed) throw new Disconnected('the connection has ended')
      const correlationId = this.post(name, request, version)
      const onFrame = (frame: Buffer): void => resolve(decodeResponse(name, version, frame).body)
      this.#pending.push({ correlationId, onFrame, reject })
    })
  }

  /** Sends a request that gets no response, such as Produce with `acks` 0. Returns its correlation id. */
  post<Name extends ApiName>(name: Name, request: ClientRequest<Name>, version = latestVersion(name)): number {
    this.write(Buffer.concat(encodeRequest(name, version, ++this.#correlationId, this.#clientId, request)))
    return this.#correlationId
  }

  write(bytes: Uint8Array): void {
    this.#socket.write(bytes)
  }

  /** Resolves to the error code of the last step. */
  async plain(user: string, password: string): Promise<number> {
    const { errorCode } = await this.send('SaslHandshake', { mechanism: 'PLAIN' })
    return errorCode || (await this.#authenticate(`\0${user}\0${password}`)).errorCode
  }

  /** Resolves to the error code of the last step. Rejects if the broker does not prove that it knows the password. */
  async scram(user: string, password: string, bits: 256 | 512 = 256, nonce = 'nonce-of-a-test'): Promise<number> {
    const handshake = await this.send('SaslHandshake', { mechanism: `SCRAM-SHA-${bits}` })
    if (handshake.errorCode !== ErrorCode.NONE) return handshake.errorCode
    const first = `n=${user.replaceAll('=', '=3D').replaceAll(',', '=2C')},r=${nonce}`
    const challenge = await this.#authenticate(`n,,${first}`)
    if (challenge.errorCode !== ErrorCode.NONE) return challenge.errorCode
    const [nonces, salt, iterations] = `${challenge.authBytes}`.split(',').map((field) => field.slice(2))
    const hash = `sha${bits}`
    const hmac = (key: Buffer, text: string): Buffer => createHmac(hash, key).update(text).digest()
    const salted = pbkdf2Sync(password, Buffer.from(salt, 'base64'), Number(iterations), bits / 8, hash)
    const clientKey = hmac(salted, 'Client Key')
    const last = `c=biws,r=${nonces}`
    const exchange = `${first},${challenge.authBytes},${last}`
    const signature = hmac(createHash(hash).update(clientKey).digest(), exchange)
    const proof = Buffer.from(clientKey.map((byte, at) => byte ^ signature[at]))
    const { errorCode, authBytes } = await this.#authenticate(`${last},p=${proof.toString('base64')}`)
    const expected = `v=${hmac(hmac(salted, 'Server Key'), exchange).toString('base64')}`
    if (errorCode === ErrorCode.NONE && `${authBytes}` !== expected) throw new Error('the broker has a wrong signature')
    return errorCode
  }

  #authenticate(text: string): Promise<ClientResponse<'SaslAuthenticate'>> {
    return this.send('SaslAuthenticate', { authBytes: Buffer.from(text) })
  }

  /** Pending requests reject with `Disconnected`. */
  close(): void {
    this.#end(new Disconnected('the client has closed the connection'))
  }

  #end(error: Error): void {
    this.isClosed = true
    this.#socket.destroy()
    for (const { reject } of this.#pending.splice(0)) reject(error)
  }

  #receive(chunk: Buffer): void {
    this.#received = this.#received.length === 0 ? chunk : Buffer.concat([this.#received, chunk])
    while (!this.isClosed && this.#received.length >= LENGTH_BYTES) {
      const end = LENGTH_BYTES + this.#received.readInt32BE(0)
      if (this.#received.length < end) return
      const frame = this.#received.subarray(LENGTH_BYTES, end)
      this.#received = this.#received.subarray(end)
      try {
        const [pending] = this.#pending
        if (frame.readInt32BE(0) !== pending?.correlationId)
          throw new Error(`the answer to request ${frame.readInt32BE(0)} came in place of ${pending?.correlationId}`)
        pending.onFrame(frame)
        this.#pending.shift()
      } catch (error) {
        this.#end(error as Error)
      }
    }
  }
}
