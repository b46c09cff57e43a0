// Decides when to plan, and which moves of the plan to run. Pure: the time and the catalog are passed in.

import { type Catalog, type Lease, partitionOf } from '../metadata/catalog.js'
import type { NodeWatch } from './node-watch.js'
import { hasSameReplicas, NodeLoads, newReplicas } from './placement.js'
import { type PlannedMove, type PlannedPartition, planMoves } from './planner.js'
import { type BalanceStatus, MOVES_LISTED_MAX } from './status.js'

/** Limit on the replicas that a node receives at a time. */
export const REPLICAS_AT_ONCE_MAX = 4
/** Limit on concurrent lease moves to one node. Moves are started at regular intervals, so this also limits their rate. */
export const LEASES_AT_ONCE_MAX = 16
/** How long a lease move may take before it is postponed. A move stalls if the target replica lags, or was trimmed manually. */
export const STALLED_MS = 20_000
const RETRY_MS = 300_000
/** A node is temporarily excluded if all its new replicas stall for this long. Its disk may be full, or leaders may be unable to reach it. */
export const STUCK_MS = 60_000
/** The minimum interval between rebalances triggered by lease rotation, which happens when a lease is full. */
export const ROTATION_MS = 60_000

export interface MoveScheduleOptions {
  catalog: Pick<Catalog, 'nodes' | 'topics' | 'chains' | 'version' | 'isBalancing'>
  isAlive: (node: number) => boolean
  isInternal: (topic: string) => boolean
  leaseEntriesMax: number
  /** Tracks the nodes' stability. It outlives the schedule, because the planning node may itself be flapping. */
  watch: NodeWatch
}

interface Running extends PlannedMove {
  startedMs: number
  /** Each new replica's synced offset, and when it last advanced. */
  progress: Map<number, { synced: number; atMs: number }>
}

/** The part of a leader's status that shows the progress of its new replicas. */
interface LeaderStatus {
  first: number
  firstHere?: number
  next: number
  lags: readonly [node: number, records: number][]
}

/**
 * Persists nothing: a node that takes over as planner replans from the leases.
 *
 * Invariant after `update`: a partition has at most one move, in `running` or in `queue`, whose `from` is its newest lease.
 */
export class MoveSchedule {
  readonly #options: MoveScheduleOptions
  readonly #watch: NodeWatch
  readonly #running = new Map<string, Running>()
  #queue = new Map<string, PlannedMove>()
  /** Each partition's newest lease number at the last `update`. */
  readonly #seen = new Map<string, number>()
  /** For each partition whose move has stalled, the time at which it may be moved again. */
  readonly #stalled = new Map<string, number>()
  /** For each partition whose leader declined to hand over its lease, the time at which it may be moved again. */
  readonly #pinned = new Map<string, number>()
  #version = -1
  #topics = ''
  #planAtMs = 0
  #done = 0
  #isFinished = false

  constructor(options: MoveScheduleOptions) {
    this.#options = options
    this.#watch = options.watch
  }

