import { join } from 'node:path'
import { atLeast, type Figure, figureOf, median } from '../figure.js'
import { ServedCluster } from '../nodes.js'
import { Team } from '../queues/team.js'
import { formatMarkdownTable, formatNumber, formatRatioCell } from '../report.js'
import type { Case } from './case.js'
import { type Contenders, compareInOneProcess } from './jobs.js'
import { DETAILS, measureTeams } from './shared-peers.js'

const LOADS = [
  { callers: 1, warmUpRounds: 8, aim: 1 },
  { callers: 25, warmUpRounds: 2, aim: 2 },
  { callers: 250, warmUpRounds: 2, aim: 3 },
]
const TITLES: Record<string, string> = { 'walrus-queue': 'Walrus', 'bullmq-ids': 'BullMQ' }

export const queueShared: Case = {
  name: 'queue-shared',
  about: 'four processes on one queue, with ids and stored results, against BullMQ on Redis',
  isOptional: true,
  async run(settings) {
    const teams = [new Team('walrus-queue'), new Team('bullmq-ids')]
    const figures: Figure[] = []
    const rows: string[][] = []
    try {
      await teams[0].start(settings, 'walrus-queue')
      await teams[1].start(settings, 'bullmq-ids')
      for (const load of LOADS) {
        const results = await measureTeams(settings, 'queue-shared', teams, load)
        const [values, baselines] = teams.map(({ name }) => results(name, 'jobsPerSecond'))
        const name = `queue-shared/${load.callers}`
        figures.push(
          figureOf({ name, unit: 'jobs/s', against: 'BullMQ', values, baselines, target: atLeast(load.aim) }),
        )
        for (const team of teams) {
          const medianOf = (field: Parameters<typeof results>[1]): string =>
            formatNumber(median(results(team.name, field)))
          const ratio = team === teams[0] ? '' : formatRatioCell(figures.at(-1)!)
          const details = DETAILS.map(({ field }) => medianOf(field))
          rows.push([`${load.callers}`, TITLES[team.name], medianOf('jobsPerSecond'), ratio, ...details])
        }
      }
      const headings = ['callers', 'queue', 'jobs/s', 'Walrus / BullMQ', ...DETAILS.map(({ heading }) => heading)]
      settings.progress(`\n${formatMarkdownTable(headings, rows, 2)}`)
      return figures
    } finally {
      await Promise.all(teams.map((team) => team.stop()))
    }
  },
}

export const queueAlone: Case = {
  name: 'queue-alone',
  about: 'one process on a queue in a plain log, a shared log and three nodes, against BullMQ and pg-boss',
  isOptional: true,
  async run(settings) {
    const cluster = new ServedCluster(join(settings.directory, 'queue-cluster'))
    try {
      for (const id of [1, 2, 3]) await cluster.start(id)
      const addresses = [...cluster.nodes.values()].map(({ clientPort }) => `127.0.0.1:${clientPort}`)
      const contenders: Contenders = {
        plain: { title: 'Walrus', engine: 'walrus-queue' },
        limits: { title: 'Walrus with tenants', engine: 'walrus-queue', hasLimits: true },
        shared: { title: 'Walrus, shared log', engine: 'walrus-queue', isShared: true },
        nodes: { title: 'Walrus, three nodes', engine: 'walrus-queue', addresses },
        bullmq: { title: 'BullMQ', engine: 'bullmq', hasIds: true },
        'pg-boss': { title: 'pg-boss', engine: 'pg-boss', hasIds: true },
      }
      const pairs = [...['plain', 'limits', 'shared', 'nodes'].map((ours) => [ours, 'bullmq']), ['plain', 'pg-boss']]
      return await compareInOneProcess(settings, { name: 'queue-alone', contenders, pairs })
    } finally {
      await cluster.end()
    }
  },
}
