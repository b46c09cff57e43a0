// How the console shows the records that a group is running, and the stacks of those that have failed.

import { PassThrough } from 'node:stream'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { listenConsole, type Walrus } from 'walrus-log'
import { hasChromium } from '../../../examples/support/chromium.js'
import { inFlightText } from '../../command/dist/admin/group-text.js'
import { Output } from '../../command/dist/output/output.js'
import { clipped, row, sharedBrowser, shows, visit } from './support/browser.js'
import { call } from './support/http.js'
import { openLog, startStuckGroup } from './support/logs.js'

const open = sharedBrowser()

/** Starts a group with a hanging record and a retry, and a console, `laterMs` after the hanging call began. */
async function openStuck(laterMs: number): Promise<{ walrus: Walrus; url: string }> {
  const { walrus } = await openLog()
  await startStuckGroup(walrus)
  const now = Date.now
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + laterMs)
  onTestFinished(() => clock.mockRestore())
  const server = await listenConsole(walrus)
  onTestFinished(() => server.close())
  return { walrus, url: server.url }
}

test('records in flight have the beginning of their values, as `decode` shows them', async () => {
  const { walrus } = await openLog()
  const topic = await walrus.topic('files', { codec: 'bytes' })
  for (const value of ['secret', 'x'.repeat(1000)]) await topic.append(Buffer.from(value))
  await using consumer = topic.consumer('g')
  void consumer.each(() => Promise.reject(new Error('no')), { parallel: 2, order: 'none', retryMs: [3_600_000] })
  const decode = (bytes: Uint8Array) => (bytes.length < 10 ? 'hidden' : undefined)
  await using server = await listenConsole(walrus, { decode })
  await expect
    .poll(async () => (await call(server.url, 'inFlight', { topic: 'files', group: 'g' })).result?.records)
    .toMatchObject([{ value: { text: 'hidden' } }, { value: { text: 'x'.repeat(400), isCut: true } }])
})

describe.skipIf(!hasChromium)('the page', () => {
  test('names a record that has been running for minutes, and does not blame a retry for the wait', async () => {
    const page = await open((await openStuck(180_000)).url)
    const concerns = page.getByRole('region', { name: 'Needs attention' }).getByRole('listitem')
    await shows(concerns.first(), /Record 0\/0 has run for 3 min.*mailer.*hanging@example\.org.*process \d+/s)
    await shows(
      concerns.last(),
      /mailer is retrying 1 record\s+Up to 2 records of mails are waiting\. Error: 421: the mail server is busy, try again later$/,
    )
  })

  test('and the command say that a suspect of a crash runs alone', async () => {
    const { walrus, url } = await openStuck(10_000)
    const prototype = Object.getPrototypeOf(await walrus.topic('mails'))
    const records = await (await walrus.topic('mails')).inFlight('mailer')
    const listing = vi.spyOn(prototype, 'inFlight').mockResolvedValue([{ ...records[0], isAlone: true }])
    onTestFinished(() => listing.mockRestore())
    const page = await open(url)
    await shows(page, /Record 0\/0 has run alone for .*It runs alone, because it is suspected of crashing/s)
    await visit(page, 'group?topic=mails&group=mailer')
    await shows(row(page, 'In flight', 'hanging'), 'running alone')
    const { result } = await call(url, 'inFlight', { topic: 'mails', group: 'mailer' })
    expect(inFlightText(result, new Output(new PassThrough() as never, {}))).toMatch(
      /running alone.*0\/0 runs alone, because/s,
    )
  })

  test("shows a dead letter's stack in lines, and as text", async () => {
    const { walrus } = await openLog()
    const topic = await walrus.topic('jobs', { codec: 'utf8' })
    await topic.append('a')
    const error = new Error('<b id=made>')
    await topic
      .consumer('g', { follow: false })
      .each(() => Promise.reject(error), { retryMs: [], deadLetters: 'jobs.dead' })
    await using server = await listenConsole(walrus)
    const page = await open(`${server.url}#/record?topic=jobs.dead&partition=0&offset=0`, 360)
    await shows(page.getByRole('region', { name: 'Stack' }), /Error: <b id=made>\n {4}at .*\n {4}at /)
    expect([await page.locator('#made').count(), await clipped(page)]).toEqual([0, []])
  })
})
