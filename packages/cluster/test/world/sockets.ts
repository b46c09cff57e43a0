import type { Server, ServerOpts, Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { NodeMachine } from '#cluster/machine.js'
import type { Address } from '#cluster/net/wire/messages.js'
import type { Random } from '../../../core/test/support/random.js'
import type { Owner, VirtualClock } from '../../../core/test/support/virtual-clock.js'

/** What a system takes of a program before the other side has it. */
const SEND_BUFFER_BYTES = 64 * 1024
/** The beginning of a message between nodes, which says whom it is for. */
const ADDRESS_BYTES = 20
/** What a slow line delivers at a time. */
const PACKET_BYTES = 1448
export const RAFT_PORT = 6000
/** Where a listener asks for any free port, it gets one from here on: an even one for nodes, and an odd one for clients. */
const THREAD_PORT_MIN = 30_000
/** Before what has not arrived is sent again; each time twice as long. */
const AGAIN_MS_MIN = 200
const AGAIN_MS_MAX = 120_000
/** After so long a system asks whether a silent host is still there, unless it is told a time; and so long it goes on asking. */
const KEEP_ALIVE_MS = 7_200_000
const PROBING_MS = 10_000

interface Piece {
  what: Buffer | 'end' | 'reset'
  /** When it arrives, where the way is free. */
  atMs: number
  onSent: (() => void) | undefined
}

interface Listener {
  owner: Owner
  accept: (socket: Socket) => void
  options: ServerOpts
}

/**
 * Connections as TCP has them: what is written arrives in order, however late, or the connection ends. While the way is cut, the sender
 * tries again more and more rarely. Between nodes, whole messages may be lost or come twice, because nodes say that this does no harm; but
 * for those by which the two greet each other. Host 7 is at `10.0.0.7`, and has the name `host-7`, whose first address nobody can use.
 */
export class SimulatedNet {
  /** Ways by which nothing comes, as `from>to`. */
  readonly cut = new Set<string>()
  /** Hosts without power. */
  readonly dark = new Set<number>()
  /** Hosts behind a firewall: their own connections work, and those of other nodes to them do not. */
  readonly walled = new Set<number>()
  /** Hosts whose firewall lets only the main ports through: it refuses connections to the threads' ports, or drops their packets. */
  readonly closedThreadPorts = new Map<number, 'refuses' | 'drops'>()
  /** How many pieces have arrived at threads' ports from nodes and from clients, and how often a firewall stopped one. */
  readonly atThreadPorts = { fromNodes: 0, fromClients: 0, stopped: 0 }
  delayMsMax = 5
  /** Of each connection. */
  bytesPerMs = Number.POSITIVE_INFINITY
  /** Ways that deliver packet by packet, as `from>to`, with the bytes per millisecond of each connection. */
  readonly slow = new Map<string, number>()
  lossRate = 0
  repeatRate = 0
  lateRate = 0
  lateMsMax = 2000
  /** How many pieces have arrived. */
  pieces = 0
  isStirred = false
  /** Sees what is written without TLS. */
  onPlain: ((bytes: Buffer) => void) | undefined
  readonly clock: VirtualClock
  readonly random: Random
  readonly #listeners = new Map<string, Listener>()
  #ports = 0
  readonly #sockets = new Set<SimulatedSocket>()

  constructor(clock: VirtualClock, random: Random) {
    this.clock = clock
    this.random = random
  }

  /** Whether a connection has begun or ended since the last call. */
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

  /** `node:net` as one program has it. */
  of(owner: Owner): NodeMachine['net'] {
    const connect = ({ host, port }: Address): Socket => {
      const socket = new SimulatedSocket(this, owner)
      this.#sockets.add(socket)
      this.#connect(socket, `${host}:${port}`, AGAIN_MS_MIN)
      return socket as unknown as Socket
    }
    const createServer = (...args: unknown[]): Server =>
      new SimulatedServer(
        { owner, accept: args.at(-1), options: args.at(-2) ?? {} } as Listener,
        this.#listeners,
        // Only the listener for clients passes options.
        () => THREAD_PORT_MIN + 2 * this.#ports++ + args.length - 1,
      ) as unknown as Server
    return { connect, createServer } as unknown as NodeMachine['net']
  }

  #connect(socket: SimulatedSocket, address: string, againMs: number): void {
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
        this.clock.afterFor(owner, againMs, () => this.#connect(socket, address, Math.min(2 * againMs, AGAIN_MS_MAX)))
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

  /** Connections of a host break, as when a router forgets them; `sparesClients`: only those between nodes. */
  reset(host: number, sparesClients = false): void {
    for (const socket of this.#sockets) {
      if (socket.owner.host !== host || socket.connecting || (sparesClients && socket.dialledNode === 0)) continue
      socket.sendReset()
      this.clock.afterFor(socket.owner, 0, () => socket.arrive('reset'))
    }
  }

  forget(socket: SimulatedSocket): void {
    this.#sockets.delete(socket)
  }

  /** A program has ended: its system closes its connections. Without power, nobody does. */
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

/** Without a stack, which would take longer than all else that happens to a connection. */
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

/** A real stream, so that it does what `net.Socket` does with ends, errors and what is written too early. */
export class SimulatedSocket extends Duplex {
  connecting = true
  /** The host that was dialled, where the connection is between nodes; else 0. */
  dialledNode = 0
  /** The same where the connection is to a data thread's port. */
  dialledThreadAt = 0
  /** Whether a TLS handshake has succeeded at this end. */
  isEncrypted = false
  readonly owner: Owner
  readonly #net: SimulatedNet
  #other: SimulatedSocket | undefined
  /** What was written, and has not arrived. */
  #way: Piece[] = []
  #wayBytes = 0
  #isMoving = false
  #againMs = AGAIN_MS_MIN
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

  /** The stream has something to tell in its next ticks. */
  stir(): void {
    this.#net.isStirred = true
  }

  /** A flight of a TLS handshake, which is neither lost nor repeated. */
  sendHandshake(bytes: Buffer): void {
    if (!this.connecting) this.#put(bytes)
    else if (this.#flights.push(bytes) === 1) {
      this.once('connect', () => {
        for (const flight of this.#flights.splice(0)) this.#put(flight)
      })
    }
  }

  /** Whether the program at the other end has ended, which this end may not know. */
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

  /** Its host is gone without a word. The other end finds that out only if its system asks. */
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
    this.#way = []
    this.#put('reset')
  }

  override _read(): void {}

  override _write(piece: Buffer, _encoding: string, onSent: () => void): void {
    if (this.connecting) {
      this.#early = () => this._write(piece, _encoding, onSent)
      return
    }
    if (!this.isEncrypted) this.#net.onPlain?.(piece)
    // A message between nodes may be written in two pieces, and has one fate.
    const chunk = Buffer.concat(this.#head === undefined ? [piece] : [this.#head, piece])
    this.#head = this.dialledNode !== 0 && chunk.length < 4 + chunk.readUInt32LE(0) ? chunk : undefined
    if (this.#head !== undefined) return onSent()
    const { random, lossRate, repeatRate } = this.#net
    const isSafe = this.dialledNode === 0 || this.#writes++ < 1
    const times = isSafe ? 1 : random() < lossRate ? 0 : random() < repeatRate ? 2 : 1
    const hasRoom = this.#wayBytes < SEND_BUFFER_BYTES
    if (hasRoom || times === 0) process.nextTick(onSent)
    for (let time = 0; time < times; time++) {
      this.#put(chunk, hasRoom || time > 0 ? undefined : onSent)
    }
    // Copies and peers also say that no order does harm.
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
    const atMs = Math.max(this.#way.at(-1)?.atMs ?? 0, clock.nowMs() + this.#net.delayMs()) + what.length / bytesPerMs
    this.#way.push({ what, atMs, onSent })
    this.#wayBytes += what.length
    if (!this.#isMoving) this.#move(atMs - clock.nowMs())
  }

  /** The system sends, whether the program lives or not. */
  #move(ms: number): void {
    this.#isMoving = true
    const { clock } = this.#net
    clock.after(ms, () => {
      this.#isMoving = false
      if (this.#way.length === 0) return
      const isDropped = this.dialledThreadAt !== 0 && this.#net.closedThreadPorts.get(this.dialledThreadAt) === 'drops'
      if (isDropped) this.#net.atThreadPorts.stopped++
      if (
        isDropped ||
        this.#net.isCut(this.owner.host, this.#other!.owner.host) ||
        this.#net.walled.has(this.dialledNode)
      ) {
        this.#move(this.#againMs)
        this.#againMs = Math.min(2 * this.#againMs, AGAIN_MS_MAX)
        return
      }
      this.#againMs = AGAIN_MS_MIN
      this.#arrive(this.#way.shift()!)
      if (this.#way.length > 0) this.#move(this.#way[0].atMs - clock.nowMs())
    })
  }

  #arrive({ what, onSent }: Piece): void {
    const { clock } = this.#net
    const other = this.#other!
    this.#wayBytes -= what.length
    this.#net.pieces++
    if (this.dialledThreadAt === other.owner.host)
      this.#net.atThreadPorts[this.dialledNode === 0 ? 'fromClients' : 'fromNodes']++
    if (onSent !== undefined) clock.afterFor(this.owner, 0, onSent)
    // Nobody knows the connection any more.
    if (other.owner.isOver && what !== 'reset') other.sendReset()
    else clock.afterFor(other.owner, 0, () => other.arrive(what))
  }

  arrive(what: Piece['what']): void {
    if (this.destroyed) return
    if (what === 'reset') this.destroy(systemError('ECONNRESET'))
    else if (this.readableEnded || this.#isEnding) return
    else if (what === 'end') {
      this.#isEnding = true
      this.#net.isStirred = true
      this.push(null)
    } else this.push(Buffer.from(what))
  }
}
