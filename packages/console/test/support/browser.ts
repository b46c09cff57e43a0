import axe from 'axe-core'
import type { Locator, Page } from 'playwright-core'
import { expect, onTestFinished } from 'vitest'
import { launchChromium } from '../../../../examples/support/chromium.js'
import { type Incident, PATIENT, UNLUCKY } from './logs.js'
import { shared } from './shared.js'

/** The timeout is generous, because it only has to catch hangs. */
const WAIT_MS = 120_000

/** Runs in the page. It saves the result of an action, which the page shows for only a few seconds. */
const WATCH = `
  addEventListener('securitypolicyviolation', (event) => reportError('violated: ' + event.violatedDirective))
  new MutationObserver(() => (window.done = document.querySelector('.toast')?.textContent || window.done))
    .observe(document, { subtree: true, childList: true, characterData: true })`

/**
 * Shares one browser and one tab per test file, because each tab starts a process. A test fails if its page throws, violates its content
 * security policy, opens an alert, or requests anything from another origin.
 */
export function sharedBrowser(): (url: string, width?: number) => Promise<Page> {
  let origin: string
  let faults: string[]
  const tab = shared(async (atEnd) => {
    const browser = await launchChromium()
    atEnd(() => browser.close())
    // This zone is behind UTC by a fraction of an hour, and has daylight saving time.
    const page = await browser.newPage({ reducedMotion: 'reduce', timezoneId: 'America/St_Johns' })
    page.setDefaultTimeout(WAIT_MS)
    page.on('pageerror', (error) => faults.push(String(error)))
    page.on('dialog', (dialog) => faults.push(`alert: ${dialog.message()}`))
    page.on('request', (request) => {
      if (new URL(request.url()).origin !== origin) faults.push(`request: ${request.url()}`)
    })
    await page.addInitScript(WATCH)
    return page
  })
  return async (url, width = 1000) => {
    const page = await tab()
    origin = new URL(url).origin
    faults = []
    onTestFinished(async () => {
      await page.goto('about:blank')
      expect(faults).toEqual([])
    })
    await page.setViewportSize({ width, height: 600 })
    await page.goto(url)
    return page
  }
}

/** Waits until the locator, or the page's main view, shows the text. */
export async function shows(where: Page | Locator, text: string | RegExp): Promise<void> {
  const read = async () =>
    'goto' in where
      ? where.evaluate("document.querySelector('main')?.innerText")
      : (await where.allInnerTexts()).join('\n')
  await expect.poll(read, { interval: 150 }).toMatch(text)
}

export const button = (within: Page | Locator, name: string): Locator =>
  within.getByRole('button', { name, exact: true })

export const row = (page: Page, card: string, text: string): Locator =>
  page.getByRole('region', { name: card }).getByRole('row').filter({ hasText: text })

