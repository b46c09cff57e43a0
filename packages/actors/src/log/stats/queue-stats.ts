// The figures of queues, for metrics and the console.

import { systemErrorCode, type TopicConfig } from '@walrus-log/core'
import { withinDeadline } from '../../runtime/deadline.js'
import {
  ATTEMPT_BUCKETS_MS,
  ATTEMPT_OUTCOMES,
  type AttemptTotals,
  type QueueRequest,
  type SentStatus,
} from '../queue/protocol/messages.js'
import type { AttemptStats, DurationHistogram, QueueStats } from './stats.js'

/** A queue that replays its log, or has no leader, must not delay the other metrics for longer. */
const ANSWER_MS = 2000

type Measurable = Pick<TopicConfig, 'name' | 'createdMs' | 'owner'>

/** The queues that this client may not read. Asking at every scrape would set off the cluster's alert for refusals. */
const forbidden = new WeakSet<Measurable>()

function histogramOf([sumMs = 0, ...counts]: number[]): DurationHistogram {
  const upTo = (end: number): number => counts.slice(0, end).reduce((sum, count) => sum + count, 0)
  const buckets = ATTEMPT_BUCKETS_MS.map((ms, index) => ({ seconds: ms / 1000, count: upTo(index + 1) }))
  return { count: upTo(counts.length), sumSeconds: sumMs / 1000, buckets }
}

function attemptStatsOf([counts, waited, ran, repeatedCrashes]: AttemptTotals): AttemptStats {
  const outcomes = Object.fromEntries(ATTEMPT_OUTCOMES.map((outcome, index) => [outcome, counts[index] ?? 0]))
  return {
    outcomes: outcomes as AttemptStats['outcomes'],
    repeatedCrashes,
    waited: histogramOf(waited),
    ran: histogramOf(ran),
  }
}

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
    blockedWorkers: status.workers.filter(({ blockedMs }) => blockedMs).length,
    isDiskFull: status.isDiskFull,
    ...(status.attempts && { attempts: attemptStatsOf(status.attempts) }),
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
