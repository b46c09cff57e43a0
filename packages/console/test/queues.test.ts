// How the console shows and changes queues.

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { findKey, listenConsole, type Walrus } from '../../../dist/index.js'
import { hasChromium } from '../../../examples/support/chromium.js'
import { act, button, clipped, row, sharedBrowser, shows, violations, visit } from './support/browser.js'
import { call } from './support/http.js'
import { DAY_MS, openLog, startQueue } from './support/logs.js'

const open = sharedBrowser()
const ONE_EACH = { waiting: 1, delayed: 1, running: 1, done: 1, failed: 1, cancelled: 1 }

async function openConsole(walrus: Walrus, options?: Parameters<typeof listenConsole>[1]) {
  const server = await listenConsole(walrus, options)
  onTestFinished(() => server.close())
  const run = async (name: string, input: object = {}) => {
    const { result, error } = await call(server.url, name, input)
    return error ?? result
  }
  return { url: server.url, run }
}

test('a queue is described with its counts, limits, workers and oldest running job', async () => {
  const { walrus } = await openLog()
  await startQueue(walrus)
  const { run } = await openConsole(walrus)
  const described = await run('queue', { queue: 'reports' })
  expect(described).toMatchObject({
    ...{ counts: ONE_EACH, isPaused: false, isFull: false },
    workers: [{ pid: process.pid, parallel: 1, running: 1 }],
    oldestRunning: { id: 'running', pid: process.pid },
  })
  expect(described.limits).toEqual({
    concurrencyPerTenant: 2,
    keepMs: DAY_MS,
    keepFailedMs: 7 * DAY_MS,
    keepMax: 100_000,
  })
  await expect
    .poll(async () => (await run('overview')).topics)
    .toMatchObject([{ name: 'reports', kind: 'queue', queue: { counts: ONE_EACH } }, { kind: 'dead letters' }])
})

test('a list has only so many whole values, and previews of the rest', async () => {
  const { walrus } = await openLog()
  const [queue, topic] = [await walrus.queue('q'), await walrus.topic('t', { codec: 'json' })]
  const value = 'x'.repeat(2_000_000)
  for (let index = 0; index < 15; index++) {
    await queue.add(value)
    await topic.append(value, { key: 'k' })
    await (await walrus.topic(`s${index}`, { codec: 'json' })).schedule(value, { afterMs: DAY_MS })
  }
  const { run } = await openConsole(walrus)
  const lengthMax = 2 ** 27
  const listed = await run('jobs', { queue: 'q', state: 'waiting', lengthMax })
  const [found, scheduled] = [await run('find', { key: 'k', lengthMax }), await run('scheduled', { lengthMax })]
  expect([listed.jobs.length, found.timeline.length, scheduled.count]).toEqual([15, 15, 15])
  expect([listed.jobs[0].input.isCut, listed.jobs[14].input.isCut]).toEqual([undefined, true])
  for (const answer of [listed, found, scheduled]) expect(JSON.stringify(answer).length).toBeLessThan(17 * 2 ** 20)
})

test('values are shown as they are stored, and cut in a list', async () => {
  const { walrus } = await openLog()
  const queue = await walrus.queue('q')
  const { run } = await openConsole(walrus)
  const send = (id: string, key: string, text: string) =>
    run('send', { topic: 'q', id, key: { format: 'text', text: key }, value: { format: 'text', text } })
  expect(await send('1', 'exact', '12345678901234567890')).toMatchObject({ isNewJob: true })
  expect(await send('2', 'exact', '2')).toMatchObject({ isNewJob: false })
  await queue.add('x'.repeat(200_000), { id: 'large' })
  expect(await run('jobs', { queue: 'q', state: 'waiting' })).toMatchObject({
    count: 2,
    jobs: [{ input: { text: '12345678901234567890' } }, { input: { text: `"${'x'.repeat(399)}`, isCut: true } }],
  })
  expect((await run('job', { queue: 'q', id: 'large' })).input.text).toHaveLength(100_000)
  expect(await run('job', { queue: 'q', id: 'nothing' })).toBeNull()
})

