// The options that choose the next record: limits for each key, coalescing, and shared slots. One test spies on the scheduler, so the file
// uses single modules instead of the bundle.

import { type Deliver, type EachOptions, Slots, type TestKit, type Topic, withTestKit } from '@walrus-log/actors'
import { RetryScheduler } from '@walrus-log/core'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { readAll } from '../log/fixture.js'

/** A record's key is the first character of its value, and '-' stands for no key. */
async function topicOf({ walrus }: TestKit, values: string[], name = 'jobs'): Promise<Topic<string>> {
  const topic = await walrus.topic<string>(name, { codec: 'utf8' })
  await Promise.all(values.map((value) => topic.append(value, value[0] === '-' ? {} : { key: value[0] })))
  return topic
}

const many = (key: string, count: number): string[] => Array.from({ length: count }, (_, index) => `${key}${index}`)

/** Records each call as 'value@ms', where ms is the time since the first call. */
function recorder(kit: TestKit, ms: number) {
  const calls: string[] = []
  let firstMs: number | undefined
  const deliver: Deliver<string> = ({ value }) => {
    firstMs ??= Date.now()
    calls.push(`${value}@${Date.now() - firstMs}`)
    return ms > 0 ? kit.sleep(ms) : undefined
  }
  return { calls, deliver }
}

const run = (topic: Topic<string>, deliver: Deliver<string>, options: EachOptions) =>
  topic.consumer('g', { follow: false }).each(deliver, options)

async function callsOf(kit: TestKit, values: string[], options: EachOptions, ms = 100): Promise<string[]> {
  const { calls, deliver } = recorder(kit, ms)
  await kit.until(run(await topicOf(kit, values), deliver, options))
  return calls
}

describe('parallelPerKey', () => {
  test('limits each key, gives waiting records no slot, and leaves keyless records alone', () =>
    withTestKit(async (kit) => {
      const calls = await callsOf(kit, [...many('a', 5), ...many('-', 3), 'b0'], {
        order: 'none',
        parallel: 9,
        parallelPerKey: 2,
      })
      expect(calls).toEqual(['a0@0', '-0@0', 'b0@0', 'a1@0', '-1@0', '-2@0', 'a2@100', 'a3@100', 'a4@200'])
    }))

  test('lets a key overtake a flood, as far as the partition is read ahead', () =>
    withTestKit(async (kit) => {
      const values = [...many('a', 9000), 'b0', ...many('a', 2000), 'c0']
      const calls = (await callsOf(kit, values, { order: 'none', parallel: 50, parallelPerKey: 50 }, 1)).map(
        (call) => call[0],
      )
      expect(calls).toHaveLength(values.length)
      expect(calls.indexOf('b')).toBeLessThan(100)
      expect(calls.indexOf('c')).toBeGreaterThan(1000)
      expect(calls.indexOf('c')).toBeLessThan(1200)
    }))

  test("frees the key's place while a record waits for its retry", () =>
    withTestKit(async (kit) => {
      const { calls, deliver } = recorder(kit, 100)
      const failOnce: Deliver<string> = async (record, context) => {
        await deliver(record, context)
        if (record.value === 'a0' && context.attempt === 1) throw new Error('failed')
      }
      await kit.until(
        run(await topicOf(kit, many('a', 4)), failOnce, {
          order: 'none',
          parallel: 4,
          parallelPerKey: 1,
          retryMs: [150],
        }),
      )
      expect(calls).toEqual(['a0@0', 'a1@100', 'a2@200', 'a0@300', 'a3@400'])
    }))
})

describe('ratePerSecondPerKey', () => {
  test.each([
    ['none', ['a0@0', 'b0@0', 'a1@500', 'b1@500', 'a2@1000']],
    ['key', ['a0@0', 'b0@0', 'a1@500', 'b1@500', 'a2@1000']],
    ['partition', ['a0@0', 'a1@500', 'a2@1000', 'b0@1000', 'b1@1500']],
  ] as const)('spaces the calls of each key, with order %s', (order, expected) =>
    withTestKit(async (kit) => {
      expect(await callsOf(kit, [...many('a', 3), ...many('b', 2)], { order, ratePerSecondPerKey: 2 }, 0)).toEqual(
        expected,
      )
    }),
  )

  test('remembers a key that has no record waiting', () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit, ['a0'])
      const { calls, deliver } = recorder(kit, 0)
      void topic
        .consumer('g')
        .each(deliver, { ratePerSecondPerKey: 1 })
        .catch(() => {})
      await kit.until(kit.sleep(300))
      await topic.append('a1', { key: 'a' })
      await kit.until(kit.sleep(5000))
      expect(calls).toEqual(['a0@0', 'a1@1000'])
    }))
})

