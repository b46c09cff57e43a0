import {
  backoffMs,
  CURSOR_TOPIC,
  CURSOR_TOPIC_REQUEST,
  isDeepEqual,
  isNodeFileName,
  newTopicConfig,
  SCHEDULE_TOPIC,
  SCHEDULE_TOPIC_REQUEST,
  STAGING_TOPIC,
  STAGING_TOPIC_REQUEST,
  type TopicConfig,
  type TopicRequest,
  WalrusError,
} from '@walrus-log/core'
import { type Machine, pause } from '../machine.js'
import type { LogEnds } from '../replication/waiting-calls.js'
import { type BackupSource, unlessDeleted } from './source.js'
import { HOLD_MS_MAX } from './write-hold.js'

// A cut is the state of the whole cluster at one instant: if it contains a record, it also contains every record that was acknowledged
// before that record was written.
//
// The leaders are polled for their partitions' first and next offsets until two consecutive readings agree. Each reply was true at some
// point during its call, even across a failover, and offsets only increase. So all replies were true simultaneously, between the two
// readings. Correctness depends on nothing else. A busy cluster would never produce two equal readings, so the nodes are asked to hold
// writes meanwhile. If a hold is lost or expires, the readings differ and the cut is retried.

export interface TopicCut {
  config: TopicConfig
  ends: LogEnds[]
}

/** The initial time limit of a write hold, doubled per attempt. A hold ends with the cut, so this matters only if a leader is slow or down. */
const HOLD_MS_MIN = 250
const ATTEMPTS_MAX = 16
/** The maximum number of offset readings per hold. The first few readings differ, because writes in flight are still completing. */
const READINGS_MAX = 64
/** How long to wait for the nodes to confirm the release of a hold. */
const RELEASE_MS = 250

/**
 * Rejects with `FORBIDDEN` unless the client may back up the whole cluster. A client with fewer rights might not see every topic, and the
 * backup would silently omit the hidden ones.
 */
export async function requireBackupRights(cluster: BackupSource): Promise<void> {
  await cluster.askAny('starting a backup', (node) => node.holdWrites(0, 0))
}

/** Takes a cut. Rejects with `NO_QUORUM` or `NOT_CONNECTED` if a partition has no leader within the cluster's time limit. */
export const cutCluster = (machine: Machine, cluster: BackupSource): Promise<TopicCut[]> =>
  withCut(machine, cluster, async (cut) => cut)

/** Calls `use` with a cut, and keeps holding writes until `use` settles or the hold expires. The hold's time limit starts at `holdMs`. */
export async function withCut<Result>(
  machine: Machine,
  cluster: BackupSource,
  use: (cut: TopicCut[]) => Promise<Result>,
  holdMs = HOLD_MS_MIN,
): Promise<Result> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    // This first reading waits out any failovers before writes are held.
    let earlier = await read(cluster)
    const id = machine.randomBytes(6).readUIntBE(0, 6)
    const ms = backoffMs(attempt, holdMs, HOLD_MS_MAX)
    const untilMs = machine.nowMs() + ms
    // Do not wait for the replies: a node that is down must not prolong the hold on the other nodes.
    void cluster.askEach((node) => node.holdWrites(id, ms))
    try {
      for (let reading = 0; reading < READINGS_MAX && (reading < 2 || machine.nowMs() < untilMs); reading++) {
        const later = await read(cluster)
        if (agree(earlier, later)) return await use(later)
        earlier = later
      }
    } finally {
      await Promise.race([cluster.askEach((node) => node.holdWrites(id, 0)), pause(machine, RELEASE_MS)])
    }
    // Let the held writes complete before the next attempt.
    await pause(machine, ms)
  }
  throw new WalrusError(
    'ASK_TIMEOUT',
    "could not take a consistent cut, because the cluster's partitions kept changing; try again when the cluster is less busy",
  )
}

async function read(cluster: BackupSource): Promise<TopicCut[]> {
  const [configs, ...own] = await Promise.all([
    cluster.topics(),
    unlessDeleted(readOwnTopic(cluster, SCHEDULE_TOPIC, SCHEDULE_TOPIC_REQUEST)),
    unlessDeleted(readOwnTopic(cluster, STAGING_TOPIC, STAGING_TOPIC_REQUEST)),
    unlessDeleted(readOwnTopic(cluster, CURSOR_TOPIC, CURSOR_TOPIC_REQUEST)),
  ])
  // Skip topics named after a node's files. Earlier versions allowed such names, but the topics could never store a record.
  const stored = configs.filter(({ name }) => !isNodeFileName(name))
  const topics = await Promise.all(stored.map((config) => unlessDeleted(readTopic(cluster, config))))
  return [...topics, ...own].filter((topic) => topic !== undefined)
}

async function readTopic(cluster: BackupSource, config: TopicConfig): Promise<TopicCut> {
  const { name: topic, createdMs, partitions } = config
  const ends = Array.from({ length: partitions }, (_, partition) => cluster.ends({ topic, createdMs, partition }))
  return { config, ends: await Promise.all(ends) }
}

/** Reads an internal topic, which the list of topics omits. */
function readOwnTopic(cluster: BackupSource, topic: string, request: TopicRequest): Promise<TopicCut> {
  return cluster.askLeader({ topic, partition: 0 }, async (leader, key) => {
    const [{ createdMs, features }, ends] = await Promise.all([leader.whereIs(topic), leader.ends(key, null)])
    const config = newTopicConfig(
      topic,
      { ...request, ...(features && { features }) },
      { durability: 'disk', createdMs },
    )
    return { config, ends: [ends] }
  })
}

/** Compares two readings. A topic created between them counts as empty in the first, and a deleted topic is left out of the cut. */
function agree(earlier: readonly TopicCut[], later: readonly TopicCut[]): boolean {
  const known = new Map(earlier.map((topic) => [idOf(topic.config), topic.ends]))
  return later.every(({ config, ends }) => {
    const before = known.get(idOf(config))
    return before === undefined ? ends.every(({ next }) => next === 0) : isDeepEqual(before, ends)
  })
}

/** Distinguishes a topic from earlier and later topics with the same name. */
export const idOf = ({ name, createdMs }: TopicConfig): string => `${name}.${createdMs}`
