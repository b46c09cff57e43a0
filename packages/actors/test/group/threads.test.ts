import { describe, expect, test } from 'vitest'
import { type ConsumerOptions, type Topic, type TopicOptions, Walrus } from '#actors/index.js'
import { GroupLinks } from '#actors/log/groups/coordinator/group-links.js'
import type { GroupService } from '#actors/log/groups/coordinator/group-service.js'
import { Walrus as OwnModules } from '#actors/walrus/walrus.js'
import { errorOf, expectRefusal, openLog, randomOf, TestThread } from '../log/fixture.js'
import { newName, suiteLog } from '../suite-log.js'

const PARTITIONS = 4
const shared = suiteLog()

const newTopic = (options: TopicOptions = {}): Promise<Topic<string>> =>
  shared().topic<string>(newName(), { codec: 'utf8', partitions: PARTITIONS, ...options })

class ConsumerThread {
  readonly words: Int32Array
  readonly thread: TestThread
  /** Whether the thread was terminated abruptly. */
  wasKilled = false

  constructor(
    { name }: Topic<string>,
    checkpoint: ConsumerOptions['checkpoint'],
    { walrus = shared(), end }: { walrus?: Walrus; end?: 'forget' | 'throw' | 'exit' } = {},
  ) {
    const log = new SharedArrayBuffer(4 * 20_000)
    this.words = new Int32Array(log)
    this.thread = new TestThread('consumer', { handle: walrus.handle(), topic: name, group: 'g', checkpoint, log, end })
  }

  /** The numbers delivered to this consumer, in order. */
  get handed(): number[] {
    return [...this.words.subarray(1, 1 + Atomics.load(this.words, 0))]
  }

  joined(): Promise<unknown> {
    return this.thread.next()
  }

  async kill(): Promise<void> {
    this.wasKilled = true
    await this.thread.worker.terminate()
  }

  async close(): Promise<void> {
    this.thread.post('close')
    await this.thread.ended
  }
}

/** Appends `count` numbers starting at `from`, round-robin across the partitions. */
async function append(topic: Topic<string>, from: number, count: number): Promise<void> {
  const producers = Array.from({ length: PARTITIONS }, (_none, partition) => topic.producer({ partition }))
  for (let value = from; value < from + count; value++) {
    while (!producers[value % PARTITIONS].send(String(value))) await producers[value % PARTITIONS].ready()
    if (value % 100 === 0) await new Promise((resolve) => setImmediate(resolve))
  }
  for (const producer of producers) await producer.close()
}

