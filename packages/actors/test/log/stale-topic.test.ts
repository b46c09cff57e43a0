import { describe, expect, test } from 'vitest'
import type { Topic } from '#actors/index.js'
import { newName, suiteLog } from '../suite-log.js'
import { expectRefusal, openLog, readAll, readValues } from './fixture.js'

const logOf = suiteLog()

/** Creates a topic, deletes it while it is open, and recreates it with three records. */
async function staleTopic(): Promise<{ stale: Topic<string>; topic: Topic<string> }> {
  const name = newName()
  const stale = await logOf().topic<string>(name, { codec: 'utf8' })
  await stale.producer().append('old')
  await logOf().deleteTopic(name)
  const topic = await logOf().topic<string>(name, { codec: 'utf8' })
  await topic.producer().appendBatch(['a', 'b', 'c'])
  return { stale, topic }
}

test('a recreated topic has a later createdAt than its predecessor', async () => {
  const name = newName()
  const walrus = logOf()
  let last = 0
  for (let round = 0; round < 5; round++) {
    const { createdAt } = (await walrus.topic(name)).config
    expect(createdAt).toBeGreaterThan(last)
    last = createdAt
    await walrus.deleteTopic(name)
  }
})

const CALLS: Record<string, (stale: Topic<string>) => unknown> = {
  trim: (stale) => stale.trim({ before: 'end' }),
  'trim before an offset': (stale) => stale.trim({ before: 2 }),
  'trim before a time': (stale) => stale.trim({ before: new Date() }),
  stats: (stale) => stale.stats(),
  read: (stale) => readAll(stale),
  'read with follow': (stale) => readAll(stale, { follow: true }),
  'a producer': (stale) => stale.producer().append('x'),
  'a named producer': (stale) => stale.producer({ producerId: 'n' }).ready(),
  'a consumer': (stale) => stale.consumer('g').read(),
  "a consumer's peek": (stale) => stale.consumer('g').peek(),
  "a consumer's seek": (stale) => stale.consumer('g').seek('start'),
  "a consumer's commit": (stale) => stale.consumer('g').commit(),
  "a consumer's lag": (stale) => stale.consumer('g').lag(),
}

describe('a handle to a deleted topic', () => {
  test.each(Object.entries(CALLS))(
    'is refused and does not affect a new topic of the same name: %s',
    async (_name, call) => {
      const { stale, topic } = await staleTopic()
      const before = await topic.stats()
      await expectRefusal(() => call(stale), 'UNKNOWN_TOPIC')
      expect(await topic.stats()).toEqual(before)
      expect(await readValues(topic)).toEqual(['a', 'b', 'c'])
    },
  )

  test('refuses calls from its existing producers and consumers after the topic is recreated', async () => {
    const name = newName()
    const walrus = logOf()
    const stale = await walrus.topic<string>(name, { codec: 'utf8' })
    const producer = stale.producer()
    const named = stale.producer({ producerId: 'n' })
    await named.append('old')
    const consumer = stale.consumer('g')
    await consumer.lag()
    await walrus.deleteTopic(name)
    const topic = await walrus.topic<string>(name, { codec: 'utf8' })
    await topic.producer().appendBatch(['a', 'b', 'c'])
    await expectRefusal(producer.append('x'), 'UNKNOWN_TOPIC')
    await expectRefusal(named.append('x'), 'UNKNOWN_TOPIC')
    await expectRefusal(consumer.read(), 'UNKNOWN_TOPIC')
    await expectRefusal(consumer.commit(), 'UNKNOWN_TOPIC')
    expect(await readValues(topic)).toEqual(['a', 'b', 'c'])
    expect(await topic.consumer('g').read()).toHaveLength(3)
  })

  test('is refused if the topic has not been recreated', async () => {
    const walrus = await openLog()
    const stale = await walrus.topic<string>('t', { codec: 'utf8' })
    await walrus.deleteTopic('t')
    for (const call of Object.values(CALLS)) await expectRefusal(() => call(stale), 'UNKNOWN_TOPIC')
    expect(await walrus.topics()).toEqual([])
  })
})
