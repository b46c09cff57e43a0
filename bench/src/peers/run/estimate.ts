import type { Workload } from '../workload.js'
import type { Contender } from './contenders.js'
import type { MeasureSettings } from './measure.js'

/** Overhead per run: starting and stopping processes, reading the warm-up back, warming memory, and deleting files. */
const OVERHEAD_SECONDS = 2
/** Replay time as a fraction of write time. */
const REPLAY_SHARE = 0.5

/** Estimates the duration of one round. Uses each peer's earlier rounds, or the settings for a peer that has none. */
export function estimateSeconds(
  contenders: readonly Contender[],
  workload: Workload,
  settings: Pick<MeasureSettings, 'seconds' | 'warmUpSeconds'>,
): number {
  return contenders.reduce((sum, { installed, results }) => {
    const found = results.workloads.find((some) => some.workload === workload.name)
    if (found === undefined || found.unable !== undefined) return sum
    const measured = found.rounds.flatMap((round) => (round === null ? [] : [round.wholeSeconds]))
    if (measured.length > 0) return sum + measured.reduce((total, seconds) => total + seconds, 0) / measured.length
    const warmUpSeconds = installed.warmUpSeconds ?? settings.warmUpSeconds
    // `tail` has a second, paced warm-up.
    const warmUps = workload.kind === 'tail' ? 2 : 1
    return (
      sum + OVERHEAD_SECONDS + warmUps * warmUpSeconds + writingSeconds(workload, settings.seconds) * (1 + REPLAY_SHARE)
    )
  }, 0)
}

function writingSeconds({ kind, loads = [], seconds: own }: Workload, seconds: number): number {
  // The replay of `tail` takes almost no time.
  if (kind === 'tail') return (seconds * loads.length) / (1 + REPLAY_SHARE)
  // `steady` has no replay.
  if (kind === 'steady') return (seconds + (own ?? seconds)) / (1 + REPLAY_SHARE)
  // Cap the estimate at the default run length, because most peers reach a workload's byte limit long before its own time limit.
  return Math.min(own ?? seconds, seconds)
}
