import type { StoreOptions } from '@walrus-log/actors'
import { usableCores, WalrusError } from '@walrus-log/core'
import type { Address } from '../net/link.js'
import type { PartitionLimits } from '../replication/replica-state.js'
import { flagOf } from '../security/option-names.js'
import type { Votes } from './membership/quorum.js'

const THREADS_DEFAULT_MAX = 8

/** Of `walrus serve` and `Cluster.join`. */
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

/** How often nodes say that they are there, and after which silence one is gone. */
export const BEAT_MS = 750
export const GONE_MS = 3000

export const NODE_ID_MAX = 500_000
export const THREADS_MAX = 64
export const ZONE = {
  pattern: /^[\w.-]{1,63}$/,
  description: 'a name of 1 to 63 letters, digits, dots, dashes and underscores',
}

/** All but `secret` and `secretFile` need one of these two. The environment is read by the callers, not by the node. */
export interface SecurityOptions {
  /** The text of a secret file. */
  secret?: string | undefined
  /** Read again every 10 s, like the three files below. */
  secretFile?: string | undefined
  /** Accepts and dials plain connections too, until the cluster is secured. */
  allowPlain?: boolean | undefined
  /** Names for the node's certificate, beside its advertised hosts and loopback. */
  tlsNames?: readonly string[] | undefined
  /** Paths of PEM files: the operator's own certificate, its key, and the CA of client certificates. */
  tlsCert?: string | undefined
  tlsKey?: string | undefined
  tlsClientCa?: string | undefined
}

export const hasSecret = ({ secret, secretFile }: SecurityOptions): boolean =>
  secret !== undefined || secretFile !== undefined

export const isTlsOnly = (options: SecurityOptions): boolean => hasSecret(options) && options.allowPlain !== true

/** All of a node's settings. See docs/reference/options.md. */
export interface FilledNodeOptions extends SecurityOptions {
  nodeId: number
  dataDir: string
  raftHost: string
  raftPort: number
  /** Where other nodes reach this one, if that is not `raftHost`. */
  raftAdvertiseHost?: string | undefined
  clientHost: string
  clientPort: number
  /** Where clients reach this node, if that is not where it listens for them. */
  clientAdvertise?: Address | undefined
  /** On `clientHost`. Left out: the node does not serve Kafka's clients. */
  kafkaPort?: number | undefined
  /** Where those reach this node, if that is not where it listens for them. */
  kafkaAdvertise?: Address | undefined
  /** These three are described in `JoinOptions`. */
  kafkaAutoCreate?: boolean | undefined
  kafkaPartitions?: number | undefined
  kafkaOffsetsRetentionMs?: number | undefined
  /** Addresses of members of the cluster. */
  join: readonly Address[]
  /** Where members may be found, if all have moved. */
  peers: readonly Address[]
  leaseEntriesMax: number
  leaseCheckMs: number
  /** Limit on the data threads, the node's own among them. Left out: 1. */
  threads?: number | undefined
  /** Where thread 1 listens, and each further thread one port higher. 0 or left out: any free port. */
  raftThreadPort?: number | undefined
  clientThreadPort?: number | undefined
  /** The replicas of a partition are spread over zones. */
  zone?: string | undefined
  store?: string | StoreOptions | undefined
  onEvent?: ((event: NodeEvent) => void) | undefined
  /** Gives up the start. */
  signal?: AbortSignal | undefined
}

/** What a node tells its operator. */
export type NodeEvent =
  | { type: 'lease-taken'; partition: string; lease: number }
  | { type: 'lease-lost'; partition: string; lease: number }
  /** A replica's files; null: they were mended. */
  | { type: 'copy-failed'; partition: string; message: string | null }
  /** Old records of a partition, or the files of a deleted topic, could not be removed or rewritten. It is tried again. */
  | { type: 'upkeep-failed'; partition: string; message: string }
  /** The node's Raft peer: it restarts until the disk accepts its writes. */
  | { type: 'peer-failed'; message: string }
  /** Other work that has no caller. It is tried again. */
  | { type: 'task-failed'; task: string; message: string }
  | { type: 'refused'; reason: string }
  /** The node has no part in its cluster any more, and ends. */
  | { type: 'excluded'; reason: string }
  /** The node is not admitted to the cluster yet, and keeps asking. */
  | { type: 'joining'; reason: string }
  /** Whether enough of those who vote answer. While they do not, nothing can be decided. */
  | { type: 'majority'; isThere: boolean; votes: Votes }
  /** Another node has stopped answering, or answers again. `isPlanned`: it had said that it would stop. */
  | { type: 'neighbour'; node: number; isAlive: boolean; isPlanned: boolean }
  | { type: 'contradicted'; reason: string }
  /** Whether clients have as many connections as they may have. */
  | { type: 'connections'; areAllTaken: boolean }
  | { type: 'replica-moved'; partition: string; thread: number }
  /** A data thread has ended or did not start. Its replicas continue in thread 0. */
  | { type: 'thread-failed'; thread: number; message: string }
  /** A thread's write-ahead log could not be written. Nothing is lost. */
  | { type: 'wal-failed'; thread: number; message: string }
  /** No other node has connected to a data thread's port, so nothing moves there. */
  | { type: 'thread-unreachable'; thread: number; port: number }
  /** The store is not used yet, because these members were not started with it. */
  | { type: 'store-waiting'; url: string; nodes: readonly number[] }
  | { type: 'store-active'; url: string }
  /** null: the activity works again. */
  | { type: 'store-failed'; activity: string; message: string | null }
  /** An object is damaged, or a partition's records cannot be uploaded although the store answers. */
  | { type: 'tier-failed'; partition: string; message: string }
  /** Whether Kafka's clients are served, or what the operator has to do first. */
  | { type: 'kafka'; level: 'info' | 'warn'; message: string }
  /** About the secret, the certificates, the cluster's mode, or a refused connection. Never has a secret or token. */
  | { type: 'security'; level: 'info' | 'warn' | 'error'; message: string }

type Ports = Pick<FilledNodeOptions, 'threads' | 'raftPort' | 'clientPort' | 'raftThreadPort' | 'clientThreadPort'> & {
  httpPort?: number | undefined
  kafkaPort?: number | undefined
}

const PORT_MAX = 65_535

/** Throws `INVALID_ARGUMENT` if the threads' ports run past the last port, or include another port of the node. */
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

/** Rollovers come no closer after each other, whatever the settings. */
const LEASE_CHECK_MS_MIN = 100
const REPLICA_BEAT_MS = 250
/** So the first replica in turn begins one beat after it has missed the partition leader, and the second one two. */
const RECOVER_MS = REPLICA_BEAT_MS

/** `isOwn`: a topic of the cluster itself, whose leases stay as long as they can. */
export function limitsOf(
  { leaseEntriesMax, leaseCheckMs }: FilledNodeOptions,
  { isOwn, copies, syncMsMax }: { isOwn: boolean; copies: number; syncMsMax: number },
): PartitionLimits {
  return {
    leaseEntriesMax: isOwn ? Number.MAX_SAFE_INTEGER : leaseEntriesMax,
    leaseCheckMs: Math.max(leaseCheckMs, LEASE_CHECK_MS_MIN),
    copiesWanted: copies,
    syncMsMax,
    beatMs: REPLICA_BEAT_MS,
    recoverMs: RECOVER_MS,
  }
}
