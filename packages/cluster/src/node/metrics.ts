// Collects a node's metrics (docs/reference/metrics.md).

import { actorMetrics } from '@walrus-log/actors'
import type { QueueRequest } from '@walrus-log/actors/internal/log/queue/protocol/messages.js'
import { BUFFER_METRICS } from '@walrus-log/actors/internal/log/stats/buffer-metrics.js'
import { type HistogramSuffix, QUEUE_METRICS } from '@walrus-log/actors/internal/log/stats/queue-metrics.js'
import { measureQueues } from '@walrus-log/actors/internal/log/stats/queue-stats.js'
import { measureDisk } from '@walrus-log/core'
import type { Actors } from '../machine.js'
import { partitionOf } from '../metadata/catalog.js'
import type { AdmissionReport } from '../net/access/admission.js'
import type { ThreadStatus } from '../net/calls/node-calls.js'
import type { RaftStatus } from '../raft/raft.js'
import type { ReplicaStatus } from '../replication/replica-calls.js'
import type { CertificateExpiry } from '../security/own-certificates.js'
import type { AckLatency } from './ack-latency.js'
import type { GroupApi, GroupProgress } from './api/groups.js'
import type { KafkaListener } from './kafka/listener.js'
import type { PartDependencies } from './part.js'
import type { DataThreads } from './threads/data-threads.js'
import type { Tier } from './tier/tier.js'

interface Value {
  value: number
  labels: Record<string, string | number>
  /** Appended to the metric's name, in a summary or histogram. */
  suffix?: HistogramSuffix
}

/** The same shape as a prom-client metric's `get()` result. */
export interface NodeMetric {
  name: string
  help: string
  type: 'gauge' | 'counter' | 'summary' | 'histogram'
  values: Value[]
}

export interface MetricSources extends PartDependencies<'replicas' | 'isAlive' | 'pools' | 'catalog'> {
  dispatcher: { readonly parts: { readonly methods: { queue?: (request: QueueRequest) => unknown } } }
  system: Actors
  threads: DataThreads
  waits: AckLatency
  groups: GroupApi
  tier: Tier | undefined
  kafka: KafkaListener | undefined
  /** The totals over all ports of all threads. */
  ports: AdmissionReport
  expiries: CertificateExpiry[]
  status: () => Promise<RaftStatus>
  members: readonly number[]
}

/** Queries all parts concurrently, and omits those that fail. */
export async function measureNode(measured: MetricSources): Promise<NodeMetric[]> {
  const parts = [
    ofReplicas,
    ofThreads,
    ofWals,
    ofClients,
    ofKafka,
    ofSecurity,
    ofGroups,
    ofQueues,
    ofTransactions,
    ofBuffers,
    ofRaft,
    ofMembers,
    ofDisk,
    ofPools,
    ofStore,
    ofActors,
  ]
  const metrics = await Promise.all(parts.map((measure) => measure(measured).catch((): NodeMetric[] => [])))
  return metrics.flat().filter(({ values }) => values.length > 0)
}

/** By Prometheus convention, a name that ends in `_total` is a counter. */
function metric(name: string, help: string, values: Value[] | number): NodeMetric {
  const all = typeof values === 'number' ? [{ value: values, labels: {} }] : values
  return { name, help, type: name.endsWith('_total') ? 'counter' : 'gauge', values: all }
}

async function ofReplicas({ replicas }: MetricSources): Promise<NodeMetric[]> {
  const statuses = (await replicas.statuses()).map(([key, status]) => {
    const { topic, partition } = partitionOf(key)
    return { labels: { topic, partition: String(partition) }, status }
  })
  const each = (name: string, help: string, valueIn: (status: ReplicaStatus) => number, of = statuses): NodeMetric => {
    const values = of.map(({ labels, status }) => ({ labels, value: valueIn(status) }))
    return metric(name, help, values)
  }
  const held = statuses.filter(({ status }) => status.isHolding)
  const lags = held.flatMap(({ labels, status }) =>
    status.lags.map(([copy, value]) => ({ labels: { ...labels, copy }, value })),
  )
  return [
    each('walrus_log_records_total', 'Records that were written', ({ counted }) => counted.records),
    each('walrus_log_bytes_total', 'Bytes that were written to segment files', ({ counted }) => counted.bytes),
    each('walrus_log_syncs_total', 'Syncs of segment files', ({ counted }) => counted.syncs),
    each('walrus_log_sync_seconds_total', 'Seconds that these syncs took', ({ counted }) => counted.syncMs / 1000),
    each('walrus_log_next_offset', 'Offset after the last committed record', ({ committed }) => committed),
    each('walrus_lease_held', '1 if this node holds the lease', ({ isHolding }) => (isHolding ? 1 : 0)),
    each('walrus_lease_number', 'Number of the newest lease', ({ lease }) => lease),
    each('walrus_copies_behind', 'Replicas that have not caught up', ({ behind }) => behind.length, held),
    metric('walrus_copy_lag_records', 'Records that a follower has not synced yet', lags),
  ]
}

