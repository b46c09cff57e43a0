import { expect, onTestFinished, test } from 'vitest'
import {
  type ActorRef,
  defineActor,
  type SubscribeOptions,
  type Subscription,
  type Topic,
  type Walrus,
  WalrusError,
} from '#actors/index.js'
import { RoomPacer } from '#actors/log/handlers/room-pacer.js'
import { ActorSubscription as OpenSubscription } from '#actors/subscription/subscription.js'
import { checkSubscribeOptions } from '#actors/subscription/subscription-options.js'
import { measurementsOf } from '#actors/views/measurements.js'
import { expectRefusal, openLog, workerUrl } from '../log/fixture.js'
import { newName, suiteLog } from '../suite-log.js'

interface Seen {
  partition: number
  offset: number
  value: string
}

interface Subscribed {
  onRecords(records: readonly Seen[]): void
  seen(): { records: Seen[]; largest: number; mostAtOnce: number }
  letGo(): void
}

const url = new URL('subscribed.js', new URL('.', workerUrl('')))

interface Options extends Omit<SubscribeOptions, 'group' | 'method'> {
  args?: object
  records?: number
  partitions?: number
  supervision?: object
  walrus?: Walrus
}

const shared = suiteLog()

async function spawn(walrus: Walrus, options: object = {}): Promise<ActorRef<Subscribed>> {
  const ref = (await walrus.spawn(url, options as never)) as unknown as ActorRef<Subscribed>
  onTestFinished(() => void walrus.kill(ref).catch(() => {}))
  return ref
}

/** Creates a topic with the records `0`, `1`, …, and subscribes an actor to it. */
async function open({
  args,
  records = 1_000,
  partitions = 3,
  supervision,
  walrus = shared(),
  ...options
}: Options = {}) {
  const topic = await walrus.topic<string>(newName(), { partitions, codec: 'utf8' })
  await append(topic, 0, records)
  const ref = await spawn(walrus, { args, supervision })
  const subscription = await walrus.subscribe(topic, ref, { group: 'g', ...options })
  onTestFinished(() => void subscription.stop())
  return { walrus, topic, ref, subscription }
}

async function append(topic: Topic<string>, from: number, count: number): Promise<void> {
  const producer = topic.producer()
  const acks = Array.from({ length: count }, (_, index) => producer.append(String(from + index)))
  await Promise.all(acks)
  await producer.close()
}

/** Resolves once the subscription has handled `count` records. */
async function handled(subscription: Subscription<string>, count: number): Promise<void> {
  while (subscription.stats().handled < count) await new Promise((resolve) => setTimeout(resolve, 5))
}

/** Asserts that every record was seen, in order within its partition. Returns the number of redeliveries. */
function expectAll(seen: readonly Seen[], count: number): number {
  expect(new Set(seen.map(({ value }) => Number(value))).size).toBe(count)
  const next = new Map<number, number>()
  let again = 0
  for (const { partition, offset } of seen) {
    const expected = next.get(partition) ?? 0
    // Offsets may be repeated, but not skipped.
    expect(offset).toBeLessThanOrEqual(expected)
    if (offset < expected) again++
    else next.set(partition, offset + 1)
  }
  return again
}

const committed = async (topic: Topic<string>) => {
  const { groups } = await topic.stats()
  return groups.find(({ group }) => group === 'g')
}

test('an actor receives existing and new records once, in order within each partition, and all are committed', async () => {
  const { topic, ref, subscription } = await open()
  await handled(subscription, 1_000)
  await append(topic, 1_000, 500)
  await handled(subscription, 1_500)
  expect(expectAll((await ref.ask.seen()).records, 1_500)).toBe(0)
  expect(subscription.stats()).toEqual({ delivered: 1_500, handled: 1_500, redelivered: 0, inFlight: 0 })
  expect(await subscription.lag()).toBe(0)
  expect(await subscription.stop()).toEqual({ reason: 'stopped' })
  expect((await committed(topic))?.lag).toBe(0)
})

test('no more than inFlightMax messages are outstanding, and no message holds more records than the batch size', async () => {
  const { ref, subscription } = await open({ recordsMax: 10, inFlightMax: 3, args: { isHeld: true } })
  while (subscription.stats().inFlight < 3) await new Promise((resolve) => setTimeout(resolve, 5))
  await ref.ask.seen()
  expect(subscription.stats()).toEqual({ delivered: 30, handled: 0, redelivered: 0, inFlight: 3 })
  expect(await subscription.lag()).toBe(1_000)
  ref.tell.letGo()
  await handled(subscription, 1_000)
  const { largest, mostAtOnce, records } = await ref.ask.seen()
  expect({ largest, mostAtOnce }).toEqual({ largest: 10, mostAtOnce: 3 })
  expect(expectAll(records, 1_000)).toBe(0)
})

