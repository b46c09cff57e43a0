import fs from 'node:fs'
import { type Topic, Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { testStore } from '../support/s3-server.js'

async function valuesOf(topic: Topic<string>): Promise<string[]> {
  const values: string[] = []
  for await (const batch of topic.read()) for (const { value } of batch) values.push(value!)
  return values.sort()
}

test('added partitions reach the bucket, its readers, and an older copy of the directory', async () => {
  const store = (await testStore()).options
  const [directory, older] = [temporaryDirectory(), temporaryDirectory()]
  {
    await using walrus = await Walrus.open(directory, { store })
    await (await walrus.topic('trips', { codec: 'utf8', durability: 'store' })).producer().append('a')
  }
  fs.cpSync(directory, older, { recursive: true })
  {
    await using walrus = await Walrus.open(directory, { store })
    await using reader = await Walrus.open(store.url, { store, readOnly: true })
    const [topic, seen] = await Promise.all([walrus.topic<string>('trips'), reader.topic<string>('trips')])
    const producer = topic.producer({ producerId: 'p' })
    await producer.ready()
    await topic.alter({ partitions: 3 })
    await Promise.all([...'bcd'].map((value) => producer.append(value)))
    expect(await valuesOf(seen)).toEqual([...'abcd'])
  }
  await using walrus = await Walrus.open(older, { store })
  const topic = await walrus.topic<string>('trips')
  const producer = topic.producer({ producerId: 'p' })
  await producer.ready()
  expect([await valuesOf(topic), producer.lastSequences]).toEqual([[...'abcd'], [0, 0, 0]])
})
