// Exports a queue. Its records would not do: they include finished jobs and duplicates, and lack the jobs that were copied into entries.

import type { Codec, JobQueue } from '@walrus-log/actors'
import type {
  JobHeader,
  JobRecord,
  QueueSettings,
  SentJob,
} from '@walrus-log/actors/internal/log/queue/protocol/messages.js'
import { systemErrorCode, toUtf8, WalrusError } from '@walrus-log/core'
import { packValue, QUEUE_HEADER, unpackValue } from '@walrus-log/ingest/internal/export-parts.js'
import type { CommandContext } from '../context.js'
import { EXIT_OK } from '../exit-code.js'
import { type Place, placeFlags } from '../options/hints.js'
import { counted } from '../output/numbers.js'
import { type ExportedRecord, JOBS_CSV_HEADER, recordAsCsv, recordAsNdjson } from './export-text.js'

/** The options of `walrus read` that select records. */
const SELECTIONS = ['from', 'to', 'partition', 'follow', 'group', 'key', 'grep', 'where'] as const

const UNFINISHED = ['waiting', 'delayed', 'running']

type ExportOptions = { [Name in (typeof SELECTIONS)[number]]?: unknown } & Place & {
    format?: string
    limit?: number
    redriven?: boolean | undefined
  }

/** Prints the unfinished jobs that were added before the call, in their order, and then those that were replaced before their turn. */
export async function exportJobs(
  queue: JobQueue,
  options: ExportOptions,
  signal: AbortSignal,
  { stdout, stderr }: CommandContext,
): Promise<number> {
  const { name, codec } = queue.topic.config
  const selection =
    options.redriven !== false ? SELECTIONS.find((option) => options[option] !== undefined) : 'no-redriven'
  if (selection !== undefined)
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `the export of queue ${name} has all its unfinished jobs; leave out --${selection}`,
    )
  const { counts, seen, isFull, settings } = await queue.admin.status({ signal })
  if (isFull)
    throw new WalrusError(
      'RESOURCE_EXHAUSTED',
      `queue ${name} has too many jobs for an export; use 'walrus backup TARGET'`,
    )
  const print = options.format === 'csv' ? recordAsCsv : recordAsNdjson
  if (options.format === 'csv') await stdout.write(`${JOBS_CSV_HEADER}\n`)
  let [lost, cancelling, tried, saving, left] = [0, 0, 0, 0, options.limit ?? Number.POSITIVE_INFINITY]
  for await (const page of unfinishedJobs(queue, seen, left, signal)) {
    const listed = page.slice(0, left)
    const jobs = listed.filter(({ isCancelling }) => !isCancelling)
    cancelling += listed.length - jobs.length
    tried += jobs.filter(({ state, attempts }) => attempts > Number(state === 'running')).length
    saving += jobs.filter(({ saved }) => saved !== undefined).length
    const lines = jobs.flatMap((job) =>
      job.record === null ? [] : print(recordOf(job, job.record, codec), codec, true),
    )
    lost += jobs.length - lines.length
    if (lines.length > 0) await stdout.write(`${stdout.escaped(lines.join('\n'))}\n`)
    left -= listed.length
    if (left === 0 || stdout.isClosed) break
  }
  const [done, failed, cancelled] = [counts[3], counts[4], counts[5] + cancelling]
  if (done + failed + cancelled > 0)
    stderr.line(`left out the finished jobs of queue ${name}: ${done} done, ${failed} failed, ${cancelled} cancelled`)
  if (tried > 0)
    stderr.line(
      `left out the failed attempts of ${counted(tried, 'job')} of queue ${name}; they begin again with the first`,
    )
  if (saving > 0)
    stderr.line(
      `left out the saved states of ${counted(saving, 'job')} of queue ${name}; they start from the beginning`,
    )
  for (const note of [...settingsNotes(name, settings), ...(await scheduleNotes(queue, options, signal))])
    stderr.line(note)
  if (lost === 0) return EXIT_OK
  const message = `the export lacks ${lost} of the jobs, whose records are damaged or were moved meanwhile; export again, or run 'walrus verify'`
  throw new WalrusError('SEGMENT_CORRUPT', message)
}

/**
 * Yields the unfinished jobs below the offset `seen`, with each id at most once. A replacement moves a job to the end of the list, and can do so
 * again before the list gets there. So the log tells which ids were replaced before their turn, and those follow.
 */
