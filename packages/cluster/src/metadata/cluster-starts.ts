// The starts of the whole cluster: those that no node has outlived. Pure.
//
// Any of them may follow a cold restore, which the nodes cannot notice, and after which lease numbers are used again. Kafka's clients may
// have outlived it. So the members of their groups rejoin, and a lease's leader epoch is its number plus the date of the start before it.

import { type Divergence, leaderEpochAfterLoss } from '@walrus-log/core'
import { type Catalog, type Lease, partitionOf } from './catalog.js'
import { takenVersionOf } from './pruning.js'
import type { Registers } from './registers.js'

/** Its register has a list of `ClusterStart`, the oldest first. */
export const STARTS_KEY = 'settings/starts'
const STARTS_MAX = 16

/** The names of the properties are disk format. */
interface ClusterStart {
  /** Leases whose registers have a higher version came after it. */
  version: number
  dateMs: number
  /** Later leases have higher leader epochs than this. */
  leaderEpoch: number
  /** The number of the cursor log's last lease before it. */
  cursorsLease: number | undefined
}

export class ClusterStarts {
  readonly #registers: Registers
  readonly #catalog: Catalog

  constructor(registers: Registers, catalog: Catalog) {
    this.#registers = registers
    this.#catalog = catalog
  }

  get #all(): readonly ClusterStart[] {
    return (this.#registers.get(STARTS_KEY)?.value as ClusterStart[] | undefined) ?? []
  }

  /** What a node sets together with its own register. `isFirst`: it has met no node that runs as registered. */
  registration(node: number, isFirst: boolean, dateMs: number, cursorsLease: number | undefined): [string, unknown][] {
    let starts = this.#without(node)
    if (isFirst && this.#catalog.topics.size > 0) {
      const isMixed = [...this.#catalog.nodes].some(([id, { canRaiseEpochs }]) => id !== node && !canRaiseEpochs)
      const leaderEpoch = isMixed ? 0 : leaderEpochAfterLoss(starts.at(-1)?.leaderEpoch ?? 0, dateMs)
      starts = [...starts, { version: this.#registers.version, dateMs, leaderEpoch, cursorsLease }].slice(-STARTS_MAX)
    }
    return this.#changeTo(starts)
  }

  /** What must be set before the node is removed. */
  removal(node: number): [string, unknown][] {
    return this.#changeTo(this.#without(node))
  }

  /** While the node ran an earlier release, clients were told plain lease numbers. Raising those afterwards would look like a truncation. */
  #without(node: number): readonly ClusterStart[] {
    const entry = this.#catalog.nodes.get(node)
    if (entry === undefined || entry.canRaiseEpochs) return this.#all
    return this.#all.map((start) => ({ ...start, leaderEpoch: 0 }))
  }

  #changeTo(starts: readonly ClusterStart[]): [string, unknown][] {
    return starts === this.#all || starts.length === 0 ? [] : [[STARTS_KEY, starts]]
  }

  /** Kafka's leader epoch for the lease with that number. */
  leaderEpochOf(partition: string, number: number): number {
    const start = this.#before(partition, number)
    if (start === undefined) return number
    for (const { canRaiseEpochs } of this.#catalog.nodes.values()) if (!canRaiseEpochs) return number
    // The lease numbers of an adopted topic may begin with a date already.
    const { leaseFirst = 0 } = this.#catalog.topics.get(partitionOf(partition).topic) ?? {}
    return number + Math.max(0, start.leaderEpoch - leaseFirst)
  }

  /** Where the partition ended at the last start. Undefined if it is younger. */
  lastOf(partition: string): Divergence | undefined {
    const start = this.#all.at(-1)
    if (start === undefined) return undefined
    const chain = this.#catalog.chains.get(partition) ?? []
    const index = chain.findLastIndex(({ number }) => this.#before(partition, number) !== start)
    const lease = index < 0 ? undefined : chain[index + 1]
    return lease && { id: start.dateMs, offset: lease.first, leaderEpoch: this.leaderEpochOf(partition, lease.number) }
  }

  /** Where the cursor log, whose leases these are, ended at the last start. */
  cursorsEnd(chain: readonly Lease[]): number {
    const last = this.#all.at(-1)?.cursorsLease
    const next = last === undefined ? undefined : chain.find(({ number }) => number > last)
    // If the leases in between were trimmed and pruned, the start was long ago.
    return next === undefined || next.isAfterPruned ? 0 : next.first
  }

  #before(partition: string, number: number): ClusterStart | undefined {
    const starts = this.#all
    if (starts.length === 0) return undefined
    const version = takenVersionOf(this.#registers, partition, number)
    return starts.findLast((start) => start.version < version)
  }
}
