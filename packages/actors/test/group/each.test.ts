import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, test, vi } from 'vitest'
import {
  type DeadLetter,
  type Deliver,
  type DeliveryContext,
  type LogRecord,
  type Topic,
  Walrus,
} from '#actors/index.js'
import { errorOf, expectRefusal, openLog, readAll, sendAll, temporaryDirectory, untilPasses } from '../log/fixture.js'
import { newName, suiteLog } from '../suite-log.js'

const shared = suiteLog()

/** A record's key is the first character of its value. */
async function topicOf(
  values: string[],
  partitions = 1,
  walrus: Walrus = shared(),
  name = newName(),
): Promise<Topic<string>> {
  const topic = await walrus.topic<string>(name, { codec: 'utf8', partitions })
  await append(topic, values)
  return topic
}

async function append(topic: Topic<string>, values: string[]): Promise<void> {
  await using producer = topic.producer()
  await Promise.all(values.map((value) => producer.append(value, { key: value[0] })))
}

/** A handler for `each`. The test decides when each call finishes. */
class Calls {
  readonly begun: string[] = []
  readonly signals: AbortSignal[] = []
  readonly #running = new Map<string, { resolve: () => void; reject: (error: Error) => void }>()

  readonly deliver = ({ value }: LogRecord<string>, { signal }: { signal: AbortSignal }): Promise<void> => {
    this.begun.push(value)
    this.signals.push(signal)
    return new Promise((resolve, reject) => this.#running.set(value, { resolve, reject }))
  }

  /** Resolves once exactly these values are in flight. */
  are(...values: string[]): Promise<void> {
    return untilPasses(() => expect([...this.#running.keys()].sort()).toEqual(values))
  }

  end(value: string, error?: Error): void {
    const { resolve, reject } = this.#running.get(value)!
    this.#running.delete(value)
    if (error === undefined) resolve()
    else reject(error)
  }
}

const groupOf = async (topic: Topic<string>) => (await topic.stats()).groups[0]
const HOUR_MS = 3_600_000

/** Returns all values that a new consumer of the group receives. Retries are marked as 'value#attempt'. */
async function rest(topic: Topic<string>, group = 'g'): Promise<string[]> {
  const delivered: string[] = []
  await topic.consumer(group, { follow: false }).each(({ value }, { attempt }) => {
    delivered.push(attempt === 1 ? value : `${value}#${attempt}`)
  })
  return delivered
}

describe('consumer.each()', () => {
  test('delivers all records in order and, with follow: false, ends and closes its consumer', async () => {
    const topic = await topicOf(['a1', 'a2', 'b1', 'a3', 'c1'])
    expect(await rest(topic)).toEqual(['a1', 'a2', 'b1', 'a3', 'c1'])
    expect(await groupOf(topic)).toEqual({
      group: 'g',
      members: 0,
      lag: 0,
      partitions: [{ partition: 0, cursor: 5, lag: 0 }],
    })
    expect(await rest(topic)).toEqual([])
  })

  test.each([
    ['key', ['a1', 'b1', 'c1'], ['a1', 'b2', 'c1']],
    ['none', ['a1', 'a2', 'b1'], ['a1', 'a2', 'b2']],
  ] as const)(
    'with order %s, lets a slow record block only the records that must follow it',
    async (order, first, then) => {
      const topic = await topicOf(['a1', 'a2', 'b1', 'b2', 'c1', 'd1'])
      const calls = new Calls()
      const consumer = topic.consumer('g')
      const running = consumer.each(calls.deliver, { parallel: 3, order })
      await calls.are(...first)
      calls.end('b1')
      await calls.are(...then)
      expect(consumer.stats()).toMatchObject({ running: 3, waiting: 2, handled: 1, lag: 5 })
      await consumer.close()
      await running
      expect(calls.begun.filter((_value, call) => !calls.signals[call].aborted)).toEqual(['b1'])
      expect(await groupOf(topic)).toMatchObject({ lag: 5, deliveries: { waiting: 2, retrying: 0 } })
      expect(await rest(topic)).toEqual(['a1', 'a2', 'b2', 'c1', 'd1'])
    },
  )

  test('with order partition, runs one record per partition at a time and follows new records', async () => {
    const topic = await topicOf([], 2)
    const calls = new Calls()
    const consumer = topic.consumer('g')
    const running = consumer.each(calls.deliver, { parallel: 8, order: 'partition' })
    for (const [value, partition] of [
      ['a', 0],
      ['b', 0],
      ['c', 1],
      ['d', 1],
    ] as const) {
      await topic.producer({ partition }).append(value)
    }
    await calls.are('a', 'c')
    calls.end('c')
    await calls.are('a', 'd')
    await consumer.close()
    await running
  })

  test('retries a record, dead-letters it with its origin and error, and then continues with the next record of the same key', async () => {
    const topic = await topicOf(['b1'])
    await topic.producer().append('a1', { key: 'a', headers: { trace: 7 }, timestamp: 1234 })
    await append(topic, ['a2'])
    const delivered: string[] = []
    const deadLetters = `${topic.name}.dead`
    const consumer = topic.consumer('g', { follow: false })
    await consumer.each(
      async ({ value }, { attempt }) => {
        delivered.push(`${value}#${attempt}`)
        if (value === 'a1') throw new TypeError('fetch failed', { cause: new Error('refused') })
      },
      { retryMs: [1, 0], deadLetters },
    )
    expect(delivered).toEqual(['b1#1', 'a1#1', 'a1#2', 'a1#3', 'a2#1'])
    const error = 'TypeError: fetch failed (Error: refused)'
    const letter: DeadLetter = {
      topic: topic.name,
      partition: 0,
      offset: 1,
      timestamp: 1234,
      group: 'g',
      attempts: 3,
      error,
    }
    expect(await readAll(await shared().topic(deadLetters))).toMatchObject([
      { value: 'a1', key: 'a', headers: { trace: 7, 'walrus-dead-letter': letter } },
    ])
    expect(consumer.stats()).toMatchObject({ handled: 2, failed: 3, deadLetters: 1 })
    const deliveries = { waiting: 0, retrying: 0, failed: 3, deadLetters: 1 }
    expect(await groupOf(topic)).toMatchObject({ lag: 0, deliveries })
    expect((await shared().inspect()).log?.groups).toContainEqual({ topic: topic.name, group: 'g', lag: 0, deliveries })
  })

  test('recreates the dead-letter topic whenever it is deleted', async () => {
    const topic = await topicOf(['a1'])
    const deadLetters = `${topic.name}.dead`
    const consumer = topic.consumer('g')
    const running = consumer.each(() => Promise.reject('no'), { parallel: 3, deadLetters })
    const untilDeadLetters = (count: number) =>
      Promise.race([running, untilPasses(() => expect(consumer.stats().deadLetters).toBe(count))])
    await untilDeadLetters(1)
    for (const count of [4, 7]) {
      await shared().deleteTopic(deadLetters)
      await append(topic, ['b', 'c', 'd'])
      await untilDeadLetters(count)
      expect((await readAll(await shared().topic(deadLetters))).map(({ value }) => value).sort()).toEqual([
        'b',
        'c',
        'd',
      ])
    }
    await Promise.all([consumer.close(), running])
  })

  test('gives every call its own signal, which is aborted only if the call is still running, no matter when the signal is first accessed', async () => {
    const topic = await topicOf(['a', 'b', 'c', 'd'])
    const contexts: DeliveryContext[] = []
    const consumer = topic.consumer('g')
    const running = consumer.each(
      ({ value }, context) => {
        contexts.push(value === 'a' || value === 'c' ? { ...context } : context)
        return value < 'c' || new Promise(() => {})
      },
      { parallel: 2 },
    )
    await untilPasses(() => expect(contexts).toHaveLength(4))
    await Promise.all([consumer.close(), running])
    expect(contexts.map(({ signal }) => signal.aborted)).toEqual([false, false, true, true])
    expect(new Set([...contexts, ...contexts].map(({ signal }) => signal)).size).toBe(4)
  })

  test('works on a consumer that was assigned its partitions before the dead-letter topic opened', async () => {
    const topic = await topicOf(['a1', 'a2'])
    const consumer = topic.consumer('g', { follow: false })
    expect(await consumer.lag()).toBe(2)
    const delivered: string[] = []
    await consumer.each(({ value }) => void delivered.push(value), { deadLetters: `${topic.name}.dead` })
    expect(delivered).toEqual(['a1', 'a2'])
  })

  test('without a dead-letter topic, rejects with the last error once the other calls have ended, and loses nothing', async () => {
    const topic = await topicOf(['a1', 'b1', 'c1'])
    const calls = new Calls()
    const consumer = topic.consumer('g')
    const ended = errorOf(consumer.each(calls.deliver, { parallel: 2 }))
    await calls.are('a1', 'b1')
    const error = new Error('no')
    calls.end('a1', error)
    await untilPasses(() => expect(consumer.stats().failed).toBe(1))
    calls.end('b1')
    expect(await ended).toBe(error)
    expect((await rest(topic)).sort()).toEqual(['a1#2', 'c1'])
  })

  test('keeps the attempt count and the retry time when the log is reopened', async () => {
    const directory = temporaryDirectory()
    const delivered: string[] = []
    const deliver = ({ value }: LogRecord<string>, { attempt }: { attempt: number }): void => {
      delivered.push(`${value}#${attempt}`)
      if (value === 'a1') throw new Error('no')
    }
    for (const values of [['a1', 'a2', 'b1'], ['c1']]) {
      const walrus = await openLog(directory)
      const topic = await topicOf(values, 1, walrus, 't')
      const ended = errorOf(topic.consumer('g').each(deliver, { retryMs: (attempt) => (attempt < 2 ? 0 : HOUR_MS) }))
      await untilPasses(async () =>
        expect(await groupOf(topic)).toMatchObject({ lag: 2, deliveries: { retrying: 1, failed: 2 } }),
      )
      await walrus.close()
      expect((await ended).code).toBe('CLOSED')
    }
    expect(delivered.sort()).toEqual(['a1#1', 'a1#2', 'b1#1', 'c1#1'])
    const topic = await (await openLog(directory)).topic<string>('t')
    const later = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 2 * HOUR_MS)
    expect(await rest(topic).finally(() => later.mockRestore())).toEqual(['a1#3', 'a2'])
  })

  test('starts no call while paused', async () => {
    const topic = await topicOf(['a1', 'a2'])
    const calls = new Calls()
    const consumer = topic.consumer('g', { follow: false })
    const running = consumer.each(calls.deliver)
    await calls.are('a1')
    consumer.pause()
    calls.end('a1')
    await untilPasses(async () => expect((await groupOf(topic)).lag).toBe(1))
    expect(consumer.stats()).toMatchObject({ isPaused: true, running: 0, waiting: 1 })
    consumer.resume()
    await calls.are('a2')
    calls.end('a2')
    await running
  })

  test('lets running calls finish when its signal aborts, and commits them', async () => {
    const topic = await topicOf(['a1', 'b1', 'c1'])
    const calls = new Calls()
    const stop = new AbortController()
    const ended = errorOf(topic.consumer('g', { signal: stop.signal }).each(calls.deliver, { parallel: 2 }))
    await calls.are('a1', 'b1')
    stop.abort(new Error('stop'))
    calls.end('b1')
    await untilPasses(async () => expect((await groupOf(topic)).lag).toBe(2))
    expect(calls.signals[0].aborted).toBe(false)
    calls.end('a1')
    expect(await ended).toBe(stop.signal.reason)
    expect(await rest(topic)).toEqual(['c1'])
  })

  test('hands a partition and its pending retries to a new member once the running calls have finished', async () => {
    const topic = await topicOf([], 2)
    for (const partition of [0, 1])
      await topic.producer({ partition }).appendBatch(['x', 'y', 'z'].map((name) => name + partition))
    const [one, two] = [new Calls(), new Calls()]
    const options = { parallel: 6, retryMs: [HOUR_MS] }
    const first = topic.consumer('g')
    const running = [first.each(one.deliver, options)]
    await one.are('x0', 'x1', 'y0', 'y1', 'z0', 'z1')
    for (const value of ['x0', 'x1']) one.end(value, new Error('no'))
    for (const value of ['z0', 'z1']) one.end(value)
    const second = topic.consumer('g')
    running.push(second.each(two.deliver, options))
    await untilPasses(async () => expect(await groupOf(topic)).toMatchObject({ members: 2, lag: 4 }))
    expect(second.stats().lag).toBe(0)
    for (const value of ['y0', 'y1']) one.end(value)
    await untilPasses(() => expect(second.stats()).toMatchObject({ lag: 1, retrying: 1 }))
    expect(first.stats()).toMatchObject({ lag: 1, retrying: 1 })
    expect(two.begun).toEqual([])
    await Promise.all([first.close(), second.close(), ...running])
  })

  test('stops reading a partition once 10,000 records are waiting, but continues with the other partitions and keeps all retries', async () => {
    const topic = await topicOf([], 2)
    await sendAll(topic.producer({ partition: 0 }), Array(10_050).fill('bad'))
    const deliver = ({ value }: LogRecord<string>): void => {
      if (value === 'bad') throw value
    }
    for (const handled of [1, 1]) {
      const consumer = topic.consumer('g', { checkpoint: { every: 5000 } })
      const running = consumer.each(deliver, { parallel: 100, retryMs: [HOUR_MS] })
      await untilPasses(() => expect(consumer.stats()).toMatchObject({ retrying: 10_000, fullPartitions: [0] }))
      await topic.producer({ partition: 1 }).append('good')
      await untilPasses(() => expect(consumer.stats()).toMatchObject({ handled, lag: 10_050 }))
      await consumer.close()
      await running
      expect((await groupOf(topic)).deliveries).toEqual({
        waiting: 10_000,
        retrying: 10_000,
        failed: 10_000,
        deadLetters: 0,
      })
    }
  })

  test('triggers cursor log compaction after a few commits of large cursors, even from an attached thread', async () => {
    const topic = await topicOf(['again'])
    await sendAll(topic.producer(), Array(9000).fill('later'))
    const deliver = ({ value }: LogRecord<string>): Promise<never> => Promise.reject(value)
    const first = topic.consumer('g', { checkpoint: { every: 5000 } })
    const failing = first.each(deliver, { retryMs: (_attempt, value) => (value === 'later' ? HOUR_MS : 1) })
    await untilPasses(() => expect(first.stats().retrying).toBe(9001))
    await Promise.all([first.close(), failing])

    // Each of these attempts commits 70 KB.
    await using attached = await Walrus.attach(shared().handle())
    let tries = 0
    const retryMs = (): number | undefined => (++tries < 250 ? 0 : undefined)
    const consumer = (await attached.topic<string>(topic.name)).consumer('g')
    expect(await errorOf(consumer.each(deliver, { retryMs }))).toBe('again')
    const cursors = path.join(shared().directory, '__cursors', '0')
    await untilPasses(() =>
      expect(fs.readdirSync(cursors).filter((name) => name.endsWith('.log')).length).toBeLessThan(12),
    )
    expect((await groupOf(topic)).deliveries).toMatchObject({ retrying: 9001 })
  })

  test('redelivers a few waiting records intact, even if they are separated by 16 MiB of handled records', async () => {
    const topic = await topicOf(['a1'])
    await sendAll(topic.producer(), Array(9000).fill('x'.repeat(2000)))
    await topic.producer().flush()
    await untilPasses(() => expect(topic.offsets()[0].next).toBe(9001))
    await append(topic, ['a2', 'b1'])
    const calls = new Calls()
    const consumer = topic.consumer('g', { checkpoint: { every: 1000 } })
    const deliver: Deliver<string> = (record, context) => record.key === null || calls.deliver(record, context)
    const running = consumer.each(deliver, { parallel: 4 })
    await calls.are('a1', 'b1')
    await consumer.commit()
    await consumer.close()
    await running
    expect(await rest(topic)).toEqual(['a1', 'a2', 'b1'])
  })

  test('forgets waiting records when they are trimmed, and forgets all delivery state on a seek', async () => {
    const topic = await topicOf(['a1', 'b1', 'c1', 'd1', 'e1'])
    const calls = new Calls()
    const consumer = topic.consumer('g')
    const running = consumer.each(calls.deliver, { parallel: 5 })
    await calls.are('a1', 'b1', 'c1', 'd1', 'e1')
    for (const value of ['b1', 'd1']) calls.end(value)
    await untilPasses(async () => expect((await groupOf(topic)).lag).toBe(3))
    await Promise.all([consumer.close(), running])
    await topic.trim({ before: 1 })
    expect(await groupOf(topic)).toMatchObject({ lag: 2, deliveries: { waiting: 1 } })
    const seeking = topic.consumer('g')
    await seeking.seek(2)
    await seeking.close()
    expect(await rest(topic)).toEqual(['c1', 'd1', 'e1'])
  })

  test('ends with UNKNOWN_TOPIC when its topic is deleted', async () => {
    const topic = await topicOf(['a1'])
    const calls = new Calls()
    const ended = errorOf(topic.consumer('g').each(calls.deliver))
    await calls.are('a1')
    await shared().deleteTopic(topic.name)
    expect((await ended).code).toBe('UNKNOWN_TOPIC')
    expect(calls.signals[0].aborted).toBe(true)
  })

  test('rejects an invalid option by name and leaves the group, and while running blocks other calls on its consumer', async () => {
    const topic = await topicOf(['a1'])
    const wrong = { parallel: 0, order: 'time', retryMs: [1, -1], deadLetters: topic.name, retries: 3 }
    for (const [field, value] of Object.entries(wrong)) {
      await expectRefusal(
        topic.consumer('g').each(() => {}, { [field]: value }),
        'INVALID_ARGUMENT',
        { field },
      )
    }
    await expectRefusal(topic.consumer('g').each(undefined as never), 'INVALID_ARGUMENT', { field: 'deliver' })
    const failing = (): Promise<void> => Promise.reject(new Error('no'))
    await expectRefusal(topic.consumer('g').each(failing, { retryMs: () => Number.NaN }), 'INVALID_ARGUMENT', {
      field: 'retryMs',
    })
    const { name } = await shared().topic(newName(), { codec: 'json' })
    await expectRefusal(topic.consumer('g').each(failing, { deadLetters: name }), 'TOPIC_MISMATCH')
    expect((await groupOf(topic)).members).toBe(0)

    const calls = new Calls()
    const consumer = topic.consumer('g')
    const running = consumer.each(calls.deliver)
    await calls.are('a1')
    const others = [consumer.each(() => {}), consumer.read(), consumer.peek(), consumer.seek(0), consumer.putBack()]
    await Promise.all(others.map((call) => expectRefusal(call, 'INVALID_ARGUMENT')))
    await Promise.all([consumer.close(), running])
  })
})

describe('redrive', () => {
  /** Makes group g dead-letter every record of `topic`, and returns the dead-letter topic. */
  async function deadLetterAll<Value>(topic: Topic<Value>): Promise<Topic<Value>> {
    const deadLetters = `${topic.name}.dead`
    await topic.consumer('g', { follow: false }).each(() => Promise.reject('no'), { deadLetters })
    return shared().topic(deadLetters)
  }

  test('appends each dead letter once to its original partition, and only the group that failed to handle it receives it', async () => {
    const topic = await topicOf([], 2)
    await topic.producer({ partition: 1 }).appendBatch(['a1', 'a2', 'a3'], { key: 'a', headers: { trace: 7 } })
    const letters = await deadLetterAll(topic)
    await letters.producer().append('no letter')
    expect(await letters.redrive({ limit: 1 })).toEqual({ redriven: 1, skipped: 0 })
    await topic.producer({ partition: 1 }).append('b1')
    expect(await letters.redrive()).toEqual({ redriven: 2, skipped: 1 })
    expect(await letters.redrive()).toEqual({ redriven: 0, skipped: 0 })
    expect((await readAll(topic, { redriven: true }))[3]).toMatchObject({
      partition: 1,
      key: 'a',
      headers: { trace: 7, 'walrus-redriven': { offset: 0 } },
    })
    expect(await rest(topic)).toEqual(['a1', 'b1', 'a2', 'a3'])

    const once = ['a1', 'a2', 'a3', 'b1']
    expect(await rest(topic, 'each')).toEqual(once)
    const looping = topic.consumer('loop', { follow: false })
    expect((await looping.peek()).map(({ value }) => value)).toEqual(once)
    const looped: string[] = []
    for await (const { value } of looping) looped.push(value)
    expect(looped).toEqual(once)
    expect((await topic.stats()).groups.map(({ lag }) => lag)).toEqual([0, 0, 0])

    const other = await topicOf([])
    await other.producer().append('copied', { headers: (await readAll(topic, { redriven: true }))[3].headers })
    expect(await rest(other, 'each')).toEqual(['copied'])
  })

  test('terminates even if the records immediately fail again', async () => {
    const topic = await topicOf(Array.from({ length: 250 }, (_none, index) => `${index}`))
    const letters = await deadLetterAll(topic)
    const consumer = topic.consumer('g')
    const running = consumer.each(() => Promise.reject('no'), { parallel: 50, deadLetters: letters.name })
    expect((await letters.redrive()).redriven).toBe(250)
    await untilPasses(() => expect(consumer.stats().deadLetters).toBe(250))
    await Promise.all([consumer.close(), running])
    expect((await letters.redrive()).redriven).toBe(250)
  })

  test.each([
    ['json', '{broken'],
    ['utf8', null],
  ] as const)('preserves the bytes of the %s value %j', async (codec, stored) => {
    const topic = await shared().topic(newName(), { codec })
    const producer = topic.producer()
    expect(stored === null ? producer.send(null, { key: 'a' }) : producer.sendEncoded(Buffer.from(stored))).toBe(true)
    await producer.close()
    await (await deadLetterAll(topic)).redrive()
    const delivered: (string | null)[] = []
    const consumer = topic.consumer('g', { follow: false })
    await consumer.each(({ bytes }) => delivered.push(bytes && Buffer.from(bytes).toString()))
    expect(delivered).toEqual([stored])
  })

  test('refuses to redrive a dead letter whose original topic is deleted, and keeps the letter', async () => {
    const topic = await topicOf(['a1'])
    const letters = await deadLetterAll(topic)
    await shared().deleteTopic(topic.name)
    await expectRefusal(letters.redrive(), 'UNKNOWN_TOPIC')
    const again = await topicOf([], 1, shared(), topic.name)
    expect((await letters.redrive()).redriven).toBe(1)
    expect(await rest(again)).toEqual(['a1'])
  })
})
