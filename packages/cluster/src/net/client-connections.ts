// The binary protocol connections of clients and commands to this node, with their memory limits and backpressure.

import type { Socket } from 'node:net'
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
import { GREETING_BYTES_MAX, type Incoming } from './access/admission.js'
import { authenticateClient, mayKnowPartition, nameOfCaller } from './access/client-authentication.js'
import { type AppendManyArguments, checkAppendMany, runAppendMany } from './calls/append-many.js'
import type { Followed } from './calls/node-calls.js'
import { errorForClient } from './client-errors.js'
import { otherVersion, WRONG_KEY } from './links.js'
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
import type { Hello, NodeMessage, Receipt, RefusalMessage } from './wire/messages.js'
import { SHORT_VERSION, shortHeadOfRead } from './wire/short-messages.js'
import { TOO_LARGE_TO_UNPACK, UNPACKED_BYTES_MAX } from './wire/unpacked-size.js'

export interface ClientLimits {
  /** While a connection has so much in flight, no further call of it is read. */
  bytesMax: number
  /** Beyond this for all of them together, the one that has most is hung up on. */
  allBytesMax: number
  /** How long a connection may take to greet, or to continue a frame that it has begun. */
  stallMs: number
}

export interface ClientConnectionsOptions extends Partial<ClientLimits> {
  machine: Pick<Machine, 'after' | 'nowMs' | 'soon'>
  hello: () => Hello
  /** Runs a call, if the caller has the right. Name and arguments may be anything. */
  answer: (name: string, args: readonly unknown[], caller: Caller) => unknown
  /** Left out: the node has no secret. */
  authenticator?: Authenticator | undefined
  /** Makes these the connections of a data thread, whose port wants this key. */
  key?: string
  /** A client that appends or reads at the wrong port is told the right one. The call still goes to `answer`. */
  routeOf?: RouteOf
  /** A client has greeted at this data thread's port. */
  onReached?: () => void
  /** What the node's other threads have in flight, which counts towards `allBytesMax` too. */
  bytesElsewhere?: () => number
}

const LIMITS: ClientLimits = { bytesMax: 16 * 1024 * 1024, allBytesMax: 512 * 1024 * 1024, stallMs: 30_000 }
/** What a call that waits counts for at least, beside its own bytes; one that reads counts for what it may be given. */
const CALL_BYTES = 1024
const READ_BYTES = 1024 * 1024
/** What an answer to `read` has around its batches, at most. */
const READ_HEAD_BYTES = 128
/** No receipt joins this many unsent bytes. There is room for those of many partitions at once. */
const RECEIPTS_BYTES_MAX = 64 * 1024

/**
 * A client greets, and then only sends calls. A connection's bytes *in flight* are those of its unanswered calls, of a partly received
 * frame, and of answers that it has not read.
 *
 * Invariant: `#bytes` is the sum of all connections' `bytes`, and is at most `allBytesMax` between two events.
 */
export class ClientConnections {
  readonly #options: ClientConnectionsOptions & ClientLimits
  readonly #connections = new Set<BinaryConnection>()
  #bytes = 0

  constructor(options: ClientConnectionsOptions) {
    this.#options = { ...LIMITS, ...options }
  }

  /** What all connections have in flight. */
  get bytes(): number {
    return this.#bytes
  }

