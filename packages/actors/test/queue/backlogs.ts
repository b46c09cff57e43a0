// Backlogs whose jobs start in different orders, for the budgets of reads on a host and on a node.

import type { JobQueue } from '#actors/index.js'
import type { JobHeader } from '#actors/log/queue/protocol/messages.js'

type Shape = (index: number, count: number) => JobHeader
export type Backlog = JobQueue<string, string>

const mixed = (index: number): number => Math.imul(index, 0x9e37_79b1) >>> 8
const tenantOf = (number: number): JobHeader => ({ tenant: String(Math.floor(number)).padStart(5, '0') })
const together =
  (tenants: number): Shape =>
  (index, count) =>
    tenantOf((index * tenants) / count)

export const SHAPES = {
  'one tenant': () => tenantOf(0),
  '100 tenants, each added together': together(100),
  '100 tenants, interleaved': (index) => tenantOf(index % 100),
  '10,000 tenants, each added together': together(10_000),
  '10,000 tenants, interleaved': (index) => tenantOf(index % 10_000),
  'mixed due times': (index) => ({ dueAt: mixed(index) % 2000 }),
  'mixed priorities': (index) => ({ priority: mixed(index) % 10 }),
} satisfies Record<string, Shape>

/** What a job of `addJobs` takes in the log, and so what the simplest backlog reads for each. */
export const JOB_BYTES = 160
export const inputOf = (id: string): string => id.padEnd(100, '.')
/** The ids of `addJobs`, in a scattered order. */
export const scatteredIds = (count: number): string[] =>
  Array.from({ length: count }, (_, index) => String((index * 7919) % count))

/** The jobs date from 1970, and the service sees them all at once, so that their due times need no waiting. */
export async function addJobs(queue: Backlog, count: number, shape: Shape): Promise<void> {
  for (let from = 0; from < count; from += 5000) {
    const indexes = Array.from({ length: Math.min(5000, count - from) }, (_, index) => from + index)
    const append = (index: number) =>
      queue.topic.append(inputOf(`${index}`), {
        key: `${index}`,
        timestamp: 0,
        headers: { 'walrus-queue': shape(index, count) },
      })
    await Promise.all(indexes.map(append))
  }
  await queue.counts()
}

/** Runs so many jobs, and rejects if one has another's input. Resolves to the share that did not follow the job added before them. */
export async function drain(queue: Backlog, count: number): Promise<number> {
  let [last, jumps] = [-1, 0]
  let [left, finish] = [count, (_error?: Error): void => {}]
  const finished = new Promise<void>((resolve, reject) => {
    finish = (error) => (error ? reject(error) : resolve())
  })
  const worker = queue.work(
    (input, { id }) => {
      if (input !== inputOf(id)) finish(new Error(`job ${id} has the input ${input}`))
      if (Number(id) !== last + 1) jumps++
      last = Number(id)
      if (--left === 0) finish()
      return input
    },
    { parallel: 100 },
  )
  await finished.finally(() => worker.close())
  return jumps / count
}
