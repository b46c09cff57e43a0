// A module behaves in a child process as it does on a thread. Each test runs on both.

import fs from 'node:fs'
import { describe, expect, test } from 'vitest'
import { until } from '../../../core/test/support/waiting.js'
import { errorOf, expectRefusal } from '../log/fixture.js'
import { recordsOf } from '../transaction/support.js'
import { ONCE, OUT, open } from './support.js'

const TRACE = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'

describe.each(['thread', 'process'] as const)('with isolation: %s', (isolation) => {
  test('a record and its outputs arrive unchanged', async () => {
    const { walrus, topic, out, url } = await open(`${OUT}
      export default (record, { append, attempt, signal }) => {
        record.bytes.fill(0)
        const { key, headers, timestamp, value, offset, partition } = record
        append(out, { value, offset, partition, attempt, isAborted: signal.aborted }, { key, headers, timestamp, partition: 0 })
        append(out, null, { key: '' })
        append(out, 'é'.repeat(value.length))
      }`)
    const headers = { at: new Date(5), bytes: Buffer.of(1) }
    await topic.append({ length: 400_000 } as never, { key: 'k', headers, timestamp: 12_345 })
    await topic.consumer('g', ONCE).transform(url, { isolation })
    const [first, tombstone, long] = await recordsOf(await walrus.topic<unknown>(out.name))
    expect(first).toMatchObject({ key: 'k', headers: { at: new Date(5) }, timestamp: 12_345 })
    expect([...(first.headers!['bytes'] as Uint8Array)]).toEqual([1])
    expect(first.value).toEqual({ value: { length: 400_000 }, offset: 0, partition: 0, attempt: 1, isAborted: false })
    expect([tombstone.key, tombstone.value, long.value]).toEqual(['', null, 'é'.repeat(400_000)])
  })

  test('appends and adds refuse and store the same values', async () => {
    const { walrus, topic, out, queue, url, notes } = await open(
      `let log, out, packed, queue
      export async function onStart({ walrus }) {
        [out, packed, queue] = [await walrus.topic('out'), await walrus.topic('packed', { codec: 'msgpack' }), await walrus.queue('jobs')]
      }
      class Price { cents = 5; toJSON() { return 'five' } }
      export default async (_, tx) => {
        const calls = [(...args) => tx.append(out, ...args), (...args) => out.append(...args), (...args) => queue.add(...args)]
        const bad = [[{ a: new Map() }], [{ a: NaN }], [undefined], [1, { keys: 1 }], [1, { key: 5 }], [1, { headers: { a: new WeakSet() } }]]
        for (const call of calls)
          for (const args of bad) await Promise.try(call, ...args).then(() => note('accepted'), (error) => note(error.code))
        note(JSON.stringify(await out.append({ price: new Price(), id: 2n ** 70n }, { key: 'k', headers: { n: 1 }, durability: 'os' })))
        await packed.append({ at: new Date(1), tags: new Set([1]) })
        note(JSON.stringify(await queue.add(new Price(), { id: 'later', at: Temporal.Instant.fromEpochMilliseconds(9e12) })))
        await out.append(1, { signal: AbortSignal.abort('unwanted') }).catch(note)
      }`,
      1,
    )
    await topic.consumer('g', ONCE).transform(url, { isolation })
    expect(notes()).toEqual([
      ...Array(18).fill('INVALID_ARGUMENT'),
      expect.stringMatching(/^{"partition":0,"offset":0,"timestamp":\d+,"durability":"os"}$/),
      '{"id":"later","isNew":true}',
      'unwanted',
    ])
    expect(await recordsOf(out)).toMatchObject([
      { key: 'k', headers: { n: 1 }, value: { price: 'five', id: 2n ** 70n } },
    ])
    expect(await recordsOf(await walrus.topic('packed'))).toMatchObject([
      { value: { at: new Date(1), tags: new Set([1]) } },
    ])
    expect(await queue.get('later')).toMatchObject({ input: 'five', dueAt: 9e12 })
  })

  test.each([
    ['returns its output', 'export default ({ value }) => value'],
    ['is a generator', 'export default function* (record, tx) {}'],
  ])('a transform that %s fails, and commits no input', async (_, source) => {
    const { topic, url } = await open(source, 2)
    const running = topic.consumer('g', ONCE).transform(url, { isolation, deadLetters: 'dead' })
    await expectRefusal(running, 'INVALID_ARGUMENT', { field: 'handle' })
    const seen: number[] = []
    await topic.consumer('g', ONCE).each(({ value }) => void seen.push(value))
    expect(seen).toEqual([0, 1])
  })

  test('a transformBatch that returns its output fails', async () => {
    const { topic, url } = await open('export default (records) => records', 2)
    const running = topic.consumer('g', ONCE).transformBatch(url, { isolation, deadLetters: 'dead' })
    await expectRefusal(running, 'INVALID_ARGUMENT', { field: 'handle' })
  })

  test("a job's errors keep their codes, causes and kinds", async () => {
    const { queue, result, url } = await open(`
      import { NonRetryableError } from 'walrus-log'
      const thrown = {
        text: 'plain', object: { status: 503 }, last: new NonRetryableError('never'),
        coded: Object.assign(new Error('outer', { cause: new RangeError('inner') }), { code: 'E_OUTER' }),
      }
      export default (name) => { if (name === 'result') return () => {}; throw thrown[name] }`)
    const seen: unknown[] = []
    await using _worker = queue.work(url, { isolation, retryMs: (_, error) => void seen.push(error) })
    for (const name of ['text', 'nothing', 'object', 'coded', 'last', 'result'])
      expect(await errorOf(result(name))).toMatchObject({ code: 'JOB_FAILED' })
    expect(seen).toMatchObject([
      'plain',
      undefined,
      { status: 503 },
      { code: 'E_OUTER', cause: { name: 'RangeError' } },
    ])
  })

  test('a TypeScript module gets its args, and its hooks are called', async () => {
    const { queue, result, url, notes, warnings } = await open('')
    const typed = new URL('./typed.ts', url)
    fs.writeFileSync(
      typed,
      `${fs.readFileSync(url)}
      let given: { since: Date, sizes: Map<string, bigint> }
      export const onStart = ({ args }: any) => void (given = args)
      export const onStop = () => { note('stop'); throw new Error('still open') }
      export default (): string => given.since.getTime() + ' ' + given.sizes.get('a')`,
    )
    const worker = queue.work(typed, {
      isolation,
      args: { since: new Date(5), sizes: new Map([['a', 7n]]) },
    })
    expect(await result(0)).toBe('5 7')
    await worker.close()
    expect(notes()).toContain('stop')
    await until(() => warnings.some((words) => words.includes('its onStop failed: still open')))
    await expectRefusal(queue.work(typed, { isolation, args: { call() {} } }).closed, 'INVALID_ARGUMENT')
  })

  test('a job reports its last progress from a tight loop, postpones itself, and sees its cancel', async () => {
    const { queue, url, notes } = await open(`
      export default async (_, { progress, postpone, save, saved, signal, attempt }) => {
        if (saved === undefined) throw (await save(1), postpone(1))
        for (let done = 1; done <= 100_000; done++) progress(done)
        await new Promise((resolve) => signal.addEventListener('abort', resolve))
        note(attempt + ' ' + signal.reason.code)
      }`)
    await using _worker = queue.work(url, { isolation })
    const { id } = await queue.add(0)
    await until(async () => (await queue.get(id))?.progress === 100_000)
    await queue.cancel(id)
    await until(() => String(notes()) === '1 HANDLER_ABORTED')
  })

  test('parallel can be raised while the worker runs', async () => {
    const { queue, result, url, notes, go } = await open(`
      export default async () => { note('begun'); while (!hasGo()) await new Promise((resolve) => setTimeout(resolve, 5)) }`)
    await using worker = queue.work(url, { isolation })
    const results = Promise.all([result(1), result(2)])
    await until(() => notes().length === 1)
    worker.parallel = 2
    await until(() => notes().length === 2)
    go()
    await results
  })

  test('a full buffer postpones a job, and costs no attempt', async () => {
    const { walrus, queue, url, notes, go } = await open(`
      import { WalrusError } from 'walrus-log'
      export default async (_, { walrus, attempt }) => {
        const buffer = await walrus.topic('buffer')
        while (!hasGo()) await buffer.append(new Uint8Array(200_000)).catch((cause) => { note(cause.code); throw new Error('wrapped', { cause }) })
        return attempt
      }`)
    await walrus.topic('buffer', { bufferBytes: 2 ** 20 })
    await using _worker = queue.work(url, { isolation })
    const { id } = await queue.add(0)
    await until(() => notes().length > 0)
    go()
    expect([await queue.result(id), notes()[0]]).toEqual([1, 'TOPIC_FULL'])
  })

  test("a record's and a job's trace reach what their handlers append", async () => {
    const { topic, out, queue, url } = await open(`${OUT}
      export default async (_, tx) => (tx.append?.(out, 1, { headers: { own: 1 } }), void (await out.append(2)))`)
    await topic.append(0, { headers: { traceparent: TRACE } })
    await topic.consumer('g', ONCE).transform(url, { isolation })
    await using _worker = queue.work(url, { isolation })
    await queue.topic.append(0, { key: 'traced', headers: { traceparent: TRACE } })
    await queue.result('traced')
    expect((await recordsOf(out)).map(({ headers }) => headers?.['traceparent'])).toEqual([TRACE, TRACE, TRACE])
  })

  test('a sink continues from the positions that its module exports', async () => {
    const { topic, url, notes } = await open(
      `const stored = () => fs.readFileSync(new URL('./notes', import.meta.url), 'utf8').split('\\n').at(-2)?.split(' ')[1]
      export const positions = () => (stored() ? [stored()] : [])
      export default (records, { positions, previous }) => {
        if (previous.get(0) !== (stored() ?? null)) throw new Error('stored already')
        note(records.map(({ value }) => value) + ' ' + positions.get(0))
      }`,
      3,
    )
    await topic.consumer('g', ONCE).eachBatch(url, { isolation, recordsMax: 2 })
    await topic.append(3)
    await topic.deleteGroup('g')
    await topic.consumer('g', ONCE).eachBatch(url, { isolation })
    expect(notes().map((line) => line.split(' ')[0])).toEqual(['0,1', '2', '3'])
  })

  test("a close aborts a call's signal, and then awaits onStop", async () => {
    const { topic, url, notes } = await open(
      `export const onStop = () => note('stop')
      export default (_, { signal }) => new Promise((_, reject) => {
        signal.onabort = () => reject(note(signal.reason.name))
        note('begun')
      })`,
      1,
    )
    const consumer = topic.consumer('g')
    const running = consumer.each(url, { isolation })
    await until(() => notes().length === 1)
    await Promise.all([consumer.close(), running])
    expect([notes(), (await topic.describeGroup('g')).lag]).toEqual([['begun', 'AbortError', 'stop'], 1])
  })
})
