import type { Destination } from '@walrus-log/actors'
import { CURSOR_TOPIC, type History, type Remote, systemErrorCode, type TopicConfig } from '@walrus-log/core'
import type { NodeCalls } from '../net/calls/node-calls.js'

/** As much of a cluster as a backup uses. */
export interface BackupSource extends Pick<Destination, 'topics' | 'ends' | 'histories'> {
  /** Undefined until a node has answered. */
  readonly clusterId: string | undefined
  /** Asks the partition's leader, through failovers. `isLoad`: the answer carries records. */
  askLeader<Result>(
    partition: { topic: string; createdMs?: number; partition: number },
    call: (leader: Remote<NodeCalls>, key: string) => Promise<Result>,
    isLoad?: boolean,
  ): Promise<Result>
  /** Asks any node, until one answers. `what` names the call in errors. */
  askAny<Result>(what: string, call: (node: Remote<NodeCalls>) => Promise<Result>): Promise<Result>
  /** Makes one attempt at each known node. */
  askEach(call: (node: Remote<NodeCalls>) => Promise<unknown>): Promise<void>
}

/** Undefined: the topic was deleted. */
export function unlessDeleted<Result>(call: Promise<Result>): Promise<Result | undefined> {
  return call.catch((error) => {
    if (systemErrorCode(error) !== 'UNKNOWN_TOPIC') throw error
    return undefined
  })
}

/** Undefined: the topic is the cursor log, which needs none, or was deleted, or the node is of an earlier release. */
export async function historiesOf(cluster: BackupSource, config: TopicConfig): Promise<History[] | undefined> {
  if (config.name === CURSOR_TOPIC) return undefined
  return unlessDeleted(cluster.histories(config)).catch((error) =>
    systemErrorCode(error) === 'UNKNOWN_MESSAGE' ? undefined : Promise.reject(error),
  )
}
