import { describe, expect, test } from 'vitest'
import type { Durability, RecordOptions } from '#actors/index.js'
import { openLog } from './fixture.js'

describe('the durability in an acknowledgement', () => {
  const cases: [Durability, RecordOptions['durability'], string][] = [
    ['disk', undefined, 'disk'],
    ['os', undefined, 'os'],
    ['none', undefined, 'none'],
    [{ everyMs: 60_000 }, undefined, 'os'],
    ['os', 'disk', 'disk'],
    [{ everyMs: 60_000 }, 'disk', 'disk'],
    ['none', 'os', 'os'],
    ['disk', 'none', 'disk'],
  ]

  test('is that of the topic, or the one requested by the append if that is stricter', async () => {
    const walrus = await openLog()
    for (const [index, [topicDurability, durability, expected]] of cases.entries()) {
      const topic = await walrus.topic<string>(`t${index}`, { codec: 'utf8', durability: topicDurability })
      const producer = topic.producer()
      const acks = [
        await producer.append('a', { durability }),
        ...(await producer.appendBatch(['b', 'c'], { durability })),
      ]
      expect(acks.map((ack) => ack.durability)).toEqual([expected, expected, expected])
    }
  })

  test('is the stricter one if a duplicate asks for more durability than the original', async () => {
    const walrus = await openLog()
    const topic = await walrus.topic<string>('t', { codec: 'utf8', durability: 'os' })
    const producer = topic.producer({ producerId: 'named' })
    await producer.append('a', { sequence: 0 })
    const { syncs } = walrus.stats()
    const ack = await producer.append('a', { sequence: 0, durability: 'disk' })
    expect(ack).toMatchObject({ offset: 0, duplicate: true, durability: 'disk' })
    expect(walrus.stats().syncs).toBeGreaterThan(syncs)
  })
})

describe('changing the durability of an open topic', () => {
  test("to 'disk' syncs existing and new records, including those of older producers", async () => {
    const walrus = await openLog()
    const before = (await walrus.topic<string>('t', { codec: 'utf8', durability: 'os' })).producer()
    await before.append('a')
    expect(walrus.stats().syncs).toBe(0)
    const producer = (await walrus.topic<string>('t', { durability: 'disk' })).producer()
    let { syncs } = walrus.stats()
    expect(syncs).toBeGreaterThan(0)
    for (const each of [producer, before]) {
      await each.append('b')
      expect(walrus.stats().syncs).toBeGreaterThan(syncs)
      syncs = walrus.stats().syncs
    }
  })

  test("to 'os' stops syncs, except for appends from producers created before the change", async () => {
    const walrus = await openLog()
    const before = (await walrus.topic<string>('t', { codec: 'utf8', durability: 'disk' })).producer()
    const producer = (await walrus.topic<string>('t', { durability: 'os' })).producer()
    const { syncs } = walrus.stats()
    expect(await producer.append('a')).toMatchObject({ durability: 'os' })
    expect(walrus.stats().syncs).toBe(syncs)
    expect(await before.append('b')).toMatchObject({ durability: 'disk' })
    expect(walrus.stats().syncs).toBeGreaterThan(syncs)
  })

  test('to an interval syncs later appends periodically', async () => {
    const walrus = await openLog()
    await walrus.topic('t', { codec: 'utf8', durability: 'os' })
    const producer = (await walrus.topic<string>('t', { durability: { everyMs: 1 } })).producer()
    const { syncs } = walrus.stats()
    while (walrus.stats().syncs < syncs + 3) await producer.append('a')
  })
})
