import type { Socket } from 'node:net'
import { systemErrorCode } from '@walrus-log/core'
import { encodeMessage, MessageReader, writeMessage, writeShortly } from './frame.js'
import type { Hello, NodeMessage, Refusal } from './messages.js'
import { SHORT_VERSION } from './short-messages.js'

export type { Address } from './messages.js'

export interface LinkEvents {
  /** The other side has said who it is. Returns why it is not to be talked to, if it is not. */
  onHello(hello: Hello): Refusal | undefined
  onMessage(message: NodeMessage): void
  /** The other side does not want this node, and says why. */
  onRefused(refusal: Refusal): void
  onClosed(ending: Ending): void
}

/** Why a connection has ended: nobody listens there, or somebody who is no node, the host's name is unknown, or it was lost. */
export type Ending = 'nobody' | 'stranger' | 'nameless' | 'lost'

/** After so long without a word, the system looks whether the other host is still there. */
const KEEP_ALIVE_MS = 10_000

/** What waits for a node that does not read: more is dropped, and said again by who needs it. */
const WAITING_BYTES_MAX = 64 * 1024 * 1024

type Refused = { refused: string; isFinal?: boolean }
type First = Hello | Refused

/** One connection between two nodes, from either end. */
export class Link {
  readonly #socket: Socket
  readonly #events: LinkEvents
  readonly #messages = new MessageReader()
  /** The newest one that both sides speak, once they have greeted. */
  #version: number
  #isGreeted = false
  /** What still comes is of no interest. */
  #isOver = false
  #ending: Ending = 'lost'

  constructor(socket: Socket, own: Hello, events: LinkEvents) {
    this.#socket = socket
    this.#events = events
    this.#version = own.version
    socket.setNoDelay(true)
    socket.setKeepAlive(true, KEEP_ALIVE_MS)
    socket.write(encodeMessage(own))
    socket.on('data', (chunk: Buffer) => this.#receive(chunk))
    socket.on('error', (error) => {
      // Of a name with several addresses, the last one counts.
      const last = error instanceof AggregateError ? error.errors.at(-1) : error
      if (systemErrorCode(last) === 'ECONNREFUSED') this.#ending = 'nobody'
      if (systemErrorCode(last) === 'ENOTFOUND') this.#ending = 'nameless'
    })
    socket.on('close', () => events.onClosed(this.#ending))
  }

  /** The two have taken each other. */
  get isGreeted(): boolean {
    return this.#isGreeted
  }

  get isReady(): boolean {
    return this.#isGreeted && this.#socket.writable
  }

  #receive(chunk: Buffer): void {
    try {
      for (const message of this.#isOver ? [] : this.#messages.add(chunk)) {
        if (this.#isRefused(message as First | NodeMessage)) return
        if (this.#isGreeted) this.#events.onMessage(message as NodeMessage)
        else {
          this.#version = Math.min(this.#version, (message as Hello).version)
          this.#isGreeted = true
        }
      }
    } catch {
      // It speaks another language, or what it said was damaged on its way: the next connection begins anew.
      if (!this.#isGreeted) this.#ending = 'stranger'
      this.#socket.destroy()
    }
  }

  /** Whether one of the two does not want the other: then the connection ends. */
  #isRefused(message: First | NodeMessage): boolean {
    if ('refused' in message) {
      this.#events.onRefused({ reason: String(message.refused), isFinal: message.isFinal === true })
      this.#socket.destroy()
      return true
    }
    const refused = this.#isGreeted ? undefined : this.#events.onHello(message as Hello)
    if (refused === undefined) return false
    this.refuse(refused)
    return true
  }

  /** Ends the connection, and says why. */
  refuse({ reason, isFinal }: Refusal): void {
    this.#isOver = true
    this.#socket.end(encodeMessage({ refused: reason, isFinal } satisfies Refused))
  }

  /** Returns whether the message is on its way; it may be lost all the same. */
  send(message: NodeMessage): boolean {
    if (!this.isReady || this.#socket.writableLength > WAITING_BYTES_MAX) return false
    if (this.#version >= SHORT_VERSION) writeShortly(this.#socket, message)
    else writeMessage(this.#socket, message)
    return true
  }

  /** Ends a connection that is dead: what waits to be sent is not to arrive when the other host comes back. */
  reset(): void {
    if (this.#socket.connecting) this.#socket.destroy()
    else this.#socket.resetAndDestroy()
  }

  close(): void {
    this.#socket.destroy()
  }
}
