import type { Starts } from '../process-start.js'
import type { Measurement } from './run/measure.js'
import type { Workload } from './workload.js'

/** Of the shape below, and of how it is measured: rounds of another version do not mix with these. */
export const RESULTS_VERSION = 3

/** What a run of the program found, as its JSON holds it; everything on the page comes from here. */
export interface Results {
  version: typeof RESULTS_VERSION
  machine: Machine
  /** By workload: the machine on which it was measured, where that was another one. */
  machines?: Record<string, Machine>
  settings: {
    /** Wanted of each workload; one may have fewer, where time was short. */
    rounds: number
    seconds: number
    warmUpSeconds: number
    bytesMax: number
    seed: number
    workloads: Workload[]
  }
  peers: PeerResults[]
  /** Measured by a run of its own. */
  start?: StartResults | undefined
}

export interface StartResults {
  machine: Machine
  /** The system's load average over the minute before the run. */
  load: number
  /** By title, the empty process first. */
  programs: Record<string, Starts>
}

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
  /** Null where it could not be set up. */
  version: string | null
  /** Why it could not be set up. */
  missing?: string
  workloads: WorkloadResults[]
}

export interface WorkloadResults {
  workload: string
  settings: string
  /** Why it was not run, or not to its end. */
  unable?: string
  /** Calls that sync, counted in a run of its own: `--count-syncs`. */
  syncs?: SyncCount
  /** One a round; null where that round failed. Round n of all peers was run in one go. */
  rounds: (Measurement | null)[]
}

export interface SyncCount {
  calls: Record<string, number>
  records: number
}
