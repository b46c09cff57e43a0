import type { StoreOptions } from '@walrus-log/actors'
import { usableCores, WalrusError } from '@walrus-log/core'
import type { Address } from '../net/link.js'
import type { PartitionLimits } from '../replication/replica-state.js'
import { flagOf } from '../security/option-names.js'
import type { VoterCounts } from './membership/quorum.js'

const THREADS_DEFAULT_MAX = 8

/** Shared by `walrus serve` and `Cluster.join`. */
export const NODE_DEFAULTS = {
  nodeId: 1,
  dataDir: './data',
  raftHost: '127.0.0.1',
  raftPort: 6000,
  clientHost: '127.0.0.1',
  clientPort: 8080,
  leaseEntries: 1_000_000,
  checkMs: 10_000,
  threads: Math.min(usableCores(), THREADS_DEFAULT_MAX),
  raftThreadPort: 0,
  clientThreadPort: 0,
} as const

/** The heartbeat interval, and the silence after which a node is presumed dead. */
export const BEAT_MS = 750
export const FAILURE_TIMEOUT_MS = 3000

export const NODE_ID_MAX = 500_000
export const THREADS_MAX = 64
export const ZONE = {
  pattern: /^[\w.-]{1,63}$/,
  description: 'a name of 1 to 63 letters, digits, dots, dashes and underscores',
}

/** All options here require either `secret` or `secretFile`. The node reads no environment variables; its callers do. */
export interface SecurityOptions {
  /** The text of a secret file. */
  secret?: string | undefined
  /** The path of the secret file. It is reloaded every 10 s, as are the three TLS files below. */
  secretFile?: string | undefined
  /** Accepts and dials plain connections too, until the cluster is secured. */
  allowPlain?: boolean | undefined
  /** Names for the node's certificate, in addition to its advertised hosts and loopback. */
  tlsNames?: readonly string[] | undefined
  /** Paths of PEM files: the operator's own certificate, its key, and the CA of client certificates. */
  tlsCert?: string | undefined
  tlsKey?: string | undefined
  tlsClientCa?: string | undefined
}

export const hasSecret = ({ secret, secretFile }: SecurityOptions): boolean =>
  secret !== undefined || secretFile !== undefined

export const isTlsOnly = (options: SecurityOptions): boolean => hasSecret(options) && options.allowPlain !== true

/** All of a node's settings. See docs/reference/command.md. */
export interface FilledNodeOptions extends SecurityOptions {
  nodeId: number
  dataDir: string
  raftHost: string
  raftPort: number
  /** The host at which other nodes reach this one, if it differs from `raftHost`. */
  raftAdvertiseHost?: string | undefined
  clientHost: string
  clientPort: number
  /** The address at which clients reach this node, if it differs from the listening address. */
  clientAdvertise?: Address | undefined
  /** The Kafka port, which is opened on `clientHost`. If omitted, the node does not serve Kafka clients. */
  kafkaPort?: number | undefined
  /** The address at which Kafka clients reach this node, if it differs from the listening address. */
  kafkaAdvertise?: Address | undefined
  /** These three are described in `JoinOptions`. */
  kafkaAutoCreate?: boolean | undefined
  kafkaPartitions?: number | undefined
  kafkaOffsetsRetentionMs?: number | undefined
  /** Addresses of members of the cluster. */
  join: readonly Address[]
  /** Further addresses at which to look for members, in case all have changed their addresses. */
  peers: readonly Address[]
  leaseEntriesMax: number
  leaseCheckMs: number
  /** The maximum number of data threads, including the main thread. Defaults to 1. */
  threads?: number | undefined
  /** The port of thread 1. Each further thread uses the next port. If 0 or omitted, any free ports are used. */
  raftThreadPort?: number | undefined
  clientThreadPort?: number | undefined
  /** The node's zone. The replicas of a partition are spread across zones. */
  zone?: string | undefined
  store?: string | StoreOptions | undefined
  onEvent?: ((event: NodeEvent) => void) | undefined
  /** Aborts the startup. */
  signal?: AbortSignal | undefined
}

