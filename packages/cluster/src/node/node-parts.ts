import type { ActorRef } from '@walrus-log/actors'
import type { Metadata } from '../controller/metadata.js'
import type { RaftPeer } from '../controller/raft.actor.js'
import type { Catalog } from '../metadata/catalog.js'
import type { ClusterStarts } from '../metadata/cluster-starts.js'
import type { ClientConnections } from '../net/client-connections.js'
import type { Links } from '../net/links.js'
import type { BackupApi } from './api/backup.js'
import type { ClusterAdminApi } from './api/cluster-admin.js'
import type { GroupApi } from './api/groups.js'
import type { ProduceApi } from './api/produce.js'
import type { ScheduleApi } from './api/schedule.js'
import type { TextApi } from './api/text.js'
import type { TokenApi } from './api/tokens.js'
import type { TopicAdminApi } from './api/topic-admin.js'
import type { BackgroundTasks } from './background-tasks.js'
import type { Balancer } from './balancer.js'
import type { KafkaListener } from './kafka/listener.js'
import type { DiskStamp } from './membership/disk-stamp.js'
import type { FailureDetector } from './membership/failure-detector.js'
import type { RaftVoters } from './membership/raft-voters.js'
import type { Pruner } from './pruner.js'
import type { Replicas } from './replicas.js'
import type { NodeSecurity } from './security/node-security.js'
import type { Securing } from './security/securing.js'
import type { DataThreads } from './threads/data-threads.js'
import type { ThreadReplicas } from './threads/thread-replicas.js'
import type { Tier } from './tier/tier.js'
import type { TopicOwners } from './topic-owners.js'
import type { Topics } from './topics.js'

/** What a node consists of. The parts start one after the other: what comes for one before is lost, and said again. */
export interface NodeParts {
  security: NodeSecurity
  tasks: BackgroundTasks
  securing: Securing
  links: Links
  connections: ClientConnections
  metadata: Metadata
  catalog: Catalog
  starts: ClusterStarts
  neighbours: FailureDetector
  stamp: DiskStamp
  pruner: Pruner
  /** The replicas of thread 0. */
  main: ThreadReplicas
  copies: Replicas
  threads: DataThreads
  topics: Topics
  /** Undefined: the node has no object store. */
  tier: Tier | undefined
  owners: TopicOwners
  keeping: TopicAdminApi
  door: TextApi
  programs: ProduceApi
  groups: GroupApi
  schedule: ScheduleApi
  backup: BackupApi
  tokens: TokenApi
  peer: ActorRef<RaftPeer>
  peerGroup: RaftVoters
  operations: ClusterAdminApi
  balancer: Balancer
  /** Undefined: the node has no Kafka port. */
  kafka: KafkaListener | undefined
}
