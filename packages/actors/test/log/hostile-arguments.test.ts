import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type Consumer, type Producer, partitionOfKey, type Topic, Walrus, WalrusError } from '#actors/index.js'
import { detached, HOSTILE } from '../../../core/test/support/hostile.js'
import { newName } from '../suite-log.js'
import { expectRefusal, readValues, temporaryDirectory } from './fixture.js'

// Passes every hostile value as every argument of the public API. Invalid values must be rejected with a WalrusError, and nothing may be
// written.

/** Models callers without type checking. */
// biome-ignore lint/suspicious/noExplicitAny: the arguments are deliberately ill-typed
type Any = any

const CODECS = ['bytes', 'utf8', 'json', 'msgpack'] as const

interface Fixture {
  walrus: Walrus
  topics: Record<(typeof CODECS)[number], Topic<Any>>
  producers: Record<(typeof CODECS)[number], Producer<Any>>
  named: Producer<Any>
  consumer: Consumer<Any>
}

interface Call {
  call: (fixture: Fixture, value: Any) => unknown
  /** Hostile values that are valid for this call. */
  accepts?: readonly string[]
}

/** Values that count as an omitted option. */
const OMITTED = ['undefined'] as const
/** Values that count as an empty options object. */
const NO_OPTIONS = [
  ...OMITTED,
  'empty object',
  'no prototype',
  'date',
  'fake date',
  'fake bytes',
  'detached bytes',
  'bytes out of bounds',
  'buffer',
] as const
/** Record options are not checked for unknown keys, because that would cost time for every record. */
const NO_RECORD_OPTIONS = [
  ...NO_OPTIONS,
  'instance',
  'unprintable object',
  'array',
  'fake signal',
  'proxy of bytes',
  'shared bytes',
  'wide numbers',
] as const
const BYTES = ['shared bytes'] as const
const TEXTS = ["''", "'../x'", 'NUL text', 'long text', 'lone surrogate'] as const
const UTF8_TEXTS = TEXTS.filter((text) => text !== 'lone surrogate')

let fixture: Fixture
let directory: string

beforeAll(async () => {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), 'walrus-hostile-'))
  const walrus = await Walrus.open(directory, { durability: 'os', writerThreadsMax: 1 })
  const entries = await Promise.all(CODECS.map(async (codec) => [codec, await walrus.topic(codec, { codec })] as const))
  const topics = Object.fromEntries(entries) as Fixture['topics']
  const producers = Object.fromEntries(entries.map(([codec, topic]) => [codec, topic.producer()]))
  const named = topics.utf8.producer({ producerId: 'n' })
  await named.ready()
  const consumer = topics.bytes.consumer('group')
  fixture = { walrus, topics, producers: producers as Fixture['producers'], named, consumer }
})

afterAll(async () => {
  await fixture.walrus.close()
  fs.rmSync(directory, { recursive: true })
})

