import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { expect, test } from 'vitest'
import { partitionOfKey } from 'walrus-log'
import { appendNumbers, numbers, sorted, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { type Host, programUrl, uses } from './hosts.js'

export function recordTests(host: Host): void {
  test('a record is read with its offset, key, headers and time', async () => {
    const trips = await (await host.walrus(uses('trips'))).topic<{ from: string }>('trips', { codec: 'json' })
    const producer = trips.producer()
    const { offset } = await producer.append({ from: 'Rome' }, { key: 'a', headers: { lane: 7 }, timestamp: 1000 })
    expect(producer.send({ from: 'Oslo' })).toBe(true)
    await producer.flush()
    const records = []
    for await (const batch of trips.read())
      for (const { offset, value, key, headers, timestamp } of batch)
        records.push({ offset, value, key: key && Buffer.from(key).toString(), headers, isOld: timestamp === 1000 })
    expect(records).toEqual([
      { offset, value: { from: 'Rome' }, key: 'a', headers: { lane: 7 }, isOld: true },
      { offset: offset + 1, value: { from: 'Oslo' }, key: null, headers: null, isOld: false },
    ])
  })

  test('the values that a loop keeps stay valid', async () => {
    const files = await (await host.walrus(uses('files'))).topic<Uint8Array>('files')
    await Promise.all(numbers(0, 30).map((number) => files.append(Buffer.alloc(100_000, number))))
    const kept = []
    for await (const batch of files.read()) for (const { value } of batch) kept.push(value)
    expect(kept.map((value) => value[0])).toEqual(numbers(0, 30))
  })

  test('a topic appends without a producer, and a producer for each record stores each record once', async () => {
    const plain = await (await host.walrus(uses('plain'))).topic<number>('plain', { codec: 'json' })
    expect(await plain.append(0, { key: 'a' })).toMatchObject({ partition: 0, offset: 0 })
    expect(await plain.appendBatch([1, 2])).toMatchObject([{ offset: 1 }, { offset: 2 }])
    const acks = await Promise.all(numbers(3, 2000).map((number) => plain.producer().append(number)))
    const values = await valuesOf(plain)
    expect(acks.map(({ offset }) => values[offset])).toEqual(numbers(3, 2000))
    expect(values).toHaveLength(3 + acks.length)
    const ids = new Set<number>()
    for await (const batch of plain.read()) if (!batch.gap) ids.add(batch.producerId)
    expect(ids.size).toBeLessThan(600)
  })

  test("a topic's partition count and codec are enforced on open, and keys determine the partition", async () => {
    const walrus = await host.walrus(uses('keyed'))
    const keyed = await walrus.topic<Uint8Array>('keyed', { partitions: 3 })
    await expect(walrus.topic('keyed', { partitions: 2 })).rejects.toMatchObject({ code: 'TOPIC_MISMATCH' })
    await expect(walrus.topic('keyed', { codec: 'json' })).rejects.toMatchObject({ code: 'TOPIC_MISMATCH' })
    await expect(walrus.topic('__cursors')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    expect(await walrus.topics()).toContainEqual(keyed.config)
    const producer = keyed.producer()
    const keys = ['a', 'b', 'c', 'd', 'e', 'f']
    const acks = await Promise.all(keys.map((key) => producer.append(new Uint8Array(1), { key })))
    expect(acks.map(({ partition }) => partition)).toEqual(keys.map((key) => partitionOfKey(Buffer.from(key), 3)))
    const counts = await Promise.all(
      numbers(0, 3).map(async (partition) => (await valuesOf(keyed, { partition })).length),
    )
    expect(counts).toEqual(numbers(0, 3).map((partition) => acks.filter((ack) => ack.partition === partition).length))
    expect(keyed.offsets().reduce((sum, { next }) => sum + next, 0)).toBe(keys.length)
  })

  test('a read can start at an offset, a time or the end, and rejects an offset that is out of range', async () => {
    const times = await (await host.walrus(uses('times'))).topic<number>('times', { codec: 'json' })
    const producer = times.producer()
    await Promise.all(numbers(0, 10).map((number) => producer.append(number, { timestamp: 1000 * number })))
    for (const readAhead of [false, true]) expect(await valuesOf(times, { readAhead })).toEqual(numbers(0, 10))
    expect(await valuesOf(times, { from: 7 })).toEqual([7, 8, 9])
    expect(await valuesOf(times, { from: new Date(7500) })).toEqual([8, 9])
    expect(await valuesOf(times, { from: 'end' })).toEqual([])
    await expect(valuesOf(times, { from: 11 })).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE', next: 10 })
  })

  test('a batch and a record that are each larger than a lane are stored completely', async () => {
    const large = await (await host.walrus(uses('large'))).topic<string>('large', { codec: 'utf8' })
    const producer = large.producer()
    const acks = await producer.appendBatch(['a', 'b'])
    await producer.append('x'.repeat(3_000_000))
    expect(acks.map(({ offset }) => offset)).toEqual([0, 1])
    expect((await valuesOf(large)).map(({ length }) => length)).toEqual([1, 1, 3_000_000])
  })

  test('reopening a producerId continues its sequence and fences the previous producer', async () => {
    const names = await (await host.walrus(uses('names'))).topic<string>('names', { codec: 'utf8' })
    const first = names.producer({ producerId: 'meter' })
    await first.append('one')
    const second = names.producer({ producerId: 'meter' })
    await second.ready()
    expect(second.lastSequence).toBe(0)
    expect((await second.append('one', { sequence: 0 })).duplicate).toBe(true)
    await second.append('two')
    await expect(first.append('three')).rejects.toMatchObject({ code: 'PRODUCER_FENCED' })
    expect(await valuesOf(names)).toEqual(['one', 'two'])
  })

  test('a tailing reader receives records that another thread appends', async () => {
    const walrus = await host.walrus(uses('events'))
    const events = await walrus.topic<string>('events', { codec: 'utf8' })
    const ended = once(new Worker(programUrl('follower'), { workerData: walrus.handle() }), 'exit')
    for await (const batch of events.read({ follow: true })) {
      expect([...batch].map(({ value }) => value)).toEqual(['from a worker'])
      break
    }
    await events.producer().append('from the opener')
    expect(await ended).toEqual([0])
  })

  test('a call rejects when its signal aborts, and has no effect if the signal was already aborted', async () => {
    const walrus = await host.walrus({ admin: ['signals'], group: ['g'] })
    const signals = await walrus.topic<string>('signals', { codec: 'utf8' })
    const producer = signals.producer()
    await using consumer = signals.consumer('g')
    // This append waits for a later turn, so a flush cannot have finished before the abort, however fast the writer is.
    const opening = signals.producer({ producerId: 'opening' })
    const third = opening.append('three')
    const calls = (signal: AbortSignal): Promise<unknown>[] => [
      walrus.topic('signals', { signal }),
      walrus.topics({ signal }),
      signals.stats({ signal }),
      signals.trim({ before: 0, signal }),
      producer.append('one', { signal }),
      producer.appendBatch(['two'], { signal }),
      producer.ready({ signal }),
      opening.flush({ signal }),
      consumer.commit({ signal }),
      consumer.seek('start', { signal }),
      consumer.lag({ signal }),
    ]
    const reason = new Error('enough')
    const before = [
      ...calls(AbortSignal.abort(reason)),
      walrus.deleteTopic('signals', { signal: AbortSignal.abort(reason) }),
    ]
    const abort = new AbortController()
    const inFlight = calls(abort.signal)
    abort.abort(reason)
    for (const end of await Promise.allSettled([...before, ...inFlight]))
      expect(end).toEqual({ status: 'rejected', reason })
    await Promise.all([producer.flush(), third])
    const values = await valuesOf(signals)
    expect(values.filter((value) => value !== 'three')).toEqual(['one', 'two'])
    await expect(producer.flush({ signal: 5 as never })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      field: 'signal',
    })
  })

  test('a scan visits each record once', async () => {
    const walrus = await host.walrus(uses('scanned'))
    const scanned = await walrus.topic<number>('scanned', { codec: 'json', partitions: 2 })
    await appendNumbers(scanned, 0, 300)
    const reduce = (total: number[], part: number[]): number[] => [...total, ...part]
    expect(sorted((await walrus.scan(scanned, programUrl('values'), { reduce, threads: 1 }))!)).toEqual(numbers(0, 300))
  })

  test('a read, a consumer and a scan can stop at a given offset or time in each partition', async () => {
    const walrus = await host.walrus(uses('period', 'g'))
    const topic = await walrus.topic<number>('period', { codec: 'json', partitions: 2 })
    for (const partition of [0, 1]) {
      await using producer = topic.producer({ partition })
      const values = numbers(0, 5).map((offset) => 2 * offset + partition)
      await Promise.all(values.map((value) => producer.append(value, { timestamp: 1000 * value })))
    }
    const reduce = (total: number[], part: number[]): number[] => [...total, ...part]
    for (const [range, values] of [
      [{ to: 3 }, numbers(0, 6)],
      [{ from: 1, to: 99 }, numbers(2, 10)],
      [{ from: new Date(3000), to: new Date(7000) }, numbers(3, 7)],
      [{ from: 4, to: new Date(99_000) }, [8, 9]],
      [{ from: 3, to: 2 }, []],
      [{ to: new Date(0) }, []],
    ] as const) {
      expect(sorted(await valuesOf(topic, range))).toEqual(values)
      const scanned = await walrus.scan(topic, programUrl('values'), { ...range, reduce, initial: [], threads: 1 })
      expect(sorted(scanned!)).toEqual(values)
    }
    const seen: number[] = []
    const consumer = topic.consumer('g', { from: new Date(1000), to: new Date(5000) })
    for await (const { value } of consumer) seen.push(value)
    await consumer.close()
    expect(sorted(seen.splice(0))).toEqual(numbers(1, 5))
    await topic.consumer('g', { to: 4 }).each(({ value }) => seen.push(value))
    expect(sorted(seen)).toEqual(numbers(5, 8))
    expect((await topic.describeGroup('g')).partitions).toMatchObject([{ cursor: 4 }, { cursor: 4 }])
  })

  test('clusterState shows the nodes and replicas of a cluster, and is undefined for an embedded log', async () => {
    const walrus = await host.walrus({ ...uses('placed'), monitor: true })
    await appendNumbers(await walrus.topic<number>('placed', { codec: 'json' }), 0, 2)
    const state = await walrus.clusterState()
    if (host.kind.endsWith('log')) return expect(state).toBeUndefined()
    expect(state).toMatchObject({
      hasMajority: true,
      nodes: [1, 2, 3].map((id) => ({ id, address: expect.any(String) })),
    })
    const { replicasWanted, partitions } = state!.topics.find(({ name }) => name === 'placed')!
    expect([replicasWanted, sorted(partitions[0].replicas), partitions[0].next]).toEqual([3, [1, 2, 3], 2])
    expect(partitions[0].replicas).toContain(partitions[0].leader)
    expect(JSON.stringify(state)).not.toMatch(/"(holder|copies|copiesWanted)"/)
  })
}
