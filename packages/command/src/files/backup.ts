// `walrus backup`: backs up a log or a cluster into a directory.

import { existsSync } from 'node:fs'
import type { BackupReport } from '@walrus-log/actors'
import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_INTERRUPTED, EXIT_OK } from '../exit-code.js'
import { logDirectory } from '../log/log-directory.js'
import { actAsLogUser } from '../log/log-user.js'
import { locationOf, withLog } from '../log/open-log.js'
import { count, counted } from '../output/numbers.js'
import { ProgressReporter, transferShown } from '../output/progress-reporter.js'

interface BackupCommandOptions extends CommonOptions {
  verify: boolean
  partial?: boolean
}

export function addBackup(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('backup')
    .description(
      'take a consistent backup of a log or cluster, even while it is written; later runs copy only new data',
    )
    .argument('<target>', 'directory of the backup, which is an ordinary log')
    .option('--no-verify', 'skip verifying the copied data')
    .option('--partial', "copy a node's files as they are, even if inconsistent or missing partitions")
    .option('--json', 'print one JSON object')
    .action((target: string, options: BackupCommandOptions) => action(() => runBackup(target, options, context)))
}

async function runBackup(target: string, options: BackupCommandOptions, context: CommandContext): Promise<number> {
  const { stdout, stderr } = context
  actAsBackupUser(target, options)
  const signal = context.interruptible()
  const reporter = new ProgressReporter(stderr)
  const beganMs = performance.now()
  try {
    const report = await withLog(
      options,
      (walrus) => {
        return walrus.backup(target, {
          verify: options.verify,
          partial: options.partial,
          signal,
          onProgress: (progress) => reporter.update(transferShown('backup', progress, beganMs)),
        })
      },
      { readOnly: true, signal, stderr },
    )
    reporter.end()
    const seconds = (performance.now() - beganMs) / 1000
    if (options.json) stdout.line(JSON.stringify({ dir: locationOf(options), target, ...report, seconds }))
    else stdout.line(reportText(target, report))
    return EXIT_OK
  } catch (error) {
    if (!signal.aborted || error !== signal.reason) throw error
    reporter.end()
    stderr.line('interrupted; run the backup again to resume it')
    return EXIT_INTERRUPTED
  } finally {
    reporter.end()
  }
}

/** The user who made an earlier backup in the target must be able to make the next one. */
function actAsBackupUser(target: string, options: CommonOptions): void {
  const earlier = options.cluster === undefined ? { ...options, dir: target } : { dir: target }
  if (existsSync(logDirectory(earlier))) actAsLogUser(earlier)
}

function reportText(target: string, { topics, partitions, records, copied, kept, bytes }: BackupReport): string {
  const what = `${counted(topics, 'topic')}, ${counted(partitions, 'partition')}, ${counted(records, 'record')}`
  return `${what} in ${target}: ${counted(copied, 'segment')} copied (${count(bytes)} bytes), ${count(kept)} already present`
}
