import type { LogClient } from '../client/log-client.js'
import type { TopicPlace } from '../client/place.js'

/** What the operator has accepted, beyond the gaps that a read reports. */
export interface AcceptedDamage {
  /** The partition's end when damage last shortened its topic, or -1. */
  readonly shortenedAt: number
  /** Whether records before the first offset may have been lost, and not trimmed. */
  readonly mayLackBeginning: boolean
}

export const NO_DAMAGE: AcceptedDamage = { shortenedAt: -1, mayLackBeginning: false }

export async function acceptedDamageOf(
  { client, place }: { client: LogClient; place: TopicPlace },
  partition: number,
): Promise<AcceptedDamage> {
  // A cluster refills a damaged replica instead.
  if (client.isInCluster) return NO_DAMAGE
  const histories = await client.control.histories({ topic: place.config.name, slot: place.partitions[0].slot })
  const shortenedAt = histories[partition].findLast(({ followsDamage }) => followsDamage)?.offset ?? -1
  return { shortenedAt, mayLackBeginning: shortenedAt >= 0 || place.partitions[partition].skip }
}
