// Stops the replicas that have moved away from this node, or whose move to it was abandoned, and deletes their records.

import { segmentBases, TopicStore } from '@walrus-log/core'
import { type Lease, partitionOf } from '../metadata/catalog.js'
import { markFileOf } from '../replication/storage/synced-offset.js'
import type { PartDependencies } from './part.js'

export interface MovedReplicasOptions
  extends PartDependencies<'catalog' | 'links' | 'peers' | 'replicas' | 'watermarks'> {
  /** Called if the files could not be removed. The removal is retried. */
  onRemovalFailed: (partition: string, message: string) => void
}

/** A replica is kept until it has received nothing for this long, so that a move to this node survives a leader change. */
export const UNUSED_MS = 10_000

interface Surplus {
  /** The replica's end offset at the last check. */
  next: number | undefined
  checkAtMs: number
}

/**
 * A replica may be needed even if the newest lease does not list this node: it may be catching up for the next lease, or hold the only copy
 * of the partition's oldest records. So the leader is asked, and asked again once the replica has stopped and can acknowledge nothing more.
 */
export class MovedReplicas {
  readonly #options: MovedReplicasOptions
  readonly #surplus = new Map<string, Surplus>()
  /** The lease chains of partitions that are known to have no files left on disk from an earlier incarnation. */
  readonly #searched = new WeakSet<readonly Lease[]>()
  #isBusy = false

  constructor(options: MovedReplicasOptions) {
    this.#options = options
  }

  /** Call with each heartbeat. */
  beat(): void {
    const { machine, node, catalog, replicas } = this.#options
    // Until the replicas are open, the catalog may lack a lease that moved a replica back to this node.
    if (this.#isBusy || !replicas.isOpen) return
    for (const [partition, chain] of catalog.chains) {
      if (chain.at(-1)!.copies.includes(node)) this.#surplus.delete(partition)
      else if (!this.#surplus.has(partition) && (replicas.inletOf(partition) || this.#findsFiles(partition, chain)))
        this.#surplus.set(partition, { next: undefined, checkAtMs: machine.nowMs() })
    }
    if (this.#surplus.size === 0) return
    this.#isBusy = true
    void this.#checkAll().finally(() => {
      this.#isBusy = false
    })
  }

  #findsFiles(partition: string, chain: readonly Lease[]): boolean {
    if (this.#searched.has(chain)) return false
    const { fs } = this.#options.machine
    const directory = this.#directoryOf(partition)
    try {
      const hasFiles = fs.exists(directory) && segmentBases(fs.list(directory)).length > 0
      if (!hasFiles) this.#searched.add(chain)
      return hasFiles
    } catch {
      return true
    }
  }

  #directoryOf(key: string): string {
    const { machine, directory } = this.#options
    const { topic, partition } = partitionOf(key)
    return new TopicStore(machine.fs, directory).partitionDirectory(topic, partition)
  }

  /** Checks one replica at a time, to leave disk bandwidth for the remaining replicas. */
  async #checkAll(): Promise<void> {
    const { machine, catalog, onRemovalFailed } = this.#options
    for (const [partition, surplus] of this.#surplus) {
      if (!catalog.chains.has(partition)) this.#surplus.delete(partition)
      else if (machine.nowMs() >= surplus.checkAtMs) {
        await this.#check(partition, surplus).catch((error: Error) => onRemovalFailed(partition, error.message))
        surplus.checkAtMs = machine.nowMs() + (machine.sooner?.(UNUSED_MS) ?? UNUSED_MS)
      }
    }
  }

  async #check(partition: string, surplus: Surplus): Promise<void> {
    const { replicas } = this.#options
    const status = await (await replicas.existing(partition))?.ask.status().catch(() => undefined)
    const before = surplus.next
    surplus.next = status?.next ?? 0
    if (surplus.next !== before || !(await this.#isDispensable(partition))) return
    await replicas.suspend(partition, async () => {
      if (await this.#isDispensable(partition)) await this.#remove(partition)
    })
  }

  /** Whether the leader no longer replicates to this node, has the partition's oldest records, and has enough followers that have caught up. */
  async #isDispensable(partition: string): Promise<boolean> {
    const { node, catalog, links, peers } = this.#options
    const lease = catalog.chains.get(partition)?.at(-1)
    if (lease === undefined || lease.copies.includes(node)) return false
    const { holder: leader, number, copies } = lease
    const wanted = catalog.topics.get(partitionOf(partition).topic)!.copies
    if (copies.length < wanted || !copies.every((copy) => peers.isAlive(copy))) return false
    const status = await links
      .to(leader)
      .copyStatus(partition)
      .catch(() => undefined)
    if (status?.lease !== number || catalog.chains.get(partition)?.at(-1) !== lease) return false
    const followers = status.lags.map(([id]) => id)
    const areComplete =
      status.behind.length === 0 && copies.every((copy) => copy === leader || followers.includes(copy))
    return areComplete && !followers.includes(node) && status.firstHere === status.first
  }

  async #remove(key: string): Promise<void> {
    const { machine, node, directory: log, catalog, replicas, watermarks } = this.#options
    const { topic, partition } = partitionOf(key)
    const chain = catalog.chains.get(key)!
    // Creation times identify a topic. But earlier versions dated each folder separately, so also match if this node had a replica.
    const { createdMs } = new TopicStore(machine.fs, log).get(topic)
    if (createdMs === catalog.topics.get(topic)!.createdMs || chain.some((lease) => lease.copies.includes(node))) {
      const { at, synced } = watermarks.take(topic, createdMs, partition)
      await replicas.maintenance.run(key, 'removeReplica', this.#directoryOf(key), {
        log,
        partition,
        markFile: markFileOf(log, key),
        watermark: { at, synced },
        keptFrom: abandonedFrom(chain, node),
      })
    }
    this.#surplus.delete(key)
    this.#searched.add(chain)
  }
}

/** If a rescue excluded this node, returns the offset from which its files may hold the only copy of the records. Otherwise returns null. */
function abandonedFrom(chain: readonly Lease[], node: number): number | null {
  const last = chain.findLastIndex(({ copies }) => copies.includes(node))
  const alone = last < 0 ? [] : chain.slice(last + 1).filter(({ copies }) => copies.length === 1)
  return alone.length === 0 ? null : alone.reduce((lowest, { first }) => Math.min(lowest, first), alone[0].first)
}
