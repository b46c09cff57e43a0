// Balancing: the planner sends the current moves to the partition leaders, and each node deletes the replicas that have moved away.

import { minOf } from '@walrus-log/core'
import { NodeWatch } from '../balancing/node-watch.js'
import { hasSameReplicas } from '../balancing/placement.js'
import { MoveSchedule } from '../balancing/schedule.js'
import type { BalanceStatus } from '../balancing/status.js'
import { BALANCING_KEY, type BalancingEntry } from '../metadata/catalog.js'
import type { MoveRequest } from '../replication/reassignment.js'
import type { ReplicaStatus } from '../replication/replica-calls.js'
import { MovedReplicas, type MovedReplicasOptions } from './moved-replicas.js'
import type { NodePhase, Part, PartDependencies } from './part.js'
import { isOwnTopic } from './topics.js'

export interface BalancerOptions extends MovedReplicasOptions, PartDependencies<'metadata' | 'majority'> {
  reads: { at(node: number): { copyStatus(partition: string): Promise<ReplicaStatus> } }
  leaseEntriesMax: number
}

/** How often the leaders are asked for the progress of their new replicas. */
const PROGRESS_MS = 5000

/**
 * The planner is the live node with the lowest id whose version supports balancing. No election is needed: a move is only a request for a
 * specific lease, and the leader checks that it is safe.
 */
export class Balancer implements Part {
  readonly #options: BalancerOptions
  readonly #moved: MovedReplicas
  readonly #watch: NodeWatch
  /** Set while this node is the planner. */
  #schedule: MoveSchedule | undefined
  #askAtMs = 0

  constructor(options: BalancerOptions) {
    this.#options = options
    this.#moved = new MovedReplicas(options)
    this.#watch = new NodeWatch(options.machine.sooner)
  }

  readonly methods = {
    balance: (isForwarded: boolean) => this.#status(isForwarded),
    setBalancing: (isEnabled: boolean) => this.#set(isEnabled),
  }

  get #planner(): number | undefined {
    const { catalog, peers } = this.#options
    const able = [...catalog.nodes].filter(([id, { isLeaving }]) => !isLeaving && peers.isAlive(id))
    return able.length === 0 ? undefined : minOf(able.map(([id]) => id))
  }

  /** This node counts as dead while it hangs, because the other nodes see it that way. */
  readonly #isAlive = (id: number): boolean => {
    const { node, peers } = this.#options
    return id === node ? peers.isWell : peers.isAlive(id)
  }

  #updatedSchedule(): MoveSchedule {
    const { machine, catalog, leaseEntriesMax } = this.#options
    this.#schedule ??= new MoveSchedule({
      catalog,
      isAlive: this.#isAlive,
      isInternal: isOwnTopic,
      leaseEntriesMax,
      watch: this.#watch,
    })
    this.#schedule.update(machine.nowMs())
    return this.#schedule
  }

  tick(phase: NodePhase): void {
    if (phase === 'closing') return
    const { machine, node, catalog, links, replicas, majority } = this.#options
    this.#moved.beat()
    if (this.#planner !== node || majority.isMissing) {
      this.#schedule = undefined
      this.#watch.update(catalog.nodes, this.#isAlive, machine.nowMs())
      return
    }
    const isAsking = machine.nowMs() >= this.#askAtMs
    if (isAsking) this.#askAtMs = machine.nowMs() + PROGRESS_MS
    for (const { partition, from, to, reason } of this.#updatedSchedule().advance(machine.nowMs())) {
      if (isAsking && (!hasSameReplicas(from, to) || catalog.nodes.get(from.holder)?.kafka !== undefined))
        void this.#askLeader(from.holder, partition)
      const message: MoveRequest = { type: 'move', lease: catalog.chains.get(partition)!.at(-1)!.number, ...to }
      if (reason === 'zones') message.isForZones = true
      if (from.holder === node) replicas.inletOf(partition)?.receive(node, message)
      else links.send(from.holder, { to: 'copy', partition, message })
    }
  }

  async #askLeader(leader: number, partition: string): Promise<void> {
    const { machine, reads } = this.#options
    const status = await reads
      .at(leader)
      .copyStatus(partition)
      .catch(() => undefined)
    if (status?.isPinned) this.#schedule?.notePinned(partition, machine.nowMs())
    if (status?.isHolding) this.#schedule?.noteProgress(partition, status, machine.nowMs())
  }

  async #status(isForwarded: boolean): Promise<BalanceStatus> {
    const { machine, node, metadata, links, majority } = this.#options
    await metadata.refresh(majority.signal)
    const planner = this.#planner ?? node
    // Forward the call at most once, because two nodes may each believe that the other is the planner.
    if (planner !== node && !isForwarded) return links.to(planner).balance(true)
    return this.#updatedSchedule().status(planner, machine.nowMs())
  }

  async #set(isEnabled: boolean): Promise<null> {
    const { metadata, catalog, majority } = this.#options
    await metadata.refresh(majority.signal)
    while (catalog.isBalancing !== isEnabled) {
      await metadata.change({
        expected: [[BALANCING_KEY, metadata.registers.versionOf(BALANCING_KEY)]],
        set: [[BALANCING_KEY, { isEnabled } satisfies BalancingEntry]],
      })
    }
    return null
  }
}
