import { parentPort, workerData } from 'node:worker_threads'
import { Walrus } from 'walrus-log'

// Reports each record's value. The value 3 blocks the thread until the test opens the gate.
const { handle, topic, options, gate } = workerData
const walrus = (await Walrus.attach(handle)).ref()
await (await walrus.topic(topic)).consumer('g', { name: 'blocker', ...options }).each(({ value }) => {
  parentPort?.postMessage(value)
  if (value === 3) Atomics.wait(gate, 0, 0)
})
