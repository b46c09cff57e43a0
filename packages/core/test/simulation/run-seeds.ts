import { channel } from 'node:diagnostics_channel'
import { writeSync } from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { FAULT_RATES } from '../model/run-model.js'
import type { Random } from '../support/random.js'
import type { SimulatedDisk } from '../support/simulated-disk.js'
import { SEED_CHANNEL, type SeedProgress } from '../support/waiting.js'

/** Totals over the stories of a range of seeds. */
export interface TortureCounts {
  seeds: number
  actions: number
  recoveries: number
  faults: Map<string, number>
}

export const newCounts = (): TortureCounts => ({ seeds: 0, actions: 0, recoveries: 0, faults: new Map() })

export type Trace = (line: string) => void

const isTortureRun = process.env['WALRUS_TORTURE_SEEDS'] !== undefined
/** `npm run faults torture -- --minutes` gives each simulation a time instead of a number of seeds, and the whole run an end. */
const isTimed = process.env['WALRUS_TORTURE_MS'] !== undefined
const TIME_MS = Number(process.env['WALRUS_TORTURE_MS'])
const END_MS = Number(process.env['WALRUS_TORTURE_END_MS'])
/** The usual seeds are known to cover each case, even a rare one. Random seeds need a wide margin for that. */
const RANDOM_SEEDS_FACTOR = 20
/** Some simulations replace the global clocks. */
const { now } = Date
/** Long runs print their progress at this interval. */
const SEEDS_PER_REPORT = 2000
/** `WALRUS_FIRST_FAILURE=1` stops at the first failing seed. */
const FAILURES_MAX = process.env['WALRUS_FIRST_FAILURE'] === '1' ? 1 : 10

/** Whether enough seeds ran to assert that each fault or outcome occurred, given that the first `seeds` usual ones are enough. */
export const hasEnoughSeeds = (counts: TortureCounts, seeds: number): boolean =>
  counts.seeds >= seeds * (isTimed ? RANDOM_SEEDS_FACTOR : 1)

/**
 * Runs the story for each seed. A story throws if a guarantee is violated. Except under `npm run faults torture`, the fixed seeds in `usual` are
 * used, so a failure points to a code change. `only` is a part of the calling test's path, used to select that test for a replay.
 */
export async function runSeeds(
  usual: { from: number; seeds: number; only: string },
  story: (seed: number, counts: TortureCounts, trace?: Trace) => void | Promise<void>,
): Promise<{ failed: string[]; counts: TortureCounts }> {
  const seeds = Number(process.env['WALRUS_TORTURE_SEEDS'] ?? usual.seeds)
  const from = Number(process.env['WALRUS_TORTURE_FROM'] ?? usual.from)
  const isOne = isTortureRun && seeds === 1
  const counts = newCounts()
  const failed: string[] = []
  const failedSeeds: number[] = []
  const startMs = now()
  const hasMore = (): boolean =>
    isTimed ? counts.seeds === 0 || now() < Math.min(startMs + TIME_MS, END_MS) : counts.seeds < seeds
  const publish = (running?: string): void => {
    const seed = from + counts.seeds - 1
    const progress: SeedProgress = { running, seed, seeds: counts.seeds, ms: now() - startMs, failed: failedSeeds }
    channel(SEED_CHANNEL).publish(progress)
  }
  for (let seed = from; hasMore() && failed.length < FAILURES_MAX; seed++) {
    if (isTortureRun && counts.seeds > 0 && counts.seeds % SEEDS_PER_REPORT === 0)
      print(`${counts.seeds} of ${seeds} seeds`)
    counts.seeds++
    const name = `seed ${seed} (npm run faults torture -- --only ${usual.only} --seeds 1 --from ${seed})`
    publish(name)
    // Resources that a story closed, such as message ports, are freed only on the next turn of the event loop.
    await setImmediate()
    try {
      await story(seed, counts, isOne ? print : undefined)
    } catch (error) {
      // fast-check reports the underlying failure as the error's cause.
      const { cause = error } = error as Error
      const what = isOne ? (cause as Error).stack : `${cause}`
      const context = cause === error ? '' : `\n${(error as Error).message}`
      failed.push(`${name}: ${what}${context}`)
      failedSeeds.push(seed)
      if (isTortureRun || isTimed) print(failed.at(-1)!)
    }
  }
  publish()
  if (isTortureRun) for (const line of countsLines(counts, (now() - startMs) / 1000)) writeSync(1, `${line}\n`)
  return { failed, counts }
}

/** Chooses fault rates. Some stories have only crashes, and others have every kind of fault. */
export function chooseFaults(disk: SimulatedDisk, random: Random): void {
  const kinds = random()
  for (const [fault, rate] of FAULT_RATES) if (random() < kinds) disk.rates.set(fault, rate * random())
}

export function countFaults(disk: SimulatedDisk, { faults }: TortureCounts): void {
  for (const [fault, count] of disk.counts) faults.set(fault, (faults.get(fault) ?? 0) + count)
}

/** Prints synchronously, because the process may die right afterwards. Retries while the pipe is full. */
function print(line: string): void {
  for (;;) {
    try {
      writeSync(2, `${line}\n`)
      return
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error
    }
  }
}

function countsLines({ seeds, actions, recoveries, faults }: TortureCounts, seconds: number): string[] {
  const lines = [
    `${seeds} seeds, ${Math.round(seeds / seconds)} a second; ${actions} actions, ${recoveries} recoveries`,
  ]
  for (const [fault, count] of [...faults].sort(([left], [right]) => left.localeCompare(right))) {
    lines.push(`  ${fault.padEnd(22)}${String(count).padStart(9)}`)
  }
  return lines
}
