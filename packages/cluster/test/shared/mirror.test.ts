// The mirror and its lease belong to the host, so a takeover does not show in them.

import { Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { until } from '../../../core/test/support/waiting.js'
import { memoryServer } from '../../../store/test/support/memory-server.js'
import { appendNumbers, numbers, valuesOf } from '../face/hosts.js'
import { temporaryDirectory } from '../support/temporary.js'
import { kill, openShared, startSharer } from './sharers.js'

type Sharer = Awaited<ReturnType<typeof openShared>>

/** Only requests with the key `other` are answered during an outage. */
async function mirroredHost() {
  const server = await memoryServer()
  const withKey = (accessKeyId: string) => ({
    ...server.store,
    credentials: { ...server.store.credentials, accessKeyId },
  })
  const host = {
    directory: temporaryDirectory(),
    store: { ...server.store, everyMs: 20 },
    /** For the process that becomes the owner in an outage, so that its waits end soon. */
    impatient: { ...server.store, everyMs: 20, timeoutMs: 300 },
    withKey,
    isDown: false,
    refusedKey: undefined as string | undefined,
    releases: () =>
      [...server.objects].filter(([key, bytes]) => key.includes('commits/') && bytes.includes('"isClosing"')).length,
    async storedValues(topic: string): Promise<unknown[]> {
      await using bucket = await Walrus.open(server.store.url, { store: withKey('other'), readOnly: true })
      return await valuesOf(await bucket.topic(topic))
    },
  }
  server.refuse = ({ headers }) => {
    const key = headers.authorization?.match(/Credential=([^/]+)/)?.[1]
    if (key === host.refusedKey) return [403, 'InvalidAccessKeyId']
    return host.isDown && key !== 'other' ? [503, 'ServiceUnavailable'] : undefined
  }
  return host
}

const reports = (walrus: Sharer, type: string) => until(() => walrus.events.some((event) => event.type === type))

test('local appends continue when the owner is killed during an outage, and the mirror catches up afterwards', async () => {
  const host = await mirroredHost()
  const owner = await startSharer(host.directory, { store: host.store })
  const walrus = await openShared(host.directory, { store: host.impatient })
  const local = await walrus.topic('local', { codec: 'json' })
  const precious = await walrus.topic('precious', { codec: 'json', durability: 'store' })
  await appendNumbers(local, 0, 3)
  await appendNumbers(precious, 0, 3)
  host.isDown = true
  await kill(owner)

  await appendNumbers(local, 3, 6)
  await expect(precious.append(3)).rejects.toMatchObject({ code: 'UNKNOWN_OUTCOME' })
  await expect(walrus.stored()).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
  await reports(walrus, 'store-failed')
  await until(() => walrus.stats().store!.lagSeconds > 0)
  const newcomer = await openShared(host.directory, { store: host.store })
  expect(await valuesOf(await newcomer.topic('precious'))).toEqual(numbers(0, 3))

  host.isDown = false
  await reports(walrus, 'store-recovered')
  expect(await host.storedValues('local')).toEqual(numbers(0, 6))
  expect(await host.storedValues('precious')).toEqual(numbers(0, 4))
})

test("an owner that closes during an outage leaves its waiting 'store' appends to its successor", async () => {
  const host = await mirroredHost()
  const owner = await openShared(host.directory, { store: { ...host.store, timeoutMs: 3_600_000 } })
  const walrus = await openShared(host.directory, { store: host.store })
  const precious = await walrus.topic('precious', { codec: 'json', durability: 'store' })
  await precious.append(0)
  host.isDown = true
  const waiting = precious.append(1)
  await until(() => walrus.stats().store!.lagBytes > 0)
  // A process that wants the files makes the owner close them, without waiting for the store.
  const stopWanting = (walrus as unknown as { ownership(user: string): { want(onState: () => void): () => void } })
    .ownership('a test')
    .want(() => {})
  await reports(owner, 'owner-changed')
  stopWanting()
  await (await owner.topic('local', { codec: 'json' })).append(0)

  host.isDown = false
  expect(await waiting).toMatchObject({ offset: 1, durability: 'store' })
  expect(await host.storedValues('precious')).toEqual([0, 1])
  expect(host.releases()).toBe(0)
})

test.each([
  ['answers', false],
  ['is down', true],
])('a host that a standby has replaced ends up fenced if the store %s at the takeover', async (_, isDown) => {
  const host = await mirroredHost()
  const owner = await startSharer(host.directory, { store: { ...host.store, leaseMs: 200 } })
  const both = [
    await openShared(host.directory, { store: host.impatient }),
    await openShared(host.directory, { store: host.impatient }),
  ]
  await appendNumbers(await both[0].topic('orders', { codec: 'json' }), 0, 2)
  await both[0].stored()
  const topics = await Promise.all(both.map((walrus) => walrus.topic('orders')))
  owner.kill('SIGSTOP')
  {
    await using standby = await Walrus.open(temporaryDirectory(), { store: host.withKey('other'), lockWaitMs: 600_000 })
    await (await standby.topic('orders')).append('of the standby')
  }
  host.isDown = isDown
  await kill(owner)
  if (isDown) await topics[0].append('lost')
  host.isDown = false

  for (const walrus of both) await reports(walrus, 'store-fenced')
  const isOwner = ({ events }: Sharer) => events.some((event) => event.type === 'owner-changed' && event.isThisProcess)
  await until(() => both.some(isOwner))
  // The owner closes first, so the other process is left without one.
  for (const index of isOwner(both[0]) ? [0, 1] : [1, 0]) {
    await expect(topics[index].append('refused')).rejects.toMatchObject({ code: 'STORE_FENCED' })
    await expect(both[index].stored()).rejects.toMatchObject({ code: 'STORE_FENCED' })
    await expect(both[index].close()).rejects.toMatchObject({ code: 'STORE_FENCED' })
  }
  expect(await host.storedValues('orders')).toEqual([0, 1, 'of the standby'])
})

test('only the last process releases the lease', async () => {
  const host = await mirroredHost()
  const owner = await openShared(host.directory, { store: host.store })
  const frozen = await startSharer(host.directory, { store: host.store })
  frozen.kill('SIGSTOP')
  await owner.close()
  // The frozen process is not connected to this owner.
  await (await openShared(host.directory, { store: host.store })).close()
  expect(host.releases()).toBe(0)

  frozen.kill('SIGCONT')
  const last = await openShared(host.directory, { store: host.store })
  await kill(frozen)
  await last.close()
  expect(host.releases()).toBe(1)
})

test('processes that close at once store their records, and release the lease', async () => {
  const host = await mirroredHost()
  const store = { ...host.store, everyMs: 3_600_000 }
  const all = [await openShared(host.directory, { store }), await openShared(host.directory, { store })]
  for (const [index, walrus] of all.entries()) await (await walrus.topic('orders', { codec: 'json' })).append(index)
  await Promise.all(all.map((walrus) => walrus.close()))
  expect(await host.storedValues('orders')).toEqual([0, 1])
  expect(host.releases()).toBeGreaterThan(0)
})

test('during an outage, close rejects in each process that has changed the log, and the others continue', async () => {
  const host = await mirroredHost()
  const open = () => openShared(host.directory, { store: host.impatient })
  const [owner, script, reader, survivor] = [await open(), await open(), await open(), await open()]
  const orders = await script.topic('orders', { codec: 'json' })
  await reader.topic('orders', { create: false })
  host.isDown = true
  await orders.append(0)
  await reader.close()
  await expect(script.close()).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
  await expect(owner.close()).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
  await (await survivor.topic('orders')).append(1)
})

test('close ends a commit that waits for the store', async () => {
  const host = await mirroredHost()
  await openShared(host.directory, { store: host.impatient })
  const worker = await openShared(host.directory, { store: host.impatient })
  const orders = await worker.topic('orders', { codec: 'json' })
  await orders.append(0)
  await orders.alter({ durability: 'store' }).catch(() => {})
  await until(() =>
    worker.stored().then(
      () => true,
      () => false,
    ),
  )
  const handled = orders.consumer('billing').each(() => {
    host.isDown = true
  })
  await until(() => host.isDown && worker.stats().store!.lagBytes > 0)
  await Promise.all([expect(worker.close()).rejects.toThrow(), handled.catch(() => {})])
})

test('the end of an outage is reported, even if the owner that reported its start has ended', async () => {
  const host = await mirroredHost()
  const owner = await startSharer(host.directory, { store: { ...host.impatient, ...host.withKey('first') } })
  const walrus = await openShared(host.directory, { store: host.store })
  host.refusedKey = 'first'
  await walrus.topic('orders')
  await reports(walrus, 'store-failed')
  await kill(owner)
  await reports(walrus, 'store-recovered')
})

test('a process that the store refuses becomes the owner only if no other does', async () => {
  const host = await mirroredHost()
  const owner = await startSharer(host.directory, { store: host.store })
  const walrus = await openShared(host.directory, { store: host.withKey('expired') })
  const orders = await walrus.topic('orders', { codec: 'json' })
  host.refusedKey = 'expired'
  await kill(owner)
  await orders.append(0)
  await reports(walrus, 'store-failed')
  host.refusedKey = undefined
  await reports(walrus, 'store-recovered')
  expect(await host.storedValues('orders')).toEqual([0])
})

test.each(['without a store', 'with a store', 'with another store'])(
  'a process %s is refused between two owners that differ in that',
  async (kind) => {
    const host = await mirroredHost()
    const theirs = kind === 'with a store' ? {} : { store: host.store }
    const url = kind === 'with a store' ? host.store.url : 's3://bucket/other'
    const own = kind === 'without a store' ? {} : { store: { ...host.store, url } }
    const owner = await openShared(host.directory, theirs)
    const frozen = await startSharer(host.directory, theirs)
    frozen.kill('SIGSTOP')
    await owner.close()
    await expect(openShared(host.directory, own)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      field: 'store',
      message: expect.stringContaining('the same option store'),
    })
  },
)
