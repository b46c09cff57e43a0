// What only a plain log shows. test/face/buffers.ts has the rules that all kinds of log share.

import { readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import type { ActorDefinition, Topic } from '#actors/index.js'
import { until } from '../../../core/test/support/waiting.js'
import { notingProgram } from '../system/noting-program.js'
import {
  expectRefusal,
  openInlineLog,
  openLog,
  runProcess,
  sendAll,
  TestThread,
  temporaryDirectory,
} from './fixture.js'

const KIB = 1024
const VALUE = new Uint8Array(1000)

/** Handles `count` records, and commits them. */
async function consume(topic: Topic, count: number): Promise<void> {
  await using consumer = topic.consumer('sink', { checkpoint: 'manual' })
  for (let left = count; left > 0; await consumer.commit())
    left -= (await consumer.read({ limit: left, wait: true })).length
}

test('a buffer is still full after a restart, also to a read-only log, and is freed by the commits before it', async () => {
  const directory = temporaryDirectory()
  const first = await openLog(directory)
  const before = await first.topic('rows', { bufferBytes: 2 * KIB })
  for (const _ of [0, 1]) await before.append(VALUE)
  const { buffer } = await before.stats()
  await first.close()
  const reader = await openLog(directory, { readOnly: true })
  expect((await (await reader.topic('rows')).stats()).buffer).toEqual(buffer)
  const second = await openLog(directory)
  const topic = await second.topic('rows')
  await expectRefusal(topic.append(VALUE), 'TOPIC_FULL')
  await consume(topic, 2)
  await second.close()
  expect(await (await (await openLog(directory)).topic('rows')).append(VALUE)).toMatchObject({ offset: 2 })
})

test('the feature is recorded with the first buffer, and not by a request that is refused', async () => {
  const directory = temporaryDirectory()
  const walrus = await openInlineLog(directory)
  const features = (topic: string) =>
    JSON.parse(readFileSync(path.join(directory, 'default', topic, 'topic.json'), 'utf8')).features
  const topic = await walrus.topic('rows', { retention: { ms: 1 } })
  await topic.consumer('sink').read(1)
  await expectRefusal(topic.alter({ bufferBytes: KIB }), 'INVALID_ARGUMENT')
  await expectRefusal(walrus.topic('other', { bufferBytes: KIB, cleanup: 'compact' }), 'INVALID_ARGUMENT')
  await expectRefusal(walrus.topic('other', { bufferBytes: KIB, create: false }), 'UNKNOWN_TOPIC')
  expect(features('__cursors')).toBeUndefined()
  await topic.alter({ bufferBytes: KIB, retention: {} })
  expect(['__cursors', 'rows'].map(features)).toEqual([['buffers'], ['buffers']])
})

test('a blocking producer stops at the limit while the main thread is blocked, and then continues', async () => {
  const walrus = await openLog()
  const topic = await walrus.topic('rows', { bufferBytes: 256 * KIB })
  const [count, flags] = [5000, new Int32Array(new SharedArrayBuffer(8))]
  const sender = new TestThread('buffer-sender', { handle: walrus.handle(), count, flags })
  await sender.next()
  Atomics.store(flags, 0, 1)
  Atomics.notify(flags, 0)
  Atomics.wait(flags, 1, 0)
  // The last batch may begin just below the limit.
  expect(flags[1] * VALUE.length).toBeLessThan((256 + 64) * KIB)
  await consume(topic, count)
  expect(await sender.ended).toBe(0)
  expect(topic.offsets()).toMatchObject([{ next: count }])
})

test('the thread that opened the log cannot block for room, because it is the one that frees it', async () => {
  const topic = await (await openInlineLog()).topic('rows', { bufferBytes: 1 })
  const producer = topic.producer()
  producer.appendSync(VALUE)
  expect(() => producer.appendSync(VALUE)).toThrow(/TOPIC_FULL.*await ready\(\)/)
  expect(producer.readySync(1)).toBe(false)
  await consume(topic, 1)
  await producer.ready()
  expect(producer.appendSync(VALUE)).toMatchObject({ offset: 1 })
})

test.each(['none', 'lz4'] as const)(
  'the files stay small while much more passes through, with compression %s',
  async (compression) => {
    const topic = await (await openLog()).topic('rows', {
      bufferBytes: 512 * KIB,
      segmentBytes: 128 * KIB,
      compression,
    })
    const count = 20_000
    const producer = topic.producer()
    const values = Array.from({ length: count }, () => VALUE)
    await sendAll(producer, values.slice(0, 500))
    await producer.flush()
    const { buffer, bytes, partitions } = await topic.stats()
    expect(partitions[0].segments).toBeGreaterThan(3)
    expect(buffer!.bytes).toBeGreaterThan(500 * VALUE.length)
    expect(buffer!.bytes).toBeLessThanOrEqual(bytes)
    await Promise.all([sendAll(producer, values.slice(500)).then(() => producer.close()), consume(topic, count)])
    await until(async () => (await topic.stats()).buffer!.bytes === 0)
    expect((await topic.stats()).partitions[0].segments).toBeLessThan(4)
  },
)

test('closing a producer ends its wait for room', async () => {
  const producer = (await (await openInlineLog()).topic('rows', { bufferBytes: 1 })).producer()
  await producer.append(VALUE)
  await expectRefusal(producer.append(VALUE), 'TOPIC_FULL')
  const refused = expectRefusal(producer.ready(), 'CLOSED')
  await expectRefusal(producer.append(VALUE), 'TOPIC_FULL')
  await producer.close()
  await refused
})

test('closing the log ends the waits for room', async () => {
  const walrus = await openLog()
  const topic = await walrus.topic('rows', { bufferBytes: 1 })
  const producer = topic.producer()
  await producer.append(VALUE)
  producer.send(VALUE)
  await topic.schedule(VALUE, { afterMs: 0 })
  const waits = Promise.allSettled([producer.ready(), walrus.transaction((tx) => tx.append(topic, VALUE))])
  await topic.stats()
  await walrus.close()
  expect(await waits).toMatchObject([{ reason: { code: 'CLOSED' } }, { reason: { code: 'TOPIC_FULL' } }])
})

test('a process with a full buffer exits, also after a wait that it has given up', async () => {
  const ended = await runProcess('buffer-idle', { directory: temporaryDirectory() })
  expect(ended).toEqual({ messages: ['TOPIC_FULL'], code: 0 })
})

test('ready() does not wait for the partition of an earlier record', async () => {
  const walrus = await openLog()
  const topic = await walrus.topic<string>('rows', { codec: 'utf8', partitions: 2, bufferBytes: 16_000_000 })
  const producer = topic.producer()
  const { partition } = await producer.append('', { key: 'full' })
  let key = 'other'
  while ((await producer.append('', { key })).partition === partition) key += '!'
  await producer.append('x'.repeat(8_000_000), { key: 'full' })
  await expect(producer.append('', { key: 'full' })).rejects.toMatchObject({ code: 'TOPIC_FULL' })
  // The main thread's send also returns false when it is time to yield.
  while (producer.send('', { key }));
  await producer.ready()
  expect(producer.send('', { key })).toBe(true)
})

test('an actor that waits for room does not hold up the close of its log', async () => {
  const walrus = await openLog()
  const topic = await walrus.topic<string>('rows', { codec: 'utf8', bufferBytes: 1 })
  await topic.append('first')
  const { url, notes } = notingProgram(`
    import { defineActor } from 'walrus-log'
    export default defineActor(({ walrus }) => ({
      async send() {
        const producer = (await walrus.topic('rows')).producer()
        note(producer.send('second'))
        await producer.ready().catch(({ code }) => note(code))
      },
    }))`)
  ;(await walrus.spawn<{ default: ActorDefinition<{ send(): void }, undefined> }>(url)).tell.send()
  await expect.poll(notes).toEqual(['false'])
  await walrus.close()
  expect(notes()).toEqual(['false', 'CLOSED'])
})

test("a buffer's files take at most three times its size, plus 512 KiB for each partition", async () => {
  const directory = temporaryDirectory()
  const [bufferBytes, partitions] = [256 * KIB, 4]
  const topic = await (await openLog(directory)).topic('rows', { bufferBytes, partitions })
  await topic.createGroup('sink')
  const folder = path.join(directory, 'default', 'rows')
  const sizeOf = (name: string): number => statSync(path.join(folder, name), { throwIfNoEntry: false })?.size ?? 0
  const count = 6000
  const done = Promise.all([consume(topic, count), sendAll(topic.producer(), Array(count).fill(VALUE))])
  let bytesMax = 0
  const timer = setInterval(() => {
    const names = readdirSync(folder, { recursive: true }) as string[]
    bytesMax = Math.max(
      bytesMax,
      names.reduce((sum, name) => sum + sizeOf(name), 0),
    )
  }, 5)
  await done.finally(() => clearInterval(timer))
  expect(bytesMax).toBeGreaterThan(0)
  expect(bytesMax).toBeLessThan(3 * bufferBytes + partitions * 512 * KIB)
})
