// Starts three shops, kills one while all are selling, and then checks the customers' purchase counts.
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'

/** How many sales each shop makes before the kill. Each surviving shop makes as many again afterwards. */
const SALES = Number(process.argv[2] ?? 2_000)

class Shop {
  /** For each customer, the purchase count returned by each sale, in the order of sending. @type {number[][]} */
  answers = []
  sales = 0
  longestMs = 0

  /** @param {number} id @param {string[]} member */
  constructor(id, ...member) {
    this.name = `shop ${id}`
    this.process = fork(new URL('./shop.js', import.meta.url), [String(id), dataDir, ...member])
    this.process.on(
      'message',
      (
        /** @type {{ news?: object, sold?: Record<'customer' | 'index' | 'count' | 'ms', number> }} */ { news, sold },
      ) => {
        if (sold === undefined) return void this.process.emit('news', news)
        // Sales run in the order of sending, but their answers may arrive in another.
        this.answers[sold.customer] ??= []
        this.answers[sold.customer][sold.index] = sold.count
        this.longestMs = Math.max(this.longestMs, sold.ms)
        this.sales++
      },
    )
    this.process.once('exit', () => assert(this.process.killed, `${this.name} has failed`))
  }

  async news() {
    return (await once(this.process, 'news'))[0]
  }

  /** @param {number} count */
  async sellMore(count) {
    for (const goal = this.sales + count; this.sales < goal;) await once(this.process, 'message')
  }

  async kill() {
    this.process.kill('SIGKILL')
    await once(this.process, 'close')
  }
}

/** Advances the shops to their next step, and resolves to their reports. @param {Shop[]} some */
function next(some) {
  for (const shop of some) shop.process.send('go on')
  return Promise.all(some.map((shop) => shop.news()))
}

const dataDir = mkdtempSync(path.join(tmpdir(), 'walrus-entities-'))
process.once('exit', () => rmSync(dataDir, { recursive: true, force: true, maxRetries: 10 }))

const first = new Shop(1)
const { address } = await first.news()
const others = [new Shop(2, address), new Shop(3, address)]
await Promise.all(others.map((shop) => shop.news()))
const shops = [first, ...others]

const [before] = await next(shops)
const orphans = before.pids.filter((/** @type {number} */ pid) => pid === first.process.pid).length
console.log(`three processes share ${before.pids.length} customers; ${first.name} has ${orphans} of them`)

for (const shop of shops) shop.process.send('sell')
await Promise.all(shops.map((shop) => shop.sellMore(SALES)))
await first.kill()
console.log(`kill -9 of ${first.name}, with its node, after ${shops.reduce((sum, { sales }) => sum + sales, 0)} sales`)
await Promise.all(others.map((shop) => shop.sellMore(SALES)))
await next(others)

const [after] = await next(others)
assert(!after.pids.includes(first.process.pid))
for (const shop of shops) {
  for (const [customer, purchases] of after.purchases.entries()) {
    const answers = shop.answers[customer] ?? []
    const known = purchases[shop.name] ?? 0
    // The killed shop may have made sales whose replies it never received.
    if (shop === first) assert(known >= answers.length && answers.every((count, index) => count === index + 1))
    else
      assert.deepEqual(
        answers,
        Array.from({ length: known }, (_, index) => index + 1),
      )
  }
}
const longestMs = Math.max(...others.map((shop) => shop.longestMs))
console.log(
  `its ${orphans} customers went on in the other processes; the longest wait was ${(longestMs / 1000).toFixed(1)} s`,
)
console.log(`${shops.reduce((sum, { sales }) => sum + sales, 0)} sales were answered: each is there, once`)
await Promise.all(others.map((shop) => shop.kill()))
