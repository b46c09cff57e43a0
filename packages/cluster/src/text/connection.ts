// The server's end of one text protocol connection: request pipelining, answer order and backpressure.

import { isUtf8 } from 'node:buffer'
import { setMaxListeners } from 'node:events'
import type { Socket } from 'node:net'
import { encodeError, isWalrusError, type Timer, WalrusError } from '@walrus-log/core'
import type { Machine } from '../machine.js'
import { GREETING_BYTES_MAX, type Incoming } from '../net/access/admission.js'
import { authorize } from '../net/access/authorizer.js'
import {
  acceptsWithoutToken,
  authenticateClient,
  nameOfCaller,
  TOKEN_WITHOUT_TLS,
} from '../net/access/client-authentication.js'
import { errorForClient } from '../net/client-errors.js'
import { FrameReader, frameOf, REQUEST_BYTES_MAX } from '../net/wire/frame-reader.js'
import { type Caller, PLAIN_CALLER } from '../security/access.js'
import type { Authenticator } from '../security/authenticator.js'
import { AUTH_ADVICE } from './auth-advice.js'
import type { TextHandler, TopicState } from './handler.js'
import { parseRequest, type Request } from './request.js'

/** What a client may have in flight: requests that were taken and whose answers it has not been sent. */
export interface ConnectionLimits {
  requestsMax: number
  /** Of requests and answers. An answer that is not known yet counts as a long one, unless it can only be `OK`. */
  bytesMax: number
}

/** What all connections have in flight of entries that are not stored yet. */
export interface WaitingEntries {
  bytes: number
  bytesMax: number
}

export interface ConnectionOptions {
  machine: Machine
  door: TextHandler
  authenticator: Authenticator | undefined
  limits: ConnectionLimits
  waiting: WaitingEntries
}

interface Answer {
  /** Undefined until the handler has answered. */
  frame: Buffer | undefined
  /** What it counts for in `#heldBytes`. */
  heldBytes: number
}

/** A body that was refused for its length is passed over up to here. Behind a longer one the connection ends. */
const SKIP_BYTES_MAX = 16 * 1024 * 1024
/** So long a client has to hang up, or to take its last answers from a handler that closes. */
const FAREWELL_MS = 1000
/** A client that sends nothing more may have hung up: it is taken for gone when it was not sent an answer for so long. */
const HALF_OPEN_MS = 10_000

const OK = frameOf('OK')
const EMPTY = frameOf('EMPTY')
const NO_SECRET = frameOf(
  'ERR INVALID_ARGUMENT: this node has no secret, and takes no token; leave out AUTH, or start the node with --secret-file',
)
const LATE_AUTH = frameOf('ERR INVALID_ARGUMENT: AUTH must be the first request; open a new connection for it')
const AUTH_FIRST = frameOf(
  `ERR UNAUTHENTICATED: this node needs a token, which a command takes as --token-file${AUTH_ADVICE}`,
)

const errorFrame = (message: string): Buffer => frameOf(`ERR ${message.replace(/[\r\n]+/g, ' ')}`)

/**
 * Requests of the same operation run concurrently. A different operation waits for the earlier requests, so that it sees their
 * effects. Answers leave in request order.
 *
 * Invariants: `#answers` belong to the accepted and unanswered requests, in order; `#heldBytes` is the sum of their bytes. The socket
 * is read only while there is room for more requests, so a slow client slows only itself.
 */
export class TextServerConnection {
  readonly #machine: Machine
  readonly #incoming: Incoming
  readonly #socket: Socket
  readonly #authenticator: Authenticator | undefined
  readonly #door: TextHandler
  readonly #limits: ConnectionLimits
  readonly #waiting: WaitingEntries
  readonly #frames = new FrameReader(REQUEST_BYTES_MAX)
  /** Aborted when the client stops waiting for answers. */
  readonly #gone = new AbortController()
  readonly #answers: Answer[] = []
  /** Undefined until the first request has shown who it is. */
  #caller: Caller | undefined
  #isAuthenticating = false
  #heldBytes = 0
  /** How many requests the handler has, all of them of this operation. */
  #askedCount = 0
  #operation: Request['operation'] | undefined
  /** A request that waits for those of another operation. None is taken behind it. */
  #next: { request: Request; answer: Answer } | undefined
  /** False from when the connection is to end behind the answers in flight. */
  #isTaking = true
  #isInputAtEnd = false
  #isFlushDue = false
  /** The client has not taken what was sent. */
  #isBlocked = false
  #isClosing = false
  #farewell: Timer | undefined
  #patience: Timer | undefined

