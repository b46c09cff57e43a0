// Runs the module of a sink on the topic `orders`: `program.js MODULE LOG [MOMENT]`. It kills itself `during` or `after` the transaction of its
// second call, or once a dead `letter` is written and before the position has passed it.
import { Walrus } from 'walrus-log'

const [file, directory, moment] = process.argv.slice(2)
const { default: store, positions = store.positions, onStop } = await import(file)
const die = () => process.kill(process.pid, 'SIGKILL')

const walrus = await Walrus.open(directory)
const orders = await walrus.topic('orders')
const dead = await walrus.topic('orders.dead', { codec: 'json' })
let calls = 0

/** @type {import('walrus-log').DeliverBatch<unknown>} */
const handle = async (records, context) => {
  const isSecond = ++calls === 2
  if (moment === 'letter' && (await dead.deadLetters()).count > 0) die()
  if (moment === 'during' && isSecond) Object.defineProperty(records.at(-1), 'value', { get: die })
  await store(records, context)
  if (moment === 'after' && isSecond) die()
}

await orders
  .consumer('warehouse', { follow: false })
  .eachBatch(handle, { positions, recordsMax: 10, deadLetters: 'orders.dead' })
await onStop?.()
await walrus.close()
