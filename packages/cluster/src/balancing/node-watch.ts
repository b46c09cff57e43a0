// Tracks which nodes are stable and which have just come up or gone down, so that a restart moves only that node's leases.

import type { NodeEntry } from '../metadata/catalog.js'
import type { PlannedNode } from './planner.js'

/** How long balancing waits for a newly started node to open its replicas and prove stable. */
export const UP_MS = 5000
/** A node that is down for longer is assumed not to be restarting, and the others are balanced without it. */
export const DOWN_MS = 60_000
/** A node counts as flapping after this many failures in quick succession. It then gets no new load until it has stayed up for `DOWN_MS`. */
export const FLAPPING_FAILURES = 3

interface Watched extends PlannedNode {
  generation: number
  isUp: boolean
  sinceMs: number
  /** How many times the node has gone down or unexpectedly lost leases since it was last stable. */
  failures: number
}

const isFlapping = ({ failures }: Pick<Watched, 'failures'>): boolean => failures >= FLAPPING_FAILURES

export class NodeWatch {
  readonly nodes = new Map<number, Watched>()
  readonly #upMs: number
  readonly #downMs: number

  /** `sooner` lets a simulation shorten the waits. */
  constructor(sooner: (ms: number) => number = (ms) => ms) {
    this.#upMs = sooner(UP_MS)
    this.#downMs = sooner(DOWN_MS)
  }

  /** Updates the nodes' states. Returns true if a change affects the plan. */
  update(entries: ReadonlyMap<number, NodeEntry>, isAlive: (node: number) => boolean, nowMs: number): boolean {
    let hasChanged = false
    for (const id of this.nodes.keys()) if (!entries.has(id)) hasChanged = this.nodes.delete(id)
    for (const [id, { generation, zone, isLeaving, isDraining }] of entries) {
      const known = this.nodes.get(id)
      const isUp = isAlive(id) && !isLeaving
      const isSame = known?.generation === generation && known.isUp === isUp
      let failures = known?.failures ?? 0
      if (known?.isUp && nowMs >= known.sinceMs + this.#downMs) failures = 0
      if (known?.isUp && !isUp && !isLeaving) failures++
      if (isSame && known.isDraining === isDraining && known.failures === failures) continue
      const sinceMs = isSame ? known.sinceMs : nowMs
      const isAvailable = isUp && !isDraining && !isFlapping({ failures })
      this.nodes.set(id, { generation, zone, isUp, isDraining, isAvailable, sinceMs, failures })
      hasChanged = true
    }
    return hasChanged
  }

  /** Records that a live node lost a lease in a failover, for example because its disk stalled. Failovers in quick succession count as one. */
  noteFailover(id: number, generation: number, nowMs: number): void {
    const node = this.nodes.get(id)
    if (!node?.isUp || node.isDraining || node.generation !== generation || nowMs < node.sinceMs + this.#upMs) return
    node.failures++
    node.sinceMs = nowMs
    node.isAvailable = !isFlapping(node)
  }

  /** Records that a live node cannot receive replicas. It is treated as flapping. */
  noteStuck(id: number, nowMs: number): void {
    const node = this.nodes.get(id)
    if (node?.isUp) Object.assign(node, { failures: FLAPPING_FAILURES, sinceMs: nowMs, isAvailable: false })
  }

  /** The nodes that have recently come up or gone down. Balancing waits for them. */
  unsettled(nowMs: number): number[] {
    const isUnsettled = ({ isUp, isDraining, sinceMs }: Watched): boolean =>
      !isDraining && nowMs < sinceMs + (isUp ? this.#upMs : this.#downMs)
    return [...this.nodes].filter(([, node]) => isUnsettled(node) && !isFlapping(node)).map(([id]) => id)
  }

  /** The live nodes that are temporarily excluded from balancing. */
  get flapping(): number[] {
    return [...this.nodes].filter(([, node]) => node.isUp && !node.isDraining && isFlapping(node)).map(([id]) => id)
  }
}
