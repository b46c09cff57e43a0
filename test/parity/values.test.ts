import { expect, test } from 'vitest'
import {
  defineActor,
  defineJournaledActor,
  type JournaledOptions,
  type LogRecord,
  type ReceivedRecord,
} from 'walrus-log'
import { numbers, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { commonPlaces, compare } from './places.js'

// A value returns as it was stored, or is refused.

const places = commonPlaces()

const brackets = (levels: number): string => '['.repeat(levels) + ']'.repeat(levels)
const textOf = (bytes: Uint8Array | null): string => Buffer.from(bytes!).toString()

test('the bytes that records return stay valid, and web APIs accept them', async () => {
  const count = 60
  const bytesOf = (index: number) => Buffer.alloc(100_000, `${index} `)
  const seen = await compare(places(), async ({ walrus }, see) => {
    const topic = await walrus.topic<Uint8Array<ArrayBuffer>>('kept')
    await Promise.all(numbers(0, count).map((index) => topic.append(bytesOf(index), { key: `${index}` })))
    const kept = []
    for await (const batch of topic.read()) for (const { key, value, bytes } of batch) kept.push({ key, value, bytes })
    const consumer = topic.consumer('keeper', { follow: false, checkpoint: { every: count } })
    for await (const { key, value, bytes } of consumer) kept.push({ key, value, bytes })
    const intact = kept.filter(({ key, value, bytes }, at) => {
      const expected = bytesOf(at % count)
      return textOf(key) === `${at % count}` && expected.equals(value) && expected.equals(bytes!)
    })
    await see('intact', () => intact.length)
    await see('response', async () => (await new Response(intact[1].value).text()).slice(0, 4))
  })
  expect(seen).toEqual({ intact: 2 * count, response: '1 1 ' })
})

test('a queue refuses what json would drop, and keeps the digits of a large integer', async () => {
  const id = 1234567890123456789n
  const seen = await compare(places(), async ({ walrus }, see) => {
    const queue = await walrus.queue<{ id?: bigint; tags?: unknown }, unknown>('exact')
    await using _worker = queue.work((input) => (input.id === undefined ? { tags: new Set([1]) } : input.id + 1n))
    await see('input', () => queue.add({ tags: new Set([1]) }))
    await see('result', async () => queue.result((await queue.add({})).id))
    await see('sum', async () => (await queue.result((await queue.add({ id })).id)) === id + 1n)
    await see('stored', async () => (await valuesOf(queue.topic)).some((input) => input.id === id))
  })
  expect(seen).toEqual({
    input: 'rejects INVALID_ARGUMENT value.tags',
    result: 'rejects JOB_FAILED',
    sum: true,
    stored: true,
  })
})

test('a journal and an entity refuse an event that is an instance of a class', async () => {
  class Deposit {
    cents = 500
  }
  const options: JournaledOptions<
    { deposit(isPlain: boolean): Promise<number>; balance(): number },
    number,
    Deposit,
    undefined
  > = {
    initial: 0,
    apply: (cents: number, event: Deposit) => cents + event.cents,
    commands: (_context, { persist, state }) => ({
      deposit: (isPlain: boolean) => persist(isPlain ? { cents: 1 } : new Deposit(), (cents) => cents),
      balance: () => state(),
    }),
  }
  const account = defineJournaledActor(options)
  const causeOf = (asking: Promise<unknown>) => asking.catch((error) => String(error.cause ?? error))
  const seen = await compare(places(), async ({ walrus }, see) => {
    const entities = await walrus.entities(account, { topic: 'accounts', partitions: 1 })
    const refs = { actor: await walrus.spawn(account, { name: 'account' }), entity: entities.get('ada') }
    for (const [name, ref] of Object.entries(refs)) {
      await see(`${name} plain`, () => ref.ask.deposit(true))
      await see(name, async () => /value is an instance of Deposit/.test(String(await causeOf(ref.ask.deposit(false)))))
    }
    await see('balance', () => refs.entity.ask.balance())
  })
  expect(seen).toEqual({ 'actor plain': 1, actor: true, 'entity plain': 1, entity: true, balance: 1 })
})

test('a value beyond the limit on nesting is refused, and subscriptions deliver any that is already stored', async () => {
  const stored = [brackets(500), brackets(20_000), '{"__proto__":"\\ud83c"}', '"last"']
  const shapeOf = ({ value, headers }: ReceivedRecord): unknown => {
    let levels = 0
    for (let inner = value; Array.isArray(inner); inner = inner[0]) levels++
    return [levels || JSON.stringify(value), headers?.['n']]
  }
  const seen = await compare(places(), async ({ walrus }, see) => {
    const topic = await walrus.topic<unknown>('nested', { codec: 'json' })
    await see('too deep', () => topic.append(JSON.parse(brackets(501))))
    const producer = topic.producer()
    await producer.append(JSON.parse(stored[0]), { key: 'k', headers: { n: 0 } })
    for (const n of [1, 2, 3])
      while (!producer.sendEncoded(Buffer.from(stored[n]), { key: 'k', headers: { n } })) await producer.ready()
    await producer.close()
    for (const kind of ['actor', 'entities']) {
      const { promise, resolve } = Promise.withResolvers()
      const shapes: unknown[] = []
      const onRecords = (records: ReceivedRecord[]): void => {
        for (const record of records) if (shapes.push(shapeOf(record)) === stored.length) resolve(shapes)
      }
      const options: JournaledOptions<{ onRecords(records: ReceivedRecord[]): void }, number, number, undefined> = {
        initial: 0,
        apply: () => 0,
        commands: () => ({ onRecords }),
      }
      const stateless = defineJournaledActor(options)
      await using subscription = await (kind === 'actor'
        ? walrus.subscribe(topic, await walrus.spawn(defineActor(() => ({ onRecords }))), { group: kind })
        : walrus.subscribe(topic, await walrus.entities(stateless, { topic: 'readers', partitions: 1 }), {
            group: kind,
          }))
      await see(kind, () => Promise.race([promise, subscription.ended.then(({ error }) => String(error))]))
    }
  })
  const shapes = [500, 20_000, stored[2], stored[3]].map((shape, n) => [shape, n])
  expect(seen).toEqual({ 'too deep': 'rejects INVALID_ARGUMENT value', actor: shapes, entities: shapes })
})

test('a handler that changes its bytes and fails leaves the stored bytes to the retry and the dead letter', async () => {
  const seen = await compare(places(), async ({ walrus }, see) => {
    const inputs = await walrus.topic<Uint8Array>('changed')
    await inputs.append(Buffer.from('tea'), { key: 'key' })
    const calls: string[] = []
    const change = (...parts: Uint8Array[]): never => {
      calls.push(parts.map(textOf).join())
      for (const part of parts) part.fill(0x78)
      throw new Error('changed')
    }
    const handle = ({ key, value }: LogRecord<Uint8Array>): never => change(key!, value)
    const consumerOf = (group: string) => inputs.consumer(group, { follow: false })
    const retries = { retryMs: [0], deadLetters: 'changed.dead' }
    await consumerOf('each').each(handle, retries)
    await consumerOf('transform').transform(handle, retries)
    await consumerOf('batch').eachBatch(
      ([record], { attempt }) =>
        attempt === 1 ? handle(record) : void calls.push(`${textOf(record.key)},${textOf(record.value)}`),
      { retryMs: [0] },
    )
    await see('records', () => calls.splice(0))
    const queue = await walrus.queue<Uint8Array, Uint8Array>('changed-jobs', { codec: 'bytes' })
    await using _worker = queue.work((input) => change(input), retries)
    await queue.result((await queue.add(Buffer.from('tea'), { id: 'key' })).id).catch(() => {})
    await see('jobs', () => calls)
    const letters: string[] = []
    for await (const batch of (await walrus.topic('changed.dead')).read())
      for (const { keyText, bytes } of batch) letters.push(`${keyText},${textOf(bytes)}`)
    await see('letters', () => letters)
  })
  expect(seen).toEqual({ records: Array(6).fill('key,tea'), jobs: ['tea', 'tea'], letters: Array(3).fill('key,tea') })
})
