// The figures of queues, for metrics and the console.

import { systemErrorCode, type TopicConfig } from '@walrus-log/core'
import { withinDeadline } from '../../runtime/deadline.js'
import {
  ATTEMPT_BUCKETS_MS,
  ATTEMPT_OUTCOMES,
  type AttemptTotals,
  JOBS_MAX,
  type QueueRequest,
  type SentStatus,
} from './queue.js'
import type { AttemptStats, DurationHistogram, QueueStats } from './stats.js'

/** A queue that replays its log, or has no leader, must not delay the other metrics for longer. */
const ANSWER_MS = 2000

type Measurable = Pick<TopicConfig, 'name' | 'createdMs' | 'owner'>

/** The queues that this client may not read. Asking at every scrape would set off the cluster's alert for refusals. */
const forbidden = new WeakSet<Measurable>()

export const HISTOGRAM_SUFFIXES = ['_bucket', '_sum', '_count'] as const
export type HistogramSuffix = (typeof HISTOGRAM_SUFFIXES)[number]

interface QueueMetric {
  name: string
  help: string
  type: 'gauge' | 'counter' | 'histogram'
  of(stats: QueueStats): { value: number; labels: Record<string, string>; suffix?: HistogramSuffix }[]
}

const gauge = (
  name: string,
  help: string,
  field: 'waitingSeconds' | 'workers' | 'blockedWorkers' | 'isPaused' | 'isDiskFull',
): QueueMetric => ({
  name,
  help,
  type: 'gauge',
  of: (stats) => [{ value: Number(stats[field] ?? 0), labels: { queue: stats.queue } }],
})

const histogram = (name: string, help: string, field: 'waited' | 'ran'): QueueMetric => ({
  name,
  help,
  type: 'histogram',
  of({ queue, attempts }) {
    if (attempts === undefined) return []
    const { count, sumSeconds, buckets } = attempts[field]
    const bucket = (le: string, value: number) => ({ value, labels: { queue, le }, suffix: '_bucket' }) as const
    return [
      ...buckets.map(({ seconds, count }) => bucket(String(seconds), count)),
      bucket('+Inf', count),
      { value: sumSeconds, labels: { queue }, suffix: '_sum' },
      { value: count, labels: { queue }, suffix: '_count' },
    ]
  },
})

/** The metrics that both applications and nodes report. */
export const QUEUE_METRICS: readonly QueueMetric[] = [
  {
    name: 'walrus_queue_jobs',
    help: 'Jobs, by queue and state',
    type: 'gauge',
    of: ({ queue, counts }) => Object.entries(counts).map(([state, value]) => ({ value, labels: { queue, state } })),
  },
  gauge('walrus_queue_waiting_seconds', 'Age of the oldest waiting job', 'waitingSeconds'),
  gauge('walrus_queue_workers', 'Workers in all processes', 'workers'),
  gauge('walrus_queue_blocked_workers', 'Workers that have not answered for 5 seconds', 'blockedWorkers'),
  gauge('walrus_queue_disk_full', '1 if adds are refused, because the disk is full', 'isDiskFull'),
  gauge('walrus_queue_paused', '1 if the queue is paused', 'isPaused'),
  {
    name: 'walrus_queue_index_ratio',
    help: 'Jobs as a share of the limit at which adds are refused',
    type: 'gauge',
    of: ({ queue, counts }) => [
      { value: Object.values(counts).reduce((sum, count) => sum + count) / JOBS_MAX, labels: { queue } },
    ],
  },
  {
    name: 'walrus_queue_attempts_total',
    help: 'Attempts that have ended, by queue and outcome',
    type: 'counter',
    of: ({ queue, attempts }) =>
      Object.entries(attempts?.outcomes ?? {}).map(([outcome, value]) => ({ value, labels: { queue, outcome } })),
  },
  {
    name: 'walrus_queue_repeated_crashes_total',
    help: 'Crashes of jobs whose previous start had crashed too',
    type: 'counter',
    of: ({ queue, attempts }) => (attempts ? [{ value: attempts.repeatedCrashes, labels: { queue } }] : []),
  },
  histogram('walrus_queue_attempt_wait_seconds', 'Seconds that jobs were ready before an attempt', 'waited'),
  histogram('walrus_queue_attempt_run_seconds', 'Seconds that attempts ran', 'ran'),
]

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
