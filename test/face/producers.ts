import { expect, test } from 'vitest'
import {
  defineJournaledActor,
  type JournaledOptions,
  type Topic,
  type TopicOptions,
  type Walrus,
  withTestKit,
} from 'walrus-log'
import { numbers, sorted, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import type { Host } from './hosts.js'

const invalid = (field: string) => ({ code: 'INVALID_ARGUMENT', field })
const WEEK = Temporal.Duration.from({ hours: 168 })

type Account = { deposit(cents: number): number }
const JOURNALED: JournaledOptions<Account, number, number, undefined> = {
  initial: 0,
  apply: (cents: number, added: number) => cents + added,
  commands: (_context, { persist }) => ({ deposit: (cents: number) => persist(cents, (after) => after) }),
}
const account = defineJournaledActor(JOURNALED)

/** Errors that a call throws, and those with which it rejects. */
const attempt = async (call: () => unknown): Promise<unknown> => await call()

export function producerTests(host: Host | 'test kit'): void {
  let tests = 0
  type Open = (options?: TopicOptions) => Promise<Topic<number>>
  function check(title: string, run: (open: Open, walrus: Walrus, name: string) => Promise<void>): void {
    const name = `sending-${++tests}`
    const start = (walrus: Walrus) => run((options) => walrus.topic(name, { codec: 'json', ...options }), walrus, name)
    test(title, async () => {
      if (host === 'test kit') return withTestKit((kit) => kit.until(start(kit.walrus)))
      const own = [`${name}*`]
      await start(await host.walrus({ admin: own, produce: own, consume: own, group: ['*'] }))
    })
  }

  // A producer refuses all records until its `producerId` has opened.
  const opening = (topic: Topic<number>, options = {}) => topic.producer({ producerId: 'p', ...options })

  check('flush and close report the records that send refused, and did not get again', async (open) => {
    const topic = await open()
    for (const end of ['flush', 'close'] as const) {
      const producer = opening(topic)
      expect([producer.send(1), producer.send(2), producer.send(2, { key: 'a' })]).toEqual([false, false, false])
      await producer.ready()
      while (!producer.send(2)) await producer.ready()
      await expect(producer[end]()).rejects.toMatchObject({ ...invalid('onFull'), unacknowledged: 2 })
      await producer.close()
    }
    expect(await valuesOf(topic)).toEqual([2, 2])
  })

  check("a producer with onFull: 'drop' lets its caller give records up", async (open) => {
    const producer = opening(await open(), { onFull: 'drop' })
    expect(producer.send(1)).toBe(false)
    await producer.close()
  })

  check('several callers retry on one producer, while others flush it', async (open) => {
    const topic = await open()
    const producer = opening(topic)
    const calls = numbers(0, 8).map(async (caller) => {
      for (const number of numbers(caller * 100, caller * 100 + 100))
        while (!producer.send(number, { headers: { try: Math.random() } })) await producer.ready()
      await producer.flush()
    })
    await Promise.all([producer.flush(), ...calls])
    await producer.close()
    expect(sorted(await valuesOf(topic))).toEqual(numbers(0, 800))
  })

  check('a refused record may be appended instead, or be given up because ready has rejected', async (open) => {
    const topic = await open()
    const producer = opening(topic)
    expect([1, 2, 3, 4].map((number) => producer.send(number))).not.toContain(true)
    await expect(producer.ready({ signal: AbortSignal.abort('enough') })).rejects.toBe('enough')
    await producer.append(1)
    await producer.appendBatch([2, 3])
    await producer.close()
    expect(await valuesOf(topic)).toEqual([1, 2, 3])
  })

  check("a caller may wait with flush, or fall back on the topic's append", async (open) => {
    const topic = await open()
    const producer = opening(topic)
    const calls = [1, 2].map(async (number) => {
      while (!producer.send(number)) await producer.flush().then(() => producer.ready())
    })
    expect(producer.send(3)).toBe(false)
    await Promise.all([topic.append(3), ...calls])
    await producer.close()
    expect(sorted(await valuesOf(topic))).toEqual([1, 2, 3])
  })

  check('the next flush or close reports a record that was refused right before a flush', async (open) => {
    const topic = await open()
    for (const end of ['flush', 'close'] as const) {
      const producer = opening(topic)
      expect(producer.send(1)).toBe(false)
      await producer.flush()
      await expect(producer[end]()).rejects.toMatchObject({ ...invalid('onFull'), unacknowledged: 1 })
      await producer.close()
    }
  })

  check('each refusal of equal records is reported, but one record may be refused many times', async (open) => {
    const topic = await open()
    const producer = opening(topic)
    expect([1, 1, 1, 2, 2].map((number) => producer.send(number))).not.toContain(true)
    while (!producer.send(2)) await producer.ready()
    const message = expect.stringMatching(/false 3 times .* unless it was sent in another form/)
    await expect(producer.close()).rejects.toMatchObject({ ...invalid('onFull'), unacknowledged: 3, message })
  })

  check('every call refuses an unknown option, and options that are no plain object', async (open, walrus, name) => {
    const topic = await open()
    const queue = await walrus.queue(`${name}-jobs`)
    await using producer = topic.producer()
    await using consumer = topic.consumer('g')
    const calls: ((options: never) => unknown)[] = [
      (options) => topic.append(1, options),
      (options) => topic.appendBatch([1], options),
      (options) => topic.producer(options),
      (options) => topic.read(options),
      (options) => topic.consumer('g', options),
      (options) => topic.alter(options),
      (options) => topic.stats(options),
      (options) => topic.groups(options),
      (options) => topic.createGroup('g', options),
      (options) => topic.scheduled(options),
      (options) => topic.cancelScheduled('id', options),
      (options) => producer.send(1, options),
      (options) => producer.ready(options),
      (options) => producer.flush(options),
      (options) => producer.close(options),
      (options) => consumer.commit(options),
      (options) => consumer.lag(options),
      (options) => consumer.seek(0, options),
      (options) => consumer.peek(options),
      (options) => consumer.each(() => {}, options),
      (options) => topic.consumer('g').each(new URL(import.meta.url), options),
      (options) => consumer.close(options),
      (options) => queue.add(1, options),
      (options) => queue.get('id', options),
      (options) => queue.retry('id', options),
      (options) => queue.resume(options),
      (options) => walrus.topic(name, options),
      (options) => walrus.topics(options),
      (options) => walrus.deleteTopic(name, options),
      (options) => walrus.transaction(() => {}, options),
      (options) => walrus.transaction((tx) => tx.append(topic, 1, options)),
      (options) => walrus.spawn(account, options),
    ]
    for (const call of calls) {
      for (const [options, field] of [[{ nope: 1 }, 'nope'] as const, [WEEK, 'options'] as const]) {
        const refused = attempt(() => call(options as never))
        await expect(refused, String(call)).rejects.toMatchObject(invalid(field))
      }
    }
    await expect(topic.alter({ retention: WEEK as never })).rejects.toThrow(
      'retention must be a plain object, such as a literal; got an instance of Temporal.Duration',
    )
    await expect(topic.append(1, { key: 'a', partition: 0 } as never)).rejects.toMatchObject(invalid('partition'))
    const sequenced = walrus.transaction((tx) => tx.append(topic, 1, { sequence: 0 } as never))
    await expect(sequenced).rejects.toMatchObject(invalid('sequence'))
    expect(await valuesOf(topic)).toEqual([])
  })

  check('a time may be an Instant or a ZonedDateTime', async (open, walrus, name) => {
    const topic = await open()
    const instant = Temporal.Instant.fromEpochMilliseconds(2000)
    const zoned = instant.add({ seconds: 1 }).toZonedDateTimeISO('Europe/Berlin')
    for (const [number, timestamp] of [1000, instant, zoned].entries()) await topic.append(number, { timestamp })
    const batches = await Array.fromAsync(topic.read({ from: instant, to: zoned }), (batch) => [...batch][0].timestamp)
    expect(batches).toEqual([2000])
    expect(await topic.trim({ before: zoned })).toMatchObject([{ first: 2 }])
    const at = Temporal.Instant.from('2099-01-01T00:00Z')
    expect(await topic.schedule(1, { at })).toMatchObject({ dueAt: at.epochMilliseconds })
    const queue = await walrus.queue(`${name}-jobs`)
    expect(await queue.get((await queue.add(1, { at })).id)).toMatchObject({ dueAt: at.epochMilliseconds })
    await expect(topic.append(1, { timestamp: WEEK as never })).rejects.toMatchObject(invalid('timestamp'))
  })

  check("only the actors append to a journal's or an entity's topic", async (_open, walrus, name) => {
    const journal = await walrus.spawn(defineJournaledActor({ ...JOURNALED, journal: () => ({ topic: name }) }))
    await using accounts = await walrus.entities(account, { topic: `${name}-accounts`, partitions: 1 })
    for (const suffix of ['', '-accounts', '-accounts.states', '-accounts.answers', '-accounts.inbox']) {
      const topic = await walrus.topic<number>(name + suffix)
      for (const call of [() => topic.append(1), () => topic.appendBatch([1]), () => topic.producer()])
        await expect(attempt(call)).rejects.toMatchObject(invalid('topic'))
    }
    expect([await journal.ask.deposit(5), await accounts.get('ada').ask.deposit(7)]).toEqual([5, 7])
    await walrus.stop(journal)
  })

  check('a handle or a producer from before the actors took the topic is refused too', async (_open, walrus, name) => {
    const names = [name, `${name}-accounts`]
    const earlier = await Promise.all(
      names.map(async (each) => {
        const topic = await walrus.topic<number>(each, { codec: 'msgpack' })
        const [used, unused] = [topic.producer({ onFull: 'drop' }), topic.producer({ onFull: 'drop' })]
        await Promise.all([used.append(1), topic.append(1)])
        return { topic, used, unused }
      }),
    )
    await walrus.topic(names[0], { owner: 'journal' })
    await walrus.topic(names[1], { owner: 'events' })
    for (const { topic, used, unused } of earlier) {
      const calls = [topic, used, unused].flatMap((to) => [() => to.append(1), () => to.appendBatch([1])])
      for (const call of [...calls, () => used.send(1), () => unused.send(1), () => topic.producer()])
        await expect(attempt(call)).rejects.toMatchObject(invalid('topic'))
      await walrus.topic(topic.name, { owner: null })
      expect(await used.append(2)).toMatchObject({ offset: 2 })
      await Promise.all([used.close(), unused.close()])
    }
  })
}
