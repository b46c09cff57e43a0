/** A target for the ratio of our rate to a peer's rate in the same round. */
import { tailName } from '../figures.js'
import { BARE_WRITES } from '../peer/bare-writes.js'
import type { PeerResults, Results } from '../results.js'
import type { Measurement } from '../run/measure.js'
import { type Comparison, compare, roundsOf } from '../statistics.js'

export interface Goal {
  workload: string
  what: string
  /** The goal must be met against each of these peers that was measured. */
  against: readonly string[]
  atLeast: number
  /** The metric to compare. For memory and latency, lower is better, so the ratio is inverted. */
  of: 'recordsPerSecond' | 'replayPerSecond' | 'memory' | 'latency'
}

const NODE_PACKAGES = ['sonic-boom', 'write-stream', 'better-sqlite3', 'lmdb', 'classic-level', 'hypercore']
const NATIVE = ['walrus-rust-append', 'walrus-rust-append-mmap', 'walrus-rust-batch', 'walrus-rust-batch-mmap']
const SERVERS = ['kafka', 'kafka-tuned', 'rocksdb', 'rocksdb-log', 'redis', 'nats']
const WALRUS_APPEND = ['walrus-rust-append', 'walrus-rust-append-mmap']
const WALRUS_BATCH = ['walrus-rust-batch', 'walrus-rust-batch-mmap']
const ALL = [...NATIVE, ...SERVERS, ...NODE_PACKAGES]

const rate = (workload: string, what: string, against: readonly string[], atLeast: number): Goal => ({
  workload,
  what,
  against,
  atLeast,
  of: 'recordsPerSecond',
})

export const GOALS: readonly Goal[] = [
  rate('none-10', "Walrus' append", WALRUS_APPEND, 2),
  rate('none-10', "Walrus' batch append", WALRUS_BATCH, 1.2),
  rate('none-10', 'Kafka as in the original benchmark', ['kafka'], 3),
  rate('none-10', 'Kafka, tuned', ['kafka-tuned'], 3),
  rate('none-10', 'RocksDB as in the original benchmark', ['rocksdb'], 10),
  rate('none-10', 'RocksDB in batches', ['rocksdb-log'], 10),
  rate('none-1', 'Walrus', [...WALRUS_APPEND, ...WALRUS_BATCH], 1.5),
  rate('none-1', 'every npm package', NODE_PACKAGES, 10),
  rate('each-10', "Walrus' append", WALRUS_APPEND, 50),
  rate('each-10', "Walrus' batch append", WALRUS_BATCH, 50),
  rate('each-10', 'Kafka as in the original benchmark', ['kafka'], 20),
  rate('each-10', 'Kafka, tuned', ['kafka-tuned'], 20),
  rate('each-10', 'RocksDB as in the original benchmark', ['rocksdb'], 20),
  rate('each-10', 'RocksDB in batches', ['rocksdb-log'], 20),
  rate('each-10', 'Redis', ['redis'], 20),
  rate('each-10', 'JetStream', ['nats'], 20),
  rate('each-1-wait', 'the best peer', ALL, 0.9),
  { workload: 'none-10', what: 'replay, the best peer', against: ALL, atLeast: 1, of: 'replayPerSecond' },
  { workload: 'tail', what: "Kafka's p99 at 70 % load", against: ['kafka', 'kafka-tuned'], atLeast: 2, of: 'latency' },
  { workload: 'tail', what: "JetStream's p99 at 70 % load", against: ['nats'], atLeast: 2, of: 'latency' },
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
  /** The bare-write rate divided by the peer's rate: roughly the best ratio that a log can reach. Null if unmeasured, or not a rate. */
  most: number | null
}

/** The peers that the log is compared with. Bare writes are excluded. */
export const rivalsOf = ({ peers }: Results): PeerResults[] => peers.slice(1).filter(({ name }) => name !== BARE_WRITES)

/** One verdict per goal and measured peer. */
export function verdictsOf(results: Results, goals: readonly Goal[] = GOALS): Verdict[] {
  const ours = results.peers[0].name
  return goals.flatMap((goal) => {
    const own = roundsOf(results, ours, goal.workload)
    return goal.against.flatMap((peer) => {
      const theirs = roundsOf(results, peer, goal.workload)
      const comparison =
        goal.of === 'memory' || goal.of === 'latency'
          ? compare(theirs, own, numberOf(goal.of))
          : compare(own, theirs, numberOf(goal.of))
      return comparison === undefined ? [] : verdictOf(goal, peer, comparison, mostOf(results, goal, theirs))
    })
  })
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
function mostOf(results: Results, { workload, of }: Goal, theirs: readonly (Measurement | null)[]): number | null {
  if (of !== 'recordsPerSecond') return null
  return compare(roundsOf(results, BARE_WRITES, workload), theirs, numberOf(of))?.ratio ?? null
}

function verdictOf(goal: Goal, peer: string, { ratio, ratioSpread }: Comparison, most: number | null): Verdict[] {
  if (ratio === null || ratioSpread === null) return []
  return [{ goal, peer, ratio, spread: ratioSpread, isReached: ratio >= goal.atLeast, most }]
}

export function numberOf(of: Goal['of']): (measurement: Measurement) => number | null {
  if (of === 'memory') return ({ usage }) => usage?.residentBytesMax ?? null
  if (of === 'latency') return ({ figures }) => figures?.[tailName(0.7, 0.99)] ?? null
  return (measurement) => measurement[of]
}
