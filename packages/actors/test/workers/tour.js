// Exercises each feature of the log and of actors once, in the directory given as its argument, and prints the resulting sums.
import { Walrus } from '#actors/index.js'
import totalActor from './tour-total.js'

const directory = process.argv[2] ?? ''
const walrus = await Walrus.open(directory, { durability: 'os' })

const trips = await walrus.topic('trips', { codec: 'msgpack', partitions: 2, segmentEntries: 10, compression: 'zstd' })
const producer = trips.producer({ producerId: 'tour' })
const values = Array.from({ length: 30 }, (_, id) => ({ id, name: `trip ${id}`, at: new Date(id) }))
for (const value of values) await producer.append(value, { key: String(value.id), headers: { by: 'tour' } })
const latest = await walrus.topic('latest', {
  codec: 'json',
  cleanup: 'compact',
  segmentEntries: 5,
  compression: 'lz4',
})
for (const { id } of values) await latest.producer().append({ id }, { key: String(id % 3) })

const add = (/** @type {number} */ a, /** @type {number} */ b) => a + b

let read = 0
for await (const batch of trips.read()) for (const { value } of batch) read += value.id
const consumer = trips.consumer('billing', { follow: false })
let consumed = 0
for await (const { value } of consumer) consumed += value.id
await consumer.close()
const scanned = await walrus.scan('trips', new URL('./tour-sum.js', import.meta.url), { reduce: add, initial: 0 })

const local = await walrus.spawn(totalActor)
const remote = /** @type {typeof local} */ (await walrus.spawn(new URL('./tour-total.js', import.meta.url)))
const actors = [local, remote]
for (const { tell } of actors) for (const value of values) tell.add(value)
const totals = await Promise.all(actors.map(({ ask }) => ask.total()))

await trips.trim({ before: 3 })
await walrus.backup(`${directory}.backup`)
await walrus.close()
process.stdout.write(`${[read, consumed, scanned, ...totals].join(' ')}\n`)
