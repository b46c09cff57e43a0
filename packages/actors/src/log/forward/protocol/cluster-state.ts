// The result of `Walrus.clusterState`: the public part of a node's response to `status`.

/** The response as it is sent. Its property names are wire format. */
export interface SentClusterState extends Omit<ClusterState, 'topics'> {
  /** All topics, including the cluster's internal ones. */
  topics: SentTopicState[]
}

interface SentTopicState {
  name: string
  copiesWanted: number
  partitions: (Omit<ClusterPartitionState, 'leader' | 'replicas'> & { holder: number; copies: readonly number[] })[]
}

/** Renames the keys of the wire format to those of the API. */
export function clusterStateOf(sent: SentClusterState): ClusterState {
  const topics = sent.topics.map(({ copiesWanted, partitions, ...topic }) => ({
    ...topic,
    replicasWanted: copiesWanted,
    partitions: partitions.map(({ holder, copies, ...others }) => ({ ...others, leader: holder, replicas: copies })),
  }))
  return { ...sent, topics }
}

/** The state of a cluster, as seen by the node that responded. */
export interface ClusterState {
  /** Whether more than half of the voting nodes respond. Without a majority, no leader can change. */
  hasMajority: boolean
  /** All nodes, including unreachable ones. */
  nodes: ClusterNodeState[]
  /** All topics, including the cluster's internal ones. */
  topics: ClusterTopicState[]
}

/** A node of a cluster. */
export interface ClusterNodeState {
  /** The node's `--node-id`. */
  id: number
  /** The address at which clients reach the node. */
  address: string
  /** `'catching up'`: the node lacks records that were committed while it was down. `'gone'`: it does not respond. */
  state: 'up' | 'catching up' | 'gone' | 'leaving' | 'draining'
  /** Whether the node is the Raft leader for the metadata. */
  isLeader: boolean
  /** Whether the node is a Raft voter. */
  isVoter: boolean
  /** The node's `--zone`. */
  zone?: string
}

/** The replicas of a topic. */
export interface ClusterTopicState {
  /** The topic's name. */
  name: string
  /** How many replicas each partition should have. */
  replicasWanted: number
  /** Indexed by partition. */
  partitions: ClusterPartitionState[]
}

/** The replicas of a partition. */
export interface ClusterPartitionState {
  /** The partition's number, starting at 0. */
  partition: number
  /** The node id of the partition's leader. */
  leader: number
  /** The ids of the nodes that have a replica. */
  replicas: readonly number[]
  /** The nodes whose replicas have not caught up. */
  behind: readonly number[]
  /** One past the last committed offset. Null if the leader does not respond. */
  next: number | null
  /** How many records each replica is behind, keyed by node id. Omits replicas whose lag is unknown. */
  lags: Readonly<Record<number, number>>
}
