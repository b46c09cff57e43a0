// Operations on consumer groups.

import type { DeadLetterList, GroupDescription, Topic, Walrus } from '@walrus-log/actors'
import { IN_FLIGHT_LIMIT_MAX, pushAll, REDRIVE_GROUP, systemErrorCode, WalrusError } from '@walrus-log/core'
import { withPreviews } from '../records/previews.js'
import { showBytes } from '../records/shown.js'
import * as z from '../schema.js'
import { holdsLetters, lettersOfGroup, type PendingLetters } from './letters.js'
import {
  existingTopic,
  flag,
  offsetsByPartition,
  operation,
  optionalText,
  optionalWhole,
  text,
  time,
  whole,
  wholeUpTo,
} from './operation.js'

export interface ListedGroup extends GroupDescription {
  /** Omitted if no dead letters are pending, or if the caller may not read them. */
  pendingDeadLetters?: PendingLetters[]
}

const GROUP = { topic: text, group: text }

const RECORD = { ...GROUP, partition: whole, offset: whole }

const target = z
  .union([z.enum(['start', 'end']), whole, time, z.record(z.string(), whole), offsetsByPartition])
  .describe("'start', 'end', an offset, a time such as 2026-01-31 12:00, or offsets by partition such as 0=120,2=75")

export const GROUP_OPERATIONS = {
  groups: operation({ prefersWriter: true }, { topic: optionalText }, async ({ walrus, signal }, { topic }) => {
    const groups: GroupDescription[] = []
    if (topic !== undefined) pushAll(groups, await (await existingTopic(walrus, topic)).groups({ signal }))
    else await forEachTopic(walrus, async (each) => void pushAll(groups, await each.groups({ signal })))
    return withLetters(walrus, groups, signal)
  }),
  group: operation(
    { prefersWriter: true },
    { ...GROUP, withLetters: flag },
    async ({ walrus, signal }, input): Promise<ListedGroup> => {
      const description = await (await existingTopic(walrus, input.topic)).describeGroup(input.group, { signal })
      return input.withLetters ? (await withLetters(walrus, [description], signal))[0] : description
    },
  ),
  inFlight: operation(
    { prefersWriter: true },
    { ...GROUP, limit: wholeUpTo(IN_FLIGHT_LIMIT_MAX, 100) },
    async ({ walrus, signal, decode }, { topic, group, limit }) => {
      const opened = await existingTopic(walrus, topic)
      const records = await opened.inFlight(group, { limit, signal })
      const { members } = await opened.describeGroup(group, { signal })
      const shown = records.map(({ key, ...record }) => ({ ...record, key: key && showBytes(key) }))
      return {
        records: await withPreviews(opened, shown, decode, signal),
        /** The members whose running records are missing. */
        blocked: members.filter(({ blockedMs, partitions }) => blockedMs !== undefined && partitions.length > 0),
      }
    },
  ),
  retryNow: operation({ isAction: true }, RECORD, async ({ walrus, signal }, { topic, group, ...record }) => ({
    isDone: await (await existingTopic(walrus, topic)).retryNow(group, record, { signal }),
  })),
  /** Rejects if `failNow` would. */
  planFailNow: operation({ prefersWriter: true }, RECORD, async ({ walrus, signal }, { topic, group, ...record }) => {
    await (await existingTopic(walrus, topic)).planFailNow(group, record, { signal })
    return null
  }),
  failNow: operation({ isAction: true }, RECORD, async ({ walrus, signal }, { topic, group, ...record }) => ({
    isDone: await (await existingTopic(walrus, topic)).failNow(group, record, { signal }),
  })),
  planReset: operation(
    { prefersWriter: true },
    { ...GROUP, to: target, partition: optionalWhole },
    async ({ walrus, signal }, { topic, group, ...to }) =>
      (await existingTopic(walrus, topic)).resetGroup(group, { ...to, dryRun: true, signal }),
  ),
  resetGroup: operation(
    { isAction: true },
    { ...GROUP, to: target, partition: optionalWhole },
    async ({ walrus, signal }, { topic, group, ...to }) =>
      (await existingTopic(walrus, topic)).resetGroup(group, { ...to, signal }),
  ),
  planGroupDeletion: operation({ prefersWriter: true }, GROUP, async ({ walrus, signal }, { topic, group }) =>
    (await existingTopic(walrus, topic)).deleteGroup(deletable(group), { dryRun: true, signal }),
  ),
  deleteGroup: operation({ isAction: true }, GROUP, async ({ walrus, signal }, { topic, group }) =>
    (await existingTopic(walrus, topic)).deleteGroup(deletable(group), { signal }),
  ),
  pauseGroup: operation({ isAction: true }, GROUP, async ({ walrus, signal }, { topic, group }) =>
    (await existingTopic(walrus, topic)).pauseGroup(group, { signal }),
  ),
  resumeGroup: operation({ isAction: true }, GROUP, async ({ walrus, signal }, { topic, group }) =>
    (await existingTopic(walrus, topic)).resumeGroup(group, { signal }),
  ),
}

function deletable(group: string): string {
  if (group !== REDRIVE_GROUP) return group
  const message = `the group ${group} records which dead letters were redriven or discarded; to make them all pending again, reset it to the start`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'group' })
}

async function forEachTopic(
  walrus: Walrus,
  use: (topic: Topic<unknown>) => Promise<void>,
  mayFail = false,
): Promise<void> {
  for (const { name } of await walrus.topics()) {
    try {
      await use(await walrus.topic<unknown>(name, { create: false }))
    } catch (error) {
      // Skip a topic that was deleted after it was listed.
      if (!mayFail && systemErrorCode(error) !== 'UNKNOWN_TOPIC') throw error
    }
  }
}

async function withLetters(walrus: Walrus, groups: GroupDescription[], signal: AbortSignal): Promise<ListedGroup[]> {
  if (groups.length === 0) return groups
  const lists = new Map<string, DeadLetterList['groups']>()
  const count = async (topic: Topic<unknown>): Promise<void> => {
    if (await holdsLetters(topic, signal)) lists.set(topic.name, (await topic.deadLetters({ limit: 0, signal })).groups)
  }
  // An unrelated topic that is corrupt, or forbidden to this token, must not fail the listing.
  await forEachTopic(walrus, count, true)
  signal.throwIfAborted()
  return groups.map((group) => {
    const pendingDeadLetters = lettersOfGroup(lists, group)
    return pendingDeadLetters.length === 0 ? group : { ...group, pendingDeadLetters }
  })
}
