import { formatDisturbance } from '../../machine.js'
import type { Results } from '../results.js'
import { workloadOf } from '../statistics.js'
import type { Workload } from '../workload.js'
import type { Contender, Progress } from './contenders.js'
import { type Measurement, type MeasureSettings, measure } from './measure.js'

/** `payloadsOf` writes a workload's payload file and returns its path. */
export type RoundSettings = MeasureSettings & { payloadsOf(workload: Workload): string }

/** A peer is dropped only after this many failures, because a single failure may be transient. */
const FAILURES_MAX = 2

/** One round of one workload, in which the peers run one after another. */
interface Step {
  workload: Workload
  /** Zero-based. */
  round: number
}

/** The rounds that `results` still lack. The workloads alternate, so that all have about as many rounds if the run is interrupted. */
export function planOf({ settings, peers }: Results, workloads: readonly Workload[]): Step[] {
  return Array.from({ length: settings.rounds }, (_, round) => round).flatMap((round) =>
    workloads
      .filter(({ name }) => peers.every((peer) => (workloadOf(peer, name)?.rounds.length ?? 0) <= round))
      .map((workload) => ({ workload, round })),
  )
}

/** Alternates between the orders A B C and C B A, so that a peer does not always have the same predecessor. */
export function inOrderOf<Member>(round: number, members: readonly Member[]): Member[] {
  return round % 2 === 0 ? [...members] : [...members].reverse()
}

/** Runs the plan's rounds, one peer at a time. Calls `keep` after each, when the results contain only complete rounds. */
export async function runRounds(
  contenders: readonly Contender[],
  plan: readonly Step[],
  settings: RoundSettings,
  keep: () => void,
  progress: Progress,
): Promise<void> {
  for (const [index, step] of plan.entries()) {
    progress(`${step.workload.name}, round ${step.round + 1} (${index + 1} of ${plan.length})`)
    for (const contender of inOrderOf(step.round, contenders)) await runOnce(contender, step, settings, progress)
    keep()
  }
}

/** A failed run is recorded as null. A peer that has never succeeded is dropped after `FAILURES_MAX` rounds. */
async function runOnce(
  { peer, installed, results }: Contender,
  { workload, round }: Step,
  settings: RoundSettings,
  progress: Progress,
): Promise<void> {
  const found = results.workloads.find((some) => some.workload === workload.name)!
  if (found.unable !== undefined) return
  // Rounds are compared by index, so pad the rounds that this peer missed.
  while (found.rounds.length < round) found.rounds.push(null)
  try {
    const payloads = settings.payloadsOf(workload)
    const measurement = await measure(peer.name, installed, workload, { ...settings, payloads })
    found.rounds.push(measurement)
    progress(`  ${peer.name} ${describe(measurement)}`)
  } catch (error) {
    found.rounds.push(null)
    const message = (error as Error).message
    progress(`  ${peer.name} failed: ${message}`)
    const hasSucceeded = found.rounds.some((earlier) => earlier !== null)
    if (!hasSucceeded && found.rounds.length >= FAILURES_MAX) found.unable = `failed: ${message}`
  }
}

function describe({ recordsPerSecond, bytes, seconds, replayPerSecond, usage, disturbance }: Measurement): string {
  const whole = (value: number): string => Math.round(value).toLocaleString('en-US')
  const cpu = usage === null ? '' : `, ${(usage.cpuSeconds / seconds).toFixed(2)} cores`
  const megabytes = (bytes / seconds / 1e6).toFixed(0)
  return (
    `${whole(recordsPerSecond)} records/s, ${megabytes} MB/s, replay ${whole(replayPerSecond)}/s${cpu} ` +
    `(${formatDisturbance(disturbance)})`
  )
}
