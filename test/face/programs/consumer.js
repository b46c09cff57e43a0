import { parentPort, workerData } from 'node:worker_threads'
import { Walrus } from 'walrus-log'

// Commits three records, reads two more without committing them, and keeps running.
const walrus = (await Walrus.attach(workerData.handle)).ref()
const consumer = (await walrus.topic(workerData.topic)).consumer('g', { checkpoint: 'manual' })
const values = (await consumer.read(3)).map(({ value }) => value)
await consumer.commit()
await consumer.read(2)
parentPort?.postMessage(values)
