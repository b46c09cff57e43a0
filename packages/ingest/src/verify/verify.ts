import type { Topic, WalrusHandle } from '@walrus-log/actors'
import { entryUrl } from '@walrus-log/actors/internal/runtime/entries.js'
import { usableCores } from '@walrus-log/core'
import { addContent, type ContentCheck, emptyContent, isSameContent, type RecordChain } from '../checksum.js'
import { SameThread } from '../thread/same-thread.js'
import type { ServiceRunner } from '../thread/service.js'
import { Thread } from '../thread/thread.js'
import type { VerifyReply, VerifyRequest } from './messages.js'
import { startReadingBack } from './read-back.js'

/** The interval between calls of `onProgress`. */
const PROGRESS_MS = 100
/** Starting a thread takes about as long as reading this many records. */
const RECORDS_PER_THREAD = 50_000

export interface VerifyIngestOptions {
  handle: WalrusHandle
  topic: Topic
  /** The offset ranges that this run appended to. */
  ranges: { partition: number; from: number; next: number }[]
  /** What the producers sent, in order. */
  chainsSent: RecordChain[]
  /** The checksum of the source. */
  contentSource: ContentCheck
  isExport: boolean
  /** First called once a thread has started reading. `seconds` is the time since that moment. */
  onProgress(records: number, seconds: number): void
  signal: AbortSignal | undefined
}

/**
 * Reads back a run's partitions in parallel, and compares them with the source and with what the producers sent. Returns the differences,
 * and the number of records compared. Rejects with the signal's reason if it is aborted.
 */
export async function verify(options: VerifyIngestOptions): Promise<{ problems: string[]; records: number }> {
  const { handle, topic, ranges, signal } = options
  signal?.throwIfAborted()
  const tasks = ranges.filter(({ from, next }) => next > from)
  const progress = new SharedArrayBuffer(BigUint64Array.BYTES_PER_ELEMENT)
  const workerData = { handle, topic: topic.name, options: progress }
  const url = entryUrl('ingest-verifier')
  const records = tasks.reduce((sum, { from, next }) => sum + next - from, 0)
  const threadsCount = Math.min(tasks.length, usableCores(), Math.ceil(records / RECORDS_PER_THREAD))
  const threads: ServiceRunner<VerifyRequest, VerifyReply>[] =
    records <= RECORDS_PER_THREAD
      ? [new SameThread(() => startReadingBack(topic, progress))]
      : Array.from({ length: threadsCount }, () => new Thread(url, workerData))
  let startMs: number | undefined
  const onStarted = () => {
    startMs ??= performance.now()
  }
  const reportProgress = () => {
    if (startMs === undefined) return
    options.onProgress(Number(Atomics.load(new BigUint64Array(progress), 0)), (performance.now() - startMs) / 1000)
  }
  const timer = setInterval(reportProgress, PROGRESS_MS)
  let stop = () => {}
  const aborted = new Promise<never>((_, reject) => {
    stop = () => reject(signal?.reason)
    signal?.addEventListener('abort', stop)
  })
  aborted.catch(() => {})
  try {
    const replies = await Promise.race([readAll(threads, tasks, onStarted, options), aborted])
    reportProgress()
    await Promise.all(threads.map((thread) => thread.end()))
    const compared = expectedChains(options.chainsSent, replies).reduce((sum, chain) => sum + chain.records, 0)
    return { problems: differences(options, replies), records: compared }
  } finally {
    clearInterval(timer)
    signal?.removeEventListener('abort', stop)
    await Promise.all(threads.map((thread) => thread.terminate()))
  }
}

type Range = VerifyIngestOptions['ranges'][number]

async function readAll(
  threads: ServiceRunner<VerifyRequest, VerifyReply>[],
  ranges: Range[],
  onStarted: () => void,
  { chainsSent, isExport }: VerifyIngestOptions,
): Promise<VerifyReply[]> {
  const waiting = [...ranges]
  const replies: VerifyReply[] = []
  await Promise.all(
    threads.map(async (thread) => {
      await thread.started()
      onStarted()
      for (let range = waiting.shift(); range; range = waiting.shift()) {
        const chains = chainsSent.filter(({ partition }) => partition === range.partition)
        replies.push(await thread.call({ ...range, chains, isExport }))
      }
    }),
  )
  return replies
}

/** The sent chains, without the records that retention or a trim has removed. */
function expectedChains(sent: readonly RecordChain[], replies: readonly VerifyReply[]): RecordChain[] {
  const trimmed = new Map(
    replies.flatMap(({ trimmed }) => (trimmed ? [[trimmed.partition, trimmed.tails] as const] : [])),
  )
  return [...sent.filter(({ partition }) => !trimmed.has(partition)), ...[...trimmed.values()].flat()]
}

/** Describes each mismatch between the log and what was sent. */
export function differences(
  { chainsSent, contentSource }: Pick<VerifyIngestOptions, 'chainsSent' | 'contentSource'>,
  replies: readonly VerifyReply[],
): string[] {
  const found: string[] = []
  const contentRead = emptyContent()
  for (const { content } of replies) addContent(contentRead, content)
  // The source's checksum covers all records. If some are gone, only the chains can be compared.
  const isWhole = replies.every(({ trimmed }) => trimmed === undefined)
  if (isWhole && contentRead.records !== contentSource.records) {
    found.push(`${contentSource.records} records were read from the source, ${contentRead.records} are in the log`)
  } else if (isWhole && !isSameContent(contentRead, contentSource)) {
    found.push('the records in the log do not match the source: their checksums differ')
  }
  const nameOf = ({ partition, producerId, first }: RecordChain) => `${partition}/${producerId}/${first}`
  const chainsRead = new Map(replies.flatMap(({ chains }) => chains.map((chain) => [nameOf(chain), chain] as const)))
  for (const sent of expectedChains(chainsSent, replies)) {
    const read = chainsRead.get(nameOf(sent))
    chainsRead.delete(nameOf(sent))
    const where = `partition ${sent.partition}, producer ${sent.producerId}`
    if ((read?.records ?? 0) !== sent.records) {
      found.push(`${where}: ${sent.records} records were sent, ${read?.records ?? 0} are in the log`)
    } else if ((read?.chain ?? 0) !== sent.chain) {
      found.push(`${where}: the ${sent.records} records in the log are not those sent, or not in that order`)
    }
  }
  for (const { partition, producerId, records } of chainsRead.values()) {
    found.push(`partition ${partition}, producer ${producerId}: ${records} records are in the log that were not sent`)
  }
  return found
}
