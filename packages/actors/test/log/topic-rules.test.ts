import { NodeFileSystem, TopicStore } from '@walrus-log/core'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { defineJournaledActor, type Topic, type Walrus } from '#actors/index.js'
import { suiteLog } from '../suite-log.js'
import { errorOf, readValues } from './fixture.js'

const shared = suiteLog()

const refusal = (field: string) => ({ code: 'INVALID_ARGUMENT', field })
const SNAPSHOT = { headers: { kind: 'snapshot' } }

function counter(topic?: string) {
  return defineJournaledActor<{ add(): number }, number, number>({
    ...(topic && { journal: () => ({ topic }) }),
    initial: 0,
    apply: (count, more) => count + more,
    commands: (_context, { persist }) => ({ add: () => persist(1, (count) => count) }),
  })
}

function warnings(code: string): () => string[] {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => spy.mockRestore())
  return () => spy.mock.calls.filter(([, options]) => options?.code === code).map(([message]) => String(message))
}

async function expectProtected(walrus: Walrus, name: string): Promise<void> {
  const topic = await walrus.topic(name)
  expect(await errorOf(walrus.topic(name, { retention: { ms: 1 } }))).toMatchObject(refusal('retention'))
  expect(await errorOf(walrus.topic(name, { durability: 'none' }))).toMatchObject(refusal('durability'))
  if (name.endsWith('.states'))
    expect(await errorOf(walrus.topic(name, { durability: 'os' }))).toMatchObject(refusal('durability'))
  else expect(await errorOf(walrus.topic(name, { cleanup: 'compact' }))).toMatchObject(refusal('cleanup'))
  expect(await errorOf(topic.trim({ before: 'end' }))).toMatchObject(refusal('topic'))
  expect((await walrus.topic(name)).config).toEqual(topic.config)
  expect((await walrus.topic(name, { retention: {}, compression: 'lz4' })).config.compression).toBe('lz4')
}

/** Writes three events as an earlier release did: with a producerId equal to the topic's name, and no owner. */
async function unmarkedJournal(walrus: Walrus, name: string, hasSnapshot: boolean): Promise<Topic<number>> {
  const topic = await walrus.topic<number>(name, { codec: 'msgpack' })
  const producer = topic.producer({ producerId: name, partition: 0 })
  await producer.appendBatch([1, 1])
  if (hasSnapshot) await producer.append(2, SNAPSHOT)
  await producer.append(1)
  await producer.close()
  return topic
}

describe('topic ownership', () => {
  const KIND = ['', '.states', '.answers', '.inbox']

  test('entity topics reject changes that would destroy their state', async () => {
    const walrus = shared()
    const stock = await walrus.entities(counter(), { topic: 'stock', partitions: 1 })
    await stock.get('sku').ask.add()
    for (const suffix of KIND) await expectProtected(walrus, `stock${suffix}`)
    expect((await walrus.topic('stock')).config.owner).toBe('events')
    expect(await stock.get('sku').ask.add()).toBe(2)
  })

  test('a journal rejects destructive changes, and cannot be used by entities', async () => {
    const walrus = shared()
    await (await walrus.spawn(counter('ledger'))).ask.add()
    await expectProtected(walrus, 'ledger')
    expect(await errorOf(walrus.entities(counter(), { topic: 'ledger' }))).toMatchObject({ code: 'TOPIC_MISMATCH' })
  })

  test('owned topics that an earlier release wrote are recognized even though they have no owner marker', async () => {
    const walrus = shared()
    for (const suffix of KIND) await walrus.topic(`old${suffix}`, { codec: 'msgpack' })
    await unmarkedJournal(walrus, 'journal.old', false)
    await unmarkedJournal(walrus, 'old-ledger', true)
    for (const name of [...KIND.map((suffix) => `old${suffix}`), 'journal.old', 'old-ledger'])
      await expectProtected(walrus, name)
  })

  test('ordinary topics with similar names accept retention and trims', async () => {
    const walrus = shared()
    const entries = await walrus.topic('journal.entries', { codec: 'msgpack' })
    await entries.producer().append(1)
    await walrus.topic('mail.inbox', { codec: 'msgpack' })
    const mail = await walrus.topic('mail', { codec: 'msgpack' })
    for (const topic of [entries, mail, await unmarkedJournal(walrus, 'orders', false)]) {
      await walrus.topic(topic.name, { retention: { records: 10 } })
      await topic.trim({ before: 'end' })
    }
  })

  test('a journal may be trimmed up to its snapshot, and no further', async () => {
    const topic = await unmarkedJournal(shared(), 'journal.long', true)
    expect(await errorOf(topic.trim({ before: 3 }))).toMatchObject(refusal('topic'))
    expect(await topic.trim({ before: 2 })).toMatchObject([{ first: 2 }])
  })

  test('an owner that takes over a topic removes its retention and compaction settings, and emits a warning', async () => {
    const walrus = shared()
    const warned = warnings('WALRUS_OWNED_TOPIC')
    await walrus.topic('limited', { codec: 'msgpack', cleanup: 'compact', retention: { ms: 1000 } })
    await walrus.entities(counter(), { topic: 'limited' })
    expect((await walrus.topic('limited')).config).toMatchObject({ cleanup: 'delete' })
    expect((await walrus.topic('limited')).config.retention).toEqual({})
    expect(warned()).toEqual([expect.stringContaining('topic limited ')])
  })

  test('setting owner to null turns an owned topic into an ordinary one', async () => {
    const walrus = shared()
    const topic = await unmarkedJournal(walrus, 'journal.retired', true)
    await walrus.topic(topic.name, { owner: null })
    await walrus.topic(topic.name, { retention: { ms: 1000 } })
    expect(await topic.trim({ before: 'end' })).toMatchObject([{ first: 4 }])
  })
})

describe('topic names', () => {
  test('a new topic cannot have a reserved name, or one that differs from another only in case', async () => {
    const walrus = shared()
    await walrus.topic('trips')
    for (const name of ['Trips', 'lock', 'Watermarks', 'node.json', 'log.id.tmp', 'raft', '__Cursors'])
      expect(await errorOf(walrus.topic(name)), name).toMatchObject(refusal('topic'))
  })

  test('an existing topic with a reserved name still opens, and can be deleted', async () => {
    const walrus = shared()
    new TopicStore(new NodeFileSystem(), walrus.directory).open('Raft', { codec: 'utf8' }, { durability: 'disk' }, 0)
    const topic = await walrus.topic('Raft', { segmentEntries: 5 })
    await topic.producer().append('a')
    expect(await readValues(topic)).toEqual(['a'])
    await walrus.deleteTopic('Raft')
  })
})

test('a decoding error names the topic, partition and offset', async () => {
  const topic = await shared().topic('broken', { codec: 'json', partitions: 2 })
  const producer = topic.producer({ partition: 1 })
  await producer.append(1)
  producer.sendEncoded(Buffer.from('hello'))
  await producer.flush()
  const consumed = async (): Promise<void> => {
    for await (const record of topic.consumer('readers', { follow: false })) void record.value
  }
  for (const read of [() => readValues(topic, 1), consumed]) {
    const error = await errorOf(read())
    expect(error).toMatchObject({ ...refusal('value'), offset: 1, cause: expect.any(SyntaxError) })
    expect(error).toBeInstanceOf(SyntaxError)
    expect(error.message).toContain('offset 1 of partition 1 of topic broken')
  }
})
