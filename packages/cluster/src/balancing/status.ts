import type { PlannedMove } from './planner.js'

export const MOVES_LISTED_MAX = 1000

/** What `walrus cluster rebalance` prints. */
export interface BalanceStatus {
  isEnabled: boolean
  /** No moves remain, and balancing is not waiting for anything. */
  isBalanced: boolean
  /** The id of the planning node. */
  planner: number
  /** Each node's load, excluding internal topics. */
  nodes: NodeBalance[]
  /** The moves, with running moves first. `partition` has the form `topic/number`. */
  moves: (PlannedMove & { isRunning: boolean })[]
  /** The number of remaining moves, including running moves and moves that are not listed. */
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
  /** The node's replica count once all moves are done. */
  replicasPlanned: number
  leasesPlanned: number
}
