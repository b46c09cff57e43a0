import { RECORD_BYTES_MAX } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import type { Codec, RecordOptions, Walrus } from '#actors/index.js'
import { murmur2, partitionOfKey } from '#actors/log/append/partitioner.js'
import { newName, suiteLog } from '../suite-log.js'
import { expectRefusal, openLog, randomOf, readAll, readValues, sendAll } from './fixture.js'

const logOf = suiteLog()

async function topicOf<Value>(walrus: Walrus, codec: Codec, partitions = 1) {
  return walrus.topic<Value>(newName(), { codec, partitions })
}

const PATTERN = Uint8Array.from({ length: 4 * 1024 * 1024 }, (_none, at) => at * 31 + (at >>> 8))

/** Bytes that identify their record and their position in it. */
const pattern = (length: number, seed: number): Uint8Array => PATTERN.subarray(seed % 1000, (seed % 1000) + length)

describe('codecs', () => {
  const values: Record<Codec, unknown[]> = {
    bytes: [
      new Uint8Array(0),
      Buffer.from('x'),
      pattern(31, 1),
      pattern(33, 2),
      pattern(1000, 3),
      new Uint8Array(9).subarray(3, 7),
    ],
    utf8: ['', 'a', 'é', '\0', 'x'.repeat(64), 'ü'.repeat(40), '🦭'.repeat(500), 'x'.repeat(100_000)],
    json: [null, 0, '', false, [], {}, { a: [1, { b: null }], ü: '🦭' }, 'x'.repeat(100_000)],
    msgpack: [
      null,
      0,
      -1,
      2 ** 40,
      1.5,
      '',
      true,
      [],
      {},
      { a: [1, { b: null }] },
      new Date(1e12),
      123n,
      Buffer.from('bytes'),
      'x'.repeat(100_000),
    ],
  }
  test('round-trip their values, including empty and null ones', async () => {
    for (const codec of Object.keys(values) as Codec[]) {
      const topic = await topicOf<unknown>(logOf(), codec)
      const producer = topic.producer()
      await sendAll(producer, values[codec])
      for (const value of values[codec]) await producer.append(value)
      await producer.appendBatch(values[codec])
      const expected = [...values[codec], ...values[codec], ...values[codec]].map(plain)
      expect((await readValues(topic)).map(plain)).toEqual(expected)
    }
  })

  const plain = (value: unknown): unknown =>
    value instanceof Uint8Array ? Buffer.from(value).toString('hex') : typeof value === 'bigint' ? Number(value) : value

  test('reject unsupported values, and write nothing for them', async () => {
    const wrong: Record<Codec, unknown[]> = {
      bytes: ['text', null, undefined, 1, {}, [1], new Uint16Array(2)],
      utf8: [Buffer.from('x'), null, undefined, 1, {}, '\ud800'],
      json: [undefined, () => {}, Symbol('x'), Number.NaN, new Map()],
      msgpack: [Symbol('x'), () => {}],
    }
    const good: Record<Codec, unknown> = { bytes: Buffer.from('good'), utf8: 'good', json: 'good', msgpack: 'good' }
    for (const codec of Object.keys(wrong) as Codec[]) {
      const topic = await topicOf<unknown>(logOf(), codec)
      const producer = topic.producer()
      for (const value of wrong[codec]) {
        await expectRefusal(() => producer.send(value), 'INVALID_ARGUMENT', { field: 'value' })
        await expectRefusal(producer.append(value), 'INVALID_ARGUMENT', { field: 'value' })
        await expectRefusal(producer.appendBatch([good[codec], value]), 'INVALID_ARGUMENT', { field: 'value' })
        await producer.appendBatch([good[codec]])
        producer.send(good[codec])
      }
      await producer.flush()
      expect((await readValues(topic)).map(plain)).toEqual(
        wrong[codec].flatMap(() => [plain(good[codec]), plain(good[codec])]),
      )
    }
  })
})

test('a json topic explains why a value cannot be serialized', async () => {
  const producer = (await topicOf<unknown>(logOf(), 'json')).producer()
  const message = expect.stringContaining('but got an object (nobody may look); convert it')
  const toJSON = (): never => {
    throw new Error('nobody may look')
  }
  await expectRefusal(producer.append({ id: { toJSON } }), 'INVALID_ARGUMENT', { message })
})

