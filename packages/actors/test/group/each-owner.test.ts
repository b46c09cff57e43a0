import { describe, expect, test } from 'vitest'
import { defineActor, withTestKit } from '#actors/index.js'
import { readAll, temporaryDirectory } from '../log/fixture.js'
import { collectWarnings, fill, inject, numbers, openShop, untilHit } from '../transaction/support.js'

describe.each(['each', 'transform'] as const)('in an actor, %s', (method) => {
  test.each([
    [0, 1],
    [50, 1],
    [50, 4],
  ])('makes one dead letter of each record that fails the actor (pauseMs: %i, parallel: %i)', (pauseMs, parallel) =>
    withTestKit(async (kit) => {
      const { walrus } = kit
      const [topic, dead] = await Promise.all(
        ['t', 'dead'].map((name) => walrus.topic<number>(name, { codec: 'json' })),
      )
      await topic.appendBatch([1, -1, -2, 2, -3, 3])
      const stored: number[] = []
      const stage = defineActor((context) => ({
        async onStart() {
          const { ask } = context.self as unknown as { ask: { store(value: number): Promise<void> } }
          const consumer = (await context.walrus.topic<number>('t')).consumer('g')
          void consumer[method](({ value }) => ask.store(value), { deadLetters: 'dead', parallel, order: 'none' })
        },
        store(value: number) {
          if (value < 0) throw new Error('negative')
          stored.push(value)
        },
      }))
      await walrus.spawn(stage, { supervision: { pauseMs, restartsMax: 3 } })
      await kit.advance(10_000)
      expect(await topic.describeGroup('g')).toMatchObject({ lag: 0, members: [{}] })
      expect([stored, (await readAll(dead)).map(({ value }) => value)]).toEqual([
        [1, 2, 3],
        [-1, -2, -3],
      ])
    }),
  )

  test.each([
    ['a stop closes what the handler uses', 'stop', false, true],
    ['a stop closes what the handler of a finite run uses', 'stop', false, false],
    ['a restart closes what the handler uses', 'restart', false, true],
    ['a stop refuses the messages of the handler', 'stop', true, true],
  ])('makes no dead letter when %s', (_title, end, asks, follow) =>
    withTestKit(async (kit) => {
      collectWarnings()
      const { walrus } = kit
      const [topic, dead] = await Promise.all(
        ['t', 'dead'].map((name) => walrus.topic<number>(name, { codec: 'json' })),
      )
      await topic.appendBatch(numbers(100))
      const stored = new Set<number>()
      const ends: unknown[] = []
      const stage = defineActor((context) => {
        let isOpen = true
        const store = async (value: number): Promise<void> => {
          await kit.sleep(10)
          if (!isOpen) throw new Error('the database is closed')
          stored.add(value)
        }
        const close = (): Promise<void> => {
          isOpen = false
          return kit.sleep(500)
        }
        return {
          async onStart() {
            const { ask } = context.self as unknown as { ask: { store: typeof store } }
            const consumer = (await context.walrus.topic<number>('t')).consumer('g', { follow })
            const options = { deadLetters: 'dead', parallel: 4, order: 'none' } as const
            consumer[method](({ value }) => (asks ? ask.store(value) : store(value)), options).then(
              () => ends.push('resolved'),
              ({ code }) => ends.push(code),
            )
          },
          onStop: close,
          onRestart: close,
          store,
          fail() {
            throw new Error('a bug')
          },
        }
      })
      const ref = await walrus.spawn(stage)
      await kit.advance(55)
      if (end === 'restart') await ref.ask.fail().catch(() => {})
      else {
        await kit.until(walrus.stop(ref))
        expect(ends).toEqual([follow ? 'resolved' : 'CLOSED'])
        await walrus.spawn(stage)
      }
      await kit.advance(10_000)
      expect([await readAll(dead), stored.size, (await topic.describeGroup('g')).lag]).toEqual([[], 100, 0])
    }),
  )
})

test('a consumer that onStop runs makes dead letters as usual', () =>
  withTestKit(async (kit) => {
    const { walrus } = kit
    const [topic, dead] = await Promise.all(['t', 'dead'].map((name) => walrus.topic<number>(name, { codec: 'json' })))
    await topic.append(1)
    const flusher = defineActor((context) => ({
      async onStop() {
        const consumer = (await context.walrus.topic('t')).consumer('g', { follow: false })
        await consumer.each(() => Promise.reject(new Error('bad')), { deadLetters: 'dead' })
      },
    }))
    expect(await kit.until(walrus.stop(await walrus.spawn(flusher)))).toEqual({ reason: 'stopped' })
    expect(await readAll(dead)).toMatchObject([{ value: 1 }])
  }))

test('a following `each` ends with its actor without an error, even if its last commit fails', async () => {
  collectWarnings()
  const directory = temporaryDirectory()
  const { walrus, orders } = await openShop(directory)
  await fill(walrus, 'orders', 1, 2)
  let run: Promise<void> | undefined
  const handle = (): void => inject(directory, { topic: '__cursors', call: 'write', action: 'ENOSPC' })
  const stage = defineActor((context) => ({
    async onStart() {
      run = (await context.walrus.topic('orders')).consumer('g').each(handle)
    },
  }))
  const ref = await walrus.spawn(stage)
  await untilHit(directory)
  await Promise.all([walrus.stop(ref), run])
  inject(directory)
  expect(await orders.describeGroup('g')).toMatchObject({ lag: 1, members: [] })
})
