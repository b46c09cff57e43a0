// @ts-check
import { Walrus } from '#actors/index.js'

// Uses a queue in every way that sets a timer or leaves a request open, and ends without closing the log.
const { directory, shared } = JSON.parse(process.argv[2])
const walrus = await Walrus.open(directory, { shared, durability: 'os', writerThreadsMax: 1 })
const queue = await walrus.queue('jobs', { ratePerSecond: 0.001 })
const worker = queue.work(() => 'done')
await queue.addAll([
  { input: 1, id: 'kept' },
  { input: 2, id: 'limited' },
  { input: 3, id: 'later', afterMs: 86_400_000 },
])
process.send?.(await queue.result('kept'))
await worker.close()
const controller = new AbortController()
const result = queue.result('later', { signal: controller.signal }).catch(({ name }) => name)
await queue.counts()
controller.abort()
process.send?.(await result)
process.channel?.unref()
