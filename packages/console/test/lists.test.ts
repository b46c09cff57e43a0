// Tests of the page's lists, times and diagram in Chromium.

import { hostname } from 'node:os'
import { Worker } from 'node:worker_threads'
import type { Locator, Page } from 'playwright-core'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Cluster, listenConsole, Walrus } from 'walrus-log'
import { hasChromium } from '../../../examples/support/chromium.js'
import { programUrl } from '../../../test/face/hosts.js'
import { NodeProcesses } from '../../cluster/test/nodes/node-processes.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { act, button, clipped, row, sharedBrowser, shows, violations, visit } from './support/browser.js'
import { DAY_MS, openLog, runPipeline, startStuckGroup, valuesIn } from './support/logs.js'

const open = sharedBrowser()

async function openConsole(walrus: Walrus, view: string, width?: number): Promise<Page> {
  const server = await listenConsole(walrus)
  onTestFinished(() => server.close())
  return open(`${server.url}#/${view}`, width)
}

const column = (within: Page | Locator, title: string) => async (): Promise<string[]> =>
  (await within.locator(`td[data-label="${title}"]`).allInnerTexts()).map((text) => text.trim())

const sortedBy = async (page: Page): Promise<(string | null)[]> => {
  const heading = page.locator('th[aria-sort]')
  return [await heading.textContent(), await heading.getAttribute('aria-sort')]
}

describe.skipIf(!hasChromium)('a list', () => {
  test('sorts numbers and sizes by their values, and keeps its order through updates and visits', async () => {
    const { walrus } = await openLog()
    const fill = async (name: string, records: number, bytes: number): Promise<void> => {
      const topic = await walrus.topic(name, { codec: 'utf8' })
      await topic.producer().appendBatch(Array.from({ length: records }, () => 'x'.repeat(bytes)))
    }
    await Promise.all([fill('t10', 1200, 1), fill('t9', 30, 100_000), fill('t8', 4, 1)])
    const page = await openConsole(walrus, 'topics')
    const names = column(page, 'Topic')
    await shows(page.getByRole('row').filter({ hasText: 't9' }), '2.9 MiB')
    await expect.poll(column(page, 'Size')).not.toContain('…')

    await button(page, 'Topic').click()
    await expect.poll(names).toEqual(['t8', 't9', 't10'])
    expect(await sortedBy(page)).toEqual(['Topic', 'ascending'])
    await button(page, 'Size').press('Enter')
    await expect.poll(names).toEqual(['t9', 't10', 't8'])
    await page.keyboard.press('Space')
    await expect.poll(names).toEqual(['t8', 't10', 't9'])
    await page.keyboard.press('Space')
    await expect.poll(() => page.locator('th[aria-sort]').count()).toBe(0)

    await button(page, 'Records').click()
    await expect.poll(names).toEqual(['t10', 't9', 't8'])
    await fill('t8', 2000, 1)
    await expect.poll(names).toEqual(['t8', 't10', 't9'])
    expect(await page.locator('.partial').count()).toBe(0)

    await page.getByRole('link', { name: 't10' }).click()
    await button(page, 'Offset').click()
    await shows(page, 'Sorted only the 50 rows shown here.')
    expect((await column(page, 'Offset')()).slice(0, 2)).toEqual(['0/1150', '0/1151'])
    await page.goBack()
    await expect.poll(names).toEqual(['t8', 't10', 't9'])
    expect(await sortedBy(page)).toEqual(['Records', 'descending'])
  })

  test('shows the size of a topic of a shared log that another process owns', { tags: 'deep' }, async () => {
    const dir = temporaryDirectory()
    await using owner = await Walrus.open(dir, { shared: true })
    await (await owner.topic('large', { codec: 'utf8' })).append('x'.repeat(2 ** 19))
    await using joined = await Walrus.open(dir, { shared: true })
    await using server = await listenConsole(joined)
    await expect
      .poll(column(await open(`${server.url}#/topics`), 'Size'))
      .toEqual([expect.stringMatching(/^512\.\d KiB$/)])
  })

  test("shows the size of a cluster's topic, and its nodes on a phone", { tags: 'deep' }, async () => {
    const nodes = new NodeProcesses(onTestFinished)
    await nodes.start(1)
    await using walrus = await Cluster.connect(nodes.addresses())
    await (await walrus.topic('large', { codec: 'utf8' })).append('x'.repeat(2 ** 19))
    await using server = await listenConsole(walrus)
    const page = await open(`${server.url}#/topics`, 360)
    await expect.poll(column(page, 'Size')).toEqual([expect.stringMatching(/^512\.\d KiB$/)])
    await page.getByRole('link', { name: 'Cluster' }).click()
    await shows(page, 'large/0')
    expect([...(await clipped(page)), ...(await violations(page))]).toEqual([])
  })

  test('retries and fails the records in flight', async () => {
    const { walrus } = await openLog()
    const handled = await startStuckGroup(walrus)
    const page = await openConsole(walrus, 'group?topic=mails&group=mailer', 1024)
    const [hanging, failing] = ['hanging', 'failing'].map((key) => row(page, 'In flight', key))
    await shows(failing, /failing\s+Error: 421: the mail server is busy.*retrying.*in \d+ h/s)
    expect(await hanging.getByRole('button').allInnerTexts()).toEqual(['Fail now'])
    expect(await clipped(page)).toEqual([])
    await act(failing, 'Retry now', 'record 0/1 starts', 'The retry is due.')
    await expect.poll(() => handled).toEqual(['failing'])
    await act(hanging, 'Fail now', /Record 0\/0 gets no more attempts.*\nhanging/s, 'The record is a dead letter.')
    await shows(page, 'No record is running or waiting for a retry.')
    expect(await valuesIn(await walrus.topic('mails.dead', { create: false }))).toEqual(['hanging'])
  })

  test('pauses and resumes a recurring record, which then has no next run in any view', async () => {
    const { walrus } = await openLog()
    const reports = await walrus.topic('reports', { codec: 'utf8' })
    await reports.schedule('', { id: 'daily', key: 'all', everyMs: DAY_MS })
    await reports.schedule('', { id: 'weekly', everyMs: 7 * DAY_MS, afterMs: 7 * DAY_MS })
    const paused = async () => (await reports.scheduled()).records.flatMap(({ id, isPaused }) => (isPaused ? id : []))
    const page = await openConsole(walrus, 'recurring')
    const daily = row(page, 'Recurring records', 'daily')
    await act(daily, 'Pause', 'daily has no occurrences until it is resumed', 'The record is paused.')
    await shows(daily, /paused.*Resume/s)
    expect(await paused()).toEqual(['daily'])
    await visit(page, 'find?key=all')
    await shows(page.locator('.timeline'), /recurring\s+paused/)
    expect(await page.locator('.timeline time').count()).toBe(0)
    await act(page, 'Resume', 'daily continues with its next occurrence', 'The record is resumed.')
    await page.locator('.timeline time').waitFor()
    expect([await paused(), await button(page.locator('main'), 'Pause').count()]).toEqual([[], 1])
  })
})

