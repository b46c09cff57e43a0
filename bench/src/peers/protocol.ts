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
 *   reads all topics in order, and compares every record with what was sent
 *   { event: 'replayed', … }              ─────────►
 *                                         ◄─────────  end
 *   closes, and exits with 0
 *
 * Without fsync, the harness kills the driver instead of sending `end`.
 *
 * On a mismatch or any other failure, the driver prints the reason to standard error and exits with a nonzero code.
 */
import type { Durability } from './workload.js'

export interface Assignment {
  /** An empty directory for the driver's files. */
  directory: string
  /** One per producer. */
  topics: readonly string[]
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
}

export interface Replayed {
  event: 'replayed'
  records: number
  /** The time from the first read to the last comparison. */
  seconds: number
}

export type DriverMessage = { event: 'ready' } | Written | Replayed
export type DriverOrder = 'write' | 'replay' | 'end'
