import { expect, test } from 'vitest'
import { defineJournaledActor, type SubscribedRecord, type Topic } from 'walrus-log'
import { activeTraceId, Sdk, traceIdOf } from '../../packages/actors/test/tracing/sdk.js'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { numbers } from '../../packages/cluster/test/support/numbers.js'
import { type Host, programUrl } from './hosts.js'

/** The trace id of each record, indexed by the record's value. */
async function traceIdsOf(topic: Topic<number>): Promise<(string | undefined)[]> {
  const ids: (string | undefined)[] = []
  for await (const batch of topic.read()) for (const record of batch) ids[record.value] = traceIdOf(record)
  return ids
}

export function tracingTests(host: Host): void {
  const rights = {
    admin: ['traced*'],
    produce: ['traced*'],
    consume: ['traced*'],
    group: ['traced', 'entities', 'walrus-redrive'],
  }

  test("a trace follows its record through retries, dead-lettering and a redrive, and into the handler's appends", async () => {
    const sdk = new Sdk()
    const walrus = await host.walrus(rights)
    const jobs = await walrus.topic<number>('traced-jobs', { codec: 'json' })
    const results = await walrus.topic<number>('traced-results', { codec: 'json' })
    const id = await sdk.request('request', () => jobs.producer().append(0))
    const options = { retryMs: [1], deadLetters: 'traced-dead' }
    await jobs.consumer('traced', { follow: false }).each(() => Promise.reject(new RangeError('no')), options)
    const dead = await walrus.topic<number>('traced-dead')
    await sdk.request('operator', () => dead.redrive())
    await jobs.consumer('traced', { follow: false }).each(({ value }) => results.producer().append(value))

    expect([await traceIdsOf(dead), await traceIdsOf(results)]).toEqual([[id], [id]])
    const attempts = sdk.named('process traced-jobs')
    expect(attempts.map(({ attributes }) => attributes['error.type'])).toEqual(['RangeError', 'RangeError', undefined])
    for (const attempt of attempts) {
      expect(sdk.pathOf(attempt)).toEqual(['request', 'append traced-jobs', 'process traced-jobs'])
      expect(attempt).toMatchObject({
        links: [{ context: { traceId: id } }],
        attributes: { 'messaging.consumer.group.name': 'traced' },
      })
    }
  })

  test('a scheduled record continues only the trace in which it was scheduled', async () => {
    const sdk = new Sdk()
    const topic = await (await host.walrus(rights)).topic<number>('traced-later', { codec: 'json' })
    const schedule = async (value: number): Promise<undefined> => void (await topic.schedule(value, { afterMs: 1 }))
    const ids = await Promise.all([
      sdk.request('one', () => schedule(0)),
      schedule(1),
      sdk.request('two', () => schedule(2)),
    ])
    await until('all are appended', async () => Object.keys(await traceIdsOf(topic)).length === ids.length)
    expect(await traceIdsOf(topic)).toEqual(ids)
    expect(sdk.named('schedule traced-later').map((span) => sdk.pathOf(span)[0])).toEqual(['one', 'two'])
  })

  test('each occurrence of a recurring record has a trace of its own', async () => {
    const sdk = new Sdk()
    const topic = await (await host.walrus(rights)).topic<number>('traced-recurring', { codec: 'json' })
    const options = { id: 'job', everyMs: 100, missed: 'each' } as const
    const declared = await sdk.request('start', async () => void (await topic.schedule(0, options)))
    await until('three are appended', async () => (await topic.stats()).records >= 3)
    await topic.cancelScheduled('job')
    const ids: unknown[] = []
    await topic.consumer('traced', { follow: false }).each(() => void ids.push(activeTraceId()))
    expect(ids.length).toBeGreaterThan(1)
    expect(new Set([...ids, declared, undefined]).size).toBe(ids.length + 2)
  })

  test('an entity command keeps the trace of the ask or record that caused it, even in the callback that runs after persist', async () => {
    const sdk = new Sdk()
    const walrus = await host.walrus(rights)
    const seen: unknown[] = []
    const note = (number: number) => (): void => {
      seen[number] = activeTraceId()
    }
    const definition = defineJournaledActor<
      { add(number: number): void; onRecords(records: SubscribedRecord<number>[]): void },
      number,
      number
    >({
      initial: 0,
      apply: (count: number, _number: number) => count + 1,
      commands: (_context, { persist }) => ({
        add: (number: number) => persist(number, note(number)),
        async onRecords([{ value }]: SubscribedRecord<number>[]) {
          await undefined
          return persist(value, note(value))
        },
      }),
    })
    await using entities = await walrus.entities(definition, { topic: 'traced-entities', partitions: 1 })
    const source = await walrus.topic<number>('traced-source', { codec: 'json' })
    await using _subscription = await walrus.subscribe(source, entities, { group: 'traced' })
    const producer = source.producer()
    const send = async (number: number): Promise<undefined> => {
      const key = `key ${number % 2}`
      await (number < 6
        ? entities.get(key).ask.with({ timeoutMs: 60_000 }).add(number)
        : producer.append(number, { key }))
    }
    const ids = await Promise.all(
      numbers(0, 12).map((n) => (n % 3 === 2 ? send(n) : sdk.request('request', () => send(n)))),
    )
    await until('all commands are done', async () => Object.keys(seen).length === ids.length)

    expect(seen).toEqual(ids)
    expect(await traceIdsOf(await walrus.topic('traced-entities'))).toEqual(ids)
    expect(sdk.pathOf(sdk.named('process add')[0])).toEqual(['request', 'ask add', 'process add'])
    expect(sdk.pathOf(sdk.named('process onRecords')[0])).toEqual([
      'request',
      'append traced-source',
      'process traced-source',
      'process onRecords',
    ])
  })

  test("an entity's events carry the trace even if the entity's thread has no OpenTelemetry SDK", async () => {
    const sdk = new Sdk()
    const walrus = await host.walrus(rights)
    await using accounts = await walrus.entities<typeof import('./programs/account.js')>(programUrl('account'), {
      topic: 'traced-accounts',
      partitions: 1,
      threads: 1,
    })
    const deposit = async (cents: number): Promise<undefined> =>
      void (await accounts.get('key').ask.with({ timeoutMs: 60_000 }).deposit(cents))
    const ids = await Promise.all([
      sdk.request('one', () => deposit(0)),
      deposit(1),
      sdk.request('two', () => deposit(2)),
    ])
    expect(await traceIdsOf(await walrus.topic('traced-accounts'))).toEqual(ids)
  })
}
