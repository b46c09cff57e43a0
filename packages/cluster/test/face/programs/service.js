import { defineActor } from '@walrus-log/actors'
import { Cluster } from '#cluster/index.js'
import account from './account.js'

// A consumer commits three records, and has two more in hand. A subscription has the first four answered, and never the fifth. An actor has
// a journal. Then it stays.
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
    .then((actor) => walrus.subscribe(topic, actor, { group: 'fed', batch: 1, commitEvery: 1 }))
})
const bob = await walrus.spawn(account, { name: 'bob' })
process.send?.({ values, balance: await bob.ask.deposit(7) })
