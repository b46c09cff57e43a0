// The mirror and its lease belong to the host, so a takeover does not show in them.

import { execFile } from 'node:child_process'
import { getEventListeners } from 'node:events'
import { promisify } from 'node:util'
import { MessagePort } from 'node:worker_threads'
import { Walrus } from '@walrus-log/actors'
import { expect, test, vi } from 'vitest'
import { HostMirror } from '#cluster/shared/host-mirror.js'
import { until } from '../../../core/test/support/waiting.js'
import { memoryServer } from '../../../store/test/support/memory-server.js'
import { appendNumbers, numbers, valuesOf } from '../support/numbers.js'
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
  const commits = () => [...server.objects].filter(([key]) => key.includes('commits/')).map(([, bytes]) => bytes)
  const isRelease = (commit: Buffer) => commit.includes('"isClosing"')
  const host = {
    directory: temporaryDirectory(),
    store: { ...server.store, everyMs: 20 },
    /** For the process that becomes the owner in an outage, so that its waits end soon. */
    impatient: { ...server.store, everyMs: 20, timeoutMs: 300 },
    withKey,
    isDown: false,
    refusedKey: undefined as string | undefined,
    releases: () => commits().filter(isRelease).length,
    isReleased: () => isRelease(commits().at(-1)!),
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

test("a change of a 'store' topic that is repeated at the next owner still waits for the bucket", {
  tags: 'deep',
}, async () => {
  const host = await mirroredHost()
  const owner = await startSharer(host.directory, { store: { ...host.store, timeoutMs: 3_600_000 } })
  const walrus = await openShared(host.directory, { store: host.impatient })
  const open = (name: string) => walrus.topic(name, { codec: 'json', durability: 'store' })
  const [altered] = [await open('altered'), await open('deleted')]
  await altered.append(0)
  host.isDown = true
  const changes = Promise.allSettled([altered.alter({ segmentEntries: 77 }), walrus.deleteTopic('deleted')])
  const listed = async () => (await walrus.topics()).map(({ segmentEntries }) => segmentEntries)
  await until(async () => `${await listed().catch(() => {})}` === '77')
  await kill(owner)
  expect(await changes).toMatchObject([
    { reason: { code: 'UNKNOWN_OUTCOME' } },
    { reason: { code: 'UNKNOWN_OUTCOME' } },
  ])
})

test('a topic with offloaded segments opens at a takeover during an outage', { tags: 'deep' }, async () => {
  const host = await mirroredHost()
  const owner = await startSharer(host.directory, { store: host.store })
  const walrus = await openShared(host.directory, { store: host.impatient })
  const topic = await walrus.topic('t', { codec: 'json', segmentEntries: 10, localRetention: { bytes: 1 } })
  for (const number of numbers(0, 50)) await topic.append(number)
  await until(() => topic.stats().then(({ localBytes, storedBytes }) => localBytes! < storedBytes))
  host.isDown = true
  await kill(owner)
  expect(await topic.append(50)).toMatchObject({ offset: 50 })
})

test("an owner that closes during an outage leaves its waiting 'store' appends to its successor", {
  tags: 'deep',
}, async () => {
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

  for (const { events } of both) {
    const outcome = () => events.find(({ type }) => type === 'store-fenced' || type === 'store-takeover')
    await until(() => outcome() !== undefined)
    expect(outcome()!.type).toBe('store-fenced')
  }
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
  expect(host.isReleased()).toBe(true)
})

test('during an outage, close rejects in each process that has changed the log, and the others continue', async () => {
  const host = await mirroredHost()
  const first = await startSharer(host.directory, { store: host.store })
  const owner = await openShared(host.directory, { store: host.impatient })
  await owner.topic('orders', { codec: 'json' })
  host.isDown = true
  await kill(first)
  await reports(owner, 'owner-changed')
  const open = () => openShared(host.directory, { store: host.impatient })
  const [script, reader] = await Promise.all([open(), open()])
  const [written, read] = await Promise.all([script, reader].map((each) => each.topic('orders', { create: false })))
  await written.append(0)
  await expect(script.close()).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
  expect(await valuesOf(read)).toEqual([0])
  await reader.close()

  const survivor = await open()
  await expect(owner.close()).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
  await (await survivor.topic('orders')).append(1)
})

test("close rejects in an outage even if the forwarding thread's exit overtakes its last reply", async () => {
  const host = await mirroredHost()
  const first = await startSharer(host.directory, { store: host.store })
  const walrus = await openShared(host.directory, { store: host.impatient })
  const topic = await walrus.topic('orders', { codec: 'json' })
  host.isDown = true
  await kill(first)
  await reports(walrus, 'owner-changed')
  await topic.append(0)
  const { postMessage } = MessagePort.prototype
  let isHeld = false
  const posts = vi.spyOn(MessagePort.prototype, 'postMessage').mockImplementation(function (
    this: MessagePort,
    ...args
  ) {
    // A port without listeners keeps its messages.
    if (Array.isArray(args[0]) && args[0][2] === 'stop') {
      for (const listener of getEventListeners(this, 'message')) this.off('message', listener as () => void)
      posts.mockRestore()
      isHeld = true
    }
    postMessage.apply(this, args)
  })
  await expect(walrus.close()).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
  expect(isHeld).toBe(true)
})

test('close ends a commit that waits for the store', { tags: 'deep' }, async () => {
  const host = await mirroredHost()
  const owner = await startSharer(host.directory, { store: host.store })
  const worker = await openShared(host.directory, { store: host.impatient })
  const orders = await worker.topic('orders', { codec: 'json', durability: 'store' })
  await orders.append(0)
  const handled = orders.consumer('billing').each(() => {
    host.isDown = true
  })
  await until(() => host.isDown && worker.stats().store!.lagBytes > 0)
  await kill(owner)
  await reports(worker, 'store-failed')
  await Promise.all([
    expect(worker.close()).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' }),
    handled.catch(() => {}),
  ])
})

test('the end of an outage is reported, even if the owner that reported its start has ended', {
  tags: 'deep',
}, async () => {
  const host = await mirroredHost()
  const owner = await startSharer(host.directory, { store: { ...host.withKey('first'), everyMs: 20, timeoutMs: 5000 } })
  const walrus = await openShared(host.directory, { store: host.store })
  host.refusedKey = 'first'
  await walrus.topic('orders')
  await reports(walrus, 'store-failed')
  await kill(owner)
  await reports(walrus, 'store-recovered')
})

test('a process that the store refuses becomes the owner only if no other does', { tags: 'deep' }, async () => {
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

test('a process that names another bucket or prefix than the owner, or none, is refused', {
  tags: 'deep',
}, async () => {
  const host = await mirroredHost()
  const at = (url: string) => ({ store: { ...host.store, url } })
  const { url } = host.store
  const owner = await openShared(host.directory, at(url))
  for (const options of [at(`${url}-2`), at(url.replace('s3://', 's3://other-')), {}])
    await expect(openShared(host.directory, options)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      field: 'store',
      message: expect.stringContaining(`has opened the shared log with the store ${url};`),
    })
  const successor = await openShared(host.directory, at(`${url}/`))
  await owner.close()
  await (await successor.topic('orders', { codec: 'json' })).append(0)
  await successor.stored()
  expect(await host.storedValues('orders')).toEqual([0])
})

test.each(['without a store', 'with a store', 'with another store'])(
  'a process %s is refused between two owners that differ in that',
  { tags: 'deep' },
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

test('a process that exits without close waits until the records that it has sent are stored', {
  tags: 'deep',
}, async () => {
  const host = await mirroredHost()
  const store = { ...host.store, everyMs: 3_600_000 }
  const owner = await openShared(host.directory, { store })
  await owner.topic('orders', { codec: 'json' })
  const program = `
    const { Walrus } = await import('walrus-log')
    const walrus = await Walrus.open(${JSON.stringify(host.directory)}, ${JSON.stringify({ shared: true, store })})
    const orders = await walrus.topic('orders')
    orders.producer().send(0)`
  await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], { cwd: import.meta.dirname })
  expect(await host.storedValues('orders')).toEqual([0])
})

/** A client whose owner answers every call with `state`. */
function clientOf(version: number, state: object) {
  const link = { version, pid: 7, calls: { ask: async () => state } }
  const election = { link, isFenced: false, mirroring: undefined }
  return { election, link, repeat: (_: unknown, attempt: (given: typeof link) => unknown) => attempt(link) }
}

const MIRRORED = { term: 'first', pid: 6, storeUrl: 's3://bucket/shop', isFenced: false }

test('a restarted forwarding thread still knows that the host has kept the mirror', () => {
  const wasMirrored = new Int32Array(1)
  const [first, second] = [clientOf(2, MIRRORED), clientOf(2, MIRRORED)]
  new HostMirror(first as never, { declare() {} } as never, wasMirrored).takeState(MIRRORED as never)
  new HostMirror(second as never, { declare() {} } as never, wasMirrored)
  expect(second.election.mirroring).toBe('mirrored')
})

test('a fenced process stays fenced after a new open has taken the log back', { tags: 'deep' }, async () => {
  const server = await memoryServer()
  const store = { ...server.store, everyMs: 20 }
  const directory = temporaryDirectory()
  const owner = await startSharer(directory, { store: { ...store, leaseMs: 200 } })
  const both = [await openShared(directory, { store }), await openShared(directory, { store })]
  const topics = await Promise.all(both.map((walrus) => walrus.topic('t', { codec: 'utf8' })))
  await topics[0].append('first')
  await both[0].stored()
  owner.kill('SIGSTOP')
  {
    await using standby = await Walrus.open(temporaryDirectory(), { store, lockWaitMs: 600_000 })
    await (await standby.topic('t')).append('of the standby')
  }
  await kill(owner)
  const isOwner = ({ events }: (typeof both)[0]) =>
    events.some((event) => event.type === 'owner-changed' && event.isThisProcess)
  await until(
    () => both.some(isOwner) && both.every(({ events }) => events.some(({ type }) => type === 'store-fenced')),
  )
  const fenced = both.findIndex((walrus) => !isOwner(walrus))
  await both[1 - fenced].close().catch(() => {})
  const fresh = await openShared(directory, { store, lockWaitMs: 600_000 })
  await (await fresh.topic('t')).append('new')
  // Each read is checked with the new owner, which would let the next append go directly.
  for (let round = 0; round < 20; round++) {
    await valuesOf(topics[fenced])
    await expect(topics[fenced].append('late')).rejects.toMatchObject({ code: 'STORE_FENCED' })
  }
})
