/** The workloads that all peers run. Producers write as fast as they can, and all records are then read back and verified. */

/**
 * - `none`: written to the operating system, and never synced.
 * - `each`: synced before it is acknowledged.
 */
export type Durability = 'none' | 'each'

export interface Workload {
  name: string
  title: string
  producers: number
  durability: Durability
  /** Maximum unacknowledged records per producer, if the peer pipelines or batches. */
  depth: number
  /** Size in bytes, uniformly distributed over this inclusive range. */
  payload: { least: number; most: number }
  /** Total bytes to write, unless the run's time elapses first. */
  bytes?: number
}

/** The same payload sizes as in the original Walrus benchmark. */
export const SEED_PAYLOAD = { least: 500, most: 1024 }
/** Enough to fill a pipeline's batches. A deeper queue would only add waiting time. */
const DEPTH = 1000
/** More than a producer writes in a run if it waits for each sync. The limit saves warming memory that the run cannot use. */
const AWAITED_BYTES = 256 * 2 ** 20

const BULK = { producers: 10, depth: DEPTH, payload: SEED_PAYLOAD }

export const WORKLOADS: readonly Workload[] = [
  { name: 'none-10', title: 'no fsync, 10 producers', durability: 'none', ...BULK },
  { name: 'each-10', title: 'fsync before each ack, 10 producers', durability: 'each', ...BULK },
  {
    name: 'each-1-wait',
    title: 'fsync before each ack, 1 producer that waits for each ack',
    durability: 'each',
    producers: 1,
    depth: 1,
    payload: SEED_PAYLOAD,
    bytes: AWAITED_BYTES,
  },
]

export function topicNames(producers: number): string[] {
  return Array.from({ length: producers }, (_, index) => `topic-${index}`)
}
