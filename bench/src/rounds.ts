import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { warmMemory } from './disk.js'
import { formatDisturbance } from './machine.js'
import { type Settings, scaled } from './settings.js'

/** One side of a comparison. */
export interface Member {
  name: string
  /** How many bytes of memory to warm before each run: as many as the run writes, or 0 if it writes almost nothing. */
  warmBytes: number
  /** Measures once. `directory` is a new path for its files, and is deleted afterwards. */
  run: (directory: string) => Promise<number>
}

/** The most memory to warm. If a run writes more than this, page faults affect only the beginning of the run. */
const WARM_BYTES_MAX = 1.75 * 1024 ** 3
/** Extra memory for a run's threads, lanes and warm-up. */
const WARM_EXTRA_BYTES = 128 * 1024 * 1024

/** How long `runWarmRounds` measures a member. */
const WINDOW_MS = 1_000
const WINDOW_MS_MIN = 200

export type Samples = Record<string, number[]>

/**
 * Measures the members in interleaved rounds: A B C, A B C … Drift in the disk, the background load or the CPU clock affects all members of
 * a round alike, so the ratios are more stable than the absolute numbers.
 */
export async function runRounds(settings: Settings, caseName: string, members: readonly Member[]): Promise<Samples> {
  const samples: Samples = Object.fromEntries(members.map(({ name }) => [name, []]))
  for (let round = 0; round < settings.rounds; round++) {
    for (const [index, member] of members.entries()) {
      const directory = join(settings.directory, `${caseName}-${round}-${index}`)
      const { result: value, disturbance } = await settings.patience.quietly(async () => {
        if (member.warmBytes > 0) {
          warmMemory(settings.directory, Math.min(member.warmBytes + WARM_EXTRA_BYTES, WARM_BYTES_MAX))
        }
        const measured = await member.run(directory)
        await rm(directory, { recursive: true, force: true })
        return measured
      })
      const disturbed = formatDisturbance(disturbance)
      samples[member.name].push(value)
      settings.progress(
        `${caseName} round ${round + 1}/${settings.rounds}: ${member.name} ${formatProgress(value)} (${disturbed})`,
      )
    }
  }
  return samples
}

/** Like `runRounds`, for members that share a log or a cluster. Each member gets an untimed run first, to create files and warm the JIT. */
export async function runWarmRounds(
  settings: Settings,
  caseName: string,
  runs: Record<string, (ms: number) => Promise<number>>,
  warmUpMs: number,
): Promise<Samples> {
  for (const run of Object.values(runs)) await run(scaled(settings, warmUpMs, WINDOW_MS_MIN))
  const ms = scaled(settings, WINDOW_MS, WINDOW_MS_MIN)
  const members = Object.entries(runs).map(([name, run]) => ({ name, warmBytes: 0, run: () => run(ms) }))
  return runRounds(settings, caseName, members)
}

/** Measures each way once to warm the JIT, and then in rounds whose order alternates: A B C, C B A … A disturbed round is repeated whole. */
export async function runAlternating<Way extends string, Result>(
  settings: Settings,
  caseName: string,
  ways: readonly Way[],
  measure: (way: Way) => Promise<Result>,
  summarize: (round: [Way, Result][]) => string = () => 'done',
): Promise<Record<Way, Result[]>> {
  const results = Object.fromEntries(ways.map((way) => [way, [] as Result[]])) as Record<Way, Result[]>
  for (const way of ways) await measure(way)
  for (let round = 0; round < settings.rounds; round++) {
    const { result } = await settings.patience.quietly(async () => {
      const measured: [Way, Result][] = []
      for (const way of round % 2 === 0 ? ways : ways.toReversed()) measured.push([way, await measure(way)])
      return measured
    })
    for (const [way, one] of result) results[way].push(one)
    settings.progress(`${caseName} round ${round + 1}/${settings.rounds}: ${summarize(result)}`)
  }
  return results
}

/** `runAlternating` for rates in records per second. */
export function runAlternatingRounds<Way extends string>(
  settings: Settings,
  caseName: string,
  ways: readonly Way[],
  rateOf: (way: Way) => Promise<number>,
): Promise<Record<Way, number[]>> {
  const summarize = (round: [Way, number][]): string =>
    `records/s ${round.map(([way, rate]) => `${way} ${Math.round(rate)}`).join(', ')}`
  return runAlternating(settings, caseName, ways, rateOf, summarize)
}

function formatProgress(value: number): string {
  return value >= 1e6 ? `${(value / 1e6).toFixed(1)} M/s` : value.toPrecision(4)
}
