import { type OpenOptions, Walrus } from '@walrus-log/actors'
import { beforeEach, expect, onTestFinished, test } from 'vitest'
import {
  codeOf,
  collectWarnings,
  deferred,
  FAULTY,
  fill,
  inject,
  loseEnd,
  numbers,
  shopOf,
  valuesOf,
} from '../../../actors/test/transaction/support.js'
import { strideOf, timesOf } from '../../../core/test/support/stride.js'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { memoryServer } from '../support/memory-server.js'

/** Long enough that the timer never triggers a commit. */
const everyMs = 3_600_000
const OUTAGE: [number, string] = [503, 'SlowDown']

beforeEach(() => void collectWarnings())

async function open(place: string, options: OpenOptions): Promise<Walrus> {
  const walrus = await Walrus.open(place, { writerThreadsMax: 1, ...options })
  onTestFinished(() => walrus.close().catch(() => {}))
  return walrus
}

/** Opens a copy of the objects for writing, as the next host would. */
async function takeOver(objects: Iterable<[string, Buffer]>, isScratch = true) {
  const server = await memoryServer()
  for (const [key, object] of objects) server.objects.set(key, object)
  const store = { ...server.store, everyMs, leaseMs: 1000 }
  return shopOf(await open(isScratch ? store.url : temporaryDirectory(), { store, lockWaitMs: 60_000 }))
}

test.each(['orders', 'invoices'])("a commit waits for the bucket if %s has 'store' durability", async (topic) => {
  const server = await memoryServer()
  const store = { ...server.store, everyMs }
  const { walrus, bill } = await shopOf(await open(temporaryDirectory(), { store }))
  await walrus.topic(topic, { durability: 'store' })
  await fill(walrus, 'orders', 6, 2)
  await bill()
  const { orders } = await shopOf(await open(store.url, { store, readOnly: true }))
  expect((await orders.describeGroup('billing')).lag).toBe(0)
})

test("an outage fails only the transactions with a 'store' target, and a stage outlasts it", async () => {
  const server = await memoryServer()
  // A slow machine may exceed the short time limit.
  const insist = <Result>(call: () => Promise<Result>): Promise<Result> => call().catch(() => insist(call))
  const directory = temporaryDirectory()
  const walrus = await insist(() => open(directory, { store: { ...server.store, everyMs, timeoutMs: 400 } }))
  const { orders, invoices, audit, write, outputs } = await shopOf(walrus)
  const stored = (name: string) => insist(() => walrus.topic(name, { codec: 'json', durability: 'store' }))
  const [used, unused] = [await stored('used'), await stored('unused'), await stored('invoices')]
  await insist(() => walrus.transaction((tx) => tx.append(used, 0)))
  await fill(walrus, 'orders', 40, 2)
  const [began, consumer] = [deferred(), orders.consumer('billing')]
  const stage = consumer.transform(
    ({ value }, tx) => {
      write(tx, value)
      if (value !== 20) return
      server.refuse = () => OUTAGE
      began.resolve()
    },
    { recordsMax: 2 },
  )
  await began.promise
  const commit = (topic: typeof used, value: number) => codeOf(walrus.transaction((tx) => tx.append(topic, value)))
  expect(
    await Promise.all([commit(used, 1), commit(unused, 1), commit(await walrus.topic('local', { codec: 'json' }), 1)]),
  ).toEqual(['UNKNOWN_OUTCOME', 'STORE_UNAVAILABLE', 'resolved'])
  await Promise.all([walrus.topic('used'), walrus.topic(audit.name)])
  // Outlast the applier's patience, which ends after three failures.
  for (const _ of numbers(4)) await commit(used, 2)
  server.refuse = () => undefined
  await Promise.race([stage, expect.poll(async () => (await valuesOf(invoices)).length).toBe(40)])
  await consumer.close().catch(() => {})
  expect([await outputs(), await valuesOf(unused)]).toEqual([numbers(40), []])
  await expect.poll(() => valuesOf(used)).toContain(1)

  server.refuse = () => OUTAGE
  await orders.producer().append(40)
  const last = commit(used, 3)
  expect([await codeOf(walrus.close()), await last]).toEqual([
    'STORE_UNAVAILABLE',
    expect.not.stringMatching('resolved'),
  ])
})

