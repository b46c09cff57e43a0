// A billing service with two faults: orders from Norway fail, and so does one customer's reminder. `fix()` repairs both.

import { defineJournaledActor } from 'walrus-log'

/**
 * @typedef {{ order: number, customer: string, country: string, cents: number | null }} Order
 * @typedef {{ invoice: string, customer: string, cents: number }} Invoice
 * @typedef {{ dueCents: number, invoices: number, remindersSent: number }} Account
 * @typedef {{ type: 'billed', cents: number } | { type: 'reminded' }} AccountEvent
 * @typedef {{ onRecords(records: { value: Invoice }[]): void, expect(afterMs: number): void, sendReminder(): void }} Customer
 */

export const UNLUCKY = 'c7@example.org'

/** @param {import('walrus-log').Walrus} walrus */
export async function startBilling(walrus) {
  const taxRates = new Map([
    ['DE', 0.19],
    ['FR', 0.2],
    ['SE', 0.25],
  ])
  const fullMailboxes = new Set([UNLUCKY])

  /** @type {import('walrus-log').Topic<Order>} */
  const orders = await walrus.topic('orders', { codec: 'json', partitions: 2 })
  /** @type {import('walrus-log').Topic<Invoice>} */
  const invoices = await walrus.topic('invoices', { codec: 'json', partitions: 2 })

  const invoicing = orders.consumer('invoicing', { name: 'invoicer' })
  const invoiced = invoicing.each(
    async ({ value: { order, customer, country, cents } }) => {
      if (cents === null || !Number.isInteger(cents)) throw new TypeError(`order ${order} has no amount`)
      const rate = taxRates.get(country)
      if (rate === undefined) throw new Error(`no tax rate for ${country} in order ${order}`)
      const invoice = { invoice: `INV-${order}`, customer, cents: Math.round(cents * (1 + rate)) }
      await invoices.append(invoice, { key: customer })
    },
    { parallel: 64, retryMs: [20, 50], deadLetters: 'orders.dead' },
  )

  /** @type {import('walrus-log').JournaledOptions<Customer, Account, AccountEvent, undefined>} */
  const customer = {
    initial: { dueCents: 0, invoices: 0, remindersSent: 0 },
    apply: (account, event) =>
      event.type === 'billed'
        ? { ...account, dueCents: account.dueCents + event.cents, invoices: account.invoices + 1 }
        : { ...account, remindersSent: account.remindersSent + 1 },
    commands: (context, { persist, remind }) => ({
      onRecords: ([{ value }]) => persist({ type: 'billed', cents: value.cents }),
      expect: (afterMs) => remind('payment', { afterMs }).sendReminder(),
      sendReminder() {
        if (fullMailboxes.has(context.name)) throw new Error('the mail server has answered 552: mailbox full')
        return persist({ type: 'reminded' })
      },
    }),
  }
  const customers = await walrus.entities(defineJournaledActor(customer), {
    topic: 'customers',
    partitions: 2,
    idleMs: 1000,
  })
  const accounts = await walrus.subscribe(invoices, customers, { group: 'accounts' })

  let lastOrder = 1000
  return {
    customers,
    /** @param {string} customer @param {string} country @param {number | null} cents */
    order: (customer, country, cents) =>
      orders.append({ order: ++lastOrder, customer, country, cents }, { key: customer }),
    fix() {
      taxRates.set('NO', 0.25)
      fullMailboxes.clear()
    },
    async stop() {
      await invoicing.close({ deadlineMs: 5000 })
      await invoiced
      await accounts.stop()
      await customers.close()
    },
  }
}
