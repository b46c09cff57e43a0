// @ts-check
import { parentPort, workerData } from 'node:worker_threads'
import { Walrus } from '#actors/index.js'

const { handle, count, flags } = workerData
const walrus = await Walrus.attach(handle)
const producer = (await walrus.topic('rows')).producer()
parentPort?.postMessage('attached')
Atomics.wait(flags, 0, 0)
const value = new Uint8Array(1000)
// Sends until it gets no room, while the main thread is blocked, and reports how far it got.
let sent = 0
while (sent < count && (producer.send(value) ? ++sent : producer.readySync(200)));
Atomics.store(flags, 1, sent)
Atomics.notify(flags, 1)
for (; sent < count - 1; sent++) while (!producer.send(value)) producer.readySync()
producer.appendSync(value)
await walrus.close()