test.each([1, 4])(
  'unanswered records are redelivered after the actor fails, with %i messages in flight',
  async (inFlightMax) => {
    const { ref, subscription } = await open({
      recordsMax: 10,
      inFlightMax,
      args: { failAt: [3, 4, 20, 50] },
      supervision: { pauseMs: 1 },
    })
    await handled(subscription, 1_000)
    const { records } = await ref.ask.seen()
    expect(new Set(records.map(({ value }) => value)).size).toBe(1_000)
    // With one message in flight, records are seen in order within each partition.
    if (inFlightMax === 1) expectAll(records, 1_000)
    expect(subscription.stats().redelivered).toBeGreaterThanOrEqual(inFlightMax === 1 ? 40 : 20)
  },
)

test('a subscription ends with its actor and reports why, and the next subscriber gets the unanswered records', async () => {
  const { walrus, subscription, topic } = await open({
    recordsMax: 10,
    args: { failAt: [30] },
    supervision: { onFailure: 'stop' },
  })
  const end = await subscription.ended
  expect(end).toMatchObject({ reason: 'actor-ended', actor: { reason: 'failed', error: { message: 'told to fail' } } })
  const before = subscription.stats().handled
  expect(before).toBeGreaterThan(0)
  const next = await spawn(walrus)
  const again = await walrus.subscribe(topic, next, { group: 'g' })
  await handled(again, 1_000 - before)
  const { records } = await next.ask.seen()
  expect(records.length).toBe(1_000 - before)
  await again.stop()
})

test('stop() waits for the replies to messages in flight, and commits only those records', async () => {
  const { topic, ref, subscription } = await open({
    recordsMax: 10,
    inFlightMax: 2,
    args: { isHeld: true },
    partitions: 2,
  })
  while (subscription.stats().inFlight < 2) await new Promise((resolve) => setTimeout(resolve, 5))
  const stopped = subscription.stop()
  ref.tell.letGo()
  expect(await stopped).toEqual({ reason: 'stopped' })
  expect(subscription.stats()).toMatchObject({ delivered: 20, handled: 20 })
  expect((await committed(topic))?.lag).toBe(980)
})

test('stop() does not wait for space in the mailbox of a stuck actor', async () => {
  const records = [{ partition: 0, offset: 0, timestamp: 0, key: null, headers: null, bytes: null, value: 'a' }]
  const back: unknown[] = []
  const full = async (): Promise<void> => {
    throw new WalrusError('MAILBOX_FULL', 'there is no room')
  }
  let wait = (): void => {}
  const waits = new Promise<void>((resolve) => {
    wait = resolve
  })
  const subscription = new OpenSubscription({
    topic: 't',
    room: new RoomPacer({} as never, 'the subscription', 'WALRUS_CONSUMER_FULL'),
    consumer: {
      read: async () => records,
      putBack: async (given: unknown[]) => void back.push(...given),
      commit: async () => {},
      close: async () => {},
    } as never,
    ref: {
      ask: { with: () => ({ onRecords: full }) },
      ready: () => {
        wait()
        return new Promise(() => {})
      },
    } as never,
    watch: () => new Promise(() => {}),
    options: checkSubscribeOptions({ group: 'g' }),
  })
  await waits
  expect(await subscription.stop()).toEqual({ reason: 'stopped' })
  expect(back).toEqual(records)
})

test('a subscription that fails before delivering its records commits none of them', async () => {
  const { walrus, topic, ref } = await open({ records: 10 })
  // `then` is not a valid message name, which the subscription discovers only after it has read records.
  const subscription = await walrus.subscribe(topic.name, ref, { group: 'h', method: 'then' as never })
  expect(await subscription.ended).toMatchObject({ reason: 'failed' })
  const { groups } = await topic.stats()
  expect(groups.find(({ group }) => group === 'h')?.lag).toBe(10)
})

