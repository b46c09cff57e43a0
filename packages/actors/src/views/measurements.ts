import { WalrusError } from '@walrus-log/core'
import { BUFFER_METRICS } from '../log/stats/buffer-metrics.js'
import { type HistogramSuffix, QUEUE_METRICS } from '../log/stats/queue-metrics.js'
import { LOG_PATH } from '../log/stats/stats.js'
import { type ActorSystemSnapshot, everyActor } from '../system/snapshot.js'

/** An `ActorSystem`, or a `Walrus` with its actors. */
export interface Inspectable {
  /** Returns a snapshot of its actors and threads. */
  inspect(): Promise<ActorSystemSnapshot>
}

export interface Metric {
  name: string
  help: string
  isCounter: boolean
  /** Whether the metric has the label `quantile`, which Prometheus reserves for summaries. */
  isSummary?: boolean
  isHistogram?: boolean
}

export interface Measurement {
  value: number
  labels: Record<string, string | number>
  /** Appended to the name of a histogram. */
  suffix?: HistogramSuffix
}

/** The names follow Prometheus' conventions: the unit comes last, and counters end in `_total`. */
export const METRICS: readonly Metric[] = [
  { name: 'walrus_actors', help: 'Running actors, by thread', isCounter: false },
  { name: 'walrus_actor_mailbox_messages', help: 'Messages waiting in mailboxes, by actor', isCounter: false },
  {
    name: 'walrus_actor_handled_total',
    help: 'Messages that actors have started to handle, by actor',
    isCounter: true,
  },
  { name: 'walrus_actor_restarts_total', help: 'Restarts, by actor', isCounter: true },
  { name: 'walrus_actor_busy_seconds_total', help: 'Seconds that actors have run, by actor', isCounter: true },
  { name: 'walrus_actor_thread_busy_seconds_total', help: 'Seconds that actors have run, by thread', isCounter: true },
  { name: 'walrus_actor_thread_asks', help: 'Unanswered asks, by asking thread', isCounter: false },
  { name: 'walrus_actor_thread_silent', help: '1 for a thread that did not answer in time', isCounter: false },
  { name: 'walrus_subscription_lag_records', help: 'Records that no actor has handled', isCounter: false },
  { name: 'walrus_subscription_handled_total', help: 'Records that actors have handled', isCounter: true },
  { name: 'walrus_actor_undelivered_total', help: 'Messages that no actor has handled, by reason', isCounter: true },
  { name: 'walrus_reminders_failing', help: 'Reminders whose last try has failed, by entity type', isCounter: false },
  { name: 'walrus_reminders_overdue', help: 'Reminders that are over a minute late, by entity type', isCounter: false },
  // A cluster node reports its log under the same names, per partition.
  { name: 'walrus_log_records_total', help: 'Records that were written', isCounter: true },
  { name: 'walrus_log_bytes_total', help: 'Bytes that were written to segment files', isCounter: true },
  { name: 'walrus_log_syncs_total', help: 'Syncs of segment files', isCounter: true },
  {
    name: 'walrus_log_ack_latency_seconds',
    help: 'Seconds that batches waited for their acknowledgement',
    isCounter: false,
    isSummary: true,
  },
  { name: 'walrus_pool_used_ratio', help: 'Share of a bounded resource that is in use, by pool', isCounter: false },
  {
    name: 'walrus_store_lag_seconds',
    help: 'Age of the oldest change that is not in the object store',
    isCounter: false,
  },
  { name: 'walrus_store_lag_bytes', help: 'Bytes that are not in the object store', isCounter: false },
  { name: 'walrus_store_requests_total', help: 'Requests to the object store, by method', isCounter: true },
  {
    name: 'walrus_group_lag_records',
    help: 'Upper bound on the records that the group has not committed',
    isCounter: false,
  },
  {
    name: 'walrus_group_waiting_records',
    help: 'Records that later ones have overtaken, or that failed',
    isCounter: false,
  },
  { name: 'walrus_group_retrying_records', help: 'Records that wait for a retry', isCounter: false },
  { name: 'walrus_group_failed_tries_total', help: 'Failed delivery attempts', isCounter: true },
  { name: 'walrus_group_dead_letters_total', help: 'Records that went to the dead letters', isCounter: true },
  {
    name: 'walrus_group_dropped_records_total',
    help: 'Records that retention or a trim removed before the group had handled them',
    isCounter: true,
  },
  ...BUFFER_METRICS.map(({ name, help }) => ({ name, help, isCounter: false })),
  ...QUEUE_METRICS.map(({ name, help, type }) => ({
    name,
    help,
    isCounter: type === 'counter',
    isHistogram: type === 'histogram',
  })),
]

/** Inspects the system. A closed system has no measurements, and must not break the collection of other metrics. */
export async function measure(system: Inspectable): Promise<ReadonlyMap<string, Measurement[]>> {
  try {
    return measurementsOf(await system.inspect())
  } catch (error) {
    if (error instanceof WalrusError && error.code === 'CLOSED') return new Map()
    throw error
  }
}

/**
 * The measurements of each metric. Named actors get their own series. A parent's unnamed children are summed, so that a million actors do
 * not create a million series.
 */
