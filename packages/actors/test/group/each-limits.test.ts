import { describe, expect, test, vi } from 'vitest'
import { type Deliver, type TestKit, type Topic, withTestKit } from '#actors/index.js'
import { expectRefusal, readAll } from '../log/fixture.js'

/** A record's key is the first character of its value. */
async function topicOf({ walrus }: TestKit, values: string[], partitions = 1): Promise<Topic<string>> {
  const topic = await walrus.topic<string>('jobs', { codec: 'utf8', partitions })
  for (const value of values) await topic.producer().append(value, { key: value[0] })
  return topic
}

const never = (): Promise<never> => new Promise(() => {})

/** Records each call as 'value#attempt@ms', where ms is the time since the first call. */
function recording(calls: string[], deliver: Deliver<string> = () => {}): Deliver<string> {
  let firstMs: number | undefined
  return (record, context) => {
    firstMs ??= Date.now()
    calls.push(`${record.value}#${context.attempt}@${Date.now() - firstMs}`)
    return deliver(record, context)
  }
}

test("the test kit's settle() includes the commit of every finished call", () =>
  withTestKit(async (kit) => {
    const topic = await topicOf(kit, [])
    void topic.consumer('g').each(() => {}, { parallel: 100 })
    for (const value of ['a1', 'a2', 'a3']) {
      await topic.append(value)
      await kit.settle()
      expect(await topic.groups()).toMatchObject([{ lag: 0 }])
    }
  }))

describe('timeoutMs', () => {
  test('aborts the signal, fails the attempt, and unblocks the key even if the call ignores the signal', () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit, ['a1', 'a2'])
      const calls: string[] = []
      const contexts: { signal: AbortSignal }[] = []
      const consumer = topic.consumer('g', { follow: false })
      const deliver = recording(calls, ({ value }, context) => {
        contexts.push(context)
        // The first attempt succeeds after its timeout, while the second attempt is running.
        return value === 'a1' && kit.sleep(1500)
      })
      await kit.until(consumer.each(deliver, { timeoutMs: 1000, retryMs: [0], deadLetters: 'dead' }))
      expect(calls).toEqual(['a1#1@0', 'a1#2@1000', 'a2#1@2000'])
      expect(contexts.map(({ signal }) => signal.reason?.code)).toEqual([
        'HANDLER_TIMEOUT',
        'HANDLER_TIMEOUT',
        undefined,
      ])
      expect(consumer.stats()).toMatchObject({ handled: 1, failed: 2, deadLetters: 1 })
      expect(await readAll(await kit.walrus.topic('dead'))).toMatchObject([
        { value: 'a1', headers: { 'walrus-dead-letter': { error: expect.stringContaining('HANDLER_TIMEOUT') } } },
      ])
    }))

  test('makes each() reject if there is no retry left and no dead-letter topic', () =>
    withTestKit(async (kit) => {
      const running = (await topicOf(kit, ['a1'])).consumer('g').each(never, { timeoutMs: 1000 })
      await expectRefusal(kit.until(running), 'HANDLER_TIMEOUT')
    }))

  test('keeps a hung call from blocking a rebalance or a stop', () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit, [], 2)
      for (const partition of [0, 1]) await topic.producer({ partition }).append(`${partition}`)
      const stop = new AbortController()
      const options = { parallel: 2, timeoutMs: 5000, retryMs: () => 0 }
      const ended = topic.consumer('g', { signal: stop.signal }).each(never, options).catch(String)
      await kit.settle()
      const second = topic.consumer('g')
      void second.each(() => {})
      await kit.advance(4000)
      expect(second.stats().handled).toBe(0)
      await kit.advance(4000)
      expect(second.stats().handled).toBe(1)
      stop.abort('stop')
      expect(await kit.until(ended, 5000)).toBe('stop')
      await second.close()
    }))
})

describe('ratePerSecond', () => {
  test('spaces out calls and retries, with no burst after idle time or a clock jump', () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit, ['a', 'b'])
      const calls: string[] = []
      const consumer = topic.consumer('g')
      const deliver = recording(
        calls,
        ({ value }, { attempt }) => value === 'a' && attempt === 1 && Promise.reject('no'),
      )
      const running = consumer.each(deliver, { parallel: 8, ratePerSecond: 0.5, retryMs: [0] })
      await kit.advance(60_000)
      await topic.producer().appendBatch(['c', 'd'])
      await kit.settle()
      const jumped = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 3_600_000)
      await kit.advance(1000).finally(() => jumped.mockRestore())
      await kit.advance(1000)
      expect(calls).toEqual(['a#1@0', 'a#2@2000', 'b#1@4000', 'c#1@60000', 'd#1@62000'])
      await Promise.all([consumer.close(), running])
    }))
})

describe('close with deadlineMs', () => {
  test('commits the calls that finish in time, and aborts the others without committing them', () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit, ['a', 'b', 'c'])
      for (let stops = 0; stops < 5; stops++) {
        const calls: string[] = []
        const consumer = topic.consumer('g')
        const deliver = recording(calls, ({ value }, { signal }) =>
          value === 'a' ? kit.sleep(500) : new Promise((_resolve, reject) => signal.addEventListener('abort', reject)),
        )
        const running = consumer.each(deliver, { parallel: 2, deadLetters: 'dead' })
        await kit.settle()
        const startMs = Date.now()
        await kit.until(Promise.all([consumer.close({ deadlineMs: 1000 }), running]))
        expect(Date.now() - startMs).toBe(1000)
        expect(calls).toEqual(stops === 0 ? ['a#1@0', 'b#1@0'] : ['b#1@0', 'c#1@0'])
      }
      expect((await topic.stats()).groups).toMatchObject([{ members: 0, lag: 2 }])
    }))

  test('returns as soon as the calls have ended', () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit, ['a', 'b'])
      const consumer = topic.consumer('g')
      const running = consumer.each(() => kit.sleep(500))
      await kit.settle()
      await kit.until(Promise.all([consumer.close({ deadlineMs: Number.POSITIVE_INFINITY }), running]), 500)
      expect((await topic.stats()).groups).toMatchObject([{ members: 0, lag: 1 }])
    }))
})

test('invalid limits are rejected with the name of the option', () =>
  withTestKit(async (kit) => {
    const topic = await topicOf(kit, [])
    for (const value of [0, -1, Number.NaN, Number.POSITIVE_INFINITY, '1']) {
      for (const field of ['timeoutMs', 'ratePerSecond'])
        await expectRefusal(topic.consumer('g').each(never, { [field]: value }), 'INVALID_ARGUMENT', { field })
    }
    await expect(topic.consumer('g').each(never, { timeoutMs: 0 })).rejects.toThrow(/above 0 and up to \d+; got 0/)
    await using consumer = topic.consumer('g')
    await expectRefusal(consumer.close({ deadlineMs: -1 }), 'INVALID_ARGUMENT', { field: 'deadlineMs' })
  }))
