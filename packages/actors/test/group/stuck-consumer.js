// A consumer in a thread of its own, whose handler blocks that thread until `cell` is set, and then never returns.

import { parentPort, workerData } from 'node:worker_threads'
import { Walrus } from 'walrus-log'

const { handle, cell } = workerData
const topic = await (await Walrus.attach(handle)).topic('jobs')
const hang = () => {
  parentPort?.postMessage('blocking')
  Atomics.wait(cell, 0, 0)
  return new Promise(() => {})
}
await topic.consumer('g').each(hang, { deadLetters: 'dead' })
