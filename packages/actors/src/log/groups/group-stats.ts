import { addDeliveries, type Cursor, cursorDeliveries, cursorLag, type GroupCursors } from '@walrus-log/core'
import type { GroupLag } from '../../runtime/system/snapshot.js'
import type { GroupStats } from '../client/group-messages.js'
import type { LogClient } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'
import { highWatermark } from '../read/reader.js'
import { readFirstOffset } from '../shared/shared-partition.js'

/** How far these groups are in the topic, by what is committed. Those of an earlier topic of its name are left out. */
export function groupStats(client: LogClient, place: TopicPlace, groups: readonly GroupCursors[]): GroupStats[] {
  return groups
    .filter(({ createdMs }) => createdMs === place.config.createdMs)
    .map(({ group, members, cursors }) => {
      const stats: GroupStats = { group, members, lag: 0, partitions: [] }
      for (const cursor of cursors) {
        const at = place.partitions[cursor.partition]
        addCursor(stats, at.partition, cursor, readFirstOffset(client.memory, at.slot), highWatermark(client, at))
      }
      return stats
    })
}

/** The lags of those groups whose topics are open. */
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
      : groupStats(client, place, [cursors]).map(({ group, lag, deliveries }) => ({
          group,
          topic,
          lag,
          ...(deliveries && { deliveries }),
        }))
  })
  return (await Promise.all(lags)).flat()
}

/** Adds what a committed cursor says of a partition that has the offsets [first, next). */
function addCursor(stats: GroupStats, partition: number, cursor: Cursor, first: number, next: number): void {
  const lag = cursorLag(cursor, first, next)
  const deliveries = cursorDeliveries(cursor, first, next)
  stats.partitions.push({ partition, cursor: cursor.offset, lag, ...(deliveries && { deliveries }) })
  stats.lag += lag
  if (deliveries === undefined) return
  stats.deliveries ??= { waiting: 0, retrying: 0, failed: 0, deadLetters: 0 }
  addDeliveries(stats.deliveries, deliveries)
}