async function ofThreads({ threads }: MetricSources): Promise<NodeMetric[]> {
  const statuses = threads.statuses()
  const each = (valueIn: (status: ThreadStatus) => number): Value[] =>
    statuses.map((status) => ({ labels: { thread: status.thread }, value: valueIn(status) }))
  const places = statuses.flatMap(({ thread, partitions }) =>
    partitions.map((name) => {
      const { topic, partition } = partitionOf(name)
      return { labels: { topic, partition: String(partition) }, value: thread }
    }),
  )
  return [
    metric(
      'walrus_data_thread_load',
      'Fraction of recent time that a data thread was busy',
      each(({ load }) => load),
    ),
    metric(
      'walrus_data_thread_partitions',
      'Replicas that a data thread runs',
      each(({ partitions }) => partitions.length),
    ),
    metric('walrus_replica_thread', 'Number of the data thread that runs the replica', places),
  ]
}

async function ofWals({ threads }: MetricSources): Promise<NodeMetric[]> {
  const each = (name: string, help: string, field: 'syncs' | 'bytes' | 'checkpoints' | 'failures' | 'tickets') =>
    metric(
      name,
      help,
      threads.measures.map(([thread, { wal }]) => ({ labels: { thread }, value: wal?.[field] ?? 0 })),
    )
  return [
    each('walrus_wal_syncs_total', 'Syncs of the write-ahead log', 'syncs'),
    each('walrus_wal_bytes_total', 'Bytes that were written to the write-ahead log', 'bytes'),
    each('walrus_wal_checkpoints_total', 'Checkpoints of the write-ahead log', 'checkpoints'),
    each('walrus_wal_failures_total', 'Writes and syncs of the write-ahead log that failed', 'failures'),
    each('walrus_wal_partitions', 'Replicas that use the write-ahead log', 'tickets'),
  ]
}

async function ofClients({ waits }: MetricSources): Promise<NodeMetric[]> {
  if (waits.count === 0) return []
  const quantiles = [0.5, 0.99, 0.999].map((quantile) => ({ labels: { quantile }, value: waits.secondsOf(quantile) }))
  const latency = metric('walrus_log_ack_latency_seconds', 'Seconds that batches waited for their acknowledgement', [
    ...quantiles,
    { labels: {}, suffix: '_sum', value: waits.seconds },
    { labels: {}, suffix: '_count', value: waits.count },
  ])
  return [
    { ...latency, type: 'summary' },
    metric('walrus_log_acks_total', 'Batches that were acknowledged', waits.count),
    metric('walrus_log_ack_wait_seconds_total', 'Seconds that these batches waited', waits.seconds),
  ]
}

async function ofKafka({ kafka }: MetricSources): Promise<NodeMetric[]> {
  if (kafka === undefined) return []
  const { isServing, connections, bufferedBytes, badRequests, requests } = kafka.measure()
  const counts = [...requests].map(([api, value]) => ({ labels: { api }, value }))
  return [
    metric(
      'walrus_kafka_serving',
      "1 if Kafka's clients are served, 0 until the node has joined its cluster",
      Number(isServing),
    ),
    metric('walrus_kafka_connections', "Connections of Kafka's clients", connections),
    metric('walrus_kafka_buffered_bytes', 'Bytes of Kafka requests that are not answered yet', bufferedBytes),
    metric('walrus_kafka_requests_total', 'Kafka requests that were handled', counts),
    metric('walrus_kafka_bad_requests_total', 'Kafka requests that were malformed or unsupported', badRequests),
  ]
}

async function ofSecurity({ ports, expiries }: MetricSources): Promise<NodeMetric[]> {
  const refusals = Object.entries(ports.refusals).map(([reason, value]) => ({ labels: { reason }, value }))
  const seconds = expiries.map(({ file, seconds }) => ({ labels: { file }, value: seconds }))
  return [
    metric('walrus_connections', 'Incoming connections of clients and nodes, with and without TLS', [
      { labels: { secure: 'true' }, value: ports.secure },
      { labels: { secure: 'false' }, value: ports.plain },
    ]),
    metric('walrus_refusals_total', 'Connections and calls that were refused', refusals),
    metric('walrus_tls_expiry_seconds', "Seconds until one of the operator's certificates expires", seconds),
  ]
}

