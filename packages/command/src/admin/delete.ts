// `walrus delete`: deletes a topic.

import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_OK } from '../exit-code.js'
import { locationOf } from '../log/open-log.js'
import { perform } from '../log/perform.js'

export function addDelete(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('delete')
    .description('delete a topic and all its records')
    .argument('<topic>')
    .option('--json', 'print one JSON object')
    .action((topic: string, options: CommonOptions) => action(() => deleteTopic(topic, options, context)))
}

async function deleteTopic(name: string, options: CommonOptions, { stdout, stderr }: CommandContext): Promise<number> {
  const { records } = await perform('deleteTopic', { topic: name }, options, { stderr })
  if (options.json) stdout.line(JSON.stringify({ dir: locationOf(options), topic: name, records }))
  else stdout.line(`Deleted topic ${name}`)
  return EXIT_OK
}
