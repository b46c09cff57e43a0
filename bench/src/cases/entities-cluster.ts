import { join } from 'node:path'
import type { Walrus } from 'walrus-log'
import { keyOf, openCustomers, PATIENT } from '../entities/customers.js'
import { atLeast, type Figure, figureOf } from '../figure.js'
import { withCluster } from '../nodes.js'
import { runWarmRounds } from '../rounds.js'
import type { Settings } from '../settings.js'
import { closedLoop } from '../workers/closed-loop.js'
import type { Case } from './case.js'

const NAME = 'entities-cluster'
const AIMS = [
  { callers: 1, share: 0.2 },
  { callers: 100, share: 0.15 },
]
const KEYS = 100
const WARM_UP_MS = 2_500

async function measure(settings: Settings, walrus: Walrus): Promise<Figure[]> {
  const customers = await openCustomers(walrus, { partitions: 1 })
  const producer = (await walrus.topic('plain', { codec: 'msgpack' })).producer()
  const keys = Array.from({ length: KEYS }, (_, number) => keyOf(number))
  let paid = 0
  const calls = {
    appends: (caller: number) => producer.append({ cents: 1 }, { key: keys[caller] }),
    asks(caller: number) {
      paid++
      return customers.get(keys[caller]).ask.with(PATIENT).pay(1)
    },
  }
  const runs: Record<string, (ms: number) => Promise<number>> = {}
  for (const { callers } of AIMS)
    for (const [what, call] of Object.entries(calls))
      runs[`${what} of ${callers}`] = async (ms) => (await closedLoop({ clients: callers, ms }, call)).perSecond
  const samples = await runWarmRounds(settings, NAME, runs, WARM_UP_MS)
  await settings.profiler?.stop()
  const balances = await Promise.all(keys.map((key) => customers.get(key).ask.with(PATIENT).balance()))
  const cents = balances.reduce((sum, own) => sum + own)
  if (cents !== paid) throw new Error(`${NAME}: the customers have ${cents} cents, but ${paid} were paid`)
  return AIMS.map(({ callers, share }) =>
    figureOf({
      name: `${NAME}/${callers}`,
      unit: '/s',
      against: 'as many callers that wait for appends of the same key and value',
      values: samples[`asks of ${callers}`],
      baselines: samples[`appends of ${callers}`],
      target: atLeast(share),
      note: 'one event each; one partition on both sides',
    }),
  )
}

export const entitiesCluster: Case = {
  name: NAME,
  about: 'asks to entities on three nodes, from 1 and 100 closed-loop callers: against appends',
  run: (settings) => withCluster(join(settings.directory, NAME), [], (walrus) => measure(settings, walrus)),
}
