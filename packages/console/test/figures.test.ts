// Runs known work, and compares what the page, the command, the metrics and the channels of attempts say about it.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { describe, expect, onTestFinished, test } from 'vitest'
import { type JobAttempt, type JobQueue, listenConsole, type RecordAttempt, Walrus, withTestKit } from 'walrus-log'
import { hasChromium } from '../../../examples/support/chromium.js'
import { type Measurement, measure } from '../../actors/dist/views/measurements.js'
import { walrus as runWalrus } from '../../command/test/support/walrus-command.js'
import type { OutputOf } from '../dist/operations/table.js'
import { preciseDuration } from '../page/format.js'
import { row, sharedBrowser, shows, visit } from './support/browser.js'
import busy from './support/busy-job.mjs'
import { call } from './support/http.js'
import { DAY_MS, openLog } from './support/logs.js'

const browse = sharedBrowser()
const BUSY = new URL('./support/busy-job.mjs', import.meta.url)
const JOB_MS = 60
const sum = (numbers: number[]): number => numbers.reduce((total, each) => total + each, 0)
type Input = { ms: number; fails?: boolean }

function listen<Message>(name: string): Message[] {
  const messages: Message[] = []
  const onMessage = (message: unknown): void => void messages.push(message as Message)
  subscribe(name, onMessage)
  onTestFinished(() => void unsubscribe(name, onMessage))
  return messages
}

async function openAll() {
  const { walrus, dir } = await openLog()
  const server = await listenConsole(walrus)
  onTestFinished(() => server.close())
  return {
    ...{ walrus, dir, url: server.url },
    command: async (line: string) => JSON.parse((await runWalrus([...line.split(' '), '--dir', dir, '--json'])).stdout),
    async metric(name: string, labels: object = {}, suffix?: string): Promise<number> {
      const isWanted = (each: Measurement) =>
        each.suffix === suffix && Object.entries(labels).every(([label, value]) => each.labels[label] === value)
      return sum(
        (await measure(walrus as never))
          .get(`walrus_${name}`)!
          .filter(isWanted)
          .map(({ value }) => value),
      )
    },
  }
}

describe('the duration of a job', () => {
  const options = { parallel: 5, onFailed() {} }
  const WORKERS: Record<string, (queue: JobQueue<Input>) => { close(): Promise<void> }> = {
    'a synchronous function': (queue) => queue.work(busy, options),
    'an async function that never awaits': (queue) => queue.work(async (input) => busy(input), options),
    'such a function with a time limit': (queue) =>
      queue.work(async (input) => busy(input), { ...options, timeoutMs: DAY_MS }),
    'batches of one job': (queue) => queue.workBatch(([{ input }]) => busy(input), { ...options, jobsMax: 1 }),
    'a thread': (queue) => queue.work(BUSY, { ...options, parallel: 1 }),
    'a process': (queue) => queue.work(BUSY, { ...options, parallel: 1, isolation: 'process' }),
  }

  test.for(Object.entries(WORKERS))("is the handler's own time in %s, also after a restart", async ([, start]) => {
    const { walrus, dir, url, metric } = await openAll()
    const attempts = listen<JobAttempt>('walrus-log:job:attempt')
    const queue = await walrus.queue<Input>('q')
    await queue.addAll(Array.from({ length: 10 }, (_, at) => ({ id: String(at), input: { ms: JOB_MS } })))
    const beganMs = performance.now()
    const worker = start(queue)
    await Promise.all(Array.from({ length: 10 }, (_, at) => queue.result(String(at))))
    const elapsedMs = performance.now() - beganMs
    await worker.close()

    const published = Object.fromEntries(attempts.map(({ id, durationMs }) => [id, Math.round(durationMs)]))
    const durations = Object.values(published)
    expect(Math.min(...durations)).toBeGreaterThanOrEqual(JOB_MS)
    // The calls ran one after another. With each other's time, they would add up to three times as much.
    expect(sum(durations)).toBeLessThan(1.5 * elapsedMs)
    const stored = async (from: JobQueue<Input>) =>
      Object.fromEntries((await from.list('done')).map(({ id, durationMs }) => [id, durationMs]))
    expect(await stored(queue)).toEqual(published)
    const { minutes } = (await call(url, 'jobHistory', { queue: 'q' })).result
    expect(sum(minutes.map(({ ranMs }: { ranMs: number }) => ranMs))).toBe(sum(durations))
    expect(await metric('queue_attempt_run_seconds', {}, '_sum')).toBeCloseTo(sum(durations) / 1000, 6)
    await walrus.close()
    await using reopened = await Walrus.open(dir, { writers: 'inline' })
    expect(await stored(await reopened.queue('q'))).toEqual(published)
  })
})

