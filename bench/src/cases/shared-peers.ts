import { atLeast, type Figure, figureOf } from '../figure.js'
import { Team } from '../queues/team.js'
import { runWarmRounds } from '../rounds.js'
import type { Case } from './case.js'

const PROCESSES = 4
/** At a few hundred jobs a second, V8 needs this long to optimize the code of all threads. */
const FIRST_WARM_UP_MS = 15_000
const WARM_UP_MS = 3000
const PEERS = ['better-sqlite3', 'bullmq'] as const

export const sharedPeers: Case = {
  name: 'shared-peers',
  about: 'four processes that append durably and consume, against better-sqlite3 and against BullMQ on Redis',
  isOptional: true,
  async run(settings) {
    const teams = (['walrus', ...PEERS] as const).map((engine) => ({ engine, team: new Team() }))
    const figures: Figure[] = []
    try {
      for (const { engine, team } of teams) await team.start(settings, engine, PROCESSES)
      for (const callers of [1, 25, 250]) {
        const name = `shared-peers/${callers}`
        const runs = teams.map(({ engine, team }) => [engine, (ms: number) => team.jobsPerSecond(callers, ms)])
        const samples = await runWarmRounds(
          settings,
          name,
          Object.fromEntries(runs),
          callers === 1 ? FIRST_WARM_UP_MS : WARM_UP_MS,
        )
        const common = { unit: 'jobs/s', values: samples['walrus'], target: atLeast(1) }
        for (const peer of PEERS)
          figures.push(figureOf({ ...common, name: `${name}-${peer}`, against: peer, baselines: samples[peer] }))
      }
    } finally {
      await Promise.all(teams.map(({ team }) => team.stop()))
    }
    return figures
  },
}
