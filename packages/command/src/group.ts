// `walrus group`, with its subcommands `list`, `describe`, `reset` and `delete`.

import type { GroupDescription, ResetGroupOptions, Topic, Walrus } from '@walrus-log/actors'
import { systemErrorCode } from '@walrus-log/core'
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { CommandAction } from './action.js'
import type { CommandContext, CommonOptions } from './context.js'
import { EXIT_OK } from './exit-code.js'
import { deletionText, descriptionText, listText, resetText } from './group-text.js'
import { existingTopic, placeOf, withLog } from './open-log.js'
import { parseCount, parseFrom } from './option-values.js'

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
  const ofGroup = (name: string, description: string): Command =>
    parent.command(name).description(description).argument('<topic>').argument('<group>')
  /** What only looks opens the log read-only, and so works while another process writes it. */
  const withTopic = <Result>(
    name: string,
    options: CommonOptions,
    readOnly: boolean,
    use: (topic: Topic) => Promise<Result>,
  ): Promise<Result> => withLog(options, async (walrus) => use(await existingTopic(walrus, name)), { readOnly, stderr })
  const print = (options: CommonOptions, result: object, text: () => string): number => {
    stdout.line(options.json ? JSON.stringify({ dir: placeOf(options), ...result }) : text())
    return EXIT_OK
  }

  parent
    .command('list')
    .description('list the groups of all topics, or of one, with their lag')
    .argument('[topic]')
    .action((topic: string | undefined, options: CommonOptions) =>
      action(async () => {
        const groups = await withLog(options, (walrus) => listGroups(walrus, topic), { readOnly: true, stderr })
        return print(options, { groups }, () => listText(groups, topic, options, stdout))
      }),
    )
  ofGroup('describe', "show a group's members, cursors and lag").action(
    (name: string, group: string, options: CommonOptions) =>
      action(async () => {
        const description = await withTopic(name, options, true, (topic) => topic.describeGroup(group))
        return print(options, description, () => descriptionText(description, options, stdout))
      }),
  )
  ofGroup('reset', "move a group's cursors; it must have no members")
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
        const reset = await withTopic(name, options, dryRun, (topic) =>
          topic.resetGroup(group, { to, partition, dryRun }),
        )
        const date = to instanceof Date ? to.toISOString() : undefined
        return print(options, { ...reset, date }, () => resetText(reset, date, stdout))
      }),
    )
  ofGroup('delete', "delete a group's cursors in a topic; it must have no members")
    .option('--dry-run', 'show what would be deleted, and change nothing')
    .action((name: string, group: string, options: ChangeOptions) =>
      action(async () => {
        const { dryRun = false } = options
        const deleted = await withTopic(name, options, dryRun, (topic) => topic.deleteGroup(group, { dryRun }))
        return print(options, { dryRun, ...deleted }, () => deletionText(deleted, dryRun))
      }),
    )
  for (const command of parent.commands) command.option('--json', 'print one JSON object')
  return parent
}

async function listGroups(walrus: Walrus, topic: string | undefined): Promise<GroupDescription[]> {
  if (topic !== undefined) return (await existingTopic(walrus, topic)).groups()
  const groups: GroupDescription[] = []
  for (const { name } of await walrus.topics()) {
    try {
      groups.push(...(await (await walrus.topic(name, { create: false })).groups()))
    } catch (error) {
      // It was deleted since it was listed.
      if (systemErrorCode(error) !== 'UNKNOWN_TOPIC') throw error
    }
  }
  return groups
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
