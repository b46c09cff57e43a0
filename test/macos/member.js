// A process of a shared log, with a member of a group and a queue. It runs each job that its parent names, and answers with the result.

import { once } from 'node:events'
import { Walrus } from 'walrus-log'

const walrus = await Walrus.open(process.argv[2], { shared: true, writerThreadsMax: 1 })
const orders = await walrus.topic('orders', { codec: 'json' })
const jobs = await walrus.queue('jobs')
const consumer = orders.consumer('receipts')
// Closing the log aborts the handler, which rejects `each`.
consumer.each((_record, { signal }) => once(signal, 'abort')).catch(() => {})
jobs.work((input) => `did ${input}`)

process.on('disconnect', () => process.exit(1))
process.on('message', async (input) => {
  if (input === 'close') return walrus.close().then(() => process.exit(0))
  const { offset } = await orders.append(input)
  process.send?.([offset, await jobs.result((await jobs.add(input)).id)])
})
process.send?.(process.platform)
