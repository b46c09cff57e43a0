import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { setEnvironmentData } from 'node:worker_threads'
import { INDEX_PART_INTERVAL_BYTES } from '@walrus-log/core'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type Topic, Walrus } from '#actors/index.js'
import { TestThread, workerUrl } from './fixture.js'

const RECORDS = 240
const RECORD_BYTES = 100_000
const TIME_MS = Date.UTC(2020, 0, 1)
const WANTED = 150

/** The lowest batch position that any thread has read since this was last reset. */
const lowest = new Int32Array(new SharedArrayBuffer(4))

describe('a read in the open segment starts near the requested record for', () => {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'walrus-log-'))
  const options = { fileSystem: workerUrl('lowest-read') }
  let walrus: Walrus
  let topic: Topic<Uint8Array>

  beforeAll(async () => {
    setEnvironmentData('walrus-test-lowest-read', lowest.buffer)
    walrus = await Walrus.open(directory, { ...options, durability: 'os', writerThreadsMax: 1 })
    topic = await walrus.topic<Uint8Array>('t')
    const producer = topic.producer()
    const value = new Uint8Array(RECORD_BYTES)
    for (let sent = 0; sent < RECORDS; sent++) await producer.append(value, { timestamp: TIME_MS + sent })
    expect(await topic.stats()).toMatchObject({ partitions: [{ segments: 1 }] })
  })
  afterAll(async () => {
    await walrus?.close()
    fs.rmSync(directory, { recursive: true, force: true })
  })

  async function expectNear(read: () => Promise<number | undefined>): Promise<void> {
    lowest[0] = 2 ** 31 - 1
    expect(await read()).toBe(WANTED)
    expect(lowest[0]).toBeLessThanOrEqual(WANTED * (RECORD_BYTES + 200))
    expect(lowest[0]).toBeGreaterThan(WANTED * RECORD_BYTES - INDEX_PART_INTERVAL_BYTES - 2 * RECORD_BYTES)
  }

  async function firstFrom(from: number | Date, of = topic): Promise<number | undefined> {
    for await (const batch of of.read({ from, partition: 0 })) for (const { offset } of batch) return offset
    return undefined
  }

  test('a reader on the main thread', () => expectNear(() => firstFrom(WANTED)))

  test('a reader that starts from a timestamp', () => expectNear(() => firstFrom(new Date(TIME_MS + WANTED))))

  test('an attached thread', () =>
    expectNear(async () => {
      const thread = new TestThread('reader', { handle: walrus.handle(), topic: 't', count: 1, from: WANTED })
      expect(await thread.next()).toBe('reading')
      const { gaps } = await thread.next<{ gaps: [number, number][] }>()
      return gaps[0][1]
    }))

  test('a consumer that resumes from its cursor', async () => {
    const first = topic.consumer('g')
    await first.seek(WANTED)
    await first.commit()
    await first.close()
    const second = topic.consumer('g')
    await expectNear(async () => (await second.read())[0].offset)
    await second.close()
  })

  test('a read-only log', async () => {
    const reader = await Walrus.open(directory, { ...options, readOnly: true })
    const others = await reader.topic<Uint8Array>('t')
    await expectNear(() => firstFrom(WANTED, others))
    await expectNear(() => firstFrom(new Date(TIME_MS + WANTED), others))
    await reader.close()
  })
})
