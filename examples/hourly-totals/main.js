// Stores a day's orders, kills the service five times, and compares its totals with totals that are computed directly.
import { deepStrictEqual } from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { Walrus } from 'walrus-log'
import { openStage } from './totals.js'

const HOUR_MS = 3_600_000
const COUNT = 6000
const directory = mkdtempSync(path.join(tmpdir(), 'walrus-hourly-totals-'))

// Every seventh order arrives up to four hours after it was placed.
const placed = Array.from({ length: COUNT }, (_, id) => ({
  id,
  customer: `customer-${id % 23}`,
  cents: 100 + ((id * 7919) % 9900),
  placedMs: Date.UTC(2026, 0, 31) + (id * 24 * HOUR_MS) / COUNT - (id % 7 === 0 ? (id % 5) * HOUR_MS : 0),
}))
let walrus = await Walrus.open(directory)
const { orders } = await openStage(walrus)
await Promise.all(placed.map((order) => orders.append(order, { key: order.customer })))
await walrus.close()

/** @param {string[]} args */
const runService = (...args) =>
  once(fork(fileURLToPath(new URL('./service.js', import.meta.url)), [directory, ...args]), 'close')
for (const call of [950, 601, 1100, 777, 1234]) {
  deepStrictEqual(await runService(String(call)), [null, 'SIGKILL'])
  console.log(`The service is killed in call ${call}.`)
}
deepStrictEqual(await runService(), [0, null])

// Compute every version of every total, and the orders that are too late, without the log.
const expected = { totals: new Map(), tooLate: new Set() }
const newestMs = new Map()
let corrections = 0
for (const { id, customer, cents, placedMs } of placed) {
  const hourMs = placedMs - (placedMs % HOUR_MS)
  newestMs.set(customer, Math.max(newestMs.get(customer) ?? 0, hourMs))
  const lateMs = newestMs.get(customer) - hourMs
  if (lateMs > 2 * HOUR_MS) {
    expected.tooLate.add(id)
    continue
  }
  if (lateMs > 0) corrections++
  const versions = expected.totals.get(`${customer} ${hourMs}`) ?? []
  expected.totals.set(`${customer} ${hourMs}`, [...versions, (versions.at(-1) ?? 0) + cents])
}

walrus = await Walrus.open(directory)
const stage = await openStage(walrus)
const totals = new Map()
for await (const batch of stage.totals.read())
  for (const { value } of batch) {
    const key = `${value.customer} ${value.hourMs}`
    totals.set(key, [...(totals.get(key) ?? []), value.cents])
  }
const tooLate = []
for await (const batch of stage.tooLate.read()) for (const { value } of batch) tooLate.push(value.id)
await walrus.close()
rmSync(directory, { recursive: true })

deepStrictEqual(totals, expected.totals)
deepStrictEqual(tooLate.sort(), [...expected.tooLate].sort())
console.log(`All ${totals.size} totals are exact, with ${corrections} corrections by late orders.`)
console.log(`${tooLate.length} orders were too late, and each is in orders.too-late once.`)
