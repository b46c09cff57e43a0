// How the console shows and changes queues.

import type { Page } from 'playwright-core'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { findKey, listenConsole, Walrus } from 'walrus-log'
import { hasChromium } from '../../../examples/support/chromium.js'
import { act, button, clipped, row, sharedBrowser, shows, violations, visit } from './support/browser.js'
import { call } from './support/http.js'
import { DAY_MS, failMail, openLog, startOutage, startQueue } from './support/logs.js'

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

/** Changes what every queue's service reports as its status. */
function changeStatus(
  queue: { admin: object },
  change: (status: { nowMs: number }, options: { recentMs?: number }) => object,
): void {
  const prototype = Object.getPrototypeOf(queue.admin)
  const { status } = prototype
  const spy = vi.spyOn(prototype, 'status').mockImplementation(async function (this: object, options: unknown) {
    const real = await status.call(this, options)
    return { ...real, ...change(real, options ?? {}) }
  })
  onTestFinished(() => spy.mockRestore())
}

/** Whether the first chart has a pixel in this colour of the present theme. */
const paints = (page: Page, tone: string): Promise<boolean> =>
  page.evaluate(`(() => {
    const canvas = document.querySelector('.chart canvas')
    const wanted = getComputedStyle(document.querySelector('.legend .${tone}')).backgroundColor
    const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height)
    return data.some((_, at) => at % 4 === 0 && data[at + 3] === 255 && wanted === 'rgb(' + data.subarray(at, at + 3).join(', ') + ')')
  })()`)

/** Returns the name of a queue whose job `long` has saved this state, and is postponed. */
async function startSaved(walrus: Walrus, state: unknown): Promise<string> {
  const queue = await walrus.queue('imports')
  queue.work((_input, { save, postpone }) => save(state).then(() => postpone(DAY_MS)))
  await queue.add({}, { id: 'long' })
  await expect.poll(() => queue.counts()).toMatchObject({ delayed: 1 })
  return queue.topic.name
}

test('the overview counts a queue as checked only once it has answered', async () => {
  const { walrus } = await openLog()
  const queue = await walrus.queue('reports')
  let answer = (): void => {}
  const answering = new Promise<void>((resolve) => {
    answer = resolve
  })
  const prototype = Object.getPrototypeOf(queue.admin)
  const { status } = prototype
  const spy = vi.spyOn(prototype, 'status').mockImplementation(function (this: object) {
    return answering.then(() => status.call(this))
  })
  onTestFinished(() => spy.mockRestore())
  const { run } = await openConsole(walrus)
  await run('overview')
  await expect.poll(() => spy.mock.calls.length).toBeGreaterThan(0)
  expect((await run('overview')).covered).toBe(0)
  answer()
  await expect.poll(async () => (await run('overview')).covered).toBe(1)
})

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
    keepMax: 100_000,
  })
  await expect
    .poll(async () => (await run('overview')).topics)
    .toMatchObject([{ name: 'reports', kind: 'queue', queue: { counts: ONE_EACH } }, { kind: 'dead letters' }])
})

test("a queue's history has the last hour or day, unless only the files are read", async () => {
  const { walrus, dir } = await openLog()
  const beganMs = Date.now()
  await startOutage(walrus, 6)
  const { run } = await openConsole(walrus)
  const { sinceMs, nowMs, minutes } = await run('jobHistory', { queue: 'mails', spanMs: DAY_MS })
  expect([sinceMs >= beganMs, sinceMs <= nowMs]).toEqual([true, true])
  expect(minutes.reduce((sum: number, { failed }: { failed: number }) => sum + failed, 0)).toBe(6)
  expect((await run('queue', { queue: 'mails' })).lastHour).toEqual({ done: 0, failed: 6, retried: 0 })
  expect((await run('jobHistory', { queue: 'mails', spanMs: DAY_MS + 1 })).code).toBe('INVALID_ARGUMENT')
  await using reader = await Walrus.open(dir, { readOnly: true })
  expect(await (await call((await openConsole(reader)).url, 'jobHistory', { queue: 'mails' })).result).toBeNull()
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
  const listed = await run('jobPage', { queue: 'q', state: 'waiting', lengthMax })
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
  expect(await run('jobPage', { queue: 'q', state: 'waiting' })).toMatchObject({
    count: 2,
    jobs: [{ input: { text: '12345678901234567890' } }, { input: { text: `"${'x'.repeat(399)}`, isCut: true } }],
  })
  expect((await run('job', { queue: 'q', id: 'large' })).input.text).toHaveLength(100_000)
  expect(await run('job', { queue: 'q', id: 'nothing' })).toBeNull()
})

