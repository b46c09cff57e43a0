// `walrus cluster status` and `walrus cluster wait`.

import type { PartitionStatus } from '@walrus-log/cluster/internal/net/calls/node-calls.js'
import { isWalrusError } from '@walrus-log/core'
import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext } from '../context.js'
import { EXIT_FAILED, EXIT_OK, isDenial } from '../exit-code.js'
import { parseSeconds } from '../options/option-values.js'
import { jsonOfResponse } from '../output/json-keys.js'
import { count } from '../output/numbers.js'
import type { Output } from '../output/output.js'
import { renderTable } from '../output/table.js'
import {
  ALIVE_S,
  type ClusterOptions,
  chooseNode,
  clusterOption,
  isFinal,
  type NodeOptions,
  nodeAt,
  WAIT_NOTICE_MS,
} from '../text-protocol/ask.js'
import { type ClusterHealth, exitCodeOfHealth, healthOf, refusalText } from './cluster-health.js'
import { securityLines } from './security-text.js'

type Width = Pick<Output, 'colours' | 'columns'>

const POLL_MS = 500
/** How long to allow for a handover, during which the partition has no leader and the replicas' lag is unknown. */
const HAND_OVER_S = 2
/** The minimum timeout of a poll, so that the last poll has time to succeed. */
const POLL_TIMEOUT_S_MIN = 1

export function addClusterStatus(cluster: Command, context: CommandContext, action: CommandAction): void {
  cluster
    .command('status')
    .description(
      'show nodes, partition leaders and replica lag; exit code 1 if part of the cluster accepts no writes, 3 if it is degraded',
    )
    .option('--json', 'print one JSON object')
    .option('--wait <seconds>', 'wait up to this long for all nodes and replicas; exit code 1 on timeout', parseSeconds)
    .addOption(clusterOption())
    .action(({ json, wait, ...options }: ClusterOptions & { json?: boolean; wait?: number }) =>
      action(async () => {
        const health = wait === undefined ? await statusOf(options) : await waitFor(options, wait, context)
        context.stdout.line(json ? jsonOfResponse(health) : textOf(health, context.stdout))
        if (wait === undefined) return exitCodeOfHealth(health)
        return isHealthy(health) ? EXIT_OK : EXIT_FAILED
      }),
    )
  cluster
    .command('wait')
    .description('wait until all nodes are up and every topic has all its replicas')
    .option('--timeout <seconds>', 'fail with exit code 1 after this time', parseSeconds)
    .addOption(clusterOption())
    .action(({ timeout, ...options }: ClusterOptions) =>
      action(async () => {
        const health = await waitFor(options, timeout, context)
        if (isHealthy(health)) return EXIT_OK
        context.stderr.line(`still degraded after ${timeout} s: ${someOf(health.lacks)}`)
        return EXIT_FAILED
      }),
    )
}

const isHealthy = ({ lacks }: ClusterHealth): boolean => lacks.length === 0
const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Gets the status from the first node that responds. */
async function fetchHealth({ cluster: nodes, credentials }: ClusterOptions, timeout = ALIVE_S): Promise<ClusterHealth> {
  const healthAt = async ({ cluster }: Pick<NodeOptions, 'cluster'>): Promise<ClusterHealth> =>
    healthOf(await (await nodeAt({ cluster, credentials, timeout })).status())
  let failure: unknown
  for (const cluster of nodes) {
    try {
      const health = await healthAt({ cluster })
      if (health.nodes.length > 1 || nodes.length === 1) return health
    } catch (error) {
      if (isFinal(error) || !isWalrusError(error)) throw error
      if (!isDenial(failure)) failure = error
      continue
    }
    // A lone node may not be the cluster that the other addresses lead to.
    return healthAt(await chooseNode({ cluster: nodes, credentials, timeout }))
  }
  throw failure
}

async function statusOf(options: ClusterOptions): Promise<ClusterHealth> {
  for (const endMs = performance.now() + HAND_OVER_S * 1000; ; await pause(POLL_MS)) {
    const health = await fetchHealth(options)
    const hasDeadNode = health.nodes.some(({ state }) => state === 'gone')
    if (hasDeadNode || isHealthy(health) || performance.now() > endMs) return health
  }
}

