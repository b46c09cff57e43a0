import type { Socket } from 'node:net'
import { answerCall, type CallMessage, type Remote, remoteOf, type Timer, type WalrusError } from '@walrus-log/core'
import type { AdmissionReport } from './access/admission.js'
import { nameOf } from './addresses.js'
import type { NodeCalls } from './calls/node-calls.js'
import { notAnswered, OpenCalls } from './calls/open-calls.js'
import { callOnce } from './calls/single-call.js'
import type { Connection } from './connection.js'
import { Dialler } from './dialler.js'
import { type Address, Link, type LinkEvents } from './link.js'
import { LinkGuard } from './link-guard.js'
import { LinkListener } from './link-listener.js'
import type { LinksOptions } from './links-options.js'
import { type LinkSecurity, proofsOfClient, proofsOfNode } from './proofs.js'
import { isSameKey, PORT_SILENT_MS, RouteAnnouncer, Routes } from './routes.js'
import type { Hello, NodeMessage, Refusal, Route, Versions } from './wire/messages.js'

export type { LinkSecurity, LinksOptions }

/** So long a call may be without progress. */
const ASK_MS = 2000
const REDIAL_MS = 200
/** After a connection that has served for a while: by then a process that was killed has closed its port too, and is known to be gone. */
const FIRST_REDIAL_MS = 20
/** After a denial. A renewed token is noticed this soon; the dialler decides whether the node is contacted. */
const DENIED_REDIAL_MS = 1000
const DENIAL_LOG_MS = 60_000
const NO_SECRET: LinkSecurity = { secrets: [], allowPlain: false }
/** How long a connection has to show that its other end is alive. */
const TRIAL_MS = 5000

/** What may be large, or many, and would hold up the rest. */
const LOADS: ReadonlySet<NodeMessage['to']> = new Set(['copy'])

export interface AskOptions {
  timeoutMs?: number
  /** What comes first, at a port that has others to serve too. */
  opening?: Uint8Array
}

/** One of two connections that this node has to another one: for loads, and for what has to come soon. */
interface Way {
  address: Address
  link: Link | undefined
  redial: Timer | undefined
  dialledMs: number
}

/**
 * This node's connections to the others. It dials each of them, and sends by these connections; what they send comes by theirs. Messages of
 * a kind keep their order.
 */
export class Links {
  readonly #options: LinksOptions
  readonly #ways = new Map<number, readonly [soon: Way, loads: Way]>()
  /** All that are open or being dialled, in both directions. */
  readonly #links = new Set<Link>()
  /** Connections that were not refused, with what the other side has said of itself. */
  readonly #greeted = new Map<Link, Hello>()
  readonly #calls = new WeakMap<Link, OpenCalls>()
  readonly #heardMs = new Map<number, number>()
  readonly #routes: Routes
  readonly #dialler: Dialler
  readonly #guard: LinkGuard
  readonly #listener: LinkListener
  /** When a denial was last reported, by node. */
  readonly #deniedMs = new Map<number, number>()
  #isClosed = false

