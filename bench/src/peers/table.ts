import { formatRatio } from '../report.js'
import type { Peer } from './peer.js'
import type { PeerResults, Results } from './results.js'
import { compare, roundsOf, workloadOf } from './statistics.js'
import type { Workload } from './workload.js'

/** Formats the results for a terminal. */
export function formatResults(results: Results): string {
  return results.settings.workloads.map((workload) => formatWorkload(results, workload)).join('\n\n')
}

function formatWorkload(results: Results, { name, title }: Workload): string {
  const ours = roundsOf(results, results.peers[0].name, name)
  const lines = results.peers.map((peer) => `  ${peer.name.padEnd(26)} ${formatPeer(peer, name, ours)}`)
  return [title, ...lines].join('\n')
}

function formatPeer(peer: PeerResults, workload: string, ours: ReturnType<typeof roundsOf>): string {
  if (peer.missing !== undefined) return `not installed: ${peer.missing}`
  const found = workloadOf(peer, workload)
  if (found === undefined || found.unable !== undefined) return `not run: ${found?.unable ?? ''}`
  const rate = compare(found.rounds, ours, ({ recordsPerSecond }) => recordsPerSecond)
  const replay = compare(found.rounds, ours, ({ replayPerSecond }) => replayPerSecond)
  if (rate === undefined) return 'no round succeeded'
  const times = (ratio: number | null): string => (ratio === null ? '' : `ours is ${formatRatio(1 / ratio)} times`)
  return (
    `${formatWhole(rate.median).padStart(11)} records/s  ${times(rate.ratio).padEnd(22)}  ` +
    `replay ${formatWhole(replay?.median ?? 0).padStart(11)}/s  ${times(replay?.ratio ?? null)}`
  )
}

export function formatList(peers: readonly Peer[], workloads: readonly Workload[]): string {
  const all = [...peers, ...workloads]
  const width = Math.max(...all.map(({ name }) => name.length))
  const line = ({ name, title }: { name: string; title: string }): string => `  ${name.padEnd(width)}  ${title}`
  return ['peers', ...peers.map(line), '', 'workloads', ...workloads.map(line)].join('\n')
}

export function formatWhole(value: number): string {
  return Math.round(value).toLocaleString('en-US')
}
