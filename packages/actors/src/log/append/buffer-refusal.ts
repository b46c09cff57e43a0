import type { WalrusError } from '@walrus-log/core'
import { roomOf } from '../buffer/protocol.js'
import type { LogClient } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'
import { topicFullError } from '../common/errors.js'

/** The `TOPIC_FULL` that an append to one of these partitions would get now. */
export async function refusalOf(
  client: LogClient,
  { config, partitions: [{ slot }] }: TopicPlace,
  partitions: readonly number[],
): Promise<WalrusError | undefined> {
  if (!config.bufferBytes) return undefined
  const fill = await client.control.checkBuffer({ topic: config.name, slot })
  const full = fill === null ? undefined : partitions.find((partition) => roomOf(fill, partition) <= 0)
  return full === undefined ? undefined : topicFullError(`${config.name}/${full}`, fill!.partitions[full].slowestGroup)
}
