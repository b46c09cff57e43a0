// Sending a record and editing a dead letter, as the page calls them.

import { describe, expect, test } from 'vitest'
import { type Codec, defineJournaledActor, listenConsole, type Topic, Walrus } from 'walrus-log'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { memoryServer } from '../../store/test/support/memory-server.js'
import { call } from './support/http.js'
import { openLog, valuesIn } from './support/logs.js'
import { shared } from './support/shared.js'

const log = shared(async (atEnd) => {
  const { walrus } = await openLog(atEnd)
  const server = await listenConsole(walrus)
  atEnd(() => server.close())
  return { walrus, url: server.url }
})

let names = 0
const topicOf = async (codec: Codec, options = {}): Promise<Topic<unknown>> =>
  (await log()).walrus.topic<unknown>(`t${names++}`, { codec, ...options })
const run = async (name: string, input: object) => call((await log()).url, name, input)
const text = (text: string) => ({ format: 'text', text })
const hex = (text: string) => ({ format: 'hex', text })
const NONE = { format: 'none', text: '' }

async function recordsIn(topic: Topic<unknown>) {
  const records = []
  for await (const batch of topic.read({ redriven: true })) if (batch.gap === undefined) records.push(...batch.copy())
  return records
}

const storedIn = async (topic: Topic<unknown>) =>
  (await recordsIn(topic)).map(({ bytes }) => bytes && Buffer.from(bytes))

