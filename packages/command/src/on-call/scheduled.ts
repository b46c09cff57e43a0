// `walrus scheduled`: lists and cancels the records that are scheduled for a topic.

import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_FAILED, EXIT_OK } from '../exit-code.js'
import { locationOf } from '../log/open-log.js'
import { perform } from '../log/perform.js'
import { parseCount } from '../options/option-values.js'
import { counted } from '../output/numbers.js'
import { fitted, printable, shownText, timeText, UNLIMITED_LENGTH } from '../output/record-text.js'

export function addScheduled(program: Command, { stdout, stderr }: CommandContext, action: CommandAction): Command {
  const parent = program.command('scheduled').description('list and cancel scheduled records')
  parent
    .command('list')
    .description('list the records that are scheduled for a topic, in the order in which they are due')
    .argument('<topic>')
    .option('--key <key>', 'only those with this key')
    .option('--limit <number>', 'show at most this many', parseCount, 100)
    .option('--json', 'print one JSON object')
    .action((topic: string, options: CommonOptions & { key?: string; limit: number }) =>
      action(async () => {
        const input = { topic, key: options.key, limit: options.limit, lengthMax: UNLIMITED_LENGTH }
        const listed = await perform('scheduled', input, options, { stderr })
        if (options.json) stdout.line(JSON.stringify({ dir: locationOf(options), topic, ...listed }))
        else {
          stdout.line(`${counted(listed.count, 'record')} scheduled for ${topic}`)
          for (const { id, dueMs, key, value } of listed.records)
            stdout.line(
              fitted(
                `${id}  ${timeText(dueMs)}  ${key === null ? '' : `${shownText(key)}  `}${shownText(value)}`,
                stdout,
              ),
            )
        }
        return EXIT_OK
      }),
    )
  parent
    .command('cancel')
    .description('cancel a scheduled record')
    .argument('<topic>')
    .argument('<id>', "as 'walrus scheduled list' shows it")
    .option('--json', 'print one JSON object')
    .action((topic: string, id: string, options: CommonOptions) =>
      action(async () => {
        const { cancelled } = await perform('unschedule', { topic, id }, options, { stderr })
        if (options.json) stdout.line(JSON.stringify({ dir: locationOf(options), topic, id, cancelled }))
        else if (cancelled) stdout.line(printable(`Cancelled record ${id} of ${topic}`))
        else
          stderr.line(
            printable(`No record ${id} is pending for ${topic}; it may have been appended or cancelled already`),
          )
        return cancelled ? EXIT_OK : EXIT_FAILED
      }),
    )
  return parent
}
