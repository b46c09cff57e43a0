import { figureOf, median } from '../figure.js'
import { measureTeams } from '../queues/compare.js'
import type { EngineName } from '../queues/engines.js'
import { Team, type Turn } from '../queues/team.js'
import { formatMarkdownTable, formatNumber, formatRatioCell } from '../report.js'
import type { Case } from './case.js'

const NAME = 'shared-append'
const TITLES = { 'walrus-append': 'a bare append', 'walrus-queue': 'a job', 'better-sqlite3-ids': 'a job in SQLite' }
const FIELDS = ['jobsPerSecond', 'switches', 'cpuMicroseconds'] as const

export const sharedAppend: Case = {
  name: NAME,
  about: 'awaited appends to a shared log from four processes with one caller each, as the ceiling of their jobs',
  isOptional: true,
  async run(settings) {
    const teams = Object.keys(TITLES).map((name) => new Team(name))
    try {
      for (const team of teams) await team.start(settings, team.name as EngineName)
      const turns = await measureTeams(settings, NAME, teams, 1)
      const samples = (team: string, field: keyof Turn): number[] => turns[team].map((turn) => turn[field])
      const figures = teams.map(({ name }) =>
        figureOf({
          name: `${NAME}/${name}`,
          unit: 'calls/s',
          against: TITLES['better-sqlite3-ids'],
          values: samples(name, 'jobsPerSecond'),
          baselines: samples('better-sqlite3-ids', 'jobsPerSecond'),
        }),
      )
      const ours = figures.slice(0, -1)
      const rows = Object.entries(TITLES).map(([name, title], index) => [
        title,
        ...FIELDS.map((field) => formatNumber(median(samples(name, field)))),
        index < ours.length ? formatRatioCell(ours[index]) : '',
      ])
      const headings = ['4 × 1 callers', 'per second', 'context switches each', 'CPU µs each', 'rate / SQLite']
      settings.progress(`\n${formatMarkdownTable(headings, rows)}`)
      return ours
    } finally {
      await Promise.all(teams.map((team) => team.stop()))
    }
  },
}
