// `walrus cluster rebalance`: shows the balancing plan and its progress, waits for it to finish, and turns balancing off and on.

import type { BalanceStatus } from '@walrus-log/cluster/internal/balancing/status.js'
import { isWalrusError } from '@walrus-log/core'
import { type Command, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext } from '../context.js'
import { EXIT_FAILED, EXIT_OK, isDenial } from '../exit-code.js'
import { clusterFlags } from '../options/hints.js'
import { parseSeconds } from '../options/option-values.js'
import { jsonOfResponse } from '../output/json-keys.js'
import { count, counted } from '../output/numbers.js'
import type { Output } from '../output/output.js'
import { renderTable } from '../output/table.js'
import {
  ALIVE_S,
  awaitAnswer,
  type ClusterOptions,
  chooseNode,
  clusterOption,
  nodeAt,
  WAIT_NOTICE_MS,
} from '../text-protocol/ask.js'

interface RebalanceOptions extends ClusterOptions {
  on?: boolean
  off?: boolean
  json?: boolean
  wait?: number
}

const POLL_MS = 500
const MOVES_SHOWN_MAX = 20

export function addRebalance(cluster: Command, context: CommandContext, action: CommandAction): void {
  cluster
    .command('rebalance')
    .description('show the plan and the progress of balancing, which spreads replicas and leases evenly over the nodes')
    .addOption(new Option('--off', 'switch balancing off for the whole cluster').conflicts(['on', 'wait']))
    .option('--on', 'switch it on again')
    .option(
      '--wait <seconds>',
      'wait up to this long until the cluster is balanced; exit code 1 if it is not',
      parseSeconds,
    )
    .option('--json', 'print one JSON object')
    .addOption(clusterOption())
    .action(({ on, off, json, wait, ...given }: RebalanceOptions) =>
      action(async () => {
        if (on || off) {
          const options = await chooseNode({ ...given, timeout: ALIVE_S })
          await awaitAnswer((await nodeAt(options)).setBalancing(on === true), { cluster: options.cluster }, context)
        }
        const status = wait === undefined ? await fetchStatus(given) : await waitFor(given, wait, context)
        context.stdout.line(
          json
            ? jsonOfResponse(status)
            : textOf(status, clusterFlags(given.cluster[0], context.givenCredentials), context.stdout),
        )
        return wait === undefined || status.isBalanced ? EXIT_OK : EXIT_FAILED
      }),
    )
}

async function fetchStatus(options: ClusterOptions, timeout = ALIVE_S): Promise<BalanceStatus> {
  return (await nodeAt(await chooseNode({ ...options, timeout }))).balance(false)
}

/** Waits for balancing to finish. Returns early if balancing is off, because nothing would change. */
async function waitFor(options: ClusterOptions, seconds: number, { stderr }: CommandContext): Promise<BalanceStatus> {
  const endMs = performance.now() + seconds * 1000
  let printed = { text: '', atMs: performance.now() }
  for (;;) {
    const leftMs = endMs - performance.now()
    // Tolerate errors for a while, because the queried node, or the node that plans the moves, may be restarting.
    const seen = await fetchStatus(options, Math.min(Math.max(leftMs / 1000, 1), ALIVE_S)).catch(
      (error: Error) => error,
    )
    if (seen instanceof Error) {
      if (leftMs <= 0 || !isWalrusError(seen) || isDenial(seen) || seen.code === 'UNKNOWN_MESSAGE') throw seen
    } else if (leftMs <= 0 || seen.isBalanced || !seen.isEnabled) return seen
    const text = seen instanceof Error ? seen.message : [progressText(seen), ...seen.waitingFor].join('; ')
    if (text !== printed.text && performance.now() - printed.atMs > WAIT_NOTICE_MS) {
      stderr.line(`waiting: ${text}`)
      printed = { text, atMs: performance.now() }
    }
    await new Promise((resolve) => setTimeout(resolve, POLL_MS))
  }
}

function progressText({ isBalanced, movesLeft, movesDone }: BalanceStatus): string {
  if (isBalanced) return 'the cluster is balanced'
  return movesLeft === 0 ? 'no move is planned yet' : `${counted(movesLeft, 'move')} left, ${count(movesDone)} done`
}

function textOf(status: BalanceStatus, flag: string, output: Pick<Output, 'colours' | 'columns'>): string {
  const { isEnabled, nodes, moves, movesLeft, waitingFor } = status
  const change = (from: number | string, to: number | string): string => (from === to ? `${from}` : `${from} -> ${to}`)
  const hasZones = nodes.some(({ zone }) => zone !== undefined)
  const nodeRows = nodes.map(({ id, zone = '', replicas, replicasPlanned, leases, leasesPlanned }) => [
    String(id),
    ...(hasZones ? [zone] : []),
    change(replicas, replicasPlanned),
    change(leases, leasesPlanned),
  ])
  const moveRows = moves.slice(0, MOVES_SHOWN_MAX).map(({ partition, from, to, reason, isRunning }) => {
    const replicas = change(from.copies.join(' '), to.copies.join(' '))
    return [partition, replicas, change(from.holder, to.holder), reason, isRunning ? 'running' : 'planned']
  })
  const unlisted = movesLeft - moveRows.length
  return [
    renderTable(['node', ...(hasZones ? ['zone'] : []), 'replicas', 'leases'], nodeRows, output),
    ...(movesLeft > 0 ? [renderTable(['partition', 'replicas', 'leader', 'reason', 'state'], moveRows, output)] : []),
    ...(unlisted > 0 ? [`and ${count(unlisted)} more`] : []),
    progressText(status),
    ...waitingFor.map((reason) => `waiting: ${reason}`),
    ...(isEnabled ? [] : [`balancing is off; 'walrus cluster rebalance --on${flag}' switches it on`]),
  ].join('\n')
}
