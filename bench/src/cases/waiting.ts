import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Topic, Walrus } from 'walrus-log'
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

interface Workload {
  name: string
  /** By the number of topics. */
  aims?: Record<number, number>
  /** Whether each topic in use has a reader. */
  isFollowed?: boolean
}

/** Appends a record to the topic with this index, and resolves to its offset. */
type Append = (index: number) => Promise<{ offset: number }>

/** Runs `load` while a reader follows each topic. Returns its rate, reduced by the time that the readers then need to catch up. */
async function followed(
  topics: readonly Topic<Uint8Array>[],
  append: Append,
  load: (append: Append) => Promise<number>,
): Promise<number> {
  const stops = topics.map(() => new AbortController())
  let unread = 0
  const counted: Append = (index) => {
    unread++
    return append(index)
  }
  const reading = Promise.all(
    topics.map(async (topic, index) => {
      const { offset: from } = await counted(index)
      for await (const batch of topic.read({ from, follow: true, signal: stops[index].signal })) unread -= batch.count
    }),
  )
  let failure: { error: unknown } | undefined
  const ended = reading.catch((error) => {
    failure = { error }
  })
  const catchUp = async (): Promise<void> => {
    while (unread > 0 && failure === undefined) await sleep(1)
    if (failure !== undefined) throw failure.error
  }
  try {
    await catchUp()
    const beginMs = performance.now()
    const perSecond = await load(counted)
    const loadMs = performance.now() - beginMs
    await catchUp()
    return (perSecond * loadMs) / (performance.now() - beginMs)
  } finally {
    for (const stop of stops) stop.abort()
    await ended
  }
}

/** The clients of a topic share one producer. */
async function measure(settings: Settings, walrus: Walrus, { name, aims, isFollowed }: Workload): Promise<Figure[]> {
  const topics = await Promise.all(
    Array.from({ length: Math.max(...TOPICS) }, (_, index) => walrus.topic<Uint8Array>(`t${index}`)),
  )
  const producers = topics.map((topic) => topic.producer())
  const values = makeValues(RECORD_BYTES)
  let sent = 0
  const appendTo: Append = (index) => producers[index].append(values[sent++ % values.length])
  const over = (count: number) => (ms: number) => {
    const load = async (append: Append): Promise<number> =>
      (await closedLoop({ clients: CLIENTS, ms }, (client) => append(client % count))).perSecond
    return isFollowed ? followed(topics.slice(0, count), appendTo, load) : load(appendTo)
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
      ...(aims && { target: atLeast(aims[count]) }),
    }),
  )
}

async function onHost(settings: Settings, workload: Workload): Promise<Figure[]> {
  const walrus = await Walrus.open(join(settings.directory, workload.name), { durability: 'disk' })
  try {
    return await measure(settings, walrus, workload)
  } finally {
    await walrus.close()
  }
}

const inCluster = (settings: Settings, workload: Workload): Promise<Figure[]> =>
  withCluster(join(settings.directory, workload.name), [], (walrus) => measure(settings, walrus, workload))

export const waitingHost: Case = {
  name: 'waiting-host',
  about: '200 clients that wait for durable appends to 8, 48 and 200 topics on one host: against one topic',
  run: (settings) => onHost(settings, { name: 'waiting-host', aims: { 8: 0.7, 48: 0.5, 200: 0.2 } }),
}

export const waitingCluster: Case = {
  name: 'waiting-cluster',
  about: '200 clients that wait for appends to 8, 48 and 200 topics of three nodes: against one topic',
  run: (settings) => inCluster(settings, { name: 'waiting-cluster', aims: { 8: 0.45, 48: 0.25, 200: 0.15 } }),
}

export const followedHost: Case = {
  name: 'followed-host',
  about: 'like waiting-host, with a reader that follows each topic',
  isOptional: true,
  run: (settings) => onHost(settings, { name: 'followed-host', isFollowed: true }),
}

export const followedCluster: Case = {
  name: 'followed-cluster',
  about: 'like waiting-cluster, with a reader that follows each topic',
  isOptional: true,
  run: (settings) => inCluster(settings, { name: 'followed-cluster', isFollowed: true }),
}