/** Opens a view without reloading the page. */
export async function visit(page: Page, view: string): Promise<void> {
  await page.evaluate(`location.hash = ${JSON.stringify(`#/${view}`)}`)
}

/** Performs an action, and checks that its dialog shows `effect` and its result is `done`. */
export async function act(within: Page | Locator, label: string, effect: string | RegExp, done: string): Promise<void> {
  const page = 'goto' in within ? within : within.page()
  await button('goto' in within ? page.locator('main') : within, label).click()
  await shows(page.getByRole('dialog'), effect)
  await button(page.getByRole('dialog'), label).click()
  await page.getByRole('dialog').waitFor({ state: 'hidden' })
  await expect.poll(() => page.evaluate('window.done')).toContain(done)
}

/** Clicks through the page from the overview to the repair of the invoice. Works on a local log or a cluster. */
export async function repairMissingInvoice(page: Page, incident: Incident): Promise<void> {
  const { billing, released, pending, invoiced, reminded, settled } = incident
  const attention = page.getByRole('region', { name: 'Needs attention' })
  const dialog = page.getByRole('dialog')
  await shows(attention, /5 dead letters in orders\.dead\s+Error: no tax rate for NO/)
  await shows(attention, /1 failing reminder in customers\s+.*552: mailbox full \(payment of c7@example\.org\)/)

  await page.getByLabel('Find a key').fill(UNLUCKY)
  await page.keyboard.press('Enter')
  await shows(page, /Complete\. Searched \d+ records, and 4 of 4 topics/)
  const entries = page.locator('.timeline > li')
  const counts = ['Record in orders', 'Record in invoices', 'no tax rate for NO', 'mailbox full', 'Scheduled in orders']
  expect(await Promise.all(counts.map((hasText) => entries.filter({ hasText }).count()))).toEqual([3, 1, 2, 1, 1])

  await page.getByRole('link', { name: 'Overview' }).click()
  await attention.getByRole('link', { name: '5 dead letters' }).click()
  await button(page, 'Discard all').click()
  await shows(dialog, /5 dead letters will never be delivered.*no tax rate.*has no amount/s)
  await button(dialog, 'Cancel').click()
  await dialog.waitFor({ state: 'hidden' })
  expect([await pending(), await invoiced()]).toEqual([5, [1001, 1002]])

  // After this fix, the failing reminder may also succeed on its own at any time.
  billing.fix()
  await act(row(page, 'By error', 'no tax rate'), 'Redrive', '3 dead letters will be delivered again', 'Redrove 3')
  await shows(page, '2 pending')
  await settled()
  expect([await pending(), await invoiced()]).toEqual([2, [1001, 1002, 1003, 1004, 1005]])

  await act(row(page, 'Letters', 'c18@example.org'), 'Discard', '1 dead letter will never', 'Discarded 1 dead letter.')
  await shows(page, '1 pending')
  await act(page, 'Discard all', /1 dead letter will never.*has no amount/s, 'Discarded 1 dead letter.')
  await shows(page, 'No dead letter is pending.')

  await visit(page, 'entities?topic=customers')
  await act(
    row(page, 'Reminders', PATIENT),
    'Run now',
    `sendReminder of ${PATIENT} runs now`,
    'The reminder is due now.',
  )
  await expect.poll(reminded).toBe(2)

  await visit(page, 'group?topic=orders&group=invoicing')
  await shows(page.getByRole('region', { name: 'Members' }), 'invoicer')
  await page.getByLabel('Move the cursors to').fill('end')
  await button(page.locator('main'), 'Reset').click()
  await shows(dialog, 'Pause the group first.')
  expect(await button(dialog, 'Reset').isDisabled()).toBe(true)
  await button(dialog, 'Cancel').click()
  await act(page, 'Pause', 'get none until the group is resumed', 'aused.')
  await released()
  await billing.order(PATIENT, 'DE', 1000)
  await act(page, 'Reset', '0 records again, and skip 1.', 'The cursors are moved.')
  await billing.order(PATIENT, 'DE', 1000)
  await act(page, 'Resume', 'continue at the cursors', 'The group is resumed.')
  await settled()
  expect([await pending(), await invoiced(), await reminded()]).toEqual([0, [1001, 1002, 1003, 1004, 1005, 1009], 2])

  await page.getByRole('link', { name: 'Overview' }).click()
  await shows(attention, 'Nothing needs attention')
}

/**
 * Runs in the page. Previews and the details of problems may end in an ellipsis, because their own views have the whole text.
 * A value is judged by its `pre`, because spaces at the end of a wrapped line hang past the edge, and widen the box of their `span`.
 */
const CLIPPED = `[...document.querySelectorAll('.top *, main *, dialog[open] *')]
  .filter((element) => element.checkVisibility() && !element.closest('svg, input, .unseen, .preview, .key, .chart, pre.value > span'))
  .filter((element) => {
    const { left, right } = element.getBoundingClientRect()
    const cutsContent = getComputedStyle(element).overflowX !== 'visible' && element.scrollWidth > element.clientWidth
    return left < 0 || right > innerWidth || (cutsContent && !element.matches('.place bdi'))
  })
  .map((element) => element.outerHTML.slice(0, 120))`

/** The elements that extend beyond the window, or that hide a part of their content to the side. */
export const clipped = (page: Page): Promise<string[]> => page.evaluate(CLIPPED)

/** The accessibility rules that the page breaks in either theme, each with the first element that breaks it. */
export async function violations(page: Page): Promise<string[]> {
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source)
  const found: string[] = []
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme })
    const broken = await page.evaluate<axe.Result[]>(
      "axe.run({ resultTypes: ['violations'], preload: false }).then(({ violations }) => violations)",
    )
    for (const { id, nodes } of broken) found.push(`${colorScheme}, ${id}: ${nodes[0].html} ${nodes[0].failureSummary}`)
  }
  return found
}
