/**
 * The protocol between the harness and a peer's driver. The driver is a process in any language, whose last argument is the path of
 * an `Assignment` in JSON. It writes JSON lines to standard output, and reads single words from standard input:
 *
 *   driver                                            harness
 *   opens, and writes to warm-up topics for `warmUpSeconds`
 *   { event: 'ready' }                    ─────────►  syncs the file system, warms memory, samples the processes' counters
 *                                         ◄─────────  write
 *   all producers start together, stop after `seconds` or `recordsMax`, and wait for all acknowledgements
 *   { event: 'written', … }               ─────────►  samples them again
 *                                         ◄─────────  replay
 *   each of the `readers` reads all topics in order, and compares every record with what was sent
 *   { event: 'replayed', … }              ─────────►
 *                                         ◄─────────  end
 *   closes, and exits with 0
 *
 * `kind` selects what happens between `write` and `written` (see `workload.ts`). `steady` skips `replay`. Without fsync,
 * the harness kills the driver instead of sending `end`. For `kill`, the peer's processes are killed before `replay`, and restarted with
 * `written` set in the assignment. The driver then reopens its data, sends `ready` once it could accept writes, and waits for `replay`.
 *
 * On a mismatch or any other failure, the driver prints the reason to standard error and exits with a nonzero code.
 */
import type { Durability, Kind } from './workload.js'

export interface Assignment {
  kind: Kind
  /** For `tail` and `steady`: the loads, as in `Workload.loads`. Each load runs for `seconds`. */
  loads: readonly number[]
  /** For `steady`: how long to measure the maximum sustained rate. */
  mostSeconds: number
  /** Retention limit per topic; 0 keeps everything. */
  retainBytes: number
  /** For `loop`. */
  recordsPerSecond: number
  /** Each producer's record count before the kill. Empty on a first start. */
  written: readonly number[]
  /** An empty directory for the driver's files. */
  directory: string
  /** One per producer. */
  topics: readonly string[]
  /**
   * The number of topics that each producer writes to, round-robin. If it is above one, `topic-0` becomes `topic-0-0`, `topic-0-1` and so
   * on, or the peer's equivalent. Each topic gets its first record before `ready`: see `Written.earlier`.
   */
  topicsEach: number
  /** The number of concurrent readers in the replay. */
  readers: number
  durability: Durability
  /** Maximum records in flight per producer, or records per batch. */
  depth: number
  seconds: number
  warmUpSeconds: number
  /** Per producer. */
  recordsMax: number
  /** Path of the payload file (see `payloads.ts`). */
  payloads: string
  sampleMs: number
  /** Where the peer's server listens, if it has one. */
  address: string
  /** Folder with the peer's Node packages, if it has any. For the log, the root of its build. */
  packages: string
}

export interface Written {
  event: 'written'
  /** Acknowledged records, per producer. */
  records: number[]
  /** The number of records written before timing started: at most one per topic. */
  earlier?: number
  /** Payload bytes. */
  bytes: number
  /** The time from the first send to the last acknowledgement. */
  seconds: number
  /** Cumulative count of records submitted by all producers, sampled every `sampleMs` from the first send. */
  samples: number[]
  /** The peak RSS of the driver's child process, if that process has already exited. */
  endedBytesMax?: number
  /** For `tail` and `steady`: one per load. */
  tails?: Tail[]
  /** For `loop`: event-loop delay statistics in milliseconds. */
  delays?: Record<string, number>
}

export interface Tail {
  load: number
  /** The achieved rate: the records sent, divided by the time until the reader received the last one. */
  recordsPerSecond: number
  /** Histogram of the time from when a record was due until it was received (see `latencies.ts`). */
  buckets: number[]
}

export interface Replayed {
  event: 'replayed'
  /** Summed over all readers. */
  records: number
  /** The time from the first read to the last comparison. */
  seconds: number
}

export type DriverMessage = { event: 'ready' } | Written | Replayed
export type DriverOrder = 'write' | 'replay' | 'end'
