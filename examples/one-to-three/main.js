// A shop outgrows its host. Its log becomes the first node of a cluster, two more nodes join, and then the first node dies.
import { deepStrictEqual } from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster, Walrus } from 'walrus-log'
import { serve, walrus } from './nodes.js'
import { Shop } from './shop.js'

const data = mkdtempSync(path.join(tmpdir(), 'walrus-one-to-three-'))
process.on('exit', () => rmSync(data, { recursive: true, force: true, maxRetries: 10 }))

const log = await Walrus.open(data)
const before = await Shop.open(log)
await before.sell(1000)
await before.bill(600)
await log.close()
console.log(`On one host: ${before.billed.length} orders are billed.`)

console.log(await walrus('cluster', 'adopt', '--dir', data))
const first = await serve(1, data)

// This is the only line of the program that changes.
const cluster = await Cluster.connect([first.client])
const shop = await Shop.open(cluster)
console.log(`On node 1: the till goes on with order ${shop.taken}.`)

let isOpen = true
const selling = (async () => {
  for (; isOpen; await sleep(50)) {
    await shop.sell(10)
    await shop.bill(10)
  }
})()
const others = await Promise.all([2, 3].map((id) => serve(id, data, '--join', first.raft)))
await walrus('cluster', 'wait', '--cluster', first.client)
console.log('Nodes 2 and 3 have their replicas, and the shop has sold all the time. Node 1 is killed.')
first.kill()
isOpen = false
await selling

await shop.sell(10)
await shop.bill(shop.taken - before.billed.length - shop.billed.length)
deepStrictEqual(
  [...before.billed, ...shop.billed],
  Array.from({ length: shop.taken }, (_, number) => number),
)
console.log(`On nodes 2 and 3: each of ${shop.taken} orders is billed once, in its turn.`)
await cluster.close()
for (const node of others) node.kill()