test('`decode` applies to inputs, and an input that cannot be decoded hides no job', async () => {
  const { walrus } = await openLog()
  await (await walrus.queue('bytes', { codec: 'bytes' })).add(Buffer.from('secret'), { id: 'a' })
  await using producer = (await walrus.queue('packed', { codec: 'msgpack' })).topic.producer()
  while (!producer.sendEncoded(Buffer.from([0x93, 0x01]), { key: 'a' })) await producer.ready()
  await producer.flush()
  const { run } = await openConsole(walrus, { decode: (_bytes, { topic, key }) => `${topic} ${key}` })
  expect((await run('job', { queue: 'bytes', id: 'a' })).input).toMatchObject({ text: 'bytes a', isDecoded: true })
  expect((await run('job', { queue: 'packed', id: 'a' })).input).toEqual({ form: 'hex', text: '9301' })
})

test('no operation creates a queue, and a read-only console changes none', async () => {
  const { walrus } = await openLog()
  await walrus.topic('plain')
  const queue = await walrus.queue('q')
  await queue.add(1, { id: 'a' })
  const [writable, readOnly] = [await openConsole(walrus), await openConsole(walrus, { readOnly: true })]
  const looks = { queue: {}, jobs: { state: 'done' }, job: { id: 'a' } }
  const changes = {
    cancelJob: { id: 'a' },
    retryJob: { id: 'a' },
    pauseQueue: { isPaused: true },
    clearQueue: { state: 'waiting' },
  }
  for (const [name, input] of Object.entries({ ...looks, ...changes }))
    for (const missing of ['typo', 'plain', '../'])
      expect((await writable.run(name, { ...input, queue: missing })).message).toContain(
        `there is no queue "${missing}"; there are: q`,
      )
  for (const [name, input] of Object.entries(changes))
    expect((await readOnly.run(name, { ...input, queue: 'q' })).message).toMatch(/read-only/)
  expect((await writable.run('clearQueue', { queue: 'q', state: 'running' })).code).toBe('INVALID_ARGUMENT')
  expect(await walrus.topics()).toHaveLength(2)
  expect(await queue.counts()).toMatchObject({ waiting: 1, isPaused: false })
})

test('clearing spares the jobs that were added after its preview', async () => {
  const { walrus } = await openLog()
  const queue = await walrus.queue('q')
  const { run } = await openConsole(walrus)
  await queue.add(1)
  const { end } = await run('queue', { queue: 'q' })
  await queue.add(2)
  expect(await run('clearQueue', { queue: 'q', state: 'waiting', end })).toEqual({ cleared: 1 })
  expect(await queue.list('waiting')).toMatchObject([{ input: 2 }])
})

test('clearing spares the jobs that have entered its state after its preview', async () => {
  const { walrus } = await openLog()
  const queue = await walrus.queue('q')
  const { run } = await openConsole(walrus)
  await queue.addAll(['early', 'late'].map((id) => ({ id, input: id })))
  await queue.cancel('early')
  const { end, countedAt } = await run('queue', { queue: 'q' })
  await queue.cancel('late')
  expect(await run('clearQueue', { queue: 'q', state: 'cancelled', end, countedAt })).toEqual({ cleared: 1 })
  expect(await queue.list('cancelled')).toMatchObject([{ id: 'late' }])
})

test('a queue that fails is reported, and hides no other', async () => {
  const { walrus } = await openLog()
  const [broken] = [await walrus.queue('broken'), await walrus.queue('sound')]
  const prototype = Object.getPrototypeOf(broken)
  const { status } = prototype
  const spy = vi.spyOn(prototype, 'status').mockImplementation(function (this: typeof broken) {
    return this.topic.name === 'broken' ? Promise.reject(new Error('disk error')) : status.call(this)
  })
  onTestFinished(() => spy.mockRestore())
  const { run } = await openConsole(walrus)
  expect(await run('queues')).toMatchObject({ queues: [{ queue: 'sound' }], failures: [{ queue: 'broken' }] })
  await expect
    .poll(async () => (await run('overview')).topics)
    .toMatchObject([{ error: 'disk error' }, { queue: { queue: 'sound' } }])
})

