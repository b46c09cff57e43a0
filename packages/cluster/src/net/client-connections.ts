// The binary protocol connections of clients and commands to this node, with their memory limits and backpressure.

import type { Socket } from 'node:net'
import { isQueuePoll, type QueueRequest } from '@walrus-log/actors/internal/log/queue/protocol/messages.js'
import {
  type AnswerMessage,
  answerCall,
  type CallMessage,
  encodeError,
  freeBytes,
  type Timer,
  WalrusError,
} from '@walrus-log/core'
import type { Machine } from '../machine.js'
import type { Batches } from '../replication/storage/replica-log.js'
import { type Caller, PLAIN_CALLER } from '../security/access.js'
import type { Authenticator } from '../security/authenticator.js'
import { type AdmittedConnection, GREETING_BYTES_MAX } from './access/admission.js'
import { authenticateClient, mayKnowPartition, nameOfCaller } from './access/client-authentication.js'
import { type AppendManyArguments, checkAppendMany, runAppendMany } from './calls/append-many.js'
import { type CallSource, type FollowResult, isGathered, POLL_BYTES_MAX } from './calls/node-calls.js'
import { unpackArguments } from './calls/packed-batches.js'
import { errorForClient } from './client-errors.js'
import { peerRefusal, WRONG_KEY } from './links.js'
import { isSameKey, RouteAnnouncer, type RouteOf } from './routes.js'
import {
  decodedBytes,
  decodeMessage,
  encodeMessage,
  FRAME_BYTES_MAX,
  LongFrames,
  writeMessage,
  writeShort,
} from './wire/binary-protocol.js'
import { GatheredWrites } from './wire/gathered-writes.js'
import { Inflow } from './wire/inflow.js'
import type { Hello, NodeMessage, ProgressReceipt, RefusalMessage } from './wire/messages.js'
import { SHORT_VERSION, shortHeadOfRead } from './wire/short-messages.js'
import { TOO_LARGE_TO_UNPACK, UNPACKED_BYTES_MAX } from './wire/unpacked-size.js'

export interface ClientLimits {
  /** The node stops reading from a connection while it has this many bytes in flight. */
  bytesMax: number
  /** If all connections together exceed this, the one with the most bytes in flight is closed. */
  allBytesMax: number
  /** How long a client may take to send its greeting, or may pause in the middle of a frame. */
  stallMs: number
}

export interface ClientConnectionsOptions extends Partial<ClientLimits> {
  machine: Pick<Machine, 'after' | 'nowMs' | 'soon'>
  hello: () => Hello
  /** Runs a call if the caller has the right. The name and arguments are untrusted. */
  answer: (name: string, args: readonly unknown[], caller: Caller, source?: CallSource) => unknown
  /** Omitted if the node has no secret. */
  authenticator?: Authenticator | undefined
  /** Set on a data thread, whose port requires this key. */
  key?: string
  /** Finds the correct port to announce to a client that appends or reads at the wrong port. The call is still passed to `answer`. */
  routeOf?: RouteOf
  /** Called when a client has sent its greeting to this data thread's port. */
  onReached?: () => void
  /** The bytes in flight on the node's other threads, which also count towards `allBytesMax`. */
  bytesElsewhere?: () => number
}

const LIMITS: ClientLimits = { bytesMax: 16 * 1024 * 1024, allBytesMax: 512 * 1024 * 1024, stallMs: 30_000 }
/** The minimum bytes counted as in flight for a pending call, on top of its own size. A read counts more, to reserve room for its answer. */
const CALL_BYTES = 1024
const READ_BYTES = 1024 * 1024
/** The maximum overhead of an answer to `read`, excluding its batches. */
const READ_HEAD_BYTES = 128
/** Receipts are dropped while this many bytes are waiting to be sent. The limit leaves room for the receipts of many partitions. */
const RECEIPTS_BYTES_MAX = 64 * 1024

/**
 * A client greets, and then only sends calls. A connection's bytes *in flight* are those of its unanswered calls, of a partly received
 * frame, and of answers that the client has not read.
 *
 * Invariant: `#bytes` is the sum of all connections' `bytes`, and is at most `allBytesMax` between events.
 */
export class ClientConnections {
  readonly #options: ClientConnectionsOptions & ClientLimits
  readonly #connections = new Set<BinaryConnection>()
  #bytes = 0

  constructor(options: ClientConnectionsOptions) {
    this.#options = { ...LIMITS, ...options, hello: () => ({ ...options.hello(), readsPastPolls: true }) }
  }

  /** The bytes in flight across all connections. */
  get bytes(): number {
    return this.#bytes
  }

