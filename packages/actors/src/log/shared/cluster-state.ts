// What `Walrus.clusterState` returns: the public part of a node's answer to `status`.

/** The answer as it is sent. The names of its properties are wire format. */
export interface SentClusterState extends Omit<ClusterState, 'topics'> {
  /** All topics, with the cluster's own. */
  topics: SentTopicState[]
}

interface SentTopicState extends Pick<ClusterTopicState, 'name' | 'copiesWanted'> {
  /** By partition. */
  partitions: Omit<ClusterPartitionState, 'leader' | 'replicas'>[]
}

/** A cluster, as the node that was asked sees it. */
export interface ClusterState {
  /** Whether more than half of the voting nodes answer. Without that, no leader can change. */
  hasMajority: boolean
  /** All nodes, whether they answer or not. */
  nodes: ClusterNodeState[]
  /** All topics, with the cluster's own. */
  topics: ClusterTopicState[]
}

/** A node of a cluster. */
export interface ClusterNodeState {
  /** Its `--node-id`. */
  id: number
  /** Where clients reach it. */
  address: string
  /** `'catching up'`: it lacks records that were committed while it was away. `'gone'`: it does not answer. */
  state: 'up' | 'catching up' | 'gone' | 'leaving' | 'draining'
  /** Whether it leads the metadata. */
  isLeader: boolean
  /** Whether it votes on the metadata. */
  isVoter: boolean
  /** Its `--zone`. */
  zone?: string
}

/** The replicas of a topic. */
export interface ClusterTopicState {
  /** The topic's name. */
  name: string
  /** How many replicas each partition should have. */
  replicasWanted: number
  /**
   * The same as `replicasWanted`.
   *
   * @deprecated Use `replicasWanted`.
   */
  copiesWanted: number
  /** By partition. */
  partitions: ClusterPartitionState[]
}

/** The replicas of a partition. */
export interface ClusterPartitionState {
  /** The partition's number, starting at 0. */
  partition: number
  /** The id of its leader. */
  leader: number
  /**
   * The same as `leader`.
   *
   * @deprecated Use `leader`.
   */
  holder: number
  /** The ids of the nodes that have a replica. */
  replicas: readonly number[]
  /**
   * The same as `replicas`.
   *
   * @deprecated Use `replicas`.
   */
  copies: readonly number[]
  /** The nodes whose replicas have not caught up. */
  behind: readonly number[]
  /** One past the last committed offset. Null if the leader does not answer. */
  next: number | null
  /** By node: how many records its replica lacks, if that is known. */
  lags: Readonly<Record<number, number>>
}