async function ofGroups({ groups }: MetricSources): Promise<NodeMetric[]> {
  const all = await groups.progress()
  const each = (name: string, help: string, figure: keyof Omit<GroupProgress, 'topic' | 'group'>): NodeMetric =>
    metric(
      name,
      help,
      all.map(({ topic, group, [figure]: value }) => ({ labels: { topic, group }, value })),
    )
  return [
    each('walrus_group_lag_records', 'Upper bound on the records that the group has not committed', 'lag'),
    each('walrus_group_waiting_records', 'Records that later ones have overtaken, or that failed', 'waiting'),
    each('walrus_group_retrying_records', 'Records that wait for a retry', 'retrying'),
    each('walrus_group_failed_tries_total', 'Failed delivery attempts', 'failed'),
    each('walrus_group_dead_letters_total', 'Records that went to the dead letters', 'deadLetters'),
    each(
      'walrus_group_dropped_records_total',
      'Records that retention or a trim removed before the group had handled them',
      'dropped',
    ),
  ]
}

/** Measures the queues that this node leads. */
async function ofQueues({ node, catalog, dispatcher, machine }: MetricSources): Promise<NodeMetric[]> {
  const led = [...catalog.topics].filter(
    ([name, { settings }]) =>
      settings?.owner === 'queue' && catalog.chains.get(catalog.keyOf(name, 0))?.at(-1)?.holder === node,
  )
  const queues = await measureQueues(
    led.map(([name, { createdMs }]) => ({ name, createdMs, owner: 'queue' })),
    async (request) => dispatcher.parts.methods.queue!(request),
    () => machine.dateMs(),
  )
  return QUEUE_METRICS.map(({ name, help, type, of }) => ({ name, help, type, values: queues.flatMap(of) }))
}

async function ofTransactions({ groups }: MetricSources): Promise<NodeMetric[]> {
  const values = Array.from(await groups.stalledMs(), ([topic, ms]) => ({ labels: { topic }, value: ms / 1000 }))
  return [
    metric('walrus_transactions_stalled_seconds', 'Seconds that committed records have waited for a topic', values),
  ]
}

async function ofBuffers({ groups }: MetricSources): Promise<NodeMetric[]> {
  const buffers = await groups.buffers()
  return BUFFER_METRICS.map(({ name, help, of }) => metric(name, help, buffers.map(of)))
}

async function ofRaft({ status }: MetricSources): Promise<NodeMetric[]> {
  const { leader, term, committed } = await status()
  return [
    metric('walrus_raft_leader', 'Id of the Raft leader, or 0 if none is known', leader),
    metric('walrus_raft_term', 'Term of the metadata', term),
    metric('walrus_raft_committed_index', 'Last committed change of the metadata', committed),
  ]
}

async function ofMembers({ members, isAlive }: MetricSources): Promise<NodeMetric[]> {
  const missing = members.filter((id) => !isAlive(id))
  return [
    metric('walrus_members', 'Nodes that belong to the cluster', members.length),
    metric('walrus_members_missing', 'Members that do not answer this node, or report that they hang', missing.length),
  ]
}

async function ofStore({ tier }: MetricSources): Promise<NodeMetric[]> {
  if (tier === undefined) return []
  const { lagBytes, lagMs, requests } = tier.measure()
  const counts = Object.entries(requests).map(([method, value]) => ({ labels: { method }, value }))
  return [
    metric(
      'walrus_store_lag_seconds',
      'Age of the oldest sealed segment that this node has yet to upload',
      lagMs / 1000,
    ),
    metric('walrus_store_lag_bytes', 'Bytes of sealed segments that this node has yet to upload', lagBytes),
    metric('walrus_store_requests_total', 'Requests to the object store, including retries', counts),
  ]
}

async function ofPools({ pools }: MetricSources): Promise<NodeMetric[]> {
  const ratios = pools.usage().map(({ pool, used, max }) => ({ labels: { pool }, value: used / max }))
  return [metric('walrus_pool_used_ratio', 'Share of a bounded resource that is in use, by pool', ratios)]
}

async function ofDisk({ directory }: MetricSources): Promise<NodeMetric[]> {
  const { sizeBytes, freeBytes } = await measureDisk(directory)
  return [
    metric('walrus_disk_size_bytes', "Size of the data directory's file system", sizeBytes),
    metric('walrus_disk_free_bytes', 'Bytes available to this node on that file system', freeBytes),
  ]
}

/** `actorMetrics` expects a prom-client registry, but uses only these two methods. */
async function ofActors({ system }: MetricSources): Promise<NodeMetric[]> {
  const metrics: { get(): Promise<NodeMetric> }[] = []
  actorMetrics(system, { registry: { registerMetric: (one) => void metrics.push(one), removeSingleMetric() {} } })
  return Promise.all(metrics.map((one) => one.get()))
}
