// `walrus read`: prints the records of a topic, optionally as a consumer group.

import type { Codec, ConsumerOptions, ConsumeTo, LogRecord, Topic, WalrusEvent } from '@walrus-log/actors'
import type { RecordFilter } from '@walrus-log/console'
import type { Matcher } from '@walrus-log/console/internal/records/filter.js'
import { systemErrorCode } from '@walrus-log/core'
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_INTERRUPTED, EXIT_OK } from '../exit-code.js'
import { hasStore } from '../log/mirrored-log.js'
import { existingTopic, withLog } from '../log/open-log.js'
import { type RunInApplication, reachLockHolder, timeAsText } from '../log/perform.js'
import { type FromOption, parseCheckpoint, parseCount, parseFrom, repeatable } from '../options/option-values.js'
import type { Output } from '../output/output.js'
import { gapAsJson, gapAsLine, recordAsJson, recordAsLine, valueAsText } from '../output/record-text.js'
import { exportJobs } from './export-jobs.js'
import { CSV_HEADER, recordAsCsv, recordAsNdjson } from './export-text.js'
import { ReadProgress } from './read-progress.js'

interface ReadOptions extends CommonOptions, RecordFilter {
  from?: FromOption
  to?: ConsumeTo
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
        '--from <position>',
        'start (the default), end, an offset, or a date such as 2026-01-31T12:00:00Z',
      ).argParser(parseFrom),
    )
    .addOption(
      new Option('--partition <number>', 'read one partition (default: all)').argParser(parseCount).conflicts('group'),
    )
    .addOption(
      new Option('--to <position>', 'only the records before this offset in each partition, or before this date')
        .argParser(parseTo)
        .conflicts('follow'),
    )
    .addOption(new Option('--key <key>', 'only the records with this key').conflicts('group'))
    .addOption(
      new Option('--grep <text>', 'only the records whose key, value or headers contain this text').conflicts('group'),
    )
    .addOption(
      new Option(
        '--where <field=value>',
        'only the records whose value has this field, as in customer.id=17; may be repeated',
      )
        .argParser(repeatable)
        .conflicts('group'),
    )
    .option('--redriven', 'also print the copies that a redrive has appended; the default with --format and --group')
    .option('--no-redriven', 'leave those copies out')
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

function parseTo(text: string): ConsumeTo {
  const to = parseFrom(text)
  if (typeof to === 'string')
    throw new InvalidArgumentError('Expected an offset, or a date such as 2026-01-31T12:00:00Z.')
  return to
}

async function readTopic(name: string, options: ReadOptions, context: CommandContext): Promise<number> {
  const signal = context.interruptible()
  try {
    return await readLog(name, options, signal, context)
  } catch (error) {
    if (options.group === undefined || systemErrorCode(error) !== 'LOCKED') throw error
    return readLog(name, options, signal, context, await reachLockHolder(error, options, signal))
  }
}

