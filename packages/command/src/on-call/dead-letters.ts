// `walrus dead-letters`, `redrive` and `discard`. All three use the same flags to select a topic's pending dead letters.

import type { OutputOf } from '@walrus-log/console/internal/operations/table.js'
import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import { lettersHints } from '../admin/group-text.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_FAILED, EXIT_OK } from '../exit-code.js'
import { locationOf } from '../log/open-log.js'
import { perform } from '../log/perform.js'
import { placeFlags } from '../options/hints.js'
import { parseCount } from '../options/option-values.js'
import { count, counted } from '../output/numbers.js'
import type { Output } from '../output/output.js'
import { fitToLine, printable, shownText, timeText, UNLIMITED_LENGTH } from '../output/record-text.js'
import { renderTable } from '../output/table.js'

interface LetterOptions extends CommonOptions {
  error?: string
  key?: string
  group?: string
  partition?: number
  offset?: number
  limit?: number
  dryRun?: boolean
  all?: boolean
}

function letterCommand(program: Command, name: string, description: string): Command {
  return program
    .command(name)
    .description(description)
    .argument('<topic>', 'the dead-letter topic')
    .option(
      '--error <text>',
      "only those whose error contains this, or has this pattern as 'walrus dead-letters' shows it",
    )
    .option('--key <key>', 'only those with this key')
    .option('--group <name>', 'only those that this group has failed')
    .option('--offset <number>', 'only the one at this offset of the dead-letter topic', parseCount)
    .option('--partition <number>', 'only those in this partition of the dead-letter topic', parseCount)
    .option('--json', 'print one JSON object')
}

const choiceOf = ({ error, key, group, partition, offset }: LetterOptions) => ({ error, key, group, partition, offset })
const isChosen = (options: LetterOptions): boolean =>
  Object.values(choiceOf(options)).some((given) => given !== undefined)

export function addDeadLetters(program: Command, context: CommandContext, action: CommandAction): Command {
  return letterCommand(program, 'dead-letters', 'show the pending dead letters of a topic, grouped by error')
    .option('--limit <number>', 'list at most this many letters', parseCount, 20)
    .action((topic: string, options: LetterOptions) =>
      action(async () => {
        const { stdout, stderr } = context
        const input = { topic, ...choiceOf(options), limit: options.limit, lengthMax: UNLIMITED_LENGTH }
        const list = await perform('deadLetters', input, options, { stderr, signal: context.interruptible() })
        if (options.json) stdout.line(JSON.stringify({ dir: locationOf(options), topic, ...list }))
        else showLetters(topic, list, stdout)
        if (list.count === 0) await hintAtOtherTopics(topic, options, stderr)
        return EXIT_OK
      }),
    )
}

/** Suggests other topics, because users often name the source topic instead of its dead-letter topic. */
async function hintAtOtherTopics(topic: string, options: CommonOptions, stderr: Output): Promise<void> {
  for (const hint of lettersHints(await perform('groups', { topic }, options).catch(() => []), options))
    stderr.line(hint)
}

const ERRORS_SHOWN = 50

function showLetters(topic: string, { count: chosen, errors, letters }: OutputOf<'deadLetters'>, stdout: Output): void {
  stdout.line(`${counted(chosen, 'dead letter')} pending in ${topic}`)
  const shown = errors.slice(0, ERRORS_SHOWN)
  const rows = shown.map((error) => [
    ...[error.pattern, error.topic, error.group].map(printable),
    count(error.count),
    timeText(error.lastAt),
  ])
  if (rows.length > 0) stdout.line(renderTable(['error', 'topic', 'group', 'letters', 'last'], rows, stdout))
  const others = shown.reduce((left, error) => left - error.count, chosen)
  if (others > 0) stdout.line(`${counted(others, 'letter')} with other errors; select them with --group or --error`)
  for (const { partition, offset, timestamp, key, value, deadLetter } of letters) {
    stdout.line(
      fitToLine(
        `${partition}/${offset}  ${timeText(timestamp)}  ${key === null ? '' : `${shownText(key)}  `}${shownText(value)}`,
        stdout,
      ),
    )
    stdout.line(fitToLine(`  ${deadLetter?.error}`, stdout))
  }
  if (letters.length > 0 && chosen > letters.length)
    stdout.line(`There are ${count(chosen - letters.length)} more; raise --limit`)
}

