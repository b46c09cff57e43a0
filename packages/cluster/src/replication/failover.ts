// Failover: a replica closes the lease of a partition leader that is gone, and asks for the next lease.

import { assert, type StoredProducer } from '@walrus-log/core'
import { isMajoritySilent, type Lease, majorityOf } from './lease.js'
import type { Fed, Feed } from './messages.js'
import { MissingPrefix } from './missing-prefix.js'
import type { ReplicaState } from './replica-state.js'
import { Replicator } from './replicator.js'
import { cutStale } from './truncation.js'

/**
 * How long a failover that could continue alone waits for a replica whose node is alive. Its disk may have failed. Longer than a fenced leader
 * takes to give up its lease, because it answers only then.
 */
const ALONE_BEATS = 12

/**
 * It fences replicas until the silent ones are no longer a majority. Nothing more can then be committed in the old lease, and every
 * committed record is on a replica that has answered. The longest log wins, because it is unknown how much of it was committed: a
 * replica with more records takes the failover over. Records that a majority lacks are replicated first.
 */
export class Failover {
  readonly epoch: number
  readonly #state: ReplicaState
  readonly #lease: Lease
  readonly #feeding: Replicator
  readonly #prefix: MissingPrefix
  #beats = 0
  /** Since the last beat: an answer of the metadata may be lost, and the same is asked again. */
  #hasProposed = false
  /** Replicas that have begun without a record, and help again in a later lease only. */
  readonly #lost = new Set<number>()

  /** `stored`: the object store's producers at `state.trimmed`, for a replica that starts over there. */
  constructor(state: ReplicaState, lease: Lease, stored: readonly StoredProducer[]) {
    const { log, chain, node, trimmed } = state
    this.epoch = lease.number + 1
    this.#state = state
    this.#lease = lease
    cutStale(chain, log)
    // A trim has gone beyond the end of the only replica that is left. No offset is given twice.
    if (lease.copies.length === 1 && log.next < trimmed) {
      // The store's entries are the later ones, but it soon forgets producers without a name.
      const producers = new Map([...log.producers.states(), ...stored].map((producer) => [producer.id, producer]))
      log.beginAt({ offset: trimmed, producers: [...producers.values()], offsetPurged: 0 })
    }
    log.fence(this.epoch)
    this.#feeding = new Replicator(state, { epoch: this.epoch, lease: lease.number })
    this.#prefix = new MissingPrefix(state, this.#feeding, () => lease.copies)
    for (const copy of lease.copies) if (copy !== node) this.#feeding.add(copy)
    this.beat()
  }

  /** Whether another failover of the same lease supersedes this one. Of any two, exactly one does. */
  yieldsTo(node: number, feed: Feed): boolean {
    const { next } = this.#state.log
    return feed.next === next ? node < this.#state.node : feed.next > next
  }

  answered(node: number, message: Fed): void {
    if (this.#feeding.answered(node, message)) this.#maybePropose()
  }

  /** A replica takes nothing in the next lease either, because its files were lost; or there is that lease already, and this wish is in vain. */
  refused(node: number): void {
    this.#lost.add(node)
    this.#maybePropose()
  }

  synced(): void {
    this.#maybePropose()
  }

  #syncedBy(copy: number): number {
    const { log, node } = this.#state
    return copy === node ? log.synced : this.#feeding.syncedBy(copy)
  }

  turn(): void {
    this.#feeding.pump(this.#lease.first)
  }

  beat(): void {
    this.#beats++
    this.#prefix.look()
    this.#hasProposed = false
    this.#feeding.beat(this.#lease.first)
    this.#maybePropose()
  }

  #maybePropose(): void {
    const { node, nodes, generation, log, services } = this.#state
    const { copies } = this.#lease
    // Who holds the next lease answers for everything before it, and has it on his disk.
    if (this.#hasProposed || log.synced < log.next) return
    // A replica that lacks records from before the lease may have lost what it acknowledged, and counts only once it has them again.
    const answered = copies.filter((copy) => copies.length === 1 || this.#syncedBy(copy) >= this.#lease.first)
    const isLost = (copy: number): boolean => this.#lost.has(copy) || (nodes.has(node) && !nodes.has(copy))
    // Nothing was committed that the lease's leader had not on its own disk: it need not wait for those that have lost it.
    const isHolder = this.#lease.holder === node && answered.includes(node)
    const lost = isHolder ? copies.filter((copy) => isLost(copy) && !answered.includes(copy)) : []
    if (isMajoritySilent(copies, answered.length + lost.length)) return
    // Who was taken out of the cluster never comes back.
    const staying = copies.filter((copy) => copy === node || nodes.has(copy))
    const complete = staying.filter((copy) => this.#syncedBy(copy) >= log.next)
    const isEnough = complete.length >= majorityOf(staying)
    // Of two replicas, one can continue alone: the other rejoins when it is back.
    if (!isEnough && answered.some((copy) => staying.includes(copy) && !complete.includes(copy))) return
    // Going on alone means acknowledging on one disk, so a replica that can answer gets time to.
    const isAwaited = (copy: number): boolean => !complete.includes(copy) && !isLost(copy) && nodes.get(copy)!.isAlive
    if (!isEnough && this.#beats <= ALONE_BEATS && staying.some((copy) => copy !== node && isAwaited(copy))) return
    assert(copies.length === 1 || log.next >= this.#lease.first, 'a lease begins behind the one before')
    this.#hasProposed = true
    services.propose({
      number: this.#lease.number + 1,
      holder: node,
      generation,
      first: log.next,
      copies: isEnough ? staying : complete,
    })
  }

  end(): void {}
}
