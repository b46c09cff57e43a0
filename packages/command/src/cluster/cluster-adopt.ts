// `walrus cluster adopt`: turns a single-host log into the first node of a cluster.

import path from 'node:path'
import { NODE_ID_MAX } from '@walrus-log/cluster/internal/node/options.js'
import { checkName, isInternalTopic, shellWord } from '@walrus-log/core'
import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_OK } from '../exit-code.js'
import { actAsLogUser } from '../log/log-user.js'
import { refuseStore } from '../log/mirrored-log.js'
import { countFrom } from '../options/option-values.js'

export function addAdopt(cluster: Command, { stdout, stderr }: CommandContext, action: CommandAction): Command {
  return cluster
    .command('adopt')
    .description('turn a single-host log, with all its data, into the first node of a cluster')
    .option('--node-id <id>', 'id of that node', countFrom(1, NODE_ID_MAX), 1)
    .option('--partial', 'accept a backup that is inconsistent or lacks partitions')
    .action(({ dir, namespace = 'default', nodeId, partial }: CommonOptions & { nodeId: number; partial?: boolean }) =>
      action(async () => {
        checkName('namespace', namespace)
        refuseStore({ dir, namespace }, 'cluster adopt')
        actAsLogUser({ dir, namespace })
        const [{ adopt }, { thisMachine }] = await Promise.all([
          import('@walrus-log/cluster/internal/node/membership/adoption.js'),
          import('@walrus-log/cluster/internal/machine.js'),
        ])
        const onWarning = (warning: string): void => stderr.line(`warning: ${warning}`)
        const topics = adopt(thisMachine, { dataDir: path.resolve(dir), namespace, node: nodeId, partial, onWarning })
        const count = topics.filter(({ name }) => !isInternalTopic(name)).length
        stdout.line(
          `${path.join(dir, namespace)} is now node ${nodeId}, with ${count} ${count === 1 ? 'topic' : 'topics'}. Start it with this command, plus --join with another node's address if you add more:`,
        )
        stdout.line(`walrus serve --node-id ${nodeId} --data-dir ${shellWord(dir)}`)
        return EXIT_OK
      }),
    )
}