  /** `incoming` may be omitted for a plain socket that bypasses `ConnectionAdmission`. */
  accept(socket: Socket, incoming: Admittance = withoutAdmission(socket)): void {
    const connection = new BinaryConnection(incoming, this.#options, (bytes) => this.#count(bytes))
    this.#connections.add(connection)
    socket.on('close', () => this.#end(connection))
  }

  /** Notifies clients with pending appends to the partition that replication is slow but making progress. */
  replicating(partition: string): void {
    for (const connection of this.#connections) connection.replicating(partition)
  }

  #count(bytes: number): void {
    this.#bytes += bytes
    if (bytes <= 0) return
    const bytesMax = Math.max(this.#options.allBytesMax - (this.#options.bytesElsewhere?.() ?? 0), 0)
    while (this.#bytes > bytesMax)
      this.#end([...this.#connections].reduce((most, each) => (each.bytes > most.bytes ? each : most)))
  }

  #end(connection: BinaryConnection): void {
    if (!this.#connections.delete(connection)) return
    this.#bytes -= connection.bytes
    connection.end()
  }
}

type Admittance = Omit<AdmittedConnection, 'head' | 'address'>

const withoutAdmission = (socket: Socket): Admittance => ({
  socket,
  peer: undefined,
  admit() {},
  count() {},
  refuse: (_reason, farewell) => void (farewell === undefined ? socket.destroy() : socket.end(farewell)),
})

class BinaryConnection implements CallSource {
  /** Bytes in flight. */
  bytes = 0
  readonly onClosed = new Set<() => void>()
  readonly port: number | undefined
  wasHungUp = false
  /** The part of `bytes` that belongs to polls of queues. They may wait for a later call on this connection, so they must not keep it from being read. */
  #pollBytes = 0
  readonly #incoming: Admittance
  readonly #socket: Socket
  readonly #options: ClientConnectionsOptions & ClientLimits
  readonly #onCount: (bytes: number) => void
  readonly #frames = new LongFrames(GREETING_BYTES_MAX)
  readonly #inflow: Inflow
  readonly #writes: GatheredWrites
  #announcer: RouteAnnouncer | undefined
  /** The partitions of unanswered appends, by call id. Set only if the client wants receipts. */
  #appends: Map<number, readonly unknown[]> | undefined
  /** Bytes that were received but not yet processed as frames. */
  #unreadBytes = 0
  #lastContactMs: number
  #timer: Timer
  /** The newest protocol version that both sides support. */
  #version = 0
  #caller: Caller = PLAIN_CALLER
  /** Until the greeting is accepted, calls are not read and bytes are not counted as in flight. */
  #stage: 'new' | 'authenticating' | 'greeted' = 'new'
  #isPaused = false
  #isReading = false
  #isOver = false

  constructor(
    incoming: Admittance,
    options: ClientConnectionsOptions & ClientLimits,
    onCount: (bytes: number) => void,
  ) {
    const { socket } = incoming
    const { machine, stallMs } = options
    this.#incoming = incoming
    this.#socket = socket
    this.port = socket.remotePort
    this.#options = options
    this.#onCount = onCount
    this.#inflow = new Inflow(machine)
    this.#lastContactMs = machine.nowMs()
    this.#timer = machine.after(stallMs, () => this.#checkStalled())
    this.#writes = new GatheredWrites(machine, socket)
    if (!this.#greetsLast) socket.write(encodeMessage(options.hello()))
    socket.prependListener('end', () => {
      this.wasHungUp = !socket.writableEnded
    })
    socket.on('data', (chunk: Buffer) => {
      this.#lastContactMs = machine.nowMs()
      // Save the length first, because reading may free the chunk.
      const bytes = chunk.length
      this.#unreadBytes += bytes
      this.#frames.add(chunk)
      if (this.#stage === 'greeted') this.#count(bytes)
      this.#read()
      if (this.#inflow.add(bytes, this.#frames.isInsideFrame))
        this.#sendReceipt({ to: 'receipt', bytes: this.#inflow.bytes })
    })
  }

  /** A client learns nothing about the node until it has presented the port's key or its credentials. */
  get #greetsLast(): boolean {
    return this.#options.key !== undefined || this.#options.authenticator !== undefined
  }

  replicating(partition: string): void {
    const calls = [...(this.#appends ?? [])].filter(([, names]) => names.includes(partition)).map(([id]) => id)
    if (calls.length > 0 && mayKnowPartition(this.#caller, partition))
      this.#sendReceipt({ to: 'receipt', calls, partition })
  }

  /** Drops the receipt if the client is not reading. */
  #sendReceipt(receipt: ProgressReceipt): void {
    const socket = this.#socket
    if (this.#appends !== undefined && socket.writable && socket.writableLength < RECEIPTS_BYTES_MAX)
      writeMessage(socket, receipt)
  }

  #checkStalled(): void {
    const { machine, stallMs } = this.#options
    const isStalled = this.#unreadBytes > 0 && !this.#isPaused && machine.nowMs() - this.#lastContactMs >= stallMs
    if (this.#stage !== 'greeted' || isStalled) this.#socket.destroy()
    else this.#timer = machine.after(stallMs, () => this.#checkStalled())
  }

  #count(bytes: number): void {
    if (this.#isOver) return
    this.bytes += bytes
    this.#onCount(bytes)
  }

  /** The bytes in flight that count towards `bytesMax`. */
  get #pressingBytes(): number {
    return this.bytes - Math.min(this.#pollBytes, POLL_BYTES_MAX)
  }

  /** Processes buffered frames until the in-flight limit is reached. */
  #read(): void {
    if (this.#isReading) return
    this.#isReading = true
    try {
      let isFull = false
      while (!this.#isOver && this.#socket.writable) {
        isFull = this.#stage === 'authenticating' || this.#pressingBytes - this.#unreadBytes >= this.#options.bytesMax
        const body = isFull ? undefined : this.#frames.next()
        if (body === undefined) break
        if (body === 'refused' && this.#stage === 'new') return this.#incoming.refuse('oversized')
        const unpackedBytes = decodedBytes(body)
        if (unpackedBytes > UNPACKED_BYTES_MAX) this.#refuse(TOO_LARGE_TO_UNPACK)
        else this.#receive(decodeMessage(body), 4 + body.length, unpackedBytes)
      }
      if (isFull === this.#isPaused || !this.#socket.writable) return
      this.#isPaused = isFull
      this.#lastContactMs = this.#options.machine.nowMs()
      if (isFull) this.#socket.pause()
      else this.#socket.resume()
    } catch {
      // The client speaks another protocol, or its bytes were corrupted in transit.
      this.#socket.destroy()
    } finally {
      this.#isReading = false
    }
  }

  #receive(message: unknown, frameBytes: number, unpackedBytes: number): void {
    this.#unreadBytes -= frameBytes
    if (this.#stage === 'new') return this.#authenticate(message as Hello)
    const { call } = message as { call: CallMessage }
    const [kind, id, name, args] = call
    if (kind !== 'call' || !Number.isSafeInteger(id) || typeof name !== 'string' || !Array.isArray(args))
      throw new WalrusError('UNKNOWN_MESSAGE', 'a client may only send calls; see docs/internals/protocol.md')
    if (name === 'appendMany') this.#appendMany(id, args, frameBytes, unpackedBytes)
    else this.#call(id, name, args, frameBytes, unpackedBytes)
  }

  #call(id: number, name: string, args: readonly unknown[], frameBytes: number, unpackedBytes: number): void {
    let waitingBytes = Math.max(unpackedBytes, name === 'read' ? READ_BYTES : CALL_BYTES)
    const isAppend = name === 'appendAll' || name === 'append'
    if (isAppend) this.#appends?.set(id, [args[0]])
    if ((isAppend || name === 'read') && typeof args[0] === 'string') this.#announce(args[0])
    const pollBytes = name === 'queue' && isQueuePoll(Object(args[0]) as QueueRequest) ? frameBytes + waitingBytes : 0
    this.#pollBytes += pollBytes
    this.#count(waitingBytes)
    const run = (): unknown => {
      const unpacked = unpackArguments(name, args, (bytes) => {
        waitingBytes += bytes
        this.#count(bytes)
      })
      return name === 'probe' ? null : this.#options.answer(name, unpacked, this.#caller, this)
    }
    answerCall({ run }, ['call', id, 'run', []], (answer) => {
      const batches = name === 'read' && answer[0] === 'answer' ? (answer[2] as Batches | null) : null
      this.#appends?.delete(id)
      this.#pollBytes -= pollBytes
      if (batches !== null) requireFitting(batches)
      // No room is reserved for the batches of a `follow`, so they are omitted if the connection is at its limit.
      if (name === 'follow' && answer[0] === 'answer' && this.#pressingBytes >= this.#options.bytesMax)
        delete (answer[2] as FollowResult).batches
      const mayWait = isAppend || isGathered(name)
      this.#send({ to: 'asker', answer: this.#forClient(answer) }, frameBytes + waitingBytes, mayWait, batches)
      freeBytes(batches?.bytes)
    })
  }

  /** Each part counts as a separate call in flight until it is answered, so a slow partition does not hold back the others. */
  #appendMany(id: number, args: readonly unknown[], frameBytes: number, unpackedBytes: number): void {
    let checked: AppendManyArguments
    try {
      checked = checkAppendMany(args)
    } catch (error) {
      return this.#send(
        { to: 'asker', answer: this.#forClient(['failure', id, encodeError(error)]) },
        frameBytes,
        false,
      )
    }
    const [partitions, , lengths, batches] = checked
    const waiting: (string | undefined)[] = [...partitions]
    const partBytes = Math.max(CALL_BYTES, Math.ceil((frameBytes - batches.length + unpackedBytes) / partitions.length))
    this.#appends?.set(id, waiting)
    this.#count(partitions.length * partBytes + batches.length - frameBytes)
    runAppendMany(checked, {
      machine: this.#options.machine,
      appendAll: this.#appendAll,
      send: (results, isLast) => {
        const answers = results.map(this.#forClient)
        let callBytes = 0
        for (const [, part] of answers) {
          waiting[part] = undefined
          callBytes += partBytes + lengths[part]
        }
        if (isLast) this.#appends?.delete(id)
        this.#send(
          isLast ? { to: 'asker', answer: ['answer', id, answers] } : { to: 'parts', id, answers },
          callBytes,
          true,
        )
      },
    })
  }

  readonly #appendAll = (partition: string, firsts: boolean[], batches: Uint8Array): unknown => {
    this.#announce(partition)
    return this.#options.answer('appendAll', [partition, firsts, batches], this.#caller)
  }

  readonly #forClient = (answer: AnswerMessage): AnswerMessage => {
    if (answer[0] !== 'failure') return answer
    if (answer[2].code === 'FORBIDDEN') this.#incoming.count('forbidden', nameOfCaller(this.#caller))
    return ['failure', answer[1], errorForClient(answer[2], this.#caller)]
  }

  #announce(partition: string): void {
    const announcement = this.#announcer?.maybeAnnounce(partition)
    if (announcement !== undefined) this.#send(announcement, 0, true)
  }

  #authenticate(hello: Hello): void {
    const { key, authenticator } = this.#options
    if (key !== undefined && !isSameKey(key, hello.key)) return this.#refuse(WRONG_KEY.reason)
    this.#stage = 'authenticating'
    authenticateClient(authenticator, this.#incoming, hello.token ?? undefined, {
      onAccepted: (caller) => {
        this.#greet(hello, caller)
        this.#read()
      },
      // Clients treat a refusal as final, but redial if the connection closes without one.
      onRefused: ({ code, message }) =>
        code === 'UNAUTHENTICATED'
          ? encodeMessage({ refused: message, isFinal: false, code } satisfies RefusalMessage)
          : undefined,
    })
  }

  #greet(hello: Hello, caller: Caller): void {
    const { machine, key, routeOf, onReached } = this.#options
    const own = this.#options.hello()
    if (this.#greetsLast) this.#socket.write(encodeMessage(key === undefined ? own : ({ ...own, key } satisfies Hello)))
    if (key !== undefined) onReached?.()
    const refusal = peerRefusal(own, hello)
    if (refusal !== undefined) return this.#refuse(refusal.reason)
    if (hello.wantsRoutes === true && routeOf !== undefined) {
      this.#announcer = new RouteAnnouncer(machine, (partition) => {
        const route = routeOf(partition)
        return route === undefined || mayKnowPartition(caller, partition) ? route : undefined
      })
    }
    if (hello.wantsReceipts === true) this.#appends = new Map()
    this.#version = Math.min(own.version, hello.version)
    this.#caller = caller
    this.#stage = 'greeted'
    this.#count(this.#unreadBytes)
  }

  #refuse(reason: string): void {
    this.#socket.end(encodeMessage({ refused: reason, isFinal: false } satisfies RefusalMessage))
  }

  /** `callBytes`: the in-flight bytes that this message releases. `batches`: its batches, if it answers a `read`. */
  #send(message: NodeMessage, callBytes: number, mayWait: boolean, batches: Batches | null = null): void {
    const socket = this.#socket
    if (!socket.writable) return
    const frameBytes =
      message.to === 'asker' && batches !== null && this.#version >= SHORT_VERSION
        ? writeShort(socket, shortHeadOfRead(message.answer[1], batches), batches.bytes, this.#sent)
        : writeMessage(socket, message, this.#sent)
    if (mayWait) this.#writes.gather()
    else this.#writes.flush()
    this.#count(frameBytes - callBytes)
  }

  readonly #sent = (bytes: number): void => {
    this.#count(-bytes)
    if (this.#isPaused) this.#read()
  }

  end(): void {
    this.#isOver = true
    this.#timer.cancel()
    this.#writes.flush()
    this.#socket.destroy()
    for (const action of this.onClosed) action()
  }
}

/** Throws if a batch is too large for a frame, so that the client does not reconnect and retry forever. Only adopted logs have such batches. */
function requireFitting({ bytes, first }: Batches): void {
  if (bytes.length + READ_HEAD_BYTES <= FRAME_BYTES_MAX) return
  const message = `the batch at offset ${first} has ${bytes.length} bytes, and a frame carries at most ${FRAME_BYTES_MAX}; read it from a node's folder with 'walrus read TOPIC --dir DIR --namespace node-ID'`
  throw new WalrusError('RECORD_TOO_LARGE', message)
}
