import type { Socket } from 'node:net'
import { answerCall, type CallMessage, type Remote, remoteOf, type Timer, type WalrusError } from '@walrus-log/core'
import type { NodeMachine } from '../machine.js'
import { isTooOld } from '../metadata/features.js'
import type { Credentials } from '../security/access.js'
import type { AdmissionReport } from './access/admission.js'
import { nameOf } from './addresses.js'
import type { NodeCalls } from './calls/node-calls.js'
import { noAnswerError, OpenCalls } from './calls/open-calls.js'
import { callOnce } from './calls/single-call.js'
import type { Connection } from './connection.js'
import { Dialler } from './dialler.js'
import { type Address, Link, type LinkEvents } from './link.js'
import { LinkGuard } from './link-guard.js'
import { LinkListener } from './link-listener.js'
import { type LinkSecurity, proofsOfClient, proofsOfNode } from './proofs.js'
import { isSameKey, PORT_SILENT_MS, RouteAnnouncer, type RouteOf, Routes } from './routes.js'
import type { Hello, LinkRefusal, NodeMessage, Route, Versions } from './wire/messages.js'

export type { LinkSecurity }

export interface LinksOptions {
  machine: NodeMachine
  /** This node's current greeting. It can change, because the node may learn its cluster id later. */
  hello: () => Hello
  /** Returns a refusal if the other node must be rejected. */
  check: (hello: Hello, isSecure: boolean) => LinkRefusal | undefined
  /** Set for a node's links. Call `recheck` when the result changes. */
  security?: () => LinkSecurity
  /** Set for a client's links. */
  credentials?: Credentials | undefined
  /** Logs that a link was denied, in either direction. Called at most once a minute for each peer and reason. */
  onDenied?: (reason: string) => void
  /** Like `check`, for a client that has dialled `address`. Runs before all other checks. */
  checkAddress?: (hello: Hello, address: Address) => LinkRefusal | undefined
  onMessage: (from: number, message: NodeMessage) => void
  /** Runs a call from another node. The name and arguments are untrusted. */
  answer: (name: string, args: readonly unknown[]) => unknown
  /** Called when another node has refused this node. */
  onRefused: (refusal: LinkRefusal) => void
  /** Called when the node's host refuses connections, which means that its process has exited. */
  onGone: (node: number) => void
  /** Called while another node is slowly receiving batches of the partition. */
  onReplicating?: (partition: string) => void
  /** Bytes that are sent first, to select the protocol at a port that serves several protocols. */
  opening?: Uint8Array
  /** Set on a data thread, whose port requires this key. Its links carry only replication messages and reads. */
  key?: string
  /** Finds the correct port to announce to a node that sends a replica's message to the wrong port. The message still goes to `onMessage`. */
  routeOf?: RouteOf
  /** Called when another node has sent its greeting to this data thread's port. */
  onReached?: (node: number) => void
  /** Called, at most once per node, if a port that the node keeps announcing sends no greeting. The node's main port is used instead. */
  onUnreachable?: (node: number, address: Address) => void
}

/** How long a call may go without progress. */
const ASK_MS = 2000
const REDIAL_MS = 200
/** The redial delay after a long-lived connection ends. A killed process has closed its port by then, so the redial detects its exit. */
const FIRST_REDIAL_MS = 20
/** The delay after a denial. A renewed token is noticed within this time; the dialler decides whether to contact the node. */
const DENIED_REDIAL_MS = 1000
const DENIAL_LOG_MS = 60_000
const NO_SECRET: LinkSecurity = { secrets: [], allowPlain: false }
/** How long a connection has to show that its other end is alive. */
const TRIAL_MS = 5000

/** Message kinds that can be large or frequent, and would delay the others. */
const BULK_KINDS: ReadonlySet<NodeMessage['to']> = new Set(['copy'])

export interface AskOptions {
  timeoutMs?: number
  /** Bytes that are sent first, to select the protocol at a port that serves several protocols. */
  opening?: Uint8Array
}

/** One of this node's two connections to another node. One carries bulk data, and the other urgent messages. */
interface Channel {
  address: Address
  link: Link | undefined
  redial: Timer | undefined
  dialledMs: number
}

/**
 * This node's connections to the other nodes. It dials each node and sends on the connections that it dialled; their messages arrive on the
 * connections that they dialled. Messages of the same kind stay in order.
 */
