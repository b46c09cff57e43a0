import { atLeast, atMost, type Figure, figureOf, median } from '../figure.js'
import { measureTeams } from '../queues/compare.js'
import type { EngineName } from '../queues/engines.js'
import { DETAILS, Team, type Turn } from '../queues/team.js'
import { formatMarkdownTable, formatNumber, formatRatioCell } from '../report.js'
import type { Case } from './case.js'

const NAME = 'shared-peers'
const LOADS = [
  { callers: 1, sqliteAim: 1, switchesAim: 5 },
  { callers: 25, sqliteAim: 1.4 },
  { callers: 250, sqliteAim: 1.8 },
]
const TITLES: Record<string, string> = {
  walrus: 'Walrus',
  earlier: 'Walrus, earlier build',
  'better-sqlite3': 'better-sqlite3',
  bullmq: 'BullMQ',
}

type Load = (typeof LOADS)[number]
/** A team's samples of one field, one for each round. */
type Results = (team: string, field: keyof Turn) => number[]

function rateFigure({ callers, sqliteAim }: Load, results: Results, peer: string): Figure {
  return figureOf({
    name: `${NAME}/${callers}-${peer}`,
    unit: 'jobs/s',
    against: TITLES[peer],
    values: results('walrus', 'jobsPerSecond'),
    baselines: results(peer, 'jobsPerSecond'),
    ...(peer !== 'earlier' && { target: atLeast(peer === 'better-sqlite3' ? sqliteAim : 1) }),
  })
}

function detailFigures({ callers, switchesAim }: Load, results: Results): Figure[] {
  return DETAILS.map(({ field, name, unit }) =>
    figureOf({
      name: `${NAME}/${callers}-${name}`,
      unit,
      against: TITLES['better-sqlite3'],
      values: results('walrus', field),
      baselines: results('better-sqlite3', field),
      on: 'value',
      ...(field === 'switches' && switchesAim !== undefined && { target: atMost(switchesAim) }),
    }),
  )
}

/** The rows of a Markdown table. */
function rowsOf(load: Load, results: Results, teams: Team[]): string[][] {
  return teams.map(({ name }) => [
    `${load.callers}`,
    TITLES[name],
    formatNumber(median(results(name, 'jobsPerSecond'))),
    name === 'walrus' ? '' : formatRatioCell(rateFigure(load, results, name)),
    ...DETAILS.map(({ field }) => formatNumber(median(results(name, field)))),
  ])
}

export const sharedPeers: Case = {
  name: NAME,
  about: 'four processes that append durably and consume, against better-sqlite3 and against BullMQ on Redis',
  isOptional: true,
  async run(settings) {
    const teams: Team[] = []
    const start = (name: string, engine: EngineName, build?: string): Promise<void> => {
      const team = new Team(name)
      teams.push(team)
      return team.start(settings, engine, build)
    }
    try {
      await start('walrus', 'walrus')
      if (settings.earlier !== undefined) await start('earlier', 'walrus', settings.earlier)
      for (const peer of ['better-sqlite3', 'bullmq'] as const) await start(peer, peer)
      const figures: Figure[][] = []
      const rows: string[][][] = []
      for (const load of LOADS) {
        const turns = await measureTeams(settings, NAME, teams, load.callers)
        const results: Results = (team, field) => turns[team].map((turn) => turn[field])
        figures.push(
          teams.slice(1).map(({ name }) => rateFigure(load, results, name)),
          detailFigures(load, results),
        )
        rows.push(rowsOf(load, results, teams))
      }
      const headings = ['callers', 'queue', 'jobs/s', 'Walrus / queue', ...DETAILS.map(({ heading }) => heading)]
      settings.progress(`\n${formatMarkdownTable(headings, rows.flat(), 2)}`)
      return figures.flat()
    } finally {
      await Promise.all(teams.map((team) => team.stop()))
    }
  },
}
