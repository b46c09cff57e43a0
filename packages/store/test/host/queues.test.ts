import type { OpenOptions, WalrusEvent } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { openLog, temporaryDirectory } from '../../../actors/test/log/fixture.js'
import { memoryServer } from '../support/memory-server.js'

const open = (options: OpenOptions) => openLog(temporaryDirectory(), { lockWaitMs: 60_000, ...options })

test("with 'store', the bucket of a lost host has every acknowledged job and result", async () => {
  const [server, next] = [await memoryServer(), await memoryServer()]
  const settings = { everyMs: 3_600_000, leaseMs: 1000 }
  const walrus = await open({ store: { ...server.store, ...settings } })
  const queue = await walrus.queue<number, number>('jobs', { durability: 'store' })
  const worker = queue.work((input) => input + 1)
  expect(await queue.result((await queue.add(1, { id: 'a' })).id)).toBe(2)
  await worker.close()
  await queue.add(2, { id: 'b' })
  for (const [key, object] of server.objects) next.objects.set(key, object)
  const restored = await (await open({ store: { ...next.store, ...settings } })).queue<number, number>('jobs')
  restored.work((input) => input * 10)
  expect([await restored.result('a'), await restored.result('b')]).toEqual([2, 20])
})

test('jobs wait in offloaded segments, and run on another host', async () => {
  const { store } = await memoryServer()
  const walrus = await open({ store: { ...store, everyMs: 50 }, durability: 'disk' })
  await walrus.topic('jobs', { owner: 'queue', codec: 'json', segmentEntries: 10, localRetention: { bytes: 0 } })
  const queue = await walrus.queue<string, number>('jobs')
  const ids = Array.from({ length: 45 }, (_, index) => `${index}`)
  // Segments larger than 1 MiB leave the local disk at once.
  for (const id of ids) await queue.add(id.padEnd(120_000), { id })
  await expect.poll(() => queue.topic.stats().then((stats) => stats.localBytes! < stats.storedBytes / 2)).toBe(true)
  expect((await queue.get('0'))?.input).toHaveLength(120_000)
  await walrus.close()
  const restored = await (await open({ store })).queue<string, number>('jobs')
  restored.work(Number, { parallel: 5 })
  expect(await Promise.all(ids.map((id) => restored.result(id)))).toEqual([...ids.keys()])
})

test("with 'store', an outcome waits through an outage, and its job runs once", async () => {
  const server = await memoryServer()
  const walrus = await open({ store: { ...server.store, timeoutMs: 500 }, onEvent() {} })
  const queue = await walrus.queue<string, number>('jobs', { durability: 'store' })
  const runs: string[] = []
  queue.work((input) => {
    if (input === 'a') server.refuse = () => [503, 'SlowDown']
    return runs.push(input)
  })
  await queue.add('a', { id: 'a' }).catch(() => {})
  const result = queue.result('a')
  await expect.poll(() => runs).toEqual(['a'])
  for (let timeouts = 0; timeouts < 2; timeouts++) await expect(queue.add('b', { id: 'b' })).rejects.toThrow()
  server.refuse = () => undefined
  expect(await result).toBe(1)
  await expect.poll(() => queue.add('b', { id: 'b' })).toMatchObject({ id: 'b' })
  expect(await queue.result('b')).toBe(2)
})

test('a fenced log starts no further job, and ends its workers and waits', async () => {
  const server = await memoryServer()
  const events: WalrusEvent[] = []
  const credentials = { ...server.store.credentials, accessKeyId: 'first' }
  const first = await open({
    store: { ...server.store, credentials, leaseMs: 500 },
    onEvent: (event) => events.push(event),
  })
  const queue = await first.queue<string, string>('jobs', { durability: 'store' })
  const worker = queue.work(() => 'first')
  await queue.add('a', { id: 'a', afterMs: 3_600_000 })
  const ends = Promise.allSettled([queue.result('a'), worker.closed])
  server.refuse = ({ headers }) => (headers.authorization!.includes('=first/') ? [503, 'SlowDown'] : undefined)
  const second = await (await open({ store: server.store })).queue('jobs')
  server.refuse = () => undefined
  await expect.poll(() => events.map(({ type }) => type)).toContain('store-fenced')
  await expect(queue.add('b')).rejects.toMatchObject({ code: 'STORE_FENCED' })
  expect(await ends).toMatchObject([{ reason: { code: 'STORE_FENCED' } }, { reason: { code: 'STORE_FENCED' } }])
  expect(await second.counts()).toMatchObject({ delayed: 1, waiting: 0 })
})

test('a queue goes on after a trim past a segment whose object is lost', async () => {
  const { store, objects } = await memoryServer()
  const directory = temporaryDirectory()
  const options = { store: { ...store, everyMs: 50 }, durability: 'disk', onEvent() {} } as const
  const walrus = await openLog(directory, options)
  await walrus.topic('jobs', { owner: 'queue', codec: 'json', segmentEntries: 10, localRetention: { bytes: 0 } })
  const queue = await walrus.queue<string, number>('jobs')
  for (let id = 0; id < 45; id++) await queue.add(`<job ${id}>`.padEnd(120_000), { id: `${id}` })
  await expect.poll(() => queue.topic.stats().then((stats) => stats.localBytes! < stats.storedBytes / 2)).toBe(true)
  await expect(queue.topic.trim({ before: 10 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await walrus.close()
  for (const [key, bytes] of objects) if (bytes.includes('<job 2>')) objects.delete(key)

  const reopened = await openLog(directory, options)
  const topic = await reopened.topic('jobs', { owner: 'queue', codec: 'json' })
  const counts = () => reopened.queue('jobs').then((jobs) => jobs.counts())
  await expect(counts()).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' })
  // The object may have had parts of several segments.
  let before = 0
  do {
    before += 10
    await topic.trim({ before })
  } while ((await counts().catch(() => undefined)) === undefined)
  const jobs = await reopened.queue<string, number>('jobs')
  jobs.work(() => 1, { parallel: 5 })
  for (let id = before; id < 45; id++) expect(await jobs.result(`${id}`)).toBe(1)
  expect(before).toBeLessThan(45)
})
