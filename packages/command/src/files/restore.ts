// `walrus restore`: restores a topic from a backup into a cluster.

import type { Walrus } from '@walrus-log/actors'
import type { RestoredTopic } from '@walrus-log/cluster/internal/backup/restore-topic.js'
import { nameOf } from '@walrus-log/cluster/internal/net/addresses.js'
import { NodeFileSystem, storedConfigOf } from '@walrus-log/core'
import { Argument, type Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_INTERRUPTED, EXIT_OK } from '../exit-code.js'
import { refuseStore } from '../log/mirrored-log.js'
import { existingTopic, withLog } from '../log/open-log.js'
import { refuseTier } from '../log/tiered-node.js'
import { parseTopicWord } from '../options/option-values.js'
import { count, counted } from '../output/numbers.js'
import { type ClusterOptions, clusterOption, timeoutOption } from '../text-protocol/ask.js'

type RestoreOptions = Omit<CommonOptions, 'cluster'> & ClusterOptions & { partial?: boolean }

export function addRestore(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('restore')
    .description('restore a topic from a backup into a cluster; run it again to resume after an interruption')
    .addArgument(new Argument('<topic>').argParser(parseTopicWord))
    .option('--partial', 'accept a backup that is inconsistent or lacks partitions of the topic')
    .option('--json', 'print one JSON object')
    .addOption(timeoutOption())
    .addOption(clusterOption())
    .action((topic: string, options: RestoreOptions) => action(() => runRestore(topic, options, context)))
}

async function runRestore(topic: string, options: RestoreOptions, context: CommandContext): Promise<number> {
  const { dir, namespace, cluster, timeout, credentials, json, partial = false } = options
  refuseStore({ dir, namespace }, 'restore')
  refuseTier({ dir, namespace })
  const signal = context.interruptible()
  const { requireRestorable, restoreTopic } = await import('@walrus-log/cluster/internal/backup/restore-topic.js')
  const fromBackup = async (backup: Walrus): Promise<RestoredTopic> => {
    const source = await existingTopic(backup, topic)
    const warning = requireRestorable(new NodeFileSystem(), backup.directory, storedConfigOf(source.config), partial)
    if (warning !== undefined) context.stderr.line(`warning: ${warning}`)
    const place = { dir, cluster: cluster.map(nameOf), timeout, credentials }
    return withLog(place, (walrus) => restoreTopic(source, walrus, signal), { signal })
  }
  const { restored, there } = await withLog({ dir, namespace }, fromBackup, { readOnly: true })
  const before = there === 0 ? '' : `, after ${count(there)} already present`
  const text = `${counted(restored, 'record')} of ${topic} restored${before}`
  context.stdout.line(json ? JSON.stringify({ topic, restored, there }) : text)
  return signal.aborted ? EXIT_INTERRUPTED : EXIT_OK
}
