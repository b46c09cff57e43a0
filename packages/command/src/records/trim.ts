// `walrus trim`: deletes the oldest records of a topic, in a log, a cluster or a stopped node's folder.

import type { TrimmedPartition } from '@walrus-log/actors'
import {
  type FileSystem,
  isNodeFolder,
  lockDirectory,
  NodeFileSystem,
  systemErrorCode,
  TopicStore,
} from '@walrus-log/core'
import { type Command, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_OK } from '../exit-code.js'
import { existingLogDirectory, isUrl } from '../log/log-directory.js'
import { hasStore, requireRestoredLog, withFiles } from '../log/mirrored-log.js'
import { locationOf } from '../log/open-log.js'
import { perform, timeAsText } from '../log/perform.js'
import { parseBefore, parseCount, type TrimBefore } from '../options/option-values.js'
import { count } from '../output/numbers.js'
import type { Output } from '../output/output.js'
import { renderTable } from '../output/table.js'

interface TrimOptions extends CommonOptions {
  before: TrimBefore
  partition?: number
}

export function addTrim(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('trim')
    .description('delete the oldest records of a topic')
    .argument('<topic>')
    .addOption(
      new Option('--before <position>', 'an offset, a date such as 2026-01-31T12:00:00Z, or end')
        .argParser(parseBefore)
        .makeOptionMandatory(),
    )
    .option('--partition <number>', 'trim one partition (default: all)', parseCount)
    .option('--json', 'print one JSON object')
    .action((topic: string, options: TrimOptions) => action(() => trimTopic(topic, options, context)))
}

async function trimTopic(name: string, options: TrimOptions, { stdout, stderr }: CommandContext): Promise<number> {
  const folder = options.cluster === undefined && !isUrl(options.dir) ? existingLogDirectory(options) : undefined
  const isNode = folder !== undefined && isNodeFolder(new NodeFileSystem(), folder)
  const before = options.before instanceof Date ? options.before.toISOString() : undefined
  if (before !== undefined && !options.json) stdout.line(`Trimming topic ${name} before ${before}`)
  const partitions = isNode
    ? await trimNode(folder, name, options)
    : await trimLog(name, options, stderr).catch((error) => trimInOutage(error, folder, name, options, stderr))
  if (isNode)
    stderr.line('only the replicas of this node were trimmed; start it, and then repeat the trim with --cluster')
  if (options.json) {
    stdout.line(JSON.stringify({ dir: locationOf(options), topic: name, before, partitions }))
  } else {
    const rows = partitions.map(({ partition, first, next }) => [count(partition), count(first), count(next)])
    stdout.line(renderTable(['partition', 'first offset', 'next offset'], rows, stdout))
  }
  return EXIT_OK
}

function trimLog(topic: string, options: TrimOptions, stderr: Output): Promise<TrimmedPartition[]> {
  return perform('trim', { topic, before: timeAsText(options.before), partition: options.partition }, options, {
    stderr,
  })
}

/** Trims the files directly if a mirrored directory cannot be opened because of a store outage or a full disk. Rethrows other errors. */
async function trimInOutage(
  error: unknown,
  directory: string | undefined,
  topic: string,
  options: TrimOptions,
  stderr: Output,
): Promise<TrimmedPartition[]> {
  const cannotOpen = ['STORE_UNAVAILABLE', 'DISK_FULL'].includes(systemErrorCode(error))
  if (!cannotOpen || directory === undefined || !hasStore(options)) throw error
  await requireRestoredLog(directory)
  const partitions = await withFiles(directory, (fs) => trimNode(directory, topic, options, fs))
  stderr.line(
    `warning: only the directory was trimmed, and the bucket follows when the log is next opened: ${(error as Error).message}`,
  )
  return partitions
}

/** Trims a node's folder without opening it as a log, because opening may append to it. */
async function trimNode(
  directory: string,
  topic: string,
  options: TrimOptions,
  fs: FileSystem = new NodeFileSystem(),
): Promise<TrimmedPartition[]> {
  const { trimStoppedNode } = await import('@walrus-log/cluster/internal/node/trim-stopped.js')
  const config = new TopicStore(fs, directory).list().find(({ name }) => name === topic)
  const { requireTrimPartition } = await import('@walrus-log/console/internal/operations/topics.js')
  if (config !== undefined) requireTrimPartition(config, options)
  const { before, partition } = options
  return trimStoppedNode(
    { fs, lock: lockDirectory },
    { directory, topic, before, partition, isHost: hasStore(options) },
  )
}
