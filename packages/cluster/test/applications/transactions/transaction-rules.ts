// One check for each rule of native transactions. The rules are listed in docs/internals/testing.md; 6 and 8 concern only Kafka's clients.

import { isDeepStrictEqual } from 'node:util'
import type { LedgerRecord as StoredName } from '@walrus-log/actors/internal/log/transaction/ledger.js'
import {
  batchLength,
  batchProducerId,
  batchRecordCount,
  batchSequenceFirst,
  CURSOR_TOPIC,
  type CursorEntry,
  cursorLag,
  decodeCursor,
  isBatchThinned,
  isGroupData,
  type PartitionKey,
  producerIdOf,
  Region,
  STAGING_TOPIC,
  systemErrorCode,
  WalrusError,
} from '@walrus-log/core'
import type { Batches } from '#cluster/replication/storage/replica-log.js'
import { visitRecords } from '#cluster/replication/values.js'
import type { SimulatedProcess } from '../simulated-process.js'
import { FINISH_MS, GROUP, type Pipeline, type Request, TARGETS, type TopicName, type Value } from './pipeline.js'

export interface Stored extends Value {
  topic: TopicName
  partition: number
  offset: number
}

/** The contents of a cluster. */
export interface Books {
  /** Each partition's records are in offset order. */
  records: Stored[]
  createdMs: Partial<Record<string, number>>
  cursors: CursorEntry[]
}

/** A staging topic is trimmed once a minute at the latest. */
const TRIMMED_MS = 75_000

const broken = (rule: number, what: string): Error => new Error(`rule ${rule}: ${what}`)
const placeOf = ({ topic, partition, offset }: Stored): string => `${topic}/${partition}/${offset}`
export const recordsIn = ({ records }: Books, ...topics: TopicName[]): Stored[] =>
  records.filter(({ topic }) => topics.includes(topic))

function groupBy<Item>(items: readonly Item[], keyOf: (item: Item) => string): Map<string, Item[]> {
  const groups = new Map<string, Item[]>()
  for (const item of items) groups.set(keyOf(item), [...(groups.get(keyOf(item)) ?? []), item])
  return groups
}

export function readBooks(pipeline: Pipeline): Promise<Books> {
  return pipeline.inspect('the topics are read', async (walrus, { connected }) => {
    const configs = (await walrus.topics()).filter(pipeline.isChecked)
    const read = async (topic: TopicName): Promise<Stored[]> => {
      const records: Stored[] = []
      for await (const batch of (await walrus.topic<Value>(topic)).read())
        for (const { partition, offset, value, headers } of batch) {
          const letter = Object.values(headers ?? {})[0] as { partition: number; offset: number } | undefined
          const input = letter && `${letter.partition}/${letter.offset}`
          records.push({ ...(input ? { id: `dead ${offset}`, index: 0, input } : value), topic, partition, offset })
        }
      return records
    }
    const records = (await Promise.all(configs.map(({ name }) => read(name as TopicName)))).flat()
    const createdMs = Object.fromEntries(configs.map(({ name, createdAt }) => [name, createdAt]))
    // This reads the cursors last, because calling the coordinator would start it.
    const groups = await connected.destination.groups('inputs')
    return { records, createdMs, cursors: groups.find(({ group }) => group === GROUP)?.cursors ?? [] }
  })
}

/** Rule 1: each record of a committed transaction is appended once, and no other record is. */
export function requireAllOrNothing(books: Books, { sent }: Pipeline): void {
  const stored = groupBy(books.records, ({ id }) => id)
  for (const record of recordsIn(books, ...TARGETS))
    if (sent.get(record.id)?.targets[record.index]?.topic !== record.topic)
      throw broken(1, `${placeOf(record)} was never sent there`)
  for (const { id, targets, outcome } of sent.values()) {
    const records = stored.get(id) ?? []
    if (outcome === 'refused' && records.length > 0)
      throw broken(1, `${id} was refused, but is at ${records.map(placeOf)}`)
    if (outcome !== 'committed' && records.length === 0) continue
    for (const [index, { topic, createdMs }] of targets.entries()) {
      const { length } = records.filter((record) => record.index === index)
      if (length !== (books.createdMs[topic] === createdMs ? 1 : 0))
        throw broken(1, `record ${index} of ${id} (${outcome}) is in ${topic} ${length} times`)
    }
  }
  for (const [id, records] of groupBy(recordsIn(books, 'counts', 'copies'), ({ id }) => id))
    if (!isDeepStrictEqual(records.map(({ index }) => index).sort(), [0, 1]))
      throw broken(1, `the records of call ${id} are at ${records.map(placeOf)}`)
}

