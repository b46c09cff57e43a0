import { LatencySummary } from '../../../runtime/memory/latency-histogram.js'
import {
  COUNTER_BATCHES,
  COUNTER_BYTES,
  COUNTER_RECORDS,
  COUNTER_SYNCS,
  COUNTER_SYNCS_OWN,
  COUNTER_WRITES,
  SYNC_COUNTERS_AT,
  SYNC_THREADS_MAX,
  syncThreadAt,
  WRITER_COUNTERS_AT,
  WRITER_LATENCIES_AT,
  writerAt,
} from '../../../runtime/memory/layout.js'
import type { SharedMemory } from '../../../runtime/memory/shared-memory.js'
import type { LatencyStats, WalrusStats, WriterStats } from '../../stats/stats.js'
import type { WriterPartition } from '../../write/messages.js'
import type { SupervisedWriter } from '../../write/supervised-writer.js'

/** Reads the writer threads' counters. */
export function readStats(
  { words, doubles }: SharedMemory,
  writers: readonly Pick<SupervisedWriter<WriterPartition>, 'writer' | 'assignments'>[],
): WalrusStats {
  const all = new LatencySummary()
  const each = writers.map(({ writer, assignments }): WriterStats => {
    const at = writerAt(writer)
    const own = (at + WRITER_COUNTERS_AT) >>> 1
    const latencies = new LatencySummary()
    latencies.add(words, at + WRITER_LATENCIES_AT)
    all.add(words, at + WRITER_LATENCIES_AT)
    return {
      writer,
      partitions: [...assignments.values()].map(({ topic, partition }) => `${topic}/${partition}`),
      records: doubles[own + COUNTER_RECORDS],
      bytes: doubles[own + COUNTER_BYTES],
      batches: doubles[own + COUNTER_BATCHES],
      writes: doubles[own + COUNTER_WRITES],
      syncs: doubles[own + COUNTER_SYNCS_OWN] + syncsOfThreads(doubles, writer),
      ackLatencyMs: percentiles(latencies),
    }
  })
  const sum = (value: (stats: WriterStats) => number): number => each.reduce((total, stats) => total + value(stats), 0)
  return {
    writers: each,
    records: sum(({ records }) => records),
    bytes: sum(({ bytes }) => bytes),
    syncs: sum(({ syncs }) => syncs),
    ackLatencyMs: percentiles(all),
  }
}

function syncsOfThreads(doubles: Float64Array, writer: number): number {
  let syncs = 0
  for (let thread = 0; thread < SYNC_THREADS_MAX; thread++)
    syncs += doubles[((syncThreadAt(writer, thread) + SYNC_COUNTERS_AT) >>> 1) + COUNTER_SYNCS]
  return syncs
}

function percentiles(latencies: LatencySummary): LatencyStats {
  return { p50: latencies.percentile(0.5), p99: latencies.percentile(0.99), p999: latencies.percentile(0.999) }
}
