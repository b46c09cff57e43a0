// Checks that take transactions to their limits. Each uses topics of its own, and deletes them.

import type { Topic, Walrus } from '@walrus-log/actors'
import { STAGING_TOPIC, systemErrorCode, TRANSACTION_BATCHES_MAX } from '@walrus-log/core'
import { start } from '../../world/events.js'
import type { WorldNode } from '../../world/world.js'
import type { SimulatedProcess } from '../simulated-process.js'
import { FINISH_MS, type Pipeline } from './pipeline.js'

/** How many commits to one topic a thread has in flight. */
const COMMITS_MAX = 256
const YEAR_MS = 365 * 86_400_000

/** Advances time until `use` has ended in the process. */
const run = <Result>({ world }: Pipeline, process: SimulatedProcess, use: (walrus: Walrus) => Promise<Result>) =>
  world.settled('a step towards a limit', process.run(use), FINISH_MS)

async function valuesOf(topic: Topic<string>): Promise<string[]> {
  const values: string[] = []
  for await (const batch of topic.read()) for (const { value } of batch) values.push(value)
  return values
}

const deleteTopic = (pipeline: Pipeline, name: string): Promise<unknown> =>
  pipeline.inspect('a deletion', (walrus, { connected }) =>
    connected.insist(
      () =>
        walrus.deleteTopic(name).catch((error) => systemErrorCode(error) === 'UNKNOWN_TOPIC' || Promise.reject(error)),
      'UNKNOWN_OUTCOME',
    ),
  )

const open = (pipeline: Pipeline, process: SimulatedProcess, name: string, replicas?: number) =>
  run(pipeline, process, (walrus) =>
    process.connected.insist(
      () => walrus.topic<string>(name, { codec: 'utf8', partitions: 1, ...(replicas && { replicas }) }),
      'UNKNOWN_OUTCOME',
    ),
  )

/** An import in which each record begins a batch, to a topic with the longest name, is appended whole, or refused before it is sent. */
export async function requireImported(pipeline: Pipeline, batches: number): Promise<void> {
  const process = pipeline.connect()
  const topic = await open(pipeline, process, 'i'.repeat(200))
  let added = 0
  const code = await run(pipeline, process, (walrus) =>
    walrus
      .transaction((tx) => {
        for (; added < batches; added++) tx.append(topic, String(added), { timestamp: (40 + (added % 2)) * YEAR_MS })
      })
      .catch(systemErrorCode),
  )
  const isAllowed = batches <= TRANSACTION_BATCHES_MAX
  const isRefused = code === 'RECORD_TOO_LARGE' && added === TRANSACTION_BATCHES_MAX
  if (isAllowed ? code !== undefined && code !== 'UNKNOWN_OUTCOME' : !isRefused)
    throw new Error(`an import of ${batches} batches has ended with ${code}, after ${added} records`)
  const wanted = isAllowed ? batches : 0
  let values: string[] = []
  const isComplete = async (): Promise<boolean> => {
    values = await run(pipeline, process, () => process.connected.insist(() => valuesOf(topic)))
    return values.length >= wanted
  }
  await pipeline.world.until('the import is appended', isComplete, FINISH_MS)
  if (values.length > wanted || values.some((value, index) => value !== String(index)))
    throw new Error(`rule 1: an import of ${batches} records has appended other ones`)
  await deleteTopic(pipeline, topic.name)
  process.kill()
}

/** Stops the only node of a new topic, and commits the record `stuck` to that topic. The coordinator runs on another node. */
export async function strandRecord(pipeline: Pipeline, process: SimulatedProcess) {
  const { world } = pipeline
  const write = (topic: Topic<string>, value: string): Promise<string | void> =>
    run(pipeline, process, (walrus) => walrus.transaction((tx) => tx.append(topic, value)).catch(systemErrorCode))
  const healthy = await open(pipeline, process, 'healthy')
  const untilHealthy = (): Promise<void> =>
    world.until('a healthy topic commits', async () => (await write(healthy, '')) === undefined, FINISH_MS)
  await untilHealthy()
  const names = [healthy.name]
  let lonely: Topic<string>
  let node: WorldNode
  do {
    lonely = await open(pipeline, process, `lonely${names.length}`, 1)
    names.push(lonely.name)
    await world.until('the topic commits', async () => (await write(lonely, '')) === undefined, FINISH_MS)
    node = pipeline.leaderOf(lonely.name)!
  } while (node === pipeline.leaderOf('__cursors') || node === pipeline.leaderOf(STAGING_TOPIC))
  await world.pass(2000)
  node.isWanted = false
  world.kill(node, false)
  await untilHealthy()
  // The answer would come only with the timeout.
  process.run((walrus) => walrus.transaction((tx) => tx.append(lonely, 'stuck'))).catch(() => {})
  await world.pass(1500)
  return { healthy, lonely, node, names, write, untilHealthy }
}

/** Rules 9 and 11: while a topic is unavailable, its records keep no others in the staging topic, and its commits delay no others. */
export async function requireOutageContained(pipeline: Pipeline): Promise<void> {
  const { world } = pipeline
  const process = pipeline.connect()
  const { healthy, lonely, node, names, write, untilHealthy } = await strandRecord(pipeline, process)
  const ends = () =>
    pipeline.inspect('the staging topic', (_, { connected }) =>
      connected.destination.ends(pipeline.ownPartition(STAGING_TOPIC)!),
    )
  const { next } = await ends()
  // This setting also lowers the size after which the staging topic is trimmed.
  const large = 'x'.repeat(Math.max(world.ways.entriesMax, 4000))
  for (let count = 0; (await ends()).first < next; count++) {
    if (count === 12) throw new Error(`rule 9: a record for ${lonely.name} keeps later ones in ${STAGING_TOPIC}`)
    await write(healthy, large)
  }

  const requests = new AbortController()
  let unanswered = COMMITS_MAX
  await run(pipeline, process, async (walrus) => {
    const send = (value: string, options = {}) => walrus.transaction((tx) => tx.append(lonely, value), options)
    const answered = (): void => void unanswered--
    for (let count = 0; count < COMMITS_MAX; count++) send('sent').then(answered, answered)
    for (let count = 0; count < 40; count++) send('dropped', { signal: requests.signal }).catch(() => {})
    // Transactions begin asynchronously and in order, so the commits above are waiting once this one has ended.
    await walrus.transaction(() => {})
    requests.abort()
  })
  await write(healthy, '')
  if (unanswered < COMMITS_MAX / 2) throw new Error(`rule 11: a transaction has waited for those to ${lonely.name}`)

  start(world, node)
  await world.until('the commits are answered', () => unanswered === 0, FINISH_MS)
  await untilHealthy()
  await world.until('the topic commits', async () => (await write(lonely, '')) === undefined, FINISH_MS)
  const values = await run(pipeline, process, () => process.connected.insist(() => valuesOf(lonely)))
  if (values.includes('dropped')) throw new Error('a commit was sent after it had been aborted')
  if (values.filter((value) => value === 'stuck').length > 1) throw new Error('rule 1: a copied record is there twice')
  for (const name of names) await deleteTopic(pipeline, name)
  process.kill()
}
