// Gives the keeper of buffers access to the cluster's partitions. `GroupApi` runs the keeper beside the group coordinator.

import type { BufferPort } from '@walrus-log/actors/internal/log/buffer/keeper.js'
import { type PartitionKey, systemErrorCode } from '@walrus-log/core'
import { partitionKey } from '../../metadata/catalog.js'
import type { PartDependencies } from '../part.js'
import { topicDeletedError } from '../topics.js'
import type { ReadApi } from './reads.js'
import type { TopicAdminApi } from './topic-admin.js'

export interface NodeBufferOptions extends PartDependencies<'catalog' | 'topics' | 'links' | 'majority' | 'tasks'> {
  reads: ReadApi
  topicAdmin: TopicAdminApi
}

/** A leader that hangs delays the topic's other partitions by this much. */
const CALL_MS = 2000
/** Errors that a failover, a full mailbox or a deleted topic can cause. */
const EXPECTED = /^(NO_QUORUM|MAILBOX_FULL|ACTOR_\w+|UNKNOWN_TOPIC)$/

/** `cursorsLease` is the coordinator's lease. */
export function nodeBufferPort(options: NodeBufferOptions, cursorsLease: number): BufferPort {
  const { machine, node, catalog, topics, links, majority, tasks, reads, topicAdmin } = options
  const keyOf = ({ topic, createdMs, partition }: PartitionKey): string => {
    if (catalog.topics.get(topic)?.createdMs !== createdMs) throw topicDeletedError(partitionKey(topic, partition))
    return catalog.keyOf(topic, partition)
  }
  return {
    clock: machine,
    async configOf({ topic, createdMs }) {
      // The caller may have just changed the settings at another node.
      await topics.refresh(majority.signal)
      return catalog.topics.get(topic)?.createdMs === createdMs ? catalog.configOf(topic) : undefined
    },
    async free(partition, before) {
      const key = keyOf(partition)
      const { holder, number } = reads.leaseOf(key)
      const leader = holder === node ? topicAdmin.methods : links.to(holder, CALL_MS)
      return leader.freeBuffer(key, before, number, cursorsLease)
    },
    async read(partition, from, bytesMax) {
      const key = keyOf(partition)
      const { holder } = reads.leaseOf(key)
      const first = catalog.trimmed(key)
      const leader = holder === node ? reads.methods : links.to(holder, CALL_MS)
      return { first, batches: (await leader.read(key, Math.max(from, first), bytesMax))?.bytes }
    },
    onFailed({ topic }, error) {
      if (!EXPECTED.test(systemErrorCode(error))) tasks.failed(`freeing topic ${topic}`, error)
    },
  }
}
