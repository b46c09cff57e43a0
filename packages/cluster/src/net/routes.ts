// Chooses the connection for a partition whose replica runs in a data thread of another node. Used by nodes and by clients.

import { timingSafeEqual } from 'node:crypto'
import { backoffMs, type Timer } from '@walrus-log/core'
import type { Machine } from '../machine.js'
import type { Link } from './link.js'
import type { Route, RouteMessage } from './wire/messages.js'

/** The interval between liveness checks of a connection in use. */
const CHECK_MS = 1000
/** A route that is unused for this many checks is forgotten. A connection is closed with its last route. */
const IDLE_CHECKS = 30
/** Time limit for a port's greeting, and for its answer to a probe. */
export const PORT_SILENT_MS = 3000
const REDIAL_MS_MIN = 250
const REDIAL_MS_MAX = 60_000
/** How many failed dials cause a warning. One or two failures may only mean that the thread has just exited. */
const FAILURES_BEFORE_WARNING = 3
/** The maximum number of routes per node. Further partitions use the node's main port. */
const ROUTES_MAX = 65_536
const PORTS_MAX = 256
const NAME_LENGTH_MAX = 1024
const KEY_BYTES = 16
const KEY_LENGTH_MAX = 128
/** The interval at which a route is announced again to a peer that keeps using the main port. */
const REANNOUNCE_MS = 1000

export const newRouteKey = (machine: Pick<Machine, 'randomBytes'>): string =>
  machine.randomBytes(KEY_BYTES).toString('hex')

export function isSameKey(own: string, offered: unknown): boolean {
  if (typeof offered !== 'string') return false
  const [one, other] = [Buffer.from(own), Buffer.from(offered)]
  return one.length === other.length && timingSafeEqual(one, other)
}

/** Finds the port of this node's replica of a partition. Returns undefined for the current port, and null if the peer should use the main port. */
export type RouteOf = (partition: string) => Route | null | undefined

/** Decides which routes to announce on one connection. */
export class RouteAnnouncer {
  readonly #machine: Pick<Machine, 'nowMs'>
  readonly #routeOf: RouteOf
  readonly #announced = new Set<string>()
  #reannounceAtMs = 0

  constructor(machine: Pick<Machine, 'nowMs'>, routeOf: RouteOf) {
    this.#machine = machine
    this.#routeOf = routeOf
  }

  maybeAnnounce(partition: string): RouteMessage | undefined {
    const route = this.#routeOf(partition)
    if (route === undefined) return undefined
    if (route === null) return { to: 'route', partition, route }
    const nowMs = this.#machine.nowMs()
    if (nowMs >= this.#reannounceAtMs) {
      this.#reannounceAtMs = nowMs + REANNOUNCE_MS
      this.#announced.clear()
    }
    if (this.#announced.has(partition)) return undefined
    this.#announced.add(partition)
    return { to: 'route', partition, route: { port: route.port, key: route.key } }
  }
}

export interface RoutesOptions {
  machine: Pick<Machine, 'nowMs' | 'after'>
  /** Connects to a thread's port on the node's host. The link becomes ready only if the greeting comes from that thread. */
  dial: (node: number, route: Route, onClosed: () => void) => Link
  /** Rejects after `PORT_SILENT_MS` without an answer. */
  probe: (link: Link) => Promise<unknown>
  hasOpenCalls: (link: Link) => boolean
  /** Called at most once for each node. */
  onUnreachable: (node: number, port: number) => void
}

interface Port {
  readonly route: Route
  link: Link | undefined
  /** Consecutive attempts that ended without a greeting. */
  failures: number
  dialAtMs: number
  /** The values of `#checks` when the port was last used and last announced. */
  usedAt: number
  announcedAt: number
  /** The link's byte count at the last check. */
  receivedBytes: number
  isProbing: boolean
}

interface NodeRoutes {
  /** Keyed by port number and port key. */
  readonly ports: Map<string, Port>
  readonly partitions: Map<string, { port: Port; usedAt: number }>
}

/**
 * A route is a shortcut. Without a ready connection the caller uses the node's main port, which serves every partition and announces the
 * current route again. A port is dialled only after an announcement, so a port that no longer exists is not redialled.
 */
export class Routes {
  readonly #options: RoutesOptions
  readonly #nodes = new Map<number, NodeRoutes>()
  readonly #warned = new Set<number>()
  #checks = 0
  #timer: Timer | undefined

  constructor(options: RoutesOptions) {
    this.#options = options
  }

