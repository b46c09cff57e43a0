// What the rest of the log's API does with a queue's topic.

import { expect, test, vi } from 'vitest'
import { defineActor, type JobQueue } from '#actors/index.js'
import { openInlineLog, readAll, temporaryDirectory, untilPasses } from '../log/fixture.js'

/** Runs the jobs `a` and `b`, so that entries lie between and after their records. */
async function runTwo(queue: JobQueue<string, string>): Promise<void> {
  const worker = queue.work((input) => input.toUpperCase())
  for (const id of ['a', 'b']) await queue.result((await queue.add(id, { id })).id)
  await worker.close()
}

test('readers, scans, consumers and subscriptions get the jobs, and none of the entries', async () => {
  const walrus = await openInlineLog()
  const queue = await walrus.queue<string, string>('jobs')
  await runTwo(queue)
  const { next } = (await queue.topic.stats()).partitions[0]
  expect(next).toBeGreaterThan(3)
  expect((await readAll(queue.topic)).map(({ value }) => value)).toEqual(['a', 'b'])
  const scan = new URL(
    'data:text/javascript,export default (batches) => [...batches].flatMap((batch) => [...batch].map(({ value }) => value))',
  )
  const scanned = await walrus.scan<string[]>('jobs', scan, { reduce: (one, other) => one.concat(other) })
  expect(scanned?.sort()).toEqual(['a', 'b'])
  const consumed: unknown[] = []
  for await (const { value } of queue.topic.consumer('audit', { follow: false })) consumed.push(value)
  const handled: unknown[] = []
  await queue.topic.consumer('each', { follow: false }).each(({ value }) => void handled.push(value))
  expect([consumed, handled]).toEqual([
    ['a', 'b'],
    ['a', 'b'],
  ])
  const delivered: unknown[] = []
  const onRecords = (records: { value: unknown }[]): void => {
    for (const { value } of records) delivered.push(value)
  }
  await walrus.subscribe('jobs', await walrus.spawn(defineActor(() => ({ onRecords }))), { group: 'actor' })
  await untilPasses(async () => expect((await queue.topic.stats()).groups.map(({ lag }) => lag)).toEqual([0, 0, 0]))
  expect(delivered).toEqual(['a', 'b'])
})

test('a scheduled record, and an extra run of a recurring one, become jobs', async () => {
  const queue = await (await openInlineLog()).queue<string>('jobs')
  await queue.topic.schedule('once', { afterMs: 1, key: 'once' })
  await untilPasses(async () => expect(await queue.get('once')).toMatchObject({ input: 'once' }))
  await queue.add('yearly', { id: 'yearly', cron: '0 0 1 1 *', timeZone: 'UTC', tenant: 'acme' })
  expect(await queue.topic.runScheduled('yearly')).toBe(true)
  await untilPasses(async () => expect(await queue.list('waiting')).toMatchObject([{ id: 'once' }, { tenant: 'acme' }]))
})

test('a recurring record with a key is refused, because its occurrences would share an id', async () => {
  const queue = await (await openInlineLog()).queue<string>('jobs')
  const refusal = { code: 'INVALID_ARGUMENT', field: 'key' }
  await expect(queue.topic.schedule('x', { id: 'daily', everyMs: 86_400_000, key: 'k' })).rejects.toMatchObject(refusal)
})

test("a redrive that overtakes the report of its job's failure replaces the job", async () => {
  const walrus = await openInlineLog()
  const queue = await walrus.queue<string, string>('jobs')
  const { control } = queue.topic.parts.client
  const send = control.queue.bind(control)
  let letReportsPass = (): void => {}
  const held = new Promise<void>((resolve) => {
    letReportsPass = resolve
  })
  vi.spyOn(control, 'queue').mockImplementation((request) =>
    request.op === 'report' ? held.then(() => send(request)) : send(request),
  )
  let runs = 0
  const failOnce = (): string => {
    if (++runs === 1) throw new Error('not yet')
    return 'at last'
  }
  queue.work(failOnce, { deadLetters: 'failed' })
  await queue.add('x', { id: 'a' })
  const letters = await walrus.topic('failed', { codec: 'json' })
  await untilPasses(async () => expect((await letters.redrive()).redriven).toBe(1))
  await untilPasses(async () => expect(runs).toBe(2))
  letReportsPass()
  expect(await queue.result('a')).toBe('at last')
  expect(await queue.counts()).toMatchObject({ done: 1, failed: 0, running: 0 })
})

test('a redrive with an edit runs the failed job again, with the new input', async () => {
  const walrus = await openInlineLog()
  const queue = await walrus.queue<number, number>('jobs')
  const halve = (input: number): number => {
    if (input % 2 === 1) throw new Error('odd')
    return input / 2
  }
  queue.work(halve, { retryMs: [], deadLetters: 'failed' })
  await queue.add(7, { id: 'a' })
  await expect(queue.result('a')).rejects.toMatchObject({ code: 'JOB_FAILED' })
  expect(await (await walrus.topic('failed')).redrive({ offset: 0, value: 8 })).toMatchObject({ redriven: 1 })
  expect(await queue.result('a')).toBe(4)
})

test('a backup has the results, the waiting jobs and the settings, and its running job runs again', async () => {
  const [walrus, backup] = [await openInlineLog(), temporaryDirectory()]
  const queue = await walrus.queue<string, string>('jobs', { concurrency: 1 })
  await runTwo(queue)
  await queue.addAll(['c', 'd'].map((id) => ({ id, input: id })))
  const isRunning = new Promise((resolve) =>
    queue.work((_, { signal }) => new Promise((end) => resolve(signal.addEventListener('abort', () => end(''))))),
  )
  await isRunning
  await walrus.backup(backup)
  await queue.cancel('d')
  await queue.cancel('c')
  const restored = await (await openInlineLog(backup)).queue<string, string>('jobs')
  const ran: string[] = []
  restored.work((input) => `${ran.push(input)}`, { parallel: 5 })
  expect(await Promise.all(['a', 'b', 'c', 'd'].map((id) => restored.result(id)))).toEqual(['A', 'B', '1', '2'])
  expect((await restored.admin.status()).settings.concurrency).toBe(1)
})

test('a read-only log decides about duplicates as the service will, although none is running', async () => {
  const directory = temporaryDirectory()
  const first = await openInlineLog(directory)
  await runTwo(await first.queue('jobs'))
  await first.close()
  const queue = await (await openInlineLog(directory)).queue<string>('jobs')
  for (const key of ['a', 'c', 'c', 'b']) await queue.topic.append('again', { key })
  const seen = await (await openInlineLog(directory, { readOnly: true })).queue('jobs')
  expect(await seen.counts()).toMatchObject({ waiting: 1, done: 2 })
  expect(await queue.counts()).toEqual(await seen.counts())
  await queue.clear('done')
  await queue.add('anew', { id: 'a' })
  expect((await seen.list('waiting')).map(({ id }) => id)).toEqual(['c', 'a'])
})
