// A shop that takes and bills orders until it is killed. It reports each acknowledged order to its parent.
import { Walrus } from 'walrus-log'

const [directory, url] = process.argv.slice(2)
process.on('disconnect', () => process.exit())

// With an empty directory, the log is restored from the bucket once the previous host's lease expires. The default lease is 30 s.
const walrus = await Walrus.open(directory, { store: { url, leaseMs: 2_000 }, durability: 'store', lockWaitMs: 60_000 })
const orders = await walrus.topic('orders', { codec: 'json' })
const invoices = await walrus.topic('invoices', { codec: 'json' })

const till = orders.producer({ producerId: 'till', partition: 0 })
const printer = invoices.producer({ producerId: 'printer', partition: 0 })
await Promise.all([till.ready(), printer.ready()])
process.send?.({ first: till.lastSequence + 1 })

// After a kill, some orders are redelivered. Their sequence numbers prevent double billing.
const billing = orders.consumer('billing', { checkpoint: { every: 10 } })
void billing.each(({ offset }) => printer.append({ order: offset }, { sequence: offset }))

for (let order = till.lastSequence + 1; ; order++) {
  await till.append({ order }) // resolves once the order is in the bucket
  process.send?.({ taken: order + 1 })
}
