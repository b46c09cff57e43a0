import { expect, test } from 'vitest'
import { until } from '../../../core/test/support/waiting.js'
import { openLog, temporaryDirectory, workerUrl } from '../log/fixture.js'
import { program } from '../system/program.js'
import { collectWarnings } from '../transaction/support.js'

const MIB = 1024 * 1024
const RECORD_BYTES = 16 * 1024

test('stuck consumers in several threads share an eighth of the memory limit, and a dead thread frees its part', async () => {
  collectWarnings()
  const walrus = await openLog(temporaryDirectory())
  const topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: 2 })
  await Promise.all(Array.from({ length: 1000 }, () => topic.append('x'.repeat(RECORD_BYTES))))
  const stuck = async (group: string) => {
    const actor = await walrus.spawn<typeof import('../workers/log-each-memory.js')>(workerUrl('each-memory'), {
      supervision: { onFailure: 'stop' },
    })
    await actor.ask.consume(group)
    await expect.poll(async () => (await actor.ask.stats()).fullPartitions).toEqual([0, 1])
    const heldMib = async () => Math.round(((await actor.ask.stats()).waiting * RECORD_BYTES) / MIB)
    return { actor, heldMib }
  }
  const first = await stuck('first')
  const second = await stuck('second')
  await expect.poll(first.heldMib).toBe(4)
  await expect.poll(second.heldMib).toBe(1)
  await first.actor.ask.exit().catch(() => {})
  await expect.poll(async () => (await topic.describeGroup('first')).members).toEqual([])
  const third = await stuck('third')
  await expect.poll(async () => (await second.heldMib()) + (await third.heldMib())).toBeGreaterThanOrEqual(4)
})

test("a stuck consumer holds no more than a quarter of its thread's heap limit", async () => {
  collectWarnings()
  const walrus = await openLog(temporaryDirectory())
  const topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: 2 })
  await Promise.all(Array.from({ length: 1500 }, () => topic.append('x'.repeat(RECORD_BYTES))))
  const url = program({ 'down.js': "export default () => Promise.reject(new Error('down'))" })('down.js')
  const consumer = topic.consumer('g')
  const options = { threads: 1, parallel: 8, retryMs: [3_600_000], resourceLimits: { maxOldGenerationSizeMb: 64 } }
  const running = consumer.each(url, options)
  await until(() => consumer.stats().fullPartitions.length === 2 || consumer.stats().waiting === 1500)
  expect(consumer.stats().waiting * RECORD_BYTES).toBeLessThan(16 * MIB)
  await Promise.all([consumer.close(), running])
})
