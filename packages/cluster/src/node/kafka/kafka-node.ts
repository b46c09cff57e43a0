// What the Kafka listener uses of its node.

import type { Metadata } from '../../controller/metadata.js'
import type { NodeMachine } from '../../machine.js'
import type { Catalog } from '../../metadata/catalog.js'
import type { ClusterStarts } from '../../metadata/cluster-starts.js'
import type { Links } from '../../net/links.js'
import type { BackupApi } from '../api/backup.js'
import type { GroupApi } from '../api/groups.js'
import type { ProduceApi } from '../api/produce.js'
import type { TextApi } from '../api/text.js'
import type { TopicAdminApi } from '../api/topic-admin.js'
import type { FailureDetector } from '../membership/failure-detector.js'
import type { Quorum } from '../membership/quorum.js'
import type { FilledNodeOptions } from '../options.js'
import type { NodeSecurity } from '../security/node-security.js'
import type { Topics } from '../topics.js'

/** What `listenKafka` calls `autoCreate`, `partitions` and `offsetsRetentionMs`. */
export type KafkaSettings = Pick<FilledNodeOptions, 'kafkaAutoCreate' | 'kafkaPartitions' | 'kafkaOffsetsRetentionMs'>

export interface KafkaNode {
  settings: KafkaSettings
  /** The node's folder. */
  directory: string
  machine: NodeMachine
  id: number
  generation: number
  cluster: string
  majority: Quorum
  parts: {
    security: NodeSecurity
    metadata: Metadata
    catalog: Catalog
    starts: ClusterStarts
    links: Links
    neighbours: FailureDetector
    topics: Topics
    door: TextApi
    programs: ProduceApi
    keeping: TopicAdminApi
    backup: BackupApi
    groups: GroupApi
  }
}
