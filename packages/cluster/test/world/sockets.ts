import type { Server, ServerOpts, Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { NodeMachine } from '#cluster/machine.js'
import type { Address } from '#cluster/net/wire/messages.js'
import type { Random } from '../../../core/test/support/random.js'
import type { Owner, VirtualClock } from '../../../core/test/support/virtual-clock.js'

const SEND_BUFFER_BYTES = 64 * 1024
/** The length of the prefix that names the recipient of a message between nodes. */
const ADDRESS_BYTES = 20
/** The number of bytes that a slow link delivers at a time. */
const PACKET_BYTES = 1448
export const RAFT_PORT = 6000
/** The first ephemeral port. Even ports accept connections from nodes, and odd ports from clients. */
const THREAD_PORT_MIN = 30_000
/** The first retransmission delay, which doubles with each attempt. */
const RETRANSMIT_MS_MIN = 200
const RETRANSMIT_MS_MAX = 120_000
/** The default idle time before TCP keep-alive probes start, and how long the probes last. */
const KEEP_ALIVE_MS = 7_200_000
const PROBING_MS = 10_000

interface Piece {
  what: Buffer | 'end' | 'reset'
  /** The arrival time, unless the link is cut. */
  atMs: number
  onSent: (() => void) | undefined
}

interface Listener {
  owner: Owner
  accept: (socket: Socket) => void
  options: ServerOpts
}

/**
 * Simulates TCP: written bytes arrive in order, however late, or the connection ends. While a link is cut, the sender retransmits with
 * backoff. Whole messages between nodes may be lost or duplicated, except for greetings, because the protocol must tolerate that.
 *
 * Host 7 has the address `10.0.0.7` and the name `host-7`, whose first resolved address is unusable.
 */
export class SimulatedNet {
  /** Links that deliver nothing, as `from>to`. */
  readonly cut = new Set<string>()
  /** Hosts without power. */
  readonly dark = new Set<number>()
  /** Hosts behind a firewall that allows outgoing connections, but blocks incoming ones from other nodes. */
  readonly walled = new Set<number>()
  /** Hosts whose firewall allows only the main ports. It refuses connections to thread ports, or drops their packets. */
  readonly closedThreadPorts = new Map<number, 'refuses' | 'drops'>()
  /** Hosts whose connections pass through a proxy, so that the other end sees another port. */
  readonly proxied = new Set<number>()
  /** Counts the chunks that reached thread ports from nodes and from clients, and the times that a firewall blocked such a port. */
  readonly atThreadPorts = { fromNodes: 0, fromClients: 0, stopped: 0 }
  delayMsMax = 5
  /** Bandwidth per connection. */
  bytesPerMs = Number.POSITIVE_INFINITY
  /** Slow links, keyed by `from>to`. They deliver packet by packet, and the value is each connection's rate in bytes per millisecond. */
  readonly slow = new Map<string, number>()
  lossRate = 0
  repeatRate = 0
  lateRate = 0
  lateMsMax = 2000
  /** How many chunks have arrived. */
  pieces = 0
  isStirred = false
  /** Called with all bytes that are written without TLS. */
  onPlain: ((bytes: Buffer) => void) | undefined
  readonly clock: VirtualClock
  readonly random: Random
  readonly #listeners = new Map<string, Listener>()
  #ports = 0
  #dials = 0
  readonly #sockets = new Set<SimulatedSocket>()

  constructor(clock: VirtualClock, random: Random) {
    this.clock = clock
    this.random = random
  }

  /** Whether a connection has opened or closed since the last call. */
  takeStir(): boolean {
    const { isStirred } = this
    this.isStirred = false
    return isStirred
  }

  isCut(from: number, to: number): boolean {
    return (
      from !== to && ((this.cut.size > 0 && this.cut.has(`${from}>${to}`)) || this.dark.has(from) || this.dark.has(to))
    )
  }

  delayMs(): number {
    const isLate = this.lateRate > 0 && this.random() < this.lateRate
    return this.random() * (isLate ? this.lateMsMax : this.delayMsMax)
  }

  /** One process's view of `node:net`. */
  of(owner: Owner): NodeMachine['net'] {
    const connect = ({ host, port }: Address): Socket => {
      const socket = new SimulatedSocket(this, owner)
      socket.localPort = ++this.#dials
      this.#sockets.add(socket)
      this.#connect(socket, `${host}:${port}`, RETRANSMIT_MS_MIN)
      return socket as unknown as Socket
    }
    const createServer = (...args: unknown[]): Server =>
      new SimulatedServer(
        { owner, accept: args.at(-1), options: args.at(-2) ?? {} } as Listener,
        this.#listeners,
        // Only the listener for clients passes options, so the argument count gives it an odd port and the listener for nodes an even one.
        () => THREAD_PORT_MIN + 2 * this.#ports++ + args.length - 1,
      ) as unknown as Server
    return { connect, createServer } as unknown as NodeMachine['net']
  }

  #connect(socket: SimulatedSocket, address: string, retransmitMs: number): void {
    const { owner } = socket
    const [, name, number, port] = /^(10\.0\.0\.|host-)(\d+):(\d+)$/.exec(address) ?? []
    const to = Number(number)
    this.clock.afterFor(owner, this.delayMs(), () => {
      if (socket.destroyed) return
      if (name === undefined) return void socket.destroy(systemError('ENOTFOUND'))
      const isToThread = Number(port) >= THREAD_PORT_MIN
      const isBetweenNodes = isToThread ? Number(port) % 2 === 0 : Number(port) === RAFT_PORT
      const firewall = isToThread ? this.closedThreadPorts.get(to) : undefined
      if (firewall !== undefined) this.atThreadPorts.stopped++
      if (
        firewall === 'drops' ||
        this.isCut(owner.host, to) ||
        this.isCut(to, owner.host) ||
        (isBetweenNodes && this.walled.has(to))
      ) {
        this.clock.afterFor(owner, retransmitMs, () =>
          this.#connect(socket, address, Math.min(2 * retransmitMs, RETRANSMIT_MS_MAX)),
        )
        return
      }
      const listener = this.#listeners.get(`10.0.0.${to}:${port}`)
      if (listener === undefined || listener.owner.isOver || firewall === 'refuses') {
        const errors = [systemError('EADDRNOTAVAIL'), systemError('ECONNREFUSED')]
        socket.destroy(name === 'host-' ? Object.assign(new AggregateError(errors), errors[0]) : errors[1])
        return
      }
      const accepted = new SimulatedSocket(this, listener.owner)
      accepted.setKeepAlive(listener.options.keepAlive, listener.options.keepAliveInitialDelay)
      this.#sockets.add(accepted)
      accepted.remotePort = socket.localPort + Number(this.proxied.has(owner.host))
      accepted.join(socket)
      this.clock.afterFor(listener.owner, 0, () => {
        this.isStirred = true
        listener.accept(accepted as unknown as Socket)
      })
      socket.join(accepted)
      if (isToThread) socket.dialledThreadAt = accepted.dialledThreadAt = to
      if (isBetweenNodes) socket.dialledNode = accepted.dialledNode = to
    })
  }

  /** Resets a host's connections, as when a router forgets them. With `sparesClients`, resets only those between nodes. */
  reset(host: number, sparesClients = false): void {
    for (const socket of this.#sockets) {
      if (socket.owner.host !== host || socket.connecting || (sparesClients && socket.dialledNode === 0)) continue
      socket.sendReset()
      this.clock.afterFor(socket.owner, 0, () => socket.arrive('reset'))
    }
  }

  /** The process's open connections. */
  socketsOf(owner: Owner): SimulatedSocket[] {
    return [...this.#sockets].filter((socket) => socket.owner === owner)
  }

  forget(socket: SimulatedSocket): void {
    this.#sockets.delete(socket)
  }

  /** Called when a process ends. The kernel resets its connections, unless the host has lost power. */
  end(owner: Owner, hasPower: boolean): void {
    for (const [address, listener] of this.#listeners) if (listener.owner === owner) this.#listeners.delete(address)
    for (const socket of this.#sockets) {
      if (socket.owner !== owner) continue
      this.#sockets.delete(socket)
      if (hasPower) socket.sendReset()
      else socket.vanish()
    }
  }
}

/** Creates an error without a stack trace, because capturing the stack would dominate the cost of a simulated connection. */
const systemError = (code: string): Error => ({ name: 'Error', message: code, code }) as Error

class SimulatedServer {
  maxConnections = 0
  readonly #listener: Listener
  readonly #listeners: Map<string, Listener>
  readonly #freePort: () => number
  #at: { address: string; port: number; family: string } | undefined

  constructor(listener: Listener, listeners: Map<string, Listener>, freePort: () => number) {
    this.#freePort = freePort
    this.#listener = listener
    this.#listeners = listeners
  }

  on(): this {
    return this
  }

  once(): this {
    return this
  }

  listen(wanted: number, address: string, onListening: () => void): this {
    const port = wanted || this.#freePort()
    this.#at = { address, port, family: 'IPv4' }
    this.#listeners.set(`${address}:${port}`, this.#listener)
    onListening()
    return this
  }

  address(): object {
    return this.#at!
  }

  close(onClosed: () => void = () => {}): void {
    if (this.#at !== undefined) this.#listeners.delete(`${this.#at.address}:${this.#at.port}`)
    onClosed()
  }
}

/** Extends a real stream, so that ends, errors and early writes behave as in `net.Socket`. */
export class SimulatedSocket extends Duplex {
  connecting = true
  /** The dialling end's port, at that end and as the other sees it. */
  localPort = 0
  remotePort = 0
  /** Set while this end receives nothing, although its connection stays open. */
  isStalled = false
  /** The dialled host if the connection is between nodes, otherwise 0. */
  dialledNode = 0
  /** The dialled host if the connection is to a data thread's port, otherwise 0. */
  dialledThreadAt = 0
  /** Whether a TLS handshake has succeeded at this end. */
  isEncrypted = false
  readonly owner: Owner
  readonly #net: SimulatedNet
  #other: SimulatedSocket | undefined
  #inFlight: Piece[] = []
  #inFlightBytes = 0
  #isMoving = false
  #retransmitMs = RETRANSMIT_MS_MIN
  #writes = 0
  #head: Buffer | undefined
  #early: (() => void) | undefined
  readonly #flights: Buffer[] = []
  #isEnding = false
  #keepAliveMs: number | undefined

  constructor(net: SimulatedNet, owner: Owner) {
    super({ allowHalfOpen: false })
    this.#net = net
    this.owner = owner
  }

  join(other: SimulatedSocket): void {
    this.#other = other
    this.#net.isStirred = true
    this.connecting = false
    this.#early?.()
    this.emit('connect')
  }

  get remoteAddress(): string | undefined {
    return this.#other && `10.0.0.${this.#other.owner.host}`
  }

  /** Signals that the stream will emit events in the next ticks. */
  stir(): void {
    this.#net.isStirred = true
  }

  /** Sends one flight of a TLS handshake. Flights are never lost or duplicated. */
  sendHandshake(bytes: Buffer): void {
    if (!this.connecting) this.#put(bytes)
    else if (this.#flights.push(bytes) === 1) {
      this.once('connect', () => {
        for (const flight of this.#flights.splice(0)) this.#put(flight)
      })
    }
  }

  /** Whether the process at the other end has exited. This end may not have noticed yet. */
  get isOrphan(): boolean {
    return this.#other?.owner.isOver ?? false
  }

  setNoDelay(): this {
    return this
  }

  setKeepAlive(isOn = false, afterMs = 0): this {
    this.#keepAliveMs = isOn ? afterMs || KEEP_ALIVE_MS : undefined
    return this
  }

  /** Called when the host disappears silently. The other end notices only through keep-alive probes. */
  vanish(): void {
    const other = this.#other
    if (other === undefined || other.#keepAliveMs === undefined) return
    this.#net.clock.afterFor(other.owner, other.#keepAliveMs + PROBING_MS, () => other.arrive('reset'))
  }

  setTimeout(): this {
    return this
  }

  resetAndDestroy(): this {
    this.sendReset()
    return this.destroy()
  }

  sendReset(): void {
    this.#inFlight = []
    this.#put('reset')
  }

  override _read(): void {}

  override _write(piece: Buffer, _encoding: string, onSent: () => void): void {
    if (this.connecting) {
      this.#early = () => this._write(piece, _encoding, onSent)
      return
    }
    if (!this.isEncrypted) this.#net.onPlain?.(piece)
    // A message between nodes may be written in two chunks, which are lost or duplicated together.
    const chunk = Buffer.concat(this.#head === undefined ? [piece] : [this.#head, piece])
    this.#head = this.dialledNode !== 0 && chunk.length < 4 + chunk.readUInt32LE(0) ? chunk : undefined
    if (this.#head !== undefined) return onSent()
    const { random, lossRate, repeatRate } = this.#net
    const isSafe = this.dialledNode === 0 || this.#writes++ < 1
    const times = isSafe ? 1 : random() < lossRate ? 0 : random() < repeatRate ? 2 : 1
    const hasRoom = this.#inFlightBytes < SEND_BUFFER_BYTES
    if (hasRoom || times === 0) process.nextTick(onSent)
    for (let time = 0; time < times; time++) {
      this.#put(chunk, hasRoom || time > 0 ? undefined : onSent)
    }
    // Sometimes deliver another copy much later, because replication and Raft must also tolerate reordering.
    if (times === 2 && /copy|raft|^.{8}\xc1/s.test(chunk.toString('latin1', 0, ADDRESS_BYTES)))
      this.#net.clock.after(random() * this.#net.lateMsMax, () => this.writable && this.#put(chunk))
  }

  override _final(callback: () => void): void {
    this.#net.isStirred = true
    this.#put('end')
    callback()
  }

  override _destroy(error: Error | null, callback: (error?: Error | null) => void): void {
    if (!this.writableEnded) this.#put('end')
    this.#net.isStirred = true
    this.#net.forget(this)
    callback(error)
  }

  #put(what: Piece['what'], onSent?: () => void): void {
    if (this.#other === undefined) return
    const { slow } = this.#net
    const rate = slow.size === 0 ? undefined : slow.get(`${this.owner.host}>${this.#other.owner.host}`)
    if (rate === undefined || typeof what === 'string') return this.#putPiece(what, this.#net.bytesPerMs, onSent)
    for (let at = 0; at < what.length; at += PACKET_BYTES)
      this.#putPiece(what.subarray(at, at + PACKET_BYTES), rate, at + PACKET_BYTES < what.length ? undefined : onSent)
  }

  #putPiece(what: Piece['what'], bytesPerMs: number, onSent?: () => void): void {
    const { clock } = this.#net
    const atMs =
      Math.max(this.#inFlight.at(-1)?.atMs ?? 0, clock.nowMs() + this.#net.delayMs()) + what.length / bytesPerMs
    this.#inFlight.push({ what, atMs, onSent })
    this.#inFlightBytes += what.length
    if (!this.#isMoving) this.#move(atMs - clock.nowMs())
  }

  /** Delivers queued data after `ms`, even if the process has exited by then, because the kernel keeps sending. */
  #move(ms: number): void {
    this.#isMoving = true
    const { clock } = this.#net
    clock.after(ms, () => {
      this.#isMoving = false
      if (this.#inFlight.length === 0) return
      const isDropped = this.dialledThreadAt !== 0 && this.#net.closedThreadPorts.get(this.dialledThreadAt) === 'drops'
      if (isDropped) this.#net.atThreadPorts.stopped++
      if (
        isDropped ||
        this.#net.isCut(this.owner.host, this.#other!.owner.host) ||
        this.#net.walled.has(this.dialledNode)
      ) {
        this.#move(this.#retransmitMs)
        this.#retransmitMs = Math.min(2 * this.#retransmitMs, RETRANSMIT_MS_MAX)
        return
      }
      this.#retransmitMs = RETRANSMIT_MS_MIN
      this.#arrive(this.#inFlight.shift()!)
      if (this.#inFlight.length > 0) this.#move(this.#inFlight[0].atMs - clock.nowMs())
    })
  }

  #arrive({ what, onSent }: Piece): void {
    const { clock } = this.#net
    const other = this.#other!
    this.#inFlightBytes -= what.length
    this.#net.pieces++
    if (this.dialledThreadAt === other.owner.host)
      this.#net.atThreadPorts[this.dialledNode === 0 ? 'fromClients' : 'fromNodes']++
    if (onSent !== undefined) clock.afterFor(this.owner, 0, onSent)
    // The other process has exited, so its kernel replies with a reset.
    if (other.owner.isOver && what !== 'reset') other.sendReset()
    else clock.afterFor(other.owner, 0, () => other.arrive(what))
  }

  arrive(what: Piece['what']): void {
    if (this.destroyed || this.isStalled) return
    if (what === 'reset') this.destroy(systemError('ECONNRESET'))
    else if (this.readableEnded || this.#isEnding) return
    else if (what === 'end') {
      this.#isEnding = true
      this.#net.isStirred = true
      this.push(null)
    } else this.push(Buffer.from(what))
  }
}
