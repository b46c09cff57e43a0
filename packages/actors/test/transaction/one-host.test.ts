import { existsSync } from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import { type Transaction, Walrus } from '#actors/index.js'
import { openInlineLog, openLog, temporaryDirectory } from '../log/fixture.js'
import { emptiedLog } from '../suite-log.js'
import { fill, recordsOf, valuesOf } from './support.js'

const JSON_TOPIC = { codec: 'json' } as const
const MIB = 2 ** 20

const emptyLog = emptiedLog()

describe('walrus.transaction', () => {
  test('appends to several topics, and resolves to the result once the records can be read', async () => {
    const walrus = await emptyLog()
    const orders = await walrus.topic('orders', { ...JSON_TOPIC, partitions: 3 })
    const audit = await walrus.topic<string>('audit', { codec: 'utf8', durability: 'none' })
    const result = await walrus.transaction(async (tx) => {
      tx.append(orders, { id: 1 }, { key: 'a', headers: { by: 'web' }, timestamp: 5 })
      await Promise.resolve()
      tx.append(audit, 'placed')
      tx.append(orders, null, { key: 'a', timestamp: new Date(2e12) })
      tx.append(orders, { id: 2 }, { partition: 2, timestamp: 7 })
      return 'done'
    })
    const { partition } = await orders.producer().append({ id: 3 }, { key: 'a', timestamp: 9 })
    expect([result, await valuesOf(audit)]).toEqual(['done', ['placed']])
    expect((await recordsOf(orders)).sort((one, other) => one.timestamp - other.timestamp)).toEqual([
      { partition, key: 'a', headers: { by: 'web' }, timestamp: 5, value: { id: 1 } },
      { partition: 2, key: null, headers: null, timestamp: 7, value: { id: 2 } },
      { partition, key: 'a', headers: null, timestamp: 9, value: { id: 3 } },
      { partition, key: 'a', headers: null, timestamp: 2e12, value: null },
    ])
    expect((await walrus.topics()).map(({ name }) => name)).toEqual(['audit', 'orders'])
    expect(() => orders.producer({ producerId: '__walrus_staged/0' })).toThrow(/^INVALID_ARGUMENT/)
    await expect(walrus.topic('__walrus_staged')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })

  test('stores nothing if the function throws, or if a record or a topic is refused', async () => {
    const directory = temporaryDirectory()
    const walrus = await openInlineLog(directory)
    const files = await walrus.topic<Uint8Array>('files')
    const gone = await walrus.topic<Uint8Array>('gone')
    await walrus.deleteTopic('gone')
    await walrus.topic('gone')
    const foreign = await (await openInlineLog()).topic<Uint8Array>('files')
    const byte = new Uint8Array(1)
    const refused: [string, Parameters<Walrus['transaction']>[0]][] = [
      ['OWN', () => Promise.reject({ code: 'OWN' })],
      ['RECORD_TOO_LARGE', (tx) => tx.append(files, new Uint8Array(8 * MIB - 16))],
      ['UNKNOWN_TOPIC', (tx) => tx.append(gone, byte)],
      ['INVALID_ARGUMENT', (tx) => tx.append(foreign, byte)],
      ['INVALID_ARGUMENT', (tx) => tx.append('files' as never, byte)],
      ['INVALID_ARGUMENT', (tx) => tx.append(files, 'text' as never)],
      ['INVALID_ARGUMENT', (tx) => tx.append(files, byte, { partition: 1 })],
    ]
    for (const [code, write] of refused) {
      const attempt = walrus.transaction((tx) => {
        tx.append(files, byte)
        return write(tx)
      })
      await expect(attempt).rejects.toMatchObject({ code })
    }
    const ended = await walrus.transaction((tx) => tx)
    expect(() => ended.append(files, byte)).toThrow(/^CLOSED/)
    expect([await valuesOf(files), existsSync(path.join(directory, 'default', '__walrus_staged'))]).toEqual([[], false])
  })

  test('the largest transaction works from an attached log', async () => {
    const walrus = await emptyLog()
    await using attached = await Walrus.attach(walrus.handle())
    const files = await attached.topic<Uint8Array>('files')
    await attached.transaction((tx) => tx.append(files, new Uint8Array(8 * MIB - 16).fill(7)))
    expect((await valuesOf(files)).map((value) => [value.length, value.at(-1)])).toEqual([[8 * MIB - 16, 7]])
  })

  test('concurrent transactions have one order in every partition, and close waits for them', async () => {
    const directory = temporaryDirectory()
    const walrus = await openLog(directory)
    const topics = [await walrus.topic('a', JSON_TOPIC), await walrus.topic('b', JSON_TOPIC)]
    const numbers = Array.from({ length: 600 }, (_, number) => number)
    const all = numbers.map((number) => walrus.transaction((tx) => void topics.map((to) => tx.append(to, number))))
    await Promise.all([walrus.close(), ...all])
    const reader = await openLog(directory, { readOnly: true })
    const [a, b] = [await valuesOf(await reader.topic('a')), await valuesOf(await reader.topic('b'))]
    expect([a, a.toSorted((one, other) => one - other)]).toEqual([b, numbers])
  })

  test('transactions and stages that follow each other share one sender', async () => {
    const walrus = await openInlineLog()
    const [inputs, outputs] = await Promise.all(['inputs', 'outputs'].map((name) => walrus.topic(name, JSON_TOPIC)))
    for (let round = 0; round < 5; round++) {
      await walrus.transaction((tx) => tx.append(inputs, round))
      await inputs.consumer('copy', { follow: false }).transform(({ value }, tx) => tx.append(outputs, value))
    }
    expect(await valuesOf(outputs)).toEqual([0, 1, 2, 3, 4])
    expect((await walrus.inspect()).log?.pools).toContainEqual({ pool: 'transaction_senders', used: 1, max: 100_000 })
  })

  test('the staging topic is trimmed as transactions are applied', async () => {
    const directory = temporaryDirectory()
    const walrus = await openLog(directory)
    const files = await walrus.topic<Uint8Array>('files')
    for (let count = 0; count < 10; count++) await walrus.transaction((tx) => tx.append(files, new Uint8Array(4 * MIB)))
    const first = path.join(directory, 'default', '__walrus_staged', '0', `${'0'.repeat(20)}.log`)
    await expect.poll(() => existsSync(first)).toBe(false)
    await walrus.close()
    expect((await (await openInlineLog(directory)).topic('files')).offsets()[0].next).toBe(10)
  })
})

describe('consumer.transform', () => {
  test('commits its output with the cursors, and the group lists the topics that it writes', async () => {
    const walrus = await emptyLog()
    const [orders, invoices] = [await fill(walrus, 'orders', 5000, 3), await walrus.topic('invoices', JSON_TOPIC)]
    const run = () =>
      orders
        .consumer('billing', { follow: false })
        .transform(({ value }, tx) => tx.append(invoices, value), { recordsMax: 64 })
    await run()
    await run()
    expect((await valuesOf(invoices)).sort((one, other) => one - other)).toEqual([...Array(5000).keys()])
    expect(await orders.describeGroup('billing')).toMatchObject({ lag: 0, outputs: ['invoices'] })
  })

  test('only the successful attempt counts, and a record that keeps failing becomes one dead letter', async () => {
    const walrus = await emptyLog()
    const [orders, invoices] = [await fill(walrus, 'orders', 6), await walrus.topic('invoices', JSON_TOPIC)]
    await orders.consumer('billing', { follow: false }).transform(
      async ({ value }, tx) => {
        tx.append(invoices, [value, tx.attempt])
        if (value === 1 && tx.attempt === 1) throw new Error('once')
        if (value === 2) throw new Error('always')
        if (value === 3) tx.append(invoices, 'x'.repeat(8 * MIB))
      },
      { retryMs: [0], deadLetters: 'orders.dead', parallel: 4 },
    )
    expect((await valuesOf(invoices)).sort()).toEqual([
      [0, 1],
      [1, 2],
      [4, 1],
      [5, 1],
    ])
    const letters = await recordsOf(await walrus.topic('orders.dead'))
    expect(letters.map(({ value, headers }) => [value, headers!['walrus-dead-letter']]).sort()).toMatchObject([
      [2, { attempts: 2, error: 'Error: always' }],
      [3, { attempts: 2, error: expect.stringContaining('RECORD_TOO_LARGE') }],
    ])
  })

  test('a call that exceeds its time limit has no output', async () => {
    const walrus = await emptyLog()
    const [orders, invoices] = [await fill(walrus, 'orders', 1), await walrus.topic('invoices', JSON_TOPIC)]
    await orders.consumer('billing', { follow: false }).transform(
      (_record, tx) => {
        tx.append(invoices, tx.attempt)
        return tx.attempt > 1 ? undefined : new Promise((resolve) => tx.signal.addEventListener('abort', resolve))
      },
      { timeoutMs: 5, retryMs: [0] },
    )
    expect(await valuesOf(invoices)).toEqual([2])
  })

  test.each(['timeout', 'close'])('append throws in a call that was cut off by a %s', async (reason) => {
    const walrus = await emptyLog()
    const [orders, invoices] = [await fill(walrus, 'orders', 1), await walrus.topic('invoices', JSON_TOPIC)]
    const consumer = orders.consumer('billing', { follow: false })
    let append: Transaction['append'] | undefined
    const stage = consumer.transform(
      (_record, tx) => {
        append = tx.append
        if (reason === 'close') void consumer.close()
        return new Promise(() => {})
      },
      reason === 'close' ? {} : { timeoutMs: 1, deadLetters: 'dead' },
    )
    await stage
    expect(() => append!(invoices, 1)).toThrow(reason === 'close' ? /aborted/ : /HANDLER_TIMEOUT/)
  })

  test('refuses a generator, and a handler that returns its output', async () => {
    const orders = await fill(await emptyLog(), 'orders', 3)
    const generating = orders.consumer('a').transform(async function* () {})
    await expect(generating).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'handle' })
    const options = { retryMs: [0], deadLetters: 'dead' }
    const returning = orders.consumer('b', { follow: false }).transform(({ value }) => ({ value }), options)
    await expect(returning).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'handle' })
    expect(await orders.describeGroup('b')).toMatchObject({ lag: 3 })
  })

  test('after an error, the next consumer continues at the failed record', async () => {
    const walrus = await emptyLog()
    const [orders, invoices] = [await fill(walrus, 'orders', 5), await walrus.topic('invoices', JSON_TOPIC)]
    const run = (bad: number) =>
      orders.consumer('billing', { follow: false }).transform(
        ({ value }, tx) => {
          tx.append(invoices, value)
          if (value === bad) throw new Error('bad')
        },
        { order: 'partition' },
      )
    await expect(run(3)).rejects.toThrow('bad')
    expect(await valuesOf(invoices)).toEqual([0, 1, 2])
    await run(-1)
    expect(await valuesOf(invoices)).toEqual([0, 1, 2, 3, 4])
  })

  test('outputs that exceed one transaction together are split over several', async () => {
    const walrus = await emptyLog()
    const [orders, files] = [await fill(walrus, 'orders', 12), await walrus.topic<Uint8Array>('files')]
    const consumer = orders.consumer('export', { follow: false })
    await consumer.transform(async ({ value }, tx) => tx.append(files, new Uint8Array(3 * MIB).fill(value)), {
      parallel: 12,
    })
    expect((await valuesOf(files)).map((bytes) => bytes[0]).sort((one, other) => one - other)).toEqual([
      ...Array(12).keys(),
    ])
  })

  test('each owner of a partition loads the state that its predecessors have written', async () => {
    const walrus = await emptyLog()
    const orders = await fill(walrus, 'orders', 4000, 4)
    const counts = await walrus.topic<number>('counts', { ...JSON_TOPIC, partitions: 4 })
    const stages: Promise<void>[] = []
    const start = (): void => {
      const state: number[] = []
      const onAssigned = async (partition: number) => {
        state[partition] = (await recordsOf(counts)).findLast((record) => record.partition === partition)?.value ?? 0
      }
      const handle: Parameters<ReturnType<typeof orders.consumer>['transform']>[0] = ({ partition }, tx) => {
        tx.append(counts, ++state[partition], { partition })
        if (state[partition] === 100) start()
      }
      stages.push(orders.consumer('counting', { follow: false }).transform(handle, { recordsMax: 10, onAssigned }))
    }
    start()
    for (const stage of stages) await stage
    const all = await recordsOf(counts)
    for (const partition of [0, 1, 2, 3])
      expect(all.filter((record) => record.partition === partition).map(({ value }) => value)).toEqual(
        Array.from({ length: 1000 }, (_, index) => index + 1),
      )
  })

  test('rejects if onAssigned throws, or if the consumer must not commit', async () => {
    const orders = await fill(await emptyLog(), 'orders', 1)
    const onAssigned = () => Promise.reject(new Error('no state'))
    const options = { onAssigned, deadLetters: 'dead' }
    await expect(orders.consumer('a').transform(() => {}, options)).rejects.toThrow('no state')
    await expect(orders.consumer('a', { checkpoint: 'manual' }).transform(() => {})).rejects.toMatchObject({
      field: 'checkpoint',
    })
    await expect(orders.consumer('a').transform(() => {}, { recordsMax: 0 })).rejects.toMatchObject({
      field: 'recordsMax',
    })
    expect((await orders.describeGroup('a')).lag).toBe(1)
  })
})
