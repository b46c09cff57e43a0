import { readSync } from 'node:fs'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { Cluster, Walrus } from 'walrus-log'

// Has a consumer in its main thread and one in a worker. A message from its parent blocks the main thread until its standard input ends.
const [kind, place] = process.argv.slice(2)
const open = () => (kind === 'cluster' ? Cluster.connect(place.split(',')) : Walrus.open(place, { shared: true }))
const walrus = await (isMainThread ? open() : Walrus.attach(workerData))
const consumer = (await walrus.topic('relayed')).consumer('g', {
  name: parentPort ? 'worker' : 'main',
  blockedTimeoutMs: 3000,
})
void consumer.each(() => {})
if (isMainThread) {
  new Worker(new URL(import.meta.url), { workerData: walrus.handle() })
  process.on('message', () => readSync(0, Buffer.alloc(1)))
  process.on('disconnect', () => process.exit(1))
}
