/** A target for the ratio of our rate to a peer's rate in the same round. */
import { tailName } from '../figures.js'
import { BARE_WRITES } from '../peer/bare-writes.js'
import { CURRENT, isOurs } from '../peer/walrus-node.js'
import type { PeerResults, Results } from '../results.js'
import type { Measurement } from '../run/measure.js'
import { type Comparison, compare, isNarrow, roundsOf } from '../statistics.js'
import { formatWhole } from '../table.js'
import { TAIL_LOAD, TAIL_LOADS } from '../workload.js'

export interface Metric {
  workload: string
  /** For memory and latency, lower is better, so the ratio is inverted. */
  of: 'recordsPerSecond' | 'replayPerSecond' | 'memory' | 'latency'
  /** For latency: the rate at which the p99 is measured. */
  load?: number
  /** Whether our side is the log with inline writers. */
  isInline?: boolean
}

export interface Goal extends Metric {
  what: string
  /** The goal must be met against each of these peers that was measured. */
  against: readonly string[]
  atLeast: number
}

export const PLAIN_FILES = ['sonic-boom', 'write-stream']
const NODE_DATABASES = ['better-sqlite3', 'lmdb', 'classic-level', 'hypercore']
const WALRUS_APPEND = ['walrus-rust-append', 'walrus-rust-append-mmap']
const WALRUS_BATCH = ['walrus-rust-batch', 'walrus-rust-batch-mmap']
export const WALRUS_RUST = [...WALRUS_APPEND, ...WALRUS_BATCH]
const SERVERS = ['kafka', 'kafka-tuned', 'rocksdb', 'rocksdb-log', 'redis', 'nats']
const STORES = [...WALRUS_RUST, ...SERVERS, ...NODE_DATABASES]

const rate = (workload: string, what: string, against: readonly string[], atLeast: number): Goal => ({
  workload,
  what,
  against,
  atLeast,
  of: 'recordsPerSecond',
})

const latency = (load: number, whose: string, against: readonly string[], atLeast: number): Goal => ({
  workload: 'tail',
  what: `${whose} p99 at ${formatWhole(load)} records/s / ours`,
  against,
  atLeast,
  of: 'latency',
  load,
})

/** No aim for a rate exceeds what bare writes reach on a machine with two cores and a virtual disk. */
export const GOALS: readonly Goal[] = [
  rate('none-10', "Walrus' append", WALRUS_APPEND, 2),
  rate('none-10', "Walrus' batch append", WALRUS_BATCH, 1.2),
  rate('none-10', 'Kafka as in the original benchmark', ['kafka'], 3),
  rate('none-10', 'Kafka, tuned', ['kafka-tuned'], 3),
  rate('none-10', 'RocksDB as in the original benchmark', ['rocksdb'], 10),
  rate('none-10', 'RocksDB in batches', ['rocksdb-log'], 2.5),
  rate('none-10', 'plain files', PLAIN_FILES, 1),
  rate('none-1', 'Walrus', WALRUS_RUST, 1.5),
  rate('none-1', 'every npm database', NODE_DATABASES, 1.5),
  rate('each-10', "Walrus' append", WALRUS_APPEND, 50),
  rate('each-10', "Walrus' batch append", WALRUS_BATCH, 2),
  rate('each-10', 'Kafka as in the original benchmark', ['kafka'], 20),
  rate('each-10', 'Kafka, tuned', ['kafka-tuned'], 2.5),
  rate('each-10', 'RocksDB as in the original benchmark', ['rocksdb'], 20),
  rate('each-10', 'RocksDB in batches', ['rocksdb-log'], 2.5),
  rate('each-10', 'Redis', ['redis'], 5),
  rate('each-10', 'JetStream', ['nats'], 20),
  rate('each-10', 'plain files', PLAIN_FILES, 0.95),
  rate('none-10-cold', 'plain files', PLAIN_FILES, 0.8),
  rate('each-10-cold', 'plain files', PLAIN_FILES, 0.8),
  { workload: 'none-10-cold', what: 'replay, plain files', against: PLAIN_FILES, atLeast: 1, of: 'replayPerSecond' },
  rate('each-1-wait', 'plain files', PLAIN_FILES, 0.65),
  { ...rate('each-1-wait', 'plain files, with our writers inline', PLAIN_FILES, 0.8), isInline: true },
  { ...rate('each-1-wait', 'the best log or database, with our writers inline', STORES, 0.9), isInline: true },
  { workload: 'none-10', what: 'replay, the best log or database', against: STORES, atLeast: 1, of: 'replayPerSecond' },
  { workload: 'none-10', what: 'replay, plain files', against: PLAIN_FILES, atLeast: 1.2, of: 'replayPerSecond' },
  latency(TAIL_LOAD, "Kafka's", ['kafka', 'kafka-tuned'], 2),
  latency(TAIL_LOAD, "JetStream's", ['nats'], 2),
  ...TAIL_LOADS.map((load) => latency(load, "plain files'", PLAIN_FILES, 0.5)),
  {
    workload: 'none-10',
    what: "Kafka's memory / ours",
    against: ['kafka', 'kafka-tuned'],
    atLeast: 3,
    of: 'memory',
  },
]

