// Operations on topics. Only the commands may call those that change a topic. A command may be of another release than the application, so
// those return a config with the keys that files and all other messages use.

import type { AlterOptions, TopicInfo, TopicOptions, Walrus } from '@walrus-log/actors'
import { checkName, isWalrusError, nameConflict, storedConfigOf, WalrusError } from '@walrus-log/core'
import type { IngestOptions } from '@walrus-log/ingest'
import * as z from '../schema.js'
import { existingTopic, flag, operation, optionalWhole, text, time, whole } from './operation.js'

const CHANGE = { isAction: true, isForCommands: true } as const
/** Accepts any object, because the library validates the settings. */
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
        return {
          config: storedConfigOf((await walrus.topic(name, changedSettings(input.settings))).config),
          created: true,
        }
      if (input.ifNotExists) return { config: storedConfigOf(known), created: false }
      const message = `topic ${name} exists already; change it with 'walrus topic alter ${name}' and the new settings, or pass --if-not-exists`
      throw new WalrusError('TOPIC_MISMATCH', message, { field: 'topic' })
    },
  ),
  /** Each retention limit is changed separately, and null removes a limit. */
  alterTopic: operation(CHANGE, { topic: text, settings: settings<SettingChanges>() }, async ({ walrus }, input) => {
    const topic = await existingTopic(walrus, input.topic)
    const before = topic.config
    return { before, config: storedConfigOf(await topic.alter(changedSettings(input.settings, before))) }
  }),
  deleteTopic: operation(CHANGE, { topic: text }, async ({ walrus }, { topic: name }) => {
    const names = (await walrus.topics().catch(() => [])).map((topic) => topic.name)
    // Skip the count if the topic's name conflicts with another, because such a topic may have no files on the nodes and fail to open.
    const records =
      names.includes(name) && nameConflict(name, names) !== undefined ? null : await recordsOf(walrus, name)
    await walrus.deleteTopic(name)
    return { records }
  }),
  /** The process that runs the operation reads the files. Each progress value is the argument of one of ingest's hooks. */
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
  /** The command of 0.9.0 sends this instead of `replicas`. */
  copies?: number | undefined
}

function changedSettings(
  { retention, localRetention, copies, ...others }: SettingChanges,
  known?: TopicInfo,
): AlterOptions {
  const merged = (before: object | undefined, changes: Limits | undefined): Record<string, number> | undefined =>
    changes &&
    (Object.fromEntries(Object.entries({ ...before, ...changes }).filter(([, limit]) => limit != null)) as Record<
      string,
      number
    >)
  return {
    replicas: copies,
    ...others,
    retention: merged(known?.retention, retention),
    localRetention: merged(known?.localRetention, localRetention),
  }
}

/** Null if the topic is too corrupt to open, which must not prevent its deletion. */
async function recordsOf(walrus: Walrus, name: string): Promise<number | null> {
  try {
    return (await (await existingTopic(walrus, name)).stats()).records
  } catch (error) {
    if (!isWalrusError(error) || error.code !== 'SEGMENT_CORRUPT') throw error
    return null
  }
}

export function requireTrimPartition(
  { name, partitions }: Pick<TopicInfo, 'name' | 'partitions'>,
  { before, partition }: { before: unknown; partition?: number | undefined },
): void {
  if (typeof before !== 'number' || partition !== undefined || partitions === 1) return
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `topic ${name} has ${partitions} partitions, each with its own offsets; choose the one to trim before ${before} with --partition 0 to ${partitions - 1}`,
    { field: 'partition' },
  )
}
