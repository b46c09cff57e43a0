import { median } from '../figure.js'
import type { PeerResults, Results, WorkloadResults } from './results.js'
import type { Measurement } from './run/measure.js'

export interface Summary {
  /** The number of rounds that have a value. */
  rounds: number
  median: number
  average: number
  least: number
  most: number
}

export interface Comparison extends Summary {
  /** The median per-round ratio of the peer's value to ours, over the rounds that both completed. Noise in a round affects both alike. */
  ratio: number | null
  ratioSpread: [number, number] | null
  /** The per-round values and ratios. */
  values: number[]
  ratios: number[]
}

export function summarize(values: readonly number[]): Summary | undefined {
  if (values.length === 0) return undefined
  return {
    rounds: values.length,
    median: median(values),
    average: values.reduce((sum, value) => sum + value, 0) / values.length,
    least: Math.min(...values),
    most: Math.max(...values),
  }
}

type Rounds = readonly (Measurement | null)[]

/**
 * Summarizes one of a peer's metrics over the rounds, and compares it with ours. Returns undefined unless most of the completed rounds have
 * the metric, so that a peer is not judged by a few of its rounds.
 */
export function compare(
  rounds: Rounds,
  ours: Rounds,
  of: (measurement: Measurement) => number | null,
): Comparison | undefined {
  const valueAt = (some: Rounds, round: number): number | null => {
    const measurement = some[round] ?? null
    return measurement === null ? null : of(measurement)
  }
  const values: number[] = []
  const ratios: number[] = []
  for (let round = 0; round < rounds.length; round++) {
    const value = valueAt(rounds, round)
    if (value === null) continue
    values.push(value)
    const own = valueAt(ours, round)
    if (own !== null && own > 0) ratios.push(value / own)
  }
  const summary = summarize(values)
  if (summary === undefined || 2 * values.length <= rounds.filter((round) => round !== null).length) return undefined
  const isCompared = ratios.length > 0
  return {
    ...summary,
    values,
    ratios,
    ratio: isCompared ? median(ratios) : null,
    ratioSpread: isCompared ? [Math.min(...ratios), Math.max(...ratios)] : null,
  }
}

export function workloadOf(peer: PeerResults, workload: string): WorkloadResults | undefined {
  return peer.workloads.find((results) => results.workload === workload)
}

export function roundsOf(results: Results, peer: string, workload: string): Rounds {
  const found = results.peers.find(({ name }) => name === peer)
  return (found && workloadOf(found, workload)?.rounds) ?? []
}

/** Records per second from one sample to the next. */
export function ratesOf({ samples, sampleMs }: Pick<Measurement, 'samples' | 'sampleMs'>): number[] {
  return samples.map((count, index) => (count - (index === 0 ? 0 : samples[index - 1])) / (sampleMs / 1000))
}
