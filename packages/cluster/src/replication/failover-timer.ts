// Decides when a replica starts a failover: once the newest lease has had no live leader for this replica's share of the wait.

import { type Lease, majorityOf } from './lease.js'
import type { ReplicaState } from './replica-state.js'

/** A node that has just started needs two heartbeats of the others to tell a dead leader from one that it has not heard yet. */
const STARTING_BEATS = 6

/** The timer only triggers an attempt. The replicas that the failover fences decide whether it gets the next lease. */
export class FailoverTimer {
  readonly #state: ReplicaState
  /** When it is this replica's turn; undefined while the lease has a leader. */
  #dueMs: number | undefined
  /** Number of a lease that its leader says it gave up. */
  #vacantLease = 0
  /** When the replica first looked at its leader. */
  #beganMs: number | undefined
  #hasSeenLeader = false

  constructor(state: ReplicaState) {
    this.#state = state
  }

  /** There is a newer lease. */
  leased(): void {
    this.#dueMs = undefined
  }

  /** The leader will not write in its lease any more. */
  vacant(lease: number): void {
    this.#vacantLease = lease
  }

  /** To be asked with each beat while the replica follows. `delayMs` lets the other replicas go first. */
  isDue(lease: Lease, delayMs = 0): boolean {
    const { nowMs } = this.#state
    const isHeld = this.#isHeld(lease)
    this.#hasSeenLeader ||= isHeld
    if (isHeld || this.#mayNotHaveHeard(lease)) this.#dueMs = undefined
    else this.#dueMs ??= nowMs + delayMs + this.#patience(lease)
    if (this.#dueMs === undefined || nowMs < this.#dueMs) return false
    this.#dueMs = undefined
    return true
  }

  #isHeld(lease: Lease): boolean {
    const { node, nodes } = this.#state
    const holder = nodes.get(lease.holder)
    return (
      holder?.generation === lease.generation &&
      lease.holder !== node &&
      this.#vacantLease !== lease.number &&
      (holder.isAlive || this.#isHeardByOthers(lease))
    )
  }

  /** Whether silence is the only sign that the leader is gone, and this replica is too new for that to mean anything. */
  #mayNotHaveHeard({ holder, generation, number }: Lease): boolean {
    const { node, nodes, nowMs, limits } = this.#state
    this.#beganMs ??= nowMs
    if (this.#hasSeenLeader || nowMs >= this.#beganMs + STARTING_BEATS * limits.beatMs) return false
    return holder !== node && number !== this.#vacantLease && nodes.get(holder)?.generation === generation
  }

  /** Whether the leader can still commit by other replicas: a failover of this one, which does not hear it, would only disturb them. */
  #isHeardByOthers({ holder, copies }: Lease): boolean {
    const { node, nodes } = this.#state
    const heard = nodes.get(holder)?.hears
    const others = copies.filter((copy) => {
      const view = copy === node || copy === holder ? undefined : nodes.get(copy)
      // Their answers have to reach it, too.
      return view?.isAlive === true && view.hears?.includes(holder) === true && heard?.includes(copy) !== false
    })
    return others.length + 1 >= majorityOf(copies)
  }

  /** The replicas behind the leader in the lease's order have their turns one after the other, so that most often one recovers alone. */
  #patience({ copies, holder }: Lease): number {
    const { node, limits, services } = this.#state
    const rank = (copies.indexOf(node) - copies.indexOf(holder) - 1 + copies.length) % copies.length
    return limits.recoverMs * (rank + services.random())
  }
}
