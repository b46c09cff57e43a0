// A thread that reads a topic's files itself, and then keeps its reader.
import { parentPort, workerData } from 'node:worker_threads'
import { Walrus } from 'walrus-log'

const topic = await (await Walrus.attach(workerData)).topic('elsewhere')
await topic.read({ follow: true })[Symbol.asyncIterator]().next()
parentPort?.on('message', () => {}).postMessage('read')
