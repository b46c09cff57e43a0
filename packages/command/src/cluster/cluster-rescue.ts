// `walrus cluster rescue`: recovers a partition that has lost a majority of its replicas.

import type { RescueResult } from '@walrus-log/cluster/internal/net/calls/node-calls.js'
import { CURSOR_TOPIC } from '@walrus-log/core'
import { Argument, type Command, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext } from '../context.js'
import { EXIT_OK, EXIT_USAGE } from '../exit-code.js'
import { clusterFlags } from '../options/hints.js'
import { parseCount, parseTopicWord } from '../options/option-values.js'
import { count } from '../output/numbers.js'
import {
  ALIVE_S,
  awaitAnswer,
  type ClusterOptions,
  chooseNode,
  clusterOption,
  nodeAt,
  timeoutOption,
} from '../text-protocol/ask.js'

interface RescueOptions extends ClusterOptions {
  partition: number
  loseFrom?: number
}

export function addRescue(cluster: Command, context: CommandContext, action: CommandAction): void {
  cluster
    .command('rescue')
    .description('recover a partition from its surviving replica, after the others are permanently lost')
    .addArgument(new Argument('<topic>').argParser(parseTopicWord))
    .option(
      '--lose-from <offset>',
      'rescue, and lose the records from this offset on (default: only show what would be lost)',
      parseCount,
    )
    .addOption(new Option('--partition <number>', 'the partition').argParser(parseCount).default(0))
    .addOption(timeoutOption().default(ALIVE_S))
    .addOption(clusterOption())
    .action((topic: string, { partition, loseFrom, ...given }: RescueOptions) =>
      action(async () => {
        const options = await chooseNode(given)
        const node = await nodeAt(options)
        const rescued = node.rescue(topic, partition, loseFrom ?? null)
        const rescue = await awaitAnswer(rescued, { cluster: options.cluster }, context)
        const flag = clusterFlags(options.cluster, context.givenCredentials)
        if (loseFrom === undefined) {
          for (const line of planLines(topic, partition, rescue, flag)) context.stdout.line(line)
          return EXIT_USAGE
        }
        context.stdout.line(
          `${topic}/${partition} continues at offset ${rescue.end} on node ${rescue.node}; its replicas are being rebuilt, and 'walrus cluster wait${flag}' waits for that`,
        )
        return EXIT_OK
      }),
    )
}

function planLines(
  topic: string,
  partition: number,
  { node, end, acknowledged, silent, damaged, mayLoseOlder }: RescueResult,
  flag: string,
): string[] {
  const known =
    acknowledged > end ? `${count(acknowledged - end)} acknowledged records, offsets ${end} to ${acknowledged - 1}` : ''
  const unknown =
    silent.length > 0
      ? `any records from offset ${Math.max(end, acknowledged)} on that only ${nodesText(silent)} had`
      : ''
  const lost = [known, unknown].filter((text) => text !== '').join(', and ') || 'no known records'
  return [
    `The longest reachable replica of ${topic}/${partition} is on node ${node}, and ends at offset ${end}.`,
    `Continuing from it loses ${lost}.`,
    ...(mayLoseOlder ? olderLossLines(topic) : []),
    ...(silent.length > 0 ? [`If the disks of ${nodesText(silent)} still exist, start them instead.`] : []),
    ...(damaged.length > 0 ? [`The files of ${nodesText(damaged)} cannot be used, and will be moved aside.`] : []),
    `Nothing was done. To proceed: walrus cluster rescue ${topic}${partition === 0 ? '' : ` --partition ${partition}`} --lose-from ${end}${flag}`,
  ]
}

function olderLossLines(topic: string): string[] {
  const lines = [
    `It may also lose older state: ${topic} was trimmed, and this replica may lack the records that replaced the trimmed ones.`,
  ]
  if (topic === CURSOR_TOPIC)
    lines.push(
      "Groups may lose their cursors. For 7 days, a group without one begins at the start of its topic, even with from: 'end'.",
      `Kafka's consumers follow their own auto.offset.reset: stop them first, and set lost cursors with 'walrus group reset TOPIC GROUP --to POSITION --cluster HOST:PORT'.`,
    )
  return lines
}

const nodesText = (nodes: readonly number[]): string =>
  `${nodes.length === 1 ? 'node' : 'nodes'} ${nodes.join(' and ')}`
