import { expect, test } from 'vitest'
import type { GroupLag, LogRecord, Walrus } from 'walrus-log'
import {
  checkCompactedLetters,
  checkRedrivenReads,
  checkRedrivenScans,
} from '../../packages/actors/test/group/redrive-checks.js'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { appendNumbers, numbers, sorted, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { type Host, uses } from './hosts.js'

export function deliveryTests(host: Host): void {
  const lagOf = async (walrus: Walrus, name: string): Promise<GroupLag | undefined> =>
    (await walrus.inspect()).log?.groups.find(({ group }) => group === name)

  test('each() retries, dead-letters a record that keeps failing, and receives it again after a redrive', async () => {
    const walrus = await host.walrus({
      produce: ['parcels', 'parcels.dead'],
      consume: ['parcels', 'parcels.dead'],
      group: ['post', 'walrus-redrive'],
    })
    const parcels = await walrus.topic<number>('parcels', { codec: 'json' })
    await appendNumbers(parcels, 0, 20)
    const handled: number[] = []
    await parcels.consumer('post', { follow: false }).each(
      async ({ value }, { attempt }) => {
        if (value === 7 || (value === 3 && attempt === 1)) throw new Error('nobody is home')
        handled.push(value)
      },
      { parallel: 8, retryMs: [1, 1], deadLetters: 'parcels.dead' },
    )
    expect(sorted(handled)).toEqual(numbers(0, 20).filter((value) => value !== 7))
    expect(await lagOf(walrus, 'post')).toMatchObject({ lag: 0, deliveries: { failed: 4, deadLetters: 1 } })
    const letters = await walrus.topic<number>('parcels.dead')
    expect(await valuesOf(letters)).toEqual([7])
    expect(await letters.redrive()).toEqual({ redriven: 1, skipped: 0 })
    const again: number[] = []
    await parcels.consumer('post', { follow: false }).each(({ value }) => again.push(value))
    expect(again).toEqual([7])
  })

  test.each(['each', 'transform'] as const)(
    'the records that %s has in flight are listed, retried and given up',
    async (how) => {
      const [name, dead] = [`stuck-${how}`, `stuck-${how}.dead`]
      const walrus = await host.walrus({ produce: [name, dead], consume: [name, dead], group: ['crew'] })
      const topic = await walrus.topic<string>(name, { codec: 'utf8' })
      for (const value of ['hangs', 'fails', 'fails', 'fine']) await topic.append(value, { key: value })
      await expect(topic.inFlight('crew')).rejects.toMatchObject({ code: 'UNKNOWN_GROUP' })
      const signals: AbortSignal[] = []
      const consumer = topic.consumer('crew', { name: 'worker' })
      const startMs = Date.now()
      const running = consumer[how](
        ({ value }, { attempt, signal }) => {
          if (value === 'fails') throw new Error(`attempt ${attempt} failed`)
          return value === 'hangs' && new Promise(() => signals.push(signal))
        },
        { parallel: 4, retryMs: () => 3_600_000, deadLetters: dead },
      )
      await until(
        'one is handled and one has failed',
        async () => consumer.stats().handled === 1 && consumer.stats().retrying === 1,
      )
      const member = { name: 'worker', pid: process.pid }
      const [hung, failing, ...others] = await topic.inFlight('crew')
      expect(hung).toMatchObject({
        partition: 0,
        offset: 0,
        state: 'running',
        attempt: 1,
        dueAt: null,
        error: null,
        member,
      })
      expect(failing).toMatchObject({
        offset: 1,
        state: 'retrying',
        attempt: 1,
        error: 'Error: attempt 1 failed',
        member,
      })
      expect([others, Buffer.from(failing.key!).toString()]).toEqual([[], 'fails'])
      expect(hung.startedAt).toBeGreaterThan(startMs - 1000)
      expect(failing.dueAt! - failing.startedAt!).toBeGreaterThanOrEqual(3_600_000)
      expect(await topic.inFlight('crew', { limit: 1 })).toMatchObject([{ offset: 0 }])

      expect(await topic.retryNow('crew', hung)).toBe(false)
      for (const offset of [2, 3, 99]) expect(await topic.failNow('crew', { partition: 0, offset })).toBe(false)
      expect(await topic.retryNow('crew', failing)).toBe(true)
      await until('the retry has failed', async () => consumer.stats().failed === 2)
      expect([await topic.failNow('crew', hung), await topic.failNow('crew', failing)]).toEqual([true, true])
      expect(signals.map(({ reason }) => reason.code)).toEqual(['HANDLER_ABORTED'])
      expect(await topic.failNow('crew', hung)).toBe(false)
      await until('the next record has failed', async () => consumer.stats().retrying === 1)
      await consumer.close()
      await running
      const { letters } = await (await walrus.topic(dead)).deadLetters()
      expect(letters.map(({ cause }) => cause)).toMatchObject([
        { offset: 0, attempts: 1, error: expect.stringContaining('HANDLER_ABORTED') },
        { offset: 1, attempts: 2, error: expect.stringMatching(/HANDLER_ABORTED.*attempt 2 failed/) },
      ])
      const stored = await topic.inFlight('crew')
      expect(stored).toMatchObject([{ offset: 2, state: 'retrying', attempt: 1, error: null, member: null }])
      expect(await topic.retryNow('crew', stored[0])).toBe(false)
    },
  )

  test('a read from the end hands out positions at once, and a later read misses nothing', async () => {
    const topic = await (await host.walrus(uses('feed'))).topic<string>('feed', { codec: 'utf8', partitions: 3 })
    for (const partition of [0, 1]) await topic.producer({ partition }).append('old')
    let positions: string[] = []
    for await (const batch of topic.read({ from: 'end', positions, follow: true })) {
      expect([...batch]).toEqual([])
      positions = batch.positions
      break
    }
    for (const partition of [0, 1, 2]) await topic.producer({ partition }).append(`new ${partition}`)
    for (const expected of [['new 0', 'new 1', 'new 2'], []]) {
      const values: string[] = []
      for await (const batch of topic.read({ from: 'end', positions })) {
        for (const { value } of batch) values.push(value)
        positions = batch.positions
      }
      expect(values).toEqual(expected)
    }
  })

  test('each() without follow also handles the records after the end that its client last heard of', async () => {
    const walrus = await host.walrus(uses('memos', 'clerk'))
    const memos = await walrus.topic<number>('memos', { codec: 'json' })
    await memos.append(0)
    const consumer = memos.consumer('clerk', { follow: false })
    await consumer.peek()
    // Unlike an append, a transaction does not tell its client the new end.
    await walrus.transaction((tx) => tx.append(memos, 1))
    const handled: number[] = []
    await consumer.each(({ value }) => void handled.push(value))
    expect(handled).toEqual([0, 1])
  })

  test('a loop without follow asks for the true ends if the known offsets turn out to have no records', async () => {
    const walrus = await host.walrus(uses('slips', 'teller'))
    const slips = await walrus.topic<number>('slips', { codec: 'json', partitions: 2 })
    const consumer = slips.consumer('teller', { follow: false })
    await consumer.peek()
    // In a cluster, opening a named producer takes an offset of each partition. The key belongs to partition 1, which is read first.
    await slips.producer({ producerId: 'till' }).append(0, { key: 'd' })
    const handled: number[] = []
    for await (const { value } of consumer) {
      handled.push(value)
      if (value === 0) await walrus.transaction((tx) => tx.append(slips, 1, { key: 'd' }))
    }
    expect(handled).toEqual([0, 1])
  })

  test('each() times out a hung handler, and a call interrupted by close() does not count as an attempt', async () => {
    const walrus = await host.walrus({ produce: ['faxes', 'faxes.dead'], consume: ['faxes'], group: ['fax'] })
    const faxes = await walrus.topic<number>('faxes', { codec: 'json' })
    await appendNumbers(faxes, 0, 1)
    const attempts: string[] = []
    const hang = ({ value }: LogRecord<number>, { attempt }: { attempt: number }): Promise<never> => {
      attempts.push(`${value}#${attempt}`)
      return new Promise(() => {})
    }
    const consumer = faxes.consumer('fax')
    const running = consumer.each(hang, { deadLetters: 'faxes.dead' })
    await until('the call runs', async () => attempts.length === 1)
    await Promise.all([consumer.close({ deadlineMs: 5 }), running])
    const options = { timeoutMs: 5, ratePerSecond: 100, retryMs: [0], deadLetters: 'faxes.dead' }
    await faxes.consumer('fax', { follow: false }).each(hang, options)
    expect(attempts).toEqual(['0#1', '0#1', '0#2'])
    expect(await lagOf(walrus, 'fax')).toMatchObject({ lag: 0, deliveries: { failed: 2, deadLetters: 1 } })
  })

  test('the next each() consumer resumes pending retries, and does not redeliver handled records', async () => {
    const walrus = await host.walrus(uses('calls', 'phone'))
    const calls = await walrus.topic<number>('calls', { codec: 'json' })
    await appendNumbers(calls, 0, 10)
    const attempts: string[] = []
    const deliver = ({ value }: LogRecord<number>, { attempt }: { attempt: number }): unknown => {
      attempts.push(`${value}#${attempt}`)
      if (value !== 2) return undefined
      return attempt === 1 ? Promise.reject(new Error('busy')) : new Promise(() => {})
    }
    for (const count of [11, 12]) {
      const consumer = calls.consumer('phone')
      const running = consumer.each(deliver, { parallel: 4, retryMs: [0] })
      await until(
        'only the second attempt is running',
        async () => attempts.length === count && consumer.stats().lag === 1,
      )
      await Promise.all([consumer.close(), running])
    }
    expect(attempts.sort()).toEqual([...numbers(0, 10).map((value) => `${value}#1`), '2#2', '2#2'].sort())
    expect(await lagOf(walrus, 'phone')).toMatchObject({ lag: 1, deliveries: { waiting: 1, retrying: 1 } })
  })

  test('the offset that opening a producerId may use counts neither as lag nor as a pending letter', async () => {
    const groups = ['loop', 'each', 'stopped']
    const walrus = await host.walrus({ produce: ['opened-idle'], consume: ['opened-idle'], group: groups })
    const topic = await walrus.topic<number>('opened-idle', { codec: 'json' })
    await topic.producer().append(1)
    await topic.consumer('stopped', { follow: false }).each(() => {})
    {
      await using idle = topic.producer({ producerId: 'idle' })
      await idle.ready()
    }
    await topic.consumer('each', { follow: false }).each(() => {})
    {
      await using consumer = topic.consumer('loop', { follow: false })
      for await (const { value } of consumer) expect(value).toBe(1)
    }
    const [{ next }] = topic.offsets()
    const described = (await topic.groups()).map(({ group, lag, partitions }) => [group, lag, partitions[0].cursor])
    expect(described).toEqual([
      ['each', 0, next],
      ['loop', 0, next],
      ['stopped', 0, 1],
    ])
    expect(await topic.deadLetters()).toMatchObject({ pending: 1 })
  })

  test('reads and scans skip redriven copies, unless they are asked for them', async () => {
    const topics = ['sums', 'sums.dead']
    const walrus = await host.walrus({ produce: topics, consume: topics, group: ['mail', 'walrus-redrive'] })
    await checkRedrivenReads(walrus, (promise) => promise)
    await checkRedrivenScans(walrus)
  })

  test("a compacted topic's letter is redriven only while it is its key's newest record", async () => {
    const topics = ['docs', 'docs.dead']
    const walrus = await host.walrus({ produce: topics, consume: topics, group: ['embed', 'walrus-redrive'] })
    await checkCompactedLetters(walrus, (promise) => promise)
  })

  test('selected dead letters can be redriven or discarded, even if more than 10,000 others precede them', async () => {
    const topics = ['refunds', 'refunds.dead']
    const walrus = await host.walrus({ produce: topics, consume: topics, group: ['pay', 'walrus-redrive'] })
    const refunds = await walrus.topic<number>('refunds', { codec: 'json' })
    const letters = await walrus.topic<number>('refunds.dead', { codec: 'json', partitions: 2 })
    const put = (partition: number, values: number[], error: string) => {
      const headers = { 'walrus-dead-letter': { topic: 'refunds', partition: 0, group: 'pay', error } }
      return letters.producer({ partition }).appendBatch(values, { headers })
    }
    await put(0, numbers(10, 10_011), 'no such account')
    await put(0, [1, 2], 'timeout after 30 s')
    await put(1, [3, 4], 'timeout after 31 s')
    expect(await letters.discard({ partition: 0, offset: 10_002 })).toEqual({ discarded: 1, skipped: 0 })
    const reports = await Promise.all([1, 2].map(() => letters.redrive({ pattern: 'timeout after * s' })))
    expect(reports[0].redriven + reports[1].redriven).toBe(3)
    const redriven: [number, boolean][] = []
    await refunds.consumer('pay', { follow: false }).each(({ value, isRedriven }) => redriven.push([value, isRedriven]))
    expect(redriven.sort()).toEqual([1, 3, 4].map((value) => [value, true]))
    expect(await letters.deadLetters({ limit: 0 })).toMatchObject({
      count: 10_001,
      pending: 10_001,
      errors: [{ pattern: 'no such account', count: 10_001 }],
      ends: [10_003, 2],
    })
    expect(await letters.describeGroup('walrus-redrive')).toMatchObject({ lag: 10_001, members: [] })
  })
}
