import { expect, test } from 'vitest'
import { until } from '../../../core/test/support/waiting.js'
import { temporaryDirectory } from '../support/temporary.js'
import { kill, openShared, startSharer } from './sharers.js'

test('a buffer stays full when its owner is killed, and the next owner frees it', async () => {
  const directory = temporaryDirectory()
  const owner = await startSharer(directory)
  const topic = await (await openShared(directory)).topic<number>('rows', { codec: 'json', bufferBytes: 1 })
  const producer = topic.producer()
  await producer.append(1)
  await expect(producer.append(2)).rejects.toMatchObject({ code: 'TOPIC_FULL' })
  const ready = producer.ready()
  await kill(owner)
  await expect(producer.append(2)).rejects.toMatchObject({ code: 'TOPIC_FULL' })
  await using consumer = topic.consumer('sink')
  expect(await consumer.read({ wait: true })).toMatchObject([{ value: 1 }])
  await consumer.commit()
  await ready
  expect(await producer.append(2)).toMatchObject({ offset: 1 })
})

test('the owner holds back what its processes have sent far beyond the limit, until there is room', async () => {
  const directory = temporaryDirectory()
  const producers = []
  const value = new Uint8Array(9 * 1024 * 1024)
  const open = async () => (await openShared(directory)).topic('rows', { bufferBytes: 1 })
  const topic = await open()
  for (const each of [topic, await open(), await open()]) producers.push(each.producer())
  // In one turn, so that each process still has the room that the others use.
  const appends = Promise.all(producers.map((producer) => producer.append(value)))
  await until(async () => (await topic.stats()).records >= 2)
  await new Promise((resolve) => setTimeout(resolve, 500))
  expect((await topic.stats()).records).toBe(2)
  await using consumer = topic.consumer('sink')
  void consumer.each(() => {})
  expect((await appends).map(({ offset }) => offset).sort()).toEqual([0, 1, 2])
})
