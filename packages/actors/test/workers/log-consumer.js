import { parentPort, workerData } from 'node:worker_threads'
import { Walrus } from '#actors/index.js'

// Consumes a topic of numbers in a group, and records them in shared memory: the count in word 0, then the numbers. The last number written
// is the record that was being handled when the thread ended.
const { handle, topic: name = 't', group, checkpoint, log, end } = workerData
const words = new Int32Array(log)
const walrus = await Walrus.attach(handle)
const topic = await walrus.topic(name)
const stop = new AbortController()
const consumer = topic.consumer(group, { checkpoint, signal: stop.signal })
parentPort?.on('message', () => stop.abort())
await consumer.lag()
parentPort?.postMessage('joined')
if (end === 'forget') parentPort?.close()
else {
  try {
    for await (const { value } of consumer) {
      const count = Atomics.load(words, 0)
      words[1 + count] = Number(value)
      Atomics.store(words, 0, count + 1)
      // Yield, so that messages are received even when several threads share few cores.
      if (count % 16 === 0) await new Promise((resolve) => setImmediate(resolve))
      if (end === 'throw' && count === 20) throw new Error('on purpose')
      if (end === 'exit' && count === 20) process.exit(3)
    }
  } catch (error) {
    if (!stop.signal.aborted) throw error
  }
  await consumer.close()
  await walrus.close()
  parentPort?.close()
}