async function* unfinishedJobs(
  queue: JobQueue,
  seen: number,
  limit: number,
  signal: AbortSignal,
): AsyncGenerator<SentJob[], void, undefined> {
  const exported = new Set<string>()
  for await (const page of queue.admin.pages('unfinished', limit, { signal })) {
    const jobs = page.filter(({ job, isSuperseded }) => job < seen && !isSuperseded)
    for (const { record, isCancelling } of jobs) if (record !== null && !isCancelling) exported.add(record[0])
    yield jobs
    if (page.at(-1)!.job >= seen) break
  }
  for (let from = seen; ;) {
    const { seen: end } = await queue.admin.status({ signal })
    const replaced = await replacedIds(queue, from, end, signal)
    const missing = replaced && new Set(replaced.filter((id) => !exported.has(id)))
    if (missing?.size === 0) return
    // If those records are gone, the jobs' own headers tell, and the next round covers what has moved meanwhile.
    const isMissing = ([id, , headers]: JobRecord): boolean =>
      missing?.delete(id) ?? (replaces(headers) && exported.size < exported.add(id).size)
    // In a read-only log, a page costs no more than one job.
    for await (const page of queue.admin.pages('unfinished', Number.POSITIVE_INFINITY, { signal, after: from - 1 })) {
      yield page.filter(({ record, isSuperseded }) => record !== null && !isSuperseded && isMissing(record))
      if (missing?.size === 0 || page.at(-1)!.job >= end) break
    }
    for (const id of missing ?? []) {
      const job = await queue.admin.sent(id, { signal })
      if (job !== null && UNFINISHED.includes(job.state)) yield [job]
    }
    if (missing !== undefined) return
    from = end
  }
}

/** The ids of the records with `replace` between these offsets. Undefined if some records are gone. */
async function replacedIds(
  { topic }: JobQueue,
  from: number,
  to: number,
  signal: AbortSignal,
): Promise<string[] | undefined> {
  const ids = new Set<string>()
  try {
    for await (const batch of to > from ? topic.read({ from, to, redriven: true, signal }) : []) {
      if (batch.gap !== undefined) return undefined
      for (const record of batch) if (replaces(record.packedHeaders) && record.keyText !== null) ids.add(record.keyText)
    }
  } catch (error) {
    if (systemErrorCode(error) === 'OFFSET_OUT_OF_RANGE') return undefined
    throw error
  }
  return [...ids]
}

function replaces(packed: Uint8Array | null): boolean {
  try {
    return (
      packed !== null && (unpackValue(packed) as Record<string, JobHeader | undefined>)[QUEUE_HEADER]?.replace === true
    )
  } catch {
    // The queue, too, ignores headers that cannot be decoded.
    return false
  }
}

function settingsNotes(name: string, { isPaused, ...limits }: QueueSettings): string[] {
  const given = Object.entries(limits)
    .filter(([, value]) => Number.isFinite(value))
    .map(([limit, value]) => `${limit}: ${value}`)
  const notes = isPaused ? [`left out that queue ${name} is paused; pause the copy before its workers start`] : []
  return [...notes, `left out the limits of queue ${name}; open the copy with { ${given.join(', ')} }`]
}

/** Recurring jobs are scheduled records, which become jobs only when they are due. */
async function scheduleNotes({ topic }: JobQueue, place: Place, signal: AbortSignal): Promise<string[]> {
  const { count } = await topic.scheduled({ limit: 0, signal })
  const left = `left out ${counted(count, 'recurring or scheduled job')} of queue ${topic.name}`
  return count === 0
    ? []
    : [`${left}; see 'walrus scheduled list ${topic.name}${placeFlags(place)}', and add them to the copy`]
}

/** The record that adds the job again. */
function recordOf(sent: SentJob, [id, timestamp, stored, bytes]: JobRecord, codec: Codec): ExportedRecord {
  const packedHeaders = exportedHeaders(sent, stored)
  return {
    partition: 0,
    offset: sent.job,
    timestamp,
    // Such an id comes from the offset. In another queue, it could be that of another job.
    key: id === `#${sent.job}` ? null : Buffer.from(id),
    bytes,
    packedHeaders,
    isRedriven: false,
    get value() {
      return bytes && (codec === 'msgpack' ? unpackValue(bytes) : JSON.parse(toUtf8(bytes)))
    },
    get headers() {
      return packedHeaders && (unpackValue(packedHeaders) as Record<string, unknown>)
    },
  }
}

/** A retry changes when a job is due, but not its headers. An import is an append, which cannot set `replace` or `overlap`. */
function exportedHeaders({ state, timeMs }: SentJob, stored: Uint8Array | null): Uint8Array | null {
  try {
    const headers = (stored === null ? {} : unpackValue(stored)) as Record<string, JobHeader | undefined>
    const { replace, overlap, ...header } = headers[QUEUE_HEADER] ?? {}
    const hasMoved = header.dueAt !== timeMs && (header.dueAt !== undefined || state === 'delayed')
    if (!hasMoved && replace === undefined && overlap === undefined) return stored
    return packValue({ ...headers, [QUEUE_HEADER]: hasMoved ? { ...header, dueAt: timeMs } : header }, 'headers')
  } catch {
    // Headers that cannot be decoded are exported as they are.
    return stored
  }
}