/** Rule 2: the group's cursors have passed exactly those inputs that have an output or a dead letter. */
export function requireCursorsWithOutput(books: Books): void {
  const outputs = groupBy(recordsIn(books, 'counts', 'dead'), ({ input }) => input!)
  for (const { partition, offset } of recordsIn(books, 'inputs')) {
    const input = `${partition}/${offset}`
    const records = outputs.get(input) ?? []
    const cursor = books.cursors.find((one) => one.partition === partition) ?? { offset: 0 }
    const isPassed = cursorLag(cursor, offset, offset + 1) === 0
    if (records.length !== Number(isPassed))
      throw broken(
        2,
        `input ${input} has the outputs [${records.map(placeOf)}] at the cursor ${JSON.stringify(cursor)}`,
      )
    outputs.delete(input)
  }
  for (const [record] of outputs.values()) throw broken(2, `${placeOf(record)} has no input`)
}

/** Rule 3: a former owner commits nothing, and a new owner has read all earlier output. Otherwise a count would be repeated. */
export function requireOneOwner(books: Books, { assignments }: Pipeline): void {
  const offsetOf = ({ input }: Stored): number => Number(input!.split('/')[1])
  const byKey = groupBy(recordsIn(books, 'counts'), ({ input, key }) => `${input!.split('/')[0]} ${key}`)
  for (const records of byKey.values()) {
    records.sort((one, other) => offsetOf(one) - offsetOf(other))
    const wrong = records.findIndex(({ count }, index) => count !== index + 1)
    if (wrong === -1) continue
    const shown = records.slice(Math.max(wrong - 1, 0), wrong + 1)
    const texts = shown.map(
      ({ id, input, count }) => `${id} of assignment ${assignments.get(id)} counts ${input} as ${count}`,
    )
    throw broken(3, texts.join(', and '))
  }
}

/** Rule 4: one order of the transactions agrees with every partition, and each transaction's records keep their order. */
export function requireOneOrder({ records }: Books): void {
  const partitions = [...groupBy(records, ({ topic, partition }) => `${topic}/${partition}`).values()]
  const earlier = new Map<string, Set<string>>(records.map(({ id }) => [id, new Set()]))
  for (const partition of partitions)
    for (const [at, record] of partition.slice(1).entries()) {
      const { id, index } = partition[at]
      if (id !== record.id) earlier.get(record.id)!.add(id)
      else if (index > record.index) throw broken(4, `${placeOf(record)} follows a later record of ${id}`)
    }
  for (let size = -1; size !== earlier.size;) {
    size = earlier.size
    for (const [id, ids] of earlier) if (![...ids].some((other) => earlier.has(other))) earlier.delete(id)
  }
  if (earlier.size > 0) throw broken(4, `the partitions disagree on the order of some of ${[...earlier.keys()]}`)
}

/** Reads the untrimmed batches of a partition, as they are stored. */
async function* batchesOf(
  { connected: { destination } }: SimulatedProcess,
  partition: PartitionKey,
): AsyncGenerator<Batches> {
  const { first, next } = await destination.ends(partition)
  for (let from = first; from < next;) {
    const batches = await destination.askLeader(partition, (leader, key) => leader.read(key, from))
    if (batches === null) throw new WalrusError('ASK_TIMEOUT', 'the leader has changed')
    yield batches
    from = batches.next
  }
}

/** Rule 5: in each partition the coordinator's sequences have no gap, and no two commits have reserved the same one. */
export function requireDenseSequences(pipeline: Pipeline): Promise<void> {
  return pipeline.inspect('the batches are read', async (walrus, process) => {
    const owners = new Map<string, Map<number, string>>()
    for (const { name: topic, createdAt: createdMs, partitions } of (await walrus.topics()).filter(pipeline.isChecked))
      for (let partition = 0; partition < partitions; partition++) {
        owners.set(`${topic}/${createdMs}/${partition}`, new Map())
        let next = 0
        for await (const { bytes } of batchesOf(process, { topic, createdMs, partition })) {
          const region = Region.allocate(bytes.length)
          region.put(0, bytes)
          for (let at = 0; at < bytes.length; at += batchLength(region, at)) {
            if (batchProducerId(region, at) !== producerIdOf(`${STAGING_TOPIC}/${partition}`)) continue
            if (isBatchThinned(region, at) || batchSequenceFirst(region, at) !== next)
              throw broken(5, `${topic}/${partition} has no record with sequence ${next}`)
            next += batchRecordCount(region, at)
          }
        }
      }
    const take = ({ value }: { value: Uint8Array | null }, offset: number): void => {
      const entry = decodeCursor(value!, offset)
      if (!isGroupData(entry, 'transaction') || entry.data === undefined) return
      const { token = '', firsts = {} } = (JSON.parse(Buffer.from(entry.data).toString()) as StoredName).plan ?? {}
      for (const [target, first] of Object.entries(firsts)) {
        const owner = owners.get(target)?.get(first) ?? token
        if (owner !== token) throw broken(5, `${owner} and ${token} have both reserved sequence ${first} of ${target}`)
        owners.get(target)?.set(first, token)
      }
    }
    const cursors = pipeline.ownPartition(CURSOR_TOPIC)
    if (cursors !== undefined) for await (const batches of batchesOf(process, cursors)) visitRecords(batches, take)
  })
}

