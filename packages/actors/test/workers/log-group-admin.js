import { workerData } from 'node:worker_threads'
import { Walrus } from 'walrus-log'

// Resets one group to a timestamp, deletes another, and exits.
const walrus = await Walrus.attach(workerData)
const topic = await walrus.topic('t')
await topic.resetGroup('reset', { to: new Date(0) })
await topic.deleteGroup('deleted')
await walrus.close()
