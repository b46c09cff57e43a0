// Opens logs with the assembled package, because examples/billing imports that package.

import { once } from 'node:events'
import { expect, onTestFinished } from 'vitest'
import { type Topic, Walrus } from 'walrus-log'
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
  for await (const batch of topic.read({ redriven: true })) for (const { value } of batch) values.push(value)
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
  for (const customer of ['c18@example.org', 'c44@example.org']) await billing.order(customer, 'DE', null)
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

/**
 * Starts the group `mailer` of the topic `mails`, whose record 0/0 hangs until its call is aborted. Record 0/1 fails and waits a day for
 * its retry, which succeeds. Resolves to the values that have been handled.
 */
export async function startStuckGroup(walrus: Walrus, atEnd: AtEnd = onTestFinished): Promise<string[]> {
  const mails = await walrus.topic('mails', { codec: 'utf8' })
  for (const value of ['hanging', 'failing']) await mails.append(value, { key: `${value}@example.org` })
  const handled: string[] = []
  const ending = new AbortController()
  const consumer = mails.consumer('mailer')
  const handling = consumer.each(
    async ({ value }, { attempt, signal }) => {
      if (value === 'hanging') await once(AbortSignal.any([signal, ending.signal]), 'abort')
      else if (attempt === 1) throw new Error('421: the mail server is busy, try again later')
      else handled.push(value)
    },
    { parallel: 2, order: 'none', retryMs: [DAY_MS], deadLetters: 'mails.dead' },
  )
  atEnd(async () => {
    ending.abort()
    await consumer.close()
    await handling
  })
  const states = async () => (await mails.inFlight('mailer').catch(() => [])).map(({ state }) => state).sort()
  await expect.poll(states).toEqual(['retrying', 'running'])
  return handled
}

/** Creates a topic for each name, and a stage `to-NEXT` from each topic to the next. */
export async function runPipeline(walrus: Walrus, names: string[]): Promise<void> {
  const topics = await Promise.all(names.map((name) => walrus.topic(name, { codec: 'json' })))
  await topics[0].append(1)
  for (const [index, next] of topics.slice(1).entries())
    await topics[index]
      .consumer(`to-${next.name}`, { follow: false })
      .transform(({ value }, tx) => void tx.append(next, value))
}

/**
 * Creates the queue `reports` with one job in each state, whose id is that state's name. The running job hangs until it is aborted, and the
 * failed one succeeds when it is retried.
 */
export async function startQueue(walrus: Walrus, atEnd: AtEnd = onTestFinished) {
  const queue = await walrus.queue<{ n: number }, string>('reports', { concurrencyPerTenant: 2 })
  const ending = new AbortController()
  let hasFailed = false
  const worker = queue.work(
    async (_input, { id, signal, progress }) => {
      if (id === 'failed' && !hasFailed) {
        hasFailed = true
        throw new Error('no <b>paper</b>\u001b[2J')
      }
      if (id !== 'running') return 'printed'
      progress({ page: 3 })
      await once(AbortSignal.any([signal, ending.signal]), 'abort')
      throw new Error('aborted')
    },
    { retryMs: [], deadLetters: 'reports.dead' },
  )
  atEnd(async () => {
    ending.abort()
    await worker.close().catch(() => {})
  })
  for (const [n, id] of ['done', 'failed', 'running', 'waiting', 'cancelled'].entries())
    await queue.add({ n }, { id, tenant: 'acme' })
  await queue.add({ n: 5 }, { id: 'delayed', afterMs: DAY_MS })
  await queue.cancel('cancelled')
  await expect.poll(async () => (await queue.get('running'))?.progress).toEqual({ page: 3 })
  return queue
}

/** Fails a job of `startOutage`. Of every six, three find the server down, two are refused, and one has an error with markup. */
export function failMail({ n }: { n: number }): never {
  if (n % 6 < 3) throw new Error(`server is down: no route from 10.0.0.${n % 200}:25`)
  if (n % 6 < 5) throw new Error(`no mailbox for customer ${n}\n${'The server has replied at length. '.repeat(20)}`)
  throw new Error('bad <b>template</b> $(x)\u001b[2J')
}

/** Creates the queue `mails` with failed jobs from `mail-0` on, and without a worker. Even ones are of the tenant `acme`, and odd ones of `<i>z`. */
export async function startOutage(walrus: Walrus, jobs: number) {
  const queue = await walrus.queue<{ n: number }, string>('mails', { keepFailedMax: 200_000 })
  await queue.addAll(
    Array.from({ length: jobs }, (_, n) => ({ id: `mail-${n}`, input: { n }, tenant: n % 2 === 0 ? 'acme' : '<i>z' })),
  )
  const worker = queue.work(failMail, { retryMs: [] })
  await expect.poll(() => queue.counts()).toMatchObject({ failed: jobs })
  await worker.close()
  return queue
}