  /** `incoming` may be left out for a plain socket that no `Admission` has seen. */
  accept(socket: Socket, incoming: Admittance = withoutAdmission(socket)): void {
    const connection = new BinaryConnection(incoming, this.#options, (bytes) => this.#count(bytes))
    this.#connections.add(connection)
    socket.on('close', () => this.#end(connection))
  }

  /** Tells the clients that wait for appends to the partition that its batches are slowly arriving at another replica. */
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

type Admittance = Omit<Incoming, 'head' | 'address'>

const withoutAdmission = (socket: Socket): Admittance => ({
  socket,
  peer: undefined,
  admit() {},
  count() {},
  refuse: (_reason, farewell) => void (farewell === undefined ? socket.destroy() : socket.end(farewell)),
})

class BinaryConnection {
  /** In flight. */
  bytes = 0
  readonly #incoming: Admittance
  readonly #socket: Socket
  readonly #options: ClientConnectionsOptions & ClientLimits
  readonly #onCount: (bytes: number) => void
  readonly #frames = new LongFrames(GREETING_BYTES_MAX)
  readonly #inflow: Inflow
  readonly #writes: GatheredWrites
  #announcer: RouteAnnouncer | undefined
  /** The partitions of the appends that have no answer yet, by their ids. Only for a client that wants receipts. */
  #appends: Map<number, readonly unknown[]> | undefined
  /** Received, and no whole frame that was dealt with. */
  #unreadBytes = 0
  #heardMs: number
  #timer: Timer
  /** The newest one that both sides speak. */
  #version = 0
  #caller: Caller = PLAIN_CALLER
  /** No call is read, and no byte counts as in flight, before the greeting is accepted. */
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
    this.#options = options
    this.#onCount = onCount
    this.#inflow = new Inflow(machine)
    this.#heardMs = machine.nowMs()
    this.#timer = machine.after(stallMs, () => this.#look())
    this.#writes = new GatheredWrites(machine, socket)
    if (!this.#greetsLast) socket.write(encodeMessage(options.hello()))
    socket.on('data', (chunk: Buffer) => {
      this.#heardMs = machine.nowMs()
      // Reading may free the chunk.
      const bytes = chunk.length
      this.#unreadBytes += bytes
      this.#frames.add(chunk)
      if (this.#stage === 'greeted') this.#count(bytes)
      this.#read()
      if (this.#inflow.add(bytes, this.#frames.isInsideFrame))
        this.#sendReceipt({ to: 'receipt', bytes: this.#inflow.bytes })
    })
  }

  /** A client without the port's key or the credentials learns nothing about the node. */
  get #greetsLast(): boolean {
    return this.#options.key !== undefined || this.#options.authenticator !== undefined
  }

  replicating(partition: string): void {
    const calls = [...(this.#appends ?? [])].filter(([, names]) => names.includes(partition)).map(([id]) => id)
    if (calls.length > 0 && mayKnowPartition(this.#caller, partition))
      this.#sendReceipt({ to: 'receipt', calls, partition })
  }

  /** Receipts do not pile up for a client that does not read. */
  #sendReceipt(receipt: Receipt): void {
    const socket = this.#socket
    if (this.#appends !== undefined && socket.writable && socket.writableLength < RECEIPTS_BYTES_MAX)
      writeMessage(socket, receipt)
  }

  #look(): void {
    const { machine, stallMs } = this.#options
    const isStalled = this.#unreadBytes > 0 && !this.#isPaused && machine.nowMs() - this.#heardMs >= stallMs
    if (this.#stage !== 'greeted' || isStalled) this.#socket.destroy()
    else this.#timer = machine.after(stallMs, () => this.#look())
  }

  #count(bytes: number): void {
    if (this.#isOver) return
    this.bytes += bytes
    this.#onCount(bytes)
  }

  /** Deals with the frames that are there, as long as there is room. */
  #read(): void {
    if (this.#isReading) return
    this.#isReading = true
    try {
      let isFull = false
      while (!this.#isOver && this.#socket.writable) {
        isFull = this.#stage === 'authenticating' || this.bytes - this.#unreadBytes >= this.#options.bytesMax
        const body = isFull ? undefined : this.#frames.next()
        if (body === undefined) break
        if (body === 'refused' && this.#stage === 'new') return this.#incoming.refuse('oversized')
        const unpackedBytes = decodedBytes(body)
        if (unpackedBytes > UNPACKED_BYTES_MAX) this.#refuse(TOO_LARGE_TO_UNPACK)
        else this.#receive(decodeMessage(body), 4 + body.length, unpackedBytes)
      }
      if (isFull === this.#isPaused || !this.#socket.writable) return
      this.#isPaused = isFull
      this.#heardMs = this.#options.machine.nowMs()
      if (isFull) this.#socket.pause()
      else this.#socket.resume()
    } catch {
      // It speaks another language, or what it said was damaged on its way.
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
    const waitingBytes = Math.max(unpackedBytes, name === 'read' ? READ_BYTES : CALL_BYTES)
    const isAppend = name === 'appendAll' || name === 'append'
    if (isAppend) this.#appends?.set(id, [args[0]])
    if ((isAppend || name === 'read') && typeof args[0] === 'string') this.#announce(args[0])
    this.#count(waitingBytes)
    const methods = { run: () => (name === 'probe' ? null : this.#options.answer(name, args, this.#caller)) }
    answerCall(methods, ['call', id, 'run', []], (answer) => {
      const batches = name === 'read' && answer[0] === 'answer' ? (answer[2] as Batches | null) : null
      this.#appends?.delete(id)
      if (batches !== null) requireFitting(batches)
      // A waiting `follow` reserves no room for its batches, so a full connection gets only the ends.
      if (name === 'follow' && answer[0] === 'answer' && this.bytes >= this.#options.bytesMax)
        delete (answer[2] as Followed).batches
      this.#send({ to: 'asker', answer: this.#forClient(answer) }, frameBytes + waitingBytes, isAppend, batches)
      freeBytes(batches?.bytes)
    })
  }

  /** Each part counts as a call of its own, and stops counting when it is answered: a slow partition takes no room from the others. */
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
      // Clients treat a refusal as final, and redial after a connection that just ends.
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
    const refusal = otherVersion(own, hello)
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

  /** `callBytes`: what the message takes out of flight. `batches`: those that it has, if it answers a `read`. */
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
    this.#socket.destroy()
  }
}

/** Only a log that was adopted can have such a batch. The client would hang up on its frame, and ask again for ever. */
function requireFitting({ bytes, first }: Batches): void {
  if (bytes.length + READ_HEAD_BYTES <= FRAME_BYTES_MAX) return
  const message = `the batch at offset ${first} has ${bytes.length} bytes, and a frame carries at most ${FRAME_BYTES_MAX}; read it from a node's folder with 'walrus read --dir'`
  throw new WalrusError('RECORD_TOO_LARGE', message)
}
