import { join } from 'node:path'
import type { Topic, Walrus } from 'walrus-log'
import { type Figure, figureOf } from '../figure.js'
import { type ServedCluster, withCluster } from '../nodes.js'
import { usageOf } from '../peers/run/processes.js'
import { type Settings, scaled } from '../settings.js'
import type { Case } from './case.js'

const NAME = 'many-partitions'
const TOPICS = 40
const PARTITIONS_EACH = 100

/** Measures once, not in repeated rounds. */
async function measure(settings: Settings, walrus: Walrus, cluster: ServedCluster): Promise<Figure[]> {
  const partitions = Array.from({ length: scaled(settings, PARTITIONS_EACH) }, (_, partition) => partition)
  const figures: Figure[] = []
  const add = (name: string, value: number, unit: string, about: string): void => {
    settings.progress(`${NAME}: ${name} ${value.toFixed(1)} ${unit}`)
    const note = `${about}; ${TOPICS * partitions.length} partitions, measured once`
    figures.push(figureOf({ name: `${NAME}/${name}`, unit, against: null, values: [value], note }))
  }
  const timed = async <Result>(name: string, about: string, work: () => Promise<Result>): Promise<Result> => {
    const startMs = performance.now()
    const result = await work()
    add(name, (performance.now() - startMs) / 1000, 's', about)
    return result
  }
  const addMemory = (name: string): void => {
    const bytes = Math.max(...cluster.processIds.map((id) => usageOf([id])?.residentBytesMax ?? 0))
    if (bytes > 0) add(name, bytes / 2 ** 20, 'MiB', 'the most that any node has had resident')
  }
  const topics = await timed('create', `creating ${TOPICS} topics`, () =>
    Promise.all(
      Array.from({ length: TOPICS }, (_, index) =>
        walrus.topic<string>(`t${index}`, { codec: 'utf8', partitions: partitions.length }),
      ),
    ),
  )
  const producers = topics.flatMap((topic) =>
    partitions.map((partition) => ({ name: `${topic.name}/${partition}`, producer: topic.producer({ partition }) })),
  )
  const appendToAll = (word: string) =>
    Promise.all(producers.map(({ name, producer }) => producer.append(`${word} ${name}`)))
  const check = async (topic: Topic<string>): Promise<void> => {
    for (const partition of partitions) {
      const found: string[] = []
      for await (const batch of topic.read({ partition })) for (const { value } of batch) found.push(value)
      const name = `${topic.name}/${partition}`
      if (`${found}` !== `before ${name},after ${name}`) throw new Error(`${name} has the records [${found}]`)
    }
  }
  await timed('first-records', 'a record to each partition, all at once', () => appendToAll('before'))
  addMemory('memory')
  await timed('failover', 'from SIGKILL of a node until each partition has taken another record', async () => {
    await cluster.kill(1)
    await appendToAll('after')
  })
  await timed('read', 'reading and comparing all records', () => Promise.all(topics.map(check)))
  addMemory('memory-after-failover')
  return figures
}

export const manyPartitions: Case = {
  name: NAME,
  about: 'appends and a failover on three nodes with 4,000 partitions (400 with --scale 0.1); runs only with --only',
  isOptional: true,
  run: (settings) =>
    withCluster(join(settings.directory, NAME), [], (walrus, cluster) => measure(settings, walrus, cluster)),
}
