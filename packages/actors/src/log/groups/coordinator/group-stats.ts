import {
  addDeliveries,
  type Cursor,
  cursorDeliveries,
  cursorLag,
  type GroupCursors,
  groupDrops,
  maxOf,
} from '@walrus-log/core'
import type { GroupStats } from '../../client/group-messages.js'
import type { LogClient } from '../../client/log-client.js'
import type { TopicPlace } from '../../client/place.js'
import { readFirstOffset } from '../../common/shared-partition.js'
import { highWatermark } from '../../read/reader.js'
import type { GroupLag } from '../../stats/stats.js'

/** Returns the groups' committed progress in the topic. Omits the groups of an earlier topic with the same name. */
export function groupStats(client: LogClient, place: TopicPlace, groups: readonly GroupCursors[]): GroupStats[] {
  return groups
    .filter(({ createdMs }) => createdMs === place.config.createdMs)
    .map((state) => {
      const { group, members, cursors } = state
      const stats: GroupStats = { group, members, lag: 0, partitions: [] }
      const known = new Map(cursors.map((cursor) => [cursor.partition, cursor]))
      for (const at of place.partitions) {
        const first = readFirstOffset(client.memory, at.slot)
        // A partition may have been added after the group's last member left. The group then starts at its first record.
        const cursor = known.get(at.partition) ?? { offset: first }
        addCursor(stats, at.partition, cursor, first, highWatermark(client, at))
      }
      addDrops(
        stats,
        state,
        place.partitions.map(({ slot }) => readFirstOffset(client.memory, slot)),
      )
      return stats
    })
}

/** Returns the lags of the groups whose topics are open. */
export async function groupLags(
  client: LogClient,
  groups: readonly GroupCursors[],
  placeOf: (topic: string) => Promise<TopicPlace> | TopicPlace | undefined,
): Promise<GroupLag[]> {
  const lags = groups.map(async (cursors) => {
    const { topic } = cursors
    const place = await placeOf(topic)
    return place === undefined
      ? []
      : groupStats(client, place, [cursors]).map(({ group, lag, dropped, deliveries }) => ({
          group,
          topic,
          lag,
          ...(dropped && { dropped }),
          ...(deliveries && { deliveries }),
        }))
  })
  return (await Promise.all(lags)).flat()
}

function addDrops(stats: GroupStats, group: GroupCursors, firsts: readonly number[]): void {
  const drops = groupDrops(group, firsts)
  if (drops.size === 0) return
  for (const each of stats.partitions) {
    const { dropped = 0 } = drops.get(each.partition) ?? {}
    if (dropped === 0) continue
    each.dropped = dropped
    stats.dropped = (stats.dropped ?? 0) + dropped
  }
  const droppedAt = maxOf([...drops.values()].map(({ droppedAt = Number.POSITIVE_INFINITY }) => droppedAt))
  if (Number.isFinite(droppedAt)) stats.droppedAt = droppedAt
}

/** Adds the statistics of one committed cursor. The partition has the offsets [first, next). */
function addCursor(stats: GroupStats, partition: number, cursor: Cursor, first: number, next: number): void {
  const lag = cursorLag(cursor, first, next)
  const deliveries = cursorDeliveries(cursor, first, next)
  stats.partitions.push({ partition, cursor: cursor.offset, lag, ...(deliveries && { deliveries }) })
  stats.lag += lag
  if (deliveries === undefined) return
  stats.deliveries ??= { waiting: 0, retrying: 0, failed: 0, deadLetters: 0 }
  addDeliveries(stats.deliveries, deliveries)
}