describe('send', () => {
  test.each<[Codec, object, Buffer | null]>([
    ['json', text('{"id": 12345678901234567890, "a":1.0}'), Buffer.from('{"id": 12345678901234567890, "a":1.0}')],
    ['json', text('null'), Buffer.from('null')],
    ['utf8', text('\ufeffgrüß\n'), Buffer.from('\ufeffgrüß\n')],
    ['utf8', text(''), Buffer.alloc(0)],
    ['bytes', text('0x00'), Buffer.from('0x00')],
    ['bytes', hex('0x00 FF\n10'), Buffer.of(0, 255, 16)],
    ['msgpack', text('{"$bytes": "07"}'), Buffer.of(0xc4, 1, 7)],
  ])('stores a %s value %j exactly', async (codec, value, bytes) => {
    const topic = await topicOf(codec)
    const { result } = await run('send', { topic: topic.name, id: 'a', value })
    expect(result).toEqual({ partition: 0, offset: 0, isRepeat: false })
    expect(await storedIn(topic)).toEqual([bytes])
  })

  test("stores the key, the headers and msgpack's types, in the key's partition or the given one", async () => {
    const topic = await topicOf('msgpack', { partitions: 8 })
    const { partition } = await topic.append(0, { key: 'ada' })
    const value = text('{"at": {"$date": "2026-01-31T12:00:00Z"}, "n": {"$bigint": "18446744073709551615"}}')
    const input = { topic: topic.name, id: 'a', key: text('ada'), headers: '{"by": "me"}', value }
    expect((await run('planSend', input)).result).toMatchObject({ partition, key: { text: 'ada' } })
    expect((await run('send', input)).result).toMatchObject({ partition, offset: 1 })
    const [, record] = await recordsIn(topic)
    expect([record.headers, record.value]).toEqual([
      { by: 'me' },
      { at: new Date('2026-01-31T12:00Z'), n: 2n ** 64n - 1n },
    ])
    const other = (partition + 1) % 8
    await run('send', { ...input, key: hex('00ff'), partition: other })
    expect([...(await recordsIn(topic)).find((each) => each.partition === other)!.key!]).toEqual([0, 255])
  })

  test('deletes a key of a compacted topic', async () => {
    const topic = await topicOf('json', { cleanup: 'compact' })
    const input = { topic: topic.name, id: 'a', key: text('ada'), value: NONE }
    expect((await run('planSend', input)).result).toMatchObject({ value: null, isCompacted: true })
    await run('send', input)
    expect(await storedIn(topic)).toEqual([null])
  })

  test('appends once for concurrent calls and for a repeat after a restart, and again for another id or content', async () => {
    const { walrus, dir } = await openLog()
    await walrus.topic('t', { codec: 'json', partitions: 4 })
    const input = { topic: 't', id: 'a', value: text('1') }
    await using before = await listenConsole(walrus)
    const answers = await Promise.all([1, 2, 3, 4].map(() => call(before.url, 'send', input)))
    for (const { error } of answers) expect([undefined, 'UNKNOWN_OUTCOME']).toContain(error?.code)
    const { result } = answers.find(({ error }) => error === undefined)!
    await walrus.close()
    await using reopened = await Walrus.open(dir, { writers: 'inline' })
    await using after = await listenConsole(reopened)
    expect((await call(after.url, 'send', input)).result).toEqual({ ...result, isRepeat: true })
    const topic = await reopened.topic('t')
    expect(await valuesIn(topic)).toEqual([1])
    await call(after.url, 'send', { ...input, id: 'b' })
    await call(after.url, 'send', { ...input, value: text('2') })
    expect((await valuesIn(topic)).sort()).toEqual([1, 1, 2])
  })

  test.each<[Codec, object, string]>([
    ['json', { value: text('{a:1}') }, 'not JSON'],
    ['json', { value: text('['.repeat(501) + ']'.repeat(501)) }, '500 levels'],
    ['json', { value: NONE }, 'without a value'],
    ['utf8', { value: hex('ff') }, 'not UTF-8'],
    ['utf8', { value: text('\ud800') }, 'lone surrogate'],
    ['utf8', { value: text('x'.repeat(100_001)) }, '100000'],
    ['bytes', { value: hex('abc') }, 'not hex'],
    ['bytes', { key: hex('zz') }, 'not hex'],
    ['bytes', { partition: 1 }, 'from 0 to 0'],
    ['bytes', { headers: '[1]' }, 'JSON object'],
    ['bytes', { headers: '{"walrus-redriven": {}}' }, 'belongs to the log'],
    ['msgpack', { value: text('[9007199254740993]') }, 'rounded'],
    ['msgpack', { value: text('1e999') }, 'rounded'],
    ['msgpack', { value: text('9007199254740993.0') }, 'rounded'],
    ['msgpack', { value: text('1e-400') }, 'rounded'],
    ['msgpack', { value: text('{"$date": "2026-02-31T00:00:00Z"}') }, 'invalid $date'],
    ['msgpack', { value: text('{"$undefined": true}') }, 'undefined'],
    ['msgpack', { value: text('{"__proto__": 1}') }, '__proto__'],
    ['msgpack', { value: text(`${'['.repeat(200)}${']'.repeat(200)}`) }, 'nested'],
  ])('refuses invalid input for a %s topic, case %#', async (codec, input, reason) => {
    const topic = await topicOf(codec)
    for (const name of ['planSend', 'send'])
      expect((await run(name, { topic: topic.name, id: 'a', value: text('1'), ...input })).error).toMatchObject({
        code: 'INVALID_ARGUMENT',
        message: expect.stringContaining(reason),
      })
    expect(await storedIn(topic)).toEqual([])
  })

  test('refuses unknown and internal topics, those of actors, and a compacted one without a key', async () => {
    const { walrus } = await log()
    const definition = defineJournaledActor({ initial: 0, apply: () => 0, commands: () => ({}) })
    await (await walrus.entities(definition, { topic: 'carts', partitions: 1, threads: 0 })).close()
    const codeOf = async (topic: string) => (await run('send', { topic, id: 'a', value: text('1') })).error?.code
    for (const topic of ['nothing', '__cursors', '__walrus_scheduled', '__walrus_staged'])
      expect(await codeOf(topic), topic).toBe('UNKNOWN_TOPIC')
    const compacted = await topicOf('json', { cleanup: 'compact' })
    for (const topic of ['carts', 'carts.states', 'carts.answers', compacted.name])
      expect(await codeOf(topic), topic).toBe('INVALID_ARGUMENT')
  })
})

