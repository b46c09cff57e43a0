// Appends of overlapping requests, each in a callback of its own.

import { expect, test } from 'vitest'
import type { Topic, TopicOptions } from 'walrus-log'
import { numbers } from '../../packages/cluster/test/support/numbers.js'
import type { Host } from './hosts.js'

/** Makes each call in its own callback, all in one turn of the event loop. */
const inOneTurn = <Result>(count: number, call: (request: number) => Promise<Result>): Promise<Result>[] =>
  numbers(0, count).map((request) => new Promise((resolve) => setImmediate(() => resolve(call(request)))))

async function batchesOf(topic: Topic<unknown>) {
  const batches = []
  for await (const batch of topic.read())
    batches.push(
      Array.from(batch, ({ partition, offset, timestamp, value }) => ({ partition, offset, timestamp, value })),
    )
  return batches
}

export function requestTests(host: Host, areJoined: boolean): void {
  let tests = 0
  async function open(options: TopicOptions = {}): Promise<Topic<unknown>> {
    const name = `requests-${++tests}`
    const walrus = await host.walrus({ admin: [name], produce: [name], consume: [name] })
    return walrus.topic(name, { codec: 'json', ...options })
  }

  test.each([undefined, 'ada'])(
    'share batches unless the log is plain, and keep their own results (key: %s)',
    async (key) => {
      const topic = await open({ partitions: key === undefined ? 1 : 8 })
      const callOf = (request: number) => numbers(0, 1 + (request % 3)).map((part) => `${request}.${part}`)
      const acks = await Promise.all(
        inOneTurn(48, async (request) =>
          request % 3 === 0
            ? [await topic.append(`${request}.0`, { key })]
            : topic.appendBatch(callOf(request), { key }),
        ),
      )
      const batches = await batchesOf(topic)
      if (areJoined) expect(batches.length).toBeLessThan(12)
      else expect(batches).toHaveLength(48)
      expect(batches.flat()).toHaveLength(96)
      for (const [request, ofCall] of acks.entries()) {
        const values = callOf(request)
        const batch = batches.find((records) => records.some(({ value }) => value === values[0]))!
        const at = batch.findIndex(({ value }) => value === values[0])
        const expected = ofCall.map(({ partition, offset, timestamp }, part) => {
          return { partition, offset, timestamp, value: values[part] }
        })
        expect(batch.slice(at, at + values.length)).toEqual(expected)
      }
      for (const partition of numbers(0, 8)) {
        const stored = batches.flat().filter((record) => record.partition === partition)
        const requests = stored.map(({ value }) => Number(value))
        expect(requests).toEqual(requests.toSorted((one, other) => one - other))
      }
    },
  )

  test('without a key still reach all partitions, from one callback or from many', async () => {
    const topic = await open({ partitions: 4 })
    const sharesOf = (acks: { partition: number }[]) =>
      numbers(0, 4).map((at) => acks.filter(({ partition }) => partition === at).length)
    expect(sharesOf(await Promise.all(numbers(0, 40).map((value) => topic.append(value))))).toEqual([10, 10, 10, 10])
    expect(sharesOf(await Promise.all(inOneTurn(12, (request) => topic.append(request))))).toEqual([3, 3, 3, 3])
    const shares = sharesOf(await Promise.all(inOneTurn(400, (request) => topic.append(request))))
    expect(Math.min(...shares)).toBeGreaterThanOrEqual(100 - 32)
  })

  test('without a key rotate through the awaits of one callback', async () => {
    const topic = await open({ partitions: 8 })
    const appended = []
    for await (const value of numbers(0, 8)) appended.push(topic.append(value))
    expect(new Set((await Promise.all(appended)).map(({ partition }) => partition)).size).toBe(8)
  })

  test('are not failed by a call that is refused or aborted', async () => {
    const topic = await open()
    const calls = [
      () => topic.appendBatch(['first']),
      () => topic.appendBatch(['joined']),
      () => topic.appendBatch(['valid', Number.NaN]),
      () => topic.appendBatch(['aborted'], { signal: AbortSignal.abort() }),
      () => topic.appendBatch(['last']),
    ]
    const outcomes = await Promise.allSettled(inOneTurn(calls.length, (request) => calls[request]()))
    expect(outcomes.map(({ status }) => status === 'fulfilled')).toEqual([true, true, false, false, true])
    expect((await batchesOf(topic)).flat().map(({ value }) => value)).toEqual(['first', 'joined', 'last'])
  })

  test('keep the time of their own call, or the one that they name', async () => {
    const topic = await open()
    const earliest: number[] = []
    await Promise.all(
      inOneTurn<unknown>(12, (request) => {
        for (const startMs = Date.now(); Date.now() < startMs + 2;);
        const timestamp = request % 6 === 4 ? request : undefined
        earliest.push(timestamp ?? Date.now())
        return request % 4 < 2 ? topic.append(request, { timestamp }) : topic.appendBatch([request], { timestamp })
      }),
    )
    const timestamps = (await batchesOf(topic)).flat().map(({ timestamp }) => timestamp)
    expect([timestamps[4], timestamps[10]]).toEqual([4, 10])
    for (const [request, timestamp] of timestamps.entries()) expect(timestamp).toBeGreaterThanOrEqual(earliest[request])
  })

  test('share no batch with a call of another durability', async () => {
    const topic = await open()
    await Promise.all(
      inOneTurn(6, (request) => topic.appendBatch([request], request === 3 ? { durability: 'disk' } : {})),
    )
    expect((await batchesOf(topic)).map((batch) => batch.map(({ value }) => value))).toContainEqual([3])
  })
}
