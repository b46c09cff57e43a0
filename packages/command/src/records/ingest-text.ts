// Formats the plan, summary and outcome of `walrus ingest`.

import { pushAll } from '@walrus-log/core'
import type { IngestPlan } from '@walrus-log/ingest/internal/report/progress.js'
import type { IngestSummary, WriterSummary } from '@walrus-log/ingest/internal/report/summary.js'
import { count, counted, decimal, durabilityText, seconds } from '../output/numbers.js'
import type { Colours, Output } from '../output/output.js'
import { renderTable } from '../output/table.js'

const INPUTS_NAMED_MAX = 5

export function planLines(plan: IngestPlan): string[] {
  const { topic, dir, partitions, durability, producers, inputs, appendedTo } = plan
  const named = inputs.slice(0, INPUTS_NAMED_MAX).map(({ name, layout }) => `${name} (${layout.text})`)
  if (inputs.length > named.length) named.push(`${inputs.length - named.length} more`)
  const into = `topic ${topic} in ${dir}: ${counted(partitions, 'partition')}, durability ${durabilityText(durability)}`
  const lines = [`${named.join(', ')} -> ${into}, ${counted(producers, 'producer')}`]
  for (const { name, layout } of inputs)
    pushAll(
      lines,
      layout.notes.map((note) => `${name}: ${note}`),
    )
  if (plan.resumed !== undefined) {
    lines.push(`resuming: ${counted(plan.resumed, 'record')} already in the topic from an earlier run`)
  } else if (appendedTo > 0) lines.push(`topic ${topic} holds ${counted(appendedTo, 'record')} already; appending`)
  return lines
}

export function summaryTables(summary: IngestSummary, output: Pick<Output, 'colours' | 'columns'>): string {
  if (summary.records === 0) return nothingText(summary)
  const { p50, p99, p999 } = summary.ackLatencyMs
  const totals = [
    ['records', count(summary.records)],
    ...(summary.resumed > 0 ? [['from an earlier run', count(summary.resumed)]] : []),
    ['bytes', count(summary.bytes)],
    ['seconds', summary.seconds.toFixed(3)],
    ['records/s', count(summary.recordsPerSecond)],
    ['MB/s', decimal(summary.mbPerSecond)],
  ]
  // In a cluster the nodes do the writing, and report their own metrics.
  if (summary.writers.length === 0) return renderTable([`topic ${summary.topic}`, 'this run'], totals, output)
  totals.push(
    ['syncs', count(summary.syncs)],
    ['records per sync', perSyncText(summary.recordsPerSync)],
    ['ack latency p50 / p99 / p99.9', `${[p50, p99, p999].map(decimal).join(' / ')} ms`],
  )
  const head = [
    'writer',
    'partitions',
    'records',
    'file bytes',
    'writes',
    'syncs',
    'records per sync',
    'ack p50 / p99 / p99.9 ms',
  ]
  const writers = summary.writers.map((writer) => writerRow(writer, summary.topic))
  const parts = [renderTable([`topic ${summary.topic}`, 'this run'], totals, output)]
  parts.push(renderTable(head, writers, output))
  return parts.join('\n')
}

/** The message that replaces the summary table if no records were ingested. */
function nothingText({ topic, files, resumed }: IngestSummary): string {
  const from = files.length > 1 ? `${count(files.length)} files` : files[0]
  if (resumed > 0) return `topic ${topic}: nothing new; ${counted(resumed, 'record')} of ${from} already ingested`
  return `topic ${topic}: no records from ${from}`
}

function writerRow(writer: WriterSummary, topic: string): string[] {
  const { p50, p99, p999 } = writer.ackLatencyMs
  const prefix = `${topic}/`
  const partitions = writer.partitions
    .filter((name) => name.startsWith(prefix))
    .map((name) => name.slice(prefix.length))
  return [
    count(writer.writer),
    partitions.length > 8 ? `${partitions.slice(0, 7).join(' ')} …` : partitions.join(' '),
    count(writer.records),
    count(writer.bytes),
    count(writer.writes),
    count(writer.syncs),
    perSyncText(writer.syncs > 0 ? writer.records / writer.syncs : null),
    [p50, p99, p999].map(decimal).join(' / '),
  ]
}

function perSyncText(recordsPerSync: number | null): string {
  return recordsPerSync === null ? '-' : decimal(recordsPerSync)
}

/** Describes how the run ended, with any problems last. */
export function outcomeLines(
  summary: IngestSummary,
  { verify, strict }: { verify: boolean; strict?: boolean },
  colours: Colours,
): string[] {
  const lines: string[] = []
  const { rejected, rejects, verified, verifiedRecords, verifySeconds, verifyProblems } = summary
  if (verified && verifiedRecords! < summary.records) {
    lines.push('retention or a trim has removed records during the run, so they could not be read back')
  }
  if (verified && verifiedRecords === 0) {
    if (summary.records === 0) lines.push('no record was ingested, so there is nothing to verify')
  } else if (verified) {
    const checked = summary.ordered
      ? 'count, checksum and order within each partition match the source'
      : 'count and checksum match the source. The order does not: an earlier version of Walrus began this run, and interleaved the lines within a partition'
    lines.push(
      colours.green(
        `verified: ${counted(verifiedRecords ?? 0, 'record')} read back in ${seconds(verifySeconds ?? 0)}; ${checked}`,
      ),
    )
  }
  for (const problem of verifyProblems) lines.push(colours.red(`NOT VERIFIED: ${problem}`))
  if (!verified && verifyProblems.length === 0) {
    lines.push(verify ? 'not verified: interrupted before everything was read back' : 'not verified (--no-verify)')
  }
  if (summary.emptyLines > 0) lines.push(`${counted(summary.emptyLines, 'empty line')} skipped`)
  if (rejected > 0) {
    const shown = rejected > rejects.length ? `; the first ${rejects.length} are listed above` : ''
    const stopped = strict ? '; nothing after it was written, because of --strict' : ''
    lines.push(colours.yellow(`${counted(rejected, 'record')} rejected${shown}${stopped}`))
  }
  if (summary.interrupted) lines.push(colours.yellow(interruptedText(summary)))
  return lines
}

function interruptedText({ records, position }: IngestSummary): string {
  return `interrupted: ${counted(records, 'record')} acknowledged; ${position ? readText(position) : 'nothing read'}`
}

/** Says how much of the file was read. Shows only bytes if no line is complete yet, as in a JSON array on a single line. */
function readText({ file, line, byte }: NonNullable<IngestSummary['position']>): string {
  const bytes = counted(byte, 'byte')
  return `${line > 0 ? `${counted(line, 'line')} (${bytes})` : bytes} of ${file} read`
}
