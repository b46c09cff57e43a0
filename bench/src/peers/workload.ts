/** The workloads that all peers run. Each sets the number of producers, and how durable a record must be before it is counted. */

/**
 * - `none`: written to the operating system, and never synced.
 * - `each`: synced before it is acknowledged.
 * - `second`: written to the operating system, and synced within a second.
 */
export type Durability = 'none' | 'each' | 'second'

/**
 * What happens after the warm-up. Except for `steady`, all records are then read back and verified.
 *
 * - `rate`: write as fast as possible.
 * - `tail`: a reader tails the producer, at each rate in `loads`.
 * - `steady`: a long `tail` at a fraction of the peer's maximum rate, with retention at `retainBytes`. The reader only counts the records.
 * - `loop`: write `recordsPerSecond` from one event loop, and measure its delay.
 * - `kill`: write `bytes`, then kill and restart all of the peer's processes.
 * - `readers`: write `bytes`, then read them all with several concurrent readers.
 */
export type Kind = 'rate' | 'tail' | 'steady' | 'loop' | 'kill' | 'readers'

export interface Workload {
  name: string
  title: string
  kind: Kind
  producers: number
  durability: Durability
  /** Maximum unacknowledged records per producer, if the peer pipelines or batches. */
  depth: number
  /** Size in bytes, uniformly distributed over this inclusive range. */
  payload: { least: number; most: number }
  /** For `tail`: records per second, highest first. For `steady`: a fraction of the peer's maximum sustained rate. */
  loads?: readonly number[]
  /** For `steady`. */
  retainBytes?: number
  /** For `loop`. */
  recordsPerSecond?: number
  /** Total bytes to write, unless `seconds` elapse first. */
  bytes?: number
  /** For `readers`. */
  readers?: number
  /** Topics per producer, written round-robin. Default: 1. */
  topicsEach?: number
  /** Overrides the default run length. */
  seconds?: number
  /** Skips the warm-up, so that the run includes the compilation of its code. */
  isCold?: boolean
  /** Caps the number of rounds. */
  roundsMax?: number
}

/** The same payload sizes as in the original Walrus benchmark. */
export const SEED_PAYLOAD = { least: 500, most: 1024 }
/** The default depth. It is enough to fill a pipeline's batches, and a deeper queue would only add waiting time. */
const DEPTH = 1000
/** The minimum depth. It is above 1 because a depth of 1 means waiting for each record, which is a different workload. */
const DEPTH_LEAST = 4

/** More than a producer writes in a run if it waits for each sync. The limit saves warming memory that the run cannot use. */
const AWAITED_BYTES = 256 * 2 ** 20

const seed = (name: string, title: string, producers: number, durability: Durability, depth = DEPTH): Workload => ({
  name,
  title,
  kind: 'rate',
  producers,
  durability,
  depth,
  payload: SEED_PAYLOAD,
})

export const SEED_WORKLOADS: readonly Workload[] = [
  seed('none-10', 'no fsync, 10 producers', 10, 'none'),
  seed('none-1', 'no fsync, 1 producer', 1, 'none'),
  seed('each-10', 'fsync before each ack, 10 producers', 10, 'each'),
  seed('each-1', 'fsync before each ack, 1 producer', 1, 'each'),
  {
    ...seed('each-1-wait', 'fsync before each ack, 1 producer that waits for each ack', 1, 'each', 1),
    bytes: AWAITED_BYTES,
  },
  seed('second-10', 'fsync each second, 10 producers', 10, 'second'),
  seed('second-1', 'fsync each second, 1 producer', 1, 'second'),
]

/** About 50,000 records for each producer, which is too few for V8 to finish optimizing. */
const COLD_BYTES = 384 * 2 ** 20

/** The first records of new threads. The replay is each thread's first read. */
const COLD_WORKLOADS: readonly Workload[] = [
  seed('none-10-cold', 'no fsync, 10 producers in new threads', 10, 'none'),
  seed('each-10-cold', 'fsync before each ack, 10 producers in new threads', 10, 'each'),
].map((workload) => ({ ...workload, isCold: true, bytes: COLD_BYTES }))

/** The number of rounds for workloads that are just one point on a curve, or that hardly vary. */
const ROUNDS_FEW = 3
const PRODUCER_COUNTS = [1, 2, 4, 8, 16]
const PAYLOAD_BYTES = [16, 100, 1024, 10_240, 102_400, 1_048_576]

/** These workloads show whether the default depth holds back any peer. */
export const DEEP_WORKLOADS: readonly Workload[] = [
  {
    ...seed(
      'each-10-deep',
      'fsync before each ack, 10 producers with 20,000 records in flight each',
      10,
      'each',
      20 * DEPTH,
    ),
    roundsMax: ROUNDS_FEW,
  },
]

/** The base workload without fsync, for several producer counts. */
export const SCALING_WORKLOADS: readonly Workload[] = PRODUCER_COUNTS.map((producers) => ({
  ...seed(`producers-${producers}`, `no fsync, ${producers} producer${producers === 1 ? '' : 's'}`, producers, 'none'),
  roundsMax: ROUNDS_FEW,
}))

