// Writes the topics that released/programs.test.ts describes.

import type { Walrus } from 'walrus-log'
import { range, until } from './common.js'

/** How long mail 7 waits for its second attempt. Its consumer must have closed by then. */
const RETRY_MS = 10_000

async function writeOrders(walrus: Walrus): Promise<void> {
  await (await walrus.topic('orders', { codec: 'utf8' })).append('in a deleted topic of the same name')
  await walrus.deleteTopic('orders')

  const orders = await walrus.topic('orders', { codec: 'json', partitions: 3, segmentEntries: 100, compression: 'lz4' })
  const importer = orders.producer({ producerId: 'importer' })
  for (const n of range(600)) {
    const options = { key: `k${n % 23}`, headers: { n }, timestamp: Date.UTC(2026, 0, 1) + n }
    while (!importer.send({ n }, options)) await importer.ready()
    if (n % 30 === 29) await importer.flush()
  }
  await importer.close()
  await orders.trim({ before: 50 })

  const billing = orders.consumer('billing', { checkpoint: 'manual' })
  for (let left = 120; left > 0;) left -= (await billing.read({ limit: left, wait: true })).length
  await billing.commit()
  await billing.close()
}

async function writeMails(walrus: Walrus): Promise<void> {
  const [mails, dead] = await Promise.all(['mails', 'mails.dead'].map((name) => walrus.topic(name, { codec: 'json' })))
  for (const n of range(20)) await mails.append(n)
  const delivery = mails.consumer('delivery')
  let calls = 0
  const delivering = delivery.each(
    ({ value }) => {
      calls++
      if (value === 3 || value === 7) throw new Error(String(value))
    },
    { retryMs: (_attempt, error) => ((error as Error).message === '7' ? RETRY_MS : undefined), deadLetters: dead.name },
  )
  await until(async () => calls >= 20 && (await dead.deadLetters()).count === 1)
  await delivery.close()
  await delivering
}

async function writeCustomers(walrus: Walrus): Promise<void> {
  const module = new URL('../released/customer.actor.js', import.meta.url)
  const options = { topic: 'customers', partitions: 2, awakeMax: 10 }
  const customers = await walrus.entities<typeof import('../released/customer.actor.js')>(module, options)
  for (const _ of range(4)) await Promise.all(range(50).map((n) => customers.get(`c${n}@example.org`).ask.pay(n + 1)))
  await customers.get('once').ask.with({ id: 'payment-1' }).pay(500)
  await customers.close()
}

export async function writeProgram(walrus: Walrus): Promise<void> {
  await writeOrders(walrus)
  await writeMails(walrus)
  await writeCustomers(walrus)
}