test.for(['each', 'transformBatch'])("the duration of a record is the handler's own time in %s", async (kind) => {
  const { walrus } = await openLog()
  const attempts = listen<RecordAttempt>('walrus-log:record:attempt')
  const topic = await walrus.topic<Input>('t', { codec: 'json' })
  await topic.appendBatch(Array.from({ length: 10 }, () => ({ ms: JOB_MS })))
  const [consumer, options] = [topic.consumer('g', { follow: false }), { parallel: 5, order: 'none' } as const]
  const beganMs = performance.now()
  if (kind === 'each') await consumer.each(async ({ value }) => busy(value), options)
  else await consumer.transformBatch(async ([{ value }]) => busy(value), { ...options, recordsMax: 1 })
  const durations = attempts.map(({ durationMs }) => durationMs)
  expect([durations.length, Math.min(...durations) >= JOB_MS]).toEqual([10, true])
  expect(sum(durations)).toBeLessThan(1.5 * (performance.now() - beganMs))
})

test('a quick job is not charged for the jobs that block the thread and then throw', async () => {
  const { walrus } = await openLog()
  const queue = await walrus.queue<Input>('q')
  await queue.addAll([0, 1, 2, 3, 4].map((at) => ({ id: String(at), input: { ms: at && JOB_MS, fails: at > 0 } })))
  queue.work(busy, { parallel: 5, onFailed() {} })
  await expect.poll(() => queue.counts()).toMatchObject({ done: 1, failed: 4 })
  const others = (await queue.list('failed')).map(({ durationMs }) => durationMs!)
  expect((await queue.get('0'))!.durationMs).toBeLessThan(sum(others) / 2)
})

test('a record that an outage postpones has the time of its last call, and not of the search', () =>
  withTestKit(async (kit) => {
    const attempts = listen<RecordAttempt>('walrus-log:record:attempt')
    const topic = await kit.walrus.topic<number>('t', { codec: 'json' })
    await Promise.all(Array.from({ length: 16 }, (_, value) => topic.append(value, { key: `k${value}` })))
    void topic.consumer('g').transformBatch(() => kit.sleep(100).then(() => Promise.reject(new Error('down'))))
    await kit.advance(1000)
    const durations = new Set(attempts.map(({ outcome, durationMs }) => `${outcome} ${Math.round(durationMs)}`))
    expect([...durations]).toEqual(['postponed 100'])
  }))

test('finished jobs are listed by when they finished, in pages that have each once', async () => {
  const { walrus, url } = await openAll()
  const queue = await walrus.queue<number>('q')
  await queue.addAll(Array.from({ length: 60 }, (_, input) => ({ id: String(input), input, priority: input % 3 })))
  const worker = queue.work(() => Promise.reject(new Error('no')), { parallel: 7, onFailed() {} })
  await expect.poll(() => queue.counts()).toMatchObject({ failed: 60 })
  const { finishedAt } = (await queue.list('failed')).reduce((last, job) =>
    job.finishedAt! > last.finishedAt! ? job : last,
  )
  await expect.poll(() => Date.now()).toBeGreaterThan(finishedAt! + 1)
  await queue.retry('0')
  await expect(queue.result('0')).rejects.toThrow('no')
  await worker.close()
  const listed: OutputOf<'jobPage'>['jobs'] = []
  for (
    let page: Partial<OutputOf<'jobPage'>> = {};
    listed.length === 0 || page.next !== undefined;
    listed.push(...page.jobs!)
  )
    page = (
      await call(url, 'jobPage', {
        queue: 'q',
        state: 'failed',
        limit: 8,
        byTime: true,
        after: page.next,
        afterAt: page.nextAt,
      })
    ).result
  expect([listed[0].id, new Set(listed.map(({ id }) => id)).size, listed.length]).toEqual(['0', 60, 60])
  expect(listed).toEqual(listed.toSorted((one, other) => other.finishedAt! - one.finishedAt!))
})

