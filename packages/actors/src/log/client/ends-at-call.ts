import { HEADER_END_MARKS_AT } from '../../runtime/memory/layout.js'
import { SharedPartition } from '../common/shared-partition.js'
import { partitionLosses } from '../forward/protocol/losses.js'
import type { LogClient } from './log-client.js'
import type { TopicPlace } from './place.js'

export interface FetchedEnds {
  /** Of all the topic's partitions, or of the one that was asked for. */
  nexts: number[]
  /** By partition: the count of losses to which its end applies. */
  losses: number[]
}

/**
 * Asks for a remote topic's ends now, and returns a function for the answer. That function asks again if the request has already failed.
 * `isStart` is set if reading starts at these ends. See `EndMark`.
 */
export function endsAtCall(
  { memory, forwardedControl }: LogClient,
  topic: TopicPlace,
  partition: number | undefined,
  isStart: boolean,
): () => Promise<FetchedEnds> {
  const known = topic.partitions.map(({ slot }) => new SharedPartition(memory, slot).durableOffset)
  const mark = { number: (Atomics.add(memory.words, HEADER_END_MARKS_AT, 1) + 1) | 0, isStart, known }
  let asked: Promise<FetchedEnds> | undefined
  const ask = (): Promise<FetchedEnds> => {
    if (asked !== undefined) return asked
    asked = forwardedControl.ends(topic.config.name, partition, mark).then((nexts) => ({
      nexts,
      losses: partitionLosses(memory, topic.partitions),
    }))
    asked.catch(() => {
      asked = undefined
    })
    return asked
  }
  void ask()
  return ask
}
