// The figures of queues, for metrics and the console.

import { systemErrorCode, type TopicConfig } from '@walrus-log/core'
import { withinDeadline } from '../../runtime/deadline.js'
import { JOBS_MAX, type QueueRequest, type SentStatus } from './queue.js'
import type { QueueStats } from './stats.js'

/** A queue that replays its log, or has no leader, must not delay the other metrics for longer. */
const ANSWER_MS = 2000

type Measurable = Pick<TopicConfig, 'name' | 'createdMs' | 'owner'>

/** The queues that this client may not read. Asking at every scrape would set off the cluster's alert for refusals. */
const forbidden = new WeakSet<Measurable>()

interface QueueMetric {
  name: string
  help: string
  of(stats: QueueStats): { value: number; labels: Record<string, string> }[]
}

const gauge = (name: string, help: string, field: 'waitingSeconds' | 'workers' | 'isPaused'): QueueMetric => ({
  name,
  help,
  of: (stats) => [{ value: Number(stats[field]), labels: { queue: stats.queue } }],
})

/** The gauges that both applications and nodes report. */
export const QUEUE_METRICS: readonly QueueMetric[] = [
  {
    name: 'walrus_queue_jobs',
    help: 'Jobs, by queue and state',
    of: ({ queue, counts }) => Object.entries(counts).map(([state, value]) => ({ value, labels: { queue, state } })),
  },
  gauge('walrus_queue_waiting_seconds', 'Age of the oldest waiting job', 'waitingSeconds'),
  gauge('walrus_queue_workers', 'Workers in all processes', 'workers'),
  gauge('walrus_queue_paused', '1 if the queue is paused', 'isPaused'),
  {
    name: 'walrus_queue_index_ratio',
    help: 'Jobs as a share of the limit at which adds are refused',
    of: ({ queue, counts }) => [
      { value: Object.values(counts).reduce((sum, count) => sum + count) / JOBS_MAX, labels: { queue } },
    ],
  },
]

/** `ownMs` is this process's time, which counts only if the service does not report its own. */
export function queueStatsOf(queue: string, status: SentStatus, ownMs: number): QueueStats {
  const nowMs = status.nowMs ?? ownMs
  const [waiting, delayed, running, done, failed, cancelled] = status.counts
  return {
    queue,
    counts: { waiting, delayed, running, done, failed, cancelled },
    waitingSeconds: Math.max(nowMs - (status.waitingSinceMs ?? nowMs), 0) / 1000,
    isPaused: status.isPaused,
    isFull: status.isFull,
    workers: status.workers.length,
  }
}

/** Asks the queues among `topics`, which starts their services. Omits those that fail or answer late, and never rejects. */
export async function measureQueues(
  topics: readonly (Measurable | Promise<Measurable>)[],
  ask: (request: QueueRequest<'status'>) => Promise<unknown>,
  dateMs: () => number = Date.now,
): Promise<QueueStats[]> {
  const measured: QueueStats[] = []
  const measure = async (config: Measurable): Promise<void> => {
    const { name: topic, createdMs, owner } = config
    if (owner !== 'queue' || forbidden.has(config)) return
    try {
      const status = (await ask({ op: 'status', topic, createdMs })) as SentStatus
      measured.push(queueStatsOf(topic, status, dateMs()))
    } catch (error) {
      if (systemErrorCode(error) === 'FORBIDDEN') forbidden.add(config)
    }
  }
  await withinDeadline(Promise.allSettled(topics.map(async (config) => measure(await config))), ANSWER_MS)
  return measured.toSorted((one, other) => (one.queue < other.queue ? -1 : 1))
}
