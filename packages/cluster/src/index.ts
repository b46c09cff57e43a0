// Every thread that uses walrus-log loads this module, so each function loads its code only when it is called.

import type { Walrus } from '@walrus-log/actors'
import type { IngestHooks, IngestOptions, IngestSummary } from '@walrus-log/ingest'
import type { JoinedCluster } from './client/cluster.js'
import type { ConnectOptions, JoinOptions } from './client/cluster-options.js'

export type {
  Format,
  IngestHooks,
  IngestOptions,
  IngestPlan,
  IngestProgress,
  IngestSummary,
  LatencyMs,
  PlannedInput,
  Position,
  RecognisedLayout,
  Reject,
  WriterSummary,
} from '@walrus-log/ingest'
export type { JoinedCluster } from './client/cluster.js'
export type { ConnectOptions, JoinOptions, NodeLogLine, TlsOptions } from './client/cluster-options.js'

/** Entry points to a cluster: a group of nodes that replicate the same topics. */
export const Cluster = {
  /**
   * Connects to a cluster, and resolves to its log, which has the same API as a local one. `addresses` are the client addresses
   * (`HOST:PORT`) of one or more nodes; the rest are discovered.
   *
   * Rejects with `NOT_CONNECTED` if no node answers within `timeoutMs`, and with `NO_QUORUM` if too few do. A secured cluster needs a
   * token: without a valid one this rejects at once, with `UNAUTHENTICATED` or `UNTRUSTED_NODE`. An invalid address or option is
   * `INVALID_ARGUMENT`.
   *
   * @example
   * ```js
   * await using walrus = await Cluster.connect(['10.0.0.1:8080', '10.0.0.2:8080'])
   * const orders = await walrus.topic('orders', { codec: 'json' })
   * ```
   */
  async connect(addresses: readonly string[], options?: ConnectOptions): Promise<Walrus> {
    return (await import('./client/cluster.js')).Cluster.connect(addresses, options)
  },

  /**
   * Starts a node in this process, and resolves to the cluster's log once the node serves clients. Waits for the other nodes until `signal`
   * aborts. The node keeps the process alive until `close`. Rejects with `INVALID_ARGUMENT` for an invalid option, and with the signal's
   * reason if aborted.
   *
   * @example
   * ```js
   * await using walrus = await Cluster.join({ nodeId: 2, raftHost: '10.0.0.2', join: ['10.0.0.1:6000'] })
   * ```
   */
  async join(options?: JoinOptions): Promise<JoinedCluster> {
    return (await import('./client/cluster.js')).Cluster.join(options)
  },
}

/**
 * Loads records from files or standard input into a topic, with one thread per producer. It then reads them back and compares them with the
 * source. It opens and closes the log itself, unless you pass an open one as `options.walrus`.
 *
 * Rejects with `INVALID_ARGUMENT` or `TOPIC_MISMATCH` before anything is written. The summary reports rejected records, and whether
 * `hooks.signal` stopped the load.
 */
export async function ingest(options: IngestOptions, hooks: IngestHooks = {}): Promise<IngestSummary> {
  return (await import('@walrus-log/ingest')).ingest(options, hooks, Cluster.connect)
}
