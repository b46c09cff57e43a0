// Tests of the page in Chromium, using a log in a local directory.

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Locator, Page } from 'playwright-core'
import { describe, expect, onTestFinished, test } from 'vitest'
import { consoleHandler, defineJournaledActor, listenConsole, Walrus } from 'walrus-log'
import { hasChromium } from '../../../examples/support/chromium.js'
import {
  act,
  button,
  clipped,
  repairMissingInvoice,
  row,
  sharedBrowser,
  shows,
  violations,
  visit,
} from './support/browser.js'
import { DAY_MS, openLog, PATIENT, startIncident, startStuckGroup, UNLUCKY, valuesIn } from './support/logs.js'
import { shared } from './support/shared.js'

const open = sharedBrowser()

/** An incident that the tests share. No test repairs it. */
const unrepaired = shared(async (atEnd) => {
  const { walrus } = await openLog(atEnd)
  const server = await listenConsole(walrus)
  atEnd(() => server.close())
  const incident = await startIncident(walrus, atEnd)
  await startStuckGroup(walrus, atEnd)
  await incident.orders.schedule({}, { id: 'x'.repeat(256), cron: '0 2 1 * *', at: Date.UTC(2100, 0, 1) })
  return { ...incident, url: server.url }
})

/** A shared log in which each test uses its own topics. */
const scratch = shared(async (atEnd) => {
  const { walrus } = await openLog(atEnd)
  const server = await listenConsole(walrus, { title: '"><b id=made>' })
  atEnd(() => server.close())
  return { walrus, url: server.url }
})

/** Each view, with text that it shows once its data has loaded. */
const VIEWS: [view: string, text: RegExp][] = [
  ['', /^Overview.*5 dead letters.*1 failing reminder.*invoicing/s],
  ['topics', /^Topics.*orders\.dead\s+5 dead letters/s],
  ['topic?topic=orders', /The newest records.*"order":1007/s],
  ['topic?topic=orders&where=country%3DNO', /Complete\. 3 found in 7 of 7 records/],
  ['record?topic=orders.dead&partition=0&offset=0', /Dead letter of.*after 3 attempts by invoicing/is],
  ['scheduled?topic=orders', /Scheduled records.*"order":1\}/s],
  ['recurring', /x{256}\s+in orders.*0 2 1 \* \* \(UTC\).*2099-12-31 22:30:00 -03:30.*never/s],
  ['details?topic=orders', /invoicing.*2 partitions.*codec\s+json/s],
  ['letters?topic=orders.dead', /5 pending.*order 1006 has no amount/s],
  ['entities?topic=customers', /^(?=.*2 pending, 1 failing).*Keys.*c7@example\.org/s],
  [`entity?topic=customers&key=${UNLUCKY}`, /payment.*mailbox full.*Events after the snapshot/s],
  ['groups', /^Groups.*invoicing/s],
  ['group?topic=orders&group=invoicing', /Members.*invoicer/s],
  ['group?topic=mails&group=mailer', /In flight.*the mail server is busy/s],
  [`find?key=${UNLUCKY}`, /Complete\..*no tax rate/s],
  ['process', new RegExp(`${process.pid}.*Threads.*Actors`, 's')],
  ['cluster', /This log is on one host/],
  ['topic?topic=nothing', /there is no topic "nothing"; there are: customers/],
  ['nothing', /There is no such view/],
]

async function tabTo(page: Page, target: Locator): Promise<void> {
  await target.waitFor()
  const focused = target.and(page.locator(':focus'))
  for (let presses = 0; presses < 60 && (await focused.count()) === 0; presses++) await page.keyboard.press('Tab')
  expect(await focused.count()).toBe(1)
}

