// `walrus scheduled`: lists, runs, pauses and cancels scheduled and recurring records.

import type { ShownScheduled } from '@walrus-log/console/internal/operations/scheduled.js'
import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_FAILED, EXIT_OK } from '../exit-code.js'
import { locationOf } from '../log/open-log.js'
import { perform } from '../log/perform.js'
import { parseCount } from '../options/option-values.js'
import { counted } from '../output/numbers.js'
import type { Output } from '../output/output.js'
import { fitToLine, printable, shownText, timeText, UNLIMITED_LENGTH } from '../output/record-text.js'
import { renderTable } from '../output/table.js'

type ListOptions = CommonOptions & { key?: string; recurring?: boolean; limit: number }

const ID = "as 'walrus scheduled list' shows it; if it begins with a dash, put it last, after --"
/** How much of a record's key and value a terminal shows after a long id. */
const REST_COLUMNS_MIN = 20

export function addScheduled(program: Command, context: CommandContext, action: CommandAction): Command {
  const { stdout, stderr } = context
  const notPending = (topic: string, id: string): void =>
    stderr.line(printable(`No record ${id} is pending for ${topic}; it may have been appended or cancelled already`))
  const parent = program.command('scheduled').description('list, run, pause and cancel scheduled and recurring records')
  parent
    .command('list')
    .description('list scheduled records, in the order in which they are due')
    .argument('[topic]', 'default: all topics')
    .option('--recurring', 'only the recurring ones, with their schedules and their next and last runs')
    .option('--key <key>', 'only those with this key')
    .option('--limit <number>', 'show at most this many', parseCount, 100)
    .option('--json', 'print one JSON object')
    .action((topic: string | undefined, options: ListOptions) => action(() => list(topic, options, context)))
  parent
    .command('run')
    .description('make a scheduled record due now; a recurring one gets an extra occurrence, and keeps its schedule')
    .argument('<topic>')
    .argument('<id>', ID)
    .option('--json', 'print one JSON object')
    .action((topic: string, id: string, options: CommonOptions) =>
      action(async () => {
        const { isDue } = await perform('runScheduled', { topic, id }, options, { stderr })
        if (options.json) stdout.line(JSON.stringify({ dir: locationOf(options), topic, id, isDue }))
        else if (isDue)
          stdout.line(printable(`Record ${id} of ${topic} runs now; if it recurs, its schedule is unchanged`))
        else notPending(topic, id)
        return isDue ? EXIT_OK : EXIT_FAILED
      }),
    )
  for (const [verb, operation, done, description] of [
    ['pause', 'pauseScheduled', 'paused', 'pause a recurring record, also across restarts'],
    ['resume', 'resumeScheduled', 'resumed', 'resume a recurring record with its next occurrence'],
  ] as const) {
    parent
      .command(verb)
      .description(description)
      .argument('<topic>')
      .argument('<id>', ID)
      .option('--json', 'print one JSON object')
      .action((topic: string, id: string, options: CommonOptions) =>
        action(async () => {
          const { isFound } = await perform(operation, { topic, id }, options, { stderr })
          if (options.json) stdout.line(JSON.stringify({ dir: locationOf(options), topic, id, isFound }))
          else if (isFound) stdout.line(printable(`Record ${id} of ${topic} is ${done}`))
          else stderr.line(printable(`${topic} has no recurring record ${id}`))
          return isFound ? EXIT_OK : EXIT_FAILED
        }),
      )
  }
  parent
    .command('cancel')
    .description('cancel a scheduled record; all future occurrences of a recurring one end')
    .argument('<topic>')
    .argument('<id>', ID)
    .option('--json', 'print one JSON object')
    .action((topic: string, id: string, options: CommonOptions) =>
      action(async () => {
        const { cancelled } = await perform('unschedule', { topic, id }, options, { stderr })
        if (options.json) stdout.line(JSON.stringify({ dir: locationOf(options), topic, id, cancelled }))
        else if (cancelled) stdout.line(printable(`Cancelled record ${id} of ${topic}`))
        else notPending(topic, id)
        return cancelled ? EXIT_OK : EXIT_FAILED
      }),
    )
  return parent
}

async function list(topic: string | undefined, options: ListOptions, context: CommandContext): Promise<number> {
  const { stdout, stderr } = context
  const { key, recurring, limit } = options
  const input = { topic, key, recurring, limit, lengthMax: UNLIMITED_LENGTH }
  const listed = await perform('scheduled', input, options, { stderr })
  const { count, records, failures = [] } = listed
  if (options.json) stdout.line(JSON.stringify({ dir: locationOf(options), topic, ...listed }))
  else {
    const where = topic ?? (failures.length > 0 ? 'the topics that could be read' : 'all topics')
    stdout.line(`${counted(count, recurring ? 'recurring record' : 'record')} scheduled for ${where}`)
    if (!recurring) for (const record of records) stdout.line(lineOf(record, topic === undefined, stdout))
    else if (records.length > 0)
      stdout.line(
        renderTable(['topic', 'id', 'schedule', 'next run', 'last run', 'missed'], records.map(rowOf), stdout, 2),
      )
    if (key === undefined && records.length === limit && count > limit) stderr.line('There are more; raise --limit')
  }
  for (const { topic, error } of failures) stderr.line(printable(`${topic} is not listed: ${error}`))
  return failures.every(({ code }) => code === 'FORBIDDEN') ? EXIT_OK : EXIT_FAILED
}

export const recurringMark = ({ schedule }: { schedule?: string | undefined }): string =>
  schedule === undefined ? '' : `recurring: ${schedule}  `

/** Never truncates the id, because `run` and `cancel` need all of it. */
function lineOf(record: ShownScheduled, showsTopic: boolean, { isTerminal, columns = 120 }: Output): string {
  const { topic, id, key, value } = record
  const head = printable(`${showsTopic ? `${topic}  ` : ''}${id}  ${dueText(record)}  ${recurringMark(record)}`)
  const rest = `${key === null ? '' : `${shownText(key)}  `}${shownText(value)}`
  return head + fitToLine(rest, { isTerminal, columns: Math.max(columns - head.length, REST_COLUMNS_MIN) })
}

const dueText = ({ dueAt, isPaused }: ShownScheduled): string => (isPaused ? 'paused' : timeText(dueAt))

function rowOf(record: ShownScheduled): string[] {
  const { topic, id, schedule, lastAt, missed } = record
  const last = lastAt === undefined ? 'never' : timeText(lastAt)
  return [topic, id, schedule!, dueText(record), last, missed!].map(printable)
}
