import type { WorkloadName } from './workloads.js'

/** The transports that carry messages between nodes. */
export const WAY_NAMES = ['actors', 'port', 'comlink', 'piscina'] as const
export type WayName = (typeof WAY_NAMES)[number]

/** A workload whose threads and nodes have been started on one transport. */
export interface Running {
  /** Runs `count` operations, divided among the starting nodes. */
  run(count: number): Promise<void>
  close(): Promise<void>
}

export type Way = (name: WorkloadName) => Promise<Running>

export const shareOf = (count: number, starters: number): number => Math.ceil(count / starters)
