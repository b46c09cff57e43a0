// The metrics of queues.

import { JOBS_MAX } from '../queue/protocol/messages.js'
import type { QueueStats } from './stats.js'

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
