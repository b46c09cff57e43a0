import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { context, defaultTextMapGetter, ROOT_CONTEXT, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api'
import { W3CTraceContextPropagator } from '@opentelemetry/core'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import {
  type ActorRef,
  defineActor,
  defineJournaledActor,
  inTraceOf,
  type LogRecord,
  type SubscribedRecord,
  type Topic,
  Walrus,
  withTestKit,
} from '#actors/index.js'
import { parseTrace } from '#actors/runtime/tracing/trace-headers.js'
import { program, run } from '../system/program.js'
import { activeTraceId, Sdk, traceIdOf } from './sdk.js'

const TRACE_ID = '0af7651916cd43dd8448eb211c80319c'
const TRACEPARENT = `00-${TRACE_ID}-b7ad6b7169203331-01`
const MALFORMED = [
  '',
  5,
  { a: 1 },
  TRACEPARENT.toUpperCase(),
  TRACEPARENT.slice(0, -1),
  `${TRACEPARENT}-more`,
  `${TRACEPARENT}\n`,
  `ff${TRACEPARENT.slice(2)}`,
  `00-${'0'.repeat(32)}-b7ad6b7169203331-01`,
  `00-${TRACE_ID}-${'0'.repeat(16)}-01`,
]

const directory = mkdtempSync(join(tmpdir(), 'walrus-tracing-'))
let walrus: Walrus
let topics = 0
beforeAll(async () => {
  walrus = await Walrus.open(directory, { writerThreadsMax: 1 })
})
afterAll(async () => {
  await walrus.close()
  rmSync(directory, { recursive: true })
})

const newTopic = () => walrus.topic<unknown>(`topic-${topics++}`, { codec: 'json' })

async function recordsOf(topic: Topic<unknown>): Promise<LogRecord<unknown>[]> {
  const records: LogRecord<unknown>[] = []
  for await (const batch of topic.read()) records.push(...batch.copy())
  return records
}

describe('trace headers', () => {
  test.each(MALFORMED)('%j is not a valid traceparent', (traceparent) => {
    expect(parseTrace(traceparent, 'a=b')).toBeUndefined()
  })

  test('binary headers from Kafka clients continue their trace', async () => {
    new Sdk()
    const topic = await newTopic()
    const headers = { traceparent: Buffer.from(TRACEPARENT), tracestate: Buffer.from('a=b') }
    await topic.producer().append(1, { headers })
    const seen: unknown[] = []
    await topic.consumer('bytes', { follow: false }).each(() => {
      seen.push(activeTraceId(), trace.getActiveSpan()?.spanContext().traceState?.serialize())
    })
    expect(seen).toEqual([TRACE_ID, 'a=b'])
  })

  test('the known fields of a newer traceparent version are parsed, and an invalid tracestate is dropped without dropping the traceparent', () => {
    const traceparent = TRACEPARENT
    expect(parseTrace(`01${traceparent.slice(2)}-more`, 'a=b , ,c@d=e')).toEqual({
      traceparent,
      tracestate: 'a=b,c@d=e',
    })
    for (const state of ['', 'a', 'a=b=c', 'a=é', `a=${'b'.repeat(600)}`, 7])
      expect(parseTrace(traceparent, state)).toEqual({ traceparent })
  })
})

describe('a producer', () => {
  test('adds the trace context in every append and send method, even if the SDK is registered after the producer was created', async () => {
    const topic = await newTopic()
    const producer = topic.producer()
    const sdk = new Sdk()
    const id = await sdk.request('request', async () => {
      await producer.append(0, { key: 'key', headers: { own: 1 } })
      await producer.appendBatch([1, 2])
      while (!producer.send(3)) await producer.ready()
      while (!producer.sendEncoded(Buffer.from('4'))) await producer.ready()
      await topic.producer({ trace: false }).append(5)
    })
    await producer.append(6)
    const records = (await recordsOf(topic)).sort((one, other) => Number(one.value) - Number(other.value))
    expect(records.map(traceIdOf)).toEqual([id, id, id, id, id, undefined, undefined])
    expect(records[0].toJSON()).toMatchObject({ key: 'key', headers: { own: 1 } })
    expect(records[6].headers).toBeNull()
    const [single, batch, ...others] = sdk.named(`append ${topic.name}`)
    expect(others).toEqual([])
    expect(single.kind).toBe(SpanKind.PRODUCER)
    expect(single.attributes).toEqual({
      'messaging.system': 'walrus',
      'messaging.operation.name': 'append',
      'messaging.operation.type': 'send',
      'messaging.destination.name': topic.name,
      'messaging.destination.partition.id': '0',
      'messaging.walrus.offset': 0,
    })
    expect(batch.attributes['messaging.batch.message_count']).toBe(2)
    const extracted = new W3CTraceContextPropagator().extract(ROOT_CONTEXT, records[0].headers, defaultTextMapGetter)
    expect(trace.getSpanContext(extracted)?.spanId).toBe(single.spanContext().spanId)
  })

  test('keeps a traceparent that the application has set, and the other options', async () => {
    const topic = await newTopic()
    const sdk = new Sdk()
    await topic.producer().append(0, { key: 'key', timestamp: 1234 })
    const [first] = await recordsOf(topic)
    const id = await sdk.request('request', async () => {
      await topic.producer().append(1, { headers: { traceparent: TRACEPARENT } })
      const options = { key: first.key, timestamp: first.timestamp }
      await expect(topic.append(2, Object.create(options))).rejects.toMatchObject({ field: 'options' })
      await topic.producer().append(2, options)
    })
    const [, own, copy] = await recordsOf(topic)
    expect(own.headers).toEqual({ traceparent: TRACEPARENT })
    expect(sdk.spans[0]).toMatchObject({ kind: SpanKind.CLIENT, links: [{ context: { traceId: TRACE_ID } }] })
    expect([traceIdOf(copy), copy.toJSON().key, copy.timestamp]).toEqual([id, 'key', 1234])
  })

  test('rejects invalid options inside a trace too, and records the error in its span', async () => {
    const producer = (await newTopic()).producer()
    const sdk = new Sdk()
    const bad = [null, 5, { headers: 'text' }, { headers: [1] }, { headers: new Date() }, { key: 5 }]
    await sdk.request('request', async () => {
      for (const options of bad)
        await expect(producer.append(1, options as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    })
    const failed = { status: { code: SpanStatusCode.ERROR }, attributes: { 'error.type': 'INVALID_ARGUMENT' } }
    expect(sdk.spans.slice(0, -1)).toMatchObject(bad.map(() => failed))
  })
})

describe('a consumer', () => {
  test("handles a record with a malformed or missing traceparent outside any trace, including the caller's", async () => {
    const topic = await newTopic()
    const producer = topic.producer()
    const given = [TRACEPARENT, ...MALFORMED, undefined]
    for (const traceparent of given) await producer.append(0, { headers: { traceparent } })
    const sdk = new Sdk()
    const seen: unknown[] = []
    await sdk.request('startup', () =>
      topic.consumer('group', { follow: false }).each(() => void seen.push(activeTraceId()), { parallel: 1 }),
    )
    expect(seen).toEqual(given.map((_, index) => (index === 0 ? TRACE_ID : undefined)))
  })

  test('propagates tracestate and the decision not to sample', async () => {
    const [from, to] = [await newTopic(), await newTopic()]
    const traceparent = `${TRACEPARENT.slice(0, -2)}00`
    await from.producer().append(0, { headers: { traceparent, tracestate: 'a=b,c=d' } })
    const sdk = new Sdk()
    await from.consumer('group', { follow: false }).each(() => to.producer().append(0))
    expect((await recordsOf(to))[0].headers).toEqual({
      traceparent: expect.stringMatching(`^00-${TRACE_ID}-.{16}-00$`),
      tracestate: 'a=b,c=d',
    })
    expect(sdk.spans).toEqual([])
  })

  test("can enter each record's trace with inTraceOf when it reads batches", async () => {
    const topic = await newTopic()
    const sdk = new Sdk()
    const id = await sdk.request('request', () => topic.producer().append(0))
    await topic.producer().append(1)
    const records = await recordsOf(topic)
    await sdk.request('reader', () => {
      expect(records.map((record) => inTraceOf(record, activeTraceId))).toEqual([id, undefined])
      inTraceOf(records[0], () => {
        trace.getActiveSpan()!.setAttribute('a', 1).addEvent('event').end()
        trace.getTracer('test').startSpan('own', {}, context.active()).end()
      })
    })
    expect(sdk.pathOf(sdk.named('own')[0])).toEqual(['request', `append ${topic.name}`, 'own'])
    expect(() => inTraceOf(records[0], 5 as never)).toThrow('run must be a function')
  })

  test("delivers records without a trace outside the subscriber's trace", async () => {
    const topic = await newTopic()
    await topic.producer().append(0)
    const sdk = new Sdk()
    const seen: unknown[] = []
    const actor = await walrus.spawn(
      defineActor(() => ({ onRecords: (_: SubscribedRecord[]) => void seen.push(activeTraceId()) })),
    )
    await sdk.request('startup', async () => {
      const subscription = await walrus.subscribe(topic, actor, { group: 'group' })
      await expect.poll(() => seen.length).toBe(1)
      await subscription.stop()
    })
    expect(seen).toEqual([undefined])
  })

  test("links a subscription's batch span to the traces of its records, and continues a trace only if all the records share it", async () => {
    const topic = await newTopic()
    const sdk = new Sdk()
    const producer = topic.producer()
    const ids = [
      await sdk.request('both', () => producer.appendBatch([0, 1])),
      await sdk.request('third', () => producer.append(2)),
      await sdk.request('fourth', () => producer.append(3)),
    ]
    const seen: unknown[] = []
    const actor = await walrus.spawn(
      defineActor(() => ({ onRecords: (_: SubscribedRecord[]) => void seen.push(activeTraceId()) })),
    )
    const subscription = await walrus.subscribe(topic, actor, { group: 'group', recordsMax: 2 })
    await expect.poll(() => seen.length).toBe(2)
    await subscription.stop()
    expect(seen).toEqual([ids[0], expect.stringMatching(/^.{32}$/)])
    expect(ids).not.toContain(seen[1])
    const linked = sdk.named(`process ${topic.name}`).map(({ links }) => links.map(({ context }) => context.traceId))
    expect(linked).toEqual([[ids[0], ids[0]], ids.slice(1)])
  })
})

describe('a transaction', () => {
  const tracesOf = async (topic: Topic<unknown>) =>
    (await recordsOf(topic)).map((record) => [record.value, traceIdOf(record)]).sort()

  /** Appends the values 0 to 3. The even ones each have their own trace, and the odd ones have none. */
  async function tracedInputs(sdk: Sdk) {
    const from = await newTopic()
    const producer = from.producer()
    for (const value of [0, 1, 2, 3])
      await (value % 2 ? producer.append(value) : sdk.request('request', () => producer.append(value)))
    const traces = await tracesOf(from)
    expect(new Set(traces.map(([, id]) => id)).size).toBe(3)
    return { from, traces }
  }

  test("gives its records the caller's trace, and keeps their own headers", async () => {
    const [one, other] = [await newTopic(), await newTopic()]
    const sdk = new Sdk()
    const id = await sdk.request('request', () =>
      walrus.transaction(async (tx) => {
        tx.append(one, 0, { key: 'key', headers: { own: 1 }, timestamp: 1234, partition: 0 })
        await new Promise((resolve) => setImmediate(resolve))
        tx.append(other, 1)
        tx.append(other, 2, { headers: { traceparent: TRACEPARENT } })
      }),
    )
    await walrus.transaction((tx) => tx.append(other, 3))
    expect((await recordsOf(one))[0].toJSON()).toMatchObject({ key: 'key', headers: { own: 1 }, timestamp: 1234 })
    expect([...(await tracesOf(one)), ...(await tracesOf(other))]).toEqual([
      [0, id],
      [1, id],
      [2, TRACE_ID],
      [3, undefined],
    ])
  })

  test("of transform continues each input's own trace, also if the calls overlap", async () => {
    const sdk = new Sdk()
    const [{ from, traces }, to] = [await tracedInputs(sdk), await newTopic()]
    const running: (() => void)[] = []
    await sdk.request('startup', () =>
      from.consumer('stage', { follow: false }).transform(
        async ({ value }, tx) => {
          // The last call resumes all four, in reverse order.
          await new Promise<void>((resolve) => {
            if (running.unshift(resolve) === 4) for (const resume of running) resume()
          })
          tx.append(to, value)
        },
        { parallel: 4 },
      ),
    )
    expect(await tracesOf(to)).toEqual(traces)
    const output = (await recordsOf(to)).find(({ value }) => value === 0)!
    const parent = sdk.spans.find((span) => String(output.headers!['traceparent']).includes(span.spanContext().spanId))
    expect(sdk.pathOf(parent!)).toEqual(['request', `append ${from.name}`, `process ${from.name}`])
  })

  test("of transform continues each input's own trace even if its thread has no SDK", async () => {
    const sdk = new Sdk()
    const [{ from, traces }, to] = [await tracedInputs(sdk), await newTopic()]
    const url = new URL('./relay.actor.js', import.meta.url)
    const relay = (await walrus.spawn(url, { placement: 'pinned' })) as ActorRef<{
      transform(from: string, to: string): void
    }>
    await relay.ask.with({ timeoutMs: Number.POSITIVE_INFINITY }).transform(from.name, to.name)
    await walrus.stop(relay)
    expect(await tracesOf(to)).toEqual(traces)
    expect(sdk.named(`process ${from.name}`)).toEqual([])
  })

  test("of transform keeps a dead letter's trace, and records each failed attempt in a span", async () => {
    const sdk = new Sdk()
    const [{ from, traces }, dead] = [await tracedInputs(sdk), await newTopic()]
    const fail = () => Promise.reject(new RangeError('no'))
    await sdk.request('startup', () =>
      from.consumer('stage', { follow: false }).transform(fail, { retryMs: [0], deadLetters: dead.name }),
    )
    expect(await tracesOf(dead)).toEqual(traces)
    expect(sdk.named(`process ${from.name}`).map(({ attributes }) => attributes['error.type'])).toEqual(
      Array(4).fill('RangeError'),
    )
  })
})

describe('an actor', () => {
  const noter = defineActor(() => ({ note: (...args: unknown[]) => [activeTraceId(), ...args] }))
  type Relay = ActorRef<{ relay(to: unknown, ...args: unknown[]): unknown[]; copy(from: string, to: string): void }>
  const spawnRelay = (): Promise<Relay> =>
    walrus.spawn(new URL('./relay.actor.js', import.meta.url), { placement: 'shared' }) as Promise<Relay>

  test("handles each message in the sender's trace, and runs hooks and timers outside any trace", async () => {
    const sdk = new Sdk()
    const seen: Record<string, unknown> = {}
    const see = (name: string): void => {
      seen[name] = activeTraceId()
    }
    let id = ''
    const definition = defineActor(({ timers }) => ({
      onStart: () => see('start'),
      see,
      later: () => timers.once('timer', 1, () => see('timer')),
    }))
    await sdk.request('spawn', async () => {
      const actor = await walrus.spawn(definition)
      id = await sdk.request('request', () => {
        actor.tell.see('told')
        context.with(ROOT_CONTEXT, () => actor.tell.see('untraced'))
        return actor.ask.later()
      })
    })
    await expect.poll(() => 'timer' in seen).toBe(true)
    expect(seen).toStrictEqual({ start: undefined, told: id, untraced: undefined, timer: undefined })
    expect(sdk.pathOf(sdk.named('process later')[0])).toEqual(['request', 'ask later', 'process later'])
  })

  test("records a synchronous or asynchronous failure in both its own span and the ask's span", async () => {
    const sdk = new Sdk()
    const definition = defineActor(() => ({
      now() {
        throw new RangeError('now')
      },
      later: () => Promise.reject(new TypeError('later')),
    }))
    for (const method of ['now', 'later', 'unknown'] as const) {
      const actor = await walrus.spawn(definition, { supervision: { onFailure: 'resume' } })
      await sdk.request('request', () => expect(actor.ask[method as 'now']()).rejects.toThrow())
    }
    const failed = sdk.spans.filter(({ status }) => status.code === SpanStatusCode.ERROR)
    expect(Object.fromEntries(failed.map(({ name, attributes }) => [name, attributes['error.type']]))).toEqual({
      'process now': 'RangeError',
      'ask now': 'ACTOR_FAILED',
      'process later': 'TypeError',
      'ask later': 'ACTOR_FAILED',
      'process unknown': 'UNKNOWN_MESSAGE',
      'ask unknown': 'UNKNOWN_MESSAGE',
    })
  })

  test('propagates the trace of each ask even if its thread has no SDK', async () => {
    const sdk = new Sdk()
    const [relay, to] = [await spawnRelay(), await walrus.spawn(noter)]
    const answers: unknown[] = []
    const ask = async (index: number): Promise<void> => {
      answers[index] = await relay.ask.relay(to, index, new Uint8Array([7]))
    }
    const ids = await Promise.all(
      [0, 1, 2, 3].map((index) => (index % 2 ? ask(index) : sdk.request('request', () => ask(index)))),
    )
    expect(answers).toEqual(ids.map((id, index) => [id, index, new Uint8Array([7])]))
    expect(sdk.pathOf(sdk.named('process note')[0])).toEqual(['request', 'ask relay', 'process note'])
  })

  test('propagates the trace of each record even if its thread has no SDK', async () => {
    const sdk = new Sdk()
    const from = await newTopic()
    const id = await sdk.request('request', () => from.producer().append(0))
    await from.producer().append(1)
    const relay = await spawnRelay()
    await sdk.request('copy', () => relay.ask.with({ timeoutMs: Number.POSITIVE_INFINITY }).copy(from.name, 'copies'))
    const copies = await recordsOf(await walrus.topic('copies'))
    expect(copies.map((record) => [record.value, traceIdOf(record)]).sort()).toEqual([
      [0, id],
      [1, undefined],
    ])
  })

  test('that has a journal stores the trace with its events, and continues the trace once they are durable', async () => {
    const sdk = new Sdk()
    const counter = defineJournaledActor<{ add(by: number): unknown; total(): number }, number, number>({
      initial: 0,
      apply: (total: number, by: number) => total + by,
      snapshotEvery: 2,
      commands: (_context, { persist, state }) => ({
        add: (by: number) => persist(by, activeTraceId),
        total: () => state(),
      }),
    })
    const actor = await walrus.spawn(counter, { name: 'counter' })
    const answers: unknown[] = []
    const add = async (index: number): Promise<void> => {
      answers[index] = await actor.ask.add(index)
    }
    const ids = await Promise.all([sdk.request('one', () => add(0)), sdk.request('two', () => add(1)), add(2)])
    expect(answers).toEqual(ids)
    await walrus.stop(actor)
    const records = await recordsOf(await walrus.topic('journal.counter'))
    expect(records.map(traceIdOf)).toEqual([ids[0], ids[1], undefined, undefined])
    expect(await (await walrus.spawn(counter, { name: 'counter' })).ask.total()).toBe(3)
  })
})

test('entity commands that become durable together continue in their own traces, and one-off reminders run outside any trace', async () => {
  const sdk = new Sdk()
  const reminded: unknown[] = []
  const definition = defineJournaledActor<{ add(): unknown; due(): void }, number, number>({
    initial: 0,
    apply: (total, by) => total + by,
    commands: (_context, { persist, remind }) => ({
      add() {
        remind('due', { afterMs: 1 }).due()
        return persist(1, activeTraceId)
      },
      due: () => void reminded.push(activeTraceId()),
    }),
  })
  await using entities = await walrus.entities(definition, { topic: 'entities', partitions: 1 })
  const answers: unknown[] = []
  const add = async (index: number): Promise<void> => {
    answers[index] = await entities.get(`key ${index}`).ask.with({ timeoutMs: 60_000 }).add()
  }
  const ids = await Promise.all([0, 1, 2, 3].map((index) => sdk.request('request', () => add(index))))
  expect(answers).toEqual(ids)
  await expect.poll(() => reminded).toStrictEqual(ids.map(() => undefined))
  const spans = ['ask add', 'process add'].map((name) =>
    sdk.named(name).find((span) => span.spanContext().traceId === ids[0]),
  )
  const attributes = { 'messaging.walrus.entity.type': 'entities', 'messaging.walrus.entity.key': 'key 0' }
  expect(spans).toMatchObject([{ attributes }, { attributes }])
})

test.each([{ cron: '0 * * * *' }, { everyMs: 3_600_000 }])(
  'each occurrence of a reminder starts a trace (%j)',
  (options) =>
    withTestKit(async (kit) => {
      const sdk = new Sdk()
      const definition = defineJournaledActor<{ start(): void; due(): void }, number, number>({
        initial: 0,
        apply: (total, by) => total + by,
        commands: (_context, { persist, remind }) => ({
          start: () => remind('x', options).due(),
          due: () => persist(1),
        }),
      })
      const entities = await kit.walrus.entities(definition, { topic: 'entities', partitions: 1 })
      const id = await sdk.request('request', () => entities.get('a').ask.start())
      await kit.advance(2.5 * 3_600_000)
      const spans = sdk.named('process due')
      expect(spans.map((span) => sdk.pathOf(span))).toEqual([0, 1].map(() => ['remind due', 'process due']))
      const ids = spans.map((span) => span.spanContext().traceId)
      expect(new Set([id, ...ids]).size).toBe(3)
      expect((await recordsOf(await kit.walrus.topic('entities'))).map(traceIdOf)).toEqual(ids)
    }),
)

test('the span of a handler that times out ends with the timeout error, even if the handler never returns', async () => {
  const sdk = new Sdk()
  const topic = await newTopic()
  await sdk.request('request', () => topic.producer().append(1))
  const each = topic.consumer('group', { follow: false }).each(() => new Promise(() => {}), { timeoutMs: 10 })
  await expect(each).rejects.toMatchObject({ code: 'HANDLER_TIMEOUT' })
  expect(sdk.named(`process ${topic.name}`)).toMatchObject([
    { status: { code: SpanStatusCode.ERROR }, attributes: { 'error.type': 'HANDLER_TIMEOUT' } },
  ])
})

test.each(['evented', 'blocking'] as const)('a thread exports its batched spans before it ends (%s)', async (loop) => {
  const sdk = new Sdk()
  const file = join(directory, `spans of ${loop}`)
  const url = new URL('./batching.actor.js', import.meta.url)
  const actor = (await walrus.spawn(url, { placement: 'pinned', loop, args: file })) as ActorRef<{ work(): void }>
  await sdk.request('request', () => actor.ask.with({ timeoutMs: 60_000 }).work())
  await walrus.stop(actor)
  await expect.poll(() => existsSync(file) && readFileSync(file, 'utf8')).toBe('process work')
})

test('without an SDK, no OpenTelemetry module is loaded, no header is added, and no context is tracked', () => {
  const url = program({
    'hooks.js': `
      import { writeSync } from 'node:fs'
      export function resolve(specifier, context, next) {
        if (/opentelemetry\\//.test(specifier)) writeSync(1, 'imports ' + specifier)
        return next(specifier, context)
      }`,
    'main.js': `
      import { AsyncLocalStorage } from 'node:async_hooks'
      import { createRequire, register } from 'node:module'
      register('./hooks.js', import.meta.url)
      let contexts = 0
      const { run } = AsyncLocalStorage.prototype
      AsyncLocalStorage.prototype.run = function (...args) { contexts++; return run.apply(this, args) }
      const { Walrus, defineActor } = await import('walrus-log')
      const walrus = await Walrus.open('./data', { writerThreadsMax: 1 })
      const topic = await walrus.topic('topic', { codec: 'json' })
      const actor = await walrus.spawn(defineActor(() => ({ echo: (headers) => headers })))
      await topic.producer().append(1)
      await topic.consumer('group', { follow: false }).each(async ({ headers }) => console.log(await actor.ask.echo(headers)))
      await walrus.close()
      console.log(contexts, Object.keys(createRequire(import.meta.url).cache).filter((file) => file.includes('@opentelemetry')))`,
  })
  expect(run(['--no-deprecation'], url('main.js'))).toEqual(['null\n0 []', ''])
})
