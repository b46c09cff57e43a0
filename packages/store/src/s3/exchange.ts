// One HTTP request and its response, without S3 logic or retries.

import http, { type ClientRequest, type IncomingHttpHeaders, type IncomingMessage } from 'node:http'
import https from 'node:https'
import { urlToHttpOptions } from 'node:url'
import { whenAborted } from '@walrus-log/core'
import type { ProxyVariables } from '../proxy.js'
import { diagnoseSocket } from './diagnosis.js'

export interface ResponseHead {
  status: number
  headers: IncomingHttpHeaders
}

export interface BodyBuffer {
  bytesMax: number
  /** At least `bytesMax` long. */
  into?: Uint8Array | undefined
}

export interface HttpResponse extends ResponseHead {
  body: Uint8Array
  /** The body exceeded `bytesMax`, and is incomplete. */
  isTooLong: boolean
}

export interface HttpExchange {
  method: string
  path: string
  headers: http.OutgoingHttpHeaders
  body: readonly Uint8Array[]
  /** May throw to reject the response before its body is read. */
  roomFor(head: ResponseHead): BodyBuffer
  onProgress(): void
  onSent: ((bytes: number) => void) | undefined
  signal: AbortSignal
}

/** A body is written in steps of this size, so that a slow upload shows progress. */
const STEP_BYTES = 256 * 1024
/** How long idle connections are kept: longer than an idle writer's commit interval, and shorter than the idle timeouts of routers. */
const IDLE_MS_MAX = 15_000
const IDLE_SOCKETS_MAX = 32

/** A connection pool for one server. Idle connections do not keep the process alive. */
export class ConnectionPool {
  readonly #client: typeof http | typeof https
  readonly #options: http.RequestOptions & { agent: http.Agent }

  constructor(url: URL, proxyEnv?: ProxyVariables) {
    this.#client = url.protocol === 'https:' ? https : http
    const { hostname, port } = urlToHttpOptions(url)
    const agent = new this.#client.Agent({
      keepAlive: true,
      timeout: IDLE_MS_MAX,
      maxFreeSockets: IDLE_SOCKETS_MAX,
      proxyEnv,
    })
    this.#options = { hostname, port, agent }
  }

  /** Rejects with a `S3Failure`, or with the signal's reason. Once settled, it no longer accesses the request or response buffers. */
  exchange({ method, path, headers, body, roomFor, onProgress, onSent, signal }: HttpExchange): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted()
      const request = this.#client.request({ ...this.#options, method, path, headers })
      let response: IncomingMessage | undefined
      const fail = (error: unknown): void => {
        response?.removeAllListeners('data')
        request.destroy()
        reject(error)
      }
      whenAborted(signal, () => fail(signal.reason))
      // A server may reject a request and disconnect before reading the body. Its response is then more informative than the write error.
      request.on('error', (error) => response?.complete || fail(diagnoseSocket(error)))
      request.on('response', (incoming) => {
        response = incoming.on('error', (error) => fail(diagnoseSocket(error)))
        const head = { status: incoming.statusCode ?? 0, headers: incoming.headers }
        try {
          receive(incoming, roomFor(head), onProgress, (bytes, isTooLong) => {
            if (isTooLong || !request.writableFinished) request.destroy()
            resolve({ ...head, body: bytes, isTooLong })
          })
        } catch (error) {
          fail(error)
        }
      })
      send(request, slices(body, STEP_BYTES), (bytes) => {
        onProgress()
        onSent?.(bytes)
      })
    })
  }

  close(): void {
    this.#options.agent.destroy()
  }
}

/** Views of the parts, none longer than `bytesMax`. */
export function* slices(parts: readonly Uint8Array[], bytesMax: number): Generator<Uint8Array, undefined> {
  for (const part of parts) {
    for (let position = 0; position < part.length; position += bytesMax)
      yield part.subarray(position, position + bytesMax)
  }
}

/** Node combines the writes of one turn into one system call, so many small parts cost no more than a single large one. */
function send(request: ClientRequest, rest: Iterator<Uint8Array, undefined>, onSent: (bytes: number) => void): void {
  for (let bytes = 0; !request.destroyed;) {
    const { value: slice } = rest.next()
    if (slice === undefined) return void request.end()
    bytes += slice.length
    if (bytes < STEP_BYTES) request.write(slice)
    else {
      return void request.write(slice, (error) => {
        if (error) return
        onSent(bytes)
        send(request, rest, onSent)
      })
    }
  }
}

function receive(
  response: IncomingMessage,
  { bytesMax, into }: BodyBuffer,
  onProgress: () => void,
  done: (body: Uint8Array, isTooLong: boolean) => void,
): void {
  const target = into && Buffer.from(into.buffer, into.byteOffset, into.length)
  const chunks: Buffer[] = []
  let length = 0
  const finish = (isTooLong: boolean): void => {
    response.removeAllListeners('data').off('end', onEnd)
    done(into?.subarray(0, length) ?? Buffer.concat(chunks), isTooLong)
  }
  const onEnd = (): void => finish(false)
  response.on('end', onEnd).on('data', (chunk: Buffer) => {
    if (length + chunk.length > bytesMax) return finish(true)
    if (target === undefined) chunks.push(chunk)
    // `set` and `copy` write unaligned data to shared memory byte by byte, which takes ten times as long.
    else target.fill(chunk, length, length + chunk.length)
    length += chunk.length
    onProgress()
  })
}
