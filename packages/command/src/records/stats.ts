// `walrus stats`: prints offsets, sizes and consumer lag, once or repeatedly.

import type { TopicInfo, TopicStats, Walrus } from '@walrus-log/actors'
import { type Command, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_INTERRUPTED, EXIT_OK } from '../exit-code.js'
import { isUrl } from '../log/log-directory.js'
import { hasStore } from '../log/mirrored-log.js'
import { existingTopic, locationOf, withLog } from '../log/open-log.js'
import { listedTopicStats } from '../log/topic-stats.js'
import { placeFlags } from '../options/hints.js'
import { parseCount, parseSeconds } from '../options/option-values.js'
import { count, lagNotes, queueNotes } from '../output/numbers.js'
import { printable } from '../output/record-text.js'
import { renderTable } from '../output/table.js'
import type { Sample } from './watch.js'
import { lagText, rowsOf, sampleLines, sampleTables } from './watch-text.js'

interface StatsOptions extends CommonOptions {
  watch?: boolean
  every: number
  limit?: number
}

const DELIVERY_COLUMNS = [
  ['waiting', 'waiting'],
  ['retrying', 'retrying'],
  ['failed', 'failed tries'],
  ['deadLetters', 'dead letters'],
] as const

export function addStats(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('stats')
    .description('show the offsets, sizes and segments of partitions, and the lag of consumer groups')
    .argument('[topic]', 'one topic (default: all)')
    .option('--json', 'print one JSON object; with --watch, one per line')
    .option('--watch', 'refresh until Ctrl-C, showing rates, lag and writer threads')
    .addOption(
      new Option('--every <seconds>', 'with --watch: interval between refreshes').argParser(parseSeconds).default(1),
    )
    .addOption(new Option('--limit <number>', 'with --watch: stop after this many refreshes').argParser(parseCount))
    .action((topic: string | undefined, options: StatsOptions) =>
      action(() => (options.watch ? watchStats(topic, options, context) : showStats(topic, options, context))),
    )
}

/** On a terminal, each sample overwrites the previous one. */
async function watchStats(
  topic: string | undefined,
  options: StatsOptions,
  { stdout, interruptible }: CommandContext,
): Promise<number> {
  const { json, every, limit = Number.POSITIVE_INFINITY } = options
  const signal = interruptible()
  const isRemote = options.cluster !== undefined || isUrl(options.dir)
  let rows = 0
  const show = (sample: Sample): string => {
    if (json) return printable(JSON.stringify(sample))
    if (!stdout.isTerminal) return sampleLines(sample, isRemote).join('\n')
    const tables = sampleTables(sample, stdout, isRemote)
    rows = rowsOf(tables, stdout.columns)
    return tables
  }
  const { watchLog } = await import('./watch.js')
  return withLog(
    options,
    async (walrus) => {
      if (topic !== undefined) await existingTopic(walrus, topic)
      let samples = 0
      for await (const sample of watchLog(walrus, { topic, intervalMs: every * 1000, signal })) {
        const erase = rows > 0 ? `\x1b[${rows}A\x1b[J` : ''
        await stdout.write(`${show(sample)}\n`, erase)
        if (++samples >= limit || stdout.isClosed) return EXIT_OK
      }
      return EXIT_INTERRUPTED
    },
    { readOnly: true, signal },
  )
}

type MarkedStats = TopicStats & { isQueue?: true }

const marked = (stats: TopicStats, { owner }: TopicInfo): MarkedStats =>
  owner === 'queue' ? { ...stats, isQueue: true } : stats

async function topicStats(walrus: Walrus, name: string | undefined): Promise<MarkedStats[]> {
  if (name !== undefined) {
    const topic = await existingTopic(walrus, name)
    return [marked(await topic.stats(), topic.config)]
  }
  const stats = []
  for (const config of await walrus.topics()) {
    const listed = await listedTopicStats(walrus, config.name)
    if (listed !== undefined) stats.push(marked(listed, config))
  }
  return stats
}

async function showStats(
  name: string | undefined,
  options: StatsOptions,
  { stdout, stderr }: CommandContext,
): Promise<number> {
  const isMirror = hasStore(options) && !isUrl(options.dir)
  const { topics, store } = await withLog(
    options,
    async (walrus) => ({
      topics: await topicStats(walrus, name),
      store: isMirror ? ((await walrus.publishedStats())?.store ?? null) : undefined,
    }),
    { readOnly: true, stderr },
  )
  if (options.json) {
    stdout.line(JSON.stringify({ dir: locationOf(options), topics, store }))
    return EXIT_OK
  }
  // For a URL, local sizes would describe this command's scratch directory rather than the writer's disk.
  const hasLocal = !isUrl(options.dir) && topics.some(({ localBytes }) => localBytes !== undefined)
  const sizes = ['bytes', 'stored', ...(hasLocal ? ['local'] : [])]
  const head = ['topic', 'partition', 'first offset', 'next offset', 'records', ...sizes, 'segments']
  const rows = topics.flatMap(({ topic, partitions }) => {
    return partitions.map(
      ({ partition, first, next, records, bytes, storedBytes, localBytes = storedBytes, segments }) => {
        const numbers = [
          partition,
          first,
          next,
          records,
          bytes,
          storedBytes,
          ...(hasLocal ? [localBytes] : []),
          segments,
        ]
        return [topic, ...numbers.map(count)]
      },
    )
  })
  stdout.line(rows.length > 0 ? renderTable(head, rows, stdout, 2) : `There are no topics in ${locationOf(options)}`)
  for (const note of queueNotes(
    topics.filter(({ isQueue }) => isQueue).map(({ topic }) => topic),
    placeFlags(options),
  ))
    stdout.line(note)
  if (store !== undefined)
    stdout.line(store === null ? 'store: the lag is unknown, because no process is writing' : lagText(store))
  const hasDeliveries = topics.some(({ groups }) => groups.some(({ deliveries }) => deliveries !== undefined))
  const deliveryColumns = hasDeliveries ? DELIVERY_COLUMNS : []
  const groups = topics.flatMap((topic) => {
    return topic.groups.flatMap(({ group, partitions }) => {
      return partitions.map(({ partition, cursor, lag, deliveries }) => {
        const numbers = [partition, cursor, lag, ...deliveryColumns.map(([name]) => deliveries?.[name] ?? 0)]
        return [topic.topic, printable(group), ...numbers.map(count)]
      })
    })
  })
  if (groups.length === 0) return EXIT_OK
  stdout.line(
    renderTable(
      ['topic', 'group', 'partition', 'cursor', 'lag', ...deliveryColumns.map(([, title]) => title)],
      groups,
      stdout,
      3,
    ),
  )
  for (const note of lagNotes(topics.flatMap((topic) => topic.groups))) stdout.line(note)
  return EXIT_OK
}
