// `walrus console`: serves the web console. It keeps no lock of its own, so the application can start and stop while it runs.

import { once } from 'node:events'
import type { Walrus } from '@walrus-log/actors'
import type { OutputOf, Perform } from '@walrus-log/console/internal/operations/table.js'
import { inOrder } from '@walrus-log/core'
import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_OK } from '../exit-code.js'
import { isUrl, logDirectory } from '../log/log-directory.js'
import { locationOf, openLog } from '../log/open-log.js'
import { perform } from '../log/perform.js'
import { SharedVisit } from '../log/shared-visit.js'
import { countFrom, repeatable } from '../options/option-values.js'

interface ConsoleOptions extends CommonOptions {
  port: number
  host: string
  insecure?: boolean
  allowHost?: string[]
  readOnly?: boolean
}

export function addConsole(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('console')
    .description('serve the web console, and print its URL')
    .option('--port <port>', 'port to listen on; 0 picks a free one', countFrom(0, 65_535), 0)
    .option('--host <host>', 'address to listen on', '127.0.0.1')
    .option('--insecure', 'listen beyond loopback, although there is no TLS')
    .option('--allow-host <name>', 'also answer to this host name; may be repeated', repeatable)
    .option('--read-only', 'disable all actions')
    .option('--json', 'print the URL in a JSON object')
    .action((options: ConsoleOptions) => action(() => serve(options, context)))
}

async function serve(options: ConsoleOptions, { stdout, interruptible }: CommandContext): Promise<number> {
  const signal = interruptible('server')
  const { port, host, insecure, allowHost: allowedHosts, readOnly, json } = options
  const { serveConsole } = await import('@walrus-log/console/internal/server/listen.js')
  const { operationOf, performOn } = await import('@walrus-log/console/internal/operations/table.js')
  const reader = await openReader(options, signal)
  const visit = new SharedVisit(options)
  // Run actions one at a time, because concurrent actions would conflict on the log's lock.
  const oneByOne = inOrder()
  const performAnywhere: Perform = async (name, input, call) => {
    const walrus = await reader.current()
    if (options.cluster !== undefined) return performOn(walrus)(name, input, call)
    let silentPid: number | undefined
    const onSilence = (pid: number): void => {
      silentPid = pid
    }
    const run = (): Promise<unknown> =>
      perform(name, input as never, options, { ...call, onSilence, open: { reader: walrus, visit } })
    const output = await (operationOf(name).isAction ? oneByOne(run) : run())
    // A shared log's other processes may have answered instead.
    const isFromFiles = name === 'overview' && !(output as OutputOf<'overview'>).knowsMembers
    return isFromFiles ? { ...(output as object), silentPid } : output
  }
  try {
    const { server } = await serveConsole(performAnywhere, {
      port,
      host,
      insecure,
      allowedHosts,
      readOnly,
      title: locationOf(options),
    })
    stdout.line(json ? JSON.stringify({ dir: locationOf(options), url: server.url }) : server.url)
    if (!signal.aborted) await once(signal, 'abort')
    await server.close()
  } finally {
    await visit.leave()
    await reader.close()
  }
  return EXIT_OK
}

/** Opens a read-only log, and reopens it whenever its directory is replaced, for example by a restore. */
async function openReader(
  options: CommonOptions,
  signal: AbortSignal,
): Promise<{ current(): Promise<Walrus>; close(): Promise<void> }> {
  const { lockOf } = await import('@walrus-log/console/internal/server/remote.js')
  const identify = async (): Promise<string | undefined> =>
    options.cluster === undefined && !isUrl(options.dir) ? lockOf(logDirectory(options)) : undefined
  let identity = await identify()
  let walrus = await openLog(options, { readOnly: true, signal })
  const oneByOne = inOrder()
  const current = async (): Promise<Walrus> => {
    const now = await identify()
    if (now === identity) return walrus
    const former = walrus
    walrus = await openLog(options, { readOnly: true, signal })
    identity = now
    await former.close()
    return walrus
  }
  return { current: () => oneByOne(current), close: () => oneByOne(() => walrus.close()) }
}
