// Runs the billing service under some load, with its console, until Ctrl-C. Its log is in a temporary directory.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { listenConsole, Walrus } from 'walrus-log'
import { startBilling, UNLUCKY } from './billing.js'

const stopping = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stopping.abort())

const directory = mkdtempSync(path.join(tmpdir(), 'walrus-billing-'))
const walrus = await Walrus.open(directory)
const billing = await startBilling(walrus)
const orders = await walrus.topic('orders')
const invoices = await walrus.topic('invoices')
const mailer = invoices.consumer('mailer', { name: 'smtp' }).each(() => sleep(5), { parallel: 16 })
const analytics = orders.consumer('analytics', { checkpoint: { every: 500 } }).each(() => {})

// Place the orders that will fail.
await billing.order(UNLUCKY, 'SE', 12_900)
for (const customer of [UNLUCKY, 'c12@example.org', 'c31@example.org'])
  for (const cents of [4900, 19_900, 2500]) await billing.order(customer, 'NO', cents)
for (const customer of ['c18@example.org', 'c44@example.org']) await billing.order(customer, 'DE', null)
await billing.customers.get(UNLUCKY).ask.expect(0)
for (let number = 100; number < 120; number++)
  await billing.customers.get(`c${number}@example.org`).ask.expect(number * 3_600_000)
await orders.schedule(
  { order: 1, customer: UNLUCKY, country: 'NO', cents: 4900 },
  { key: UNLUCKY, afterMs: 30 * 86_400_000 },
)
await orders.pauseGroup('analytics')

const page = await listenConsole(walrus, { title: 'billing' })
console.log(`${UNLUCKY} is missing an invoice. Find out why:

  ${page.url}

The commands work too, as in: walrus find ${UNLUCKY} --dir ${directory}
Press Enter to deploy the fix, and Ctrl-C to stop.`)
process.stdin.once('data', () => {
  billing.fix()
  console.log('Fixed. Now redrive the dead letters, and run the reminder.')
})

while (!stopping.signal.aborted) {
  const count = 30 + 14 * Math.sin(Date.now() / 5000) + 10 * Math.random()
  const pick = (/** @type {number} */ choices) => Math.floor(Math.random() * choices)
  const placed = Array.from({ length: count }, () =>
    billing.order(`c${100 + pick(900)}@example.org`, ['DE', 'FR', 'SE'][pick(3)], 500 + 100 * pick(200)),
  )
  await Promise.all([...placed, sleep(100)])
}

process.stdin.destroy()
await page.close()
await billing.stop()
await Promise.allSettled([mailer, analytics, walrus.close()])
rmSync(directory, { recursive: true })
