// The flags that say where the log is: `--dir`, `--namespace` and `--cluster`.

import { nameOf } from '@walrus-log/cluster/internal/net/addresses.js'
import { type Command, Option } from 'commander'
import { DIR_DEFAULT } from '../options/hints.js'
import { parseAddresses, parseSeconds } from '../options/option-values.js'
import { refuseOtherUrl } from './log-directory.js'

export const DIRECTORY_OR_URL =
  'directory of the log, or its s3://bucket/prefix (endpoint and keys from the AWS_* variables)'

export function addDirectoryOptions(command: Command, description = 'directory of the log'): Command {
  return command
    .addOption(new Option('--dir <directory>', description).env('WALRUS_DATA_DIR').default(DIR_DEFAULT))
    .addOption(new Option('--namespace <name>', 'a separate log within the directory').env('WALRUS_INSTANCE_KEY'))
    .hook('preAction', () => refuseOtherUrl(command.getOptionValue('dir')))
}

/** Adds the flags for a directory or a cluster. `--cluster` overrides a directory set in the environment. */
export function addLogOptions(command: Command): Command {
  for (const part of command.commands) addLogOptions(part)
  // A command with subcommands, such as `group`, does nothing itself.
  if (command.commands.length > 0) return command
  return addDirectoryOptions(command, DIRECTORY_OR_URL)
    .option(
      '--cluster <host:port>',
      'use a cluster instead of a directory: client address of any node, or several separated by commas',
      (text) => parseAddresses(text).map(nameOf),
    )
    .option('--timeout <seconds>', 'with --cluster: timeout of each call (default: 30)', parseSeconds)
    .hook('preAction', () => {
      const isGiven = (name: string): boolean => command.getOptionValueSource(name) === 'cli'
      const ofFiles = ['dir', 'namespace'].find(isGiven)
      if (isGiven('cluster') && ofFiles) command.error(`error: --cluster and --${ofFiles} name two logs; leave one out`)
      if (isGiven('timeout') && !isGiven('cluster')) command.error('error: --timeout is for --cluster; leave it out')
    })
}

/** Rejects `--cluster` for a subcommand that works on files. `remedy` tells the user what to do instead. */
export function refuseCluster(command: Command, remedy: string): Command {
  return command
    .addOption(new Option('--cluster <host:port>').hideHelp())
    .on('option:cluster', () => command.error(`error: ${command.name()} works on files, not on a cluster; ${remedy}`))
}
