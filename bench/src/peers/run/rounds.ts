import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { formatDisturbance } from '../../machine.js'
import type { Workload } from '../workload.js'
import type { Contender, Progress } from './contenders.js'
import { estimateSeconds } from './estimate.js'
import { type Measurement, type MeasureSettings, measure } from './measure.js'
import { formatDuration, type Step } from './plan.js'
import { SyncCounter } from './syncs.js'

/** `payloadsOf` writes a workload's payload file and returns its path. */
export type RoundSettings = MeasureSettings & { payloadsOf(workload: Workload): string }

/** A peer is dropped only after this many failures, because a single failure may be transient. */
const FAILURES_MAX = 2

export interface Limits {
  /** Time limit in seconds from now. A round starts only if it is expected to finish within it. */
  secondsMax: number
  /** Called after each round. At that point the results contain only complete rounds. */
  keep(): void
}

/** Alternates between the orders A B C and C B A, so that a peer does not always have the same predecessor. */
export function inOrderOf<Member>(round: number, members: readonly Member[]): Member[] {
  return round % 2 === 0 ? [...members] : [...members].reverse()
}

/** Runs the plan's rounds, one peer at a time. */
export async function runRounds(
  contenders: readonly Contender[],
  plan: readonly Step[],
  settings: RoundSettings,
  { secondsMax, keep }: Limits,
  progress: Progress,
): Promise<void> {
  const secondsOf = (workload: Workload): number => estimateSeconds(contenders, workload, settings)
  const endMs = performance.now() + secondsMax * 1000
  for (const [index, step] of plan.entries()) {
    const secondsLeft = (endMs - performance.now()) / 1000
    if (secondsOf(step.workload) > secondsLeft) {
      progress(`${step.workload.name}, round ${step.round + 1}: skipped for lack of time`)
      continue
    }
    const seconds = plan.slice(index).reduce((sum, { workload }) => sum + secondsOf(workload), 0)
    progress(`${step.workload.name}, round ${step.round + 1}; about ${formatDuration(seconds)} remaining`)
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

/** Runs each peer once under strace, for each workload that syncs. Only the call counts are kept, because strace distorts the rate. */
export async function countSyncs(
  contenders: readonly Contender[],
  workloads: readonly Workload[],
  settings: RoundSettings,
  progress: Progress,
): Promise<void> {
  for (const workload of workloads) {
    for (const { peer, installed, results } of contenders) {
      const found = results.workloads.find((some) => some.workload === workload.name)!
      if (found.unable !== undefined || workload.durability === 'none') continue
      const counter = new SyncCounter(mkdtempSync(join(settings.directory, 'calls-')))
      try {
        const payloads = settings.payloadsOf(workload)
        const { records } = await measure(peer.name, installed, workload, { ...settings, payloads }, counter)
        found.syncs = { calls: counter.calls, records }
        progress(`${workload.name}: ${peer.name} acknowledged ${records} records with ${JSON.stringify(counter.calls)}`)
      } catch (error) {
        progress(`${workload.name}: ${peer.name} failed under strace: ${(error as Error).message}`)
      }
    }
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