export const hasAim = (workload: string): boolean => GOALS.some((goal) => goal.workload === workload)

export interface Verdict {
  goal: Goal
  peer: string
  /** The median of the per-round ratios between our figure and the peer's. `spread` holds their minimum and maximum. */
  ratio: number
  spread: [number, number]
  isReached: boolean
  /** Whether the rounds are too far apart for their median to count, and lie on both sides of the aim. */
  isUndecided: boolean
  /** The bare-write rate divided by the peer's rate: roughly the best ratio that a log can reach. Null if unmeasured, or not a rate. */
  most: number | null
}

/** The peers that the log is compared with. Bare writes, and the log's own variants and releases, are excluded. */
export const rivalsOf = ({ peers }: Results): PeerResults[] =>
  peers.filter(({ name }) => !isOurs(name) && name !== BARE_WRITES)

/** Compares two peers so that a ratio above 1 means that `ours` is better. */
export function timesBetter(results: Results, metric: Metric, ours: string, theirs: string): Comparison | undefined {
  const [own, other] = [ours, theirs].map((peer) => roundsOf(results, peer, metric.workload))
  const of = numberOf(metric)
  // The second side of `compare` is used round by round, even if too few of its rounds have the metric.
  if (compare(own, [], of) === undefined || compare(other, [], of) === undefined) return undefined
  return metric.of === 'memory' || metric.of === 'latency' ? compare(other, own, of) : compare(own, other, of)
}

/** One verdict per goal and measured peer. */
export function verdictsOf(results: Results): Verdict[] {
  return GOALS.flatMap((goal) =>
    goal.against.flatMap((peer) => {
      const comparison = timesBetter(results, goal, goal.isInline ? CURRENT.inline : CURRENT.default, peer)
      return comparison === undefined ? [] : verdictOf(goal, peer, comparison, mostOf(results, goal, peer))
    }),
  )
}

/** For each goal, the verdict against the strongest peer. */
export function hardestOf(verdicts: readonly Verdict[]): Verdict[] {
  const hardest = new Map<Goal, Verdict>()
  for (const verdict of verdicts) {
    const other = hardest.get(verdict.goal)
    if (other === undefined || verdict.ratio < other.ratio) hardest.set(verdict.goal, verdict)
  }
  return [...hardest.values()]
}

/** The rate of bare writes divided by the peer's rate. */
function mostOf(results: Results, goal: Goal, peer: string): number | null {
  if (goal.of !== 'recordsPerSecond') return null
  return timesBetter(results, goal, BARE_WRITES, peer)?.ratio ?? null
}

function verdictOf(goal: Goal, peer: string, comparison: Comparison, most: number | null): Verdict[] {
  const { ratio, ratios, ratioSpread: spread } = comparison
  if (ratio === null || spread === null) return []
  const isUndecided = !isNarrow(ratios) && spread[0] < goal.atLeast && goal.atLeast < spread[1]
  return [{ goal, peer, ratio, spread, isReached: ratio >= goal.atLeast, isUndecided, most }]
}

export function numberOf({ of, load = TAIL_LOAD }: Metric): (measurement: Measurement) => number | null {
  if (of === 'memory') return ({ usage }) => usage?.residentBytesMax ?? null
  if (of === 'latency') return ({ figures }) => figures?.[tailName(load, 0.99)] ?? null
  return (measurement) => measurement[of]
}