describe.skipIf(!hasChromium)('the page, the command, the metrics and the channel', () => {
  test('count the same attempts of jobs', async () => {
    const { walrus, url, command, metric } = await openAll()
    const attempts = listen<JobAttempt>('walrus-log:job:attempt')
    const queue = await walrus.queue<Input>('q')
    // Of twelve jobs, four fail twice.
    await queue.addAll(
      Array.from({ length: 12 }, (_, at) => ({ id: String(at), input: { ms: 20 + at, fails: at % 3 === 0 } })),
    )
    queue.work(busy, { parallel: 5, retryMs: [0], onFailed() {} })
    await expect.poll(() => queue.counts()).toMatchObject({ done: 8, failed: 4 })
    const known = { done: 8, retried: 4, failed: 4 }
    for (const [outcome, count] of Object.entries(known)) {
      expect(attempts.filter((each) => each.outcome === outcome)).toHaveLength(count)
      expect(await metric('queue_attempts_total', { outcome })).toBe(count)
    }
    const finished = attempts
      .filter(({ outcome }) => outcome !== 'retried')
      .map(({ durationMs }) => Math.round(durationMs))
    const lastMs = Math.round(attempts.findLast(({ id }) => id === '3')!.durationMs)
    expect(await command('queue describe q')).toMatchObject({ counts: { done: 8, failed: 4 }, lastHour: known })
    expect((await command('queue get q 3')).job).toMatchObject({ attempts: 2, durationMs: lastMs })

    const page = await browse(`${url}#/queue?topic=q`, 1280)
    const [longest, mean] = [Math.max(...finished), sum(finished) / 12].map((ms) => preciseDuration(ms / 1000))
    await shows(
      page,
      new RegExp(`8\\s+done\\s+4\\s+retried\\s+4\\s+failed.*${longest}\\s+longest\\s+${mean}\\s+mean`, 's'),
    )
    await visit(page, 'job?topic=q&id=3')
    await shows(page, new RegExp(`Attempts\\s+2\\s+Duration\\s+${preciseDuration(lastMs / 1000)}`))
    await visit(page, '')
    await shows(page, /4 failed jobs in q.*Done in the last hour\s+8\s+Failed jobs\s+4/s)
  })

  test.for(['each', 'transformBatch', 'eachBatch'] as const)(
    'count the same attempts of records in %s',
    async (kind) => {
      const { walrus, url, command, metric } = await openAll()
      const attempts = listen<RecordAttempt>('walrus-log:record:attempt')
      const topic = await walrus.topic<number>('t', { codec: 'json' })
      await Promise.all(Array.from({ length: 40 }, (_, value) => topic.append(value, { key: `k${value}` })))
      // Records 5 and 25 fail twice, and become dead letters.
      const check = (records: readonly { value: number }[]): void => {
        if (records.some(({ value }) => value % 20 === 5)) throw new Error('bad')
      }
      const [consumer, options] = [topic.consumer('g', { follow: false }), { retryMs: [0], deadLetters: 'dead' }]
      await (kind === 'each' ? consumer.each((record) => check([record]), options) : consumer[kind](check, options))
      const outcomes = Object.groupBy(attempts, ({ outcome }) => outcome)
      expect([outcomes.done?.length, outcomes.retried?.length, outcomes.failed?.length]).toEqual([38, 2, 2])
      const metrics = ['lag_records', 'retrying_records', 'failed_tries_total', 'dead_letters_total']
      expect(await Promise.all(metrics.map((name) => metric(`group_${name}`, { group: 'g' })))).toEqual([0, 0, 4, 2])
      expect(await command('group describe t g')).toMatchObject({
        lag: 0,
        deliveries: { retrying: 0, failed: 4, deadLetters: 2 },
      })
      const page = await browse(`${url}#/group?topic=t&group=g`, 1280)
      await shows(page, /at most\s+0\s.*Retrying\s+0\s+Failed attempts\s+4\s+Dead letters\s+2/s)
    },
  )

  test('name the outage of a batch handler, although nothing loses an attempt', async () => {
    const { walrus, url, command, metric } = await openAll()
    const [topic, queue] = [await walrus.topic<number>('t', { codec: 'json' }), await walrus.queue<number>('q')]
    await Promise.all(
      Array.from({ length: 10 }, (_, value) => [topic.append(value, { key: `k${value}` }), queue.add(value)]).flat(),
    )
    let isDown = true
    const handle = async (): Promise<void> => {
      if (isDown) throw new Error('the index is down')
    }
    await using consumer = topic.consumer('g')
    void consumer.transformBatch(handle, { deadLetters: 'dead' })
    await using _worker = queue.workBatch(handle)
    await expect.poll(() => metric('group_retrying_records')).toBe(10)
    expect((await command('group describe t g')).deliveries).toMatchObject({ retrying: 10, failed: 0 })
    const outage = async () => (await command('queue describe q')).workers[0].outage
    await expect.poll(outage).toBe('Error: the index is down')
    const page = await browse(url, 1280)
    await shows(page.locator('.concern'), /Every batch of q fails\s+10 jobs cannot finish.*index is down/)
    await shows(page.locator('.concern'), /g is retrying 10 records\s.*index is down/)
    await visit(page, 'queue?topic=q')
    await shows(page, /no job loses an attempt\. Error: the index is down.*every batch fails/s)
    isDown = false
    await Promise.all([topic.caughtUp('g'), expect.poll(() => queue.counts()).toMatchObject({ done: 10 })])
    expect([await metric('group_retrying_records'), await outage()]).toEqual([0, undefined])
  })

  test("show a handler's child processes", async () => {
    const { walrus, url } = await openAll()
    const queue = await walrus.queue<Input>('q')
    const worker = queue.work(BUSY, { isolation: 'process', parallel: 1 })
    await queue.result((await queue.add({ ms: 0 })).id)
    const [{ pid }] = (await walrus.inspect()).threads[0].processes
    const page = await browse(`${url}#/process`, 1280)
    await shows(row(page, 'Child processes', String(pid)), /queue q\s+0\s+idle\s+1/)
    await worker.close()
    expect((await walrus.inspect()).threads[0].processes).toEqual([])
  })
})
