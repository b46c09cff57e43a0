// `walrus ingest`: its flags and output. The work is done by `@walrus-log/ingest`.

import { realpathSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import type { Durability } from '@walrus-log/actors'
import { PARTITIONS_MAX, systemErrorCode, WalrusError } from '@walrus-log/core'
import type { IngestHooks, IngestOptions, IngestPlan, IngestProgress, IngestSummary, Reject } from '@walrus-log/ingest'
import { FORMATS, type Format } from '@walrus-log/ingest/internal/format.js'
import { PRODUCERS_MAX, SKIP_LINES_MAX } from '@walrus-log/ingest/internal/limits.js'
import { type Command, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_FAILED, EXIT_INTERRUPTED, EXIT_OK } from '../exit-code.js'
import { actAsLogUser } from '../log/log-user.js'
import { hasStore, storeOfDirectory } from '../log/mirrored-log.js'
import { eventReporter, requireListener, timeoutMsOf } from '../log/open-log.js'
import { reachLockHolder } from '../log/perform.js'
import type { CredentialFlags } from '../options/credential-options.js'
import { countFrom, parseDelimiter, parseDurability, parseNames } from '../options/option-values.js'
import { ingestShown, ProgressReporter } from '../output/progress-reporter.js'
import { outcomeLines, planLines, summaryTables } from './ingest-text.js'

interface IngestCommandOptions extends CommonOptions, CredentialFlags {
  topic?: string
  format?: Format
  encoding?: string
  delimiter?: string
  quote?: 'double' | 'none'
  columns?: string[]
  skipLines?: number
  allRows?: boolean
  records?: string
  partitions?: number
  producers?: number
  durability?: Durability
  compression?: 'none' | 'lz4' | 'zstd'
  cleanup?: 'delete' | 'compact'
  key?: string
  strict?: boolean
  resume?: boolean
  verify: boolean
}

const EXAMPLES = `
Examples:
  walrus ingest                                the sample flights that a clone of the repository installs
  walrus ingest trips.ndjson --key origin      one JSON value per line; trips of one origin stay in order
  walrus ingest --resume trips.ndjson          continue a run that was killed
  walrus ingest --resume app.log*              ingest each line once, across runs and log rotation
  walrus read orders --format ndjson | walrus ingest - --topic orders --dir ./copy
  xzcat access.log.xz | walrus ingest - --format lines --topic access
`

export function addIngest(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('ingest')
    .description('read records from files or standard input into a topic, and verify them')
    .argument('[file...]', 'files to read, or - for standard input (default: the sample flights)')
    .option('--topic <name>', "topic to append to (default: the first file's name)")
    .addOption(
      new Option('--format <format>', 'format of the files (default: detected from name and content)').choices(FORMATS),
    )
    .option('--encoding <name>', 'text encoding, such as windows-1252 or utf-16le (default: utf-8)')
    .option('--delimiter <character>', 'field separator of CSV (default: detected from the header)', parseDelimiter)
    .addOption(
      new Option(
        '--quote <how>',
        'double: quotes enclose CSV fields; none: they are ordinary characters (default: detected)',
      ).choices(['double', 'none']),
    )
    .option('--columns <names>', 'column names for CSV without a header, as in id,name,age', parseNames)
    .option('--skip-lines <number>', 'lines to skip before the CSV header', countFrom(0, SKIP_LINES_MAX))
    .option('--all-rows', 'also store CSV rows that look like notes, totals, headers or another table')
    .option('--records <list>', 'path of the array of records in a JSON object, as in data.items')
    .option(
      '--partitions <number>',
      'partitions of a new topic (default: one per core, at least 2)',
      countFrom(1, PARTITIONS_MAX),
    )
    .option(
      '--producers <number>',
      'threads that parse and send (default: chosen from the file sizes and the number of cores)',
      countFrom(1, PRODUCERS_MAX),
    )
    .option(
      '--durability <when>',
      'when records are acknowledged in this run: disk, os, none, store, or milliseconds between syncs (default: disk; for a URL, store)',
      parseDurability,
    )
    .addOption(
      new Option('--compression <codec>', 'compression of sealed segments (default: none)').choices([
        'none',
        'lz4',
        'zstd',
      ]),
    )
    .addOption(
      new Option(
        '--cleanup <how>',
        'delete: apply retention; compact: also compact by key, after verification (default: delete)',
      ).choices(['delete', 'compact']),
    )
    .option('--key <field>', 'field to use as the key: records with the same key go to one partition, in order')
    .option('--strict', 'stop at the first rejected record')
    .option('--resume', 'ingest only what is not in the topic yet: from interrupted, grown, renamed or new files')
    .option('--no-verify', 'skip reading the records back')
    .option('--json', 'print only one JSON object on standard output, at the end')
    .addHelpText('after', EXAMPLES)
    .action((files: string[], options: IngestCommandOptions) => action(() => runIngest(files, options, context)))
}

async function runIngest(files: string[], options: IngestCommandOptions, context: CommandContext): Promise<number> {
  const { stdout, stderr } = context
  const { json, verbose: _verbose, dir, namespace, cluster, timeout: _timeout, credentials, ...flags } = options
  const { tokenFile: _tokenFile, secretFile: _secretFile, tlsCa: _tlsCa, ...settings } = flags
  actAsLogUser(options)
  const log =
    cluster === undefined
      ? { dir, namespace, store: await storeOfDirectory(options) }
      : { ...credentials, cluster, timeoutMs: timeoutMsOf(options) }
  const signal = context.interruptible()
  // Imported here, so that the other subcommands do not load the ingest code.
  const { ingest } = await import('@walrus-log/cluster')
  const reporter = new ProgressReporter(stderr)
  let isInApplication = false
  try {
    if (cluster !== undefined) await requireListener(cluster)
    const hooks = {
      signal,
      onPlan: (plan) => {
        for (const line of planLines(plan)) reporter.line(line)
      },
      onProgress: (progress) => reporter.update(ingestShown(progress)),
      onEvent: hasStore(options) ? await eventReporter(options, reporter) : undefined,
      onReject: ({ file, line, reason }) => reporter.line(stderr.colours.yellow(`${file}:${line}: ${reason}`)),
    } satisfies IngestHooks
    const summary = await ingest({ files, ...log, ...settings }, hooks).catch((error) => {
      isInApplication = systemErrorCode(error) === 'LOCKED'
      return isInApplication
        ? ingestInApplication(error, { files, ...settings }, options, hooks)
        : Promise.reject(error)
    })
    reporter.end()
    if (json) await stdout.write(`${JSON.stringify(summary)}\n`)
    // Skip the table of zeros after an early interrupt.
    else if (!summary.interrupted || summary.records > 0) {
      await stdout.write(`${summaryTables(summary, stdout)}\n`)
    }
    for (const line of outcomeLines(summary, settings, stderr.colours)) stderr.line(line)
    if (summary.interrupted) return EXIT_INTERRUPTED
    return summary.rejected > 0 || (settings.verify && !summary.verified) ? EXIT_FAILED : EXIT_OK
  } catch (error) {
    if (!signal.aborted || error !== signal.reason) throw error
    stderr.line(
      isInApplication
        ? 'interrupted; --resume ingests the rest'
        : 'interrupted before anything was read; nothing was written',
    )
    return EXIT_INTERRUPTED
  } finally {
    reporter.end()
  }
}

/**
 * Runs the ingest in the application that holds the lock. That application reads the files itself, so it needs absolute paths and cannot
 * read this command's standard input.
 */
async function ingestInApplication(
  locked: WalrusError,
  { files = [], ...settings }: IngestOptions,
  options: CommonOptions,
  { signal, onPlan, onProgress, onReject }: IngestHooks & { signal: AbortSignal },
): Promise<IngestSummary> {
  if (files.some((file) => file === '-' || !statSync(file).isFile())) {
    const message = `another process writes the log; stop it first, or save the input as a file, which its console can ingest if it has called listenConsole(walrus)`
    throw new WalrusError('LOCKED', message, { pid: locked.pid, cause: locked })
  }
  const progress = (value: unknown): void => {
    const { plan, state, reject } = value as { plan?: IngestPlan; state?: IngestProgress; reject?: Reject }
    if (plan !== undefined) onPlan?.(plan)
    if (state !== undefined) onProgress?.(state)
    if (reject !== undefined) onReject?.(reject)
  }
  // Other symbolic links are not resolved, because the topic and the format may be derived from the link's name.
  const real = files.map((file) => (/^\/(dev|proc)\//.test(resolve(file)) ? realpathSync(file) : resolve(file)))
  return (await reachLockHolder(locked, options, signal))(
    'ingest',
    { options: { ...settings, files: real } },
    { signal, progress },
  )
}
