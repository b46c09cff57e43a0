import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { Walrus } from 'walrus-log'

/** Input to this process, which measures the cost of opening a log with scheduled records, then waits to be killed. Needs `--expose-gc`. */
export interface RestartRequest {
  directory: string
  /** Records to schedule after the measurement. */
  count: number
  valueBytes: number
  /** Whether each record gets an id of its own, of about 50 characters. */
  hasIds: boolean
}

export interface Restart {
  /** The time from `Walrus.open` until the scheduler has read its log. */
  seconds: number
  /** The process's RSS afterwards. */
  residentBytes: number
  pending: number
  scheduledPerSecond: number
}

const IN_FLIGHT = 4096
const DAY_MS = 86_400_000

const { directory, count, valueBytes, hasIds } = JSON.parse(process.argv[2]) as RestartRequest
const startMs = performance.now()
const walrus = (await Walrus.open(directory)).ref()
const topic = await walrus.topic<Uint8Array>('pending')
const { scheduled: pending = 0 } = await topic.stats()
const seconds = (performance.now() - startMs) / 1000
globalThis.gc!()
await pause(200)
const residentBytes = process.memoryUsage.rss()

const value = new Uint8Array(valueBytes)
const schedule = () =>
  topic.schedule(value, {
    afterMs: DAY_MS * (1 + Math.random()),
    ...(hasIds && { id: `weekly-digest:${randomUUID()}` }),
  })
const beginMs = performance.now()
for (let done = 0; done < count; done += IN_FLIGHT)
  await Promise.all(Array.from({ length: Math.min(IN_FLIGHT, count - done) }, schedule))
const scheduledPerSecond = (1000 * count) / (performance.now() - beginMs)
process.send!({ seconds, residentBytes, pending, scheduledPerSecond } satisfies Restart)
process.once('disconnect', () => process.exit(1))
