import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Topic, Walrus } from 'walrus-log'
import { atLeast, type Figure, figureOf } from '../figure.js'
import { checkCount, withFreshLog } from '../fresh-log.js'
import { withCluster } from '../nodes.js'
import { runAlternatingRounds } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import type { Case } from './case.js'

/** The inputs per commit, and how many inputs a run has. */
const RUNS = [
  { max: 2000, inputs: 200_000 },
  { max: 100, inputs: 40_000 },
]
const PARTITIONS = 3
const CUSTOMERS = 10_000

interface Order {
  id: number
  customer: string
  cents: number
}

interface Stage {
  orders: Topic<Order>
  outputs: Topic<object>[]
  group: string
  max: number
}

/** About 130 bytes of JSON. */
const outputOf = (order: Order): object => ({ ...order, currency: 'EUR', note: 'x'.repeat(56) })

/** Each function processes the whole topic as a new group, and resolves when its output can be read. */
const WAYS = {
  async atLeastOnce({ orders, outputs, group, max }: Stage): Promise<void> {
    const consumer = orders.consumer(group, { checkpoint: 'manual' })
    const producers = outputs.map((output) => output.producer())
    for (
      let records = await consumer.read({ limit: max });
      records.length > 0;
      records = await consumer.read({ limit: max })
    ) {
      for (const { key, value } of records)
        for (const producer of producers) while (!producer.send(outputOf(value!), { key })) await producer.ready()
      await Promise.all(producers.map((producer) => producer.flush()))
      await consumer.commit()
    }
    await Promise.all([consumer, ...producers].map((each) => each.close()))
  },
  transform: ({ orders, outputs, group, max }: Stage): Promise<void> =>
    orders.consumer(group, { follow: false }).transform(
      ({ key, value }, tx) => {
        for (const output of outputs) tx.append(output, outputOf(value!), { key })
      },
      { recordsMax: max },
    ),
}

type Way = keyof typeof WAYS

async function fill(topic: Topic<Order>, count: number): Promise<void> {
  const producer = topic.producer()
  for (let id = 0; id < count; id++) {
    const customer = `customer-${id % CUSTOMERS}`
    while (!producer.send({ id, customer, cents: id % 9973 }, { key: customer })) await producer.ready()
  }
  await producer.close()
}

/** `aims` is keyed by the inputs per commit. */
async function measure(
  settings: Settings,
  name: string,
  walrus: Walrus,
  aims: Record<number, number> = {},
): Promise<Figure[]> {
  const open = <Value>(topic: string) =>
    walrus.topic<Value>(topic, { codec: 'json', partitions: PARTITIONS, durability: 'disk' })
  const outputs = await Promise.all(['invoices', 'audit'].map(open<object>))
  const ways = Object.keys(WAYS) as Way[]
  const figures: Figure[] = []
  let groups = 0
  let written = 0
  for (const { max, inputs } of RUNS) {
    const count = scaled(settings, inputs, 2 * max)
    const orders = await open<Order>(`orders-${max}`)
    await fill(orders, count)
    const rateOf = async (way: Way): Promise<number> => {
      const startMs = performance.now()
      await WAYS[way]({ orders, outputs, group: `g${groups++}`, max })
      written += outputs.length * count
      return (1000 * count) / (performance.now() - startMs)
    }
    const rates = await runAlternatingRounds(settings, `${name}/${max}`, ways, rateOf)
    figures.push(
      figureOf({
        name: `${name}/${max}`,
        unit: 'records/s',
        against: 'a stage that flushes and commits the same batches',
        values: rates.transform,
        baselines: rates.atLeastOnce,
        ...(max in aims && { target: atLeast(aims[max]) }),
      }),
    )
  }
  await checkCount(outputs, written)
  return figures
}

export const transformHost: Case = {
  name: 'transform-host',
  about: 'consumer.transform with 2,000 and 100 inputs a commit on one host: against an at-least-once stage',
  async run(settings) {
    const directory = join(settings.directory, 'transform-host')
    const figures = await withFreshLog(settings, directory, {}, (walrus) =>
      measure(settings, 'transform-host', walrus, { 2000: 0.9, 100: 0.6 }),
    )
    await rm(directory, { recursive: true, force: true })
    return figures
  },
}

export const transformCluster: Case = {
  name: 'transform-cluster',
  about: 'consumer.transform with 2,000 and 100 inputs a commit on three nodes: against an at-least-once stage',
  run: (settings) =>
    withCluster(join(settings.directory, 'transform-cluster'), [], (walrus) =>
      measure(settings, 'transform-cluster', walrus),
    ),
}