/** Two producers without fsync, for several fixed payload sizes. */
export const PAYLOAD_WORKLOADS: readonly Workload[] = PAYLOAD_BYTES.map((bytes) => ({
  ...seed(`payload-${bytes}`, `no fsync, 2 producers, payloads of ${bytes} bytes`, 2, 'none', depthOf(bytes)),
  payload: { least: bytes, most: bytes },
  roundsMax: ROUNDS_FEW,
}))

const TOPIC_COUNTS = [100, 10_000]

/** The base workload without fsync, for several topic counts. The single-topic case is the first of `SCALING_WORKLOADS`. */
export const TOPIC_WORKLOADS: readonly Workload[] = TOPIC_COUNTS.map((topicsEach) => ({
  ...seed(
    `topics-${topicsEach}`,
    `no fsync, 1 producer, ${topicsEach.toLocaleString('en-US')} topics in turn`,
    1,
    'none',
  ),
  topicsEach,
  roundsMax: ROUNDS_FEW,
}))

const READ_BYTES = 2 ** 30
const READER_COUNTS = [1, 4]

export const READER_WORKLOADS: readonly Workload[] = READER_COUNTS.map((readers) => ({
  ...seed(
    `readers-${readers}`,
    readers === 1 ? 'one reader of a topic of up to 1 GiB' : `${readers} readers at once of one topic of up to 1 GiB`,
    1,
    'none',
  ),
  kind: 'readers',
  readers,
  bytes: READ_BYTES,
  roundsMax: ROUNDS_FEW,
}))

/** The rate of the primary latency figure. On two slow cores, it is far below the maximum of every server that is tuned for throughput. */
export const TAIL_LOAD = 10_000
/** Records per second, the same for all peers. */
export const TAIL_LOADS = [50_000, TAIL_LOAD]

export const TAIL_WORKLOADS: readonly Workload[] = [
  {
    ...seed('tail', 'no fsync, 1 producer, from the append to a reader that follows', 1, 'none'),
    kind: 'tail',
    loads: TAIL_LOADS,
  },
]

const KILL_BYTES = 512 * 2 ** 20
const KILL_SECONDS = 60

export const KILL_WORKLOADS: readonly Workload[] = [
  {
    ...seed('kill', 'start behind kill -9, with 512 MiB in one topic, no fsync', 1, 'none'),
    kind: 'kill',
    bytes: KILL_BYTES,
    seconds: KILL_SECONDS,
    roundsMax: ROUNDS_FEW,
  },
]

/** This rate is typical of a busy service, and low enough for every package to sustain. */
const LOOP_RECORDS_PER_SECOND = 10_000

const loop = (durability: Durability, title: string): Workload => ({
  ...seed(`loop-${durability}`, `${title}, 10,000 records/s from one event loop`, 1, durability),
  kind: 'loop',
  recordsPerSecond: LOOP_RECORDS_PER_SECOND,
})

export const LOOP_WORKLOADS: readonly Workload[] = [loop('none', 'no fsync'), loop('each', 'fsync before each ack')]

export const STEADY_LOAD = 0.5
const RETAIN_BYTES = 4 * 2 ** 30
export const STEADY_MINUTES = 60

/** Runs only once, because a single run is long enough. */
export const steadyWorkload = (minutes: number): Workload => ({
  ...seed('steady', `no fsync, 1 producer at half of the most for ${minutes} minutes, 4 GiB kept`, 1, 'none'),
  kind: 'steady',
  loads: [STEADY_LOAD],
  retainBytes: RETAIN_BYTES,
  seconds: minutes * 60,
  roundsMax: 1,
})

export const WORKLOADS: readonly Workload[] = [
  ...SEED_WORKLOADS,
  ...COLD_WORKLOADS,
  ...TAIL_WORKLOADS,
  ...KILL_WORKLOADS,
  ...LOOP_WORKLOADS,
  ...SCALING_WORKLOADS,
  ...PAYLOAD_WORKLOADS,
  ...TOPIC_WORKLOADS,
  ...READER_WORKLOADS,
  ...DEEP_WORKLOADS,
  steadyWorkload(STEADY_MINUTES),
]

/** Returns the depth that keeps as many bytes in flight as the base workload does, up to twenty times the base depth. */
function depthOf(bytes: number): number {
  const seedBytes = DEPTH * ((SEED_PAYLOAD.least + SEED_PAYLOAD.most) / 2)
  return Math.max(DEPTH_LEAST, Math.min(Math.floor(seedBytes / bytes), DEPTH * 20))
}

export function topicNames(producers: number): string[] {
  return Array.from({ length: producers }, (_, index) => `topic-${index}`)
}

/** The names of the topics that the producer of `topic` writes to. */
export function topicsInTurn(topic: string, topicsEach: number): string[] {
  return topicsEach === 1 ? [topic] : Array.from({ length: topicsEach }, (_, index) => `${topic}-${index}`)
}