const REFUSED: Record<string, Call> = {
  'open(directory)': {
    call: (_fixture, value) => Walrus.open(value),
    accepts: [...OMITTED, 'null', "'../x'", 'long text', 'lone surrogate'],
  },
  'open(options)': { call: (_fixture, value) => Walrus.open(`${directory}/other`, value), accepts: NO_OPTIONS },
  ...optionsOf(
    (_fixture, options) => Walrus.open(`${directory}/other`, options),
    {
      durability: [],
      namespace: ["''"],
      recovery: [],
      writerThreadsMax: [],
      laneBytesMax: [],
      openFilesMax: ['2**53'],
      fileSystem: [],
      onEvent: ['function', 'class'],
    },
    'open',
  ),
  attach: { call: (_fixture, value) => Walrus.attach(value) },
  ...attachOf('kind', 'directory', 'fileSystem', 'buffers', 'host'),
  'topic(name)': { call: ({ walrus }, value) => walrus.topic(value) },
  'topic(options)': { call: ({ walrus }, value) => walrus.topic('other', value), accepts: NO_OPTIONS },
  ...optionsOf(
    ({ walrus }, options) => walrus.topic('other', options),
    {
      partitions: [],
      codec: [],
      durability: [],
      segmentBytes: [],
      segmentEntries: [],
      retention: NO_OPTIONS,
      segmentMs: ['null'],
      cleanup: [],
      misspelled: [],
    },
    'topic',
  ),
  deleteTopic: { call: ({ walrus }, value) => walrus.deleteTopic(value) },
  'producer(options)': { call: ({ topics }, value) => topics.utf8.producer(value), accepts: NO_OPTIONS },
  ...optionsOf(
    ({ topics }, options) => topics.utf8.producer(options),
    { partition: ['0'], producerId: ["'../x'", 'NUL text'] },
    'producer',
  ),
  'read(options)': { call: ({ topics }, value) => topics.utf8.read(value), accepts: NO_OPTIONS },
  ...optionsOf(
    ({ topics }, options) => topics.utf8.read(options).next(),
    { from: ['0'], follow: ['true'], signal: [], partition: ['0'], readAhead: ['true'] },
    'read',
  ),
  'trim(options)': { call: ({ topics }, value) => topics.utf8.trim(value) },
  ...optionsOf(({ topics }, options) => topics.utf8.trim(options), { before: ['0'] }, 'trim', []),
  'trim({ partition })': {
    call: ({ topics }, value) => topics.utf8.trim({ before: 0, partition: value }),
    accepts: [...OMITTED, '0'],
  },
  'consumer(group)': { call: ({ topics }, value) => topics.utf8.consumer(value) },
  'consumer(options)': { call: ({ topics }, value) => topics.utf8.consumer('g', value), accepts: NO_OPTIONS },
  ...optionsOf(
    ({ topics }, options) => topics.utf8.consumer('g', options),
    { checkpoint: [], from: ['0'], follow: ['true'], signal: [] },
    'consumer',
  ),
  'consumer.read': { call: ({ consumer }, value) => consumer.read(value), accepts: NO_OPTIONS },
  'consumer.peek': { call: ({ consumer }, value) => consumer.peek(value), accepts: NO_OPTIONS },
  'consumer.seek': { call: ({ consumer }, value) => consumer.seek(value), accepts: ['0'] },
  'consumer.seek(options)': { call: ({ consumer }, value) => consumer.seek('start', value), accepts: NO_OPTIONS },
  'consumer.seek({ partition })': {
    call: ({ consumer }, value) => consumer.seek('start', { partition: value }),
    accepts: [...OMITTED, '0'],
  },
  'partitionOfKey(key)': { call: (_fixture, value) => partitionOfKey(value, 4), accepts: [...TEXTS, ...BYTES] },
  'partitionOfKey(partitions)': { call: (_fixture, value) => partitionOfKey(new Uint8Array(), value) },
  'appendBatch(values)': { call: ({ producers }, value) => producers.utf8.appendBatch(value) },
  ...recordCalls(),
  'send(bytes)': { call: ({ producers: { bytes } }, value) => sent(bytes, () => bytes.send(value)), accepts: BYTES },
  'send(utf8)': { call: ({ producers: { utf8 } }, value) => sent(utf8, () => utf8.send(value)), accepts: UTF8_TEXTS },
  'append(bytes)': { call: ({ producers }, value) => producers.bytes.append(value), accepts: BYTES },
  'append(utf8)': { call: ({ producers }, value) => producers.utf8.append(value), accepts: UTF8_TEXTS },
  'appendBatch([bytes])': { call: ({ producers }, value) => producers.bytes.appendBatch([value]), accepts: BYTES },
  'appendBatch([utf8])': { call: ({ producers }, value) => producers.utf8.appendBatch([value]), accepts: UTF8_TEXTS },
  sendEncoded: {
    call: ({ producers: { json } }, value) => sent(json, () => json.sendEncoded(value)),
    accepts: BYTES,
  },
}

