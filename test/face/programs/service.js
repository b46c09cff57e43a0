import { Cluster, defineActor } from 'walrus-log'
import account from './account.js'

// A consumer commits three records, and reads two more without committing them. A subscription handles the first four records, and hangs on
// the fifth. A journaled actor persists a deposit. The process then keeps running.
const walrus = (await Cluster.connect(process.argv[2].split(','))).ref()
const topic = await walrus.topic(process.argv[3])
const consumer = topic.consumer('g', { checkpoint: 'manual' })
const values = (await consumer.read(3)).map(({ value }) => value)
await consumer.commit()
await consumer.read(2)
await new Promise((resolve) => {
  /** @param {readonly { value: number }[]} records */
  const onRecords = ([{ value }]) => (value < 4 ? undefined : new Promise(() => resolve(undefined)))
  void walrus
    .spawn(defineActor(() => ({ onRecords })))
    .then((actor) => walrus.subscribe(topic, actor, { group: 'fed', recordsMax: 1, checkpoint: { every: 1 } }))
})
const bob = await walrus.spawn(account, { name: 'bob' })
process.send?.({ values, balance: await bob.ask.deposit(7) })