test('a topic created with the wrong codec rejects the first value, and the error explains how to fix the codec', async () => {
  const walrus = logOf()
  const meant = { json: { km: 5 }, utf8: 'text', bytes: Uint8Array.of(120) }
  for (const [codec, value] of Object.entries(meant)) {
    const name = newName()
    const topic = await walrus.topic<unknown>(name, codec === 'bytes' ? { codec: 'utf8' } : {})
    const message = expect.stringContaining(`walrus.topic('${name}', { codec: '${codec}' })`)
    const producer = topic.producer()
    await expectRefusal(producer.append(value), 'INVALID_ARGUMENT', { message })
    await expectRefusal(producer.appendBatch([value]), 'INVALID_ARGUMENT', { message })
    await expectRefusal(() => producer.send(value), 'INVALID_ARGUMENT', { message })
    await walrus.deleteTopic(name)
    const again = await walrus.topic<unknown>(name, { codec: codec as Codec })
    await again.producer().append(value)
    expect(await readValues(again)).toEqual([value])
  }
})

test('a record converted to JSON shows nested errors, with their causes and plain fields', async () => {
  const topic = await topicOf<unknown>(logOf(), 'msgpack')
  const cause = Object.assign(new Error('no such file'), { code: 'ENOENT', errno: -2, socket: {} })
  const error = new TypeError('cannot start', { cause })
  const headers = { why: new Error('in a header') }
  await topic.producer().append({ list: [error], all: new AggregateError([cause], 'both') }, { headers })
  const shown = { name: 'Error', message: 'no such file', code: 'ENOENT', errno: -2 }
  expect(await readValues(topic)).toMatchObject([{ list: [{ cause: { code: 'ENOENT', errno: -2 } }] }])
  const records: string[] = []
  for await (const batch of topic.read()) for (const record of batch) records.push(JSON.stringify(record))
  expect(records.map((record) => JSON.parse(record))).toMatchObject([
    {
      headers: { why: { name: 'Error', message: 'in a header' } },
      value: {
        list: [{ name: 'TypeError', message: 'cannot start', cause: shown }],
        all: { name: 'AggregateError', message: 'both', errors: [shown] },
      },
    },
  ])
})

test('a msgpack topic rejects values whose content would be lost, and the error names the path', async () => {
  const topic = await topicOf<unknown>(logOf(), 'msgpack')
  const producer = topic.producer()
  const unserializables = [
    Promise.resolve(1),
    () => 1,
    new WeakMap(),
    new URLSearchParams('a=1'),
    Object(5),
    new URL('http://x/'),
    new Map([['a', 1]]),
    new (class {})(),
    new (class extends Map<number, number> {})([[1, 2]]),
  ]
  for (const nothing of unserializables) {
    const value = { list: [0, { 'a b': nothing }] }
    const field = 'value.list[1]["a b"]'
    await expectRefusal(() => producer.send(value), 'INVALID_ARGUMENT', { field })
    await expectRefusal(producer.append(value), 'INVALID_ARGUMENT', { field })
    await expectRefusal(producer.append('x', { headers: { a: nothing } }), 'INVALID_ARGUMENT', { field: 'headers.a' })
  }
  const kept = [new Date(1e12), new Set([1]), /a/g, new Float64Array([1.5]), 2n ** 70n, new Error('x')]
  await producer.append(kept)
  expect(await readValues(topic)).toEqual([kept])
})

describe('keys', () => {
  test('have the same hash as in Kafka', () => {
    const vectors: [string, number][] = [
      ['21', -973932308],
      ['foobar', -790332482],
      ['a-little-bit-long-string', -985981536],
      ['a-little-bit-longer-string', -1486304829],
      ['lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8', -58897971],
      ['abc', 479470107],
    ]
    for (const [key, hash] of vectors) expect([key, murmur2(Buffer.from(key))]).toEqual([key, hash])
    expect(partitionOfKey(Buffer.from('21'), 7)).toBe((-973932308 & 0x7fff_ffff) % 7)
  })

  test('select the same partition as text or bytes, alone or in a batch, and keyless records go round-robin', async () => {
    const topic = await topicOf<string>(logOf(), 'utf8', 4)
    const producer = topic.producer()
    for (const key of ['21', 'foobar', '', 'ü', 'x'.repeat(1000)]) {
      const partition = partitionOfKey(Buffer.from(key), 4)
      expect(await producer.append('a', { key })).toMatchObject({ partition })
      expect(await producer.append('b', { key: Buffer.from(key) })).toMatchObject({ partition })
      expect(await producer.appendBatch(['c', 'd'], { key })).toMatchObject([{ partition }, { partition }])
    }
    const read = await readAll(topic)
    expect(read.filter(({ key }) => key === '21').map(({ value }) => value)).toEqual(['a', 'b', 'c', 'd'])
    expect(read.filter(({ key }) => key === '')).toHaveLength(4)
    const partitions = []
    for (let index = 0; index < 8; index++) partitions.push((await producer.append('x')).partition)
    expect([...partitions].sort()).toEqual([0, 0, 1, 1, 2, 2, 3, 3])
    expect((await topic.producer({ partition: 2 }).append('x', { key: '21' })).partition).toBe(2)
    expect((await readAll(topic)).filter(({ key }) => key === null)).toHaveLength(8)
    await expectRefusal(producer.append('x', { key: 1 as never }), 'INVALID_ARGUMENT', { field: 'key' })
  })
})

