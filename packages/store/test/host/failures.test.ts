// A real log whose store, or store thread, fails.

import fs from 'node:fs'
import path from 'node:path'
import { defineJournaledActor, type OpenOptions, type Topic, Walrus, type WalrusEvent } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { memoryServer } from '../support/memory-server.js'

const STORED = { codec: 'utf8', durability: 'store' } as const
const PATIENT = { timeoutMs: 60_000 }

async function open(directory: string, options: OpenOptions) {
  const events: WalrusEvent[] = []
  const walrus = await Walrus.open(directory, { ...options, onEvent: (event) => events.push(event) })
  onTestFinished(() => walrus.close().catch(() => {}))
  return {
    walrus,
    events,
    types: () => events.map(({ type }) => type).filter((type) => /^store-(f|recovered)/.test(type)),
  }
}

async function valuesOf(topic: Topic<string>): Promise<string[]> {
  const values: string[] = []
  for await (const batch of topic.read()) for (const { value } of batch) values.push(value!)
  return values
}

const endOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'resolved',
    (error) => `${error.message}`,
  )

/** `crash` kills the next store thread that accesses the disk. */
function crashing(): { fileSystem: string; crash(): void } {
  const file = path.join(temporaryDirectory(), 'crash')
  const url = new URL(`./crashing-file-system.js?crash=${encodeURIComponent(file)}`, import.meta.url)
  return { fileSystem: url.href, crash: () => fs.writeFileSync(file, '') }
}

test('a crashed store thread is replaced, and pending operations complete', async () => {
  const { store } = await memoryServer()
  const { fileSystem, crash } = crashing()
  const { walrus, events, types } = await open(temporaryDirectory(), {
    store: { ...store, timeoutMs: 170_000 },
    fileSystem,
  })
  const producer = (await walrus.topic('orders', STORED)).producer()
  await producer.append('a')
  crash()
  expect(await Promise.all([producer.append('b'), walrus.stored()])).toMatchObject([{ durability: 'store' }, undefined])
  await expect.poll(types).toEqual(['store-failed', 'store-recovered'])
  expect(events.find(({ type }) => type === 'store-failed')).toMatchObject({
    error: { message: expect.stringContaining('code 7') },
  })
  crash()
  await (await walrus.topic('later', { codec: 'utf8' })).producer().append('c')
  await walrus.close()
  const next = (await open(store.url, { store })).walrus
  expect([await valuesOf(await next.topic('orders')), await valuesOf(await next.topic('later'))]).toEqual([
    ['a', 'b'],
    ['c'],
  ])
})

test('a new store thread does not take the log back from another host', async () => {
  const server = await memoryServer()
  const { fileSystem, crash } = crashing()
  const credentials = { ...server.store.credentials, accessKeyId: 'first' }
  const first = await open(temporaryDirectory(), { store: { ...server.store, credentials, leaseMs: 500 }, fileSystem })
  await first.walrus.stored()
  let resume = (): void => {}
  const resumed = new Promise<undefined>((resolve) => (resume = () => resolve(undefined)))
  server.refuse = ({ method, headers }) =>
    method === 'GET' && headers.authorization!.includes('=first/') ? resumed : undefined
  crash()
  await first.walrus.topic('notes')
  await expect.poll(first.types).toContain('store-failed')
  const second = await open(server.store.url, { store: server.store, lockWaitMs: 170_000 })
  resume()
  await expect.poll(first.types).toContain('store-fenced')
  expect(await endOf(first.walrus.close())).toMatch(/^STORE_FENCED/)
  await (await second.walrus.topic('orders', STORED)).producer().append('a')
})

test("a reader's crashed store thread is replaced", async () => {
  const { store } = await memoryServer()
  const { walrus } = await open(temporaryDirectory(), { store })
  const producer = (await walrus.topic('orders', STORED)).producer()
  await walrus.topic('gone', STORED)
  await producer.append('a')
  const { fileSystem, crash } = crashing()
  const reader = await open(store.url, { store: { ...store, timeoutMs: 170_000 }, readOnly: true, fileSystem })
  const orders = await reader.walrus.topic<string>('orders')
  crash()
  await walrus.deleteTopic('gone')
  await producer.append('b')
  expect(await valuesOf(orders)).toEqual(['a', 'b'])
  expect((await reader.walrus.topics()).map(({ name }) => name)).toEqual(['orders'])
  await expect.poll(reader.types).toEqual(['store-failed', 'store-recovered'])
})

