import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Topic } from 'walrus-log'
import { atLeast, type Figure, figureOf } from '../figure.js'
import { withFreshLog } from '../fresh-log.js'
import { runAlternatingRounds } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import { makeValues } from '../values.js'
import type { Case } from './case.js'

const RECORDS = 500_000
const RECORD_BYTES = 100
const KEYS = 10_000
const checkpoint = { every: 1000 }

/** Each function consumes the whole topic as a new group, and resolves to the number of records received. */
const WAYS = {
  async read(topic: Topic<Uint8Array>, group: string): Promise<number> {
    const consumer = topic.consumer(group, { checkpoint })
    let count = 0
    for (let taken = 1; taken > 0; count += taken) taken = (await consumer.read({ limit: 1000 })).length
    await consumer.close()
    return count
  },
  byKey: (topic: Topic<Uint8Array>, group: string) => deliver(topic, group, 'key'),
  unordered: (topic: Topic<Uint8Array>, group: string) => deliver(topic, group, 'none'),
}

type Way = keyof typeof WAYS

async function deliver(topic: Topic<Uint8Array>, group: string, order: 'key' | 'none'): Promise<number> {
  const consumer = topic.consumer(group, { checkpoint, follow: false })
  await consumer.each(async () => {}, { parallel: 32, order })
  return consumer.stats().handled
}

async function fill(topic: Topic<Uint8Array>, count: number): Promise<void> {
  const producer = topic.producer()
  const values = makeValues(RECORD_BYTES)
  for (let sent = 0; sent < count; sent++) {
    while (!producer.send(values[sent % values.length], { key: `customer-${sent % KEYS}` })) await producer.ready()
  }
  await producer.close()
}

async function runDeliveries(settings: Settings): Promise<Figure[]> {
  const count = scaled(settings, RECORDS, 2000)
  const directory = join(settings.directory, 'deliveries')
  const ways = Object.keys(WAYS) as Way[]
  const rates = await withFreshLog(settings, directory, {}, async (walrus) => {
    const topic: Topic<Uint8Array> = await walrus.topic('t')
    await fill(topic, count)
    let groups = 0
    const rateOf = async (way: Way): Promise<number> => {
      const startMs = performance.now()
      const received = await WAYS[way](topic, `g${groups++}`)
      if (received !== count) throw new Error(`${way} received ${received} of ${count} records`)
      return (1000 * count) / (performance.now() - startMs)
    }
    return runAlternatingRounds(settings, 'deliveries', ways, rateOf)
  })
  await rm(directory, { recursive: true, force: true })
  const figure = (name: string, values: number[]): Figure =>
    figureOf({
      name,
      unit: 'records/s',
      against: 'read({ limit: 1000 })',
      values,
      baselines: rates.read,
      target: atLeast(0.5),
      note: 'both with checkpoint { every: 1000 }',
    })
  return [figure('deliveries/by-key', rates.byKey), figure('deliveries/unordered', rates.unordered)]
}

export const deliveries: Case = {
  name: 'deliveries',
  about: 'consumer.each with an empty function, 32 calls at once, against consumer.read of 1,000 records',
  run: runDeliveries,
}
