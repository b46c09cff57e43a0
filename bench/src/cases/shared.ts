import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { atLeast, atMost, type Figure, figureOf } from '../figure.js'
import { runRounds, runWarmRounds } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import type { SharingSteps } from '../workers/sharing-process.js'
import { type StepProcess, startSteps } from '../workers/steps.js'
import type { Case } from './case.js'

/** With one caller, V8 needs this long to optimize the code of all threads. */
const WARM_UP_MS = { 1: 5000, 100: 2000 }
const BULK_RECORDS = 300_000
const BULK_RECORD_BYTES = 750
/** The owner is ended in the middle of this time. */
const PAUSE_WINDOW_MS = 1500

type Sharer = StepProcess<SharingSteps>

const start = (directory: string, mode: 'plain' | 'shared'): Promise<Sharer> =>
  startSteps('./sharing-process.js', [directory, mode])

const WAYS = ['owner', 'other'] as const
const AIMS = {
  awaited: { 1: { owner: 0.7, other: 0.6 }, 100: { owner: 0.7, other: 0.8 } },
  bulk: { owner: 0.9, other: 0.3 },
  read: { owner: 0.9, other: 0.9 },
}

async function rates(settings: Settings, sharers: Record<'plain' | (typeof WAYS)[number], Sharer>): Promise<Figure[]> {
  const all = Object.entries(sharers)
  const figures = (name: string, aims: (typeof AIMS)['bulk'], samples: Record<string, number[]>): Figure[] =>
    WAYS.map((way) =>
      figureOf({
        name: `shared/${name}-${way}`,
        unit: 'records/s',
        against: 'a plain open',
        values: samples[way],
        baselines: samples['plain'],
        target: atLeast(aims[way]),
      }),
    )
  const result: Figure[][] = []
  for (const clients of [1, 100] as const) {
    const runs = all.map(([way, { run }]) => [way, (ms: number) => run('awaited', clients, ms)])
    const samples = await runWarmRounds(
      settings,
      `shared/awaited-${clients}`,
      Object.fromEntries(runs),
      WARM_UP_MS[clients],
    )
    result.push(figures(`awaited-${clients}`, AIMS.awaited[clients], samples))
  }
  const records = scaled(settings, BULK_RECORDS, 1000)
  const reads: Record<string, number[]> = {}
  const members = all.map(([name, { run }]) => ({
    name,
    warmBytes: records * BULK_RECORD_BYTES,
    async run() {
      const rate = await run('bulk', 'bulk', records)
      reads[name] = [...(reads[name] ?? []), await run('read', 'bulk', records)].slice(-settings.rounds)
      await run('remove', 'bulk')
      return rate
    },
  }))
  for (const { run } of members) await run()
  result.push(figures('bulk', AIMS.bulk, await runRounds(settings, 'shared/bulk', members)))
  return [...result, figures('read', AIMS.read, reads)].flat()
}

async function pauses(settings: Settings): Promise<Figure[]> {
  const ends = { kill: (owner: Sharer) => owner.kill(), close: (owner: Sharer) => owner.run('close') }
  const members = Object.entries(ends).map(([name, end]) => ({
    name,
    warmBytes: 0,
    async run(directory: string) {
      const [owner, other] = [await start(directory, 'shared'), await start(directory, 'shared')]
      try {
        const ended = sleep(PAUSE_WINDOW_MS / 2).then(() => end(owner) as Promise<unknown>)
        return (await Promise.all([other.run('pause', PAUSE_WINDOW_MS), ended]))[0]
      } finally {
        await Promise.all([owner.kill(), other.kill()])
      }
    },
  }))
  const samples = await runRounds(settings, 'shared-pause', members)
  return Object.entries({ kill: 500, close: 100 }).map(([name, ms]) =>
    figureOf({ name: `shared/pause-${name}`, unit: 'ms', against: null, values: samples[name], target: atMost(ms) }),
  )
}

export const shared: Case = {
  name: 'shared',
  about:
    'appends and reads in the owner of a shared log and in another process, against a plain open; the pause of a takeover',
  async run(settings) {
    const sharers = {
      plain: await start(join(settings.directory, 'plain'), 'plain'),
      owner: await start(join(settings.directory, 'shared'), 'shared'),
      other: await start(join(settings.directory, 'shared'), 'shared'),
    }
    const figures = await rates(settings, sharers).finally(() =>
      Promise.all(Object.values(sharers).map(({ kill }) => kill())),
    )
    return [...figures, ...(await pauses(settings))]
  },
}