/** Rule 7: a committed request that arrives again is answered as committed. The other rules then show that it has changed nothing. */
export async function requireSameOutcome(pipeline: Pipeline, { request, isCommitted }: Request): Promise<void> {
  const process = pipeline.connect()
  pipeline.world.say(`  request ${request.number} of ${request.name} arrives again`)
  const repeat = process.run(async (walrus) => {
    await process.connected.insist(() => walrus.topics())
    return process.connected.destination.transact(request)
  })
  const outcome = await repeat.then(
    (lost) => (lost.length === 0 ? 'committed' : `the loss of partition ${lost}`),
    systemErrorCode,
  )
  process.kill()
  if (isCommitted && !/^(committed|UNKNOWN_OUTCOME|NO_QUORUM|NOT_CONNECTED)$/.test(outcome))
    throw broken(7, `request ${request.number} of ${request.name} had committed, and is now answered with ${outcome}`)
}

/** Rule 9: without open transactions, the staging topic becomes empty. Trimming a value that is still needed breaks rule 1. */
export async function requireStagingTrimmed(pipeline: Pipeline): Promise<void> {
  const { world } = pipeline
  const left = (): Promise<number> =>
    pipeline.inspect('the ends of the staging topic', async (_, { connected }) => {
      const partition = pipeline.ownPartition(STAGING_TOPIC)
      if (partition === undefined) return 0
      const { first, next } = await connected.destination.ends(partition)
      return next - first
    })
  // A new coordinator starts its own timer, and balancing may move the coordinator after a fault.
  for (const endMs = world.clock.nowMs() + 3 * TRIMMED_MS; (await left()) > 0; await world.pass(5000))
    if (world.clock.nowMs() > endMs) throw broken(9, `${STAGING_TOPIC} still has ${await left()} values`)
}

/** Advances time until rules 1 to 5 hold, and with `isFinished` until the stage has handled all inputs. No violation can heal by waiting. */
export async function requireRules(pipeline: Pipeline, isFinished: boolean): Promise<Books> {
  const { world } = pipeline
  const endMs = world.clock.nowMs() + FINISH_MS
  for (let waitMs = 400; ; waitMs *= 2) {
    await world.pass(waitMs)
    const books = await readBooks(pipeline)
    await requireDenseSequences(pipeline)
    try {
      requireAllOrNothing(books, pipeline)
      requireOneOrder(books)
      requireOneOwner(books, pipeline)
      requireCursorsWithOutput(books)
      const left = recordsIn(books, 'inputs').length - recordsIn(books, 'counts', 'dead').length
      if (isFinished && left > 0) throw new Error(`the stage has not handled ${left} inputs`)
    } catch (error) {
      world.say(`  not yet: ${(error as Error).message}`)
      if (world.clock.nowMs() > endMs) throw error
      continue
    }
    return books
  }
}

/** Rule 10: rules 1 and 2 hold in an adopted backup before any application runs, and the pipeline continues exactly. */
export async function requireExactBackup(adopted: Pipeline): Promise<void> {
  try {
    await requireRules(adopted, false)
    adopted.start(0)
    await adopted.world.pass(500)
    await adopted.stopSending()
    await requireRules(adopted, true)
  } catch (cause) {
    throw new Error(`rule 10: in the backup, ${(cause as Error).message}`, { cause })
  }
}

/** Rule 11: while other targets are unavailable, a transaction to `audit` commits, and so does a new group's stage. */
export async function requireIndependent(pipeline: Pipeline): Promise<void> {
  const process = pipeline.connect()
  const work = process.run(async (walrus) => {
    const code = await pipeline.send(process, walrus, ['audit'])
    if (code !== undefined) throw new Error(`a transaction has failed with ${code}`)
    const other = await walrus.topic<number>('other', { codec: 'json', partitions: 1 })
    const audit = await pipeline.open(process, walrus, 'audit')
    // The second consumer has to wait for the first one's output.
    for (const _ of [1, 2])
      await audit.consumer('other', { follow: false }).transform(({ offset }, tx) => tx.append(other, offset))
    await walrus.deleteTopic('other')
  })
  await pipeline.world.settled('independent work', work).catch((error) => Promise.reject(broken(11, error.message)))
  process.kill()
}
