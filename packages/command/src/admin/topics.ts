// `walrus topics`: lists the topics.

import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_OK } from '../exit-code.js'
import { locationOf, withLog } from '../log/open-log.js'
import { listedTopicStats } from '../log/topic-stats.js'
import { placeFlags } from '../options/hints.js'
import { count, durabilityText, queueNotes } from '../output/numbers.js'
import { renderTable } from '../output/table.js'

export function addTopics(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('topics')
    .description('list the topics of a log')
    .option('--json', 'print one JSON object')
    .action((options: CommonOptions) => action(() => listTopics(options, context)))
}

async function listTopics(options: CommonOptions, { stdout }: CommandContext): Promise<number> {
  const topics = await withLog(
    options,
    async (walrus) => {
      const listed = []
      for (const { name, partitions, codec, durability, owner } of await walrus.topics()) {
        const { records, bytes } = (await listedTopicStats(walrus, name)) ?? { records: 0, bytes: 0 }
        listed.push({
          name,
          partitions,
          codec,
          durability,
          records,
          bytes,
          ...(owner === 'queue' && { isQueue: true }),
        })
      }
      return listed
    },
    { readOnly: true },
  )
  if (options.json) {
    stdout.line(JSON.stringify({ dir: locationOf(options), topics }))
  } else if (topics.length === 0) {
    stdout.line(`There are no topics in ${locationOf(options)}`)
  } else {
    const head = ['topic', 'partitions', 'codec', 'durability', 'records', 'bytes']
    const rows = topics.map(({ name, partitions, codec, durability, records, bytes }) => {
      return [name, count(partitions), codec, durabilityText(durability), count(records), count(bytes)]
    })
    stdout.line(renderTable(head, rows, stdout))
    for (const note of queueNotes(
      topics.filter(({ isQueue }) => isQueue).map(({ name }) => name),
      placeFlags(options),
    ))
      stdout.line(note)
  }
  return EXIT_OK
}
