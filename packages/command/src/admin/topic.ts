// `walrus topic`: lists, creates, describes, alters and deletes topics.

import type { TopicStats } from '@walrus-log/actors'
import { type Codec, checkName, topicInfoOf, WalrusError } from '@walrus-log/core'
import { type Command, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_OK } from '../exit-code.js'
import { locationOf } from '../log/open-log.js'
import { perform } from '../log/perform.js'
import { placeFlags } from '../options/hints.js'
import { addSettingOptions, type SettingFlags, settingRows, settingsOf } from '../options/topic-settings.js'
import { count, counted, lagNotes, queueNotes } from '../output/numbers.js'
import type { Output } from '../output/output.js'
import { printable } from '../output/record-text.js'
import { renderTable } from '../output/table.js'
import { addDelete } from './delete.js'
import { addTopics } from './topics.js'

interface CreateOptions extends CommonOptions, SettingFlags {
  codec?: Codec
  ifNotExists?: boolean
}

const JSON_OPTION = ['--json', 'print one JSON object'] as const

export function addTopic(program: Command, context: CommandContext, action: CommandAction): Command {
  const topic = program.command('topic').description('list, create, describe, alter and delete topics')
  addTopics(topic, context, action).name('list')
  addSettingOptions(topic.command('create').description('create a topic').argument('<topic>'))
    .addOption(
      new Option('--codec <codec>', 'encoding of values (default: bytes)').choices([
        'bytes',
        'utf8',
        'json',
        'msgpack',
      ]),
    )
    .option('--if-not-exists', 'if the topic exists, leave it as it is and succeed')
    .option(...JSON_OPTION)
    .action((name: string, options: CreateOptions) => action(() => createTopic(name, options, context)))
  topic
    .command('describe')
    .description("show a topic's settings, partitions and groups")
    .argument('<topic>')
    .option(...JSON_OPTION)
    .action((name: string, options: CommonOptions) => action(() => describeTopic(name, options, context)))
  addSettingOptions(topic.command('alter').description("change a topic's settings, or add partitions"))
    .argument('<topic>')
    .option(...JSON_OPTION)
    .action((name: string, options: CommonOptions & SettingFlags) => action(() => alterTopic(name, options, context)))
  addDelete(topic, context, action)
  return topic
}

async function createTopic(name: string, options: CreateOptions, { stdout, stderr }: CommandContext): Promise<number> {
  checkName('topic', name)
  const input = {
    topic: name,
    settings: { ...settingsOf(options), codec: options.codec },
    ifNotExists: options.ifNotExists,
  }
  const { config: sent, created } = await perform('createTopic', input, options, { stderr, create: true })
  const config = topicInfoOf(sent)
  if (options.json)
    stdout.line(
      JSON.stringify({
        dir: locationOf(options),
        topic: name,
        created,
        replicas: config.replicas,
        config,
      }),
    )
  else if (created) stdout.line(`Created topic ${name} with ${counted(config.partitions, 'partition')}`)
  else stdout.line(`Topic ${name} already exists, and was not changed`)
  return EXIT_OK
}

async function describeTopic(
  name: string,
  options: CommonOptions,
  { stdout, stderr }: CommandContext,
): Promise<number> {
  const { config, stats } = await perform('topic', { topic: name }, options, { stderr })
  if (options.json)
    stdout.line(JSON.stringify({ dir: locationOf(options), ...stats, replicas: config.replicas, config }))
  else {
    stdout.line(renderTable(['setting', name], settingRows(config), stdout, 2))
    showContents(stats, stdout)
    for (const note of queueNotes(config.owner === 'queue' ? [name] : [], placeFlags(options))) stdout.line(note)
  }
  return EXIT_OK
}

function showContents({ partitions, groups, buffer }: TopicStats, stdout: Output): void {
  const sizes = partitions.map(({ partition, first, next, records, bytes }) =>
    [partition, first, next, records, bytes].map(count),
  )
  stdout.line(renderTable(['partition', 'first offset', 'next offset', 'records', 'bytes'], sizes, stdout))
  const lags = groups.map(({ group, lag }) => [printable(group), count(lag)])
  if (lags.length > 0) stdout.line(renderTable(['group', 'lag'], lags, stdout))
  for (const note of lagNotes(groups)) stdout.line(note)
  if (buffer === undefined) return
  const slowest =
    buffer.slowestGroup === null ? 'has no group' : `its slowest group is ${printable(buffer.slowestGroup)}`
  stdout.line(`The buffer is ${Math.floor(100 * buffer.fill)}% full, and ${slowest}`)
}

async function alterTopic(
  name: string,
  options: CommonOptions & SettingFlags,
  { stdout, stderr }: CommandContext,
): Promise<number> {
  if (Object.values(settingsOf(options)).every((value) => value === undefined)) {
    const message = "no setting was given; 'walrus topic alter --help' lists them"
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'options' })
  }
  const { before, config: sent } = await perform(
    'alterTopic',
    { topic: name, settings: settingsOf(options) },
    options,
    {
      stderr,
    },
  )
  const config = topicInfoOf(sent)
  if (options.json) {
    stdout.line(JSON.stringify({ dir: locationOf(options), topic: name, replicas: config.replicas, config }))
    return EXIT_OK
  }
  stdout.line(renderTable(['setting', name], settingRows(config), stdout, 2))
  if (config.partitions > before.partitions)
    stderr.line("keys now map to other partitions, so a key's new records may be read before its older ones")
  return EXIT_OK
}
