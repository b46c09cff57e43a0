import type { ReplicaState } from './replica-state.js'
import type { Replicator } from './replicator.js'

/**
 * Handles a leader or failover whose files begin later than the partition, which happens when an operator has trimmed a stopped node to
 * free space. The missing records are not fetched again, because they would refill the disk.
 *
 * Only the metadata defines where a partition begins. So the leader keeps accepting writes, but makes readers of the missing records wait,
 * does not start new replicas at its own first offset, and hands the lease to a replica with older records. The records count as lost only when
 * every node that may have them has replied without them, or has been removed.
 */
export class MissingPrefix {
  readonly #state: ReplicaState
  readonly #replicator: Replicator
  readonly #candidates: () => readonly number[]

  /** `candidates` are the nodes that may have the records. The caller must replicate to `sources`, so that they reply. */
  constructor(state: ReplicaState, replicator: Replicator, candidates: () => readonly number[]) {
    this.#state = state
    this.#replicator = replicator
    this.#candidates = candidates
  }

  /** Whether this replica lacks records that another replica may have. */
  get isSought(): boolean {
    return this.#state.log.first > this.#state.trimmed && !this.isGone
  }

  /** Whether the missing records are gone from every replica. Once true, it stays true. */
  get isGone(): boolean {
    return this.#replicator.isPrefixGone
  }

  /** The nodes that must be asked for the records. */
  get sources(): number[] {
    const { node, nodes } = this.#state
    return this.isSought ? this.#candidates().filter((id) => id !== node && nodes.has(id)) : []
  }

  /** The sources whose logs begin earlier and reach this log without a gap, earliest first. */
  get fuller(): number[] {
    const replicator = this.#replicator
    const fuller = this.sources.filter(
      (id) => replicator.canContinue(id) && replicator.firstOf(id)! < this.#state.log.first,
    )
    return fuller.sort((one, other) => replicator.firstOf(one)! - replicator.firstOf(other)!)
  }

  /** Call on each beat. */
  update(): void {
    const { node, nodes } = this.#state
    if (!this.isSought || !nodes.has(node)) return
    const haveAnswered = this.sources.every((id) => this.#replicator.firstOf(id) !== undefined)
    if (haveAnswered && this.fuller.length === 0) this.#replicator.isPrefixGone = true
  }
}

/** The nodes that have had a replica since the partition's first record. They keep their files as long as the leader lacks the beginning. */
export function pastReplicas({ chain, trimmed }: Pick<ReplicaState, 'chain' | 'trimmed'>): number[] {
  const begin = chain.findLastIndex(({ first }) => first <= trimmed)
  return [...new Set(chain.slice(Math.max(begin, 0)).flatMap(({ copies }) => copies))]
}