  /** Processes changes of nodes and leases, and replans if necessary. */
  update(nowMs: number): void {
    const { catalog, isAlive } = this.#options
    const hadMoves = this.#movesLeft > 0
    if (this.#watch.update(catalog.nodes, isAlive, nowMs)) {
      // After a drain or a zone change, even a pinned leader may have to move.
      this.#pinned.clear()
      this.#planAtMs = 0
    }
    if (catalog.version !== this.#version) this.#checkLeases(nowMs)
    this.#version = catalog.version
    for (const move of this.#running.values()) this.#maybeAbort(move, nowMs)
    for (const postponed of [this.#stalled, this.#pinned]) {
      for (const [partition, untilMs] of postponed) {
        if (nowMs < untilMs) continue
        postponed.delete(partition)
        this.#planAtMs = 0
      }
    }
    // Replan when all moves are done, because the last plan treated running moves as fixed.
    const isAtEnd = hadMoves && this.#movesLeft === 0 && this.#planAtMs === Number.POSITIVE_INFINITY
    if (isAtEnd || nowMs >= this.#planAtMs) this.#plan()
    if (this.#isFinished && this.#movesLeft > 0) this.#done = 0
    this.#isFinished = this.#movesLeft === 0
  }

  /** Starts as many moves as the limits allow, and returns all running moves. Call `update` first. */
  advance(nowMs: number): PlannedMove[] {
    if (!this.#options.catalog.isBalancing || this.#movesLeft === 0) return []
    const isHeld = this.#watch.unsettled(nowMs).length > 0
    const incoming = new NodeLoads()
    const book = ({ from, to }: PlannedMove): void =>
      incoming.add({ copies: newReplicas(from, to), holder: hasSameReplicas(from, to) ? to.holder : 0 })
    const hasRoom = ({ from, to }: PlannedMove): boolean =>
      hasSameReplicas(from, to)
        ? incoming.leasesOf(to.holder) < LEASES_AT_ONCE_MAX
        : newReplicas(from, to).every((node) => incoming.replicasOf(node) < REPLICAS_AT_ONCE_MAX)
    for (const move of this.#running.values()) book(move)
    for (const move of this.#queue.values()) {
      if ((isHeld && move.reason !== 'drain') || !hasRoom(move)) continue
      book(move)
      this.#queue.delete(move.partition)
      const progress = new Map(newReplicas(move.from, move.to).map((node) => [node, { synced: -1, atMs: nowMs }]))
      this.#running.set(move.partition, { ...move, startedMs: nowMs, progress })
    }
    return [...this.#running.values()]
  }

  /** Records the leader's status for a running move. Copying a large replica may take hours, so only a lack of progress aborts the move. */
  noteProgress(partition: string, { first, firstHere, next, lags }: LeaderStatus, nowMs: number): void {
    for (const [node, progress] of this.#running.get(partition)?.progress ?? []) {
      const lag = lags.find(([id]) => id === node)?.[1]
      const synced = lag === undefined ? -1 : next - lag
      // If the leader lacks the partition's first records, it cannot fill a new replica, so that replica does not count as stuck.
      if (synced > progress.synced || lag === 0 || firstHere !== first) Object.assign(progress, { synced, atMs: nowMs })
      const all = [...this.#running.values()].flatMap((move) => move.progress.get(node) ?? [])
      if (all.every(({ atMs }) => nowMs >= atMs + STUCK_MS)) this.#watch.noteStuck(node, nowMs)
    }
  }

  /** Records that the leader of a running move is keeping its lease for now: see `ReplicaState.pinnedUntilMs`. */
  notePinned(partition: string, nowMs: number): void {
    const move = this.#running.get(partition)
    if (move === undefined || move.reason === 'zones') return
    // A pinned leader still allows a move that changes only its followers.
    if (move.to.copies.includes(move.from.holder) && !hasSameReplicas(move.from, move.to)) return
    this.#pinned.set(partition, nowMs + RETRY_MS)
    this.#running.delete(partition)
    this.#planAtMs = 0
  }

  get #movesLeft(): number {
    return this.#running.size + this.#queue.size
  }

  #checkLeases(nowMs: number): void {
    const { chains, topics } = this.#options.catalog
    const wanted = [...topics.values()].map(({ copies }) => copies).join()
    if (wanted !== this.#topics) this.#planAtMs = 0
    this.#topics = wanted
    for (const partition of this.#seen.keys()) {
      if (chains.has(partition)) continue
      for (const known of [this.#seen, this.#running, this.#queue, this.#stalled, this.#pinned]) known.delete(partition)
    }
    for (const [partition, chain] of chains) {
      const seen = this.#seen.get(partition)
      const { number } = chain.at(-1)!
      if (seen === number) continue
      this.#seen.set(partition, number)
      this.#pinned.delete(partition)
      if (this.#followMove(partition, chain.at(-1)!)) continue
      if (seen !== undefined && this.#hasFailedOver(chain)) {
        const { holder: leaderId, generation } = chain.at(-2)!
        this.#watch.noteFailover(leaderId, generation, nowMs)
      }
      // After a normal rotation, replanning can wait. After a failover it cannot, because the last plan treated the partition as fixed.
      const canWait = this.#hasRotated(chain) && !this.#isChanging(partition, chain.at(-2)!)
      this.#planAtMs = canWait ? Math.min(this.#planAtMs, nowMs + ROTATION_MS) : 0
    }
  }

  /** Whether the newest lease resulted from a failover. Call this only for a lease that no move requested. */
  #hasFailedOver(chain: readonly Lease[]): boolean {
    if (chain.length < 2) return false
    const [before, lease] = chain.slice(-2)
    return hasSameReplicas(before, lease) && lease.holder !== before.holder && !this.#hasRotated(chain)
  }

  #hasRotated(chain: readonly Lease[]): boolean {
    if (chain.length < 2) return false
    const [before, lease] = chain.slice(-2)
    return hasSameReplicas(before, lease) && lease.first - before.first >= this.#options.leaseEntriesMax
  }

  /** Updates the partition's move after a new lease. Returns true if the move is complete. */
  #followMove(partition: string, lease: Lease): boolean {
    const move = this.#running.get(partition) ?? this.#queue.get(partition)
    if (move === undefined) return false
    const { from, to } = move
    if (hasSameReplicas(lease, from) && !hasSameReplicas(from, to)) {
      // Copying continues under the new leader.
      move.from = { copies: lease.copies, holder: lease.holder }
      if (to.holder === from.holder && to.copies.includes(lease.holder)) move.to = { ...to, holder: lease.holder }
      return false
    }
    this.#running.delete(partition)
    this.#queue.delete(partition)
    const isDone = hasSameReplicas(lease, to) && lease.holder === to.holder
    if (isDone) this.#done++
    return isDone
  }

  #maybeAbort({ partition, from, to, startedMs }: Running, nowMs: number): void {
    const { nodes } = this.#watch
    const isStalled = hasSameReplicas(from, to) && nowMs > startedMs + STALLED_MS
    const isPossible =
      [to.holder, ...newReplicas(from, to)].every((node) => nodes.get(node)?.isAvailable) &&
      !this.#isChanging(partition, this.#options.catalog.chains.get(partition)!.at(-1)!)
    if (isPossible && !isStalled && this.#options.catalog.isBalancing) return
    if (isStalled) this.#stalled.set(partition, nowMs + RETRY_MS)
    this.#running.delete(partition)
    this.#planAtMs = 0
  }

  /** Whether the replicas are about to change the lease on their own, either to fail over or to reach the configured replica count. */
  #isChanging(partition: string, { copies, holder: leaderId, generation }: Lease): boolean {
    const { nodes } = this.#watch
    const leader = nodes.get(leaderId)
    if (!leader?.isUp || leader.generation !== generation || copies.some((node) => !nodes.has(node))) return true
    const wanted = this.#options.catalog.topics.get(partitionOf(partition).topic)?.copies
    if (wanted === undefined || copies.length === wanted) return false
    if (copies.length > wanted) return copies.filter((node) => !nodes.get(node)!.isDraining).length > wanted
    return [...nodes].some(([id, { isAvailable }]) => isAvailable && !copies.includes(id))
  }

  #plan(): void {
    this.#queue = new Map(this.#moves(this.#pinned).map((move) => [move.partition, move]))
    this.#planAtMs = Number.POSITIVE_INFINITY
  }

  /** Returns the pinned partitions if the cluster cannot be balanced without moving them, and an empty list otherwise. */
  #heldUp(): string[] {
    if (this.#pinned.size === 0 || this.#movesLeft > 0) return []
    return this.#moves(new Map()).length > 0 ? [...this.#pinned.keys()] : []
  }

  #moves(pinned: ReadonlyMap<string, number>): PlannedMove[] {
    const { catalog, isInternal } = this.#options
    // Sort the partitions so that all nodes compute the same plan. Restoring a snapshot changes the order of the chains.
    const partitions = [...catalog.chains.keys()].sort().map((key): PlannedPartition => {
      const lease = catalog.chains.get(key)!.at(-1)!
      const { topic } = partitionOf(key)
      const { copies, holder: leaderId } = this.#running.get(key)?.to ?? lease
      const isFixed =
        this.#running.has(key) || this.#stalled.has(key) || pinned.has(key) || !!this.#isChanging(key, lease)
      return { key, topic, copies, holder: leaderId, isFixed, isInternal: isInternal(topic) }
    })
    return planMoves(this.#watch.nodes, partitions)
  }

  /** Returns the balancing status. Call `update` first. */
  status(planner: number, nowMs: number): BalanceStatus {
    const { catalog, isInternal } = this.#options
    const [now, planned] = [new NodeLoads(), new NodeLoads()]
    for (const [key, chain] of catalog.chains) {
      if (isInternal(partitionOf(key).topic)) continue
      now.add(chain.at(-1)!)
      planned.add((this.#running.get(key) ?? this.#queue.get(key))?.to ?? chain.at(-1)!)
    }
    const nodes = [...this.#watch.nodes].map(([id, { zone, isUp }]) => ({
      id,
      ...(zone !== undefined && { zone }),
      ...(!isUp && { isDown: true as const }),
      replicas: now.replicasOf(id),
      leases: now.leasesOf(id),
      replicasPlanned: planned.replicasOf(id),
      leasesPlanned: planned.leasesOf(id),
    }))
    const listed = [...this.#running.values(), ...this.#queue.values()].slice(0, MOVES_LISTED_MAX)
    const moves = listed.map(({ partition, from, to, reason }) => {
      return { partition: nameOf(partition), from, to, reason, isRunning: this.#running.has(partition) }
    })
    const waitingFor = this.#waitingFor(nowMs)
    return {
      isEnabled: catalog.isBalancing,
      isBalanced: this.#movesLeft === 0 && waitingFor.length === 0,
      planner,
      nodes: nodes.sort((one, other) => one.id - other.id),
      moves,
      movesLeft: this.#movesLeft,
      movesDone: this.#done,
      waitingFor,
    }
  }

  #waitingFor(nowMs: number): string[] {
    const { nodes } = this.#watch
    // A node that has just come up matters only if there are moves to make.
    const unsettled = this.#watch.unsettled(nowMs).filter((id) => !nodes.get(id)!.isUp || this.#queue.size > 0)
    const changing = [...this.#options.catalog.chains].filter(([key, chain]) => this.#isChanging(key, chain.at(-1)!))
    return [
      ...unsettled.map((id) => `node ${id} has just ${eventOf(nodes.get(id)!)}`),
      ...this.#watch.flapping.map((id) => `node ${id} has failed repeatedly, and must stay healthy for a minute`),
      ...summary(
        changing.map(([key]) => key),
        'a failover or a change in the number of replicas',
      ),
      ...summary([...this.#stalled.keys()], 'another attempt to move the lease'),
      ...summary(this.#heldUp(), 'a pause of five minutes in the writes of Kafka producers without idempotence'),
    ]
  }
}

function eventOf({ isUp, failures }: { isUp: boolean; failures: number }): string {
  if (!isUp) return 'gone down'
  return failures > 0 ? 'recovered' : 'come up'
}

function nameOf(key: string): string {
  const { topic, partition } = partitionOf(key)
  return `${topic}/${partition}`
}

function summary(keys: readonly string[], what: string): string[] {
  if (keys.length === 0) return []
  return [`${nameOf(keys[0])} ${keys.length === 1 ? 'awaits' : `and ${keys.length - 1} more await`} ${what}`]
}
