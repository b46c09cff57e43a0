import { expect, test } from 'vitest'
import { withTestKit } from '#actors/index.js'
import { CompactedOrigins } from '#actors/log/groups/admin/compacted-origins.js'
import type { DeadLetter } from '#actors/log/groups/dead-letters.js'
import type { LogRecord } from '#actors/log/read/batch.js'
import { checkCompactedLetters, checkRedrivenReads, valuesIn } from './redrive-checks.js'

test('reads skip redriven copies, unless they are asked for them', () =>
  withTestKit((kit) => checkRedrivenReads(kit.walrus as never, (promise) => kit.until(promise))))

test("a compacted topic's letter is redriven only while it is its key's newest record", () =>
  withTestKit((kit) => checkCompactedLetters(kit.walrus as never, (promise) => kit.until(promise))))

test('a read keeps the other records of a batch that begins with a copy', () =>
  withTestKit(async ({ walrus }) => {
    const topic = await walrus.topic<number>('mixed', { codec: 'json' })
    const copy = { headers: { 'walrus-redriven': { topic: 'mixed', group: 'other' } } }
    await walrus.transaction((tx) => {
      for (const value of [0, 1, 2, 3, 4]) tx.append(topic, value, value % 2 === 0 ? copy : {})
    })
    for (const options of [{}, { positions: [] }]) expect(await valuesIn(topic, options)).toEqual([1, 3])
  }))

test("a record that overtakes a letter's copy stays its key's newest", () =>
  withTestKit(async (kit) => {
    const docs = await kit.walrus.topic<string>('docs', { codec: 'utf8', cleanup: 'compact' })
    await docs.append('old', { key: 'a' })
    const fail = () => Promise.reject(new Error('down'))
    await kit.until(docs.consumer('embed', { follow: false }).each(fail, { deadLetters: 'dead' }))
    const dead = await kit.walrus.topic('dead')
    const letters = (await dead.deadLetters()).letters.map(({ record, cause }): [LogRecord, DeadLetter] => [
      record,
      cause,
    ])
    const origins = new CompactedOrigins(dead.parts)
    await origins.watch(ReadableStream.from(letters), undefined)
    const racing = ['new', 'newer']
    await origins.putBack(letters, async (_letter, { key, bytes, headers }) => {
      if (racing.length > 0) await docs.append(racing.shift()!, { key: 'a' })
      await docs.append(Buffer.from(bytes!).toString(), { key, headers })
    })
    expect(await valuesIn(docs)).toEqual(['old', 'new', 'old', 'newer', 'new', 'newer'])
  }))

test("a follow-up with a redriven record's headers reaches reads and all groups", () =>
  withTestKit(async (kit) => {
    const orders = await kit.walrus.topic<string>('orders', { codec: 'utf8' })
    await orders.append('placed', { headers: { trace: 'x' } })
    const fail = () => Promise.reject(new Error('down'))
    await kit.until(orders.consumer('billing', { follow: false }).each(fail, { deadLetters: 'dead' }))
    await kit.until((await kit.walrus.topic('dead')).redrive())
    const billing = orders.consumer('billing', { follow: false }).each(async ({ value, headers }) => {
      if (value !== 'placed') return
      await orders.append('appended', { headers: headers! })
      await kit.walrus.transaction((tx) => tx.append(orders, 'transacted', { headers: headers! }))
      await orders.schedule('scheduled', { headers: headers!, afterMs: 86_400_000 })
    })
    await kit.until(billing)
    const values = ['placed', 'appended', 'transacted']
    expect(await valuesIn(orders)).toEqual(values)
    const shipped: unknown[] = []
    const ship = ({ value, headers }: LogRecord<string>) => void shipped.push([value, headers])
    await kit.until(orders.consumer('shipping', { follow: false }).each(ship))
    expect(shipped).toEqual(values.map((value) => [value, { trace: 'x' }]))
    expect((await orders.scheduled()).records.map(({ headers }) => headers)).toEqual([{ trace: 'x' }])
  }))
