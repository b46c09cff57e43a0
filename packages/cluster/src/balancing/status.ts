import type { PlannedMove } from './planner.js'

export const MOVES_LISTED_MAX = 1000

/** What `walrus cluster rebalance` prints. */
export interface BalanceStatus {
  isEnabled: boolean
  /** No moves remain, and balancing is not waiting for anything. */
  isBalanced: boolean
  /** The id of the planning node. */
  planner: number
  /** The counts exclude internal topics. */
  nodes: NodeBalance[]
  /** Running moves first. `partition` is `topic/number`. */
  moves: (PlannedMove & { isRunning: boolean })[]
  /** Includes running moves, and moves that are not listed. */
  movesLeft: number
  /** Moves completed since the cluster was last balanced, or since this node became the planner. */
  movesDone: number
  /** Human-readable reasons why balancing is waiting. */
  waitingFor: string[]
}

export interface NodeBalance {
  id: number
  zone?: string
  /** The node is unresponsive or stopping, or its disk has just failed. After a minute, the others are balanced without it. */
  isDown?: true
  replicas: number
  leases: number
  /** The count once all moves are done. */
  replicasPlanned: number
  leasesPlanned: number
}
