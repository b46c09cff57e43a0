// Tracks which other nodes are alive, and at which addresses. Nodes pass addresses on to each other, so a whole cluster can move at once.

import type { Machine } from '../../machine.js'
import type { Catalog } from '../../metadata/catalog.js'
import type { Address } from '../../net/link.js'
import type { Links } from '../../net/links.js'
import type { NodeMessage, Places } from '../../net/wire/messages.js'
import type { NodeView } from '../../replication/replica-state.js'

export interface FailureDetectorOptions {
  machine: Machine
  node: number
  generation: number
  /** Where others reach this node. */
  own: Address
  links: Links
  catalog: Catalog
  /** After so long without a word, a node is taken for gone. */
  goneMs: number
  /** A node is seen otherwise than before. */
  onViews: (views: [number, NodeView][]) => void
  /** A node that was alive has been missing for two beats, or is back after that. */
  onAlive?: (node: number, isAlive: boolean) => void
  /** To be kept for the next start. */
  onPlaces: (places: Places) => void
}

/** Not one: a node that was frozen misses all others in its first beat, before it has read its sockets. */
const MISSED_BEATS = 2

type Beat = Omit<Extract<NodeMessage, { to: 'beat' }>, 'to'>

export class FailureDetector {
  readonly #options: FailureDetectorOptions
  #places: Places
  readonly #beganMs: number
  #isKept = true
  #views = ''
  /** Whether this node can do its part: not while its threads or disks hang. */
  isWell = true
  /** Who has said last that it is not well. */
  readonly #unwell = new Set<number>()
  /** Whom the others hear, as they have said last. */
  readonly #hears = new Map<number, readonly number[] | undefined>()
  /** For how many beats in a row each node has been missing, once it was alive. */
  readonly #missedBeats = new Map<number, number>()
  /** Nodes whose id another process has used since the last beat. */
  readonly #copied = new Set<number>()

  constructor(options: FailureDetectorOptions, places: Places) {
    const { node, generation, own } = options
    this.#options = options
    this.#beganMs = options.machine.nowMs()
    this.#places = { ...places, [node]: { generation, ...own } }
  }

  get places(): Places {
    return this.#places
  }

  /** Another node says that it is there. */
  heard(node: number, { places, isWell, hears }: Beat): void {
    this.#hears.set(node, hears)
    if (isWell) this.#unwell.delete(node)
    else this.#unwell.add(node)
    this.learn(places)
  }

  /** Takes over what another node, or the metadata, says. A removed node is not looked for, even if others still mention it. */
  learn(places: Places): void {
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
    this.#isKept = false
    this.connect()
    this.#keep()
  }

  /** Where the disk is full, it is tried again with each beat. */
  #keep(): void {
    if (this.#isKept) return
    try {
      this.#options.onPlaces(this.#places)
      this.#isKept = true
    } catch {
      // The next start may look for the others where they were.
    }
  }

  connect(): void {
    const others = Object.entries(this.#places).filter(([id]) => Number(id) !== this.#options.node)
    this.#options.links.setAddresses(new Map(others.map(([id, { host, port }]) => [Number(id), { host, port }])))
  }

  /** To be called some times a second. */
  beat(): void {
    const { links, node, machine } = this.#options
    const others = Object.keys(this.#places)
      .map(Number)
      .filter((id) => id !== node)
    // A node that has just started hears no others yet, which means nothing.
    const isOld = machine.nowMs() - this.#beganMs >= this.#options.goneMs
    const hears = isOld ? { hears: others.filter((id) => this.isHeard(id)) } : {}
    for (const id of others) {
      const copied = this.#copied.delete(id) && { isCopied: true }
      links.send(id, { to: 'beat', places: this.#places, isWell: this.isWell, ...hears, ...copied })
      if (!this.#isConnected(id)) links.renew(id)
    }
    this.#keep()
    this.look()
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

  /** Tells who is there, if that has changed. */
  look(): void {
    const { catalog, onViews } = this.#options
    const views = [...catalog.nodes].map(([id, entry]): [number, NodeView] => {
      const { generation, isLeaving, isDraining, zone, canBalance } = entry
      const isBalanced = canBalance && catalog.isBalancing
      return [
        id,
        { generation, isAlive: this.isAlive(id), isLeaving, isDraining, zone, isBalanced, hears: this.#heardBy(id) },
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

  isHeard(id: number): boolean {
    return this.#options.links.silentMs(id) < this.#options.goneMs
  }

  /** Whether the two hear each other. A node that is heard, and hears nothing, can do nothing for others. */
  #isConnected(id: number): boolean {
    return this.isHeard(id) && (this.#hears.get(id)?.includes(this.#options.node) ?? true)
  }

  /** Who can do its part, as the node hears it. Whose process has ended, or who is not well, this node may know better. */
  #heardBy(id: number): readonly number[] | undefined {
    const { links } = this.#options
    if (!this.isHeard(id)) return undefined
    return this.#hears.get(id)?.filter((other) => Number.isFinite(links.silentMs(other)) && !this.#unwell.has(other))
  }
}
