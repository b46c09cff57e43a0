// Clicks through the forms that send a record and edit a dead letter.

import { expect, test } from 'vitest'
import { listenConsole } from 'walrus-log'
import { hasChromium } from '../../../examples/support/chromium.js'
import { act, button, row, sharedBrowser, shows, visit } from './support/browser.js'
import { openLog, valuesIn } from './support/logs.js'
import { shared } from './support/shared.js'

const open = sharedBrowser()
const browserTest = test.skipIf(!hasChromium)

const log = shared(async (atEnd) => {
  const { walrus } = await openLog(atEnd)
  const server = await listenConsole(walrus, { decode: (bytes) => ({ celsius: bytes.readInt16BE() }) })
  atEnd(() => server.close())
  return { walrus, url: server.url }
})

browserTest('a record is sent once, despite a double click and a lost answer', async () => {
  const { walrus, url } = await log()
  const topic = await walrus.topic('orders', { codec: 'json', partitions: 3 })
  const page = await open(`${url}#/topic?topic=orders`)
  const dialog = page.getByRole('dialog')
  await page.getByRole('link', { name: 'Send a record' }).click()
  const form = page.getByRole('form', { name: 'Send' })
  const value = form.getByRole('textbox', { name: 'Value' })
  await form.getByLabel('Key', { exact: true }).fill('ada')
  await form.getByLabel('Partition').fill('2')
  await form.getByLabel('Headers').fill('{"by": "me"}')
  await value.pressSequentially('{"path": "/a"')
  await button(form, 'Send').click()
  await shows(dialog, 'the value is not JSON')
  expect(await button(dialog, 'Send').isDisabled()).toBe(true)
  await button(dialog, 'Cancel').click()
  await value.press('End')
  await value.press('}')

  await page.route(/call=send$/, (route) => route.fetch().then(() => route.abort()), { times: 1 })
  await button(form, 'Send').click()
  await shows(dialog, /partition 2 of orders.*ada.*"by":"me".*"path": "\/a"/s)
  await button(dialog, 'Send').dblclick()
  await expect.poll(() => valuesIn(topic)).toEqual([{ path: '/a' }])
  await shows(dialog, 'does not answer')
  await button(dialog, 'Cancel').click()
  await act(form, 'Send', 'partition 2', 'The record was already sent as 2/0.')
  await act(form, 'Send', 'partition 2', 'Sent the record as 2/1.')
  await shows(page.getByRole('table'), '2/1')
  expect(await valuesIn(topic)).toHaveLength(2)
})

browserTest('a dead letter is edited on a phone, and keeps the types that JSON lacks', async () => {
  const { walrus, url } = await log()
  const topic = await walrus.topic('mails', { codec: 'msgpack' })
  const mail = { to: 'ada@', at: new Date(0), id: 2n ** 60n }
  await topic.appendBatch([mail, { to: new Set(['bob']) }])
  await topic
    .consumer('sender', { follow: false })
    .each(() => Promise.reject('no'), { retryMs: [], deadLetters: 'mails.dead' })
  const page = await open(`${url}#/letters?topic=mails.dead`, 360)
  await row(page, 'Letters', 'bob').getByRole('link', { name: 'Edit' }).click()
  await shows(page.getByRole('alert'), 'a part that an edit would change')
  await page.goBack()
  await row(page, 'Letters', 'ada@').getByRole('link', { name: 'Edit' }).click()
  const value = page.getByRole('textbox', { name: 'Value' })
  await value.fill((await value.inputValue()).replace('ada@', 'ada@example.org'))
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360)
  await act(page, 'Redrive', /only to sender of mails.*ada@example\.org/s, 'Redrove the edited letter.')
  await shows(page, '1 pending')
  expect((await valuesIn(topic)).slice(2)).toEqual([{ ...mail, to: 'ada@example.org' }])
  await visit(page, 'record?topic=mails&partition=0&offset=2')
  await shows(page, 'Edited copy of')
})

browserTest('decoded values are shown, and a value that cannot be decoded says why', async () => {
  const { walrus, url } = await log()
  await (await walrus.topic('sensors', { codec: 'bytes' })).appendBatch([Buffer.of(0, 21), Buffer.of(1)])
  const page = await open(`${url}#/topic?topic=sensors`)
  await shows(page, /not decoded\s*0x01.*\{"celsius":21\}/s)
  await visit(page, 'topic?topic=sensors&where=celsius%3D21')
  await shows(page, '1 found in 2 of 2 records; 1 value could not be decoded')
  await visit(page, 'record?topic=sensors&partition=0&offset=1')
  await shows(page.getByRole('alert'), 'Not decoded: ')
})

browserTest('a read-only console has neither form', async () => {
  const { walrus } = await log()
  const topic = await walrus.topic('jobs', { codec: 'utf8' })
  await topic.append('only')
  await topic.consumer('g', { follow: false }).each(() => Promise.reject('no'), { retryMs: [], deadLetters: 'dead' })
  await using server = await listenConsole(walrus, { readOnly: true })
  const page = await open(server.url)
  for (const [view, text] of [
    ['topic?topic=jobs&send=1', /newest records.*only/s],
    ['letters?topic=dead', '1 pending'],
    ['record?topic=dead&partition=0&offset=0&edit=1', 'Dead letter of'],
  ] as const) {
    await visit(page, view)
    await shows(page, text)
    expect(await page.locator('main').textContent()).not.toMatch(/Send|Edit/)
  }
})
