import type { Lease } from '../metadata/catalog.js'

export type { Lease } from '../metadata/catalog.js'

/** A partition's leases in order, with the first and the newest. Others may have been pruned: see `metadata/pruning.ts`. */
export type Chain = readonly Lease[]

/**
 * The offset at which a lease ends; infinite for the newest. That is where any later lease begins, because a rescue's lease may begin
 * before older ones. The first lease of an adopted log stands for all epochs up to its own.
 */
export function leaseEnd(chain: Chain, number: number): number {
  let end = Number.POSITIVE_INFINITY
  for (let index = chain.length - 1; index > 0 && chain[index].number > number; index--)
    end = Math.min(end, chain[index].first)
  return end
}

/** Whether `leaseEnd` may be too high for that lease. All its records are trimmed then. */
export function isEndForgotten(chain: Chain, number: number): boolean {
  for (let index = chain.length - 1; index > 0 && chain[index].number > number; index--)
    if (chain[index].isAfterPruned) return true
  return false
}

/** How many records each lease has, but for the newest one. */
export function recordCounts(chain: Chain): number[] {
  let end = chain.at(-1)!.first
  const counts = chain.slice(0, -1).map(({ first }) => first)
  for (let place = counts.length - 1; place >= 0; place--) {
    const first = counts[place]
    counts[place] = Math.max(end - first, 0)
    // Where an operator has given records up, a lease begins before one that is older.
    end = Math.min(end, first)
  }
  return counts
}

/** More than half of the replicas. */
export const majorityOf = (copies: readonly number[]): number => Math.floor(copies.length / 2) + 1

/** Whether as many replicas are silent that these alone could have committed something. */
export const isMajoritySilent = (copies: readonly number[], answered: number): boolean =>
  copies.length - answered >= majorityOf(copies)
