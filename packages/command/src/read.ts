// `walrus read`: prints the records of a topic, optionally as a consumer group.

import type { Codec, ConsumerOptions, LogRecord, Topic, WalrusEvent } from '@walrus-log/actors'
import { type Command, Option } from 'commander'
import type { CommandAction } from './action.js'
import type { CommandContext, CommonOptions } from './context.js'
import { EXIT_INTERRUPTED, EXIT_OK } from './exit-code.js'
import { CSV_HEADER, recordAsCsv, recordAsNdjson } from './export-text.js'
import { hasStore } from './mirrored-log.js'
import { existingTopic, withLog } from './open-log.js'
import { parseCheckpoint, parseCount, parseFrom, type ReadFrom } from './option-values.js'
import type { Output } from './output.js'
import { ReadProgress } from './read-progress.js'
import { gapAsJson, gapAsLine, recordAsJson, recordAsLine, valueAsText } from './record-text.js'

interface ReadOptions extends CommonOptions {
  from?: ReadFrom
  partition?: number
  limit?: number
  follow?: boolean
  values?: boolean
  format?: keyof typeof EXPORTS
  group?: string
  checkpoint: ConsumerOptions['checkpoint']
}

const EXPORTS = { ndjson: recordAsNdjson, csv: recordAsCsv }

export function addRead(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('read')
    .description('print the records of a topic')
    .argument('<topic>')
    .addOption(
      new Option(
        '--from <place>',
        'start (the default), end, an offset, or a date such as 2026-01-31T12:00:00Z',
      ).argParser(parseFrom),
    )
    .addOption(
      new Option('--partition <number>', 'read one partition (default: all)').argParser(parseCount).conflicts('group'),
    )
    .option('--limit <number>', 'stop after this many records', parseCount)
    .option('--follow', 'keep waiting for new records, until Ctrl-C')
    .option(
      '--group <name>',
      "read from this consumer group's cursor and advance it; --from applies only to a new group",
    )
    .addOption(
      new Option('--checkpoint <when>', "commit the group's cursor after each record, or after this many")
        .argParser(parseCheckpoint)
        .default('each'),
    )
    .addOption(new Option('--json', 'print one JSON object per line').conflicts('values'))
    .option('--values', 'print only the values, one per line')
    .addOption(
      new Option('--format <format>', 'print a lossless export, which walrus ingest reads back')
        .choices(Object.keys(EXPORTS))
        .conflicts(['json', 'values']),
    )
    .action((topic: string, options: ReadOptions, command: Command) => {
      if (options.follow && options.group !== undefined && options.cluster === undefined) {
        command.error(
          "error: --follow with --group needs --cluster, because moving a group's cursor locks a local log against other writers",
        )
      }
      return action(() => readTopic(topic, options, context))
    })
}

function readTopic(name: string, options: ReadOptions, context: CommandContext): Promise<number> {
  const signal = context.interruptible()
  return withLog(
    options,
    async (walrus) => {
      let progress: ReadProgress | undefined
      try {
        const topic = await existingTopic(walrus, name)
        if (options.format === 'csv') await context.stdout.write(`${CSV_HEADER}\n`)
        if (options.group !== undefined) await consumeRecords(topic, options.group, options, signal, context)
        else {
          // On a terminal the records themselves show the progress.
          const isShown = hasStore(options) && !options.follow && !context.stdout.isTerminal
          progress = isShown ? new ReadProgress(context.stderr, await topic.stats({ signal }), options) : undefined
          await printRecords(topic, options, signal, context, progress)
        }
      } catch (error) {
        if (!signal.aborted) throw error
      } finally {
        progress?.end()
      }
      return signal.aborted ? EXIT_INTERRUPTED : EXIT_OK
    },
    options.group === undefined
      ? { readOnly: true, signal, stderr: context.stderr }
      : { signal, stderr: context.stderr, onEvent: (event) => tellMoved(event, options.group!, context) },
  )
}

/** What a group did not come to read is no record, and has no place among them. */
function tellMoved(event: WalrusEvent, group: string, { stderr }: CommandContext): void {
  if (event.type !== 'cursor-moved' || event.group !== group) return
  const { partition, reason, from, to } = event
  const isBack = to < from
  stderr.line(
    isBack
      ? `${partition}/${from}  (${reason}: the log ends with ${to - 1}, and the group continues there)`
      : gapAsLine({ partition, gap: reason, from, to }),
  )
}

function printerOf({ json, values, format }: ReadOptions, codec: Codec, stdout: Output): (record: LogRecord) => string {
  if (format !== undefined) return (record) => EXPORTS[format](record, codec)
  if (json) return (record) => recordAsJson(record, codec)
  if (values) return (record) => valueAsText(record, codec)
  const columns = stdout.isTerminal ? (stdout.columns ?? 120) : Number.POSITIVE_INFINITY
  return (record) => recordAsLine(record, codec, columns)
}

async function printRecords(
  topic: Topic,
  options: ReadOptions,
  signal: AbortSignal,
  { stdout, stderr }: CommandContext,
  progress: ReadProgress | undefined,
): Promise<void> {
  const { from, partition, follow, limit = Number.POSITIVE_INFINITY } = options
  const print = printerOf(options, topic.config.codec, stdout)
  let left = limit
  if (left === 0) return
  for await (const batch of topic.read({ from, partition, follow, signal })) {
    if (batch.gap !== undefined) {
      // Values and exports hold nothing but records.
      if (options.values || options.format !== undefined) stderr.line(gapAsLine(batch))
      else await stdout.write(`${options.json ? gapAsJson(batch) : gapAsLine(batch)}\n`)
      continue
    }
    const lines: string[] = []
    let offsetNext = 0
    for (const record of batch) {
      if (left-- <= 0) break
      lines.push(print(record))
      offsetNext = record.offset + 1
    }
    progress?.add(batch.partition, offsetNext, lines.length)
    await stdout.write(`${stdout.escaped(lines.join('\n'))}\n`)
    if (left <= 0 || stdout.isClosed) return
  }
}

/** The same for a consumer group: what is printed is handled. */
async function consumeRecords(
  topic: Topic,
  group: string,
  options: ReadOptions,
  signal: AbortSignal,
  { stdout, stderr }: CommandContext,
): Promise<void> {
  const { from, follow = false, checkpoint, limit = Number.POSITIVE_INFINITY } = options
  const print = printerOf(options, topic.config.codec, stdout)
  let left = limit
  if (left === 0) return
  if (from !== undefined && (await topic.stats({ signal })).groups.some((known) => known.group === group)) {
    stderr.line(
      `--from is ignored where group ${group} already has an offset; use a new group, or leave out --group, to read from there`,
    )
  } else if (from instanceof Date) stderr.line(`group ${group} begins at ${from.toISOString()}`)
  const consumer = topic.consumer(group, { from, follow, checkpoint, signal })
  try {
    for await (const record of consumer) {
      await stdout.write(`${stdout.escaped(print(record))}\n`)
      // The reader has gone away, and may not have received this record.
      if (stdout.isClosed) break
      if (--left > 0) continue
      await consumer.commit()
      break
    }
  } finally {
    await consumer.close()
  }
}