describe('coalesce', () => {
  test.each(['key', 'none'] as const)(
    'runs only the newest of a backlog, and commits the others, with order %s',
    (order) =>
      withTestKit(async (kit) => {
        const topic = await topicOf(kit, [...many('a', 2000), '-0', 'b0', '-1', 'a2000', 'b1'])
        const { calls, deliver } = recorder(kit, 0)
        const consumer = topic.consumer('g', { follow: false })
        await kit.until(consumer.each(deliver, { order, coalesce: true }))
        expect(calls).toEqual(['a2000@0', '-0@0', 'b1@0', '-1@0'])
        expect(consumer.stats()).toMatchObject({ handled: 2005, waiting: 0 })
        expect(await topic.describeGroup('g')).toMatchObject({ lag: 0 })
      }),
  )

  test('keeps a recurring record from overlapping or piling up', () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit, [])
      await topic.schedule('report', { id: 'report', key: 'report', everyMs: 1000 })
      const { calls, deliver } = recorder(kit, 3500)
      const consumer = topic.consumer('g')
      void consumer.each(deliver, { parallel: 8, coalesce: true }).catch(() => {})
      await kit.until(kit.sleep(11_200))
      expect(calls).toEqual(['report@0', 'report@3500', 'report@7000'])
      expect(consumer.stats()).toMatchObject({ running: 1, waiting: 1 })
    }))

  test('neither skips a redriven record, nor lets it supersede a newer one', () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit, ['a0'])
      await kit.until(run(topic, () => Promise.reject(new Error('failed')), { deadLetters: 'dead' }))
      await topic.append('a1', { key: 'a' })
      await kit.until((await kit.walrus.topic('dead')).redrive())
      expect(await callsOf(kit, ['a2'], { coalesce: true }, 0)).toEqual(['a1@0', 'a0@0', 'a2@0'])
    }))

  test('works in transform', () =>
    withTestKit(async (kit) => {
      const [topic, out] = [await topicOf(kit, [...many('a', 3), 'b0']), await topicOf(kit, [], 'out')]
      const options = { coalesce: true, slots: new Slots(2), order: 'none', parallelPerKey: 1 } as const
      await kit.until(
        topic.consumer('g', { follow: false }).transform(({ value }, tx) => tx.append(out, value), options),
      )
      expect((await readAll(out)).map(({ value }) => value)).toEqual(['a2', 'b0'])
      expect(await topic.describeGroup('g')).toMatchObject({ lag: 0 })
    }))
})

