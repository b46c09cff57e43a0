// Formats the output of `walrus stats --watch`.

import { stripVTControlCharacters } from 'node:util'
import { BYTES_PER_MB } from '@walrus-log/ingest/internal/report/summary.js'
import { count, decimal } from '../output/numbers.js'
import type { Output } from '../output/output.js'
import { printable } from '../output/record-text.js'
import { renderTable } from '../output/table.js'
import type { Sample } from './watch.js'

const rate = (perSecond: number | null): string => (perSecond === null ? '-' : decimal(perSecond))
const megabytes = (perSecond: number | null): string => (perSecond === null ? '-' : decimal(perSecond / BYTES_PER_MB))
const percent = (fraction: number): string => `${Math.round(fraction * 100)} %`

export function lagText({ lagBytes, lagSeconds }: { lagBytes: number; lagSeconds: number }): string {
  return `store: the bucket lags by ${count(lagBytes)} bytes and ${decimal(lagSeconds)} s`
}

/** `isRemote` means that the writer is a cluster or another host, so its process statistics are unavailable. */
export function sampleTables(
  { topics, process }: Sample,
  output: Pick<Output, 'colours' | 'columns'>,
  isRemote = false,
): string {
  const parts = [
    renderTable(
      ['topic', 'records', 'bytes', 'records/s', 'MB/s'],
      topics.map(({ topic, isQueue, records, bytes, recordsPerSecond, bytesPerSecond }) => {
        return [
          isQueue ? `${topic} (jobs)` : topic,
          count(records),
          count(bytes),
          rate(recordsPerSecond),
          megabytes(bytesPerSecond),
        ]
      }),
      output,
    ),
  ]
  const groups = topics.flatMap(({ topic, groups }) => {
    return groups.map(({ group, lag, recordsPerSecond }) => [
      topic,
      printable(group),
      count(lag),
      rate(recordsPerSecond),
    ])
  })
  if (groups.length > 0) parts.push(renderTable(['topic', 'group', 'lag', 'records/s'], groups, output, 2))
  if (isRemote) return parts.join('\n')
  if (process === null) return [...parts, 'no process is writing'].join('\n')
  const head = [
    'writer',
    'partitions',
    'records/s',
    'MB/s',
    'writes/s',
    'syncs/s',
    'ack p50 / p99 ms',
    'lanes',
    'lane fill',
  ]
  const writers = process.writers.map((writer) => [
    count(writer.writer),
    count(writer.partitions),
    rate(writer.recordsPerSecond),
    megabytes(writer.bytesPerSecond),
    rate(writer.writesPerSecond),
    rate(writer.syncsPerSecond),
    `${decimal(writer.ackLatencyMs.p50)} / ${decimal(writer.ackLatencyMs.p99)}`,
    count(writer.lanes),
    percent(writer.laneFill),
  ])
  if (process.store !== undefined) parts.push(lagText(process.store))
  return [...parts, `process ${process.pid}`, renderTable(head, writers, output)].join('\n')
}

/** How many terminal rows a text occupies, including wrapped lines. */
export function rowsOf(text: string, columns: number | undefined): number {
  const lengths = text.split('\n').map((line) => stripVTControlCharacters(line).length)
  return lengths.reduce((rows, length) => rows + Math.max(Math.ceil(length / (columns || length || 1)), 1), 0)
}

export function sampleLines({ at, topics, process }: Sample, isRemote = false): string[] {
  const time = new Date(at).toISOString()
  const lines: string[] = []
  for (const { topic, isQueue, records, recordsPerSecond, bytesPerSecond, groups } of topics) {
    const [kind, unit] = isQueue ? ['queue', 'jobs'] : ['topic', 'records']
    lines.push(
      `${kind} ${topic}: ${count(records)} ${unit}, ${rate(recordsPerSecond)} ${unit}/s, ${megabytes(bytesPerSecond)} MB/s`,
    )
    for (const { group, lag, recordsPerSecond } of groups) {
      lines.push(`group ${printable(group)} of ${topic}: lag ${count(lag)}, ${rate(recordsPerSecond)} records/s`)
    }
  }
  for (const writer of process?.writers ?? []) {
    const { recordsPerSecond, bytesPerSecond, syncsPerSecond, ackLatencyMs, lanes, laneFill } = writer
    lines.push(
      `writer ${writer.writer} of process ${process!.pid}: ${rate(recordsPerSecond)} records/s, ${megabytes(bytesPerSecond)} MB/s, ${rate(syncsPerSecond)} syncs/s, ack p99 ${decimal(ackLatencyMs.p99)} ms, ${count(lanes)} lanes ${percent(laneFill)} full`,
    )
  }
  if (process?.store !== undefined) lines.push(lagText(process.store))
  if (process === null && !isRemote) lines.push('no process is writing')
  return lines.map((line) => `${time}  ${line}`)
}