test('every commit to the bucket and every backup of a running stage is exact once it is opened for writing', async () => {
  const server = await memoryServer()
  const store = { ...server.store, everyMs, leaseMs: 1000 }
  const { walrus, orders, write } = await shopOf(await open(store.url, { store }))
  await fill(walrus, 'orders', 8, 2)
  await walrus.transaction((tx) => write(tx, -1))
  const buckets = [] as [string, Buffer][][]
  const backups: string[] = []
  // Just before a commit is stored, the bucket holds the previous one.
  server.refuse = ({ method, url }) =>
    void (method === 'PUT' && url!.includes('/commits/') && buckets.push([...server.objects]))
  await orders.consumer('billing', { follow: false }).transform(
    async ({ value }, tx) => {
      write(tx, value)
      if (value % timesOf(8, 2) !== 1) return
      backups.push(temporaryDirectory())
      await walrus.backup(backups.at(-1)!)
    },
    { recordsMax: 2 },
  )
  await walrus.close()
  const copies = [
    ...buckets
      .filter((_, index) => index % strideOf(2) === 0)
      .map((objects, index) => () => takeOver(objects, index % 2 === 0)),
    ...backups.map((backup) => async () => shopOf(await open(backup, {}))),
  ]
  const counts = copies.map(async (openCopy) => {
    const { orders, bill, outputs } = await openCopy()
    const count = (await outputs()).length - 1
    expect(count + ((await orders.groups())[0]?.lag ?? 8)).toBe(8)
    await bill()
    expect(await outputs()).toEqual([-1, ...numbers(8)])
    return count
  })
  expect(new Set(await Promise.all(counts)).size).toBeGreaterThan(1)
})

test('the next host applies a commit whose records are in sealed segments of the staging topic, and fences the stage of the last', async () => {
  const server = await memoryServer()
  const [directory, store] = [temporaryDirectory(), { ...server.store, everyMs, leaseMs: 1000 }]
  const first = await shopOf(await open(directory, { store, ...FAULTY }))
  await fill(first.walrus, 'orders', 10, 2)
  const files = await first.walrus.topic<Uint8Array>('files')
  const [reached, resumed] = [deferred(), deferred()]
  const stage = first.orders.consumer('billing').transform(
    async ({ value }, tx) => {
      first.write(tx, value)
      if (value !== 6) return
      reached.resolve()
      await resumed.promise
    },
    { recordsMax: 1 },
  )
  await reached.promise
  inject(directory, { topic: 'files', call: 'write', action: 'ENOSPC' })
  const commits = numbers(3).map((byte) =>
    codeOf(first.walrus.transaction((tx) => tx.append(files, new Uint8Array(5 * 2 ** 20).fill(byte)))),
  )
  expect(new Set(await Promise.all(commits))).toEqual(new Set(['UNKNOWN_OUTCOME']))
  await first.walrus.stored()
  const isCutOff = { value: true }
  server.refuse = ({ headers }) => (isCutOff.value && !headers.authorization!.includes('next-id') ? OUTAGE : undefined)
  const credentials = { ...store.credentials, accessKeyId: 'next-id' }
  const next = await shopOf(await open(store.url, { store: { ...store, credentials }, lockWaitMs: 60_000 }))
  expect((await valuesOf(await next.walrus.topic<Uint8Array>('files'))).map((bytes) => bytes.at(-1))).toEqual([0, 1, 2])
  await next.bill()
  isCutOff.value = false
  await expect.poll(() => codeOf(first.walrus.stored())).toBe('STORE_FENCED')
  resumed.resolve()
  expect([await codeOf(stage), await codeOf(first.commit(10))]).toEqual(['STORE_FENCED', 'STORE_FENCED'])
  await first.walrus.close().catch(() => {})
  expect(await next.outputs()).toEqual(numbers(10))
})

test('the gap in a target that has lost its end is mirrored', async () => {
  const { store } = await memoryServer()
  const directory = temporaryDirectory()
  await loseEnd(directory)
  const { walrus, commit } = await shopOf(await open(directory, { store }))
  await commit(104)
  await walrus.close()
  const next = await shopOf(await open(store.url, { store }))
  await next.commit(105)
  expect(await valuesOf(next.invoices)).toEqual([100, 103, 104, 105])
})
