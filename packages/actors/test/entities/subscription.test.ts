import { expect, test } from 'vitest'
import { defineJournaledActor, type SubscribedRecord } from '#actors/index.js'
import { expectRefusal, openInlineLog, readAll } from '../log/fixture.js'
import { newName, suiteLog } from '../suite-log.js'
import { openCustomers } from './fixture.js'

const shared = suiteLog()

async function paymentsOf(payments: [key: string | undefined, cents: number][], walrus = shared()) {
  const topic = await walrus.topic<number>(newName(), { codec: 'json', partitions: 2 })
  const producer = topic.producer()
  await Promise.all(payments.map(([key, cents]) => producer.append(cents, { key })))
  return topic
}

test('each record goes to the entity for its key, and is applied once even if it is redelivered', async () => {
  const walrus = shared()
  const keys = ['ada', 'bob', 'eve']
  const payments = await paymentsOf(Array.from({ length: 60 }, (_, index) => [keys[index % 3], index % 3]))
  const options = { topic: newName(), partitions: 2, awakeMax: 1 }
  for (const round of ['first', 'again']) {
    const customers = await openCustomers(walrus, options)
    const subscription = await walrus.subscribe(payments.name, customers, { group: 'spending' })
    await expect.poll(() => subscription.stats().handled).toBe(60)
    expect(await subscription.lag()).toBe(0)
    expect((await walrus.inspect()).subscriptions).toMatchObject([{ group: 'spending', delivered: 60, lag: 0 }])
    expect(await subscription.stop()).toEqual({ reason: 'stopped' })
    expect((await payments.stats()).groups).toMatchObject([{ lag: 0 }])
    const states = await Promise.all(keys.map((key) => customers.get(key).ask.look()))
    expect(states, round).toEqual([0, 20, 40].map((cents) => ({ count: 20, cents })))
    await customers.close()
    await using consumer = payments.consumer('spending')
    await consumer.seek('start')
  }
})

function pickyOf(isBroken: () => boolean) {
  interface Picky {
    onRecords(records: readonly SubscribedRecord<number>[]): void
    seen(): number[]
  }
  return defineJournaledActor<Picky, number[], number>({
    initial: [],
    apply: (seen, n) => [...seen, n],
    commands: (_context, { state, persist }) => ({
      async onRecords([{ value }]) {
        await undefined
        if (value === 13 && isBroken()) throw new Error('unlucky')
        await persist(value)
      },
      seen: () => state(),
    }),
  })
}

const supervision = { onFailure: 'resume' } as const

test('a failing record blocks only its own key, until it is handled', async () => {
  let isBroken = true
  const payments = await paymentsOf([
    ['a', 1],
    ['a', 13],
    ['a', 2],
    ...[3, 4, 5].map((n): [string, number] => [`b${n}`, n]),
  ])
  await using picky = await shared().entities(
    pickyOf(() => isBroken),
    { topic: newName(), partitions: 1, supervision },
  )
  await using subscription = await shared().subscribe(payments, picky, { group: 'picky' })
  await expect.poll(() => subscription.stats().handled === 4 && subscription.stats().redelivered > 0).toBe(true)
  expect(await picky.get('a').ask.seen()).toEqual([1])
  isBroken = false
  await expect.poll(() => picky.get('a').ask.seen()).toEqual([1, 13, 2])
})

test('a record with no key or no attempts left becomes a dead letter, or ends the subscription if there is no dead-letter topic', async () => {
  const walrus = shared()
  const payments = await paymentsOf([
    ['a', 13],
    [undefined, 1],
    ['a', 2],
  ])
  await using picky = await walrus.entities(
    pickyOf(() => true),
    { topic: newName(), partitions: 1, supervision },
  )
  const strict = await walrus.subscribe(payments, picky, { group: 'picky' })
  expect(await strict.ended).toMatchObject({ reason: 'failed', error: { code: 'INVALID_ARGUMENT', field: 'key' } })
  const deadLetters = newName()
  await using subscription = await walrus.subscribe(payments, picky, { group: 'picky', retryMs: [0], deadLetters })
  await expect.poll(() => subscription.lag()).toBe(0)
  expect(await picky.get('a').ask.seen()).toEqual([2])
  expect((await readAll(await walrus.topic(deadLetters))).map(({ value }) => value).sort()).toEqual([1, 13])
  await expectRefusal(walrus.subscribe(payments, picky, { group: 'picky', recordsMax: 0 }), 'INVALID_ARGUMENT', {
    field: 'recordsMax',
  })
})

test('closing the log ends a subscription without creating dead letters', async () => {
  const walrus = await openInlineLog()
  const payments = await paymentsOf(
    Array.from({ length: 500 }, () => ['a', 1]),
    walrus,
  )
  const picky = await walrus.entities(
    pickyOf(() => false),
    { topic: 'picky', partitions: 1 },
  )
  const subscription = await walrus.subscribe(payments, picky, { group: 'picky', retryMs: [], deadLetters: 'dead' })
  await expect.poll(() => subscription.stats().handled, { interval: 1 }).toBeGreaterThan(0)
  await walrus.close()
  expect(await subscription.ended).toMatchObject({ reason: 'closed' })
  const reopened = await openInlineLog(`${walrus.directory}/..`)
  expect(await readAll(await reopened.topic('dead'))).toEqual([])
})
