// Tracks which other nodes are alive, and their addresses. Nodes gossip addresses, so all nodes of a cluster can change theirs at once.

import type { Machine } from '../../machine.js'
import type { Catalog } from '../../metadata/catalog.js'
import type { Address } from '../../net/link.js'
import type { Links } from '../../net/links.js'
import type { NodeAddresses, NodeMessage } from '../../net/wire/messages.js'
import type { NodeView } from '../../replication/replica-state.js'

export interface FailureDetectorOptions {
  machine: Machine
  node: number
  generation: number
  /** The address at which other nodes reach this one. */
  own: Address
  links: Links
  catalog: Catalog
  /** A node that is silent for this long is presumed dead. */
  goneMs: number
  /** Called when this node's view of any other node changes. */
  onViews: (views: [number, NodeView][]) => void
  /** Called when a live node has missed two heartbeats, and again when it returns. */
  onAlive?: (node: number, isAlive: boolean) => void
  /** Persists the addresses for the next start. */
  onPlaces: (places: NodeAddresses) => void
}

/** Missed heartbeats before a node is reported. One is not enough: after a freeze, all peers seem silent until the sockets are read. */
const MISSED_BEATS = 2

type Beat = Omit<Extract<NodeMessage, { to: 'beat' }>, 'to'>

export class FailureDetector {
  readonly #options: FailureDetectorOptions
  #places: NodeAddresses
  readonly #beganMs: number
  #isSaved = true
  #views = ''
  /** False while this node's threads or disks hang. */
  isWell = true
  /** The nodes whose last heartbeat reported a hang. */
  readonly #unwell = new Set<number>()
  /** The nodes that each other node is hearing from, according to its last heartbeat. */
  readonly #hears = new Map<number, readonly number[] | undefined>()
  /** Consecutive missed heartbeats, for each node that has been alive. */
  readonly #missedBeats = new Map<number, number>()
  /** The nodes whose id has been used by another process since the last heartbeat. */
  readonly #copied = new Set<number>()

  constructor(options: FailureDetectorOptions, places: NodeAddresses) {
    const { node, generation, own } = options
    this.#options = options
    this.#beganMs = options.machine.nowMs()
    this.#places = { ...places, [node]: { generation, ...own } }
  }

  get places(): NodeAddresses {
    return this.#places
  }

  /** Handles another node's heartbeat. */
  noteHeartbeat(node: number, { places, isWell, hears }: Beat): void {
    this.#hears.set(node, hears)
    if (isWell) this.#unwell.delete(node)
    else this.#unwell.add(node)
    this.learn(places)
  }

  /** Merges addresses from another node or from the metadata. Removed nodes are dropped, even if others still list them. */
  learn(places: NodeAddresses): void {
    const { node, catalog } = this.#options
    let isNew = false
    for (const id of Object.keys(this.#places).map(Number)) {
      if (id !== node && catalog.isRemoved(id)) isNew = delete this.#places[id]
    }
    for (const [id, place] of Object.entries(places)) {
      const known = this.#places[Number(id)]
      if (known !== undefined && known.generation >= place.generation) continue
      if (Number(id) === node || catalog.isRemoved(Number(id))) continue
      this.#places[Number(id)] = { generation: place.generation, host: place.host, port: place.port }
      isNew = true
    }
    if (isNew) this.#changed()
  }

  #changed(): void {
    this.#isSaved = false
    this.connect()
    this.#save()
  }

  /** Persists the addresses. If the disk is full, the write is retried with each heartbeat. */
  #save(): void {
    if (this.#isSaved) return
    try {
      this.#options.onPlaces(this.#places)
      this.#isSaved = true
    } catch {
      // Ignore the failure. At worst, the next start uses outdated addresses.
    }
  }

  connect(): void {
    const others = Object.entries(this.#places).filter(([id]) => Number(id) !== this.#options.node)
    this.#options.links.setAddresses(new Map(others.map(([id, { host, port }]) => [Number(id), { host, port }])))
  }

  /** Call every `BEAT_MS`. */
  beat(): void {
    const { links, node, machine } = this.#options
    const others = Object.keys(this.#places)
      .map(Number)
      .filter((id) => id !== node)
    // A node that has just started has not heard from the others yet, so it omits `hears`.
    const isOld = machine.nowMs() - this.#beganMs >= this.#options.goneMs
    const hears = isOld ? { hears: others.filter((id) => this.hasRecentHeartbeat(id)) } : {}
    for (const id of others) {
      const copied = this.#copied.delete(id) && { isCopied: true }
      links.send(id, { to: 'beat', places: this.#places, isWell: this.isWell, ...hears, ...copied })
      if (!this.#isConnected(id)) links.renew(id)
    }
    this.#save()
    this.updateViews()
    this.#report()
  }

  #report(): void {
    const { catalog, onAlive } = this.#options
    for (const id of catalog.nodes.keys()) {
      const missed = this.#missedBeats.get(id)
      if (this.isAlive(id)) {
        this.#missedBeats.set(id, 0)
        if (missed !== undefined && missed >= MISSED_BEATS) onAlive?.(id, true)
      } else if (missed !== undefined) {
        this.#missedBeats.set(id, missed + 1)
        if (missed + 1 === MISSED_BEATS) onAlive?.(id, false)
      }
    }
  }

  /** Calls `onViews` if the view of any node has changed. */
  updateViews(): void {
    const { catalog, onViews } = this.#options
    const views = [...catalog.nodes].map(([id, entry]): [number, NodeView] => {
      const { generation, isLeaving, isDraining, zone } = entry
      const isBalanced = catalog.isBalancing
      return [
        id,
        { generation, isAlive: this.isAlive(id), isLeaving, isDraining, zone, isBalanced, hears: this.#contactsOf(id) },
      ]
    })
    const text = JSON.stringify(views)
    if (text === this.#views) return
    this.#views = text
    onViews(views)
  }

  isAlive(id: number): boolean {
    return id === this.#options.node || (this.#isConnected(id) && !this.#unwell.has(id))
  }

  reportCopy(id: number): void {
    this.#copied.add(id)
  }

  hasRecentHeartbeat(id: number): boolean {
    return this.#options.links.silentMs(id) < this.#options.goneMs
  }

  /** Whether this node and node `id` hear from each other. A node that can send but not receive is of no use to the others. */
  #isConnected(id: number): boolean {
    return this.hasRecentHeartbeat(id) && (this.#hears.get(id)?.includes(this.#options.node) ?? true)
  }

  /** The nodes that `id` is hearing from, except those that this node knows to have exited or to be hanging. */
  #contactsOf(id: number): readonly number[] | undefined {
    const { links } = this.#options
    if (!this.hasRecentHeartbeat(id)) return undefined
    return this.#hears.get(id)?.filter((other) => Number.isFinite(links.silentMs(other)) && !this.#unwell.has(other))
  }
}