test('a saved state is shown, and cut in a list', async () => {
  const { walrus } = await openLog()
  const queue = await startSaved(walrus, 'x'.repeat(1000))
  const { run } = await openConsole(walrus)
  expect((await run('job', { queue, id: 'long' })).saved.text).toBe(`"${'x'.repeat(1000)}"`)
  expect((await run('jobPage', { queue, state: 'delayed' })).jobs).toMatchObject([{ saved: { isCut: true } }])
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
  const looks = { queue: {}, jobPage: { state: 'done' }, job: { id: 'a' }, failures: {}, jobHistory: {} }
  const changes = {
    cancelJob: { id: 'a' },
    retryJob: { id: 'a' },
    retryJobs: { end: 1, countedAt: 1 },
    retryAllJobs: {},
    retryDelayedJob: { id: 'a' },
    retryDelayedJobs: {},
    removeJob: { id: 'a' },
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

test('failed jobs are grouped by error, for all tenants or one, also in a read-only log', async () => {
  const { walrus, dir } = await openLog()
  const queue = await startOutage(walrus, 12)
  await using reader = await Walrus.open(dir, { readOnly: true })
  const times = (await queue.list('failed')).filter(({ input }) => input.n % 6 < 3).map((job) => job.finishedAt!)
  for (const log of [walrus, reader]) {
    const { run } = await openConsole(log)
    expect(await run('failures', { queue: 'mails' })).toMatchObject({
      count: 12,
      groups: [
        {
          pattern: 'Error: server is down: no route from …',
          count: 6,
          firstAt: Math.min(...times),
          lastAt: Math.max(...times),
        },
        { pattern: 'Error: no mailbox for customer …', count: 4, example: { id: expect.stringMatching(/^mail-/) } },
        { count: 2 },
      ],
    })
    expect(await run('failures', { queue: 'mails', tenant: 'acme' })).toMatchObject({
      count: 6,
      groups: [{ count: 4 }, { count: 2 }],
    })
  }
})

test('a retry of many jobs spares those that have failed after its preview', async () => {
  const { walrus } = await openLog()
  const queue = await startOutage(walrus, 6)
  const { run } = await openConsole(walrus)
  await queue.add({ n: 0 }, { id: 'late' })
  const { groups, end, countedAt } = await run('failures', { queue: 'mails' })
  const worker = queue.work(failMail, { retryMs: [] })
  await expect(queue.result('late')).rejects.toThrow('server is down')
  await worker.close()
  const preview = { queue: 'mails', end, countedAt }
  expect(await run('retryJobs', { ...preview, pattern: groups[0].pattern, tenant: 'acme' })).toEqual({ retried: 2 })
  expect(await run('retryJobs', preview)).toEqual({ retried: 4 })
  expect(await queue.list('failed')).toMatchObject([{ id: 'late' }])
})

test("a list's pages have each job once, and the last one has no next", async () => {
  const { walrus } = await openLog()
  await startOutage(walrus, 8)
  const { run } = await openConsole(walrus)
  const list = { queue: 'mails', state: 'failed', tenant: 'acme', limit: 2 }
  const first = await run('jobPage', list)
  expect(first.jobs).toMatchObject([{ id: 'mail-6' }, { id: 'mail-4' }])
  expect(await run('jobPage', { ...list, after: first.next })).toEqual({
    jobs: [expect.objectContaining({ id: 'mail-2' }), expect.objectContaining({ id: 'mail-0' })],
  })
})

test('a running job is overlong after a minute, and long after the usual duration', async () => {
  const { walrus } = await openLog()
  let changed = {}
  changeStatus(await startQueue(walrus), () => changed)
  const { run } = await openConsole(walrus)
  const { startedAt } = (await run('queue', { queue: 'reports' })).oldestRunning
  for (const [seconds, usualMs, isOverlong] of [
    [59, 5, undefined],
    [61, 5, true],
    [299, 100_000, undefined],
    [301, 100_000, true],
    [299, null, undefined],
    [301, undefined, true],
  ] as const) {
    changed = { nowMs: startedAt + 1000 * seconds, usualMs }
    expect((await run('queue', { queue: 'reports' })).oldestRunning.isOverlong, `${seconds} s`).toBe(isOverlong)
  }
})

test('a queue that fails is reported, and hides no other', async () => {
  const { walrus } = await openLog()
  const [broken] = [await walrus.queue('broken'), await walrus.queue('sound')]
  const prototype = Object.getPrototypeOf(broken.admin)
  const { status } = prototype
  const spy = vi.spyOn(prototype, 'status').mockImplementation(async function (this: object) {
    const real = await status.call(this)
    if (real.stats.queue === 'broken') throw new Error('disk error')
    return real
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
  test("shows a job's saved state", async () => {
    const { walrus } = await openLog()
    const queue = await startSaved(walrus, { row: 7 })
    const page = await open((await openConsole(walrus)).url)
    await visit(page, `queue?topic=${queue}&state=delayed`)
    await row(page, 'Delayed jobs', 'long').getByRole('link', { name: 'long' }).click()
    await shows(page.getByRole('region', { name: 'Saved state' }), '"row": 7')
  })

  test("shows a suspect's crashes, and ends the delay of one job or of all that have failed", async () => {
    const { walrus } = await openLog()
    const queue = await walrus.queue('mails')
    const worker = queue.work(() => Promise.reject(new Error('down')), { retryMs: [DAY_MS] })
    await queue.addAll([{ input: 1 }, { input: 2 }, { id: 'later', input: 3, afterMs: DAY_MS }])
    await expect.poll(() => queue.counts()).toMatchObject({ delayed: 3 })
    await worker.close()
    const page = await open((await openConsole(walrus)).url)
    await visit(page, 'queue?topic=mails&state=delayed')
    await act(page, 'Retry now', 'keep their times', 'Made 2 jobs due.')
    const sent = { ...(await queue.admin.sent('later'))!, crashes: 2 }
    const spy = vi.spyOn(Object.getPrototypeOf(queue.admin), 'sent').mockResolvedValue(sent)
    onTestFinished(() => spy.mockRestore())
    await visit(page, 'job?topic=mails&id=later')
    await shows(page, /Crashes\s+2 in a row, so it is a suspect, and is delayed.*Due/s)
    await act(page, 'Run now', 'may end its worker again', 'The job is due now.')
    expect(await queue.counts()).toMatchObject({ waiting: 3, delayed: 0 })
  })

  test('leads from the overview to a failed job, and retries, cancels, pauses and clears', async () => {
    const { walrus } = await openLog()
    const queue = await startQueue(walrus)
    await (await walrus.queue('forgotten')).topic.append(1, { timestamp: Date.now() - DAY_MS })
    const page = await open((await openConsole(walrus)).url)
    const attention = page.getByRole('region', { name: 'Needs attention' })
    await shows(attention, /forgotten has no worker\s+1 job is waiting, for up to 24 h/)
    await attention.getByRole('link', { name: '1 failed job in reports' }).click()
    await shows(page, new RegExp(`Failed jobs.*Oldest running job\\s+running.*process ${process.pid}`, 's'))
    await visit(page, 'letters?topic=reports.dead')
    await page.getByRole('link', { name: 'workers' }).click()
    await row(page, 'Failed jobs', 'failed').getByRole('link', { name: 'failed' }).click()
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

    await visit(page, 'queue?topic=reports&state=failed')
    await shows(page, 'No job is failed.')
    expect((await (await walrus.topic('reports.dead')).deadLetters()).pending).toBe(0)
  })

  test('pages through failed jobs, filters them by tenant, removes one, and retries a group and the rest', async () => {
    const { walrus } = await openLog()
    const queue = await startOutage(walrus, 60)
    const page = await open(`${(await openConsole(walrus)).url}#/queue?topic=mails&state=failed`)
    const [groups, list] = ['By error', 'Failed jobs'].map((name) => page.getByRole('region', { name }))
    const follow = (name: string) => page.getByRole('link', { name, exact: true }).first().click()
    await shows(groups, /60 jobs.*server is down.*\s30\s.*no mailbox.*\s20\s.*bad <b>template<\/b> \$\(x\)\\u001b/s)
    await shows(page, /Done jobs.*at most 100,000.*Failed jobs.*at most 200,000/s)
    await follow('Next')
    await shows(list, /Error and input\s+(Actions\s+)?mail-34\s.*Page 2/s)
    await follow('Next')
    await shows(list, /mail-0\s.*Page 3\s+First\s+Previous$/s)
    await follow('Previous')
    await follow('mail-11')
    await shows(page, /Remove\s+Error\s+Error: bad <b>.*Attempts\s+1\s+Duration\s+[\d.]+ m?s/s)
    await act(page, 'Remove', 'mail-11 will be removed', 'The job is removed.')
    await shows(page, 'No job has this id.')

    await visit(page, 'queue?topic=mails&state=failed')
    await page.getByLabel('Filter by tenant').fill('<i>z')
    await button(page, 'Filter').click()
    await shows(groups, '29 jobs')
    await shows(list, /mail-59\s.*mail-57\s/s)
    expect([await list.getByText('mail-58').count(), await button(list, 'Clear').count()]).toEqual([0, 0])
    await act(
      row(page, 'By error', 'server is down'),
      'Retry these',
      '10 failed jobs of the tenant <i>z',
      'Retried 10 jobs.',
    )
    await shows(groups, '19 jobs')
    await follow('Show all tenants')
    await act(page, 'Retry all', /49 failed jobs will run again.*no mailbox/s, 'Retried 49 jobs.')
    await shows(list, 'No job is failed.')
    expect(await queue.counts()).toMatchObject({ waiting: 59, failed: 0 })
  })

  test('an overview of only queues shows their jobs, with the troubled and the busiest first', async () => {
    const { walrus } = await openLog()
    for (let index = 0; index < 12; index++) await walrus.queue(`idle-${index}`)
    const busy = await walrus.queue('videos')
    busy.work(() => 1, { parallel: 10 })
    await Promise.all((await busy.addAll(Array(20).fill({ input: 1 }))).map(({ id }) => busy.result(id)))
    await startOutage(walrus, 6)
    const page = await open((await openConsole(walrus)).url)
    await shows(page, /Waiting jobs\s+0.*Done in the last hour\s+20\s+Failed jobs\s+6\s/s)
    await shows(page.getByRole('region', { name: 'Queues' }), /10 of 14 queues.*mails.*videos.*idle-/s)
    expect(await page.locator('main').textContent()).not.toMatch(/Appends|Records|Lag|Reminders|Flow/)
    await visit(page, 'queues')
    await shows(page, 'idle-11')
    expect(await page.locator('tbody .badge.bad').allInnerTexts()).toEqual(['6'])
    await page.getByRole('link', { name: '6', exact: true }).click()
    await shows(page, 'By error')

    await walrus.topic('orders')
    await visit(page, '')
    await shows(page, /Waiting jobs.*Records.*Flow\s+orders/s)
    expect(await page.getByRole('region', { name: 'Flow' }).textContent()).not.toContain('idle-')
  })

  test("charts a queue's last hour and day in both themes, and says where the counts begin", async () => {
    const { walrus } = await openLog()
    const queue = await walrus.queue('mails')
    const minute = (agoMs: number, nowMs: number, counts: object) => ({
      ...{ startMs: nowMs - agoMs, done: 0, failed: 0, retried: 0, ranMs: 0, longestMs: 0 },
      ...counts,
    })
    changeStatus(queue, ({ nowMs }, { recentMs = 0 }) => {
      const night = minute(DAY_MS / 3, nowMs, { failed: 5000, retried: 70, ranMs: 5000, longestMs: 149_000 })
      const lately = minute(600_000, nowMs, { done: 40, ranMs: 8000, longestMs: 300 })
      return { recent: { sinceMs: nowMs - DAY_MS / 2, minutes: recentMs === DAY_MS ? [night, lately] : [lately] } }
    })
    const page = await open(`${(await openConsole(walrus)).url}#/queue?topic=mails`)
    const history = page.getByRole('region', { name: 'History' })
    await shows(history, /40 done\s+0 retried\s+0 failed.*300 ms longest\s+200 ms mean\s*$/s)
    await expect.poll(() => paints(page, 'bar-good')).toBe(true)
    expect(await paints(page, 'bad')).toBe(false)
    await button(page, 'Last day').click()
    await shows(history, /40 done\s+70 retried\s+5,000 failed.*2 min 29 s longest.*The counts begin at \d{4}-/s)
    expect(page.url()).toContain('span=day')
    await history.locator('.u-over').last().hover()
    await shows(page.locator('.hovered'), /^\d\d:\d\d: .+ longest, .+ mean$/)
    for (const colorScheme of ['dark', 'light'] as const) {
      await page.emulateMedia({ colorScheme })
      await expect.poll(() => paints(page, 'bad'), { message: colorScheme }).toBe(true)
    }
  })

  test('retries a group with the jobs whose ids have no digit', async () => {
    const { walrus } = await openLog()
    const queue = await walrus.queue<string>('mails')
    const worker = queue.work((id) => Promise.reject(new Error(`no answer to ${id}`)), { onFailed() {} })
    const ids = [...Array.from({ length: 10 }, (_, n) => `req_a${n}`), 'req_dd', 'anyone', 'anyone']
    await queue.addAll(ids.map((input) => ({ input })))
    await expect.poll(() => queue.counts()).toMatchObject({ failed: 13 })
    await worker.close()
    const page = await open(`${(await openConsole(walrus)).url}#/queue?topic=mails&state=failed`)
    await act(row(page, 'By error', 'no answer to …'), 'Retry these', '11 failed jobs', 'Retried 11 jobs.')
    expect(await queue.list('failed')).toMatchObject([{ input: 'anyone' }, { input: 'anyone' }])
  })

  test('filters failed and delayed jobs by their error, and runs those now', async () => {
    const { walrus } = await openLog()
    const queue = await walrus.queue<string>('mails')
    const worker = queue.work((input) => Promise.reject(new Error(input)), { onFailed() {} })
    for (const retryMs of [[], [DAY_MS]])
      await queue.addAll(['<i>down', '<i>down', 'bounced'].map((input) => ({ input, retryMs })))
    await expect.poll(() => queue.counts()).toMatchObject({ failed: 3, delayed: 3 })
    await worker.close()
    const page = await open(`${(await openConsole(walrus)).url}#/queue?topic=mails&state=failed`)
    await page.getByLabel('Filter by error').fill('<i>do')
    await button(page, 'Filter').click()
    await shows(page, /Only the jobs whose error contains <i>do are listed.*Failed jobs.*<i>down/s)
    expect([await page.getByText('bounced').count(), await button(page, 'Clear').count()]).toEqual([0, 0])
    await act(page, 'Retry these', 'whose error contains <i>do', 'Retried 2 jobs.')
    await shows(page, 'No job is failed with this error.')
    await page.getByRole('link', { name: 'delayed', exact: true }).click()
    await act(page, 'Retry now', 'whose error contains <i>do', 'Made 2 jobs due.')
    await page.getByRole('link', { name: 'Show all errors' }).click()
    await act(row(page, 'Delayed jobs', 'bounced'), 'Run now', 'will be due now', 'The job is due now.')
    expect(await queue.counts()).toMatchObject({ waiting: 5, delayed: 0, failed: 1 })
  })

  test('names a queue whose jobs all wait for a retry', async () => {
    const { walrus } = await openLog()
    const queue = await walrus.queue('mails')
    queue.work(() => Promise.reject(new Error('down')), { retryMs: [DAY_MS], parallel: 10 })
    await queue.addAll(Array(10).fill({ input: 1 }))
    const page = await open((await openConsole(walrus)).url)
    await page.getByRole('link', { name: 'Most attempts of mails fail' }).click()
    await shows(page, /Delayed\s+10.*Delayed jobs.*down/s)
  })

  test('shows a blocked worker on the overview, in the list and in its queue', async () => {
    const { walrus } = await openLog()
    const worker = { id: 1, host: 'web-1', pid: 7, parallel: 1, running: 0 }
    changeStatus(await walrus.queue('mails'), () => ({ workers: [{ ...worker, blockedMs: 42_000 }, worker] }))
    const page = await open((await openConsole(walrus)).url)
    await shows(page, /A worker is blocked in process 7 on web-1\s+It has not answered mails for 42 s.*1 of 2 blocked/s)
    await visit(page, 'queue?topic=mails')
    await shows(page.getByRole('region', { name: 'Workers' }), /blocked for 42 s.*idle/s)
  })

  test('names an overlong job, offers no action if it is read-only, and retries single jobs if the service cannot group them', async () => {
    const { walrus } = await openLog()
    const queue = await startQueue(walrus)
    changeStatus(queue, ({ nowMs }) => ({ nowMs: nowMs + DAY_MS, usualMs: 20 }))
    const failures = vi.spyOn(Object.getPrototypeOf(queue.admin), 'failures')
    onTestFinished(() => failures.mockRestore())
    const page = await open((await openConsole(walrus, { readOnly: true })).url)
    const concern = page.getByRole('link', { name: 'A job of reports has run for 24 h' })
    await shows(concern, 'Its id is running. Recent jobs took up to 20 ms.')
    await concern.click()
    await shows(page, /Running for.*"page": 3/s)
    expect(await button(page, 'Remove').count()).toBe(0)
    await visit(page, 'queue?topic=reports&state=failed')
    await shows(page.getByRole('region', { name: 'By error' }), 'no <b>paper')
    expect(await page.getByRole('button', { name: 'Retry' }).count()).toBe(0)
  })

  test('the views of a queue are accessible, and fit on a phone screen', { tags: 'deep' }, async () => {
    const { walrus } = await openLog()
    await startQueue(walrus)
    const page = await open((await openConsole(walrus)).url)
    for (const [view, text] of [
      ['', /1 failed job.*Running jobs\s+1/s],
      ['queues', /^Queues.*reports/s],
      ['queue?topic=reports&state=failed', /no <b>paper.*Limits/s],
      ['queue?topic=reports&state=failed&tenant=acme&after=9_9000000000000-8_9000000000000', /Retry these.*Page 3/s],
      ['queue?topic=reports&state=failed&error=paper', /Durations.*whose error contains.*Retry these/s],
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
