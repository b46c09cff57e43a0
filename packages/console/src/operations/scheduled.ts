// Operations on scheduled and recurring records.

import type { ListScheduledOptions, PendingRecord, Topic } from '@walrus-log/actors'
import { refusesAppends, systemErrorCode } from '@walrus-log/core'
import type { Decode } from '../decode-types.js'
import { decoderFor, showDecoded } from '../records/decode.js'
import { LIST_LENGTH_MAX, type Shown, scheduleText, showBytes, showStored } from '../records/shown.js'
import { existingTopic, flag, operation, optionalText, optionalWhole, text, wholeUpTo } from './operation.js'

export interface ShownScheduled
  extends Omit<PendingRecord, 'key' | 'keyText' | 'headers' | 'bytes' | 'value' | 'valueOrNull'> {
  topic: string
  /** The schedule in words, if the record recurs. */
  schedule: string | undefined
  key: Shown | null
  value: Shown | null
}

export interface ScheduledListing {
  count: number
  /** In order of due time. */
  records: ShownScheduled[]
  /** The topics that are missing from a list of all topics. */
  failures?: { topic: string; code: string; error: string }[]
}

/** Each listing may have 8 MiB. */
const LISTINGS_AT_ONCE = 8
const RECORD = { topic: text, id: text }

export const SCHEDULED_OPERATIONS = {
  /** Without `topic`, lists the records of all topics. */
  scheduled: operation(
    {},
    {
      topic: optionalText,
      key: optionalText,
      recurring: flag,
      limit: wholeUpTo(10_000, 100),
      lengthMax: optionalWhole,
    },
    async ({ walrus, signal, decode }, { topic, lengthMax, ...query }): Promise<ScheduledListing> => {
      const options = { ...query, signal }
      if (topic !== undefined) return listingOf(await existingTopic(walrus, topic), options, lengthMax, decode)
      const all: Required<ScheduledListing> = { count: 0, records: [], failures: [] }
      const queue = (await walrus.topics()).filter(({ owner }) => !refusesAppends(owner)).values()
      const work = async (): Promise<void> => {
        for (const { name } of queue) {
          let opened: Topic<unknown> | undefined
          try {
            opened = await walrus.topic<unknown>(name, { create: false, signal })
            const { count, records } = await listingOf(opened, options, lengthMax, decode)
            all.count += count
            all.records = firstFitting(all.records.concat(records).sort(byDueTime).slice(0, query.limit))
          } catch (error) {
            signal.throwIfAborted()
            const code = systemErrorCode(error)
            if (code === 'UNKNOWN_TOPIC') continue
            // All topics share one schedule. If it is unavailable, each of them would wait for the same timeout.
            if (opened !== undefined && code !== 'FORBIDDEN') throw error
            all.failures.push({ topic: name, code, error: (error as Error).message })
          }
        }
      }
      await Promise.all(Array.from({ length: LISTINGS_AT_ONCE }, work))
      all.failures.sort(byTopic)
      return all
    },
  ),
  runScheduled: operation({ isAction: true }, RECORD, async ({ walrus, signal }, { topic, id }) => ({
    isDue: await (await existingTopic(walrus, topic)).runScheduled(id, { signal }),
  })),
  pauseScheduled: operation({ isAction: true }, RECORD, async ({ walrus, signal }, { topic, id }) => ({
    isFound: await (await existingTopic(walrus, topic)).pauseScheduled(id, { signal }),
  })),
  resumeScheduled: operation({ isAction: true }, RECORD, async ({ walrus, signal }, { topic, id }) => ({
    isFound: await (await existingTopic(walrus, topic)).resumeScheduled(id, { signal }),
  })),
  /** Keeps this name only because 0.9.0 calls it, and knows no other. */
  unschedule: operation({ isAction: true }, RECORD, async ({ walrus, signal }, { topic, id }) => ({
    cancelled: await (await existingTopic(walrus, topic)).cancelScheduled(id, { signal }),
  })),
}

/** One topic's listing is bounded in bytes already. */
function firstFitting(records: ShownScheduled[]): ShownScheduled[] {
  let left = LIST_LENGTH_MAX
  const end = records.findIndex(({ value }, index) => {
    left -= value?.text.length ?? 0
    return left < 0 && index > 0
  })
  return end < 0 ? records : records.slice(0, end)
}

const byTopic = (one: { topic: string }, other: { topic: string }): number => one.topic.localeCompare(other.topic)
const byDueTime = (one: ShownScheduled, other: ShownScheduled): number => one.dueAt - other.dueAt || byTopic(one, other)

async function listingOf(
  topic: Topic<unknown>,
  options: ListScheduledOptions,
  lengthMax?: number,
  decode?: Decode,
): Promise<ScheduledListing> {
  const { count, records } = await topic.scheduled(options)
  const decoder = decoderFor(decode, topic)
  const show = async (record: PendingRecord): Promise<ShownScheduled> => {
    const value = await showDecoded(decoder, record, showStored(record, topic.config.codec, lengthMax), lengthMax)
    const { id, dueAt, partition, key, cron, timeZone, everyMs, missed, lastAt, isPaused } = record
    return {
      ...{ topic: topic.name, id, dueAt, partition, ...(isPaused && { isPaused }) },
      ...{ schedule: scheduleText(record), cron, timeZone, everyMs, missed, lastAt },
      ...{ key: key && showBytes(key), value },
    }
  }
  return { count, records: await Promise.all(records.map(show)) }
}
