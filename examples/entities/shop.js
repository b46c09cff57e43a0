// One of three identical processes. Each runs a cluster node, hosts a third of the customers, and has a shop that sells to all of them.
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster } from 'walrus-log'

const CUSTOMERS = 100
const TILLS = 20

const [id = '1', dataDir = './data', member] = process.argv.slice(2)
const shop = `shop ${id}`
// Exit when main.js exits, so that this process is not left as an orphan.
process.once('disconnect', () => process.exit(1))

const walrus = await Cluster.join({
  nodeId: Number(id),
  dataDir,
  raftPort: 0,
  clientPort: 0,
  join: member === undefined ? [] : [member],
  onLog: () => {},
})
await meet({ address: walrus.addresses.raft })

/** @type {import('walrus-log').Entities<import('./customer.actor.js').Customer>} */
const customers = await walrus.entities(new URL('./customer.actor.js', import.meta.url), {
  topic: 'customers',
  partitions: 3,
  threads: 1,
})
const keys = Array.from({ length: CUSTOMERS }, (_, number) => `customer ${number}`)
// The cluster needs a few seconds to detect a dead process.
const ask = (/** @type {string} */ key) => customers.get(key).ask.with({ timeoutMs: 120_000 })
const whereAll = () => Promise.all(keys.map((key) => ask(key).pid()))

// Wait until each process owns a partition.
while (new Set(await whereAll()).size < 3) await sleep(200)
await meet({ pids: await whereAll() })

/** How many sales this shop has begun, for each customer. */
const begun = keys.map(() => 0)
let isOpen = true
process.once('message', () => {
  isOpen = false
})
await Promise.all(Array.from({ length: TILLS }, sell))
await meet({ isClosed: true })
await meet({ pids: await whereAll(), purchases: await Promise.all(keys.map((key) => ask(key).purchases())) })

/** Selling needs no ids or retries. If a process dies, the messages to its customers are resent automatically. */
async function sell() {
  while (isOpen) {
    const customer = Math.floor(Math.random() * CUSTOMERS)
    const index = begun[customer]++
    const startMs = performance.now()
    const count = await ask(`customer ${customer}`).buy(shop)
    process.send?.({ sold: { customer, index, count, ms: performance.now() - startMs } })
  }
}

/** Reports to main.js, and waits until the other shops have reported too. @param {object} news */
async function meet(news) {
  process.send?.({ news })
  await once(process, 'message')
}