/** Resolves once every number below `count` has been delivered to some consumer. */
async function allDelivered(consumers: readonly ConsumerThread[], count: number): Promise<void> {
  for (;;) {
    const seen = new Set(consumers.flatMap(({ handed }) => handed))
    if (seen.size === count) return
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
}

describe('consumers of one group in several threads', () => {
  const cases = [
    ['each', 1],
    [{ every: 20 }, 20],
  ] as const

  test.each(cases)(
    'share the partitions while consumers join, leave and are killed under load, with checkpoint %j',
    async (checkpoint, repeatsMax) => {
      const random = randomOf(`consumers ${JSON.stringify(checkpoint)}`)
      const topic = await newTopic({ segmentBytes: 64 << 10 })
      const count = 1200
      const appending = append(topic, 0, count)
      const all: ConsumerThread[] = []
      let alive: ConsumerThread[] = []
      const start = async (): Promise<void> => {
        const consumer = new ConsumerThread(topic, checkpoint)
        all.push(consumer)
        alive.push(consumer)
        await consumer.joined()
      }
      await start()
      for (let change = 0; change < 10; change++) {
        const kind = random()
        if (alive.length < 2 || (kind < 0.4 && alive.length < 4)) {
          await start()
          continue
        }
        const [leaver] = alive.splice(Math.floor(random() * alive.length), 1)
        if (kind < 0.75) await leaver.kill()
        else await leaver.close()
      }
      await appending
      if (alive.length === 0) await start()
      await allDelivered(all, count)
      await Promise.all(alive.map((consumer) => consumer.close()))
      alive = []
      expectGuarantees(all, repeatsMax)
      const { groups } = await topic.stats()
      expect(groups).toMatchObject([{ group: 'g', members: 0, lag: 0 }])
    },
  )

  test.each(['throw', 'exit'] as const)('lose no records if a thread ends abruptly (%s)', async (end) => {
    const topic = await newTopic()
    await append(topic, 0, 200)
    const doomed = new ConsumerThread(topic, 'each', { end })
    await doomed.joined()
    await doomed.thread.ended
    doomed.wasKilled = true
    const successor = new ConsumerThread(topic, 'each')
    await allDelivered([doomed, successor], 200)
    await successor.close()
    expectGuarantees([doomed, successor], 1)
  })

  test('let an idle thread exit, and take over its partitions', async () => {
    const topic = await newTopic()
    await append(topic, 0, 40)
    const idle = new ConsumerThread(topic, 'each', { end: 'forget' })
    const consumer = topic.consumer('g', { follow: true })
    await idle.joined()
    expect(await idle.thread.ended).toBe(0)
    const seen: number[] = []
    for await (const { value } of consumer) if (seen.push(Number(value)) === 40) break
    expect(seen.sort((left, right) => left - right)).toEqual(Array.from({ length: 40 }, (_none, index) => index))
  })

  test('share partitions with consumers on the host thread, and take over released partitions', async () => {
    const topic = await newTopic()
    await append(topic, 0, 80)
    const [first, second] = [topic.consumer('g'), topic.consumer('g')]
    expect(await first.lag()).toBe(80)
    // The first consumer has nothing in flight, so it hands partitions over to the second without waiting for its own next read.
    while ((await second.lag()) < 40) await new Promise((resolve) => setImmediate(resolve))
    expect(await first.lag()).toBe(40)
    const mine = await first.read()
    const third = new ConsumerThread(topic, 'each')
    await third.joined()
    // Partitions with records in flight stay with their consumer until its next read.
    expect(mine).toHaveLength(40)
    expect(await first.read()).toEqual([])
    await second.close()
    await allDelivered([third], 40)
    await first.close()
    await third.close()
    expect([...mine.map(({ value }) => Number(value)), ...third.handed].sort((left, right) => left - right)).toEqual(
      Array.from({ length: 80 }, (_none, index) => index),
    )
  })

  test('can join and leave concurrently, and every partition ends up assigned', async () => {
    const topic = await newTopic()
    const threads = Array.from({ length: 3 }, () => new ConsumerThread(topic, 'each'))
    for (let round = 0; round < 20; round++) {
      const consumers = Array.from({ length: 5 }, () => topic.consumer('g', { checkpoint: { every: 2 } }))
      await append(topic, round * 8, 8)
      await Promise.all(consumers.map((consumer, index) => (index % 2 === 0 ? consumer.close() : consumer.lag())))
      await Promise.all(consumers.map((consumer) => consumer.close()))
    }
    await allDelivered(threads, 160)
    await Promise.all(threads.map((consumer) => consumer.close()))
    expectGuarantees(threads, 0)
    expect((await topic.stats()).groups).toMatchObject([{ members: 0, lag: 0 }])
  })

  test('share partitions with consumers of a log attached on the same thread', async () => {
    const topic = await newTopic()
    await append(topic, 0, 80)
    const first = topic.consumer('g')
    expect(await first.lag()).toBe(80)
    const attached = await Walrus.attach(shared().handle())
    const second = (await attached.topic<string>(topic.name)).consumer('g')
    while ((await second.lag()) < 40) await new Promise((resolve) => setImmediate(resolve))
    expect(await second.read()).toHaveLength(40)
    await second.commit()
    await attached.close()
    expect(await errorOf(second.read())).toMatchObject({ code: 'CLOSED' })
    const rest: unknown[] = []
    for await (const { value } of first) if (rest.push(value) === 40) break
    await first.commit()
    await first.close()
    expect((await topic.stats()).groups).toMatchObject([{ lag: 0 }])
  })

  test("free their group's memory when they leave, and later resume from its cursors", async () => {
    const walrus = await openLog(undefined, {}, OwnModules)
    const topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: PARTITIONS })
    const service = GroupLinks.local(walrus.handle().host)!.service as GroupService
    await append(topic, 0, 40)
    const killed = new ConsumerThread(topic, 'each', { walrus })
    await killed.joined()
    for (let round = 0; round < 10; round++) {
      const consumers = ['g', `g${round}`].map((group) => topic.consumer(group, { checkpoint: { every: 5 } }))
      await Promise.all(consumers.map((consumer) => consumer.read(3)))
      expect(service.groups.sort()).toEqual(['t/g', `t/g${round}`].sort())
      await Promise.all(consumers.map((consumer) => consumer.commit()))
      await Promise.all(consumers.map((consumer) => consumer.close()))
    }
    await killed.kill()
    while (service.groups.length > 0) await new Promise((resolve) => setImmediate(resolve))
    expect((await topic.stats()).groups).toHaveLength(11)
    const again = topic.consumer('g0')
    expect(await again.lag()).toBe(37)
    await again.close()
    await expectRefusal(
      topic
        .consumer('g', { from: 41 })
        .read()
        .then(() => topic.consumer('new', { from: 41 }).read()),
      'OFFSET_OUT_OF_RANGE',
    )
  })

  test("store their group's start position even if they die while joining", async () => {
    const walrus = await openLog(undefined, {}, OwnModules)
    const topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: PARTITIONS })
    await append(topic, 0, 8)
    const links = GroupLinks.local(walrus.handle().host)!
    const service = links.service as GroupService
    const { createdAt: createdMs } = topic.config
    const from = new Date(Date.now() + 60_000)
    links.add({ client: 200, life: 1 }, () => {})
    let hasJoined = false
    const joining = service
      .joinGroup({ client: 200, life: 1, group: 'g', topic: 't', createdMs, from, ends: undefined })
      .finally(() => {
        hasJoined = true
      })
    while (!hasJoined) {
      await links.remove({ client: 200, life: 1 })
      await new Promise((resolve) => setImmediate(resolve))
    }
    await joining
    expect((await topic.stats()).groups).toMatchObject([{ group: 'g', members: 0, lag: 0 }])
  })

  test('ignore unrelated messages between threads', () => {
    expect(() => process.emit('workerMessage', null, 1)).not.toThrow()
  })

  test('get CONSUMER_FENCED when they commit a partition that has been reassigned', async () => {
    const topic = await newTopic()
    await append(topic, 0, 8)
    const first = topic.consumer('g', { checkpoint: 'manual' })
    expect(await first.read()).toHaveLength(8)
    const second = topic.consumer('g', { checkpoint: 'manual' })
    await second.lag()
    // The next read releases half of the partitions before their records are committed.
    expect(await first.read()).toEqual([])
    await expect(first.commit()).rejects.toMatchObject({ code: 'CONSUMER_FENCED' })
    await first.commit()
    const again: unknown[] = []
    for await (const { value } of second) if (again.push(value) === 4) break
    await second.commit()
    expect((await topic.stats()).groups).toMatchObject([{ members: 2, lag: 0 }])
  })
})

/** Checks that delivery was in order, and that only records in flight or uncommitted in a killed thread were redelivered. */
function expectGuarantees(consumers: readonly ConsumerThread[], repeatsMax: number): void {
  const counts = new Map<number, number>()
  for (const { handed } of consumers) for (const value of handed) counts.set(value, (counts.get(value) ?? 0) + 1)
  const repeats = new Map([...counts].map(([value, count]) => [value, count - 1]))
  for (const { handed, wasKilled } of consumers) {
    for (const partition of Array.from({ length: PARTITIONS }, (_none, index) => index)) {
      const own = handed.filter((value) => value % PARTITIONS === partition)
      expect(own).toEqual([...new Set(own)].sort((left, right) => left - right))
    }
    if (!wasKilled) continue
    for (const value of handed.slice(-repeatsMax)) {
      const count = repeats.get(value) ?? 0
      if (count > 0) repeats.set(value, count - 1)
    }
  }
  expect([...repeats].filter(([, count]) => count > 0)).toEqual([])
}
