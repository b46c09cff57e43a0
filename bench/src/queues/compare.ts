import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { removeTree } from '../disk.js'
import { formatNumber } from '../report.js'
import { type Settings, scaled } from '../settings.js'
import { Team, type TeamSettings, type Turn } from './team.js'

/** SQLite's waiting writers sleep for up to 100 ms, and so finish late. A shorter turn would count that against it. */
export const TURN_MS = 2000
const TURN_MS_MIN = 100

/** The queues that have ids and stored results. */
export const QUEUES = { 'walrus-queue': 'Walrus', 'bullmq-ids': 'BullMQ', 'better-sqlite3-ids': 'SQLite' } as const
export type QueueName = keyof typeof QUEUES
export const QUEUE_NAMES = Object.keys(QUEUES) as QueueName[]

interface RoundSettings extends TeamSettings, Pick<Settings, 'rounds' | 'scale'> {
  /** Overrides `warmUpRoundsOf`. */
  warmUpRounds?: number
  /** Called after each turn, in which the team finished at least `jobs`. */
  checkTurn?(team: string, jobs: number, callers: number): void
}

export interface QueueRun {
  processes: number
  /** In each process. */
  callers: number
  /** One for each round. */
  turns: Record<QueueName, Turn[]>
}

/** With one caller, Walrus's rate triples over six turns, while V8 optimizes the code of all threads. So `--scale` leaves the warm-up alone. */
const warmUpRoundsOf = (callers: number): number => (callers === 1 ? 8 : 2)

/** Each round begins with another team. The warm-up takes turns too, so that no team has rested for longer than the others. */
export async function measureTeams(
  settings: RoundSettings,
  name: string,
  teams: Team[],
  callers: number,
): Promise<Record<string, Turn[]>> {
  const turns = Object.fromEntries(teams.map(({ name }) => [name, [] as Turn[]]))
  const warmUpRounds = settings.warmUpRounds ?? warmUpRoundsOf(callers)
  for (let round = 0; round < warmUpRounds + settings.rounds; round++) {
    const isWarmUp = round < warmUpRounds
    const label = isWarmUp ? 'warm-up' : `round ${round - warmUpRounds + 1}/${settings.rounds}`
    for (let step = 0; step < teams.length; step++) {
      const team = teams[(round + step) % teams.length]
      const ms = isWarmUp ? TURN_MS : scaled(settings, TURN_MS, TURN_MS_MIN)
      const turn = await team.turn(callers, ms)
      settings.checkTurn?.(team.name, (turn.jobsPerSecond * ms) / 1000, callers)
      if (!isWarmUp) turns[team.name].push(turn)
      settings.progress(`${name}/${callers} ${label}: ${team.name} ${formatNumber(turn.jobsPerSecond)}`)
    }
  }
  return turns
}

/** Measures all of `QUEUES` with each number of callers. Begin with one caller, whose warm-up serves the others. */
export async function compareQueues(
  settings: RoundSettings,
  processes: number,
  callerCounts: readonly number[],
): Promise<QueueRun[]> {
  const directory = mkdtempSync(join(settings.directory, 'queues-'))
  const teams = QUEUE_NAMES.map((name) => new Team(name, processes))
  try {
    for (const [index, team] of teams.entries()) await team.start({ ...settings, directory }, QUEUE_NAMES[index])
    const runs: QueueRun[] = []
    for (const callers of callerCounts)
      runs.push({ processes, callers, turns: await measureTeams(settings, `queues-${processes}`, teams, callers) })
    return runs
  } finally {
    await Promise.all(teams.map((team) => team.stop()))
    removeTree(directory)
  }
}