/** Polls until the cluster is healthy or the time runs out, and prints what it is waiting for. */
async function waitFor(
  options: ClusterOptions,
  seconds = Number.POSITIVE_INFINITY,
  { stderr }: CommandContext,
): Promise<ClusterHealth> {
  const beganMs = performance.now()
  let printed = ''
  for (;;) {
    const leftS = seconds - (performance.now() - beganMs) / 1000
    const isLast = leftS * 1000 < POLL_MS
    // Tolerate errors for a while, because the queried node may still be starting.
    const seen = await fetchHealth(options, Math.min(Math.max(leftS, POLL_TIMEOUT_S_MIN), ALIVE_S)).catch(
      (error: Error) => error,
    )
    if (seen instanceof Error) {
      if (isLast || !isWalrusError(seen) || isDenial(seen)) throw seen
    } else if (isLast || isHealthy(seen)) return seen
    const reason = seen instanceof Error ? seen.message : someOf(seen.lacks)
    if (reason !== printed && performance.now() - beganMs > WAIT_NOTICE_MS) {
      stderr.line(`waiting: ${reason}`)
      printed = reason
    }
    await pause(POLL_MS)
  }
}

const SHOWN_MAX = 3

function someOf(texts: readonly string[]): string {
  const more = texts.length > SHOWN_MAX ? ` and ${count(texts.length - SHOWN_MAX)} more` : ''
  return texts.slice(0, SHOWN_MAX).join(', ') + more
}

function textOf(health: ClusterHealth, output: Width): string {
  const { hasMajority, nodes, topics, features = [] } = health
  const hasZones = nodes.some(({ zone }) => zone !== undefined)
  const nodeRows = nodes.map(({ id, address, state, isLeader, neededFor, zone = '' }) => {
    const mayStop = neededFor.length === 0 ? 'yes' : `no: ${someOf(neededFor)} would stop accepting writes`
    const row = [String(id), address, state, isLeader ? 'leader' : '', state === 'gone' ? '' : mayStop]
    return hasZones ? [...row, zone] : row
  })
  const partitionRows = topics.flatMap(({ name, partitions }) =>
    partitions.map((status) => {
      const { partition, holder: leader, lease, copies, first, next } = status
      const offsets = [first, next].map((offset) => String(offset ?? 'no answer'))
      return [name, ...[partition, leader, lease].map(String), copies.join(' '), followerLagText(status), ...offsets]
    }),
  )
  const threadRows = nodes.flatMap(({ id, threads = [] }) =>
    threads.map(({ thread, load, partitions }) => [
      String(id),
      String(thread),
      `${Math.round(load * 100)} %`,
      someOf(partitions) || 'none',
    ]),
  )
  const nodeHead = ['node', 'clients at', 'state', 'metadata', 'may be stopped', ...(hasZones ? ['zone'] : [])]
  const tables = [renderTable(nodeHead, nodeRows, output)]
  if (threadRows.length > 0) tables.push(renderTable(['node', 'thread', 'load', 'partitions'], threadRows, output, 2))
  if (partitionRows.length > 0) {
    const head = ['topic', 'partition', 'leader', 'lease', 'replicas', 'records behind', 'first offset', 'next offset']
    tables.push(renderTable(head, partitionRows, output, 2))
  }
  if (!hasMajority) tables.unshift('no majority: nothing can be stored or changed until more nodes answer\n')
  if (features.length > 0) tables.push(`features in use: ${features.join(', ')}`)
  const refusals = nodes.flatMap(({ id, missingFeatures }) => (missingFeatures ? refusalText(id, missingFeatures) : []))
  return [...tables, ...refusals, ...securityLines(health, Date.now(), output)].join('\n')
}

/** The lag of each follower, including nodes that are about to become replicas. */
function followerLagText({ copies, holder: leader, next, lags }: PartitionStatus): string {
  if (next === null) return 'no answer'
  const silent = copies
    .filter((replica) => replica !== leader && lags[replica] === undefined)
    .map((replica) => `${replica}: unknown`)
  const known = Object.entries(lags).filter(([, records]) => records > 0)
  return [...known.map(([replica, records]) => `${replica}: ${count(records)}`), ...silent].join('; ') || 'none'
}