  constructor(incoming: Incoming, { machine, door, authenticator, limits, waiting }: ConnectionOptions) {
    const { socket } = incoming
    this.#machine = machine
    this.#incoming = incoming
    this.#socket = socket
    this.#authenticator = authenticator
    this.#door = door
    this.#limits = limits
    this.#waiting = waiting
    if (authenticator === undefined) this.#caller = PLAIN_CALLER
    else if (!acceptsWithoutToken(authenticator, incoming.peer)) this.#frames.bytesMax = GREETING_BYTES_MAX
    // Each request in flight may listen.
    setMaxListeners(0, this.#gone.signal)
    socket.on('data', (chunk: Buffer) => {
      if (!this.#isTaking) return
      this.#frames.add(chunk)
      this.#proceed()
    })
    socket.on('end', () => {
      this.#isInputAtEnd = true
      this.#beginPatience()
      this.#proceed()
    })
    socket.on('drain', () => {
      this.#isBlocked = false
      this.#flush()
    })
    // 'close' comes behind it.
    socket.on('error', () => {})
    socket.on('close', () => this.#abandon())
  }

  /** No further request is taken, carried out or answered. */
  #abandon(): void {
    this.#patience?.cancel()
    this.#isTaking = false
    this.#answers.length = 0
    this.#next = undefined
    this.#gone.abort()
  }

  #beginPatience(): void {
    this.#patience?.cancel()
    this.#patience = this.#machine.after(HALF_OPEN_MS, () => this.#socket.destroy())
  }

  /** Answers what was taken, and ends. */
  close(): void {
    this.#isTaking = false
    this.#isClosing = true
    this.#flush()
  }

  /** Takes requests while there is room, and ends the connection where there is nothing left to do. */
  #proceed(): void {
    while (this.#isTaking && this.#hasRoom) {
      const body = this.#frames.next()
      if (body !== undefined) this.#take(body)
      else if (this.#isInputAtEnd) this.#isTaking = false
      else {
        this.#socket.resume()
        return
      }
    }
    if (this.#isTaking) this.#socket.pause()
    else if (this.#answers.length === 0) this.#end()
  }

  get #hasRoom(): boolean {
    const { requestsMax, bytesMax } = this.#limits
    if (this.#isAuthenticating) return false
    return (
      !this.#isBlocked && this.#next === undefined && this.#answers.length < requestsMax && this.#heldBytes < bytesMax
    )
  }

  /** A first request other than `AUTH` is carried out if the client needs no token. */
  #authenticate(first: Buffer | 'refused'): void {
    const incoming = this.#incoming
    if (first === 'refused' && this.#frames.bytesMax === GREETING_BYTES_MAX) {
      this.#abandon()
      return incoming.refuse('oversized', AUTH_FIRST)
    }
    const request = first === 'refused' ? first : parseRequest(first)
    const token = typeof request !== 'string' && request.operation === 'AUTH' ? request.token : undefined
    this.#isAuthenticating = true
    authenticateClient(this.#authenticator, incoming, token, {
      onAccepted: (caller) => {
        this.#caller = caller
        this.#isAuthenticating = false
        this.#frames.bytesMax = REQUEST_BYTES_MAX
        if (!this.#isTaking) return
        if (token === undefined) this.#take(first)
        else this.#settle(this.#expect(0), OK)
        this.#proceed()
      },
      onRefused: (error) => {
        // The client would take an error for the answer to a `PUT` that may be stored.
        const isSafe = this.#answers.length === 0
        const advice = token === undefined && error.code === 'UNAUTHENTICATED' ? AUTH_ADVICE : ''
        this.#abandon()
        return isSafe ? errorFrame(error.message + advice) : undefined
      },
    })
  }

  #take(body: Buffer | 'refused'): void {
    if (this.#caller === undefined) return this.#authenticate(body)
    if (body === 'refused') {
      this.#settle(this.#expect(0), frameOf('ERR invalid frame length'))
      if (this.#frames.skipBytes > SKIP_BYTES_MAX) this.#isTaking = false
      return
    }
    const request = parseRequest(body)
    if (typeof request === 'string') {
      this.#settle(this.#expect(0), frameOf(`ERR ${request}`))
      return
    }
    if (request.operation === 'AUTH') return this.#settle(this.#expect(0), this.#refusalOfAuth)
    const isShort = request.operation === 'PUT' || request.operation === 'REGISTER'
    const answer = this.#expect(isShort ? body.length : REQUEST_BYTES_MAX)
    if (this.#askedCount > 0 && request.operation !== this.#operation) this.#next = { request, answer }
    else this.#ask(request, answer)
  }

  get #refusalOfAuth(): Buffer {
    if (this.#authenticator === undefined) return NO_SECRET
    return this.#incoming.peer === undefined ? errorFrame(`UNAUTHENTICATED: ${TOKEN_WITHOUT_TLS}`) : LATE_AUTH
  }

  #expect(heldBytes: number): Answer {
    const answer: Answer = { frame: undefined, heldBytes }
    this.#answers.push(answer)
    this.#heldBytes += heldBytes
    return answer
  }

  #ask(request: Request, answer: Answer): void {
    const door = this.#door
    const { signal } = this.#gone
    const settle = (frame: Buffer) => {
      this.#settle(answer, frame, this.#answers.length === 1)
      this.#answered()
    }
    const fail = (error: unknown) => {
      this.#fail(request, answer, error)
      this.#answered()
    }
    this.#operation = request.operation
    this.#askedCount++
    try {
      authorize(this.#caller!, request)
    } catch (error) {
      return fail(error)
    }
    switch (request.operation) {
      case 'PUT':
        this.#put(request, signal).then(() => settle(OK), fail)
        break
      case 'GET':
        door
          .get(request.topic, signal)
          .then((payload) => settle(payload ? frameOf('OK ', asUtf8(payload)) : EMPTY), fail)
        break
      case 'FETCH':
        door
          .fetch(request.topic, request.segment, request.offset, signal)
          .then((entry) => settle(entry ? frameOf(`OK ${entry.next} `, asUtf8(entry.payload)) : EMPTY), fail)
        break
      case 'REGISTER':
        door.register(request.topic, this.#caller).then(() => settle(OK), fail)
        break
      case 'STATE':
        door.state(request.topic).then((state) => settle(frameOf(stateText(state))), fail)
        break
      case 'METRICS':
        door.metrics().then((metrics) => settle(frameOf(JSON.stringify(metrics, null, 2))), fail)
    }
  }

  async #put({ topic, payload }: Extract<Request, { operation: 'PUT' }>, signal: AbortSignal): Promise<void> {
    const waiting = this.#waiting
    if (waiting.bytes + payload.length > waiting.bytesMax) {
      const message = `this node already buffers its limit of ${waiting.bytesMax} bytes of entries; retry later, or try another node`
      throw new WalrusError('RESOURCE_EXHAUSTED', message)
    }
    waiting.bytes += payload.length
    try {
      await this.#door.put(topic, payload, signal)
    } finally {
      waiting.bytes -= payload.length
    }
  }

  #answered(): void {
    this.#askedCount--
    if (this.#askedCount > 0 || this.#next === undefined) return
    const { request, answer } = this.#next
    this.#next = undefined
    this.#ask(request, answer)
    this.#proceed()
  }

  /** `isAlone`: no other answer could leave with it. */
  #settle(answer: Answer, frame: Buffer, isAlone = false): void {
    answer.frame = frame
    this.#heldBytes += frame.length - answer.heldBytes
    answer.heldBytes = frame.length
    if (answer !== this.#answers[0] || this.#isFlushDue) return
    if (isAlone) return this.#flush()
    // Behind all that this turn of the event loop still brings, so that its answers leave with one write.
    this.#isFlushDue = true
    this.#machine.soon(() => this.#flush())
  }

  #fail(request: Request, answer: Answer, error: unknown): void {
    const code = isWalrusError(error) ? error.code : undefined
    if (code === 'FORBIDDEN') this.#incoming.count('forbidden', nameOfCaller(this.#caller))
    if (request.operation === 'PUT' && (code === undefined || code === 'UNKNOWN_OUTCOME')) {
      this.#giveUp(answer)
    } else if (code === 'UNKNOWN_TOPIC' && request.operation !== 'METRICS') {
      this.#settle(answer, frameOf(`ERR unknown topic ${request.topic}`))
    } else {
      this.#settle(answer, errorFrame(errorForClient(encodeError(error), this.#caller!).message))
    }
  }

  /** The connection ends in place of this answer, and of all behind it: a client knows by that, that it knows nothing. */
  #giveUp(answer: Answer): void {
    const index = this.#answers.indexOf(answer)
    if (index === -1) return
    this.#answers.length = index
    this.#next = undefined
    this.#isTaking = false
    this.#proceed()
  }

  #flush(): void {
    this.#isFlushDue = false
    // What is in flight at the end has its bound, and need not wait.
    if (this.#isBlocked && this.#isTaking) return
    const frames: Buffer[] = []
    for (const { frame } of this.#answers) {
      if (frame === undefined) break
      frames.push(frame)
      this.#heldBytes -= frame.length
    }
    if (frames.length > 0) {
      this.#answers.splice(0, frames.length)
      if (this.#patience !== undefined) this.#beginPatience()
      // One piece for one write: there are clients that read an answer's length, and its text, by one call each.
      this.#isBlocked = !this.#socket.write(frames.length === 1 ? frames[0] : Buffer.concat(frames))
    }
    this.#proceed()
  }

  #end(): void {
    const socket = this.#socket
    if (socket.destroyed) return
    if (!socket.writableEnded) {
      this.#gone.abort()
      // What still comes is read and dropped. Were it left, the system would reset the connection, and answers could be lost.
      socket.resume()
      socket.end(() => this.#limitFarewell())
    }
    if (this.#isClosing) this.#limitFarewell()
  }

  #limitFarewell(): void {
    this.#farewell ??= this.#machine.after(FAREWELL_MS, () => this.#socket.destroy())
  }
}

function asUtf8(payload: Uint8Array): Uint8Array {
  return isUtf8(payload) ? payload : Buffer.from(Buffer.from(payload).toString())
}

/** Clients were promised this order. */
function stateText(state: TopicState): string {
  const { current_segment, leader_node, last_sealed_entry_offset, sealed_segments, segment_leaders } = state
  return JSON.stringify({ current_segment, leader_node, last_sealed_entry_offset, sealed_segments, segment_leaders })
}
