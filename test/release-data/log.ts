// Writes the topics of `data.tar.gz`, which released/released.test.ts reads.

import type { Codec, TopicOptions, Walrus } from 'walrus-log'
import { range, until } from './common.js'

const FIRST_AT = Date.UTC(2026, 0, 1)
const textOf = (n: number): string => `record ${n} ${'æøå🦭 '.repeat(n % 7)}`

const VALUES: Record<Codec, (n: number) => unknown> = {
  bytes: (n) => Buffer.from(textOf(n)),
  utf8: textOf,
  json: (n) => ({ n, text: textOf(n), list: [1.5, null, true], nested: { deep: [n] } }),
  msgpack: (n) => ({ n, at: new Date(FIRST_AT + n), big: 2n ** 60n + BigInt(n), bytes: Buffer.of(n & 255) }),
}

const SETTINGS: Record<string, TopicOptions> = {
  lz4: { compression: 'lz4' },
  zstd: { compression: 'zstd' },
  compacted: { cleanup: 'compact', deleteGraceMs: 0 },
  kept: { retention: { records: 500 } },
  os: { durability: 'os' },
  scheduled: { durability: { everyMs: 50 } },
}

async function writeCodecs(walrus: Walrus): Promise<void> {
  for (const codec of Object.keys(VALUES) as Codec[]) {
    const producer = (await walrus.topic(`all-${codec}`, { codec, partitions: 2, segmentEntries: 300 })).producer()
    for (const n of range(1000)) {
      const key = n % 3 === 0 ? undefined : `key-${n % 17}`
      const options = { key, headers: n % 5 === 0 ? { n } : undefined, timestamp: FIRST_AT + 1000 * n }
      while (!producer.send(VALUES[codec](n) as never, options)) await producer.ready()
      if (n % 100 === 99) await producer.flush()
    }
  }
}

async function writeSettings(walrus: Walrus): Promise<void> {
  for (const [name, settings] of Object.entries(SETTINGS)) {
    const producer = (await walrus.topic(name, { ...settings, codec: 'json', segmentEntries: 200 })).producer()
    for (const n of range(1500)) {
      // In the compacted topic, a null deletes its key.
      const value = n % 100 === 0 ? null : { n, text: textOf(n) }
      while (!producer.send(value, { key: `k${n % 40}` })) await producer.ready()
      if (n % 50 === 49) await producer.flush()
    }
  }
  await (await walrus.topic('kept')).trim({ before: 1100 })

  // Compression and compaction run in the background.
  for (const name of ['lz4', 'zstd'])
    await until(async () => {
      const [{ bytes, storedBytes }] = (await (await walrus.topic(name)).stats()).partitions
      return storedBytes < bytes / 2
    })
  await until(async () => {
    for await (const [first] of (await walrus.topic('compacted')).read()) return first.offset > 0
    return false
  })
}

async function writeGroups(walrus: Walrus): Promise<void> {
  const topic = await walrus.topic('all-json')
  for (const [group, count] of Object.entries({ billing: 120, search: 700, audit: 33 })) {
    const consumer = topic.consumer(group, { checkpoint: 'manual' })
    for (let left = count; left > 0;) left -= (await consumer.read({ limit: Math.min(left, 40), wait: true })).length
    await consumer.commit()
    await consumer.close()
  }
}

export async function writeLog(walrus: Walrus): Promise<void> {
  await writeCodecs(walrus)
  await writeSettings(walrus)
  await writeGroups(walrus)

  const importer = (await walrus.topic('named', { codec: 'utf8' })).producer({ producerId: 'importer' })
  await importer.appendBatch(['a', 'b', 'c'])
  for (const n of range(50)) await importer.append(`line ${n}`)

  const module = new URL('../released/account.actor.js', import.meta.url)
  const account = await walrus.spawn<typeof import('../released/account.actor.js')>(module, { name: 'alice' })
  for (const n of range(230)) await account.ask.deposit(n + 1)
  await walrus.stop(account)
}
