import type { Topic, WalrusHandle } from '@walrus-log/actors'
import { usableCores } from '@walrus-log/core'
import { addContent, type Chain, type ContentCheck, emptyContent, isSameContent } from '../checksum.js'
import { SameThread } from '../thread/same-thread.js'
import type { Server } from '../thread/service.js'
import { Thread } from '../thread/thread.js'
import type { VerifiedProducer, VerifyReply, VerifyRequest } from './messages.js'
import { startReadingBack } from './read-back.js'

/** How often `onProgress` is told while the verifiers read. */
const PROGRESS_MS = 100
/** A thread takes as long to start as to read this many. */
const RECORDS_A_THREAD = 50_000

export interface VerifyOptions {
  handle: WalrusHandle
  topic: Topic
  /** What this run appended to: offsets before and after it. */
  ranges: { partition: number; from: number; next: number }[]
  /** What the producers sent, in order. */
  chainsSent: Chain[]
  /** What the source holds. */
  contentSource: ContentCheck
  isExport: boolean
  /** `seconds` since a thread was up and began to read. Not called before. */
  onProgress(records: number, seconds: number): void
  signal: AbortSignal | undefined
}

/**
 * Reads back what a run has written, the partitions in parallel, and compares it with the source and with what the
 * producers sent. Returns what differs: nothing, if all is well. Rejects with the signal's reason.
 */
export async function verify(options: VerifyOptions): Promise<string[]> {
  const { handle, topic, ranges, signal } = options
  signal?.throwIfAborted()
  const tasks = ranges.filter(({ from, next }) => next > from)
  const progress = new SharedArrayBuffer(BigUint64Array.BYTES_PER_ELEMENT)
  const workerData = { handle, topic: topic.name, options: progress }
  const url = new URL('./verifier.worker.js', import.meta.url)
  const records = tasks.reduce((sum, { from, next }) => sum + next - from, 0)
  const threadsCount = Math.min(tasks.length, usableCores(), Math.ceil(records / RECORDS_A_THREAD))
  const threads: Server<VerifyRequest, VerifyReply>[] =
    records <= RECORDS_A_THREAD
      ? [new SameThread(() => startReadingBack(topic, progress))]
      : Array.from({ length: threadsCount }, () => new Thread(url, workerData))
  let startMs: number | undefined
  const onStarted = () => {
    startMs ??= performance.now()
  }
  const tell = () => {
    if (startMs === undefined) return
    options.onProgress(Number(Atomics.load(new BigUint64Array(progress), 0)), (performance.now() - startMs) / 1000)
  }
  const timer = setInterval(tell, PROGRESS_MS)
  let stop = () => {}
  const aborted = new Promise<never>((_, reject) => {
    stop = () => reject(signal?.reason)
    signal?.addEventListener('abort', stop)
  })
  aborted.catch(() => {})
  try {
    const replies = await Promise.race([readAll(threads, tasks, onStarted, options), aborted])
    tell()
    await Promise.all(threads.map((thread) => thread.end()))
    return differences(options, replies)
  } finally {
    clearInterval(timer)
    signal?.removeEventListener('abort', stop)
    await Promise.all(threads.map((thread) => thread.terminate()))
  }
}

type Range = VerifyOptions['ranges'][number]

async function readAll(
  threads: Server<VerifyRequest, VerifyReply>[],
  ranges: Range[],
  onStarted: () => void,
  { chainsSent, isExport }: VerifyOptions,
): Promise<VerifyReply[]> {
  const waiting = [...ranges]
  const replies: VerifyReply[] = []
  await Promise.all(
    threads.map(async (thread) => {
      await thread.started()
      onStarted()
      for (let range = waiting.shift(); range; range = waiting.shift()) {
        const chains = chainsSent.filter(({ partition }) => partition === range.partition)
        replies.push(await thread.call({ ...range, producers: producersOf(chains), isExport }))
      }
    }),
  )
  return replies
}

function producersOf(chains: readonly Chain[]): VerifiedProducer[] {
  const producers = new Map<number, VerifiedProducer>()
  for (const { producerId, first, records } of [...chains].sort((left, right) => left.first - right.first)) {
    if (!producers.has(producerId)) producers.set(producerId, { producerId, ranges: [] })
    producers.get(producerId)!.ranges.push({ first, records })
  }
  return [...producers.values()]
}

/** What is not as it should be, in words. */
export function differences(
  { chainsSent, contentSource }: Pick<VerifyOptions, 'chainsSent' | 'contentSource'>,
  replies: readonly VerifyReply[],
): string[] {
  const found: string[] = []
  const contentRead = emptyContent()
  for (const { content } of replies) addContent(contentRead, content)
  if (contentRead.records !== contentSource.records) {
    found.push(`${contentSource.records} records were taken from the source, ${contentRead.records} are in the log`)
  } else if (!isSameContent(contentRead, contentSource)) {
    found.push('the records in the log are not those of the source: their checksums differ')
  }
  const nameOf = ({ partition, producerId, first }: Chain) => `${partition}/${producerId}/${first}`
  const chainsRead = new Map(replies.flatMap(({ chains }) => chains.map((chain) => [nameOf(chain), chain] as const)))
  for (const sent of chainsSent) {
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