  constructor(options: LinksOptions) {
    const { machine, credentials, security = () => NO_SECRET } = options
    this.#options = options
    this.#dialler = new Dialler(machine, () =>
      credentials === undefined ? proofsOfNode(security()) : proofsOfClient(machine.fs, credentials),
    )
    this.#guard = new LinkGuard(options.security)
    this.#listener = new LinkListener({
      machine,
      security,
      serve: (connection, admit) => this.#serve(connection, admit),
      onRefusal: (reason) => options.onDenied?.(reason),
    })
    this.#routes = new Routes({
      machine,
      dial: (node, route, onClosed) => this.#dialThread(node, route, onClosed),
      probe: (link) => this.#calls.get(link)!.ask('probe', [] as never, { timeoutMs: PORT_SILENT_MS }),
      hasOpenCalls: (link) => this.#calls.get(link)!.count > 0,
      onUnreachable: (node, port) => options.onUnreachable?.(node, { host: this.#hostOf(node), port }),
    })
  }

  #hello(): Hello {
    const { hello, key } = this.#options
    return key === undefined ? hello() : { ...hello(), isDataThread: true }
  }

  /** Resolves to the port when other nodes can connect. */
  listen(address: Address): Promise<number> {
    return this.#listener.listen(address)
  }

  /** Serves an incoming connection. */
  accept(socket: Socket): void {
    this.#listener.accept(socket)
  }

  /** At a data thread's port, a caller without the key learns nothing, and nothing that it says has an effect. */
  #serve(connection: Connection, admit: () => void): void {
    const { machine, key, onReached } = this.#options
    this.#open((events) => {
      const onHello = (hello: Hello): Refusal | undefined => {
        const hasKey = key === undefined || isSameKey(key, hello.key)
        const refusal = hasKey ? events.onHello(hello) : WRONG_KEY
        if (refusal !== undefined) return refusal
        admit()
        onReached?.(hello.node)
        return undefined
      }
      if (key === undefined) return new Link(machine, connection, this.#hello(), { ...events, onHello })
      return new Link(machine, connection, { ...this.#hello(), key }, { ...events, onHello, onRefused() {} }, true)
    })
  }

  /** Makes a link whose messages are dealt with. */
  #open(make: (events: LinkEvents) => Link, onClosed?: LinkEvents['onClosed']): Link {
    const { machine, onMessage, onRefused, routeOf, onReplicating = () => {} } = this.#options
    let node = 0
    let isDataThread = false
    let announcer: RouteAnnouncer | undefined
    let isOtherVersion = false
    const link: Link = make({
      onHello: (hello) => {
        node = hello.node
        isDataThread = hello.isDataThread === true
        if (hello.wantsRoutes === true && routeOf !== undefined) announcer = new RouteAnnouncer(machine, routeOf)
        const ofVersion = otherVersion(this.#options.hello(), hello)
        isOtherVersion = ofVersion !== undefined
        const refusal = ofVersion ?? this.#check(link, hello)
        if (refusal === undefined) this.#greeted.set(link, hello)
        // Both sides know it, and an older one would say less. A command tells it itself.
        else if (isOtherVersion && node !== 0) onRefused(refusal)
        return refusal
      },
      onMessage: (message) => {
        // An answer comes by this node's own connection, and the other one may have none.
        if (message.to === 'asker') return calls.answered(message.answer)
        if (message.to === 'parts') return calls.answeredInPart(message.id, message.answers)
        if (message.to === 'route') return this.#ways.has(node) ? this.#routes.learn(node, message) : undefined
        if (!isDataThread) this.#heardMs.set(node, machine.nowMs())
        const announcement = message.to === 'copy' ? announcer?.maybeAnnounce(message.partition) : undefined
        if (announcement !== undefined) link.send(announcement)
        if (message.to === 'answerer') this.#answer(link, message.call)
        else onMessage(node, message)
      },
      onReceipt: (receipt) => calls.receipt(receipt),
      onReceiving: () => calls.receiving(),
      onReplicating,
      onRefused: (refusal) => {
        // One with a code is reported as a denial.
        if (!isOtherVersion && refusal.code === undefined) onRefused(this.#guard.believed(refusal, link.connection!))
      },
      onClosed: (ending, denial) => {
        this.#links.delete(link)
        this.#greeted.delete(link)
        calls.lost()
        onClosed?.(ending, denial)
      },
    })
    const calls = new OpenCalls(machine, link)
    this.#calls.set(link, calls)
    this.#links.add(link)
    return link
  }

  #check(link: Link, hello: Hello): Refusal | undefined {
    return this.#guard.check(link.connection!, hello) ?? this.#options.check(hello, link.isSecure)
  }

  /**
   * Ends plain connections if they are no longer allowed, and those made with a line that the secret has lost. Also ends the connections to
   * nodes that are not to be talked to any more, and tells them why.
   */
  recheck(): void {
    for (const link of this.#links) {
      if (link.connection === undefined || this.#guard.allows(link.connection)) continue
      this.#greeted.delete(link)
      link.close()
    }
    for (const [link, hello] of this.#greeted) {
      const refusal = this.#options.check(hello, link.isSecure)
      if (refusal === undefined) continue
      this.#greeted.delete(link)
      link.refuse(refusal)
    }
  }

  #answer(link: Link, call: CallMessage): void {
    const [, , name] = call
    const methods = {
      [name]: (...args: readonly unknown[]) => (name === 'probe' ? null : this.#options.answer(name, args)),
    }
    answerCall(methods, call, (answer) => void link.send({ to: 'asker', answer }))
  }

  /** Whom this node talks to from now on. */
  setAddresses(addresses: ReadonlyMap<number, Address>): void {
    for (const [node, ways] of this.#ways) {
      const { address } = ways[0]
      const next = addresses.get(node)
      if (next?.host === address.host && next.port === address.port) continue
      this.#ways.delete(node)
      this.#routes.forget(node)
      for (const way of ways) hangUp(way)
    }
    for (const [node, address] of addresses) {
      if (this.#isClosed || this.#ways.has(node)) continue
      const loads = wayTo(address)
      const ways = [this.#options.key === undefined ? wayTo(address) : loads, loads] as const
      this.#ways.set(node, ways)
      for (const way of new Set(ways)) this.#dial(node, way)
    }
  }

  /** Dials a node's main port, and tells the dialler how the node has answered. `events.onClosed` gets a refusal of credentials as a denial. */
  #dialMain(address: Address, opening: Uint8Array | undefined, events: LinkEvents, callee?: number): Link {
    let refusalDenial: WalrusError | undefined
    const own = { ...this.#hello(), ...(callee !== undefined && { callee }) }
    const link: Link = new Link(this.#options.machine, this.#dialler.to(address, opening), own, {
      ...events,
      onHello: (hello) => {
        this.#dialler.accepted(address)
        return events.onHello(hello)
      },
      onRefused: (refusal) => {
        if (refusal.code !== undefined) refusalDenial = this.#dialler.refused(address, link.connection!, refusal.reason)
        events.onRefused(refusal)
      },
      onClosed: (ending, denial = refusalDenial) => events.onClosed(ending, denial),
    })
    return link
  }

  #dial(node: number, way: Way): void {
    const { machine, opening, checkAddress, onGone } = this.#options
    const { address } = way
    way.dialledMs = machine.nowMs()
    way.link = this.#open(
      (events) =>
        this.#dialMain(
          address,
          opening,
          {
            ...events,
            // Another node may have the address by now, or this one, where that of the other is no destination.
            onHello: (hello) =>
              checkAddress?.(hello, address) ?? (hello.node === node ? events.onHello(hello) : notThere(node, address)),
          },
          node,
        ),
      (ending, denial) => {
        if (this.#ways.get(node)?.includes(way) !== true) return
        if (ending === 'nobody' && this.#heardMs.delete(node)) onGone(node)
        if (denial !== undefined) this.#reportDenial(node, denial)
        const hasServed = way.link?.isGreeted && machine.nowMs() - way.dialledMs > REDIAL_MS
        const waitMs = denial !== undefined ? DENIED_REDIAL_MS : hasServed ? FIRST_REDIAL_MS : REDIAL_MS
        way.redial = machine.after(waitMs, () => this.#dial(node, way))
      },
    )
  }

  #reportDenial(node: number, { code, message }: WalrusError): void {
    const nowMs = this.#options.machine.nowMs()
    if (nowMs - (this.#deniedMs.get(node) ?? Number.NEGATIVE_INFINITY) < DENIAL_LOG_MS) return
    this.#deniedMs.set(node, nowMs)
    this.#options.onDenied?.(`cannot link to node ${node}: ${message.replace(`${code}: `, '')}`)
  }

  #hostOf(node: number): string {
    return this.#ways.get(node)![0].address.host
  }

  /** The port may lead to another node or cluster, so a refusal there says nothing about this node's membership. */
  #dialThread(node: number, { port, key }: Route, onClosed: () => void): Link {
    const { machine, opening } = this.#options
    const dial = this.#dialler.to({ host: this.#hostOf(node), port }, opening)
    const make = (events: LinkEvents): Link => {
      const onHello = (hello: Hello): Refusal | undefined =>
        hello.node === node && isSameKey(key, hello.key) ? events.onHello(hello) : WRONG_KEY
      return new Link(machine, dial, { ...this.#hello(), key }, { ...events, onHello, onRefused() {} })
    }
    return this.#open(make, onClosed)
  }

  /**
   * Redials a node that does not answer, unless that was just done. Its host may have lost power, or its
   * name may have a new address: the kernel would keep the old connection for minutes.
   */
  renew(node: number): void {
    for (const { link, dialledMs } of this.#ways.get(node) ?? []) {
      if (this.#options.machine.nowMs() - dialledMs > TRIAL_MS) link?.resetUnlessMoving()
    }
  }

  /** Returns false where the message is certainly lost. */
  send(node: number, message: NodeMessage): boolean {
    const direct = message.to === 'copy' ? this.#routes.linkTo(node, message.partition) : undefined
    const link = direct ?? this.#ways.get(node)?.[LOADS.has(message.to) ? 1 : 0].link
    return link?.send(message) === true
  }

  /**
   * A node that this one talks to. Its methods reject with its own error, or `ASK_TIMEOUT` where there is no answer. `isLoad`: calls or answers
   * may be large, and use the other connection, which is redialled if one of them gets no answer. `timeoutMs` counts time
   * without progress, of which `onProgress` is told.
   */
  to(node: number, timeoutMs = ASK_MS, isLoad = false, onProgress?: () => void): Remote<NodeCalls> {
    return remoteOf<NodeCalls>(async (name, args) => {
      if (!this.isConnected(node, isLoad)) throw notAnswered(`there is no connection to node ${node}`)
      // Reads need no order, so each takes the best route. A data thread answers few other calls.
      const direct = name === 'read' ? this.#routes.linkTo(node, args[0]) : undefined
      const link = direct ?? this.#ways.get(node)![Number(isLoad)].link!
      return this.#calls.get(link)!.ask(name, args, { timeoutMs, isLoad, onProgress })
    })
  }

  /** The calls of the connection that carries the partition's records now. Undefined: none is ready. */
  forRecords(node: number, partition: string): OpenCalls | undefined {
    const link = this.#routes.linkTo(node, partition) ?? this.#ways.get(node)?.[1].link
    return link?.isReady ? this.#calls.get(link) : undefined
  }

  /** Whether a call would leave now. */
  isConnected(node: number, isLoad = false): boolean {
    return this.#ways.get(node)?.[Number(isLoad)].link?.isReady === true
  }

  /**
   * The node at an address, with a connection for each call. Its methods reject with `NOT_CONNECTED`, `UNAUTHENTICATED` or `UNTRUSTED_NODE`
   * where the call was not sent, and otherwise as those of `to` do.
   */
  at(address: Address, { timeoutMs = ASK_MS, opening }: AskOptions = {}): Remote<NodeCalls> {
    const { machine, hello, checkAddress } = this.#options
    return remoteOf<NodeCalls>((name, args) =>
      callOnce({
        machine,
        address,
        timeoutMs,
        dial: ({ onHello, onRefused, onClosed }) =>
          this.#open((events) => {
            const onBoth = (refusal: Refusal): void => {
              events.onRefused(refusal)
              onRefused(refusal)
            }
            return this.#dialMain(address, opening, { ...events, onHello, onRefused: onBoth })
          }, onClosed),
        check: (greeting, link) => {
          const elsewhere = checkAddress?.(greeting, address)
          const refusal = elsewhere ?? otherVersion(hello(), greeting) ?? this.#check(link, greeting)
          return refusal && { code: elsewhere === undefined ? 'INVALID_ARGUMENT' : 'NOT_CONNECTED', refusal }
        },
        ask: (link) => this.#calls.get(link)!.ask(name, args, { timeoutMs }),
      }),
    )
  }

  /**
   * `UNAUTHENTICATED` or `UNTRUSTED_NODE`, if the last connection to the address has ended in one and the credentials have not changed since.
   * It says nothing about calls that were already sent.
   */
  denialAt(address: Address): WalrusError | undefined {
    return this.#dialler.denialAt(address)
  }

  /** The open links that have been greeted, in both directions. */
  get counts(): { secure: number; plain: number } {
    const secure = [...this.#greeted.keys()].filter((link) => link.isSecure).length
    return { secure, plain: this.#greeted.size - secure }
  }

  /** The incoming connections, and those that were refused. */
  report(): AdmissionReport {
    return this.#listener.report()
  }

  /** How long ago the node was last heard by a connection of its own; infinite where it never was. */
  silentMs(node: number): number {
    return this.#options.machine.nowMs() - (this.#heardMs.get(node) ?? Number.NEGATIVE_INFINITY)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    const ways = [...this.#ways.values()].flat()
    this.#ways.clear()
    this.#routes.close()
    for (const way of ways) hangUp(way)
    const closed = this.#listener.close()
    for (const link of this.#links) link.close()
    await closed
  }
}

export const WRONG_KEY: Refusal = {
  reason:
    "a connection to a data thread's port has led to another listener, or lacks the port's key; use the node's main port",
  isFinal: false,
}

const wayTo = (address: Address): Way => ({ address, link: undefined, redial: undefined, dialledMs: 0 })

function hangUp({ link, redial }: Way): void {
  redial?.cancel()
  link?.close()
}

const notThere = (node: number, address: Address): Refusal => ({
  reason: `node ${node} was not reachable at ${nameOf(address)}; start it with --raft-advertise-host, if others reach it elsewhere`,
  isFinal: false,
})

/** Why two sides cannot talk, if they have no version in common. Names no node, so that each one says it once, however many others there are. */
export function otherVersion(own: Versions, other: Versions): Refusal | undefined {
  const [older, newer] = [own, other].sort((one, next) => one.version - next.version)
  const { version, versionMin = version } = newer
  if (Number.isSafeInteger(other.version) && versionMin <= older.version) return undefined
  return {
    reason: `versions ${Number(older.version)} and ${Number(version)} of the protocol between nodes do not understand each other; upgrade one release at a time, or stop all nodes, and start them and 'walrus cluster' with the same version of walrus, which applications need too`,
    isFinal: false,
  }
}

/** What an error says has happened: without its code, and without what to do, with which each message ends. */
export function reasonOf({ code, message }: WalrusError): string {
  return message.replace(`${code}: `, '').replace(/; [^;]*$/, '')
}
