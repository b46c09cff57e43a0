// Listing and repairing records in flight. test/face/deliveries.ts has the main test, for each kind of log.

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { expect, onTestFinished, test } from 'vitest'
import { withTestKit } from '#actors/index.js'
import { openLog } from '../log/fixture.js'

const FIRST = { partition: 0, offset: 0 }
const never = (): Promise<never> => new Promise(() => {})

test('a repair names the process of a blocked thread, and takes effect once that thread runs again', async () => {
  const walrus = await openLog()
  const topic = await walrus.topic('jobs', { codec: 'json' })
  await topic.append(1)
  const cell = new Int32Array(new SharedArrayBuffer(4))
  const worker = new Worker(new URL('./stuck-consumer.js', import.meta.url), {
    workerData: { handle: walrus.handle(), cell },
  })
  onTestFinished(() => void worker.terminate())
  worker.on('error', () => {})
  await once(worker, 'message')
  const [listed, error] = await Promise.all([topic.inFlight('g'), topic.failNow('g', FIRST).catch((error) => error)])
  expect(listed).toEqual([])
  expect(error.message).toMatch(new RegExp(`^UNKNOWN_OUTCOME: process ${process.pid} on .* has not answered`))
  Atomics.store(cell, 0, 1)
  Atomics.notify(cell, 0)
  await expect.poll(async () => (await topic.describeGroup('g')).lag).toBe(0)
  expect(await (await walrus.topic('dead')).deadLetters()).toMatchObject({ count: 1 })
})

test('failNow needs a dead-letter topic, and leaves the call alone without one', () =>
  withTestKit(async (kit) => {
    const topic = await kit.walrus.topic('jobs', { codec: 'json' })
    await topic.append(1, { key: 'k'.repeat(5000) })
    topic
      .consumer('g')
      .each(never)
      .catch(() => {})
    await kit.until(kit.sleep(1000))
    await expect(topic.failNow('g', FIRST)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'deadLetters' })
    expect(await topic.inFlight('g')).toMatchObject([
      { state: 'running', startedAt: Date.now() - 1000, key: { length: 1024 } },
    ])
    for (const record of [undefined, { partition: 1, offset: 0 }, { partition: 0, offset: -1 }])
      await expect(topic.retryNow('g', record!)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await expect(topic.inFlight('g', { limit: 1001 })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      field: 'limit',
    })
  }))

test('a cut list has the oldest records, whatever their offsets, with and without a consumer', () =>
  withTestKit(async (kit) => {
    const topic = await kit.walrus.topic<number>('jobs', { codec: 'json', partitions: 2 })
    const timestamps = [
      [90, 80, 1, 70, 20, 10],
      [60, 50, 40, 2],
    ]
    for (const [partition, own] of timestamps.entries())
      for (const timestamp of own) await topic.producer({ partition }).append(timestamp, { timestamp })
    const consumer = topic.consumer('g')
    const failFromTen = ({ value }: { value: number }) => value < 10 || Promise.reject(new Error('no'))
    void consumer.each(failFromTen, { retryMs: [1, 3_600_000] })
    await kit.until(kit.sleep(1000))
    const oldest = (await topic.inFlight('g', { limit: 3 })).map(({ partition, offset, attempt, dueAt }) => ({
      partition,
      offset,
      attempt,
      dueAt,
    }))
    expect(oldest.map(({ partition, offset }) => timestamps[partition][offset])).toEqual([10, 20, 40])
    await kit.until(consumer.close())
    expect(await topic.inFlight('g', { limit: 3 })).toMatchObject(oldest)
  }))

test("failNow ends the hung call that keeps a paused group's partition, and the retries behind it", () =>
  withTestKit(async (kit) => {
    const topic = await kit.walrus.topic('jobs', { codec: 'json' })
    await topic.appendBatch(['hangs', 'fails'])
    const options = { parallel: 2, retryMs: [3_600_000], deadLetters: 'dead' }
    topic
      .consumer('g')
      .each(({ value }) => (value === 'hangs' ? never() : Promise.reject(new Error('no'))), options)
      .catch(() => {})
    await kit.until(kit.sleep(1000))
    expect((await kit.until(topic.pauseGroup('g'))).members).toMatchObject([{ partitions: [0] }])
    for (const offset of [1, 0]) expect(await kit.until(topic.failNow('g', { partition: 0, offset }))).toBe(true)
    await kit.until(kit.sleep(1000))
    expect(await topic.describeGroup('g')).toMatchObject({ lag: 0, members: [{ partitions: [] }] })
  }))

test("a dead letter has its error's frames, however long the message is", () =>
  withTestKit(async (kit) => {
    const topic = await kit.walrus.topic('jobs', { codec: 'json' })
    await topic.appendBatch(['error', 'text'])
    function explode({ value }: { value: unknown }): never {
      throw value === 'text' ? value : new Error('x'.repeat(100_000))
    }
    await kit.until(topic.consumer('g', { follow: false }).each(explode, { deadLetters: 'dead' }))
    const [error, text] = (await (await kit.walrus.topic('dead')).deadLetters()).letters.map(({ cause }) => cause)
    expect(error.stack).toMatch(/^Error: x+\n +at explode /)
    expect(error.stack!.length).toBeLessThanOrEqual(4000)
    expect(text).not.toHaveProperty('stack')
  }))