  /** Returns undefined if the main port must be used. */
  linkTo(node: number, partition: string): Link | undefined {
    const known = this.#nodes.get(node)?.partitions.get(partition)
    if (known?.port.link?.isReady !== true) return undefined
    known.usedAt = known.port.usedAt = this.#checks
    return known.port.link
  }

  /** The message is untrusted. If it is malformed, the partition falls back to the main port. */
  learn(node: number, { partition, route }: RouteMessage): void {
    this.#nodes.get(node)?.partitions.delete(partition)
    if (typeof partition !== 'string' || partition.length > NAME_LENGTH_MAX || !isRoute(route)) return
    const routes: NodeRoutes = this.#nodes.get(node) ?? { ports: new Map(), partitions: new Map() }
    const name = `${route.port} ${route.key}`
    if (routes.partitions.size >= ROUTES_MAX || (routes.ports.size >= PORTS_MAX && !routes.ports.has(name))) return
    const port = routes.ports.get(name) ?? newPort(route)
    port.announcedAt = this.#checks
    this.#nodes.set(node, routes)
    routes.ports.set(name, port)
    routes.partitions.set(partition, { port, usedAt: this.#checks })
    if (port.link === undefined && this.#options.machine.nowMs() >= port.dialAtMs) this.#dial(node, port)
    this.#timer ??= this.#options.machine.after(CHECK_MS, this.#check)
  }

  #dial(node: number, port: Port): void {
    const { machine, dial, onUnreachable } = this.#options
    const limit = machine.after(PORT_SILENT_MS, () => link.isGreeted || link.close())
    const link = dial(node, port.route, () => {
      limit.cancel()
      if (port.link !== link) return
      port.link = undefined
      port.failures = link.isGreeted ? 0 : port.failures + 1
      port.dialAtMs = machine.nowMs() + backoffMs(port.failures, REDIAL_MS_MIN, REDIAL_MS_MAX)
      if (port.failures < FAILURES_BEFORE_WARNING || this.#warned.has(node)) return
      this.#warned.add(node)
      onUnreachable(node, port.route.port)
    })
    port.link = link
  }

  readonly #check = (): void => {
    const isIdle = (at: number): boolean => this.#checks - at >= IDLE_CHECKS
    for (const [node, { ports, partitions }] of this.#nodes) {
      for (const [name, port] of ports) {
        if (port.link?.isReady) this.#checkAlive(port, port.link)
        if (!isIdle(Math.max(port.usedAt, port.announcedAt))) continue
        ports.delete(name)
        hangUp(port)
      }
      if (ports.size === 0) this.#nodes.delete(node)
      else if (this.#checks % IDLE_CHECKS === 0)
        for (const [partition, { usedAt }] of partitions) if (isIdle(usedAt)) partitions.delete(partition)
    }
    this.#checks++
    this.#timer = this.#nodes.size > 0 ? this.#options.machine.after(CHECK_MS, this.#check) : undefined
  }

  /** A thread may hang, or a firewall may drop its connection, while the node's main port answers. */
  #checkAlive(port: Port, link: Link): void {
    const { receivedBytes } = link
    const isSilent = receivedBytes === port.receivedBytes
    port.receivedBytes = receivedBytes
    if (port.isProbing) return
    if (this.#options.hasOpenCalls(link)) port.usedAt = this.#checks
    // Probe only if the link was used during the last two intervals, and has received nothing in the last one.
    if (!isSilent || port.usedAt < this.#checks - 1) return
    port.isProbing = true
    void this.#options
      .probe(link)
      .catch(() => link.receivedBytes === receivedBytes && link.resetUnlessMoving())
      .finally(() => {
        port.isProbing = false
      })
  }

  /** Call when the node has left or changed its address. */
  forget(node: number): void {
    for (const port of this.#nodes.get(node)?.ports.values() ?? []) hangUp(port)
    this.#nodes.delete(node)
  }

  close(): void {
    for (const node of this.#nodes.keys()) this.forget(node)
    this.#timer?.cancel()
  }
}

const newPort = ({ port, key }: Route): Port => ({
  route: { port, key },
  link: undefined,
  failures: 0,
  dialAtMs: Number.NEGATIVE_INFINITY,
  usedAt: Number.NEGATIVE_INFINITY,
  announcedAt: 0,
  receivedBytes: 0,
  isProbing: false,
})

function hangUp(port: Port): void {
  const { link } = port
  port.link = undefined
  link?.close()
}

function isRoute(route: unknown): route is Route {
  const { port, key } = (route ?? {}) as Partial<Route>
  const isPort = typeof port === 'number' && Number.isInteger(port) && port >= 1 && port <= 65_535
  return isPort && typeof key === 'string' && key.length <= KEY_LENGTH_MAX
}
