import { Kafka, logLevel } from 'kafkajs'
import { expect, onTestFinished, test } from 'vitest'
import { openLog, temporaryDirectory } from '../../../actors/test/log/fixture.js'
import { reservePort } from '../../../cluster/test/support/ports.js'
import { listening } from './fixture.js'

const named = (kind: string, count: number) => Array.from({ length: count }, (_, at) => `${kind} ${at}`)

test('a KafkaJS consumer skips no records if its topic is deleted and recreated while it handles a batch', async () => {
  const [walrus, port] = [await openLog(temporaryDirectory()), await reservePort()]
  const fill = async (kind: string, count: number) =>
    (await walrus.topic('orders', { codec: 'utf8' })).producer().appendBatch(named(kind, count))
  await fill('old', 10)
  await listening(walrus, { port })
  const retry = { retries: 1000, initialRetryTime: 20, maxRetryTime: 100 }
  const kafka = new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING, retry })
  const consumer = kafka.consumer({ groupId: 'billing', maxWaitTimeInMs: 100, retry })
  onTestFinished(() => consumer.disconnect())
  const seen: string[] = []
  await consumer.connect()
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  await consumer.run({
    // Commit first, so that no offset from the old topic is committed to the new one.
    eachBatch: async ({ batch, resolveOffset, commitOffsetsIfNecessary, uncommittedOffsets }) => {
      for (const { value } of batch.messages) seen.push(String(value))
      resolveOffset(batch.lastOffset())
      await commitOffsetsIfNecessary(uncommittedOffsets())
      if (seen.at(-1) !== 'old 9') return
      await walrus.deleteTopic('orders')
      await fill('new', 30)
    },
  })
  await expect.poll(() => seen.at(-1)).toBe('new 29')
  expect(seen).toEqual([...named('old', 10), ...named('new', 30)])
})
