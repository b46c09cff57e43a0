// Cold reads with real threads, from a loopback server that serves ranges and can stop responding.

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import type { AddressInfo } from 'node:net'
import { availableParallelism } from 'node:os'
import path from 'node:path'
import { Worker } from 'node:worker_threads'
import { type Topic, Walrus } from '@walrus-log/actors'
import { NodeFileSystem, readStub, segmentBases, segmentFileName, verifyLog } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { ColdReads } from '#store/cold/index.js'
import { storeSettings } from '#store/settings.js'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { type Objects, stubAll } from '../support/stubbing.js'

const RECORDS = 2000
const OFFSETS = Array.from({ length: RECORDS }, (_, offset) => offset)
const SECRET = 'made-up-secret'
/** Longer than the test timeout, so that waiting for it fails the test. */
const NEVER_MS = 3_600_000
const disk = new NodeFileSystem()

async function serve(objects: Objects) {
  const state = { gets: [] as string[], isSilent: false, isRefusing: false }
  const server = http.createServer((request, response) => {
    const key = request.url!.replace('/bucket/log/', '')
    const [from, to] = request.headers.range!.match(/\d+/g)!.map(Number)
    const object = objects.get(key)!
    state.gets.push(`${key} ${from}`)
    if (state.isSilent) return
    if (state.isRefusing) return void response.writeHead(503).end()
    const headers = { 'content-range': `bytes ${from}-${to}/${object.length}`, 'content-length': to + 1 - from }
    response.writeHead(206, headers).end(object.subarray(from, to + 1))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    server.close()
    server.closeAllConnections()
  })
  return { state, server, endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

/** All segments of the topic `old` but the last are stubs. The topic `new` is local. */
async function coldLog({ timeoutMs = NEVER_MS, recovery = 'strict' as 'strict' | 'skip' } = {}) {
  const root = temporaryDirectory()
  const writing = await Walrus.open(root, { durability: 'none' })
  const written = await writing.topic('old', { codec: 'json', segmentEntries: 200 })
  const producer = written.producer()
  for (const offset of OFFSETS) {
    const appended = producer.append({ offset, padding: 'x'.repeat(500) })
    if (offset % 50 === 49) await appended
  }
  await (await writing.topic('new', { codec: 'json' })).producer().append({ offset: 0 })
  await writing.close()
  const directory = path.join(root, 'default', 'old', '0')
  const original = readFileSync(path.join(directory, segmentFileName(0)))
  const objects: Objects = new Map()
  stubAll(disk, directory, objects, 50_000)
  const { state, server, endpoint } = await serve(objects)
  const credentials = { accessKeyId: 'made-up', secretAccessKey: SECRET }
  const store = storeSettings({ url: 's3://bucket/log', endpoint, region: 'us-east-1', credentials }, {})
  const cold = new ColdReads({ store, timeoutMs })
  const walrus = await Walrus.open(root, { fileSystem: cold.fileSystem, recovery })
  onTestFinished(async () => {
    await walrus.close()
    await cold.close()
  })
  const topic = await walrus.topic<{ offset: number }>('old')
  return { walrus, topic, cold, state, server, objects, root, directory, original }
}

async function offsetsOf(topic: Topic<{ offset: number }>, options = {}, count = RECORDS + 1): Promise<number[]> {
  const offsets: number[] = []
  for await (const batch of topic.read({ from: 'start', ...options })) {
    for (const { value } of batch) offsets.push(value!.offset)
    if (offsets.length >= count) break
  }
  return offsets
}

test('opening makes no requests, and reads, scans, verification and a backup fetch each block once', async () => {
  const { walrus, topic, cold, state, root, original } = await coldLog()
  const { partitions, storedBytes } = await topic.stats()
  expect(partitions[0].localBytes).toBeLessThan(storedBytes / 4)
  expect(state.gets).toEqual([])
  expect(cold.fileSystem).not.toContain(SECRET)
  expect(await offsetsOf(topic)).toEqual(OFFSETS)
  expect(await offsetsOf(topic, { from: 777 })).toEqual(OFFSETS.slice(777))
  const count = new URL('./fixtures/count.js', import.meta.url)
  expect(await walrus.scan<number>(topic, count, { reduce: (total, part) => total + part })).toBe(RECORDS)
  const target = path.join(root, 'backup')
  await walrus.backup(target, { verify: true })
  expect(readFileSync(path.join(target, 'default', 'old', '0', segmentFileName(0))).equals(original)).toBe(true)
  const reports = [...verifyLog({ fs: disk, directory: path.join(target, 'default'), nowMs: Date.now() })]
  expect(reports.flatMap(({ partitions }) => partitions.flatMap(({ findings }) => findings))).toEqual([])
  expect(new Set(state.gets).size).toBe(state.gets.length)
})

test('an unresponsive store does not block operations that need no cold read, including abort and close', async () => {
  const { walrus, topic, state, server } = await coldLog()
  state.isSilent = true
  const thread = new Worker(new URL('./fixtures/reading-thread.js', import.meta.url), { workerData: walrus.handle() })
  onTestFinished(async () => void (await thread.terminate()))
  thread.postMessage('old')
  await once(server, 'request')
  const aborting = new AbortController()
  const failureOf = (work: Promise<unknown>) => work.catch((error) => error.code ?? error)
  const aborted = failureOf(offsetsOf(topic, { from: 400, signal: aborting.signal }))
  const stuck = Array.from({ length: availableParallelism() + 2 }, () => failureOf(offsetsOf(topic, { from: 800 })))
  stuck.push(failureOf(topic.trim({ before: new Date(0) })))
  const consumer = topic.consumer('group', { from: 'start' })
  const consumed = consumer[Symbol.asyncIterator]().next()
  await expect.poll(() => state.gets.some((get) => get.includes('800.log'))).toBe(true)

  const hot = await walrus.topic<{ offset: number }>('new')
  await hot.producer().append({ offset: 1 })
  expect(await offsetsOf(hot)).toEqual([0, 1])
  expect(await offsetsOf(topic, { from: 1990 })).toEqual(OFFSETS.slice(1990))
  thread.postMessage('new')
  expect(await once(thread, 'message')).toEqual([{ name: 'new', records: 2 }])
  aborting.abort('enough')
  expect(await aborted).toBe('enough')
  await consumer.close()
  expect(await consumed).toEqual({ done: true, value: undefined })
  await thread.terminate()
  await walrus.close()
  expect(new Set(await Promise.all(stuck))).toEqual(new Set(['CLOSED']))
})

test('during an outage a read fails, while tailing readers and consumers wait and skip no records', {
  tags: 'deep',
}, async () => {
  const { topic, state } = await coldLog({ timeoutMs: 200, recovery: 'skip' })
  state.isRefusing = true
  const followed = offsetsOf(topic, { follow: true }, RECORDS)
  const consumed = (async () => {
    const offsets: number[] = []
    for await (const { offset } of topic.consumer('group', { from: 'start' }))
      if (offsets.push(offset) === RECORDS) break
    return offsets
  })()
  await expect(offsetsOf(topic)).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
  state.isRefusing = false
  expect(await followed).toEqual(OFFSETS)
  expect(await consumed).toEqual(OFFSETS)
})

test('a corrupt object is named in the error, and is evicted from the cache', async () => {
  const { topic, objects, directory, cold, root } = await coldLog()
  const base = segmentBases(disk.list(directory))[2]
  const { key } = readStub(disk, path.join(directory, segmentFileName(base)))!.extents[1]
  objects.get(key)![1000] ^= 1
  await expect(offsetsOf(topic)).rejects.toMatchObject({
    code: 'SEGMENT_CORRUPT',
    message: expect.stringContaining(key),
  })
  objects.get(key)![1000] ^= 1
  expect(await offsetsOf(topic)).toEqual(OFFSETS)
  // Everything is cached now, so this thread can block even though it also runs the server.
  const file = (await cold.blocking()).open(path.join(root, 'default', 'old', '0', segmentFileName(base)), 'read')
  expect(file.read(new Uint8Array(file.size()), 0, file.size(), 0)).toBe(file.size())
})

test("a failed backup names the corrupt object in its error, not the backup's copy of the file", async () => {
  const { walrus, objects, directory } = await coldLog()
  const { key } = readStub(disk, path.join(directory, segmentFileName(0)))!.extents[1]
  objects.get(key)![1000] ^= 1
  await expect(walrus.backup(temporaryDirectory())).rejects.toMatchObject({
    code: 'SEGMENT_CORRUPT',
    message: expect.stringContaining(key),
  })
})

test('a worker thread reads the stubs and then continues into the local segments', async () => {
  const { walrus } = await coldLog()
  const thread = new Worker(new URL('./fixtures/reading-thread.js', import.meta.url), { workerData: walrus.handle() })
  thread.postMessage('old')
  expect(await once(thread, 'message')).toEqual([{ name: 'old', records: RECORDS }])
  await thread.terminate()
})
