import { expect, test } from 'vitest'
import { defineActor } from '#actors/index.js'
import { temporaryDirectory } from '../log/fixture.js'
import { collectWarnings, fill, inject, numbers, openShop, sortedValuesOf, untilHit } from '../transaction/support.js'

// Nothing awaits a run that `onStart` has begun, so its rejection would end the thread, and the next incarnation with it.
test.each([
  ['each', '__cursors'],
  ['transform', '__walrus_staged'],
] as const)(
  "%s resolves at its actor's restart, although the disk has no room for its last commit",
  async (method, topic) => {
    collectWarnings()
    const directory = temporaryDirectory()
    const { walrus, orders, invoices } = await openShop(directory)
    const ends: Promise<unknown>[] = []
    const handled = new Set<number>()
    const actor = await walrus.spawn(
      defineActor((context) => ({
        async onStart() {
          const consumer = (await context.walrus.topic<number>('orders')).consumer('g')
          const run =
            method === 'each'
              ? consumer.each(({ value }) => void handled.add(value))
              : consumer.transform(({ value }, tx) => tx.append(invoices, value))
          ends.push(run.catch((error) => error))
        },
        fail() {
          throw new Error('a bug')
        },
      })),
    )
    await expect.poll(async () => (await orders.groups())[0]?.members.length).toBe(1)
    inject(directory, { topic, call: 'write', action: 'ENOSPC' })
    await fill(walrus, 'orders', 10, 2)
    await untilHit(directory)
    await expect(actor.ask.fail()).rejects.toMatchObject({ code: 'ACTOR_FAILED' })
    expect(await ends[0]).toBeUndefined()

    inject(directory)
    await expect.poll(async () => (await orders.groups())[0].lag).toBe(0)
    await expect.poll(() => (method === 'each' ? [...handled].sort() : sortedValuesOf(invoices))).toEqual(numbers(10))
  },
)