/** Builds one call per option. */
function optionsOf(
  call: (fixture: Fixture, options: Any) => unknown,
  options: Record<string, readonly string[]>,
  name: string,
  omitted: readonly string[] = OMITTED,
): Record<string, Call> {
  return Object.fromEntries(
    Object.entries(options).map(([option, accepts]) => [
      `${name}({ ${option} })`,
      {
        call: (at: Fixture, value: Any) => call(at, { [option]: value }),
        accepts: option === 'misspelled' ? [] : [...omitted, ...accepts],
      },
    ]),
  )
}

function attachOf(...parts: string[]): Record<string, Call> {
  return Object.fromEntries(
    parts.map((part) => [
      `attach({ ${part} })`,
      {
        call: ({ walrus }: Fixture, value: Any) => Walrus.attach({ ...walrus.handle(), [part]: value }),
        // A nonexistent directory is detected only on the first read.
        accepts: part === 'fileSystem' ? OMITTED : part === 'directory' ? TEXTS : [],
      },
    ]),
  )
}

/** Retries until `send` accepts, because a record refused by backpressure is not validated. */
async function sent(producer: Producer<Any>, send: () => boolean): Promise<void> {
  while (!send()) await producer.ready()
}

/** Builds a call for each combination of send method and record option. */
function recordCalls(): Record<string, Call> {
  const ways: Record<string, (producer: Producer<Any>, options: Any) => unknown> = {
    send: (producer, options) => sent(producer, () => producer.send('text', options)),
    sendEncoded: (producer, options) => sent(producer, () => producer.sendEncoded(Buffer.from('text'), options)),
    append: (producer, options) => producer.append('text', options),
    appendBatch: (producer, options) => producer.appendBatch(['text'], options),
  }
  const options: Record<string, readonly string[]> = {
    key: ['null', ...TEXTS, ...BYTES],
    // msgpack encodes these as maps.
    headers: ['null', 'empty object', 'no prototype', 'instance', 'unprintable object', 'fake signal'],
    timestamp: ['0'],
    durability: [],
  }
  const calls: Record<string, Call> = {}
  for (const [way, send] of Object.entries(ways)) {
    calls[`${way}(options)`] = {
      call: ({ producers }, value) => send(producers.utf8, value),
      accepts: NO_RECORD_OPTIONS,
    }
    Object.assign(
      calls,
      optionsOf(({ producers }, given) => send(producers.utf8, given), options, way),
      optionsOf(({ named }, given) => send(named, given), { sequence: ['0'] }, way),
    )
  }
  return calls
}

describe.each(Object.entries(REFUSED))('%s', (name, { call, accepts = [] }) => {
  test('rejects every invalid value with INVALID_ARGUMENT', async () => {
    const wrong: string[] = []
    for (const [kind, make] of Object.entries(HOSTILE)) {
      if (accepts.includes(kind)) continue
      try {
        await call(fixture, make())
        wrong.push(`${kind}: accepted`)
      } catch (error) {
        if (error instanceof WalrusError && error.code === 'INVALID_ARGUMENT' && error.field !== undefined) continue
        wrong.push(`${kind}: ${String(error)}`)
      }
    }
    expect(wrong.join('\n'), name).toBe('')
  })
})

test('the rejected calls wrote no record and created no topic', async () => {
  for (const producer of [...Object.values(fixture.producers), fixture.named]) await producer.flush()
  for (const topic of Object.values(fixture.topics)) expect(await topic.stats()).toMatchObject({ records: 0 })
  expect((await fixture.walrus.topics()).map(({ name }) => name)).toEqual([...CODECS].sort())
})

