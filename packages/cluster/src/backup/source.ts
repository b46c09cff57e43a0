import type { Destination } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import { CURSOR_TOPIC, type History, type Remote, systemErrorCode, type TopicConfig } from '@walrus-log/core'
import type { NodeCalls } from '../net/calls/node-calls.js'

/** The part of the cluster client that a backup needs. */
export interface BackupSource extends Pick<Destination, 'topics' | 'ends' | 'histories'> {
  /** The cluster's id; undefined until a node has answered. */
  readonly clusterId: string | undefined
  /** Calls the partition's leader, retrying across failovers. Set `isLoad` if the reply carries records. */
  askLeader<Result>(
    partition: { topic: string; createdMs?: number; partition: number },
    call: (leader: Remote<NodeCalls>, key: string) => Promise<Result>,
    isLoad?: boolean,
  ): Promise<Result>
  /** Calls nodes in turn until one replies. `what` names the call in errors. */
  askAny<Result>(what: string, call: (node: Remote<NodeCalls>) => Promise<Result>): Promise<Result>
  /** Calls each known node once, without retries. */
  askEach(call: (node: Remote<NodeCalls>) => Promise<unknown>): Promise<void>
}

/** Resolves to undefined if the topic was deleted. */
export function unlessDeleted<Result>(call: Promise<Result>): Promise<Result | undefined> {
  return call.catch((error) => {
    if (systemErrorCode(error) !== 'UNKNOWN_TOPIC') throw error
    return undefined
  })
}

/** Fetches a topic's histories. Undefined for the cursor log (which needs none), and for a deleted topic. */
export async function historiesOf(cluster: BackupSource, config: TopicConfig): Promise<History[] | undefined> {
  if (config.name === CURSOR_TOPIC) return undefined
  return unlessDeleted(cluster.histories(config))
}
