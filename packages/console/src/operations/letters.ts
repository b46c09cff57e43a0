// Operations on dead letters.

import type { DeadLetterList, DiscardReport, RedriveReport, Topic } from '@walrus-log/actors'
import { systemErrorCode } from '@walrus-log/core'
import { decodeShown } from '../records/decode.js'
import { attempt, showRecord } from '../records/shown.js'
import * as z from '../schema.js'
import {
  type Context,
  existingTopic,
  operation,
  optionalText,
  optionalWhole,
  text,
  whole,
  wholeUpTo,
} from './operation.js'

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

/** Each takes a request to its queue. */
const JOBS_CHECKED_MAX = 1000

/** A buffer that takes no letter for this long is stalled, and not merely busy. */
const WAIT_MS = 5000

const CHANGE = { ...CHOICE, limit: optionalWhole }
const REDRIVE = { ...CHANGE, waitMs: whole.default(WAIT_MS) }

async function listLetters(
  { walrus, signal, decode }: Context,
  {
    topic: name,
    source,
    lengthMax,
    ...filter
  }: z.output<z.ZodObject<typeof CHOICE>> & {
    limit: number
    examineMax?: number | undefined
    lengthMax?: number | undefined
  },
) {
  const topic = await existingTopic(walrus, name)
  const { letters, ...list } = await topic.deadLetters({ ...filter, topic: source, signal })
  const shown = letters.map(({ record }) => showRecord(record, topic.config.codec, lengthMax))
  await decodeShown(decode, topic, shown, lengthMax)
  return { ...list, letters: shown }
}

/** A plan is a dry run of its action, with a list of the chosen letters. Its `ends` limit the action to those. */
export const LETTER_OPERATIONS = {
  deadLetters: operation(
    {},
    {
      ...CHOICE,
      limit: wholeUpTo(10_000, 100),
      examineMax: optionalWhole,
      lengthMax: optionalWhole,
    },
    listLetters,
  ),
  /** `missing` has the groups that no longer exist, so that nobody gets their letters. For `taken`, see `countTaken`. */
  planRedrive: operation({ prefersWriter: true }, REDRIVE, async (context, { limit, waitMs, ...choice }) => {
    const list = await listLetters(context, { ...choice, limit: 1 })
    const report = await redrive(context, { ...choice, ends: choice.ends ?? list.ends, limit, waitMs }, true)
    const missing: DeadLetterList['groups'] = []
    for (const [origin, own] of Map.groupBy(list.groups, (each) => each.topic)) {
      const readers = await readersOf(context, origin)
      for (const each of own) if (readers?.includes(each.group) === false) missing.push(each)
    }
    return { list, report, missing, taken: await countTaken(context, { ...choice, limit }, list.groups) }
  }),
  redrive: operation({ isAction: true }, REDRIVE, redrive),
  planDiscard: operation({}, CHANGE, async (context, { limit, ...choice }) => {
    const list = await listLetters(context, { ...choice, limit: 1 })
    return { list, report: await discard(context, { ...choice, ends: choice.ends ?? list.ends, limit }, true) }
  }),
  discard: operation({ isAction: true }, CHANGE, discard),
}

async function redrive(
  { walrus, signal }: Context,
  { topic, source, ...filter }: z.output<z.ZodObject<typeof REDRIVE>>,
  dryRun = false,
): Promise<RedriveReport> {
  return (await existingTopic(walrus, topic)).redrive({ ...filter, topic: source, dryRun, signal })
}

async function discard(
  { walrus, signal }: Context,
  { topic, source, ...filter }: z.output<z.ZodObject<typeof CHANGE>>,
  dryRun = false,
): Promise<DiscardReport> {
  return (await existingTopic(walrus, topic)).discard({ ...filter, topic: source, dryRun, signal })
}

/** Of the first letters of jobs: how many would add no job, because a newer job, or one that has not failed, has their id. */
async function countTaken(
  { walrus, signal }: Context,
  { topic, source: _source, limit = JOBS_CHECKED_MAX, ...filter }: z.output<z.ZodObject<typeof CHANGE>>,
  groups: DeadLetterList['groups'],
): Promise<number> {
  const queues = (await walrus.topics()).filter(
    ({ name, owner }) => owner === 'queue' && groups.some((each) => each.topic === name),
  )
  let taken = 0
  for (const { name } of queues) {
    const queue = await walrus.queue(name, { mustExist: true, signal })
    const options = { ...filter, topic: name, limit: Math.min(limit, JOBS_CHECKED_MAX), signal }
    for (const { record, cause } of (await (await existingTopic(walrus, topic)).deadLetters(options)).letters) {
      const holder = await queue.admin.sent(record.keyText ?? '', { signal })
      if (holder !== null && (holder.state !== 'failed' || holder.job > cause.offset)) taken++
    }
  }
  return taken
}

/** The groups of a topic that letters return to. Undefined if the topic is gone, the caller may not list them, or letters are not meant for one of them. */
export async function readersOf({ walrus, signal }: Context, name: string): Promise<string[] | undefined> {
  try {
    const origin = await existingTopic(walrus, name)
    const { owner, cleanup } = origin.config
    return owner === 'queue' || cleanup === 'compact'
      ? undefined
      : (await origin.groups({ signal })).map(({ group }) => group)
  } catch (error) {
    if (!['FORBIDDEN', 'UNKNOWN_TOPIC'].includes(systemErrorCode(error))) throw error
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
