import { formatRatio } from '../../report.js'
import type { Machine, Part, Results } from '../results.js'
import { compare, roundsOf, workloadOf } from '../statistics.js'
import type { Workload } from '../workload.js'
import type { Chart } from './chart.js'
import { REASONS, rivalsOf } from './reasons.js'

export const joined = (sections: readonly string[]): string =>
  `${sections.filter((section) => section !== '').join('\n\n')}\n`

export const measuredOf = (results: Results): Workload[] =>
  results.settings.workloads.filter((workload) => isMeasured(results, workload))

function isMeasured(results: Results, { name }: Workload): boolean {
  return results.peers.some((peer) => workloadOf(peer, name)?.rounds.some((round) => round !== null))
}

/** Whether the chart belongs to this workload alone, judging by its name. */
export const isOf = ({ name }: Workload, chart: Chart): boolean => chart.name === `rate-${name}`

export function machineWords({ date, processor, cores, memoryBytes, system, fileSystem, node }: Machine): string {
  return `${date}. ${processor}, ${cores} cores, ${Math.round(memoryBytes / 2 ** 30)} GiB of memory, ${system}, ${fileSystem}, Node ${node}.`
}

export const NOT_MEASURED = 'This workload has not been measured yet.'

/** The lines below a part's table. */
export function conditionsOfPart({ machine, versions }: Part<unknown>, rounds: number): string {
  const measured = Object.entries(versions).map((entry) => entry.join(' '))
  return `Medians over ${countOf(rounds)}, with their range. ${measured.join(', ')}.\n${machineWords(machine)}`
}

/** Names the peers that are faster, in one paragraph for each reason. */
export function winnersOf(results: Results, { name }: Workload): string[] {
  const ours = roundsOf(results, results.peers[0].name, name)
  const byReason = new Map<string, string[]>()
  for (const peer of rivalsOf(results)) {
    const rounds = workloadOf(peer, name)?.rounds ?? []
    const rate = compare(rounds, ours, ({ recordsPerSecond }) => recordsPerSecond)
    if (rate?.ratio == null || rate.ratio <= 1) continue
    const reason = REASONS[name]?.[peer.name] ?? 'The reason is not known yet.'
    const line = `**${peer.title} is faster here** (${times(rate.ratio)} times our rate).`
    byReason.set(reason, [...(byReason.get(reason) ?? []), line])
  }
  return [...byReason].map(([reason, lines]) => [...lines, reason].join(' '))
}

export const times = (ratio: number | null): string => (ratio === null ? '' : formatRatio(ratio))
export const capital = (text: string): string => text[0].toUpperCase() + text.slice(1)
export const countOf = (rounds: number): string => (rounds === 1 ? 'one round' : `${rounds} rounds`)