test('the first record without a key goes to a random partition, so that short-lived processes spread theirs', async () => {
  const walrus = logOf()
  const [appended, transacted] = [new Set<number>(), new Set<number>()]
  // Each topic is new to its producer, as in a new process. The chance of a false failure is 2 / 8^14.
  for (let run = 0; run < 15 && Math.min(appended.size, transacted.size) < 2; run++) {
    const topic = await topicOf<string>(walrus, 'utf8', 8)
    await walrus.transaction((transaction) => transaction.append(topic, 'x'))
    transacted.add((await readAll(topic))[0].partition)
    appended.add((await topic.append('x')).partition)
  }
  expect(Math.min(appended.size, transacted.size)).toBeGreaterThan(1)
})

test('a key with a lone surrogate is rejected, because it would collide with other such keys', async () => {
  const topic = await topicOf<string>(logOf(), 'utf8')
  const producer = topic.producer()
  for (const key of ['file-\ud800', '\udc00', '\udc00\ud800']) {
    await expectRefusal(() => producer.send('x', { key }), 'INVALID_ARGUMENT', { field: 'key' })
    await expectRefusal(producer.append('x', { key }), 'INVALID_ARGUMENT', { field: 'key' })
    await expectRefusal(producer.appendBatch(['x'], { key }), 'INVALID_ARGUMENT', { field: 'key' })
  }
  for (const key of ['\ufffd', '🦭']) await producer.append('x', { key })
  expect((await readAll(topic)).map(({ key }) => key)).toEqual(['\ufffd', '🦭'])
})

test('headers round-trip unchanged', async () => {
  const topic = await topicOf<string>(logOf(), 'utf8')
  const producer = topic.producer()
  const given = [{}, { a: 1 }, { trace: 'x'.repeat(200), nested: { list: [1, 'two', null] } }, null, undefined]
  for (const headers of given) await producer.append('v', { headers, key: 'k' })
  await producer.appendBatch(['a', 'b'], { headers: { batch: true } })
  const read = await readAll(topic)
  expect(read.map(({ headers }) => headers)).toEqual([
    ...given.slice(0, 3),
    null,
    null,
    { batch: true },
    { batch: true },
  ])
  expect(read.every(({ key }, index) => key === (index < 5 ? 'k' : null))).toBe(true)
  for (const headers of ['x', 1, ['a'], { constructor: 1, toJSON: 1 }]) {
    await expectRefusal(producer.append('v', { headers: headers as never }), 'INVALID_ARGUMENT', { field: 'headers' })
  }
})

test('records can mix arbitrary timestamps, and default to the current time', async () => {
  const topic = await topicOf<string>(logOf(), 'utf8')
  const producer = topic.producer()
  const startMs = Date.now()
  const day = 86_400_000
  const times = [
    undefined,
    0,
    undefined,
    startMs - 10,
    startMs + 30 * day,
    undefined,
    startMs - 20 * day,
    startMs - 30 * day,
    1,
    undefined,
    8.64e15,
    undefined,
    new Date(5),
  ]
  const acks = await Promise.all(times.map((timestamp, index) => producer.append(String(index), { timestamp })))
  const [batchAck] = await producer.appendBatch(['x', 'y'], { timestamp: 77 })
  expect(batchAck.timestamp).toBe(77)
  const read = await readAll(topic)
  expect(read.map(({ value }) => value)).toEqual([...times.map((_time, index) => String(index)), 'x', 'y'])
  expect(read.map(({ timestamp }) => timestamp)).toEqual([...acks.map(({ timestamp }) => timestamp), 77, 77])
  for (const [index, { timestamp }] of acks.entries()) {
    if (times[index] !== undefined) expect(timestamp).toBe(Number(times[index]))
    else expect(timestamp).toSatisfy((ms: number) => ms >= startMs && ms <= Date.now())
  }
  for (const timestamp of [-1, 1.5, Number.NaN, Number.POSITIVE_INFINITY, 8.64e15 + 1, new Date('never')]) {
    await expectRefusal(producer.append('v', { timestamp }), 'INVALID_ARGUMENT', { field: 'timestamp' })
    await expectRefusal(producer.appendBatch(['v'], { timestamp }), 'INVALID_ARGUMENT', { field: 'timestamp' })
  }
  expect(await readAll(topic)).toHaveLength(read.length)
})

