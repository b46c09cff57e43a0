// `walrus store check`: tests whether an object store is suitable for a log.

import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext } from '../context.js'
import { EXIT_FAILED, EXIT_OK } from '../exit-code.js'
import { count } from '../output/numbers.js'

export function addStore(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('store')
    .description('work with an S3-compatible object store')
    .command('check')
    .description('test whether a store can keep a log, with a few temporary objects; exit code 1 if it cannot')
    .argument('<url>', 's3://bucket/prefix; the endpoint, region and keys come from the AWS_* variables')
    .option('--json', 'print one JSON object')
    .action((url: string, options: { json?: boolean }) => action(() => check(url, options, context)))
}

async function check(given: string, { json }: { json?: boolean }, context: CommandContext): Promise<number> {
  const { stdout } = context
  const [{ storeSettings }, { openStore }, { checkStore }] = await Promise.all([
    import('@walrus-log/store/internal/settings.js'),
    import('@walrus-log/store/internal/s3/s3-store.js'),
    import('@walrus-log/store/internal/check-store.js'),
  ])
  const settings = storeSettings(given, context.env)
  const { url, endpoint = null } = settings
  const signal = context.interruptible()
  const store = openStore(settings)
  const { ok, steps } = await checkStore(store, { url, signal }).finally(() => store.close())
  signal.throwIfAborted()
  if (json) {
    stdout.line(JSON.stringify({ url, endpoint, ok, steps }))
  } else {
    for (const { name, ok, ms, detail } of steps)
      stdout.line(
        stdout.escaped(`${ok ? 'ok    ' : 'FAILED'}  ${name} (${count(ms)} ms)${detail ? `: ${detail}` : ''}`),
      )
    stdout.line(`${url} at ${endpoint ?? 'Amazon S3'} ${ok ? 'can' : 'cannot'} keep a log`)
  }
  return ok ? EXIT_OK : EXIT_FAILED
}
