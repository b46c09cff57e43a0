import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { Walrus } from 'walrus-log'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { hasChromium, launchChromium } from '../support/chromium.js'
import { sendFeed } from './feed.js'

const textOf = (file: string): string => readFileSync(new URL(file, import.meta.url), 'utf8')
const GUIDE = textOf('../../docs/guide/live-feed.md')
const PAGES = {
  example: textOf('./page.html'),
  guide: `<ol></ol><script type="module">
    const show = ({ number }) => document.querySelector('ol').insertAdjacentHTML('beforeend', '<li>score ' + number)
    ${/```ts\n(.*?)```/s.exec(GUIDE)![1]}</script>`,
}

/** Serves a page, and `feed` at any other path. `restart` breaks the feeds, and resolves once the next request has got a 502. */
async function serve(html: string, feed: Parameters<typeof createServer>[1] & object) {
  const feeds: ServerResponse[] = []
  let onRefused: (() => void) | undefined
  const server = createServer((request, response) => {
    if (request.headers.accept !== 'text/event-stream') return response.setHeader('content-type', 'text/html').end(html)
    if (onRefused === undefined) return feed(request, feeds[feeds.push(response) - 1])
    response.writeHead(502).end()
    onRefused()
    onRefused = undefined
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  const restart = () =>
    new Promise<void>((resolve) => {
      onRefused = resolve
      for (const response of feeds) response.destroy()
    })
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`, restart }
}

async function openScores() {
  const walrus = await Walrus.open(temporaryDirectory(), { writers: 'inline' })
  onTestFinished(() => walrus.close())
  return walrus.topic('scores', { codec: 'json' })
}

test('the feed tells compressors and proxies not to buffer it, in the guide too', async () => {
  const scores = await openScores()
  const { url } = await serve('', (request, response) => void sendFeed(scores, request, response))
  const { headers } = await fetch(url, { headers: { accept: 'text/event-stream' } })
  expect([headers.get('cache-control'), headers.get('x-accel-buffering')]).toEqual(['no-store, no-transform', 'no'])
  expect(GUIDE).toContain(textOf('./feed.js').replace(/\/\*\*\n.*?\*\/\n/s, ''))
})

describe.skipIf(!hasChromium)("after a proxy's 502", () => {
  let browser: Browser
  beforeAll(async () => {
    browser = await launchChromium()
  })
  afterAll(() => browser.close())

  async function open(url: string) {
    const page = await browser.newPage()
    onTestFinished(() => page.close())
    // Shorten the pause before a page reconnects.
    await page.addInitScript('{ const set = setTimeout; window.setTimeout = (call) => set(call, 10) }')
    await page.goto(url)
    return page
  }

  test.each(['example', 'guide'] as const)("the %s's page shows each record once", async (name) => {
    const scores = await openScores()
    let before: Promise<unknown> | undefined
    let requests = 0
    const { url, restart } = await serve(PAGES[name], async (request, response) => {
      await before
      void sendFeed(scores, request, response)
      requests++
    })
    const page = await open(url)
    const shown = () => page.locator('li').allInnerTexts()
    await expect.poll(() => requests).toBe(1)
    await scores.append({ number: 0 })
    await expect.poll(shown).toEqual(['score 0'])
    // The second record is appended while the page has no feed.
    before = restart().then(() => scores.append({ number: 1 }))
    await expect.poll(shown).toEqual(['score 0', 'score 1'])
  })

  test.each([
    ['leaderboard', '[]', '/events'],
    ['webhooks', '{"outcome":"delivered"}', '/attempts?after=7'],
  ])('the page of the example %s connects again', async (example, data, path) => {
    const paths: unknown[] = []
    const { url, restart } = await serve(textOf(`../${example}/page.html`), (request, response) => {
      paths.push(request.url)
      response.writeHead(200, { 'content-type': 'text/event-stream' }).write(`id: 7\ndata: ${data}\n\n`)
    })
    const page = await open(url)
    await page.locator(example === 'webhooks' ? 'li' : '#state:text-is("live")').waitFor()
    await restart()
    await expect.poll(() => paths[1]).toBe(path)
  })
})
