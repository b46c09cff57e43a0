import {
  defineActor,
  defineRemote,
  proxy,
  type RecoveryMode,
  type Scheduled,
  type Transaction,
  type Transform,
  type TransformOptions,
  Walrus,
  wrapRemote,
} from 'walrus-log'

// This file never runs. `npm run types` compiles it, which also checks all of the package's declarations.

class Library {
  readonly name = 'main'

  each(titles: string[], call: (title: string) => Promise<void>): Promise<void>[] {
    return titles.map(call)
  }

  counter() {
    let count = 0
    return proxy(() => ++count)
  }
}

export default defineRemote(() => new Library())

/** A topic's value type comes from its codec, or from an explicit type argument. */
export async function values(walrus: Walrus): Promise<number> {
  const names = await walrus.topic('names', { codec: 'utf8' })
  const raw = await walrus.topic('raw', { codec: 'bytes', partitions: 2 })
  const trips = await walrus.topic('trips', { codec: 'msgpack' })
  const typed = await walrus.topic<{ km: number }>('typed', { codec: 'json' })
  let sum = 0
  for await (const batch of names.read()) for (const { value } of batch) sum += value.length
  for await (const batch of raw.read()) for (const { value } of batch) sum += value.byteLength
  for await (const batch of trips.read()) for (const { value } of batch) sum += value.origin.length
  for await (const batch of (await walrus.topic('raw')).read())
    for (const { value } of batch) sum += Buffer.from(value).length
  for await (const { value } of typed.consumer('sum')) sum += value.km
  // @ts-expect-error: the values are strings
  names.producer().send(1)
  // @ts-expect-error: the values need `km`
  typed.producer().send({ miles: 1 })
  return sum
}

/** Actors can reach the log through their context. */
export const writer = defineActor(({ walrus }) => ({
  async values(): Promise<number> {
    // @ts-expect-error: not a topic option
    await walrus.topic('names', { color: 'red' })
    return values(walrus)
  },
}))

export async function use(): Promise<string> {
  const walrus = await Walrus.open()
  const ref = await walrus.spawn<typeof import('./program.js')>(new URL('program.js', import.meta.url))
  const { remote } = wrapRemote(await walrus.actors(), ref)
  await remote.each(
    ['Emma'],
    proxy((title: string) => console.log(title)),
  )
  const counter = await remote.counter()
  const count: number = await counter()
  // @ts-expect-error: a remote property is a promise
  remote.name.length
  return `${await remote.name}: ${count}`
}

/** A transaction accepts only the topic's value type, and resolves to its function's result. */
export async function transactions(walrus: Walrus): Promise<number> {
  const names = await walrus.topic('names', { codec: 'utf8' })
  const trips = await walrus.topic<{ km: number }>('trips', { codec: 'json' })
  const write = async (tx: Transaction): Promise<number> => {
    tx.append(trips, { km: 5 }, { key: 'ada', partition: 0 })
    tx.append(trips, null, { key: 'ada' })
    // @ts-expect-error: the value has the wrong type
    tx.append(names, 5)
    // @ts-expect-error: a field has the wrong type
    tx.append(trips, { km: '5' })
    // @ts-expect-error: a field is missing
    tx.append(trips, {})
    // @ts-expect-error: a topic's name is not a topic
    tx.append('names', 'ada')
    // @ts-expect-error: a transaction is always synced
    tx.append(names, 'ada', { durability: 'os' })
    return 2
  }
  const handle: Transform<{ km: number }> = ({ value }, tx) => tx.append(names, `${value.km} ${tx.attempt}`)
  const options: TransformOptions = { recordsMax: 10, retryMs: [50], onAssigned: (partition) => partition.toFixed() }
  await trips.consumer('stage').transform(handle, options)
  // @ts-expect-error: the handler expects another topic's values
  await names.consumer('stage').transform(handle)
  return walrus.transaction(write)
}

/** The log's names have their types. */
export async function logNames(walrus: Walrus): Promise<unknown[]> {
  const topic = await walrus.topic<{ km: number }>('trips', { codec: 'json' })
  const [record] = await topic.consumer('new').read({ limit: 1, bytesMax: 100 })
  await topic.consumer('stage').transform(() => {}, { recordsMax: 10 })
  // @ts-expect-error: a tombstone has no value
  record.valueOrNull.km
  // @ts-expect-error: a record may have no key
  record.keyText.length
  const scheduled = await topic.schedule({ km: 5 }, { afterMs: 1 })
  const [pending] = (await topic.scheduled()).records
  const [error] = (await topic.deadLetters()).errors
  const published = (await walrus.publishedStats())!
  const times: number[] = [
    scheduled.dueAt,
    pending.dueAt,
    error.firstAt,
    error.lastAt,
    published.at,
    topic.config.createdAt,
  ]
  const keys: (string | null)[] = [record.keyText, pending.keyText, (await topic.inFlight('new'))[0].keyText]
  const lengths: (number | undefined)[] = [record.value.km, record.valueOrNull?.km, pending.valueOrNull?.km]
  const answers: boolean[] = [await topic.cancelScheduled('a')]
  const modes: RecoveryMode[] = ['truncate']
  const kept: Scheduled = { id: 'a', dueAt: 0 }
  const { name, createdAt, ...settings } = topic.config
  await walrus.topic(`${name}-${createdAt}`, settings)
  return [times, keys, lengths, answers, modes, kept]
}
