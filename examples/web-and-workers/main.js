import cluster from 'node:cluster'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

const CUSTOMERS = 8
const ORDERS_PER_KILL = 200

const directory = mkdtempSync(join(tmpdir(), 'walrus-shop-'))
process.env.WALRUS_DATA_DIR = directory
let port = 0

/** @param {string} name */
async function start(name) {
  cluster.setupPrimary({ exec: fileURLToPath(new URL(`./${name}.js`, import.meta.url)) })
  const child = cluster.fork()
  if (name === 'web') [{ port }] = await once(child, 'listening')
  else await once(child, 'message')
  return { name, child }
}

/** @param {{ child: import('node:cluster').Worker }} running */
async function kill({ child }) {
  child.process.kill('SIGKILL')
  await once(child, 'exit')
}

const running = []
for (const name of ['web', 'web', 'worker', 'worker']) running.push(await start(name))

// A request to a web process that is killed gets no answer. Its order may or may not be stored.
/** @type {string[]} */
const accepted = []
let isOpen = true
/** @param {number} customer */
async function shop(customer) {
  for (let number = 0; isOpen; number++) {
    const id = `${customer}-${number}`
    const request = { method: 'POST', signal: AbortSignal.timeout(10_000) }
    const response = await fetch(`http://127.0.0.1:${port}/${id}`, request).catch(() => undefined)
    if (response?.status === 202) accepted.push(id)
    else if (response !== undefined) throw new Error(`order ${id} was refused`)
  }
}
const customers = Array.from({ length: CUSTOMERS }, (_, customer) => shop(customer))

for (const [at, victim] of running.entries()) {
  for (const count = accepted.length + ORDERS_PER_KILL; accepted.length < count;) await sleep(10)
  await kill(victim)
  console.log(`killed a ${victim.name} process after ${accepted.length} orders`)
  running[at] = await start(victim.name)
}
isOpen = false
await Promise.all(customers)

// This script joins the log too.
const { walrus, orders, receipts } = await import('./log.js')
while ((await receipts.stats()).records < (await orders.stats()).records) await sleep(50)
const counts = new Map()
for await (const batch of receipts.read())
  for (const { value } of batch) counts.set(value.order, (counts.get(value.order) ?? 0) + 1)
await walrus.close()
await Promise.all(running.map(kill))
rmSync(directory, { recursive: true })

const wrong = accepted.filter((id) => counts.get(id) !== 1)
if (wrong.length > 0) throw new Error(`these orders have no receipt, or several: ${wrong.join(', ')}`)
console.log(`${accepted.length} orders were accepted: each has one receipt`)