/** The events that a node reports to its operator. */
export type NodeEvent =
  | { type: 'lease-taken'; partition: string; lease: number }
  | { type: 'lease-lost'; partition: string; lease: number }
  /** A replica's files are unusable. A null message means that they were repaired. */
  | { type: 'copy-failed'; partition: string; message: string | null }
  /** A partition's old records, or a deleted topic's files, could not be removed or rewritten. The work is retried. */
  | { type: 'upkeep-failed'; partition: string; message: string }
  /** The node's Raft peer has failed. It restarts until the disk accepts its writes. */
  | { type: 'peer-failed'; message: string }
  /** Another background task has failed, and is retried. */
  | { type: 'task-failed'; task: string; message: string }
  | { type: 'refused'; reason: string }
  /** The node is no longer a member of its cluster, and stops. */
  | { type: 'excluded'; reason: string }
  /** The node has not been admitted to the cluster yet, and keeps retrying. */
  | { type: 'joining'; reason: string }
  /** The majority of voters was lost or regained. Without it, the metadata cannot change. */
  | { type: 'majority'; isThere: boolean; votes: VoterCounts }
  /** Another node has stopped or resumed answering. `isPlanned`: it had announced its shutdown. */
  | { type: 'neighbour'; node: number; isAlive: boolean; isPlanned: boolean }
  | { type: 'contradicted'; reason: string }
  /** The limit on client connections was reached, or there is room again. */
  | { type: 'connections'; areAllTaken: boolean }
  /** A bounded resource of the node is 80 % full. The message names its largest user. */
  | { type: 'pool-filling'; pool: string; message: string }
  | { type: 'replica-moved'; partition: string; thread: number }
  /** A data thread has exited or failed to start. Its replicas continue on thread 0. */
  | { type: 'thread-failed'; thread: number; message: string }
  /** A thread's write-ahead log could not be written. Nothing is lost. */
  | { type: 'wal-failed'; thread: number; message: string }
  /** No other node has connected to a data thread's port, so no replica is moved there. */
  | { type: 'thread-unreachable'; thread: number; port: number }
  /** The store is not used yet, because these members were not started with it. */
  | { type: 'store-waiting'; url: string; nodes: readonly number[] }
  | { type: 'store-active'; url: string }
  /** A null message means that the activity works again. */
  | { type: 'store-failed'; activity: string; message: string | null }
  /** An object is corrupt, or a partition's records cannot be uploaded although the store is reachable. */
  | { type: 'tier-failed'; partition: string; message: string }
  /** Reports whether Kafka clients are served, or what the operator must do first. */
  | { type: 'kafka'; level: 'info' | 'warn'; message: string }
  /** Concerns the secret, the certificates, the security mode, or a refused connection. Never contains a secret or token. */
  | { type: 'security'; level: 'info' | 'warn' | 'error'; message: string }

type Ports = Pick<FilledNodeOptions, 'threads' | 'raftPort' | 'clientPort' | 'raftThreadPort' | 'clientThreadPort'> & {
  httpPort?: number | undefined
  kafkaPort?: number | undefined
}

const PORT_MAX = 65_535

/** Throws `INVALID_ARGUMENT` if the threads' ports exceed 65535, or overlap another port of the node. */
export function checkThreadPorts(ports: Ports): void {
  const further = (ports.threads ?? 1) - 1
  const ranges = (['raftPort', 'clientPort', 'httpPort', 'kafkaPort', 'raftThreadPort', 'clientThreadPort'] as const)
    .map((field) => {
      const first = ports[field] ?? 0
      const isOfThreads = field.includes('Thread')
      return { field, isOfThreads, first, last: first + (isOfThreads ? further - 1 : 0) }
    })
    .filter(({ first, last }) => first !== 0 && last >= first)
  for (const [index, { field, isOfThreads, first, last }] of ranges.entries()) {
    const other = ranges.slice(0, index).find((range) => range.first <= last && first <= range.last)
    if (!isOfThreads || (last <= PORT_MAX && other === undefined)) continue
    const problem = other === undefined ? `go beyond ${PORT_MAX}` : `overlap with ${flagOf(other.field)} ${other.first}`
    const message = `with ${further + 1} threads, ${flagOf(field)} takes ports ${first} to ${last}, which ${problem}; choose another port, or fewer threads`
    throw new WalrusError('INVALID_ARGUMENT', message, { field })
  }
}

/** The minimum interval between lease rollovers, whatever the settings. */
const LEASE_CHECK_MS_MIN = 100
const REPLICA_BEAT_MS = 250
/** The first replica in line starts a failover one heartbeat after the leader is found missing, the second after two, and so on. */
const RECOVER_MS = REPLICA_BEAT_MS

/** `hasService`: an internal topic or a queue. Its leases never roll over, because each new leader replays the log, and waits for the clients. */
export function limitsOf(
  { leaseEntriesMax, leaseCheckMs }: FilledNodeOptions,
  { hasService, copies, syncMsMax }: { hasService: boolean; copies: number; syncMsMax: number },
): PartitionLimits {
  return {
    leaseEntriesMax: hasService ? Number.MAX_SAFE_INTEGER : leaseEntriesMax,
    leaseCheckMs: Math.max(leaseCheckMs, LEASE_CHECK_MS_MIN),
    copiesWanted: copies,
    syncMsMax,
    beatMs: REPLICA_BEAT_MS,
    recoverMs: RECOVER_MS,
  }
}
