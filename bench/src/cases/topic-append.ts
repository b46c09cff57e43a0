import { join } from 'node:path'
import type { Walrus } from 'walrus-log'
import { atLeast, type Figure, figureOf } from '../figure.js'
import { checkCount, withFreshLog } from '../fresh-log.js'
import { withCluster } from '../nodes.js'
import { runWarmRounds } from '../rounds.js'
import type { Settings } from '../settings.js'
import { makeValues } from '../values.js'
import { closedLoop } from '../workers/closed-loop.js'
import type { Case } from './case.js'

const CLIENTS = 100
const RECORD_BYTES = 100
const BATCH_RECORDS = 10
const WARM_UP_MS = 2_000
/** Equal speed, less the noise between rounds. */
const AIM = 0.95

async function measure(settings: Settings, name: string, walrus: Walrus): Promise<Figure[]> {
  const topic = await walrus.topic<Uint8Array>('requests')
  const kept = topic.producer()
  const values = makeValues(RECORD_BYTES).slice(0, BATCH_RECORDS)
  let sent = 0
  const rateOf = (records: number, append: () => Promise<unknown>) => async (ms: number) => {
    const { perSecond } = await closedLoop({ clients: CLIENTS, ms }, () => {
      sent += records
      return append()
    })
    return records * perSecond
  }
  const runs = {
    kept: rateOf(1, () => kept.append(values[0])),
    append: rateOf(1, () => topic.append(values[0])),
    'kept-batch': rateOf(values.length, () => kept.appendBatch(values)),
    batch: rateOf(values.length, () => topic.appendBatch(values)),
    'new-producer': rateOf(1, () => topic.producer().append(values[0])),
  }
  const samples = await runWarmRounds(settings, name, runs, WARM_UP_MS)
  await settings.profiler?.stop()
  await checkCount([topic], sent)
  return ['append', 'batch', 'new-producer'].map((way) =>
    figureOf({
      name: `${name}/${way}`,
      unit: 'records/s',
      against: 'a producer that is kept',
      values: samples[way],
      baselines: samples[way === 'batch' ? 'kept-batch' : 'kept'],
      ...(way !== 'new-producer' && { target: atLeast(AIM) }),
    }),
  )
}

export const topicAppendHost: Case = {
  name: 'topic-append-host',
  about: 'topic.append, topic.appendBatch and a new producer per record on one host: against a producer that is kept',
  run: (settings) =>
    withFreshLog(settings, join(settings.directory, 'topic-append-host'), {}, (walrus) =>
      measure(settings, 'topic-append-host', walrus),
    ),
}

export const topicAppendCluster: Case = {
  name: 'topic-append-cluster',
  about:
    'topic.append, topic.appendBatch and a new producer per record on three nodes: against a producer that is kept',
  run: (settings) =>
    withCluster(join(settings.directory, 'topic-append-cluster'), [], (walrus) =>
      measure(settings, 'topic-append-cluster', walrus),
    ),
}
