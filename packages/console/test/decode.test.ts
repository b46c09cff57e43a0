// The application's `decode` function.

import { expect, test } from 'vitest'
import { type Decode, findKey, listenConsole, searchTopic } from 'walrus-log'
import { call } from './support/http.js'
import { openLog } from './support/logs.js'
import { shared } from './support/shared.js'

/** A format whose bytes contain none of the text that it decodes to. */
const encode = (id: number): Buffer => Buffer.of(0xff, id >> 8, id & 0xff)
const decode: Decode = async (bytes, { topic }) =>
  topic === 'orders' ? { order: { id: bytes.readUInt16BE(1), city: bytes[2] % 2 ? 'Oslo' : 'Rome' } } : undefined
const shownOf = (id: number) => ({
  form: 'msgpack',
  text: `{"order":{"id":${id},"city":"${id % 2 ? 'Oslo' : 'Rome'}"}}`,
  isDecoded: true,
})

const log = shared(async (atEnd) => {
  const { walrus } = await openLog(atEnd)
  const orders = await walrus.topic('orders', { codec: 'bytes', partitions: 2 })
  await Promise.all(Array.from({ length: 1000 }, (_, id) => orders.append(encode(id), { key: `k${id}` })))
  const fail = ({ bytes }: { bytes: Uint8Array | null }) =>
    encode(7).equals(bytes!) ? Promise.reject('no') : undefined
  await orders.consumer('g', { follow: false }).each(fail, { retryMs: [], deadLetters: 'failures' })
  await orders.schedule(encode(2000), { key: 'k7', afterMs: 86_400_000 })
  const server = await listenConsole(walrus, { decode })
  atEnd(() => server.close())
  return { walrus, run: async (name: string, input: object) => (await call(server.url, name, input)).result }
})

test('records, dead letters, timelines and previews show decoded values, and a draft keeps the bytes', async () => {
  const { run } = await log()
  const { records } = await run('records', { topic: 'orders' })
  expect(records).toHaveLength(50)
  for (const { key, value } of records) expect(value).toEqual(shownOf(Number(key.text.slice(1))))
  const place = { topic: 'failures', partition: 0, offset: 0 }
  expect((await run('record', place)).value).toEqual(shownOf(7))
  expect((await run('deadLetters', { topic: 'failures' })).letters[0].value).toEqual(shownOf(7))
  expect((await run('find', { key: 'k7' })).timeline).toMatchObject([
    { record: { value: shownOf(7) } },
    { record: { value: shownOf(7) } },
    { value: shownOf(2000) },
  ])
  expect((await run('scheduled', { topic: 'orders' })).records[0].value).toEqual(shownOf(2000))
  expect((await run('letterDraft', place)).draft).toEqual({ format: 'hex', text: 'ff0007' })
  expect((await run('planEdit', { ...place, value: { format: 'hex', text: 'ff0008' } })).value).toEqual(shownOf(8))
})

test('filters look at decoded values', async () => {
  const { run } = await log()
  for (const filter of [
    { where: ['order.id=301'] },
    { grep: '"id":301,' },
    { key: 'k301', grep: 'Oslo' },
    { grep: 'k301' },
  ])
    expect(await run('search', { topic: 'orders', ...filter }), JSON.stringify(filter)).toMatchObject({
      ...{ end: 'complete', searched: 1000, matches: 1 },
      records: [{ value: shownOf(301) }],
    })
})

test('a search that is continued finds each match once, and one that is aborted stops decoding', async () => {
  const { walrus } = await log()
  const options = { decode, where: ['order.city=Oslo'], limit: 70 }
  let result = await searchTopic(walrus, 'orders', options)
  const found = [...result.records]
  while (result.end === 'limit') {
    result = await searchTopic(walrus, 'orders', { ...options, covered: result.covered })
    found.push(...result.records)
  }
  expect([result.end, found.length, new Set(found.map(({ key }) => key!.text)).size]).toEqual(['complete', 500, 500])
  const stop = new AbortController()
  let calls = 0
  const aborting = (): void => {
    calls++
    stop.abort()
  }
  const aborted = await searchTopic(walrus, 'orders', { decode: aborting, grep: 'x', signal: stop.signal })
  expect(aborted.end).toBe('cancelled')
  expect(calls).toBeLessThanOrEqual(100)
})

test('a decode that fails, or returns something odd or huge, affects only its record', async () => {
  const { walrus } = await log()
  const fail = (thrown: unknown): never => {
    throw thrown
  }
  const endless = (): object => Object.defineProperty({}, 'next', { get: endless, enumerable: true })
  const circular: unknown[] = []
  circular.push(circular)
  const failed = (decodeError: unknown) => ({ form: 'hex', decodeError })
  const cases: [(bytes: Buffer) => unknown, object][] = [
    [() => fail(new Error('no schema')), failed('no schema')],
    [() => fail(Object.create(null)), failed(expect.any(String))],
    [() => Promise.reject(new Error('x'.repeat(9000))), failed('x'.repeat(500))],
    [() => new Promise(() => {}), failed(expect.stringContaining('2000 ms'))],
    [() => new Proxy({}, { ownKeys: () => fail(new Error('trap')) }), failed('trap')],
    [() => 'x'.repeat(50_000_000), { text: 'x'.repeat(400), isCut: true }],
    [() => new Array(2 ** 32 - 1), { isCut: true }],
    [endless, { isCut: true }],
    [() => circular, { text: '[(circular)]' }],
    [() => null, { text: 'null', isDecoded: true }],
    [(bytes) => void bytes.fill(65), { form: 'hex', text: '800a' }],
    [() => ({ good: 1n }), { text: '{"good":1}' }],
  ]
  const topic = await walrus.topic('odd', { codec: 'bytes' })
  await topic.appendBatch(
    cases.map((_, index) => Buffer.of(0x80, index)),
    { key: 'odd' },
  )
  const odd: Decode = (bytes) => cases[bytes[1]][0](bytes)
  const { timeline } = await findKey(walrus, 'odd', { decode: odd })
  expect(timeline).toMatchObject(cases.map(([, value]) => ({ record: { value } })))
  const result = await searchTopic(walrus, topic, { decode: odd, grep: 'good' })
  expect(result).toMatchObject({ end: 'complete', matches: 1, undecoded: 4 })
})

test('decode is not called for other codecs, or for a record without a value', async () => {
  const { walrus } = await log()
  await (await walrus.topic('text', { codec: 'utf8' })).append('a', { key: 'plain' })
  await (await walrus.topic('empty', { codec: 'bytes' })).append(null, { key: 'plain' })
  let calls = 0
  const { timeline } = await findKey(walrus, 'plain', { decode: () => calls++ })
  expect([timeline.length, calls]).toEqual([2, 0])
})
