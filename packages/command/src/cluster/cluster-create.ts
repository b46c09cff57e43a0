// `walrus cluster create`: prepares the directory of a new cluster's first node.

import { NODE_DEFAULTS, NODE_ID_MAX } from '@walrus-log/cluster/internal/node/options.js'
import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext } from '../context.js'
import { EXIT_OK } from '../exit-code.js'
import { countFrom } from '../options/option-values.js'

export function addCreate(cluster: Command, { stdout, stderr }: CommandContext, action: CommandAction): Command {
  return cluster
    .command('create')
    .description("prepare the directory of a new cluster's first node; run it once, before that node starts")
    .option('--node-id <id>', 'id of that node', countFrom(1, NODE_ID_MAX), NODE_DEFAULTS.nodeId)
    .option('--data-dir <directory>', "that node's data directory", NODE_DEFAULTS.dataDir)
    .action(({ nodeId, dataDir }: { nodeId: number; dataDir: string }) =>
      action(async () => {
        const [{ prepareFounder }, { requireLocalDataDir, unadoptedWarnings }, { thisMachine }] = await Promise.all([
          import('@walrus-log/cluster/internal/node/membership/identity.js'),
          import('@walrus-log/cluster/internal/node/run-node.js'),
          import('@walrus-log/cluster/internal/machine.js'),
        ])
        requireLocalDataDir(dataDir)
        for (const warning of unadoptedWarnings({ dataDir, nodeId })) stderr.line(`warning: ${warning}`)
        prepareFounder(thisMachine, dataDir, nodeId)
        stdout.line(`node ${nodeId} creates the cluster at its next start. Start every node with --join, this one too.`)
        return EXIT_OK
      }),
    )
}
