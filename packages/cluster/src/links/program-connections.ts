import type { Socket } from 'node:net'
import { type AnswerMessage, answerCall, type CallMessage, freeBytes, WalrusError } from '@walrus-log/core'
import type { Machine, Timer } from '../machine.js'
import type { Batches } from '../partition/copy-log.js'
import { decodeMessage, encodeMessage, LongFrames, writeMessage, writeShort } from './frame.js'
import { otherVersion } from './links.js'
import type { Hello } from './messages.js'
import { SHORT_VERSION, shortHeadOfRead } from './short-messages.js'

export interface ProgramLimits {
  /** While a connection has so much in hand, no further call of it is read. */
  bytesMax: number
  /** Beyond this for all of them together, the one that has most is hung up on. */
  allBytesMax: number
  /** So long a connection may take to greet, and to go on with a frame that it has begun. */
  stallMs: number
}

export interface ProgramConnectionsOptions extends Partial<ProgramLimits> {
  machine: Pick<Machine, 'after' | 'nowMs'>
  hello: () => Hello
  /** Runs a call. Name and arguments may be anything. */
  answer: (name: string, args: readonly unknown[]) => unknown
}

const LIMITS: ProgramLimits = { bytesMax: 16 * 1024 * 1024, allBytesMax: 512 * 1024 * 1024, stallMs: 30_000 }
/** What a call that waits counts for beside its own bytes; one that reads counts for what it may be given. */
const CALL_BYTES = 1024
const READ_BYTES = 1024 * 1024

/**
 * The connections of programs and commands to this node. These greet, and then only call. A connection has *in hand* the bytes of its calls
 * that are not answered, of a frame that has begun, and of answers that it has not taken.
 *
 * Invariant: `#bytes` is the sum of all connections' `bytes`, and is at most `allBytesMax` between two events.
 */
export class ProgramConnections {
  readonly #options: ProgramConnectionsOptions & ProgramLimits
  readonly #connections = new Set<ProgramConnection>()
  #bytes = 0

  constructor(options: ProgramConnectionsOptions) {
    this.#options = { ...LIMITS, ...options }
  }

  /** What all connections have in hand. */
  get bytes(): number {
    return this.#bytes
  }

  accept(socket: Socket): void {
    const connection = new ProgramConnection(socket, this.#options, (bytes) => this.#count(bytes))
    this.#connections.add(connection)
    socket.on('close', () => this.#end(connection))
  }

  #count(bytes: number): void {
    this.#bytes += bytes
    while (this.#bytes > this.#options.allBytesMax)
      this.#end([...this.#connections].reduce((most, each) => (each.bytes > most.bytes ? each : most)))
  }

  #end(connection: ProgramConnection): void {
    if (!this.#connections.delete(connection)) return
    this.#bytes -= connection.bytes
    connection.end()
  }
}

class ProgramConnection {
  /** In hand. */
  bytes = 0
  readonly #socket: Socket
  readonly #options: ProgramConnectionsOptions & ProgramLimits
  readonly #onCount: (bytes: number) => void
  readonly #frames = new LongFrames()
  /** Received, and no whole frame that was dealt with. */
  #unreadBytes = 0
  #heardMs: number
  #timer: Timer
  /** The newest one that both sides speak. */
  #version = 0
  #isGreeted = false
  #isPaused = false
  #isReading = false
  #isOver = false

  constructor(socket: Socket, options: ProgramConnectionsOptions & ProgramLimits, onCount: (bytes: number) => void) {
    const { machine, stallMs } = options
    this.#socket = socket
    this.#options = options
    this.#onCount = onCount
    this.#heardMs = machine.nowMs()
    this.#timer = machine.after(stallMs, () => this.#look())
    socket.write(encodeMessage(options.hello()))
    socket.on('data', (chunk: Buffer) => {
      this.#heardMs = machine.nowMs()
      this.#unreadBytes += chunk.length
      this.#frames.add(chunk)
      this.#count(chunk.length)
      this.#read()
    })
  }

  #look(): void {
    const { machine, stallMs } = this.#options
    const isStalled = this.#unreadBytes > 0 && !this.#isPaused && machine.nowMs() - this.#heardMs >= stallMs
    if (!this.#isGreeted || isStalled) this.#socket.destroy()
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
      while (!this.#isOver && !this.#socket.writableEnded) {
        isFull = this.bytes - this.#unreadBytes >= this.#options.bytesMax
        const body = isFull ? undefined : this.#frames.next()
        if (body === undefined) break
        this.#receive(decodeMessage(body), 4 + body.length)
      }
      if (isFull === this.#isPaused) return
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

  #receive(message: unknown, frameBytes: number): void {
    this.#unreadBytes -= frameBytes
    if (!this.#isGreeted) {
      this.#count(-frameBytes)
      return this.#greet(message as Hello)
    }
    const { call } = message as { call: CallMessage }
    const [kind, id, name, args] = call
    if (kind !== 'call' || !Number.isSafeInteger(id) || typeof name !== 'string' || !Array.isArray(args))
      throw new WalrusError('UNKNOWN_MESSAGE', 'a program sends calls; see docs/protocol.md')
    const waitingBytes = name === 'read' ? READ_BYTES : CALL_BYTES
    this.#count(waitingBytes)
    const methods = { run: () => this.#options.answer(name, args) }
    answerCall(methods, [kind, id, 'run', []], (answer) => {
      const batches = name === 'read' && answer[0] === 'answer' ? (answer[2] as Batches | null) : null
      this.#send(answer, batches, frameBytes + waitingBytes)
      freeBytes(batches?.bytes)
    })
  }

  #greet(hello: Hello): void {
    const own = this.#options.hello()
    const refusal = otherVersion(own, hello)
    this.#version = Math.min(own.version, hello.version)
    this.#isGreeted = refusal === undefined
    if (refusal !== undefined) this.#socket.end(encodeMessage({ refused: refusal.reason, isFinal: false }))
  }

  /** `batches`: those that the answer has, if it is one to `read`. */
  #send(answer: AnswerMessage, batches: Batches | null, callBytes: number): void {
    const socket = this.#socket
    if (!socket.writable) return
    const frameBytes =
      batches !== null && this.#version >= SHORT_VERSION
        ? writeShort(socket, shortHeadOfRead(answer[1], batches), batches.bytes, this.#sent)
        : writeMessage(socket, { to: 'asker', answer }, this.#sent)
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
