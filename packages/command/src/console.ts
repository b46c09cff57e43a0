// `walrus console`: serves the web console. It holds no lock on a directory, so the application can start and stop beside it.

import { once } from 'node:events'
import type { Walrus } from '@walrus-log/actors'
import type { Perform } from '@walrus-log/console/internal/operations/table.js'
import { inOrder } from '@walrus-log/core'
import type { Command } from 'commander'
import type { CommandAction } from './action.js'
import type { CommandContext, CommonOptions } from './context.js'
import { EXIT_OK } from './exit-code.js'
import { placeOf, withLog } from './open-log.js'
import { countFrom, repeatable } from './option-values.js'
import { perform } from './perform.js'

interface ConsoleOptions extends CommonOptions {
  port: number
  host: string
  allowHost?: string[]
  readOnly?: boolean
}

export function addConsole(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('console')
    .description('serve the web console, and print its URL')
    .option('--port <port>', 'port to listen on; 0 picks a free one', countFrom(0, 65_535), 0)
    .option('--host <host>', 'address to listen on; there is no TLS, so prefer a tunnel', '127.0.0.1')
    .option('--allow-host <name>', 'also answer to this host name; may be repeated', repeatable)
    .option('--read-only', 'remove every action')
    .option('--json', 'print the URL in a JSON object')
    .action((options: ConsoleOptions) => action(() => serve(options, context)))
}

async function serve(options: ConsoleOptions, { stdout, interruptible }: CommandContext): Promise<number> {
  const signal = interruptible('server')
  const { port, host, allowHost: allowedHosts, readOnly, json } = options
  const { serveConsole } = await import('@walrus-log/console/internal/server/listen.js')
  const use = async (walrus: Walrus): Promise<void> => {
    const { server } = await serveConsole(await performerOf(walrus, options), {
      port,
      host,
      allowedHosts,
      readOnly,
      title: placeOf(options),
    })
    stdout.line(json ? JSON.stringify({ dir: placeOf(options), url: server.url }) : server.url)
    if (!signal.aborted) await once(signal, 'abort')
    await server.close()
  }
  await withLog(options, use, { readOnly: true, signal })
  return EXIT_OK
}

async function performerOf(reader: Walrus, options: CommonOptions): Promise<Perform> {
  const { operationOf, performOn } = await import('@walrus-log/console/internal/operations/table.js')
  if (options.cluster !== undefined) return performOn(reader)
  // Two actions at once would find each other's lock.
  const oneByOne = inOrder()
  return (name, input, call) => {
    const run = (): Promise<unknown> => perform(name, input as never, options, { ...call, reader })
    return operationOf(name).isAction ? oneByOne(run) : run()
  }
}