test('a key search finds a job, and the list of all scheduled records has recurring jobs', async () => {
  const { walrus } = await openLog()
  const queue = await walrus.queue('q')
  for (const input of [1, 2]) await queue.add(input, { id: 'a' })
  await queue.add(3, { id: 'nightly', everyMs: DAY_MS })
  expect(await findKey(walrus, 'a')).toMatchObject({
    end: 'complete',
    timeline: [{ kind: 'job', topic: 'q', job: { id: 'a', state: 'waiting', input: { text: '1' } } }],
  })
  expect(await findKey(walrus, 'x'.repeat(70_000))).toMatchObject({ end: 'complete', timeline: [] })
  const { run } = await openConsole(walrus)
  expect((await run('scheduled', { recurring: true })).records).toMatchObject([{ topic: 'q', id: 'nightly' }])
  expect((await run('records', { topic: 'q' })).records).toHaveLength(2)
})

describe.skipIf(!hasChromium)('the page', () => {
  test('leads from the overview to a failed job, and retries, cancels, pauses and clears', async () => {
    const { walrus } = await openLog()
    const queue = await startQueue(walrus)
    await (await walrus.queue('forgotten')).topic.append(1, { timestamp: Date.now() - DAY_MS })
    const page = await open((await openConsole(walrus)).url)
    const attention = page.getByRole('region', { name: 'Needs attention' })
    await shows(attention, /forgotten has no worker\s+1 job is waiting, for up to 24 h/)
    await attention.getByRole('link', { name: '1 failed job in reports' }).click()
    await shows(page, new RegExp(`Failed jobs.*Oldest running job\\s+running.*process ${process.pid}`, 's'))
    await row(page, 'Failed jobs', 'failed').getByRole('link').click()
    await shows(page.getByRole('region', { name: 'Stack' }), /no <b>paper<\/b>\\u001b\[2J\n +at /)
    await act(page, 'Retry', 'will run again', 'The job is waiting again.')

    await visit(page, 'queue?topic=reports')
    await act(page, 'Pause', 'No job of reports starts', 'The queue is paused.')
    await page.getByLabel('Find a job by its id').fill('running')
    await button(page, 'Find').click()
    await shows(page.getByRole('region', { name: 'Progress' }), '"page": 3')
    await visit(page, 'find?key=running')
    await act(page, 'Cancel job', 'its signal aborts', 'The job is cancelled.')
    await expect.poll(() => queue.counts()).toMatchObject({ waiting: 2, cancelled: 2, isPaused: true })

    await visit(page, 'queue?topic=reports&state=cancelled')
    await act(page, 'Clear', '2 cancelled jobs will be removed', 'Cleared 2 jobs.')
    await act(page, 'Resume', 'start its waiting jobs again', 'The queue is resumed.')
    expect(await queue.result('failed')).toBe('printed')

    await visit(page, 'letters?topic=reports.dead')
    await page.getByRole('link', { name: 'workers' }).click()
    await shows(page, 'No job is failed.')
  })

  test('the views of a queue are accessible, and fit on a phone screen', { tags: 'deep' }, async () => {
    const { walrus } = await openLog()
    await startQueue(walrus)
    const page = await open((await openConsole(walrus)).url)
    for (const [view, text] of [
      ['', /1 failed job.*1 running/s],
      ['queues', /^Queues.*reports/s],
      ['queue?topic=reports&state=failed', /no <b>paper.*Limits/s],
      ['job?topic=reports&id=failed', /acme.*Stack/s],
      ['find?key=failed', /Complete\..*Job\s+in/s],
    ] as const) {
      await visit(page, view)
      await shows(page, text)
      for (const width of [1000, 360]) {
        await page.setViewportSize({ width, height: 600 })
        await expect.poll(() => clipped(page), { message: view }).toEqual([])
      }
      expect(await violations(page), view).toEqual([])
    }
  })
})
