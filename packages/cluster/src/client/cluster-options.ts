import type { OpenOptions, StoreOptions } from '@walrus-log/actors'
import type { TlsOptions } from '@walrus-log/ingest'

export type { TlsOptions }

/**
 * Options of `Cluster.connect`. For a secured cluster, pass at most one of `token`, `tokenFile`, `secret` and `secretFile`. See
 * docs/operating/security.md.
 */
export interface ConnectOptions {
  /** Cancels the attempt to connect, which then rejects with the signal's reason. Default: none. */
  signal?: AbortSignal | undefined
  /**
   * How long a call may make no progress before it rejects with `NO_QUORUM` or `UNKNOWN_OUTCOME`, in milliseconds. With `Cluster.join`, it
   * applies only after the node has joined. Default: 30,000.
   */
  timeoutMs?: number | undefined
  /** Threads and memory of the application's actors. Default: as for `ActorSystem.start`. */
  actors?: OpenOptions['actors']
  /** Called when a group's cursor is reset, and for events of actors and threads. Default: failures become process warnings. */
  onEvent?: OpenOptions['onEvent']
  /** A token from `walrus token create`. Default: `WALRUS_TOKEN`, if the options have no token or secret. */
  token?: string | undefined
  /**
   * The path of a file that contains the token. It is read for each new connection, so the token can be replaced while the client runs.
   * Default: `WALRUS_TOKEN_FILE`, if the options have no token or secret.
   */
  tokenFile?: string | undefined
  /**
   * The cluster's secret, which grants all rights. Prefer a token. `Cluster.connect` never reads the secret from the environment.
   * Default: none.
   */
  secret?: string | undefined
  /** The path of a file that contains the cluster's secret. It is read for each new connection. Default: none. */
  secretFile?: string | undefined
  /**
   * TLS settings for a proxy, a node's own certificate or a client certificate. Not needed to use a token or secret. `ca`, `cert` and `key`
   * are PEM. Unusable PEM or an encrypted key is refused with `INVALID_ARGUMENT`. Default: none.
   */
  tls?: TlsOptions | undefined
}

/** Options of `Cluster.join`: those of `Cluster.connect`, plus the flags of `walrus serve` in camel case. */
export interface JoinOptions extends ConnectOptions {
  /** The node's id, unique in its cluster. Default: 1. */
  nodeId?: number | undefined
  /** The directory in which the node creates its own folder. Default: `./data`. */
  dataDir?: string | undefined
  /** The host on which to listen for other nodes. Default: 127.0.0.1. */
  raftHost?: string | undefined
  /** The port on which to listen for other nodes; 0 picks a free one. Default: 6000. */
  raftPort?: number | undefined
  /** The host at which other nodes reach this one. Default: `raftHost`. */
  raftAdvertiseHost?: string | undefined
  /** The host on which to listen for clients. Default: 127.0.0.1. */
  clientHost?: string | undefined
  /** The port on which to listen for clients; 0 picks a free one. Default: 8080. */
  clientPort?: number | undefined
  /** The `HOST:PORT` at which clients reach this node. Default: where the node listens. */
  clientAdvertise?: string | undefined
  /** Serves `/health`, `/ready` and `/metrics` over HTTP on this port. Default: none. */
  httpPort?: number | undefined
  /**
   * Serves Kafka clients on this port of `clientHost`; 0 picks a free port. Every node of the cluster needs a Kafka port. Default: none.
   */
  kafkaPort?: number | undefined
  /** The `HOST:PORT` at which Kafka clients reach this node. Default: the host advertised to other clients, with `kafkaPort`. */
  kafkaAdvertise?: string | undefined
  /** Whether Kafka clients may create a topic by using it. Default: true. */
  kafkaAutoCreate?: boolean | undefined
  /** The number of partitions of a new topic if the Kafka client specifies none. Default: 1. */
  kafkaPartitions?: number | undefined
  /**
   * How long a Kafka consumer group may have no members and no commits before it is deleted with its offsets, in milliseconds. At least
   * 1,000. Default: never.
   */
  kafkaOffsetsRetentionMs?: number | undefined
  /**
   * Raft addresses of existing members, as `HOST:PORT`. Without any, a node with an empty directory starts a new cluster. In a
   * cluster of several nodes, give every node an address, and prepare the first one's directory with `walrus cluster create`. Default: none.
   */
  join?: readonly string[] | undefined
  /** Raft addresses at which to look for the members if all of them have moved. Default: none. */
  initialPeers?: readonly string[] | undefined
  /** The number of records after which a partition's lease moves to another node. Default: 1,000,000. */
  leaseEntries?: number | undefined
  /** How often `leaseEntries` is checked, in milliseconds. Default: 10,000. */
  checkMs?: number | undefined
  /** The maximum number of threads that serve partitions. Extra threads start only under load. Default: the number of cores, at most 8. */
  threads?: number | undefined
  /** The first of `threads - 1` ports on which the extra threads listen for other nodes. Default: 0, which picks free ports. */
  raftThreadPort?: number | undefined
  /** The first of `threads - 1` ports on which the extra threads listen for clients. Default: 0, which picks free ports. */
  clientThreadPort?: number | undefined
  /**
   * The node's failure domain, such as a rack or an availability zone. A partition's replicas are placed in different zones. Default: none.
   */
  zone?: string | undefined
  /**
   * The cluster's secret: the content of a secret file. The node's own client uses it too, unless it has a token. Default: `WALRUS_SECRET`.
   */
  secret?: string | undefined
  /** The path of a file that contains the cluster's secret. The node notices when the file changes. Default: `WALRUS_SECRET_FILE`. */
  secretFile?: string | undefined
  /**
   * Also accepts connections without TLS until `walrus cluster secure` is run. Use this option to secure a cluster that is already running.
   * Default: false.
   */
  allowPlain?: boolean | undefined
  /**
   * Lets the node listen beyond loopback without a secret, or with `allowPlain`. Anyone who reaches it then has all rights. Default: false,
   * and such a start rejects with `INVALID_ARGUMENT`.
   */
  insecure?: boolean | undefined
  /** Additional host names for the node's certificate, besides the advertised hosts and loopback. Default: none. */
  tlsName?: readonly string[] | undefined
  /** The path of your own certificate, for clients that verify the node by its host name. Default: none. */
  tlsCert?: string | undefined
  /** The path of the private key of `tlsCert`. Default: none. */
  tlsKey?: string | undefined
  /** The path of the CAs whose client certificates the node accepts. Default: none. */
  tlsClientCa?: string | undefined
  /**
   * The object store for the cluster's sealed segments: `'s3://bucket/prefix'`, or the URL with its endpoint, region and credentials. All
   * nodes need the same one. Default: none.
   */
  store?: string | Pick<StoreOptions, 'url' | 'endpoint' | 'region' | 'credentials'> | undefined
  /**
   * Called for each line of the node's log. It replaces the log flags of `walrus serve`. Default: warnings and errors become process
   * warnings.
   */
  onLog?: ((line: NodeLogLine) => void) | undefined
}

/** One line of a node's log. */
export interface NodeLogLine {
  /** The severity. */
  level: 'info' | 'warn' | 'error'
  /** Human-readable text, which may change between releases. */
  message: string
  /** The type of event, for code to match on. `excluded` means that the node has stopped because it is no longer a member of its cluster. */
  event: string | undefined
}
