import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Durability, Topic, TopicOptions, Walrus, WalrusHandle } from 'walrus-log'
import type { Assignment } from '../../protocol.js'
import { topicsInTurn, type Durability as Wanted } from '../../workload.js'
import type { Engine, Store, StorePlace } from '../engine.js'
import type { Source } from '../source.js'

/** `none` maps to `os`, because the peers also count a record only after it has reached the operating system. */
const DURABILITY: Record<Wanted, Durability> = { none: 'os', each: 'disk', second: { everyMs: 1000 } }

/** The number of segments that fit into the retention limit. Retention deletes only whole segments. */
const SEGMENTS_KEPT = 16

/** The default `laneBytesMax` is enough for about this many topics. */
const TOPICS_MANY = 4000
const LANE_BYTES_MANY = 2 ** 30

/** Records per batch. A record is a few hundred bytes long, and a lane accepts batches of up to 512 KiB. */
const BATCH_RECORDS = 500

function retentionOf({ retainBytes }: Assignment): TopicOptions {
  if (retainBytes === 0) return {}
  return {
    retention: { bytes: retainBytes },
    segmentBytes: Math.floor(retainBytes / SEGMENTS_KEPT),
    compression: 'lz4',
  }
}

const directoryOf = ({ directory }: Assignment): string => join(directory, 'walrus')

/** Every build is loaded through its published entry. `packages` is the root of the build. */
export async function loadWalrus({ packages }: Assignment): Promise<typeof Walrus> {
  return (await import(pathToFileURL(join(packages, 'dist/index.js')).href)).Walrus
}

const attach = async ({ assignment, shared }: StorePlace): Promise<Walrus> =>
  (await loadWalrus(assignment)).attach(shared as WalrusHandle)

export const engine: Engine = {
  async prepare(assignment) {
    const { durability, topicsEach } = assignment
    const walrus = await (await loadWalrus(assignment)).open(directoryOf(assignment), {
      durability: DURABILITY[durability],
      ...(topicsEach > TOPICS_MANY ? { laneBytesMax: LANE_BYTES_MANY } : {}),
    })
    return { shared: walrus.handle(), close: () => walrus.close() }
  },
  open: async (place) => storeOf(await attach(place), place, false),
  follow,
}

/** For a single producer, which opens and writes the log on its own thread. */
export const inlineEngine: Engine = {
  async open(place) {
    const { assignment } = place
    const walrus = await (await loadWalrus(assignment)).open(directoryOf(assignment), {
      durability: DURABILITY[assignment.durability],
      writers: 'inline',
    })
    return storeOf(walrus, place, true)
  },
  follow,
}

async function storeOf(walrus: Walrus, { assignment, topic: name }: StorePlace, isInline: boolean): Promise<Store> {
  const { depth, durability, topicsEach } = assignment
  const topics: Topic<Uint8Array>[] = await Promise.all(
    topicsInTurn(name, topicsEach).map((topic) => walrus.topic<Uint8Array>(topic, retentionOf(assignment))),
  )
  const producers = topics.map((topic) => topic.producer())
  const [producer] = producers

  async function send(values: readonly Uint8Array[]): Promise<void> {
    for (const value of values) while (!producer.send(value)) await producer.ready()
  }

  async function settled(): Promise<void> {
    await Promise.all(producers.map((one) => one.flush()))
  }

  /** Keeps at most `depth` records in flight, like the peers, in batches that fit a lane. */
  async function produceSynced(source: Source): Promise<void> {
    while (!source.isOver) {
      const batches: Promise<unknown>[] = []
      for (let sent = 0; sent < depth; sent += BATCH_RECORDS)
        batches.push(producer.appendBatch(source.takeMany(Math.min(BATCH_RECORDS, depth - sent))))
      await Promise.all(batches)
    }
  }

  async function produceAwaited(source: Source): Promise<void> {
    if (isInline) while (!source.isOver) producer.appendSync(source.take())
    else while (!source.isOver) await producer.append(source.take())
  }

  async function produceInTurn(source: Source): Promise<void> {
    for (let turn = 0; !source.isOver; turn = turn + 1 === producers.length ? 0 : turn + 1) {
      const value = source.take()
      while (!producers[turn].send(value)) producers[turn].readySync()
    }
    await settled()
  }

  return {
    shared: walrus.handle(),
    async produce(source) {
      if (topicsEach > 1) return produceInTurn(source)
      if (durability === 'each' && depth > 1) return produceSynced(source)
      if (depth === 1) return produceAwaited(source)
      while (!source.isOver) {
        const value = source.take()
        while (!producer.send(value)) producer.readySync()
      }
      await producer.flush()
    },
    send,
    settled,
    async replay(expectation) {
      for (const [index, topic] of topics.entries()) {
        expectation.turnTo(index, topics.length)
        for await (const batch of topic.read()) for (const record of batch) expectation.take(record.value)
      }
    },
    async discard() {
      await walrus.deleteTopic(name)
    },
    close: () => walrus.close(),
  }
}

async function follow(place: StorePlace, received: (records: number) => void): Promise<void> {
  const topic: Topic<Uint8Array> = await (await attach(place)).topic(place.topic)
  for await (const batch of topic.read({ follow: true })) {
    let records = 0
    for (const { value } of batch) if (value.length > 0) records++
    received(records)
  }
}