test('batch.copy accepts only an offset within the batch', async () => {
  const topic = await fixture.walrus.topic<string>(newName(), { codec: 'utf8' })
  await topic.producer().appendBatch(['a', 'b', 'c'])
  for await (const batch of topic.read()) {
    if (batch.gap !== undefined) throw new Error('no gap was expected')
    for (const [kind, make] of Object.entries(HOSTILE)) {
      if (kind !== '0' && kind !== 'undefined')
        await expectRefusal(() => batch.copy(make() as number), 'INVALID_ARGUMENT', { field: 'from' })
    }
    await expectRefusal(() => batch.copy(4), 'INVALID_ARGUMENT', { field: 'from' })
    expect([...batch.copy(2)].map(({ value }) => value)).toEqual(['c'])
    expect([...batch.copy(3)]).toEqual([])
  }
})

describe.each(['json', 'msgpack'] as const)('a value for a %s topic whose getter calls send', (codec) => {
  test('is written intact, as are the records that the getter sent', async () => {
    const topic = await fixture.walrus.topic<unknown>(newName(), { codec })
    const producer = topic.producer()
    const bytes = (text: string): Uint8Array =>
      Buffer.from(codec === 'json' ? JSON.stringify(text) : `\xa5${text}`, 'latin1')
    const outer = {
      get inner() {
        producer.sendEncoded(bytes('first'))
        producer.flush().catch(() => {})
        return 'inner'
      },
      text: 'x'.repeat(100),
    }
    expect(producer.send('before')).toBe(true)
    await producer.append(outer)
    // The getter runs twice: for the check, and for the encoding.
    expect(await readValues(topic)).toEqual(['before', 'first', 'first', { inner: 'inner', text: outer.text }])
  })
})

test('a msgpack value whose getter encodes another value is rejected, and the next append succeeds', async () => {
  const topic = await fixture.walrus.topic<unknown>(newName(), { codec: 'msgpack' })
  const producer = topic.producer()
  const outer = {
    get inner() {
      return producer.send({ n: 1 })
    },
  }
  await expectRefusal(producer.append(outer), 'INVALID_ARGUMENT', { field: 'value' })
  await producer.append({ n: 2 })
  // The getter's first run is for the check, before the packer is in use.
  expect(await readValues(topic)).toEqual([{ n: 1 }, { n: 2 }])
})

test('a queued batch is not affected if the caller later changes the array that it passed', async () => {
  const topic = await fixture.walrus.topic<string>(newName(), { codec: 'utf8' })
  const producer = topic.producer({ producerId: 'opens later' })
  const values = ['a', 'b']
  const acks = producer.appendBatch(values)
  values.push('c')
  values[0] = 'changed'
  expect(await acks).toHaveLength(2)
  expect(await readValues(topic)).toEqual(['a', 'b'])
})

test('a byte array whose buffer is detached is rejected, and an empty byte array is accepted', async () => {
  const topic = await fixture.walrus.topic<Uint8Array>(newName())
  const producer = topic.producer()
  await producer.append(new Uint8Array())
  await expectRefusal(producer.append(detached()), 'INVALID_ARGUMENT', { field: 'value' })
  // Repeat on the fast path, with a batch open in the lane.
  await producer.ready()
  expect(producer.send(new Uint8Array([1]))).toBe(true)
  await expectRefusal(() => producer.send(detached()), 'INVALID_ARGUMENT', { field: 'value' })
  await producer.flush()
  expect((await readValues(topic)).map(({ length }) => length)).toEqual([0, 1])
})

test('open() rejects a directory path that points to a file, and a file system module that does not exist', async () => {
  const file = path.join(temporaryDirectory(), 'file')
  fs.writeFileSync(file, '')
  await expectRefusal(Walrus.open(file), 'INVALID_ARGUMENT', { field: 'directory' })
  await expectRefusal(Walrus.open(temporaryDirectory(), { fileSystem: 'file:///no/module.js' }), 'INVALID_ARGUMENT', {
    field: 'fileSystem',
  })
})
