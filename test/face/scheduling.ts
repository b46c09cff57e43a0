import { expect, test, vi } from 'vitest'
import { partitionOfKey, type Scheduled, type Topic } from 'walrus-log'
import { numbers, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { EVENTUALLY } from '../../packages/core/test/support/waiting.js'
import { type Host, uses } from './hosts.js'

const JSON_CODEC = { codec: 'json' } as const
const HOUR_MS = 3_600_000

const untilPending = (topic: Topic, count: number): Promise<void> =>
  vi.waitFor(async () => expect((await topic.stats()).scheduled).toBe(count), EVENTUALLY)

const listed = ({ id, dueAt }: Scheduled): Scheduled => ({ id, dueAt })

export function schedulingTests(host: Host): void {
  test('a recurring record is paused and resumed', async () => {
    const topic = await (await host.walrus(uses('paused-jobs'))).topic<string>('paused-jobs', JSON_CODEC)
    const { dueAt } = await topic.schedule('tick', { id: 'tick', everyMs: HOUR_MS })
    expect([await topic.pauseScheduled('tick'), await topic.pauseScheduled('other')]).toEqual([true, false])
    expect((await topic.scheduled()).records).toMatchObject([{ id: 'tick', isPaused: true }])
    expect(await topic.resumeScheduled('tick')).toBe(true)
    expect((await topic.scheduled()).records.map(listed)).toEqual([{ id: 'tick', dueAt }])
  })

  test('scheduled records are appended in order of due time, with their keys and headers', async () => {
    const walrus = await host.walrus(uses('later'))
    const topic = await walrus.topic<string>('later', JSON_CODEC)
    const nowMs = Date.now()
    const [last] = await Promise.all([
      topic.schedule('last', { afterMs: 200, key: 'k', headers: { n: 1 } }),
      topic.schedule('never', { at: new Date(nowMs + HOUR_MS) }),
      topic.schedule('second', { at: nowMs - 1 }),
      topic.schedule('first', { at: 0 }),
      topic.schedule(null, { at: nowMs - 1, key: 'gone' }),
    ])
    await untilPending(topic, 1)
    const records = []
    for await (const batch of topic.read())
      for (const { value, key, headers, timestamp } of batch)
        records.push({ value, key: key && Buffer.from(key).toString(), headers, timestamp })
    expect(records).toMatchObject([
      { value: 'first', key: null, headers: null },
      { value: 'second' },
      { value: null, key: 'gone' },
      { value: 'last', key: 'k', headers: { n: 1 } },
    ])
    expect(records[3].timestamp).toBeGreaterThanOrEqual(last.dueAt)
    expect((await walrus.topics()).map(({ name }) => name)).not.toContain('__walrus_scheduled')
  })

  test('cancelScheduled returns true only for a pending record of the same topic, and only the first time', async () => {
    const walrus = await host.walrus(uses('undone*'))
    const [topic, other] = await Promise.all(['undone', 'undone-too'].map((name) => walrus.topic(name, JSON_CODEC)))
    const [due, pending] = await Promise.all([topic.schedule(1, { at: 0 }), topic.schedule(2, { afterMs: HOUR_MS })])
    await untilPending(topic, 1)
    expect(await other.cancelScheduled(pending.id)).toBe(false)
    const ids = [due.id, pending.id, pending.id]
    expect(await Promise.all(ids.map((id) => topic.cancelScheduled(id)))).toEqual([false, true, false])
    await untilPending(topic, 0)
    expect(await valuesOf(topic)).toEqual([1])
  })

  test('pending records are listed in order of due time, with ids that can be passed to cancelScheduled', async () => {
    const walrus = await host.walrus(uses('listed*'))
    const [topic, other] = await Promise.all(['listed', 'listed-too'].map((name) => walrus.topic(name, JSON_CODEC)))
    const at = Date.now() + HOUR_MS
    const [last, first, gone] = await Promise.all([
      topic.schedule({ n: 2 }, { at: at + 2, key: 'k', headers: { h: 1 }, partition: 0 }),
      topic.schedule({ n: 1 }, { at }),
      topic.schedule(null, { at: at + 1, key: 'k' }),
    ])
    const { count, records } = await topic.scheduled()
    expect([first.status, last.status]).toEqual(['created', 'created'])
    expect([count, records]).toMatchObject([
      3,
      [
        { ...listed(first), partition: null, key: null, headers: null, value: { n: 1 } },
        { ...listed(gone), bytes: null, value: null },
        { ...listed(last), partition: 0, headers: { h: 1 }, value: { n: 2 } },
      ],
    ])
    expect(await topic.scheduled({ key: 'k', limit: 1 })).toMatchObject({ count: 3, records: [listed(gone)] })
    expect(await other.scheduled()).toEqual({ count: 0, records: [] })
    expect(await Promise.all(records.map(({ id }) => topic.cancelScheduled(id)))).toEqual([true, true, true])
    await expect(topic.scheduled({ limit: 10_001 })).rejects.toMatchObject({ field: 'limit' })
  })

  test('a backlog of scheduled records and a large scheduled record are appended once and in order', async () => {
    const topic = await (await host.walrus(uses('backlog'))).topic<number | string>('backlog', JSON_CODEC)
    const values = [...numbers(0, 5000), 'x'.repeat(8 * 1024 * 1024 - 2), 'end']
    await Promise.all(values.map((value) => topic.schedule(value, { at: 1 })))
    await untilPending(topic, 0)
    expect((await valuesOf(topic)).join() === values.join()).toBe(true)
  })

  test('a record is partitioned by its key when it falls due, unless it specifies a partition', async () => {
    const topic = await (await host.walrus({ admin: ['spread'] })).topic<number>('spread', JSON_CODEC)
    await topic.schedule(-1, { at: 0 })
    await untilPending(topic, 0)
    await topic.alter({ partitions: 3 })
    await Promise.all(numbers(0, 12).map((number) => topic.schedule(number, { at: 0, key: `${number}` })))
    await topic.schedule(12, { at: 0, key: '0', partition: 2 })
    await untilPending(topic, 0)
    const partitionOf = (number: number): number => (number === 12 ? 2 : partitionOfKey(Buffer.from(`${number}`), 3))
    for (const partition of [1, 2])
      expect(await valuesOf(topic, { partition })).toEqual(numbers(0, 13).filter((n) => partitionOf(n) === partition))
  })

  test('the scheduled records of a deleted topic do not reach a new topic with the same name', async () => {
    const walrus = await host.walrus({ admin: ['reborn'] })
    const old = await walrus.topic('reborn', JSON_CODEC)
    const { id, dueAt } = await old.schedule('old', { afterMs: 300 })
    await walrus.deleteTopic('reborn')
    const topic = await walrus.topic('reborn', JSON_CODEC)
    await expect(old.schedule('late', { at: 0 })).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
    expect(await topic.cancelScheduled(id)).toBe(false)
    await topic.schedule('new', { at: dueAt + 1 })
    await untilPending(topic, 0)
    expect(await valuesOf(topic)).toEqual(['new'])
  })

  test('an id names one pending record of its topic, which a later call keeps or replaces', async () => {
    const [walrus, second] = await Promise.all([host.walrus(uses('named*')), host.walrus(uses('named*'))])
    const [topic, other] = await Promise.all(['named', 'named-too'].map((name) => walrus.topic(name, JSON_CODEC)))
    const at = Date.now() + HOUR_MS
    const id = 'digest:ädä'
    const both = await Promise.all([topic, await second.topic('named')].map((each) => each.schedule(1, { id, at })))
    expect(both.map(({ status }) => status).sort()).toEqual(['created', 'kept'])
    expect(await topic.schedule(2, { id, at: 0 })).toEqual({ id, dueAt: at, status: 'kept' })
    expect(await other.schedule(3, { id, at })).toMatchObject({ status: 'created' })
    expect(await topic.schedule(4, { id, at: 5, replace: true })).toEqual({
      id,
      dueAt: 5,
      status: 'replaced',
    })
    await untilPending(topic, 0)
    expect(await topic.cancelScheduled(id)).toBe(false)
    expect(await topic.schedule(5, { id, at })).toMatchObject({ status: 'created' })
    expect((await topic.scheduled()).records).toMatchObject([{ id, value: 5 }])
    expect([await topic.runScheduled(id), await other.cancelScheduled(id), await other.runScheduled(id)]).toEqual([
      true,
      true,
      false,
    ])
    await untilPending(topic, 0)
    expect([await valuesOf(topic), await valuesOf(other)]).toEqual([[4, 5], []])
  })

  test('a recurring record is appended at each occurrence, and can be listed, run and removed', async () => {
    const topic = await (await host.walrus(uses('recurring'))).topic<string>('recurring', JSON_CODEC)
    const calendar = { cron: '0 2 1 1 *', timeZone: 'Europe/Berlin' }
    const yearly = await topic.schedule('yearly', { id: 'yearly', ...calendar, at: new Date('2100-06-01') })
    const dueAt = Date.parse('2101-01-01T01:00Z')
    expect(yearly).toEqual({ id: 'yearly', dueAt, status: 'created' })
    const at = Date.now() - 2.5 * HOUR_MS
    await topic.schedule('hourly', { id: 'hourly', everyMs: HOUR_MS, at, missed: 'each', headers: { n: 1 } })
    await topic.schedule('once', { afterMs: HOUR_MS })
    expect(await topic.runScheduled('yearly')).toBe(true)
    await untilPending(topic, 3)
    expect(await topic.scheduled({ recurring: true })).toMatchObject({
      count: 2,
      records: [
        { id: 'hourly', everyMs: HOUR_MS, missed: 'each', lastAt: at + 2 * HOUR_MS, dueAt: at + 3 * HOUR_MS },
        { ...listed(yearly), ...calendar, missed: 'one', value: 'yearly' },
      ],
    })
    const headers = []
    for await (const batch of topic.read()) for (const record of batch) headers.push(record.headers)
    expect(headers).toMatchObject([
      { n: 1, 'walrus-job': 'hourly', 'walrus-due': at + 2 * HOUR_MS },
      { 'walrus-job': 'yearly', 'walrus-manual': true },
    ])
    expect(await Promise.all(['hourly', 'yearly'].map((id) => topic.cancelScheduled(id)))).toEqual([true, true])
    expect(await topic.scheduled({ recurring: true })).toEqual({ count: 0, records: [] })
  })

  test('invalid scheduling requests are rejected immediately', async () => {
    const walrus = await host.walrus(uses('unscheduled*'))
    const topic = await walrus.topic<unknown>('unscheduled', { codec: 'utf8' })
    const owned = await walrus.topic('unscheduled-inbox', { owner: 'inbox' } as object)
    const refusals = await Promise.all(
      [
        topic.schedule('a', {}),
        topic.schedule('a', { at: 1, afterMs: 1 }),
        topic.schedule('a', { at: new Date(Number.NaN) }),
        topic.schedule('a', { afterMs: -1 }),
        topic.schedule('a', { at: 1, partition: 1 }),
        topic.schedule('a', { at: 1, key: 1 as never }),
        topic.schedule(1, { at: 1 }),
        topic.cancelScheduled(''),
        owned.schedule(new Uint8Array(1), { at: 1 }),
        walrus.topic('__walrus_scheduled'),
        topic.schedule('x'.repeat(8 * 1024 * 1024 + 1), { at: 1 }),
      ].map((call) => call.then(String, (error) => error.field ?? error.code)),
    )
    expect(refusals.join(' ')).toBe('at at at afterMs partition key value id topic topic RECORD_TOO_LARGE')
    expect((await topic.stats()).scheduled ?? 0).toBe(0)
  })

  if (host.kind !== 'secured cluster') return
  test('scheduling a record needs the right to produce to its topic', async () => {
    const { id } = await (await (await host.walrus(uses('theirs'))).topic('theirs', JSON_CODEC)).schedule(1, {
      afterMs: HOUR_MS,
    })
    const topic = await (await host.walrus({ produce: ['mine'], consume: ['theirs'] })).topic('theirs')
    await expect(topic.schedule(2, { at: 0 })).rejects.toMatchObject({ code: 'FORBIDDEN' })
    await expect(topic.cancelScheduled(id)).rejects.toMatchObject({ code: 'FORBIDDEN' })
    await expect(topic.runScheduled(id)).rejects.toMatchObject({ code: 'FORBIDDEN' })
    expect((await topic.scheduled()).records).toMatchObject([{ id }])
    const blind = await (await host.walrus({ produce: ['theirs'] })).topic('theirs')
    await expect(blind.scheduled()).rejects.toMatchObject({ code: 'FORBIDDEN' })
    await untilPending(topic, 1)
  })
}
