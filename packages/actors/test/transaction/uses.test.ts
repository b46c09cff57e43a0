import { execFileSync } from 'node:child_process'
import { describe, expect, test } from 'vitest'
import { defineActor, withTestKit } from '#actors/index.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'
import { deferred, fill, numbers, openShop, shopOf, valuesOf } from './support.js'

test("an actor commits with its context's log, also while the log closes", async () => {
  const directory = temporaryDirectory()
  const { walrus, outputs } = await openShop(directory)
  const clerk = defineActor<{ commit(value: number): void }>((context) => {
    const commit = async (value: number): Promise<void> => (await shopOf(context.walrus)).commit(value)
    return { commit, onStop: () => commit(1) }
  })
  await (await walrus.spawn(clerk)).ask.commit(0)
  expect(await outputs()).toEqual([0])
  await walrus.close()
  expect(await (await openShop(directory, { readOnly: true })).outputs()).toEqual([0, 1])
})

test("a stage's group can be paused, reset and deleted", async () => {
  const { walrus, orders, write, bill, outputs } = await openShop(temporaryDirectory())
  await fill(walrus, 'orders', 100, 2)
  const consumer = orders.consumer('billing')
  const pausing = deferred()
  let calls = 0
  const stage = consumer.transform(
    ({ value }, tx) => {
      write(tx, value)
      if (++calls === 30) pausing.resolve(orders.pauseGroup('billing'))
    },
    { recordsMax: 5 },
  )
  await pausing.promise
  const owned = async () => (await orders.describeGroup('billing')).members[0].partitions
  await expect.poll(owned, { interval: 5 }).toEqual([])
  await orders.resumeGroup('billing')
  await expect.poll(async () => (await orders.describeGroup('billing')).lag, { interval: 5 }).toBe(0)
  await consumer.close()
  await stage
  expect(await outputs()).toEqual(numbers(100))
  await orders.resetGroup('billing', { to: 'start' })
  await bill()
  await orders.deleteGroup('billing')
  expect(await orders.groups()).toEqual([])
  await orders.consumer('billing', { follow: false }).each(() => {})
  expect((await orders.describeGroup('billing')).outputs).toBeUndefined()
  await orders.deleteGroup('billing')
  await bill()
  expect(await outputs()).toEqual(numbers(100).flatMap((number) => [number, number, number]))
})

test('a dead letter that exceeds a transaction is written outside it', async () => {
  const walrus = await openLog()
  const [files, sizes] = [await walrus.topic<Uint8Array>('files'), await walrus.topic('sizes', { codec: 'json' })]
  await files.producer().appendBatch([new Uint8Array(1), new Uint8Array(2 ** 23), new Uint8Array(2)])
  await files.consumer('measure', { follow: false }).transform(
    ({ value }, tx) => {
      tx.append(sizes, value.length)
      if (value.length > 2) throw new Error('too large')
    },
    { deadLetters: 'dead' },
  )
  const letters = await valuesOf(await walrus.topic<Uint8Array>('dead'))
  expect([await valuesOf(sizes), letters.map(({ length }) => length)]).toEqual([[1, 2], [2 ** 23]])
  expect((await files.describeGroup('measure')).lag).toBe(0)
})

test('a stage whose output is deleted rejects, and its next run continues at the committed cursor', async () => {
  const { walrus, orders, invoices, audit, write } = await openShop(temporaryDirectory())
  await fill(walrus, 'orders', 40, 2)
  const stage = orders.consumer('billing').transform(
    async ({ value }, tx) => {
      if (value === 20) await walrus.deleteTopic(audit.name)
      write(tx, value)
    },
    { recordsMax: 3 },
  )
  await expect(stage).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
  await (await shopOf(walrus)).bill()
  expect((await valuesOf(invoices)).sort((one, other) => one - other)).toEqual(numbers(40))
})

test('a program without transactions loads none of their code', () => {
  const program = `
      const loaded = new Set()
      const session = new (require('node:inspector').Session)()
      session.connect()
      session.on('Debugger.scriptParsed', ({ params: { url } }) => {
        const source = url.startsWith('file:') ? require('node:fs').readFileSync(new URL(url), 'utf8') : ''
        for (const [, name] of source.matchAll(/(TransactionCoordinator|PendingRecords|TransformOutput) (= class )?\\{/g)) loaded.add(name)
      })
      session.post('Debugger.enable')
      import(${JSON.stringify(new URL('../../../../dist/index.js', import.meta.url))}).then(async ({ Walrus }) => {
        const walrus = await Walrus.open(${JSON.stringify(temporaryDirectory())})
        const topic = await walrus.topic('t', { codec: 'json' })
        await topic.producer().append(1)
        await topic.consumer('a', { follow: false }).each(() => {})
        console.log([...loaded].join())
        await topic.consumer('b', { follow: false }).transform(() => {})
        console.log([...loaded].sort().join())
        await walrus.close()
      })`
  const output = execFileSync(process.execPath, ['-e', program], { encoding: 'utf8' })
  expect(output).toBe('\nPendingRecords,TransactionCoordinator,TransformOutput\n')
})

describe('the test kit', () => {
  test('runs transactions and stages without moving its clock, and ends without a pending timer', () =>
    withTestKit(async (kit) => {
      const { commit, bill, outputs } = await shopOf(kit.walrus)
      const startMs = Date.now()
      await fill(kit.walrus, 'orders', 30, 2)
      await Promise.all([commit(30), bill(4)])
      expect([await outputs(), Date.now()]).toEqual([numbers(31), startMs])
      await kit.advance(3 * 3_600_000)
      await kit.restart()
      const again = await shopOf(kit.walrus)
      await again.commit(31)
      expect(await again.outputs()).toEqual(numbers(32))
    }))

  test.each(numbers(4))('keeps a stage exact through crashes (seed %i)', (seed) =>
    withTestKit(
      async (kit) => {
        await fill(kit.walrus, 'orders', 60, 2)
        for (const round of numbers(12)) {
          const { orders, write, outputs } = await shopOf(kit.walrus)
          expect((await outputs()).length + ((await orders.groups())[0]?.lag ?? 60)).toBe(60)
          const reached = deferred()
          let calls = 0
          void orders.consumer('billing').transform(
            async ({ value }, tx) => {
              write(tx, value)
              if (++calls === 2 + (round % 4)) reached.resolve()
              if (seed % 2 === 0) await kit.sleep(1)
            },
            { recordsMax: 2 },
          )
          await kit.until(Promise.race([reached.promise, kit.sleep(1000)]))
          await kit.crash()
        }
        const { bill, outputs } = await shopOf(kit.walrus)
        await bill()
        expect(await outputs()).toEqual(numbers(60))
      },
      { seed },
    ),
  )
})
