import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Durability, Topic, Walrus, WalrusHandle } from 'walrus-log'
import type { Assignment } from '../../protocol.js'
import type { Durability as Wanted } from '../../workload.js'
import type { Engine, Store, StorePlace } from '../engine.js'
import type { Source } from '../source.js'

/** `none` maps to `os`, because the peers also count a record only after it has reached the operating system. */
const DURABILITY: Record<Wanted, Durability> = { none: 'os', each: 'disk' }

/** Records per batch. A record is a few hundred bytes long, and a lane accepts batches of up to 512 KiB. */
const BATCH_RECORDS = 500

const directoryOf = ({ directory }: Assignment): string => join(directory, 'walrus')

/** Every build is loaded through its published entry. `packages` is the root of the build. */
export async function loadWalrus({ packages }: Assignment): Promise<typeof Walrus> {
  return (await import(pathToFileURL(join(packages, 'dist/index.js')).href)).Walrus
}

const attach = async ({ assignment, shared }: StorePlace): Promise<Walrus> =>
  (await loadWalrus(assignment)).attach(shared as WalrusHandle)

export const engine: Engine = {
  async prepare(assignment) {
    const walrus = await (await loadWalrus(assignment)).open(directoryOf(assignment), {
      durability: DURABILITY[assignment.durability],
    })
    return { shared: walrus.handle(), close: () => walrus.close() }
  },
  open: async (place) => storeOf(await attach(place), place, false),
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
}

async function storeOf(walrus: Walrus, { assignment, topic: name }: StorePlace, isInline: boolean): Promise<Store> {
  const { depth, durability } = assignment
  const topic: Topic<Uint8Array> = await walrus.topic<Uint8Array>(name)
  const producer = topic.producer()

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

  return {
    async produce(source) {
      if (durability === 'each' && depth > 1) return produceSynced(source)
      if (depth === 1) return produceAwaited(source)
      while (!source.isOver) {
        const value = source.take()
        while (!producer.send(value)) producer.readySync()
      }
      await producer.flush()
    },
    async replay(expectation) {
      for await (const batch of topic.read()) for (const record of batch) expectation.take(record.value)
    },
    async discard() {
      await walrus.deleteTopic(name)
    },
    close: () => walrus.close(),
  }
}
