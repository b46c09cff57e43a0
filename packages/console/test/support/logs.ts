// Opens logs with the assembled package, because examples/billing imports that package.

import { expect, onTestFinished } from 'vitest'
import { type Topic, Walrus } from '../../../../dist/index.js'
import { startBilling, UNLUCKY } from '../../../../examples/billing/billing.js'
import { type AtEnd, temporaryDirectory } from '../../../cluster/test/support/temporary.js'

export { UNLUCKY }
/** This customer's reminder is due in a day, so only an operator can make it run. */
export const PATIENT = 'c1@example.org'
export const DAY_MS = 86_400_000

export async function openLog(atEnd: AtEnd = onTestFinished): Promise<{ walrus: Walrus; dir: string }> {
  const dir = temporaryDirectory(atEnd)
  // Without a listener, each failed reminder would print a warning.
  const walrus = await Walrus.open(dir, { writers: 'inline', onEvent: () => {} })
  atEnd(() => walrus.close())
  return { walrus, dir }
}

export async function valuesIn<Value>(topic: Topic<Value>): Promise<Value[]> {
  const values: Value[] = []
  for await (const batch of topic.read()) for (const { value } of batch) values.push(value)
  return values
}

export type Incident = Awaited<ReturnType<typeof startIncident>>

/**
 * Starts the billing service and triggers its faults. Orders 1001 and 1002 have invoices. Orders 1003 to 1005 are dead letters without a
 * tax rate, and 1006 and 1007 are dead letters without an amount. `UNLUCKY` has a failed reminder and one scheduled order.
 */
export async function startIncident(walrus: Walrus, atEnd: AtEnd = onTestFinished) {
  const billing = await startBilling(walrus)
  atEnd(() => billing.stop())
  await billing.order(UNLUCKY, 'SE', 1000)
  await billing.order(PATIENT, 'DE', 1000)
  for (const customer of [UNLUCKY, UNLUCKY, 'c12@example.org']) await billing.order(customer, 'NO', 2000)
  for (const customer of ['c18@example.org', 'c44@example.org']) await billing.order(customer, 'DE', Number.NaN)
  await billing.customers.get(UNLUCKY).ask.expect(0)
  await billing.customers.get(PATIENT).ask.expect(DAY_MS)
  const orders = await walrus.topic('orders')
  const invoices = await walrus.topic<{ invoice: string }>('invoices')
  const dead = await walrus.topic('orders.dead', { codec: 'json' })
  const events = await walrus.topic<{ type: string }>('customers', { create: false })
  const stored = await walrus.storedEntities('customers')
  await orders.schedule({ order: 1 }, { key: UNLUCKY, afterMs: DAY_MS })
  const incident = {
    ...{ walrus, billing, orders, stored },
    pending: async () => (await dead.deadLetters()).pending,
    invoiced: async () => (await valuesIn(invoices)).map(({ invoice }) => Number(invoice.slice(4))).sort(),
    reminded: async () => (await valuesIn(events)).filter((event) => event?.type === 'reminded').length,
    /** Resolves once the consumer of the paused group has released its partitions. */
    async released() {
      await expect.poll(async () => (await orders.describeGroup('invoicing')).members[0].partitions).toEqual([])
    },
    /** Resolves once every order and every invoice is handled. */
    async settled() {
      await expect.poll(async () => (await orders.describeGroup('invoicing')).lag).toBe(0)
      await expect.poll(async () => (await invoices.describeGroup('accounts')).lag).toBe(0)
    },
  }
  await incident.settled()
  await expect.poll(incident.pending).toBe(5)
  await expect.poll(async () => (await stored.reminders()).failing).toBe(1)
  return incident
}
