// Operations on dead letters.

import type { DeadLetterList, Topic } from '@walrus-log/actors'
import { systemErrorCode } from '@walrus-log/core'
import { decodeShown } from '../records/decode.js'
import { attempt, showRecord } from '../records/shown.js'
import * as z from '../schema.js'
import { existingTopic, flag, operation, optionalText, optionalWhole, text, whole, wholeUpTo } from './operation.js'

const CHOICE = {
  topic: text,
  error: optionalText,
  pattern: optionalText,
  key: optionalText,
  /** The topic in which the records originally failed. */
  source: optionalText,
  group: optionalText,
  partition: optionalWhole,
  offset: optionalWhole,
  ends: z.array(whole).optional().describe('an array of offsets'),
}

export const LETTER_OPERATIONS = {
  deadLetters: operation(
    {},
    {
      ...CHOICE,
      limit: wholeUpTo(10_000, 100),
      examineMax: optionalWhole,
      lengthMax: optionalWhole,
      countsSuperseded: flag,
    },
    async ({ walrus, signal, decode }, { topic: name, source, lengthMax, ...filter }) => {
      const topic = await existingTopic(walrus, name)
      const { letters, ...list } = await topic.deadLetters({ ...filter, topic: source, signal })
      const shown = letters.map(({ record }) => showRecord(record, topic.config.codec, lengthMax))
      await decodeShown(decode, topic, shown, lengthMax)
      return { ...list, letters: shown }
    },
  ),
  redrive: operation(
    { isAction: true },
    { ...CHOICE, limit: optionalWhole },
    async ({ walrus, signal }, { topic, source, ...filter }) =>
      (await existingTopic(walrus, topic)).redrive({ ...filter, topic: source, signal }),
  ),
  discard: operation(
    { isAction: true },
    { ...CHOICE, limit: optionalWhole },
    async ({ walrus, signal }, { topic, source, ...filter }) =>
      (await existingTopic(walrus, topic)).discard({ ...filter, topic: source, signal }),
  ),
}

/** Whether the topic holds dead letters, judging by its first and last records. Undefined if it has found no record. */
export async function holdsLetters(topic: Topic<unknown>, signal?: AbortSignal): Promise<boolean | undefined> {
  if (topic.config.owner != null) return false
  const filled = topic.offsets().find(({ first, next }) => first < next)
  if (filled === undefined) return undefined
  let holds: boolean | undefined
  for (const from of [filled.next - 1, 'start'] as const) {
    try {
      for await (const [record] of topic.read({ partition: filled.partition, from, signal })) {
        if (attempt(() => record?.headers?.['walrus-dead-letter']) !== undefined) return true
        holds = false
        break
      }
    } catch (error) {
      // Retention has just removed the record.
      if (systemErrorCode(error) !== 'OFFSET_OUT_OF_RANGE') throw error
    }
  }
  return holds
}

/** How many of a group's dead letters in one topic are neither redriven nor discarded. */
export interface PendingLetters {
  topic: string
  count: number
}

export function lettersOfGroup(
  lists: Iterable<[topic: string, groups: DeadLetterList['groups']]>,
  { topic, group }: { topic: string; group: string },
): PendingLetters[] {
  return Array.from(lists, ([name, groups]) => ({
    topic: name,
    count: groups.find((each) => each.topic === topic && each.group === group)?.count ?? 0,
  })).filter(({ count }) => count > 0)
}
