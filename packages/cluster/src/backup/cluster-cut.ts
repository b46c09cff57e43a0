import {
  backoffMs,
  CURSOR_TOPIC,
  CURSOR_TOPIC_REQUEST,
  isDeepEqual,
  isNodeFileName,
  newTopicConfig,
  SCHEDULE_TOPIC,
  SCHEDULE_TOPIC_REQUEST,
  systemErrorCode,
  type TopicConfig,
  type TopicRequest,
  WalrusError,
} from '@walrus-log/core'
import { type Machine, pause } from '../machine.js'
import type { Ends } from '../replication/waiting-calls.js'
import { type BackupSource, unlessDeleted } from './source.js'
import { HOLD_MS_MAX } from './write-hold.js'

// A cut is the whole cluster at one moment: whatever was acknowledged before one of its records was written is in it too.
//
// The leaders are asked where their partitions begin and end until two readings agree. Each answer is true at some time during its
// call, also through a failover, and ends only rise. So all of them held at once, between the two readings. That alone makes the cut
// safe. A busy cluster never gives two equal readings, so the nodes are asked to hold writes meanwhile. If a hold is lost or runs out,
// the readings differ, and it is tried again.

/** A topic in a cut, with the ends of its partitions. */
export interface TopicCut {
  config: TopicConfig
  ends: Ends[]
}

/** A hold ends as soon as the cut is made. This limit matters only where a leader is slow or gone; it doubles with each attempt. */
const HOLD_MS_MIN = 250
const ATTEMPTS_MAX = 16
/** Readings in one hold: the first ones see the writes that were under way. */
const READINGS_MAX = 64
/** So long the end of a hold waits for the nodes' answers. */
const RELEASE_MS = 250

/**
 * Rejects with `FORBIDDEN` unless the client may back up the whole cluster. Otherwise its list of topics could be incomplete, and the
 * backup would lose the others without an error.
 */
export async function requireBackupRights(cluster: BackupSource): Promise<void> {
  await cluster
    .askAny('starting a backup', (node) => node.holdWrites(0, 0))
    .catch((error) => (systemErrorCode(error) === 'UNKNOWN_MESSAGE' ? null : Promise.reject(error)))
}

/** Rejects with `NO_QUORUM` or `NOT_CONNECTED` if a partition has no leader within the cluster's time limit. */
export const cutCluster = (machine: Machine, cluster: BackupSource): Promise<TopicCut[]> =>
  withCut(machine, cluster, async (cut) => cut)

/** Calls `use` with a cut while writes are still held, for at least `holdMs` if it takes that long. */
export async function withCut<Result>(
  machine: Machine,
  cluster: BackupSource,
  use: (cut: TopicCut[]) => Promise<Result>,
  holdMs = HOLD_MS_MIN,
): Promise<Result> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    // Waits for failovers with nothing held.
    let earlier = await read(cluster)
    const id = machine.randomBytes(6).readUIntBE(0, 6)
    const ms = backoffMs(attempt, holdMs, HOLD_MS_MAX)
    const untilMs = machine.nowMs() + ms
    // Not waited for: a node that is gone must not prolong the others' hold.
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
    // The writes that were held have their turn.
    await pause(machine, ms)
  }
  throw new WalrusError(
    'ASK_TIMEOUT',
    "the cluster's partitions did not stand still for a consistent cut; nodes of an earlier version cannot hold writes for it, so finish the upgrade, or try again when the cluster is less busy",
  )
}

async function read(cluster: BackupSource): Promise<TopicCut[]> {
  const [configs, ...own] = await Promise.all([
    cluster.topics(),
    unlessDeleted(readOwnTopic(cluster, SCHEDULE_TOPIC, SCHEDULE_TOPIC_REQUEST)),
    unlessDeleted(readOwnTopic(cluster, CURSOR_TOPIC, CURSOR_TOPIC_REQUEST)),
  ])
  // An earlier version has registered such topics. No node could ever store a record in them.
  const stored = configs.filter(({ name }) => !isNodeFileName(name))
  const topics = await Promise.all(stored.map((config) => unlessDeleted(readTopic(cluster, config))))
  return [...topics, ...own].filter((topic) => topic !== undefined)
}

async function readTopic(cluster: BackupSource, config: TopicConfig): Promise<TopicCut> {
  const { name: topic, createdMs, partitions } = config
  const ends = Array.from({ length: partitions }, (_, partition) => cluster.ends({ topic, createdMs, partition }))
  return { config, ends: await Promise.all(ends) }
}

/** The list of topics leaves these out. */
function readOwnTopic(cluster: BackupSource, topic: string, request: TopicRequest): Promise<TopicCut> {
  return cluster.askLeader({ topic, partition: 0 }, async (leader, key) => {
    const [{ createdMs }, ends] = await Promise.all([leader.whereIs(topic), leader.ends(key, null)])
    const config = newTopicConfig(topic, request, { durability: 'disk', createdMs })
    return { config, ends: [ends] }
  })
}

/** A topic that was made in between counts as having been empty, and one that was deleted is not in the cut. */
function agree(earlier: readonly TopicCut[], later: readonly TopicCut[]): boolean {
  const known = new Map(earlier.map((topic) => [idOf(topic.config), topic.ends]))
  return later.every(({ config, ends }) => {
    const before = known.get(idOf(config))
    return before === undefined ? ends.every(({ next }) => next === 0) : isDeepEqual(before, ends)
  })
}

/** Tells a topic from earlier and later ones of its name. */
export const idOf = ({ name, createdMs }: TopicConfig): string => `${name}.${createdMs}`
