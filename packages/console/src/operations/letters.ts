// Operations on dead letters.

import type { DeadLetterList, Topic, Walrus } from '@walrus-log/actors'
import { systemErrorCode, WalrusError } from '@walrus-log/core'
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
  /** Rejects if a redrive of these groups' letters would be refused, or would have to wait. Resolves to the groups that no longer exist. */
  planRedrive: operation(
    { prefersWriter: true },
    { topic: text, groups: z.array(z.strictObject({ topic: text, group: text, count: whole })) },
    async ({ walrus, signal }, { topic, groups }) => {
      const { bufferBytes } = (await existingTopic(walrus, topic)).config
      const missing: DeadLetterList['groups'] = []
      for (const [origin, own] of Map.groupBy(groups, (each) => each.topic)) {
        // The letters of a buffer may exceed their origin's limit.
        const readers = await readersOf(walrus, origin, Boolean(bufferBytes), signal)
        for (const each of own) if (readers?.includes(each.group) === false) missing.push(each)
      }
      return { missing }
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

/** The groups of a topic that letters return to. Undefined if the caller may not list them, or if letters are not meant for one of them. */
async function readersOf(
  walrus: Walrus,
  name: string,
  mayBeFull: boolean,
  signal: AbortSignal,
): Promise<string[] | undefined> {
  try {
    const origin = await existingTopic(walrus, name)
    const { bufferBytes, owner, cleanup } = origin.config
    const buffer = bufferBytes && !mayBeFull ? (await origin.stats()).buffer : undefined
    if (buffer !== undefined && buffer.fill >= 1) {
      const until = buffer.slowestGroup === null ? 'a group reads it' : `${buffer.slowestGroup} has caught up`
      throw new WalrusError('TOPIC_FULL', `the buffer ${name} is full; redrive its letters once ${until}`, {
        topic: name,
      })
    }
    return owner === 'queue' || cleanup === 'compact'
      ? undefined
      : (await origin.groups({ signal })).map(({ group }) => group)
  } catch (error) {
    if (systemErrorCode(error) !== 'FORBIDDEN') throw error
    return undefined
  }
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