export function measurementsOf(snapshot: ActorSystemSnapshot): Map<string, Measurement[]> {
  const measured = new Map<string, Measurement[]>(METRICS.map(({ name }) => [name, []]))
  const add = (name: string, value: number, labels: Measurement['labels']): void => {
    measured.get(name)!.push({ value, labels })
  }
  for (const [actor, { mailbox, handled, restarts, busyMs }] of sumsByName(snapshot)) {
    add('walrus_actor_mailbox_messages', mailbox, { actor })
    add('walrus_actor_handled_total', handled, { actor })
    add('walrus_actor_restarts_total', restarts, { actor })
    add('walrus_actor_busy_seconds_total', busyMs / 1000, { actor })
  }
  for (const { thread, name, actors, busyMs, asksInFlight, isSilent } of snapshot.threads) {
    const labels = { thread, name }
    add('walrus_actor_thread_silent', isSilent ? 1 : 0, labels)
    // Omit the other metrics of a silent thread. Reporting 0 would look like a counter reset, and the old total would be counted twice.
    if (isSilent) continue
    add('walrus_actors', actors, labels)
    add('walrus_actor_thread_busy_seconds_total', busyMs / 1000, labels)
    add('walrus_actor_thread_asks', asksInFlight, labels)
  }
  for (const [key, { lag, handled }] of sumsByGroup(snapshot)) {
    const [topic, group] = JSON.parse(key) as [string, string]
    add('walrus_subscription_lag_records', lag, { topic, group })
    add('walrus_subscription_handled_total', handled, { topic, group })
  }
  for (const [topic, { failing, overdue }] of sumsByEntityType(snapshot)) {
    add('walrus_reminders_failing', failing, { topic })
    add('walrus_reminders_overdue', overdue, { topic })
  }
  for (const [reason, count] of Object.entries(snapshot.undelivered.byReason)) {
    add('walrus_actor_undelivered_total', count, { reason })
  }
  for (const { writer, records, bytes, syncs, ackLatencyMs } of snapshot.log?.writers ?? []) {
    add('walrus_log_records_total', records, { writer })
    add('walrus_log_bytes_total', bytes, { writer })
    add('walrus_log_syncs_total', syncs, { writer })
    const { p50, p99, p999 } = ackLatencyMs
    for (const [quantile, ms] of Object.entries({ 0.5: p50, 0.99: p99, 0.999: p999 }))
      add('walrus_log_ack_latency_seconds', ms / 1000, { writer, quantile })
  }
  for (const { pool, used, max } of snapshot.log?.pools ?? []) add('walrus_pool_used_ratio', used / max, { pool })
  const store = snapshot.log?.store
  if (store !== undefined) {
    add('walrus_store_lag_seconds', store.lagSeconds, {})
    add('walrus_store_lag_bytes', store.lagBytes, {})
    for (const [method, count] of Object.entries(store.requests)) add('walrus_store_requests_total', count, { method })
  }
  for (const { topic, group, lag, dropped = 0, deliveries } of snapshot.log?.groups ?? []) {
    add('walrus_group_lag_records', lag, { topic, group })
    add('walrus_group_waiting_records', deliveries?.waiting ?? 0, { topic, group })
    add('walrus_group_retrying_records', deliveries?.retrying ?? 0, { topic, group })
    add('walrus_group_failed_tries_total', deliveries?.failed ?? 0, { topic, group })
    add('walrus_group_dead_letters_total', deliveries?.deadLetters ?? 0, { topic, group })
    add('walrus_group_dropped_records_total', dropped, { topic, group })
  }
  for (const { name, of } of BUFFER_METRICS) measured.set(name, snapshot.log?.buffers?.map(of) ?? [])
  for (const { name, of } of QUEUE_METRICS) measured.set(name, snapshot.log?.queues?.flatMap(of) ?? [])
  return measured
}

/** Sums the subscriptions of each group. They divide the group's partitions among them, so each record is counted once. */
function sumsByGroup({ subscriptions }: ActorSystemSnapshot): Map<string, { lag: number; handled: number }> {
  const sums = new Map<string, { lag: number; handled: number }>()
  for (const { topic, group, lag, handled } of subscriptions) {
    const key = JSON.stringify([topic, group])
    const sum = sums.get(key) ?? { lag: 0, handled: 0 }
    sums.set(key, { lag: sum.lag + lag, handled: sum.handled + handled })
  }
  return sums
}

function sumsByEntityType({ actors }: ActorSystemSnapshot): Map<string, { failing: number; overdue: number }> {
  const sums = new Map<string, { failing: number; overdue: number }>()
  for (const { reminders } of everyActor(actors)) {
    if (reminders === undefined) continue
    const { failing = 0, overdue = 0 } = sums.get(reminders.topic) ?? {}
    sums.set(reminders.topic, { failing: failing + reminders.failing, overdue: overdue + reminders.overdue })
  }
  return sums
}

interface Sums {
  mailbox: number
  handled: number
  restarts: number
  busyMs: number
}

function sumsByName({ actors }: ActorSystemSnapshot): Map<string, Sums> {
  const sums = new Map<string, Sums>()
  const users = actors.filter(({ path }) => path !== LOG_PATH)
  for (const { path, mailbox, handled, restarts, busyMs } of everyActor(users)) {
    // Generated names start with a dollar sign. They carry no meaning, and there may be many.
    const known = path.replace(/\/\$[^/]*/g, '/*')
    const sum = sums.get(known) ?? { mailbox: 0, handled: 0, restarts: 0, busyMs: 0 }
    sum.mailbox += mailbox
    sum.handled += handled
    sum.restarts += restarts
    sum.busyMs += busyMs
    sums.set(known, sum)
  }
  return sums
}
