import type { CallRounds } from '../cases/actors-calls.js'
import type { PipelineLoads } from '../cases/pipeline.js'
import type { QueueRun } from '../queues/compare.js'
import type { Measurement } from './run/measure.js'
import type { Workload } from './workload.js'

/** Version of the format and the method. Rounds of different versions cannot be combined. */
export const RESULTS_VERSION = 4

/** The content of `benchmarks.json`, from which the whole page is generated. */
export interface Results {
  version: typeof RESULTS_VERSION
  machine: Machine
  settings: {
    /** Requested rounds per workload. An interrupted run has fewer. */
    rounds: number
    seconds: number
    warmUpSeconds: number
    bytesMax: number
    seed: number
    workloads: Workload[]
  }
  peers: PeerResults[]
  /** Only `--headline` measures these three. */
  pipeline?: Part<PipelineLoads> | undefined
  calls?: Part<CallRounds> | undefined
  jobs?: JobResults | undefined
}

/** A comparison that is measured apart from the appends, and so names its own machine and date. */
export interface Part<Runs> {
  machine: Machine
  versions: { Walrus: string } & Record<string, string>
  runs: Runs
}

export type JobResults = Part<QueueRun[]>

export interface Machine {
  date: string
  processor: string
  cores: number
  memoryBytes: number
  system: string
  fileSystem: string
  node: string
}

export interface PeerResults {
  name: string
  title: string
  about: string
  /** Null if setup failed. */
  version: string | null
  /** Why setup failed. */
  missing?: string
  workloads: WorkloadResults[]
}

export interface WorkloadResults {
  workload: string
  settings: string
  /** Why the workload was skipped or abandoned. */
  unable?: string
  /** One per round; null if it failed. Rounds with the same index ran back to back for all peers. */
  rounds: (Measurement | null)[]
}