export class Links {
  readonly #options: LinksOptions
  readonly #channels = new Map<number, readonly [soon: Channel, loads: Channel]>()
  /** All links that are open or being dialled, in both directions. */
  readonly #links = new Set<Link>()
  /** By node: why its last greeting was refused, if that was for its release. */
  readonly #mismatches = new Map<number, string | undefined>()
  /** Accepted links, each with the other side's greeting. */
  readonly #greeted = new Map<Link, Hello>()
  readonly #calls = new WeakMap<Link, OpenCalls>()
  readonly #lastContactMs = new Map<number, number>()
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

  /** Resolves to the port number once other nodes can connect. */
  listen(address: Address): Promise<number> {
    return this.#listener.listen(address)
  }

  accept(socket: Socket): void {
    this.#listener.accept(socket)
  }

  /** At a data thread's port, a caller without the key learns nothing, and its messages have no effect. */
  #serve(connection: Connection, admit: () => void): void {
    const { machine, key, onReached } = this.#options
    this.#open((events) => {
      const onHello = (hello: Hello): LinkRefusal | undefined => {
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

  /** Creates a link and dispatches its messages. */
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
        const ofVersion = peerRefusal(this.#options.hello(), hello)
        if (this.#channels.has(node)) this.#mismatches.set(node, ofVersion?.reason)
        isOtherVersion = ofVersion !== undefined
        const refusal = ofVersion ?? this.#check(link, hello)
        if (refusal === undefined) this.#greeted.set(link, hello)
        // Report a version mismatch from this side, because an older node may not refuse this one. Commands (id 0) report it themselves.
        else if (isOtherVersion && node !== 0) onRefused(refusal)
        return refusal
      },
      onMessage: (message) => {
        // Answers arrive on the connection that this node dialled, so they do not prove that the other node can reach this one.
        if (message.to === 'asker') return calls.answered(message.answer)
        if (message.to === 'parts') return calls.answeredInPart(message.id, message.answers)
        if (message.to === 'route') return this.#channels.has(node) ? this.#routes.learn(node, message) : undefined
        if (!isDataThread) this.#lastContactMs.set(node, machine.nowMs())
        const announcement = message.to === 'copy' ? announcer?.maybeAnnounce(message.partition) : undefined
        if (announcement !== undefined) link.send(announcement)
        if (message.to === 'answerer') this.#answer(link, message.call)
        else onMessage(node, message)
      },
      onReceipt: (receipt) => calls.receipt(receipt),
      onReceiving: () => calls.receiving(),
      onReplicating,
      onRefused: (refusal) => {
        // Skip a refusal that has a code, because it is reported separately as a denial.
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

  #check(link: Link, hello: Hello): LinkRefusal | undefined {
    return this.#guard.check(link.connection!, hello) ?? this.#options.check(hello, link.isSecure)
  }

  /**
   * Closes plain connections if they are no longer allowed, and those made with a line that was removed from the secret. Also sends a
   * refusal to nodes that no longer pass `check`.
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

  /** Sets the nodes to stay connected to. */
  setAddresses(addresses: ReadonlyMap<number, Address>): void {
    for (const [node, channels] of this.#channels) {
      const { address } = channels[0]
      const next = addresses.get(node)
      if (next?.host === address.host && next.port === address.port) continue
      this.#channels.delete(node)
      this.#routes.forget(node)
      for (const channel of channels) hangUp(channel)
    }
    for (const [node, address] of addresses) {
      if (this.#isClosed || this.#channels.has(node)) continue
      const bulk = channelTo(address)
      const channels = [this.#options.key === undefined ? channelTo(address) : bulk, bulk] as const
      this.#channels.set(node, channels)
      for (const channel of new Set(channels)) this.#dial(node, channel)
    }
  }

  /** Dials a node's main port, and reports the outcome to the dialler. If the credentials are refused, `events.onClosed` receives a denial. */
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

  #dial(node: number, channel: Channel): void {
    const { machine, opening, checkAddress, onGone } = this.#options
    const { address } = channel
    channel.dialledMs = machine.nowMs()
    channel.link = this.#open(
      (events) =>
        this.#dialMain(
          address,
          opening,
          {
            ...events,
            // The address may now belong to another node. A wildcard address may even lead back to this node.
            onHello: (hello) =>
              checkAddress?.(hello, address) ?? (hello.node === node ? events.onHello(hello) : notThere(node, address)),
          },
          node,
        ),
      (ending, denial) => {
        if (this.#channels.get(node)?.includes(channel) !== true) return
        if (ending === 'nobody' && this.#lastContactMs.delete(node)) onGone(node)
        if (denial !== undefined) this.#reportDenial(node, denial)
        const hasServed = channel.link?.isGreeted && machine.nowMs() - channel.dialledMs > REDIAL_MS
        const waitMs = denial !== undefined ? DENIED_REDIAL_MS : hasServed ? FIRST_REDIAL_MS : REDIAL_MS
        channel.redial = machine.after(waitMs, () => this.#dial(node, channel))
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
    return this.#channels.get(node)![0].address.host
  }

  /** Dials a data thread's port. Refusals are ignored, because the port may now belong to another node or cluster. */
  #dialThread(node: number, { port, key }: Route, onClosed: () => void): Link {
    const { machine, opening } = this.#options
    const dial = this.#dialler.to({ host: this.#hostOf(node), port }, opening)
    const make = (events: LinkEvents): Link => {
      const onHello = (hello: Hello): LinkRefusal | undefined =>
        hello.node === node && isSameKey(key, hello.key) ? events.onHello(hello) : WRONG_KEY
      return new Link(machine, dial, { ...this.#hello(), key }, { ...events, onHello, onRefused() {} })
    }
    return this.#open(make, onClosed)
  }

  /**
   * Redials an unresponsive node, unless it was dialled recently. Its host may have lost power, or its name may resolve to a new address,
   * and the kernel would keep the old connection for minutes.
   */
  renew(node: number): void {
    for (const { link, dialledMs } of this.#channels.get(node) ?? []) {
      if (this.#options.machine.nowMs() - dialledMs > TRIAL_MS) link?.resetUnlessMoving()
    }
  }

  /** Returns false if the message is certainly lost. */
  send(node: number, message: NodeMessage): boolean {
    const direct = message.to === 'copy' ? this.#routes.linkTo(node, message.partition) : undefined
    const link = direct ?? this.#channels.get(node)?.[BULK_KINDS.has(message.to) ? 1 : 0].link
    return link?.send(message) === true
  }

  /**
   * A proxy for calls to a node. They reject with the node's error, or with `ASK_TIMEOUT` if there is no answer. Set `isLoad` if calls or
   * answers may be large: they then use the bulk connection, which is redialled after a timeout. `timeoutMs` limits the time without
   * progress, and `onProgress` reports progress.
   */
  to(node: number, timeoutMs = ASK_MS, isLoad = false, onProgress?: () => void): Remote<NodeCalls> {
    return remoteOf<NodeCalls>(async (name, args) => {
      if (!this.isConnected(node, isLoad)) throw noAnswerError(`there is no connection to node ${node}`)
      // Reads need no ordering, so they may go directly to a data thread. Other calls use the main port.
      const direct = name === 'read' ? this.#routes.linkTo(node, args[0]) : undefined
      const link = direct ?? this.#channels.get(node)![Number(isLoad)].link!
      return this.#calls.get(link)!.ask(name, args, { timeoutMs, isLoad, onProgress })
    })
  }

  /** Returns the open calls of the connection that currently carries the partition's records, or undefined if no connection is ready. */
  forRecords(node: number, partition: string): OpenCalls | undefined {
    const link = this.#routes.linkTo(node, partition) ?? this.#channels.get(node)?.[1].link
    return link?.isReady ? this.#calls.get(link) : undefined
  }

  /** Why the node's last greeting was refused, if that was for its release. */
  mismatchOf(node: number): string | undefined {
    return this.#mismatches.get(node)
  }

  /** The node's greeting on a connection that `isConnected`. */
  greetingOf(node: number, isLoad = false): Hello {
    return this.#greeted.get(this.#channels.get(node)![Number(isLoad)].link!)!
  }

  /** This end's port of a connection that `isConnected`. */
  portOf(node: number, isLoad = false): number | undefined {
    return this.#channels.get(node)![Number(isLoad)].link!.connection!.socket.localPort
  }

  /** Whether a call could be sent now. */
  isConnected(node: number, isLoad = false): boolean {
    return this.#channels.get(node)?.[Number(isLoad)].link?.isReady === true
  }

  /**
   * A proxy for the node at an address, with a new connection for each call. A call that was not sent rejects with `NOT_CONNECTED`,
   * `UNAUTHENTICATED` or `UNTRUSTED_NODE`. Otherwise it behaves like a call through `to`.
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
            const onBoth = (refusal: LinkRefusal): void => {
              events.onRefused(refusal)
              onRefused(refusal)
            }
            return this.#dialMain(address, opening, { ...events, onHello, onRefused: onBoth })
          }, onClosed),
        check: (greeting, link) => {
          const elsewhere = checkAddress?.(greeting, address)
          const refusal = elsewhere ?? peerRefusal(hello(), greeting) ?? this.#check(link, greeting)
          return refusal && { code: elsewhere === undefined ? 'INVALID_ARGUMENT' : 'NOT_CONNECTED', refusal }
        },
        ask: (link) => this.#calls.get(link)!.ask(name, args, { timeoutMs }),
      }),
    )
  }

  /**
   * The `UNAUTHENTICATED` or `UNTRUSTED_NODE` error that ended the last connection to the address, unless the credentials have changed
   * since. It implies nothing about calls that were already sent.
   */
  denialAt(address: Address): WalrusError | undefined {
    return this.#dialler.denialAt(address)
  }

  /** Counts the open, greeted links in both directions. */
  get counts(): { secure: number; plain: number } {
    const secure = [...this.#greeted.keys()].filter((link) => link.isSecure).length
    return { secure, plain: this.#greeted.size - secure }
  }

  /** Counts the incoming connections and the refusals. */
  report(): AdmissionReport {
    return this.#listener.report()
  }

  /** The time since the last message arrived on a connection dialled by `node`, or infinity if none has arrived. */
  silentMs(node: number): number {
    return this.#options.machine.nowMs() - (this.#lastContactMs.get(node) ?? Number.NEGATIVE_INFINITY)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    const channels = [...this.#channels.values()].flat()
    this.#channels.clear()
    this.#routes.close()
    for (const channel of channels) hangUp(channel)
    const closed = this.#listener.close()
    for (const link of this.#links) link.close()
    await closed
  }
}

export const WRONG_KEY: LinkRefusal = {
  reason:
    "a connection to a data thread's port has led to another listener, or lacks the port's key; use the node's main port",
  isFinal: false,
}

const channelTo = (address: Address): Channel => ({ address, link: undefined, redial: undefined, dialledMs: 0 })

function hangUp({ link, redial }: Channel): void {
  redial?.cancel()
  link?.close()
}

const notThere = (node: number, address: Address): LinkRefusal => ({
  reason: `node ${node} was not reachable at ${nameOf(address)}; start it with --raft-advertise-host, if others reach it elsewhere`,
  isFinal: false,
})

/** Returns a refusal if the two sides have no version in common. The reason names no node, so that it is logged once and not per peer. */
export function versionRefusal(own: Versions, other: Versions): LinkRefusal | undefined {
  const [older, newer] = [own, other].sort((one, next) => one.version - next.version)
  const { version, versionMin = version } = newer
  if (Number.isSafeInteger(other.version) && versionMin <= older.version) return undefined
  return {
    reason: `versions ${Number(older.version)} and ${Number(version)} of the protocol between nodes do not understand each other; upgrade one release at a time, or stop all nodes, and start them and 'walrus cluster' with the same version of walrus, which applications need too`,
    isFinal: false,
  }
}

/** Clients list no features, so only those before 0.7.0 can be recognized, by this version of the protocol. */
const CLIENT_VERSION_MIN = 6

/** Like `versionRefusal`, and also refuses a node, client or command that is older than 0.9.0. Clients in other languages have no `node`. */
export function peerRefusal(own: Versions, other: Hello): LinkRefusal | undefined {
  const refusal = versionRefusal(own, other)
  if (refusal !== undefined || typeof other.node !== 'number') return refusal
  if (other.node === 0 ? other.version >= CLIENT_VERSION_MIN : !isTooOld(other)) return undefined
  const reason =
    other.node === 0
      ? 'this cluster serves no application or command that is older than walrus 0.9.0; upgrade it'
      : `node ${other.node} is older than walrus 0.9.0, and cannot run beside a release after that; upgrade all nodes to 0.9.0 first, or stop all nodes and start them with the newest release`
  return { reason, isFinal: false }
}

/** An error's message without the leading code and the trailing advice. */
export function reasonOf({ code, message }: WalrusError): string {
  return message.replace(`${code}: `, '').replace(/; [^;]*$/, '')
}
