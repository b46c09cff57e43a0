// The headers of records that are appended to a queue's topic, which may have been copied from any other record.

import { expect, test } from 'vitest'
import { inTraceOf } from '#actors/index.js'
import { openInlineLog, readAll, untilPasses } from '../log/fixture.js'
import { ServiceWorld } from './service-world.js'

const DAY_MS = 86_400_000
const idsOf = (jobs: { id: string }[]): string[] => jobs.map(({ id }) => id)

test("jobs that are made from an occurrence keep their own ids, although they have the occurrence's headers", async () => {
  const walrus = await openInlineLog()
  const [months, queue] = [await walrus.topic('months', { codec: 'json' }), await walrus.queue('invoices')]
  await months.schedule('bill', { id: 'monthly', everyMs: DAY_MS, afterMs: 0 })
  await untilPasses(async () => expect(await readAll(months)).toHaveLength(1))
  const headers = (await readAll(months))[0].headers!
  await months.consumer('billing', { follow: false }).transform((_, tx) => {
    for (const key of ['a', 'b']) tx.append(queue.topic, 1, { key, headers })
  })
  await queue.topic.append(1, { key: 'c', headers })
  const keyless = [await queue.topic.append(1, { headers }), await queue.topic.append(1, { headers })]
  await queue.topic.schedule(1, { key: 'd', headers, afterMs: 0 })
  const ids = ['a', 'b', 'c', ...keyless.map(({ offset }) => `#${offset}`), 'd']
  await untilPasses(async () => expect(idsOf(await queue.list('waiting'))).toEqual(ids))
  // Without that header, every release derives the same ids. The occurrence has a trace if this thread has ever traced.
  const { 'walrus-job': job, ...kept } = headers
  expect([job, kept['walrus-due']]).toEqual(['monthly', expect.any(Number)])
  for (const record of await readAll(queue.topic)) expect(record.headers).toEqual(kept)
})

test("a queue's own occurrences have their times in their ids", async () => {
  const queue = await (await openInlineLog()).queue('jobs')
  await queue.topic.schedule(1, { id: 'tick', everyMs: 100 })
  await untilPasses(async () => expect((await queue.counts()).waiting).toBeGreaterThan(1))
  for (const id of idsOf(await queue.list('waiting'))) expect(id).toMatch(/^tick@\d+$/)
})

test("another topic's redrive header replaces no failed job", async () => {
  const queue = await (await openInlineLog()).queue('jobs')
  const worker = queue.work(() => Promise.reject(new Error('no')))
  await expect(queue.result((await queue.add(1, { id: 'a' })).id)).rejects.toThrow('no')
  await worker.close()
  const headers = { 'walrus-redriven': { topic: 'orders', group: 'billing' } }
  await queue.topic.append(2, { key: 'a', headers })
  expect(await queue.get('a')).toMatchObject({ state: 'failed', input: 1 })
})

test('a due time may be a date or have a fraction, and an invalid option is refused', async () => {
  const walrus = await openInlineLog()
  const queue = await walrus.queue('jobs')
  const dueMs = Date.now() + DAY_MS
  const optionsOf = (header: unknown) => ({ headers: { 'walrus-queue': header } })
  for (const dueAt of [new Date(dueMs), dueMs - 0.5]) await queue.topic.append(1, optionsOf({ dueAt, tenant: null }))
  const invalid = [{ dueAt: 'tomorrow' }, { dueAt: new Date(Number.NaN) }, { priority: 1.5 }, { tenant: 5 }]
  for (const header of [...invalid, { retryMs: [-1] }, { afterMs: 5 }, 'soon']) {
    const options = optionsOf(header)
    for (const call of [
      () => queue.topic.append(1, options),
      () => queue.topic.schedule(1, { ...options, afterMs: 0 }),
      () => walrus.transaction((tx) => tx.append(queue.topic, 1, options)),
    ])
      await expect(call()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', message: /walrus-queue/ })
  }
  expect((await queue.list('delayed')).map(({ dueAt }) => dueAt)).toEqual([dueMs, dueMs])
  // Earlier releases know only integers.
  expect(await readAll(queue.topic)).toMatchObject([optionsOf({ dueAt: dueMs }), optionsOf({ dueAt: dueMs })])
})

test('only add can set replace or overlap, because it waits until no release is left that ignores them', async () => {
  const walrus = await openInlineLog()
  const queue = await walrus.queue('jobs')
  await queue.add(1, { id: 'a' })
  const producer = queue.topic.producer()
  for (const header of [{ replace: true }, { overlap: 'skip' }]) {
    const headers = { 'walrus-queue': header }
    for (const call of [
      () => queue.topic.append(2, { key: 'a', headers }),
      async () => producer.send(2, { key: 'a', headers }),
      () => producer.appendBatch([2], { key: 'a', headers }),
      () => queue.topic.schedule(2, { key: 'a', headers, afterMs: 0 }),
      () => queue.topic.schedule(2, { id: 'tick', headers, everyMs: DAY_MS }),
      () => walrus.transaction((tx) => tx.append(queue.topic, 2, { key: 'a', headers })),
    ])
      await expect(call()).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
        message: expect.stringContaining(`cannot set ${Object.keys(header)}`),
      })
  }
  await queue.topic.append(3, { key: 'a', headers: { 'walrus-queue': { replace: false, overlap: null } } })
  expect((await readAll(queue.topic)).map(({ value }) => value)).toEqual([1, 3])
})