describe.skipIf(!hasChromium)('a time', () => {
  test('is shown and typed in the local zone, or in UTC once the user has chosen it', async () => {
    const { walrus } = await openLog()
    const topic = await walrus.topic('timed', { codec: 'utf8' })
    for (const time of ['2026-01-31T12:00Z', '2026-01-31T14:00Z', '2026-07-31T12:00Z'])
      await topic.append('', { key: 'k', timestamp: Date.parse(time) })
    await topic.consumer('g', { follow: false }).each(() => {})
    const page = await openConsole(walrus, 'find?key=k')
    onTestFinished(async () => void (await page.evaluate('localStorage.clear()')))
    const times = () => page.locator('main time').allInnerTexts()
    const local = ['2026-07-31 09:30:00.000 -02:30', '2026-01-31 10:30:00.000 -03:30', '2026-01-31 08:30:00.000 -03:30']
    await expect.poll(times).toEqual(local)
    const previewReset = async (label: string, typed: string, effect: RegExp): Promise<void> => {
      await visit(page, 'group?topic=timed&group=g')
      await page.getByLabel(label).fill(typed)
      await page.keyboard.press('Enter')
      await shows(page.getByRole('dialog'), effect)
      await button(page, 'Cancel').click()
    }
    await previewReset('to (local time)', '2026-01-31 10:00', /2 records again.*2026-01-31 10:00 -03:30/s)
    await shows(page, 'since this page was opened, local time')

    await button(page, 'UTC').click()
    await shows(page, 'since this page was opened, UTC')
    await previewReset('to (UTC)', '2026-01-31 10:00', /3 records again.*2026-01-31 10:00Z/s)
    await previewReset('to (UTC)', local[0], /1 record again/)
    await visit(page, 'find?key=k')
    await page.reload()
    await expect
      .poll(times)
      .toEqual(['2026-07-31 12:00:00.000Z', '2026-01-31 14:00:00.000Z', '2026-01-31 12:00:00.000Z'])
    await button(page, 'Local').click()
    await expect.poll(times).toEqual(local)
  })
})

