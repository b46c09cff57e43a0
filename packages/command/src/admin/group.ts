// `walrus group`, with its subcommands `list`, `describe`, `in-flight`, `retry`, `fail`, `pause`, `resume`, `reset` and `delete`.

import type { RecordPlace, ResetGroupOptions } from '@walrus-log/actors'
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_FAILED, EXIT_OK } from '../exit-code.js'
import { locationOf } from '../log/open-log.js'
import { perform, timeAsText } from '../log/perform.js'
import { parseCount, parseFrom } from '../options/option-values.js'
import {
  deletionText,
  descriptionText,
  inFlightText,
  listText,
  pauseText,
  repairText,
  resetText,
} from './group-text.js'

interface ChangeOptions extends CommonOptions {
  dryRun?: boolean
}

interface ResetOptions extends ChangeOptions {
  to: ResetGroupOptions['to']
  partition?: number
}

export function addGroup(program: Command, context: CommandContext, action: CommandAction): Command {
  const { stdout, stderr } = context
  const parent = program.command('group').description('inspect and administer consumer groups')
  const groupCommand = (name: string, description: string): Command =>
    parent.command(name).description(description).argument('<topic>').argument('<group>')
  const print = (options: CommonOptions, result: object, text: () => string): number => {
    stdout.line(options.json ? JSON.stringify({ dir: locationOf(options), ...result }) : text())
    return EXIT_OK
  }

  parent
    .command('list')
    .description('list the groups of all topics, or of one, with their lag and dead letters')
    .argument('[topic]')
    .action((topic: string | undefined, options: CommonOptions) =>
      action(async () => {
        const groups = await perform('groups', { topic }, options, { stderr })
        return print(options, { groups }, () => listText(groups, topic, options, stdout))
      }),
    )
  groupCommand('describe', "show a group's members, cursors and lag").action(
    (name: string, group: string, options: CommonOptions) =>
      action(async () => {
        const description = await perform('group', { topic: name, group, withLetters: true }, options, { stderr })
        return print(options, description, () => descriptionText(description, options, stdout))
      }),
  )
  groupCommand('in-flight', "list a group's running and retrying records, oldest first")
    .option('--limit <count>', 'list at most this many (default: 100)', parseCount)
    .action((topic: string, group: string, options: CommonOptions & { limit?: number }) =>
      action(async () => {
        const listed = await perform('inFlight', { topic, group, limit: options.limit }, options, { stderr })
        return print(options, { topic, group, ...listed }, () => inFlightText(listed, stdout))
      }),
    )
  for (const [verb, operation, description] of [
    ['retry', 'retryNow', "end a record's backoff"],
    ['fail', 'failNow', "abort a record's call or retries, and make it a dead letter"],
  ] as const) {
    groupCommand(verb, description)
      .requiredOption('--partition <number>', "the record's partition", parseCount)
      .requiredOption('--offset <number>', "the record's offset", parseCount)
      .action((topic: string, group: string, options: CommonOptions & RecordPlace) =>
        action(async () => {
          const input = { topic, group, partition: options.partition, offset: options.offset }
          const { isDone } = await perform(operation, input, options, { stderr })
          print(options, { ...input, isDone }, () => repairText(verb, input, isDone))
          return isDone ? EXIT_OK : EXIT_FAILED
        }),
      )
  }
  for (const [verb, operation, description] of [
    ['pause', 'pauseGroup', "stop a group's deliveries, also across restarts"],
    ['resume', 'resumeGroup', 'resume a paused group'],
  ] as const) {
    groupCommand(verb, description).action((topic: string, group: string, options: CommonOptions) =>
      action(async () => {
        const changed = await perform(operation, { topic, group }, options, { stderr })
        return print(options, { ...changed, isPaused: changed.isPaused === true }, () => pauseText(changed))
      }),
    )
  }
  groupCommand('reset', "move a group's cursors; it must be paused, or have no members")
    .addOption(
      new Option(
        '--to <position>',
        'start, end, an offset, a date such as 2026-01-31T12:00:00Z, or offsets by partition such as 0=120,2=75',
      )
        .argParser(parseTarget)
        .makeOptionMandatory(),
    )
    .option('--partition <number>', 'reset one partition (default: all)', parseCount)
    .option('--dry-run', 'show the plan, and change nothing')
    .action((name: string, group: string, options: ResetOptions) =>
      action(async () => {
        const { to, partition, dryRun = false } = options
        const input = { topic: name, group, to: timeAsText(to), partition }
        const reset = await perform(dryRun ? 'planReset' : 'resetGroup', input, options, { stderr })
        const date = to instanceof Date ? to.toISOString() : undefined
        return print(options, { ...reset, date }, () => resetText(reset, date, stdout))
      }),
    )
  groupCommand('delete', "delete a group's cursors in a topic; it must have no members")
    .option('--dry-run', 'show what would be deleted, and change nothing')
    .action((name: string, group: string, options: ChangeOptions) =>
      action(async () => {
        const { dryRun = false } = options
        const deleted = await perform(dryRun ? 'planGroupDeletion' : 'deleteGroup', { topic: name, group }, options, {
          stderr,
        })
        return print(options, { dryRun, ...deleted }, () => deletionText(deleted, dryRun))
      }),
    )
  for (const command of parent.commands) command.option('--json', 'print one JSON object')
  return parent
}

function parseTarget(text: string): ResetGroupOptions['to'] {
  if (!text.includes('=')) return parseFrom(text)
  const offsets: Record<number, number> = {}
  for (const pair of text.split(',')) {
    const [, partition, offset] = /^\s*(\d+)=(\d+)\s*$/.exec(pair) ?? []
    if (partition === undefined || Number(partition) in offsets)
      throw new InvalidArgumentError('Expected PARTITION=OFFSET for each partition at most once, such as 0=120,2=75.')
    offsets[parseCount(partition)] = parseCount(offset)
  }
  return offsets
}