test('an add that has to wait for room still replaces its job', async () => {
  const queue = await (await openInlineLog()).queue<[number, string]>('jobs')
  const large = 'x'.repeat(256 * 1024)
  await queue.addAll(Array.from({ length: 20 }, (_, index) => ({ id: 'a', input: [index, large], replace: true })))
  expect((await queue.list('waiting')).map(({ input }) => input[0])).toEqual([19])
})

test('an add in a trace, whose headers are copied, still sets replace and overlap', async () => {
  const queue = await (await openInlineLog()).queue('jobs')
  const traceparent = `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`
  await inTraceOf({ headers: { traceparent } }, async () => {
    for (const input of [1, 2]) await queue.add(input, { id: 'a', replace: true })
    await queue.add(3, { id: 'tick', everyMs: DAY_MS, overlap: 'skip' })
  })
  expect((await readAll(queue.topic))[1].headers).toEqual({ traceparent, 'walrus-queue': { replace: true } })
  expect(await queue.schedules()).toMatchObject([{ overlap: 'skip' }])
})

test("a job with the headers of a dead letter or an occurrence loses the original's replace and overlap", async () => {
  const walrus = await openInlineLog()
  const [first, second] = [await walrus.queue('first'), await walrus.queue('second')]
  const worker = first.work(() => Promise.reject(new Error('no')), { deadLetters: 'letters' })
  await expect(first.result((await first.add(1, { id: 'a', tenant: 'acme', replace: true })).id)).rejects.toThrow('no')
  await worker.close()
  await first.add(2, { id: 'tick', everyMs: DAY_MS, overlap: 'skip' })
  await first.topic.runScheduled('tick')
  await untilPasses(async () => expect(await readAll(first.topic)).toHaveLength(2))
  const [[letter], [, occurrence]] = [await readAll(await walrus.topic('letters')), await readAll(first.topic)]
  const optionsOf = ({ headers }: typeof letter) => headers!['walrus-queue']
  expect([letter, occurrence].map(optionsOf)).toMatchObject([{ replace: true }, { overlap: 'skip' }])
  for (const { headers } of [letter, occurrence]) await second.topic.append(3, { key: 'b', headers })
  expect((await readAll(second.topic)).map(optionsOf)).toEqual([{ tenant: 'acme', failed: expect.any(Array) }, {}])
})

test("the service honours another client's date, and warns once of its invalid options", async () => {
  const world = new ServiceWorld()
  const dueMs = world.clock.dateMs() + DAY_MS
  world.add({ id: 'date', dueAt: new Date(dueMs) } as never, { id: 'fraction', dueAt: dueMs + 0.5 })
  world.add({ id: 'text', dueAt: 'tomorrow' } as never, { id: 'high', priority: 1000 })
  expect((await world.ask({ op: 'counts' })).counts).toEqual([2, 2, 0, 0, 0, 0])
  expect(world.failures.map(({ message }) => message)).toEqual([expect.stringMatching(/job "text".*dueAt/)])
})

test('a job that was due long ago waits for the next turn if it arrives while an entry is written', async () => {
  const world = new ServiceWorld()
  await world.ask({ op: 'counts' })
  world.delayMs = (call) => (call === 'append' ? 1000 : 1)
  const configured = world.send({ op: 'configure', settings: { isPaused: true } })
  await world.clock.pass(100)
  const offsets = [world.add({ id: 'late', dueAt: 1 })]
  expect(await world.ask({ op: 'areNew', offsets })).toEqual([true])
  await configured
  expect(world.failures).toEqual([])
})
