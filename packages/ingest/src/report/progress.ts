// What a run reports while it is in progress: its plan, its progress and its rejects.

import type { WalrusEvent } from '@walrus-log/actors'
import type { Durability } from '@walrus-log/core'
import type { Reject } from './tally.js'

/** Progress of a run. */
export interface IngestProgress {
  /** Whether the run is writing or reading back. */
  phase: 'ingest' | 'verify'
  /** Records sent or read back so far. */
  records: number
  /** Total number of records; null if unknown. */
  recordsTotal: number | null
  /** Input bytes processed so far. */
  bytes: number
  /** Size of the input; null if unknown. */
  bytesTotal: number | null
  /** Time since the phase began. */
  seconds: number
  /** Set while the run waits for room in a topic with `bufferBytes`. */
  fullBuffer?:
    | {
        /** The group that holds up the buffer, or null if the topic has no group. */
        slowestGroup: string | null
      }
    | undefined
}

/** A file that a run will read. */
export interface PlannedInput {
  /** Name of the file. */
  name: string
  /** The file's detected layout. */
  layout: RecognisedLayout
}

/** The detected layout of a file. */
export interface RecognisedLayout {
  /** A short description of the layout. */
  text: string
  /** Notices for the user. */
  notes: readonly string[]
}

/** What a run is about to do. */
export interface IngestPlan {
  /** Topic that receives the records. */
  topic: string
  /** Directory of the log. */
  dir: string
  /** Number of partitions of the topic. */
  partitions: number
  /** Durability of the topic. */
  durability: Durability
  /** Threads that parse and send. */
  producers: number
  /** The input files. */
  inputs: readonly PlannedInput[]
  /** Number of records already in the topic. */
  appendedTo: number
  /** How many of the existing records came from an earlier run over the same input; undefined if this run is not resuming. */
  resumed?: number | undefined
}

/** Callbacks of `ingest`, and a signal to stop it. */
export interface IngestHooks {
  /** Ends the run early. Records that were already sent are flushed, and the summary reports how far the run got. */
  signal?: AbortSignal | undefined
  /** Called once, before anything is written. */
  onPlan?: ((plan: IngestPlan) => void) | undefined
  /** Called often: at most once for each chunk, and once a second while a buffer is full. */
  onProgress?: ((progress: IngestProgress) => void) | undefined
  /** Called for each of the first 20 rejected records, as they are found. */
  onReject?: ((reject: Reject) => void) | undefined
  /** Receives the events of a local log, such as object store events. */
  onEvent?: ((event: WalrusEvent) => void) | undefined
}