describe.skipIf(!hasChromium)('the page', () => {
  test('guides an operator from a missing invoice to the action that fixes it', async () => {
    const { walrus } = await openLog()
    const incident = await startIncident(walrus)
    await using server = await listenConsole(walrus)
    const page = await open(server.url)
    await repairMissingInvoice(page, incident)

    await visit(page, 'scheduled?topic=orders')
    await act(page, 'Cancel record', 'will not be appended to orders', 'The record is cancelled.')
    expect((await incident.orders.scheduled()).count).toBe(0)
    const reports = await walrus.topic('reports', { codec: 'utf8' })
    await reports.schedule('report', { id: 'daily', key: 'all', everyMs: DAY_MS })
    await visit(page, 'topics')
    await page.getByRole('link', { name: 'Recurring records' }).click()
    await act(row(page, 'Recurring records', 'every 1 d'), 'Run now', 'One extra occurrence of daily', 'is due now.')
    await expect.poll(() => valuesIn(reports)).toEqual(['report'])
    await expect.poll(async () => (await reports.scheduled()).count).toBe(1)
    await visit(page, 'find?key=all')
    await shows(page, /Complete\..*recurring/s)
    await act(page, 'Cancel record', 'All future occurrences of daily in reports end', 'The record is cancelled.')
    expect((await reports.scheduled()).count).toBe(0)
    await visit(page, `entity?topic=customers&key=${PATIENT}`)
    await act(page, 'Delete', 'Its events stay in customers', 'The entity is deleted.')
    await shows(page, 'Nothing is stored for this key.')
  })

  test('opens every view by its URL, and each view fits on a phone screen', { tags: 'deep' }, async () => {
    const page = await open((await unrepaired()).url, 360)
    for (const [view, text] of VIEWS) {
      await visit(page, view)
      await page.reload()
      await shows(page, text)
      expect(await page.evaluate('document.documentElement.scrollWidth'), view).toBeLessThanOrEqual(360)
      expect(await clipped(page), view).toEqual([])
    }
  })

  test.each([1920, 360])(
    'breaks no rule of axe-core at %i px, in any view or theme',
    { tags: 'deep' },
    async (width) => {
      const page = await open((await unrepaired()).url, width)
      for (const [view, text] of VIEWS) {
        await visit(page, view)
        await shows(page, text)
        expect(await violations(page), view).toEqual([])
      }
      await visit(page, 'letters?topic=orders.dead')
      await button(page, 'Discard all').click()
      await button(page.getByRole('dialog'), 'Letters').click()
      expect([...(await violations(page)), ...(await clipped(page))]).toEqual([])
    },
  )

  test('can be operated with the keyboard alone', { tags: 'deep' }, async () => {
    const { url, pending } = await unrepaired()
    const page = await open(url)
    await tabTo(page, page.getByRole('link', { name: '5 dead letters in orders.dead' }))
    await page.keyboard.press('Enter')
    await shows(page, 'By error')
    await page.keyboard.press('/')
    await page.keyboard.type(`${UNLUCKY}\n`)
    await shows(page, 'Complete.')
    const redrive = button(page.locator('main'), 'Redrive').first()
    await tabTo(page, redrive)
    await page.keyboard.press('Enter')
    await shows(page.getByRole('dialog'), '1 dead letter will be delivered again')
    expect(await page.locator(':focus').textContent()).toBe('Cancel')
    await tabTo(page, button(page.getByRole('dialog'), 'Redrive'))
    await page.keyboard.press('Escape')
    await page.getByRole('dialog').waitFor({ state: 'hidden' })
    expect([await redrive.and(page.locator(':focus')).count(), await pending()]).toEqual([1, 5])
  })

  test("follows the system's theme, and remembers a theme that the user chooses", async () => {
    const page = await open(`${(await unrepaired()).url}#/cluster`)
    await page.emulateMedia({ colorScheme: 'light' })
    const colours = () =>
      page.evaluate('(({ color, backgroundColor }) => [color, backgroundColor])(getComputedStyle(document.body))')
    const light = (await colours()) as string[]
    await page.emulateMedia({ colorScheme: 'dark' })
    expect(((await colours()) as string[]).filter((colour) => light.includes(colour))).toEqual([])
    await button(page, 'Switch between light and dark').click()
    await page.reload()
    expect(await colours()).toEqual(light)
    await page.evaluate('localStorage.clear()')
  })

  test('says to log in again when the login has expired', { tags: 'deep' }, async () => {
    let refuse: ((response: ServerResponse) => void) | undefined
    const handler = consoleHandler((await unrepaired()).walrus, {
      authorize: (_request, response) => refuse === undefined || void refuse(response),
    })
    const server = createServer(handler)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => server.close().closeAllConnections())
    // A bookmark may contain a user and a password.
    const page = await open(`http://ada:secret@127.0.0.1:${(server.address() as AddressInfo).port}/`)
    await shows(page, '5 dead letters')
    for (const [status, headers] of [
      [302, { location: '/login' }],
      [200, { 'content-type': 'text/html' }],
      [403, {}],
    ] as const) {
      refuse = undefined
      await visit(page, 'topic?topic=orders')
      await shows(page, '"order":1007')
      refuse = (response) => response.writeHead(status, headers).end()
      await visit(page, 'scheduled?topic=orders')
      await shows(page, /Scheduled.*Reload the page to log in again/s)
    }
    await shows(page, 'log in again. What you see may be out of date.')
  })

  test('offers no actions with readOnly', { tags: 'deep' }, async () => {
    await using server = await listenConsole((await unrepaired()).walrus, { readOnly: true })
    const page = await open(server.url)
    await shows(page.getByRole('banner'), 'read-only')
    for (const [view, text] of VIEWS.filter(([view]) =>
      /^(scheduled|recurring|letters|entit|group\?|find)/.test(view),
    )) {
      await visit(page, view)
      await shows(page, text)
      expect(await page.locator('main button:not(th button)').allInnerTexts(), view).toEqual(
        view.startsWith('entities') ? ['List'] : [],
      )
    }
  })

  test('shows any markup in keys, values, errors and names as plain text', async () => {
    const { walrus, url } = await scratch()
    const markup = (what: string): string => `<img id=made src=x onerror=alert()>${what}`
    const key = markup('key')
    const topic = await walrus.topic('markup', { codec: 'utf8' })
    await topic.producer().append(`${markup('value')}\u202e`, { key, headers: { [markup('header')]: 1 } })
    await topic.schedule('', { id: `${markup('id')}\u202e`, everyMs: DAY_MS })
    const consumer = topic.consumer('g', { name: markup('member') })
    const handling = consumer.each(() => Promise.reject(markup('error')), { retryMs: [], deadLetters: 'markup.dead' })
    await expect.poll(async () => (await topic.groups())[0]?.deliveries?.deadLetters).toBe(1)
    const definition = defineJournaledActor<{ set(text: string): void; wake(text: string): void }, string, string>({
      initial: '',
      apply: (_state, event) => event,
      commands: (_context, { persist, remind }) => ({
        set(text) {
          remind(markup('reminder'), { afterMs: DAY_MS }).wake(text)
          return persist(text)
        },
        wake() {},
      }),
    })
    await using entities = await walrus.entities(definition, { topic: 'markup-entities', partitions: 1, threads: 1 })
    await entities.get(key).ask.set(markup('event'))

    const page = await open(url)
    const query = new URLSearchParams({ key })
    for (const [view, ...texts] of [
      ['', 'error'],
      ['topic?topic=markup', 'key', 'value\\u202e'],
      ['record?topic=markup.dead&partition=0&offset=0', 'key', 'value', 'header', 'error'],
      ['group?topic=markup&group=g', 'member', 'error'],
      [`find?${query}`, 'key', 'value', 'error', 'reminder', 'event'],
      [`entity?topic=markup-entities&${query}`, 'key', 'reminder', 'event'],
      ['recurring', 'id\\u202e'],
      ['scheduled?topic=markup', 'id\\u202e'],
      ['letters?topic=markup.dead', 'key', 'value', 'error'],
    ]) {
      await visit(page, view)
      for (const text of texts) await shows(page, markup(text))
      expect(await page.locator('#made').count(), view).toBe(0)
    }
    await button(page, 'Redrive all').click()
    await shows(page.getByRole('dialog'), markup('error'))
    await shows(page.getByRole('banner'), '"><b id=made>')
    expect(await page.locator('#made').count()).toBe(0)
    await consumer.close()
    await handling
  })

  test.each(['writing', 'read-only'])(
    'links a stage to the topics that it writes, on a %s log',
    { tags: 'deep' },
    async (mode) => {
      const { walrus, dir } = await openLog()
      const [orders, invoices] = await Promise.all(
        ['orders', 'invoices'].map((name) => walrus.topic(name, { codec: 'json' })),
      )
      await orders.producer().appendBatch([1, 2])
      await orders.consumer('billing', { follow: false }).transform(
        ({ value }, tx) => {
          if (value === 2) throw new Error('no tax rate')
          tx.append(invoices, 'first invoice')
          // A stage may write to its own input.
          if (value === 1) tx.append(orders, 3)
        },
        { deadLetters: 'orders.dead' },
      )
      await using reader = mode === 'read-only' ? await Walrus.open(dir, { readOnly: true }) : undefined
      await using server = await listenConsole(reader ?? walrus)
      const page = await open(server.url)
      const arrows = () => Promise.all(['g', 'g.bad'].map((kind) => page.locator(`.arrows ${kind}`).count()))
      await expect.poll(arrows).toEqual([4, 1])
      await visit(page, 'groups')
      await shows(page, /Writes to.*billing.*invoices\s+orders\s+orders\.dead/is)
      await page.getByRole('link', { name: 'billing' }).click()
      const links = page.getByRole('region', { name: 'Writes to' }).getByRole('link')
      await expect.poll(() => links.allInnerTexts()).toEqual(['invoices', 'orders', 'orders.dead'])
      await links.first().click()
      await shows(page, 'first invoice')
    },
  )

  test.each([
    [30, '30', /^Overview\s+30 dead letters/],
    [2030, 'at least 2,000', /^Overview\s+Up to 2,030 dead letters/],
  ])("shows a group's %i dead letters as %s", { tags: 'deep' }, async (letters, ofGroup, ofTopic) => {
    const { walrus } = await openLog()
    const jobs = await walrus.topic('jobs', { codec: 'json' })
    await jobs.producer().append(1)
    await jobs.consumer('g', { follow: false }).each(() => {})
    const dead = (await walrus.topic('jobs.dead', { codec: 'json' })).producer()
    // There are 30 errors, and the overview keeps only 20.
    const appends = Array.from({ length: letters }, (_, offset) => {
      const cause = { topic: 'jobs', group: 'g', partition: 0, offset, timestamp: 0, attempts: 1 }
      return dead.append(1, { headers: { 'walrus-dead-letter': { ...cause, error: 'x'.repeat(1 + (offset % 30)) } } })
    })
    await Promise.all(appends)
    await using server = await listenConsole(walrus)
    const page = await open(`${server.url}#/group?topic=jobs&group=g`)
    await shows(page, new RegExp(`Dead letters\\s+${ofGroup}\\b`, 'i'))
    await visit(page, '')
    await shows(page, ofTopic)
  })

  test('shows large integers, bytes and msgpack exactly, and truncates a 16 MiB value', { tags: 'deep' }, async () => {
    const { walrus, url } = await scratch()
    const json = (await walrus.topic('exact-json', { codec: 'json' })).producer()
    json.sendEncoded(Buffer.from('{"id":12345678901234567891,"price":1.10}'))
    await json.flush()
    const packed = await walrus.topic('exact-msgpack', { codec: 'msgpack' })
    await packed.producer().append({ id: 2n ** 64n - 1n, raw: Buffer.of(0, 255), at: new Date(0) })
    const large = Buffer.alloc(16 * 2 ** 20, 'walrus ')
    const bytes = (await walrus.topic('exact-bytes', { codec: 'bytes' })).producer()
    await bytes.append(Buffer.of(0, 1, 254, 255), { key: Buffer.of(255, 0) })
    await bytes.append(large)

    const page = await open(`${url}#/record?topic=exact-json&partition=0&offset=0`)
    await shows(page, '{\n  "id": 12345678901234567891,\n  "price": 1.10\n}')
    await visit(page, 'topic?topic=exact-msgpack')
    await shows(page, '{"id":18446744073709551615,"raw":0x00ff,"at":Date("1970-01-01T00:00:00.000Z")}')
    await visit(page, 'topic?topic=exact-bytes')
    await shows(page, /walrus walrus.*16\.0 MiB\s+1 older offset/s)
    await page.getByRole('link', { name: 'Older' }).click()
    await shows(page, /0xff00\s+0x0001feff/)
    await page.goBack()
    await page.getByRole('link', { name: '0/1' }).click()
    await shows(page, 'This is only the beginning of the value.')
    expect(await page.locator('.value').textContent()).toBe(large.toString('utf8', 0, 100_000))
    const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Download the value').click()])
    expect(readFileSync(await download.path()).equals(large)).toBe(true)
  })

  test('stops a search at its limit, shows the covered offsets, and continues from there', {
    tags: 'deep',
  }, async () => {
    const { walrus, url } = await scratch()
    const topic = await walrus.topic('searched', { codec: 'json' })
    await topic.producer().appendBatch(Array.from({ length: 300 }, (_, n) => ({ n, isOdd: n % 2 === 1 })))
    const page = await open(`${url}#/topic?topic=searched`)
    await page.getByLabel('Where').fill('isOdd')
    await button(page, 'Search').click()
    await shows(page, /Failed\..*is not field=value/s)
    await page.getByLabel('Where').fill('isOdd=true')
    await button(page, 'Search').click()
    await shows(page, 'Stopped at the limit. 100 found in 200 of 300 records')
    await page.getByText('Offsets that were searched').click()
    await shows(page, '0/0 to 199')
    await button(page, 'Offset').click()
    await shows(page, 'Sorted only the 100 rows shown here.')
    await button(page, 'Continue').click()
    await shows(page, /Complete\. 150 found in 300 of 300 records.*0\/0 to 299/s)
    const odd = Array.from({ length: 150 }, (_, index) => `0/${2 * index + 1}`)
    expect(await page.locator('tbody a.mono').allInnerTexts()).toEqual(odd)
    expect(await page.locator('.partial').count()).toBe(0)
    expect(await button(page, 'Continue').count()).toBe(0)
  })

  test('cancels a search that hangs, and restarts it', async () => {
    const { walrus, url } = await scratch()
    await (await walrus.topic('cancelled', { codec: 'utf8' })).producer().appendBatch(['hay', 'needle'])
    const page = await open(`${url}#/topics`)
    let searches = 0
    await page.route(/call=search/, (route) => (++searches === 1 ? undefined : route.continue()))
    onTestFinished(() => page.unrouteAll())
    await visit(page, 'topic?topic=cancelled&grep=needle')
    await expect.poll(() => searches).toBe(1)
    await button(page, 'Cancel').click()
    await shows(page, 'Cancelled. 0 found')
    await button(page, 'Continue').click()
    await shows(page, 'Complete. 1 found in 2 of 2 records')
  })

  test('tails a topic, and shows how many records it skipped', async () => {
    const { walrus, url } = await scratch()
    const producer = (await walrus.topic('tailed', { codec: 'utf8' })).producer()
    const page = await open(`${url}#/topic?topic=tailed`)
    await page.getByRole('link', { name: 'Live tail' }).click()
    await shows(page, 'Waiting for the first record.')
    await producer.append('the first')
    await shows(page.locator('tbody'), 'the first')
    await producer.appendBatch(Array.from({ length: 80 }, (_, n) => `burst ${n}`))
    await shows(page, /30 were left out.*burst 79.*burst 30\s.*the first/s)
    expect(await page.locator('tbody tr').count()).toBe(51)
  })
})