describe('slots', () => {
  /** Starts a consumer for each entry, and lets all of them read before any starts a call. */
  async function share(kit: TestKit, deliver: Deliver<string>, entries: [string[], EachOptions][]) {
    const consumers = []
    for (const [values, options] of entries) {
      const consumer = (await topicOf(kit, values, values[0][0])).consumer('g', { follow: false })
      consumer.pause()
      consumers.push(Object.assign(consumer, { done: consumer.each(deliver, { order: 'none', ...options }) }))
    }
    await kit.until(kit.sleep(10))
    for (const consumer of consumers) consumer.resume()
    return consumers
  }

  test('go to the highest priority, also while it commits, and waiting does not count for timeoutMs', () =>
    withTestKit(async (kit) => {
      const { calls, deliver } = recorder(kit, 100)
      const options = { slots: new Slots(2), timeoutMs: 150 }
      const consumers = await share(kit, deliver, [
        [many('l', 2), options],
        [many('h', 5), { ...options, priority: 1 }],
      ])
      await kit.until(Promise.all(consumers.map(({ done }) => done)))
      expect(calls).toEqual(['h0@0', 'h1@0', 'h2@100', 'h3@100', 'h4@200', 'l0@200', 'l1@300'])
    }))

  test('go to a lower priority if the higher one is at a limit of its own', () =>
    withTestKit(async (kit) => {
      const { calls, deliver } = recorder(kit, 100)
      const slots = new Slots(2)
      const consumers = await share(kit, deliver, [
        [many('l', 2), { slots }],
        [many('h', 2), { slots, priority: 1, parallelPerKey: 1 }],
      ])
      await kit.until(Promise.all(consumers.map(({ done }) => done)))
      expect(calls.toSorted()).toEqual(['h0@0', 'h1@100', 'l0@0', 'l1@100'])
    }))

  test('go to equal priorities in turn', () =>
    withTestKit(async (kit) => {
      const { calls, deliver } = recorder(kit, 100)
      const options = { slots: new Slots(1), deadLetters: 'dead' }
      const consumers = await share(kit, deliver, [
        [many('a', 3), options],
        [many('b', 2), options],
      ])
      await kit.until(Promise.all(consumers.map(({ done }) => done)))
      expect(calls).toEqual(['a0@0', 'b0@100', 'a1@200', 'b1@300', 'a2@400'])
    }))

  test('are kept for a record while its crash mark is committed, so that it is not blamed for a kill while it waits', () =>
    withTestKit(async (kit) => {
      const low = () => kit.walrus.topic<string>('l').then((topic) => topic.consumer('g', { follow: false }))
      await topicOf(kit, ['l0'], 'l')
      for (let kills = 0; kills < 2; kills++) {
        void (await low()).each(() => new Promise(() => {}), { deadLetters: 'dead' })
        await kit.settle()
        await kit.crash()
      }

      const { calls, deliver } = recorder(kit, 100)
      const slots = new Slots(1)
      const high = (await topicOf(kit, many('h', 2), 'h')).consumer('g', { follow: false })
      high.pause()
      const highDone = high.each(deliver, { slots, priority: 1 })
      await kit.settle()
      const { maybeBegin } = RetryScheduler.prototype
      const spy = vi.spyOn(RetryScheduler.prototype, 'maybeBegin').mockImplementation(function (this: object) {
        const commit = maybeBegin.call(this)
        if (commit?.cursors[0].marks?.suspects?.length) high.resume()
        return commit
      })
      onTestFinished(() => spy.mockRestore())
      await kit.until(Promise.all([highDone, (await low()).each(deliver, { slots, deadLetters: 'dead' })]))
      expect(calls).toEqual(['l0@0', 'h0@100', 'h1@200'])
    }))

  test('delay no close, and are passed on by a consumer that closes during its call', () =>
    withTestKit(async (kit) => {
      const { calls, deliver } = recorder(kit, 60_000)
      const slots = new Slots(1)
      const [high, middle] = await share(kit, deliver, [
        [many('h', 2), { slots, priority: 2 }],
        [many('m', 1), { slots, priority: 1 }],
        [many('l', 1), { slots }],
      ])
      await kit.until(kit.sleep(100))
      await kit.until(middle.close({ deadlineMs: 10_000 }))
      await kit.until(high.close())
      await kit.until(kit.sleep(120_000))
      expect(calls).toEqual(['h0@0', 'l0@100'])
    }))
})

test.each([
  ['parallelPerKey', { parallelPerKey: 2 }],
  ['parallelPerKey', { parallelPerKey: 0, order: 'none' }],
  ['ratePerSecondPerKey', { ratePerSecondPerKey: 0 }],
  ['coalesce', { coalesce: true, order: 'partition' }],
  ['slots', { slots: 4 }],
  ['priority', { priority: 1 }],
  ['priority', { priority: Number.NaN, slots: new Slots(1) }],
])('option %s is refused in %o', (field, options) =>
  withTestKit(async (kit) => {
    await expect(run(await topicOf(kit, []), () => {}, options as EachOptions)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      field,
    })
  }),
)

test.each([0, 1.5, '4', undefined])('new Slots(%o) is refused', (size) => {
  expect(() => new Slots(size as number)).toThrow(/INVALID_ARGUMENT.*size/)
})
