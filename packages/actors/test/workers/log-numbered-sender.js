// @ts-check
import { parentPort, workerData } from 'node:worker_threads'
import { Walrus } from '#actors/index.js'

// Sends numbered records to one partition until `stop` is set, and reports their count once all are acknowledged.

const { handle, name, partition, producerId } = workerData
/** @type {Int32Array} */
const stop = workerData.stop
const walrus = await Walrus.attach(handle)
const producer = (await walrus.topic('t')).producer({ partition, producerId })
await producer.ready()
parentPort?.postMessage('sending')
let count = 0
while (Atomics.load(stop, 0) === 0) {
  for (const end = count + 20; count < end; count++)
    while (!producer.send(`${name} ${count}`.padEnd(200))) producer.readySync()
  // Wait for the acknowledgement in both ways, because a lost wake-up would hang either.
  if (count % 3 === 0) producer.appendSync(`${name} ${count++}`)
  else await producer.append(`${name} ${count++}`)
}
await walrus.close()
parentPort?.postMessage(count)