export function addRedrive(program: Command, context: CommandContext, action: CommandAction): Command {
  return letterCommand(program, 'redrive', 'redeliver pending dead letters, each to the group that failed it')
    .option('--limit <number>', 'redeliver at most this many', parseCount)
    .option('--dry-run', 'show what would be redelivered, and change nothing')
    .action((topic: string, options: LetterOptions) => action(() => change('redrive', topic, options, context)))
}

export function addDiscard(program: Command, context: CommandContext, action: CommandAction): Command {
  return letterCommand(program, 'discard', 'discard pending dead letters, so that they are never redriven')
    .option('--all', 'discard all of them')
    .option('--limit <number>', 'discard at most this many', parseCount)
    .option('--dry-run', 'show what would be discarded, and change nothing')
    .action((topic: string, options: LetterOptions, command: Command) => {
      if (Boolean(options.all) === isChosen(options))
        command.error('error: choose the letters either with --error, --key, --group or --offset, or with --all')
      return action(() => change('discard', topic, options, context))
    })
}

async function change(
  how: 'redrive' | 'discard',
  topic: string,
  options: LetterOptions,
  context: CommandContext,
): Promise<number> {
  const { stdout, stderr } = context
  const { limit, dryRun, json } = options
  const performing = { stderr, signal: context.interruptible() }
  const input = { topic, ...choiceOf(options), limit }
  const plan = dryRun
    ? await perform(how === 'redrive' ? 'planRedrive' : 'planDiscard', input, options, performing)
    : undefined
  const report = plan?.report ?? (await perform(how, input, options, performing))
  const {
    redriven: done,
    skipped,
    superseded = 0,
  } = 'redriven' in report ? report : { ...report, redriven: report.discarded }
  if (plan !== undefined && !json) showLetters(topic, { ...plan.list, letters: [] }, stdout)
  for (const missing of plan !== undefined && 'missing' in plan ? plan.missing : [])
    stderr.line(
      printable(
        `the group ${missing.group} of ${missing.topic} no longer exists, so nobody gets its ${counted(missing.count, 'letter')} unless a group of that name starts again`,
      ),
    )
  if (plan !== undefined && 'taken' in plan && plan.taken > 0)
    stderr.line(
      `other jobs now have the ids of at least ${counted(plan.taken, 'letter')}, whose redrive then runs nothing`,
    )
  if (skipped > 0) stderr.line(`skipped ${counted(skipped, 'record')} without a dead-letter header`)
  if (superseded > 0)
    stderr.line(
      `${counted(superseded, 'dead letter')} cannot be redriven, because a compacted topic has a newer record with the same key; discard them once the other letters are redriven`,
    )
  const [member, did, would] =
    how === 'redrive' ? ['redriven', 'Redrove', 'Would redrive'] : ['discarded', 'Discarded', 'Would discard']
  if (json)
    stdout.line(
      JSON.stringify({
        dir: locationOf(options),
        topic,
        dryRun,
        [member]: done,
        skipped,
        superseded: superseded || undefined,
      }),
    )
  else stdout.line(`${dryRun ? would : did} ${counted(done, 'dead letter')} of ${topic}`)
  if (done === 0 && skipped > 0) await hintAtOtherTopics(topic, options, stderr)
  if (done > 0 || !isChosen(options) || limit === 0) return EXIT_OK
  if (superseded > 0) return EXIT_FAILED
  stderr.line(`no pending dead letter matches; 'walrus dead-letters ${topic}${placeFlags(options)}' lists them`)
  return EXIT_FAILED
}