describe('record sizes', () => {
  const KIB = 1024
  /** Sizes at each boundary: a codec's size estimate, a batch, half a lane and a full lane (for each lane size), plus larger ones. */
  const edges = [
    0,
    8,
    16,
    32,
    64,
    96,
    4 * KIB,
    16 * KIB,
    32 * KIB,
    64 * KIB,
    128 * KIB,
    256 * KIB,
    512 * KIB,
    KIB * KIB,
    3 * KIB * KIB,
  ]
  const lengths = edges
    .flatMap((edge) => [-200, -112, -96, -17, -16, -9, -8, -7, -1, 0, 1, 7, 8, 9, 100].map((by) => edge + by))
    .filter((length) => length >= 0)

  for (const laneBytesMax of [4 * KIB * KIB + 8 * KIB * KIB, 256 * KIB * KIB]) {
    test(`around every boundary are accepted and the records stay in order, with ${laneBytesMax / KIB / KIB} MiB of lanes`, {
      tags: 'deep',
    }, async () => {
      const walrus = await openLog(undefined, { laneBytesMax })
      const random = randomOf('sizes')
      const topic = await topicOf<Uint8Array>(walrus, 'bytes')
      const text = await topicOf<string>(walrus, 'utf8')
      const producer = topic.producer()
      const writer = text.producer()
      const sent: number[] = []
      for (let round = 0; round < 2; round++) {
        // First all lengths in order, then a random subset in random order.
        for (const length of round === 0 ? lengths : lengths.filter(() => random() < 0.3).sort(() => random() - 0.5)) {
          const value = pattern(length, sent.length)
          sent.push(length)
          const how = random()
          if (how < 0.4) await sendAll(producer, [value])
          else if (how < 0.8) await producer.append(value)
          else await producer.appendBatch([value])
          const string = String.fromCharCode(97 + (sent.length % 26)).repeat(length)
          if (how < 0.5) await sendAll(writer, [string])
          else void writer.append(string)
        }
      }
      await Promise.all([producer.flush(), writer.flush()])
      const read = await readValues(topic)
      expect(read.map(({ length }) => length)).toEqual(sent)
      for (const [index, value] of read.entries()) expect(Buffer.compare(value, pattern(sent[index], index))).toBe(0)
      expect(
        (await readValues(text)).map(
          (string, index) => string === String.fromCharCode(97 + ((index + 1) % 26)).repeat(sent[index]),
        ),
      ).not.toContain(false)
    })
  }

  test('up to the maximum are accepted, and a larger record or batch is rejected before anything is written', async () => {
    const topic = await topicOf<Uint8Array>(logOf(), 'bytes')
    const producer = topic.producer()
    const largest = new Uint8Array(RECORD_BYTES_MAX - 3).fill(7)
    await producer.append(largest, { key: 'key' })
    const refused: [Uint8Array[], RecordOptions][] = [
      [[new Uint8Array(RECORD_BYTES_MAX + 1)], {}],
      [[new Uint8Array(RECORD_BYTES_MAX - 2)], { key: 'key' }],
      [[Buffer.from('x')], { key: new Uint8Array(RECORD_BYTES_MAX + 1) }],
      [Array.from({ length: 9 }, () => largest), {}],
    ]
    for (const [values, options] of refused) {
      await expectRefusal(producer.appendBatch(values, options), 'RECORD_TOO_LARGE')
      if (values.length === 1) await expectRefusal(() => producer.send(values[0], options), 'RECORD_TOO_LARGE')
      if (values.length === 1) await expectRefusal(producer.append(values[0], options), 'RECORD_TOO_LARGE')
    }
    expect(await producer.append(Buffer.from('after'))).toMatchObject({ offset: 1 })
    const [first, second] = await readValues(topic)
    expect(Buffer.compare(first, largest)).toBe(0)
    expect(Buffer.from(second).toString()).toBe('after')
  })
})
