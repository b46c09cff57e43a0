import { parentPort, workerData } from 'node:worker_threads'
import { Walrus } from '#actors/index.js'

// Appends one large batch, and then blocks for ever while it encodes a second one.
const walrus = await Walrus.attach(workerData.handle)
const topic = await walrus.topic('t')
const producer = topic.producer()
const values = ['x'.repeat(3 << 20)]
await producer.appendBatch(values)
parentPort?.postMessage('appended')
parentPort?.once('message', () => {
  topic.parts.client.memory.arena.put = () => {
    parentPort?.postMessage('blocked')
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
  }
  void producer.appendBatch(values)
})