test("the handler's return value is ignored, even if it cannot be sent", async () => {
  const { walrus, ref, topic, subscription } = await open({ args: { answersTimer: true }, recordsMax: 100 })
  await handled(subscription, 1_000)
  expect(expectAll((await ref.ask.seen()).records, 1_000)).toBe(0)
  expect(subscription.stats()).toEqual({ delivered: 1_000, handled: 1_000, redelivered: 0, inFlight: 0 })
  // The same holds for a synchronous handler in the subscription's own thread.
  const local = await walrus.spawn(defineActor(() => ({ onRecords: () => setTimeout(() => {}, 0) })))
  const other = await walrus.subscribe(topic, local, { group: 'near' })
  await handled(other, 1_000)
  expect(other.stats()).toEqual({ delivered: 1_000, handled: 1_000, redelivered: 0, inFlight: 0 })
  await other.stop()
})

test('a signal stops a subscription, even while it waits for records', async () => {
  const stop = new AbortController()
  const { subscription } = await open({ records: 5, signal: stop.signal })
  await handled(subscription, 5)
  stop.abort()
  expect(await subscription.ended).toEqual({ reason: 'stopped' })
})

test('closing the log ends a subscription', async () => {
  const walrus = await openLog()
  const { subscription } = await open({ records: 5, walrus })
  await handled(subscription, 5)
  await walrus.close()
  expect(['closed', 'actor-ended']).toContain((await subscription.ended).reason)
})

test('the "method" and "from" options select the handler and the start offset', async () => {
  const walrus = shared()
  const topic = await walrus.topic<string>(newName(), { codec: 'utf8' })
  await append(topic, 0, 10)
  const ref = await spawn(walrus)
  await using subscription = await walrus.subscribe(topic.name, ref, { group: 'g', from: 7, method: 'onRecords' })
  await handled(subscription as Subscription<string>, 3)
  expect((await ref.ask.seen()).records.map(({ value }) => value)).toEqual(['7', '8', '9'])
  const other = await walrus.subscribe(topic.name, ref, { group: 'h', method: 'none' as never })
  expect(await other.ended).toMatchObject({ reason: 'failed', error: { code: 'UNKNOWN_MESSAGE' } })
})

test('subscribe() immediately rejects an unknown topic, an invalid ref and invalid options', async () => {
  const walrus = shared()
  const ref = await spawn(walrus)
  await expectRefusal(walrus.subscribe('none', ref, { group: 'g' }), 'UNKNOWN_TOPIC')
  const { name } = await walrus.topic(newName())
  await expectRefusal(walrus.subscribe(name, {} as never, { group: 'g' }), 'INVALID_ARGUMENT', { field: 'ref' })
  for (const [field, bad] of Object.entries({
    recordsMax: 0,
    inFlightMax: 1.5,
    checkpoint: 0,
    from: 'middle',
    group: 5,
  })) {
    const options = { group: 'g', [field]: bad } as { group: string }
    await expectRefusal(walrus.subscribe(name, ref, options), 'INVALID_ARGUMENT', { field })
  }
})

test('inspect() lists the subscriptions of every thread until they end', async () => {
  const walrus = await openLog()
  const options = { records: 100, args: { isHeld: true }, recordsMax: 10, inFlightMax: 2 }
  const { topic, ref, subscription } = await open({ ...options, walrus })
  while (subscription.stats().inFlight < 2) await new Promise((resolve) => setTimeout(resolve, 5))
  const actor = (await walrus.inspect()).actors[0].path
  const seen = await walrus.inspect()
  expect(seen.subscriptions).toEqual([
    {
      topic: topic.name,
      group: 'g',
      thread: 0,
      actor,
      delivered: 20,
      handled: 0,
      redelivered: 0,
      inFlight: 2,
      inHand: expect.any(Number),
      lag: 100,
    },
  ])
  expect(seen.subscriptions[0].inHand).toBeGreaterThanOrEqual(20)
  const measured = measurementsOf(seen)
  expect(measured.get('walrus_subscription_lag_records')).toEqual([
    { value: 100, labels: { topic: topic.name, group: 'g' } },
  ])
  const remote = await walrus.spawn(url, { args: { isHeld: true } } as never)
  await (remote as unknown as ActorRef<{ follow(topic: string, group: string): void }>).ask.follow(topic.name, 'far')
  const { subscriptions } = await walrus.inspect()
  expect(subscriptions.map(({ group, thread }) => [group, thread])).toEqual([
    ['g', 0],
    ['far', remote.address.thread],
  ])
  await walrus.kill(ref)
  await walrus.kill(remote)
  await subscription.ended
  // The other subscription's thread closes it before exiting.
  while ((await walrus.inspect()).subscriptions.some(({ thread }) => thread !== 0));
  expect((await walrus.inspect()).subscriptions).toEqual([])
})
