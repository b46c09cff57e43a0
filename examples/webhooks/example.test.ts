import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { json } from 'node:stream/consumers'
import { expect, it, onTestFinished, vi } from 'vitest'
import { Walrus } from 'walrus-log'
import { EVENTUALLY } from '../../packages/core/test/support/waiting.js'
import { hasChromium, launchChromium } from '../support/chromium.js'
import { copied } from '../support/copied.js'
import type { Message } from './inbox.js'

interface Service {
  process: ChildProcess
  address: string
}

async function start(copy: string, subscribers: Record<string, string>): Promise<Service> {
  const names = Object.entries(subscribers).map(([name, url]) => `${name}=${url}`)
  const env = {
    ...process.env,
    PORT: '0',
    PAUSE_MS: '1',
    SUBSCRIBERS: names.join(' '),
    WALRUS_DATA_DIR: join(copy, 'data'),
  }
  const child = spawn(process.execPath, ['main.ts'], { cwd: copy, env, stdio: ['ignore', 'pipe', 'inherit'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  const [line] = await once(createInterface(child.stdout), 'line')
  return { process: child, address: /http:\S+/.exec(line)?.[0] ?? '' }
}

async function end({ process: child }: Service, signal: NodeJS.Signals): Promise<unknown> {
  const exited = once(child, 'exit')
  child.kill(signal)
  return (await exited)[0]
}

/** Starts a subscriber that accepts a request if `takes` returns true. */
async function subscribe(takes: (request: number) => boolean): Promise<{ url: string; ids: string[] }> {
  const ids: string[] = []
  let requests = 0
  const server = createServer(async (request, response) => {
    const { id } = (await json(request)) as Message
    const isTaken = takes(++requests)
    if (isTaken && !ids.includes(id)) ids.push(id)
    response.writeHead(isTaken ? 204 : 503).end()
  }).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close().closeAllConnections())
  await once(server, 'listening')
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`, ids }
}

async function post({ address }: Service, message: Partial<Message>): Promise<{ status: number; id?: string }> {
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(`${address}/messages`, { method: 'POST', headers, body: JSON.stringify(message) })
  return { status: response.status, ...((await response.json()) as { id?: string }) }
}

it('every message reaches every subscriber, despite failed deliveries and kill -9', async () => {
  const copy = copied(import.meta.url)
  const shop = await subscribe((request) => request % 3 !== 0)
  let isUp = false
  const bank = await subscribe(() => isUp)
  const subscribers = { shop: shop.url, bank: bank.url }
  const ids = Array.from({ length: 12 }, (_, number) => `message-${number}`)
  const postAll = async (service: Service, some: string[]) => {
    for (const id of some) expect(await post(service, { id, type: 'order', data: { id } })).toEqual({ status: 202, id })
  }

  const killed = await start(copy, subscribers)
  expect((await post(killed, { type: 'order' })).status).toBe(400)
  await postAll(killed, ids.slice(0, 8))
  await vi.waitFor(() => expect(shop.ids.length).toBeGreaterThan(2), EVENTUALLY)
  await end(killed, 'SIGKILL')

  // Resend some messages that the service has already stored, as a client would if it got no response.
  const service = await start(copy, subscribers)
  await postAll(service, ids.slice(6))
  await vi.waitFor(() => expect(shop.ids).toEqual(ids), EVENTUALLY)

  const putBack = async () => {
    const response = await fetch(`${service.address}/dead-letters/put-back`, { method: 'POST' })
    return ((await response.json()) as { count: number }).count
  }
  let letters = 0
  await vi.waitFor(async () => {
    letters += await putBack()
    expect(letters).toBeGreaterThan(0)
  }, EVENTUALLY)
  isUp = true
  await vi.waitFor(async () => {
    await putBack()
    expect([...bank.ids].sort()).toEqual([...ids].sort())
  }, EVENTUALLY)
  expect(shop.ids).toEqual(ids)
  expect(await end(service, 'SIGTERM')).toBe(0)

  const walrus = await Walrus.open(join(copy, 'data'), { readOnly: true })
  onTestFinished(() => walrus.close())
  const posted: string[] = []
  for await (const batch of (await walrus.topic<Message>('messages')).read()) {
    for (const { value, headers } of batch) if (headers?.['walrus-redriven'] === undefined) posted.push(value.id)
  }
  expect(posted).toEqual(ids)
})

it.skipIf(!hasChromium)('the page shows deliveries live, and renders posted markup as text', async () => {
  const shop = await subscribe(() => true)
  const service = await start(copied(import.meta.url), { shop: shop.url })
  const browser = await launchChromium()
  onTestFinished(() => browser.close())
  const page = await browser.newPage()
  await page.goto(service.address)
  const type = '<img src=x onerror="document.title = 1">\n\ndata: {}'
  await post(service, { type, data: null })
  const row = page.locator('li.delivered')
  await row.waitFor()
  expect(await row.locator('.type').textContent()).toBe(type)
  expect(await page.locator('img').count()).toBe(0)
  // An open page does not block the shutdown.
  expect(await end(service, 'SIGTERM')).toBe(0)
})
