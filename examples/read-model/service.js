// Takes orders and updates the read model, until it is killed.
import { randomUUID } from 'node:crypto'
import { Walrus } from 'walrus-log'
import { catchUp, openDatabase } from './read-model.js'

const [directory, file, url] = process.argv.slice(2)
// `everyMs` is long, so that many orders are lost together with the host. The default is one second.
const walrus = await Walrus.open(directory, { store: url ? { url, everyMs: 60_000, leaseMs: 1000 } : undefined })
/** @type {import('walrus-log').Topic<{ id: string, amount: number }>} */
const orders = await walrus.topic('orders', { codec: 'json', partitions: 2 })
const producer = orders.producer()
const db = openDatabase(file)

// Take some new orders. After a restore, they may reuse offsets that the read model has already seen.
const takeOrder = () => {
  const id = randomUUID()
  return producer.append({ id, amount: Math.ceil(Math.random() * 100) }, { key: id })
}
await Promise.all(Array.from({ length: 100 }, takeOrder))
await (url ? walrus.stored() : walrus.backup(`${directory}-backup`))

for (let taken = 1; ; taken++) {
  await takeOrder()
  await catchUp(db, orders)
  process.send?.(taken)
}