describe.skipIf(!hasChromium)('the diagram', () => {
  test('runs across, down or as a list, so that it fits any window', async () => {
    const { walrus } = await openLog()
    await runPipeline(walrus, ['a', 'b', 'c', 'd'])
    const page = await openConsole(walrus, '')
    await expect.poll(() => page.locator('.flow').first().locator('.box').count()).toBe(7)
    for (const [width, direction] of [
      [1920, 'across'],
      [1280, 'down'],
      [360, 'list'],
    ] as const) {
      await page.setViewportSize({ width, height: 600 })
      await page.locator(`.flow.${direction}`).waitFor()
      expect(await clipped(page), direction).toEqual([])
    }
  })

  test('wraps long names on a phone, as do the views that it links to', { tags: 'deep' }, async () => {
    const { walrus } = await openLog()
    const [topic, next] = ['w'.repeat(100), 'm'.repeat(100)]
    await runPipeline(walrus, [topic, next])
    const page = await openConsole(walrus, '', 360)
    for (const view of ['', 'topics', 'groups', `details?topic=${topic}`, `group?topic=${topic}&group=to-${next}`]) {
      await visit(page, view)
      await page.reload()
      await shows(page, new RegExp(`${next}.*${topic}|${topic}.*${next}`, 's'))
      expect(await clipped(page), view).toEqual([])
    }
  })

  test('shows every group that needs attention among 360 topics, whose list sorts beyond its first rows', {
    tags: 'deep',
  }, async () => {
    const { walrus } = await openLog()
    const names = Array.from({ length: 360 }, (_, index) => `t${index}`)
    const topics = await Promise.all(names.map((name) => walrus.topic(name, { codec: 'json' })))
    const paused = [
      ...topics.slice(-14).map((topic) => ({ topic, group: `stuck-${topic.name}` })),
      ...Array.from({ length: 8 }, (_, index) => ({ topic: topics[99], group: `stuck-${index}` })),
    ]
    await topics[99].consumer('healthy', { follow: false }).each(() => {})
    for (const { topic, group } of paused) {
      await topic.consumer(group, { follow: false }).each(() => {})
      await topic.pauseGroup(group)
    }
    const page = await openConsole(walrus, '', 1920)
    const drawn = async () => (await page.locator('.box.warning .title').allInnerTexts()).sort()
    await expect.poll(drawn).toEqual(paused.map(({ group }) => group).sort())
    await shows(page.getByRole('region', { name: 'Flow' }), /25 of 360 topics.*Other groups\s+\+1/s)
    expect(await clipped(page)).toEqual([])
    await visit(page, 'topics')
    await button(page, 'Groups').click()
    await expect.poll(async () => (await column(page, 'Topic')())[0]).toBe('t99')
    await shows(page, '100 of 360')
  })
})

test.skipIf(!hasChromium)('the overview and the group name the process of a blocked member', async () => {
  const { walrus } = await openLog()
  await (await walrus.topic('jobs', { codec: 'json' })).append(3)
  const gate = new Int32Array(new SharedArrayBuffer(4))
  const worker = new Worker(programUrl('blocker'), { workerData: { handle: walrus.handle(), topic: 'jobs', gate } })
  onTestFinished(() => worker.terminate().then(() => {}))
  const page = await openConsole(walrus, '')
  await page.getByRole('link', { name: `A thread of process ${process.pid} on ${hostname()} is blocked` }).click()
  await shows(page.getByRole('row').filter({ hasText: 'blocked for' }).first(), String(process.pid))
  await shows(page, `The running records of process ${process.pid} on ${hostname()} are missing`)
})
