// Operations on topics. Those that change one are for the commands only.

import type { AlterOptions, TopicConfig, TopicOptions, Walrus } from '@walrus-log/actors'
import { checkName, isWalrusError, nameConflict, WalrusError } from '@walrus-log/core'
import type { IngestOptions } from '@walrus-log/ingest'
import * as z from '../schema.js'
import { existingTopic, flag, operation, optionalWhole, text, time, whole } from './operation.js'

const CHANGE = { isAction: true, isForCommands: true } as const
/** The library checks them. */
const settings = <Options>() =>
  z.custom<Options>((value) => typeof value === 'object' && value !== null).describe('settings')

export const TOPIC_OPERATIONS = {
  topic: operation({}, { topic: text }, async ({ walrus, signal }, { topic: name }) => {
    const topic = await existingTopic(walrus, name)
    return { stats: await topic.stats({ signal }), config: topic.config }
  }),
  createTopic: operation(
    CHANGE,
    { topic: text, settings: settings<SettingChanges & Pick<TopicOptions, 'codec'>>(), ifNotExists: flag },
    async ({ walrus }, input) => {
      const { topic: name } = input
      checkName('topic', name)
      const known = (await walrus.topics()).find((config) => config.name === name)
      if (known === undefined)
        return { config: (await walrus.topic(name, changedSettings(input.settings))).config, created: true }
      if (input.ifNotExists) return { config: known, created: false }
      const message = `topic ${name} exists already; change it with 'walrus topic alter', or pass --if-not-exists`
      throw new WalrusError('TOPIC_MISMATCH', message, { field: 'topic' })
    },
  ),
  /** A retention's limits change one by one, and null removes one. */
  alterTopic: operation(CHANGE, { topic: text, settings: settings<SettingChanges>() }, async ({ walrus }, input) => {
    const topic = await existingTopic(walrus, input.topic)
    const before = topic.config
    return { before, config: await topic.alter(changedSettings(input.settings, before)) }
  }),
  deleteTopic: operation(CHANGE, { topic: text }, async ({ walrus }, { topic: name }) => {
    const names = (await walrus.topics().catch(() => [])).map((topic) => topic.name)
    // A cluster's nodes may have no files of a topic with such a name, and then it cannot be opened.
    const records =
      names.includes(name) && nameConflict(name, names) !== undefined ? null : await recordsOf(walrus, name)
    await walrus.deleteTopic(name)
    return { records }
  }),
  /** The files are read by the process that runs it. Its progress is one of ingest's hooks, with the argument. */
  ingest: operation(
    CHANGE,
    { options: settings<IngestOptions>() },
    async ({ walrus, signal, progress }, { options }) => {
      const { ingest } = await import('@walrus-log/ingest')
      return ingest(
        { ...options, walrus },
        {
          signal,
          onPlan: (plan) => progress({ plan }, true),
          onProgress: (state) => progress({ state }),
          onReject: (reject) => progress({ reject }, true),
        },
        () => Promise.reject(new WalrusError('INVALID_ARGUMENT', 'the log is open already; leave out option cluster')),
      )
    },
  ),
  trim: operation(
    CHANGE,
    {
      topic: text,
      before: z.union([z.enum(['end']), whole, time]).describe("'end', an offset or a time"),
      partition: optionalWhole,
    },
    async ({ walrus }, { topic: name, ...options }) => {
      const topic = await existingTopic(walrus, name)
      requireTrimPartition(topic.config, options)
      return topic.trim(options)
    },
  ),
}

type Limits = Record<string, number | null | undefined>

export type SettingChanges = Omit<AlterOptions, 'retention' | 'localRetention'> & {
  retention?: Limits | undefined
  localRetention?: Limits | undefined
}

function changedSettings({ retention, localRetention, ...others }: SettingChanges, known?: TopicConfig): AlterOptions {
  const merged = (before: object | undefined, changes: Limits | undefined): Record<string, number> | undefined =>
    changes &&
    (Object.fromEntries(Object.entries({ ...before, ...changes }).filter(([, limit]) => limit != null)) as Record<
      string,
      number
    >)
  return {
    ...others,
    retention: merged(known?.retention, retention),
    localRetention: merged(known?.localRetention, localRetention),
  }
}

/** Null where damage keeps the topic from being opened, which is a reason to delete it. */
async function recordsOf(walrus: Walrus, name: string): Promise<number | null> {
  try {
    return (await (await existingTopic(walrus, name)).stats()).records
  } catch (error) {
    if (!isWalrusError(error) || error.code !== 'SEGMENT_CORRUPT') throw error
    return null
  }
}

export function requireTrimPartition(
  { name, partitions }: TopicConfig,
  { before, partition }: { before: unknown; partition?: number | undefined },
): void {
  if (typeof before !== 'number' || partition !== undefined || partitions === 1) return
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `topic ${name} has ${partitions} partitions with offsets of their own; say which one is to be trimmed before ${before}: --partition 0 to ${partitions - 1}`,
    { field: 'partition' },
  )
}
