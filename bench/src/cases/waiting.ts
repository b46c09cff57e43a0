import { join } from 'node:path'
import { Walrus } from 'walrus-log'
import { atLeast, type Figure, figureOf } from '../figure.js'
import { checkCount } from '../fresh-log.js'
import { withCluster } from '../nodes.js'
import { runWarmRounds } from '../rounds.js'
import type { Settings } from '../settings.js'
import { makeValues } from '../values.js'
import { closedLoop } from '../workers/closed-loop.js'
import type { Case } from './case.js'

const CLIENTS = 200
const RECORD_BYTES = 200
const TOPICS = [1, 8, 48, 200]
const WARM_UP_MS = 2_000

/** `aims` is keyed by the number of topics. The clients of a topic share one producer. */
async function measure(
  settings: Settings,
  name: string,
  walrus: Walrus,
  aims: Record<number, number>,
): Promise<Figure[]> {
  const topics = await Promise.all(
    Array.from({ length: Math.max(...TOPICS) }, (_, index) => walrus.topic<Uint8Array>(`t${index}`)),
  )
  const producers = topics.map((topic) => topic.producer())
  const values = makeValues(RECORD_BYTES)
  let sent = 0
  const over = (count: number) => async (ms: number) => {
    const append = (client: number) => producers[client % count].append(values[sent++ % values.length])
    return (await closedLoop({ clients: CLIENTS, ms }, append)).perSecond
  }
  const runs = Object.fromEntries(TOPICS.map((count) => [`over ${count}`, over(count)]))
  const samples = await runWarmRounds(settings, name, runs, WARM_UP_MS)
  await settings.profiler?.stop()
  await checkCount(topics, sent)
  return TOPICS.slice(1).map((count) =>
    figureOf({
      name: `${name}/${count}`,
      unit: 'records/s',
      against: 'the same clients on one topic',
      values: samples[`over ${count}`],
      baselines: samples['over 1'],
      target: atLeast(aims[count]),
    }),
  )
}

export const waitingHost: Case = {
  name: 'waiting-host',
  about: '200 clients that wait for durable appends to 8, 48 and 200 topics on one host: against one topic',
  async run(settings) {
    const walrus = await Walrus.open(join(settings.directory, 'waiting-host'), { durability: 'disk' })
    try {
      return await measure(settings, 'waiting-host', walrus, { 8: 0.7, 48: 0.5, 200: 0.2 })
    } finally {
      await walrus.close()
    }
  },
}

export const waitingCluster: Case = {
  name: 'waiting-cluster',
  about: '200 clients that wait for appends to 8, 48 and 200 topics of three nodes: against one topic',
  run: (settings) =>
    withCluster(join(settings.directory, 'waiting-cluster'), [], (walrus) =>
      measure(settings, 'waiting-cluster', walrus, { 8: 0.45, 48: 0.25, 200: 0.15 }),
    ),
}