test('a change that the store has not confirmed has an unknown outcome, and every error names the cause', async () => {
  const server = await memoryServer()
  const directory = temporaryDirectory()
  const names = ['altered', 'trimmed', 'deleted', 'grouped']
  const earlier = (await open(directory, { store: server.store })).walrus
  for (const name of names) await (await earlier.topic(name, STORED)).producer().append('a')
  for (const group of ['reset', 'deleted']) {
    const consumer = (await earlier.topic('grouped')).consumer(group)
    await consumer.read()
    await consumer.commit()
    await consumer.close()
  }
  await earlier.close()
  const { walrus, types } = await open(directory, { store: { ...server.store, timeoutMs: 4000 } })
  // On a busy machine, opening a topic may exceed the short timeout.
  const opened = (name: string): Promise<Topic> => walrus.topic(name).catch(() => opened(name))
  const [altered, trimmed, , grouped] = await Promise.all(names.map(opened))
  server.refuse = () => [400, 'ExpiredToken']
  const alter = () => altered.alter({ retention: { ms: 1e9 } })
  const changes = [
    alter(),
    // Repeating the call changes nothing locally, but the settings are still not in the bucket.
    alter(),
    walrus.topic('created', STORED),
    trimmed.trim({ before: 'end' }),
    walrus.deleteTopic('deleted'),
    grouped.resetGroup('reset', { to: 'end' }),
    grouped.deleteGroup('deleted'),
    grouped.schedule('s', { afterMs: 1e9 }),
  ].map(endOf)
  await expect.poll(types).toContain('store-failed')
  expect(await endOf(walrus.stored())).toMatch(/^STORE_UNAVAILABLE.*ExpiredToken/)
  expect(await Promise.all(changes)).toEqual(changes.map(() => expect.stringMatching(/^UNKNOWN_OUTCOME/)))
  await expect(walrus.close()).rejects.toMatchObject({
    code: 'STORE_UNAVAILABLE',
    message: expect.stringContaining('ExpiredToken'),
    cause: { fault: 'credentials' },
  })
})

const counter = defineJournaledActor<{ add(): number }, number, number>({
  initial: 0,
  apply: (sum, event) => sum + event,
  commands: (_context, { persist }) => ({ add: () => persist(1, (sum) => sum) }),
})

test("an actor's ask or a consumer's commit has an unknown outcome if the store has not confirmed it", async () => {
  const server = await memoryServer()
  const { walrus } = await open(temporaryDirectory(), {
    store: { ...server.store, timeoutMs: 8000 },
    durability: 'store',
  })
  const actor = await walrus.spawn(counter, { name: 'counter' })
  const entity = (await walrus.entities(counter, { topic: 'counters', partitions: 1 })).get('a')
  const orders = await walrus.topic('orders', STORED)
  const consumer = orders.consumer('billing', { checkpoint: 'manual' })
  await Promise.all([actor.ask.with(PATIENT).add(), entity.ask.with(PATIENT).add(), orders.producer().append('a')])
  await consumer.read()
  server.refuse = () => [400, 'ExpiredToken']
  const commit = endOf(consumer.commit())
  const failed = { code: 'ACTOR_FAILED', cause: { code: 'UNKNOWN_OUTCOME' } }
  await Promise.all([actor, entity].map((ref) => expect(ref.ask.with(PATIENT).add()).rejects.toMatchObject(failed)))
  // A commit keeps waiting through the outage until the log closes.
  await walrus.close().catch(() => {})
  expect(await commit).toMatch(/^UNKNOWN_OUTCOME/)
})

test('the mirror and readers call the credentials function again when its keys are rejected', async () => {
  const server = await memoryServer()
  let valid = 'first'
  server.refuse = ({ headers }) => (headers.authorization!.includes(`=${valid}/`) ? undefined : [400, 'ExpiredToken'])
  const store = { ...server.store, credentials: async () => ({ accessKeyId: valid, secretAccessKey: 'made-up' }) }
  const { walrus } = await open(temporaryDirectory(), { store })
  const producer = (await walrus.topic('orders', STORED)).producer()
  await producer.append('a')
  valid = 'second'
  await producer.append('b')
  const reader = (await open(store.url, { store, readOnly: true })).walrus
  expect(await valuesOf(await reader.topic('orders'))).toEqual(['a', 'b'])
})

test.each([
  [() => Promise.reject(new Error('the vault is sealed')), /store.credentials has failed: "the vault is sealed"/],
  [() => ({ accessKeyId: 'id' }), /its secretAccessKey is missing/],
])('a failing credentials function is named in the error (%#)', async (credentials, message) => {
  const { store } = await memoryServer()
  await expect(Walrus.open(store.url, { store: { ...store, credentials: credentials as never } })).rejects.toThrow(
    message,
  )
})

test("an existing producer rejects requests for stronger durability after its topic's durability is lowered to 'none'", async () => {
  const { store } = await memoryServer()
  const topic = await (await open(store.url, { store })).walrus.topic('orders', { codec: 'utf8' })
  const producer = topic.producer()
  await topic.alter({ durability: 'none' })
  for (const durability of ['disk', 'store'] as const)
    expect(await endOf(producer.append('a', { durability }))).toMatch(/^INVALID_ARGUMENT/)
})
