// One HTTP request and its answer. Knows nothing of S3 or of retries.

import http, { type ClientRequest, type IncomingHttpHeaders, type IncomingMessage } from 'node:http'
import https from 'node:https'
import { urlToHttpOptions } from 'node:url'
import { whenAborted } from '@walrus-log/core'
import { diagnoseSocket } from './diagnosis.js'

export interface Head {
  status: number
  headers: IncomingHttpHeaders
}

/** Where an answer's body goes. */
export interface Room {
  bytesMax: number
  /** Has at least `bytesMax`. */
  into?: Uint8Array | undefined
}

export interface Answer extends Head {
  body: Uint8Array
  /** The body was longer than its room, and is incomplete. */
  isTooLong: boolean
}

export interface Exchange {
  method: string
  path: string
  headers: http.OutgoingHttpHeaders
  body: readonly Uint8Array[]
  /** May throw, to refuse the answer before its body is read. */
  roomFor(head: Head): Room
  onProgress(): void
  onSent: ((bytes: number) => void) | undefined
  signal: AbortSignal
}

/** A body is written in steps of this size, so that a slow upload shows progress. */
const STEP_BYTES = 256 * 1024
/** Longer than an idle writer's pause between commits, and shorter than routers remember a connection. */
const IDLE_MS_MAX = 15_000
const IDLE_SOCKETS_MAX = 32

/** Keeps connections to one server open. An idle connection keeps no process alive. */
export class Connections {
  readonly #client: typeof http | typeof https
  readonly #options: http.RequestOptions & { agent: http.Agent }

  constructor(url: URL) {
    this.#client = url.protocol === 'https:' ? https : http
    const { hostname, port } = urlToHttpOptions(url)
    const agent = new this.#client.Agent({ keepAlive: true, timeout: IDLE_MS_MAX, maxFreeSockets: IDLE_SOCKETS_MAX })
    this.#options = { hostname, port, agent }
  }

  /** Rejects with a `Failure`, or with the signal's reason. Once it has settled, it touches neither the body nor the room. */
  exchange({ method, path, headers, body, roomFor, onProgress, onSent, signal }: Exchange): Promise<Answer> {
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
      // A server may refuse a request and close the connection before it has read the body. Its answer then says more than the write's error.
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

/** Node gathers the writes of one turn into one system call, so many small parts cost no more than one. */
function send(request: ClientRequest, rest: Iterator<Uint8Array, undefined>, onSent: (bytes: number) => void): void {
  for (let bytes = 0; !request.destroyed; ) {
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
  { bytesMax, into }: Room,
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
    // Into shared memory, `set` and `copy` move unaligned bytes one by one, which takes ten times as long.
    else target.fill(chunk, length, length + chunk.length)
    length += chunk.length
    onProgress()
  })
}
