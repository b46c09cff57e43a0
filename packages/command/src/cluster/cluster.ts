// `walrus cluster`, with its subcommands `drain` and `remove`.

import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext } from '../context.js'
import { EXIT_OK } from '../exit-code.js'
import { countFrom } from '../options/option-values.js'
import {
  ALIVE_S,
  awaitAnswer,
  type ClusterOptions,
  chooseNode,
  clusterOption,
  type NodeOptions,
  nodeAt,
  timeoutOption,
} from '../text-protocol/ask.js'
import { addCreate } from './cluster-create.js'
import { addRebalance } from './cluster-rebalance.js'
import { addRescue } from './cluster-rescue.js'
import { addSecure } from './cluster-secure.js'
import { addClusterStatus } from './cluster-status.js'
import { addTakeover } from './cluster-takeover.js'

export function addCluster(program: Command, context: CommandContext, action: CommandAction): Command {
  const cluster = program.command('cluster').description('inspect and administer a cluster')
  addCreate(cluster, context, action)
  addClusterStatus(cluster, context, action)
  const nodeCommand = (name: string, description: string) =>
    cluster
      .command(name)
      .description(description)
      .argument('<node>', 'id of the node', countFrom(1, Number.MAX_SAFE_INTEGER))
      .addOption(timeoutOption().default(ALIVE_S))
      .addOption(clusterOption())
  /** Waits for the answer without adding a timeout. The call has its own timeout, whose error explains what may still happen. */
  const withWaitNotice = <Answer>(answer: Promise<Answer>, { cluster }: NodeOptions): Promise<Answer> =>
    awaitAnswer(answer, { cluster }, context)
  nodeCommand('drain', "move a node's leases and replicas to other nodes")
    .option('--undo', 'let the node accept leases and replicas again')
    .action((node: number, { undo, ...given }: ClusterOptions & { undo?: boolean }) =>
      action(async () => {
        const options = await chooseNode(given)
        const anyNode = await nodeAt(options)
        const missing = await withWaitNotice<number | null>(
          undo ? anyNode.undoDrain(node) : anyNode.drain(node),
          options,
        )
        context.stdout.line(
          missing === null ? `node ${node} accepts leases and replicas again` : drainText(node, missing),
        )
        return EXIT_OK
      }),
    )
  nodeCommand('remove', 'remove a node permanently, and rebuild its replicas on other nodes').action(
    (node: number, given: ClusterOptions) =>
      action(async () => {
        const options = await chooseNode(given)
        await withWaitNotice((await nodeAt(options)).remove(node), options)
        context.stdout.line(`node ${node} was removed from the cluster`)
        return EXIT_OK
      }),
  )
  addRebalance(cluster, context, action)
  addRescue(cluster, context, action)
  addTakeover(cluster, context, action)
  addSecure(cluster, context, action)
  return cluster
}

/** The message for a drain. `missing` is the number of nodes that must join before the drained node's replicas can move. */
function drainText(node: number, missing: number): string {
  if (missing === 0)
    return `node ${node} is handing over its leases, and drops its replicas once other nodes have copied them`
  const nodes = missing === 1 ? 'another node joins' : `${missing} more nodes join`
  return `node ${node} is handing over its leases, and keeps its replicas until ${nodes}, because no other node can take them; start one, or revert with --undo`
}