/** If given, `beside` runs operations in the application that holds the lock. */
function readLog(
  name: string,
  options: ReadOptions,
  signal: AbortSignal,
  context: CommandContext,
  beside?: RunInApplication,
): Promise<number> {
  return withLog(
    options,
    async (walrus) => {
      let progress: ReadProgress | undefined
      try {
        const topic = await existingTopic(walrus, name)
        if (options.format !== undefined && topic.config.owner === 'queue')
          return await exportJobs(await walrus.queue(name, { signal }), options, signal, context)
        if (options.format === 'csv') await context.stdout.write(`${CSV_HEADER}\n`)
        if (options.group !== undefined) await consumeRecords(topic, options.group, options, signal, context, beside)
        else {
          // If the records are printed to a terminal, they show the progress themselves, so no bar is needed.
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
    options.group === undefined || beside !== undefined
      ? { readOnly: true, signal, stderr: context.stderr }
      : { signal, stderr: context.stderr, onEvent: (event) => reportMovedCursor(event, options.group!, context) },
  )
}

/** Reports skipped offsets on standard error, to keep them out of the records on standard output. */
function reportMovedCursor(event: WalrusEvent, group: string, { stderr }: CommandContext): void {
  if (event.type !== 'cursor-moved' || event.group !== group) return
  const { partition, reason, from, to } = event
  const isBack = to < from
  stderr.line(
    isBack
      ? `${partition}/${from}  (${reason}: the log ends at offset ${to - 1}, and the group continues after it)`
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

/** Builds the record filter. Resolves to undefined if all records are wanted. */
async function matcherFor({ key, grep, where, from, to }: ReadOptions, codec: Codec): Promise<Matcher | undefined> {
  const period =
    to instanceof Date ? { fromMs: from instanceof Date ? from.getTime() : undefined, toMs: to.getTime() } : undefined
  if ([key, grep, where, period].every((given) => given === undefined)) return undefined
  const { matcherOf } = await import('@walrus-log/console/internal/records/filter.js')
  return matcherOf({ key, grep, where, ...period }, codec)
}

async function printRecords(
  topic: Topic,
  options: ReadOptions,
  signal: AbortSignal,
  { stdout, stderr }: CommandContext,
  progress: ReadProgress | undefined,
): Promise<void> {
  const { from, to, partition, follow, limit = Number.POSITIVE_INFINITY } = options
  const print = printerOf(options, topic.config.codec, stdout)
  let left = limit
  if (left === 0) return
  const matcher = await matcherFor(options, topic.config.codec)
  for await (const batch of topic.read({
    from,
    to: typeof to === 'number' ? to : undefined,
    partition,
    follow,
    redriven: options.redriven ?? options.format !== undefined,
    signal,
  })) {
    if (batch.gap !== undefined) {
      // With --values or --format, standard output must contain only records.
      if (options.values || options.format !== undefined) stderr.line(gapAsLine(batch))
      else await stdout.write(`${options.json ? gapAsJson(batch) : gapAsLine(batch)}\n`)
      continue
    }
    const lines: string[] = []
    for (const record of (matcher?.mayMatch(batch) ?? true) ? batch : []) {
      if (matcher?.matches(record) === false) continue
      if (left-- <= 0) break
      lines.push(print(record))
    }
    progress?.add(batch.partition, batch.baseOffset + batch.count, matcher === undefined ? lines.length : batch.count)
    if (lines.length > 0) await stdout.write(`${stdout.escaped(lines.join('\n'))}\n`)
    if (left <= 0 || stdout.isClosed) return
  }
}

/** Like `printRecords`, but for a consumer group. A record counts as handled once it is printed. */
async function consumeRecords(
  topic: Topic,
  group: string,
  options: ReadOptions,
  signal: AbortSignal,
  { stdout, stderr }: CommandContext,
  beside: RunInApplication | undefined,
): Promise<void> {
  const { from, to, follow = false, checkpoint, limit = Number.POSITIVE_INFINITY } = options
  const print = printerOf(options, topic.config.codec, stdout)
  let left = limit
  if (left === 0) return
  if (from !== undefined && (await topic.stats({ signal })).groups.some((known) => known.group === group)) {
    stderr.line(
      `--from is ignored for partitions in which group ${group} already has an offset; use a new group, or leave out --group, to read from there`,
    )
  } else if (from instanceof Date) stderr.line(`group ${group} begins at ${from.toISOString()}`)
  const consumer =
    beside === undefined
      ? topic.consumer(group, { from, to, follow, checkpoint, signal })
      : await consumerInApplication(beside, topic, group, { from, to, checkpoint, signal }, () => left)
  try {
    for await (const record of consumer) {
      const isWanted = options.redriven !== false || !record.isRedriven
      if (isWanted) await stdout.write(`${stdout.escaped(print(record))}\n`)
      // The pipe is closed, so the reader may not have received this record.
      if (stdout.isClosed) break
      if (!isWanted || --left > 0) continue
      await consumer.commit()
      break
    }
  } finally {
    await consumer.close()
  }
}

const OFFSETS_AT_ONCE = 1000

/** Joins the group inside the application. `left` returns how many more records the command wants. */
async function consumerInApplication(
  beside: RunInApplication,
  topic: Topic,
  group: string,
  { from, to, checkpoint, signal }: ConsumerOptions,
  left: () => number,
): Promise<AsyncIterable<LogRecord> & { commit(): Promise<void>; close(): Promise<void> }> {
  const holding = new AbortController()
  const every = typeof checkpoint === 'object' ? checkpoint.every : undefined
  const input = { topic: topic.name, group, from: timeAsText(from), to: timeAsText(to), every }
  const id = await new Promise<string>((resolve, reject) => {
    beside('holdConsumer', input, { signal: holding.signal, progress: (id) => resolve(id as string) }).catch(reject)
  })
  let commits = false
  return {
    async *[Symbol.asyncIterator]() {
      for (;;) {
        // Check for an interrupt only between reads, so that exactly the printed records are committed.
        commits = signal!.aborted
        const places = commits ? [] : await beside('nextOffsets', { id, max: Math.min(left(), OFFSETS_AT_ONCE) })
        if (places.length === 0) return
        for (const partition of new Set(places.map((place) => place.partition))) {
          const offsets = places.filter((place) => place.partition === partition).map(({ offset }) => offset)
          const wanted = new Set(offsets)
          for await (const batch of topic.read({
            partition,
            from: offsets[0],
            to: offsets.at(-1)! + 1,
            redriven: true,
          }))
            for (const record of batch) if (wanted.has(record.offset)) yield record
        }
      }
    },
    async commit() {
      commits = true
    },
    close: async () => void (await beside('closeConsumer', { id, commits }).finally(() => holding.abort())),
  }
}