describe('an edit', () => {
  /** Makes a dead letter of a value, or of the bytes of one. */
  async function letterOf(codec: Codec, value: unknown) {
    const origin = await topicOf(codec)
    const producer = origin.producer()
    if (!Buffer.isBuffer(value)) await producer.append(value, { key: 'k' })
    else while (!producer.sendEncoded(value)) await producer.ready()
    await producer.close()
    const topic = `${origin.name}.dead`
    await origin.consumer('g', { follow: false }).each(() => Promise.reject('no'), { retryMs: [], deadLetters: topic })
    return { origin, place: { topic, partition: 0, offset: 0 } }
  }

  test.each<[Codec, unknown]>([
    ['json', Buffer.from(`{"id":12345678901234567890,"long":"${'x'.repeat(5000)}"}`)],
    ['json', Buffer.from('{\r\n}')],
    ['utf8', '\ufeffa\nb'],
    ['utf8', null],
    ['bytes', Buffer.of(0, 255, 13)],
    ['msgpack', { at: new Date(5), n: 2n ** 60n, b: Buffer.of(2), u: undefined, x: [0.1, 1e21] }],
    ['msgpack', { b: Buffer.alloc(300, 1), id: '12345678901234567890' }],
  ])('that changes nothing keeps the bytes of a %s value, case %#', async (codec, value) => {
    const { origin, place } = await letterOf(codec, value)
    const { draft } = (await run('letterDraft', place)).result
    expect(draft.text).not.toContain('\r')
    expect((await run('redriveEdited', { ...place, value: draft })).result).toEqual({ redriven: 1, skipped: 0 })
    const [before, after] = await storedIn(origin)
    expect(after).toEqual(before)
  })

  test.each<[Codec, unknown]>([
    ['msgpack', { a: new Set([1]) }],
    ['msgpack', { a: Number.NaN }],
    ['msgpack', { a: new Error('x') }],
    ['msgpack', { a: Float32Array.of(1) }],
    ['msgpack', { $bigint: '1' }],
    ['msgpack', Buffer.of(0x92, 1)],
    ['utf8', 'x'.repeat(100_001)],
  ])('has no draft for a %s value that the form cannot hold, case %#', async (codec, value) => {
    const { place } = await letterOf(codec, value)
    expect((await run('letterDraft', place)).error).toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining('from your code'),
    })
  })

  test('repairs a value that is not JSON, and a repeat reports that the letter is no longer pending', async () => {
    const { origin, place } = await letterOf('json', Buffer.from('{"a":'))
    const { draft } = (await run('letterDraft', place)).result
    expect(draft).toEqual(text('{"a":'))
    expect((await run('redriveEdited', { ...place, value: draft })).error.code).toBe('INVALID_ARGUMENT')
    const edit = { ...place, value: text('{"a":1}') }
    expect((await run('planEdit', edit)).result).toMatchObject({ topic: origin.name, group: 'g' })
    expect((await run('redriveEdited', edit)).result.redriven).toBe(1)
    expect((await run('redriveEdited', edit)).error.message).toContain('not a pending dead letter')
    expect((await storedIn(origin)).map(String)).toEqual(['{"a":', '{"a":1}'])
  })
})

test.each(['backup', 'bucket'])(
  'a log that is restored from a %s repeats only the sends and edits that it has lost',
  { tags: 'deep' },
  async (source) => {
    const [server, copiedServer, backup] = [await memoryServer(), await memoryServer(), temporaryDirectory()]
    const send = async (url: string, id: string) =>
      (await call(url, 'send', { topic: 't', id, value: text(`"${id}"`) })).result
    const edit = (url: string, offset: number, value: string) =>
      call(url, 'redriveEdited', { topic: 'dead', partition: 0, offset, value: text(`"${value}"`) })
    await using walrus = await Walrus.open(temporaryDirectory(), { store: { ...server.store, leaseMs: 1000 } })
    const origin = await walrus.topic<string>('t', { codec: 'json' })
    await origin.producer().appendBatch(['a', 'b'])
    await origin.consumer('g', { follow: false }).each(() => Promise.reject('no'), { retryMs: [], deadLetters: 'dead' })
    await using before = await listenConsole(walrus)
    await send(before.url, 'kept')
    await edit(before.url, 0, 'kept A')
    await (source === 'backup' ? walrus.backup(backup) : walrus.stored())
    for (const [key, object] of server.objects) copiedServer.objects.set(key, object)
    await send(before.url, 'lost')
    await edit(before.url, 1, 'lost B')

    const store = { ...copiedServer.store, leaseMs: 1000 }
    await using restored = await (source === 'backup'
      ? Walrus.open(backup)
      : Walrus.open(store.url, { store, lockWaitMs: 60_000 }))
    await using after = await listenConsole(restored)
    expect(await send(after.url, 'kept')).toEqual({ partition: 0, offset: 2, isRepeat: true })
    expect(await send(after.url, 'lost')).toMatchObject({ isRepeat: false })
    expect((await edit(after.url, 0, 'second A')).error.message).toContain('not a pending dead letter')
    expect((await edit(after.url, 1, 'second B')).result.redriven).toBe(1)
    const records = await recordsIn(await restored.topic('t'))
    expect(records.map(({ value }) => value)).toEqual(['a', 'b', 'kept', 'kept A', 'lost', 'second B'])
  },
)
