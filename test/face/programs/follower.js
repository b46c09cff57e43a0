import { workerData } from 'node:worker_threads'
import { Walrus } from 'walrus-log'

const walrus = await Walrus.attach(workerData)
const events = await walrus.topic('events')
events.producer().appendSync('from a worker')
for await (const batch of events.read({ follow: true })) {
  if ([...batch].some(({ value }) => value === 'from the opener')) break
}
await walrus.close()
