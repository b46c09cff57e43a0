// The figures of queues, for metrics and the console.

import type { TopicConfig } from '@walrus-log/core'
import { withinDeadline } from '../../runtime/deadline.js'
import type { QueueRequest, SentStatus } from './queue.js'
import type { QueueStats } from './stats.js'

/** A queue that replays its log, or has no leader, must not delay the other metrics for longer. */
const ANSWER_MS = 2000

export function queueStatsOf(queue: string, status: SentStatus, nowMs: number): QueueStats {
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
  topics: readonly (TopicConfig | Promise<TopicConfig>)[],
  ask: (request: QueueRequest<'status'>) => Promise<unknown>,
): Promise<QueueStats[]> {
  const measured: QueueStats[] = []
  const measure = async (config: TopicConfig | Promise<TopicConfig>): Promise<void> => {
    const { name: topic, createdMs, owner } = await config
    if (owner !== 'queue') return
    const status = (await ask({ op: 'status', topic, createdMs })) as SentStatus
    measured.push(queueStatsOf(topic, status, Date.now()))
  }
  await withinDeadline(Promise.allSettled(topics.map(measure)), ANSWER_MS)
  return measured.toSorted((one, other) => (one.queue < other.queue ? -1 : 1))
}
