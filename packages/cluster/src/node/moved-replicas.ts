// Stops the replicas that have moved from this node to others, or whose move to this node was given up, and removes their records.

import { segmentBases, TopicStore } from '@walrus-log/core'
import { type Lease, partitionOf } from '../metadata/catalog.js'
import { markFileOf } from '../replication/storage/synced-offset.js'
import type { Needs } from './part.js'

export interface MovedReplicasOptions extends Needs<'catalog' | 'links' | 'peers' | 'replicas' | 'watermarks'> {
  /** The files could not be removed. It is tried again. */
  onKept: (partition: string, message: string) => void
}

/** A replica is kept until it has received nothing for this long, so that a move to this node outlasts a change of leader. */
export const UNUSED_MS = 10_000

interface Surplus {
  /** Where it ended at the last look. */
  next: number | undefined
  lookAtMs: number
}

/**
 * The newest lease not naming this node is not enough. The node may be catching up for the next lease, or have the only records of the
 * partition's beginning. So the leader is asked, and asked again once the replica has stopped and can acknowledge nothing more.
 */
export class MovedReplicas {
  readonly #options: MovedReplicasOptions
  readonly #surplus = new Map<string, Surplus>()
  /** Partitions for which the disk was searched for files of an earlier incarnation. */
  readonly #searched = new WeakSet<readonly Lease[]>()
  #isBusy = false

  constructor(options: MovedReplicasOptions) {
    this.#options = options
  }

  /** To be called with each of the node's heartbeats. */
  beat(): void {
    const { machine, node, catalog, replicas } = this.#options
    // Until the replicas are open, the catalog may lack the lease that has brought a replica back.
    if (this.#isBusy || !replicas.isOpen) return
    for (const [partition, chain] of catalog.chains) {
      if (chain.at(-1)!.copies.includes(node)) this.#surplus.delete(partition)
      else if (!this.#surplus.has(partition) && (replicas.inletOf(partition) || this.#findsFiles(partition, chain)))
        this.#surplus.set(partition, { next: undefined, lookAtMs: machine.nowMs() })
    }
    if (this.#surplus.size === 0) return
    this.#isBusy = true
    void this.#lookAtAll().finally(() => {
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

  /** One at a time, which leaves the disk to the replicas that stay. */
  async #lookAtAll(): Promise<void> {
    const { machine, catalog, onKept } = this.#options
    for (const [partition, surplus] of this.#surplus) {
      if (!catalog.chains.has(partition)) this.#surplus.delete(partition)
      else if (machine.nowMs() >= surplus.lookAtMs) {
        await this.#look(partition, surplus).catch((error: Error) => onKept(partition, error.message))
        surplus.lookAtMs = machine.nowMs() + (machine.sooner?.(UNUSED_MS) ?? UNUSED_MS)
      }
    }
  }

  async #look(partition: string, surplus: Surplus): Promise<void> {
    const { replicas } = this.#options
    const status = await (await replicas.existing(partition))?.ask.status().catch(() => undefined)
    const before = surplus.next
    surplus.next = status?.next ?? 0
    if (surplus.next !== before || !(await this.#isDispensable(partition))) return
    await replicas.suspend(partition, async () => {
      if (await this.#isDispensable(partition)) await this.#remove(partition)
    })
  }

  /** Whether the leader does without this node, has the partition's beginning, and all replicas that it needs have caught up. */
  async #isDispensable(partition: string): Promise<boolean> {
    const { node, catalog, links, peers } = this.#options
    const lease = catalog.chains.get(partition)?.at(-1)
    if (lease === undefined || lease.copies.includes(node)) return false
    const { holder, number, copies } = lease
    const wanted = catalog.topics.get(partitionOf(partition).topic)!.copies
    if (copies.length < wanted || !copies.every((copy) => peers.isAlive(copy))) return false
    // An earlier version does not list all nodes whose acknowledgements it counts on.
    if (!catalog.nodes.get(holder)?.canBalance) return false
    const status = await links
      .to(holder)
      .copyStatus(partition)
      .catch(() => undefined)
    if (status?.lease !== number || catalog.chains.get(partition)?.at(-1) !== lease) return false
    const fed = status.lags.map(([id]) => id)
    const areComplete = status.behind.length === 0 && copies.every((copy) => copy === holder || fed.includes(copy))
    return areComplete && !fed.includes(node) && status.firstHere === status.first
  }

  async #remove(key: string): Promise<void> {
    const { machine, node, directory: log, catalog, replicas, watermarks } = this.#options
    const { topic, partition } = partitionOf(key)
    const chain = catalog.chains.get(key)!
    // An earlier version gave each node's folder its own time. On a node that never had a replica, another time means another topic.
    const { createdMs } = new TopicStore(machine.fs, log).get(topic)
    if (createdMs === catalog.topics.get(topic)!.createdMs || chain.some((lease) => lease.copies.includes(node))) {
      const { at, synced } = watermarks.take(topic, createdMs, partition)
      await replicas.chores.run(key, 'removeReplica', this.#directoryOf(key), {
        log,
        partition,
        markFile: markFileOf(log, key),
        watermark: { at, synced },
        keptFrom: givenUpFrom(chain, node),
      })
    }
    this.#surplus.delete(key)
    this.#searched.add(chain)
  }
}

/** If a rescue went on without the node, its files may be the only ones with the records from this offset on. */
function givenUpFrom(chain: readonly Lease[], node: number): number | null {
  const last = chain.findLastIndex(({ copies }) => copies.includes(node))
  const alone = last < 0 ? [] : chain.slice(last + 1).filter(({ copies }) => copies.length === 1)
  return alone.length === 0 ? null : alone.reduce((lowest, { first }) => Math.min(lowest, first), alone[0].first)
}
