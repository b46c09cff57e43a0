import { existsSync } from 'node:fs'
import { dirname, isAbsolute, join } from 'node:path'
import type { Topic, Walrus } from '@walrus-log/actors'
import { strongerOf } from '@walrus-log/actors/internal/log/common/durability.js'
import {
  type Codec,
  type DirectoryLock,
  type Durability,
  isWalrusError,
  lockTemporaryFile,
  maxOf,
  minOf,
  requireSyncPermission,
  SHARED_FOLDER,
  usableCores,
  WalrusError,
} from '@walrus-log/core'
import { contentWithout } from './checksum.js'
import { commonCodec, feed, type OpenInput } from './feed/feeder.js'
import { formatOfName, nameUnpacked } from './format.js'
import { findInputs, flightsInput, withoutAliases } from './input.js'
import { openInput } from './open-input.js'
import { openOrJoin } from './open-or-join.js'
import {
  type CREDENTIALS,
  type FilledIngestOptions,
  fillOptions,
  type IngestOptions,
  invalid,
  topicOf,
} from './options.js'
import { BufferWatch } from './produce/buffer-watch.js'
import type { FlushReply } from './produce/messages.js'
import { ProducerPool, threadsFor } from './produce/producer-pool.js'
import { nowMs } from './produce/record-sender.js'
import type { IngestHooks, IngestProgress } from './report/progress.js'
import { buildSummary, type IngestSummary, type SummaryParts, statsSince } from './report/summary.js'
import { Tally } from './report/tally.js'
import type { Open } from './resume/as-before.js'
import { countOf, type SequenceRanges } from './resume/ingested-files.js'
import { type Notes, notesInCluster, notesInDirectory } from './resume/notes.js'
import { isPacked, type PackedLog, packedLogOf } from './resume/packed-log.js'
import { Resumption, streamName } from './resume/resumption.js'
import { inOrderOfTime, logOf } from './rotation.js'
import { verify } from './verify/verify.js'

/** With 0 producers, all work is done on this thread. */
type RunOptions = FilledIngestOptions & { producers: number; isCluster: boolean }

/** The directories of topics with an ingest in progress. The log's lock alone would not prevent a second run on the same open log. */
const topicsInUse = new Set<string>()

const isExport = ({ layout }: OpenInput): boolean => layout.format === 'export'

/** The total size of the inputs, or null if any size is unknown. */
function bytesOf(inputs: readonly OpenInput[]): number | null {
  const sizes = inputs.map(({ sizeBytes }) => sizeBytes)
  return sizes.includes(null) ? null : sizes.reduce((sum: number, size) => sum + (size ?? 0), 0)
}

/** An open topic and its size before the run. */
interface Target {
  topic: Topic
  nextBefore: number[]
  appendedTo: number
}

/** `Cluster.connect`. The caller passes it in, because the cluster's package depends on this one. */
export type Connect = (
  addresses: string[],
  options: Pick<IngestOptions, 'timeoutMs' | (typeof CREDENTIALS)[number]> & { signal: AbortSignal | undefined },
) => Promise<Walrus>

/** Reads records from files or standard input into a topic. The public API is `ingest` in `@walrus-log/cluster`. */
export async function ingest(options: IngestOptions, hooks: IngestHooks, connect: Connect): Promise<IngestSummary> {
  const filled = fillOptions(options)
  const isDefault = filled.files.length === 0
  const named = isDefault ? [flightsInput()] : await findInputs(filled.files, filled.encoding)
  const distinct = await withoutAliases(named, filled.resume)
  const found = filled.resume ? inOrderOfTime(distinct) : distinct
  const topicName = filled.topic ?? (isDefault ? 'flights' : topicOf(filled.files[0]))
  const settings = { ...filled, topic: topicName, defersRefusal: filled.resume && mayExist(filled) }
  const files: (OpenInput | PackedLog)[] = []
  try {
    for (const input of found) {
      // Never skip all files, because at least one is needed to determine the codec.
      const maySkip = filled.resume && (input !== found.at(-1) || !files.every(isPacked))
      const packed = maySkip ? await packedLogOf(input) : undefined
      files.push(packed ?? (await openInput(input, settings, hooks.signal)))
    }
    hooks.signal?.throwIfAborted()
    return await ingestInputs(files, topicName, filled, hooks, connect)
  } finally {
    for (const file of files) if (!isPacked(file)) await file.source?.close()
  }
}

/** False if the run would create the log. */
const mayExist = ({ walrus, cluster, store, dir }: FilledIngestOptions): boolean =>
  (walrus ?? cluster ?? store) !== undefined || dir.includes('://') || existsSync(dir)

async function ingestInputs(
  files: readonly (OpenInput | PackedLog)[],
  topicName: string,
  options: FilledIngestOptions,
  hooks: IngestHooks,
  connect: Connect,
): Promise<IngestSummary> {
  const inputs = files.filter((file): file is OpenInput => !isPacked(file))
  const producersFor = (read: readonly OpenInput[]): number => options.producers ?? threadsFor(bytesOf(read))
  const isOfFiles = inputs.every(({ path, sizeBytes }) => path !== null && sizeBytes !== null)
  if (options.resume && !isOfFiles) {
    throw invalid('resume', 'option resume: only regular files can be resumed; name files')
  }
  // Skip the codec check when resuming, because a resumed file keeps its earlier format, whatever is detected now.
  if (!options.resume) codecOfAll(inputs, options)
  checkRecords(inputs, options)
  const { dir, store, durability, namespace, cluster, timeoutMs, token, tokenFile, secret, secretFile, tls } = options
  // For a cluster, `directory` holds the nodes' addresses instead of a path.
  const isCluster = options.walrus ? !isAbsolute(options.walrus.directory) : cluster !== undefined
  // This thread syncs the notes.
  if (isOfFiles && !isCluster)
    requireSyncPermission('an ingest of files', 'files', 'append the records with a producer')
  // An unopened gzip file may contain any amount of new data, so the input does not count as small.
  const isSmall = producersFor(inputs) === 0 && inputs.length === files.length
  const walrus =
    options.walrus ??
    (await (cluster === undefined
      ? openOrJoin(dir, {
          store,
          durability,
          namespace,
          onEvent: hooks.onEvent,
          writers: isSmall ? 'inline' : 'threads',
        })
      : connect(cluster, { timeoutMs, token, tokenFile, secret, secretFile, tls, signal: hooks.signal })))
  let notes: Notes | undefined
  let inUse: string | undefined
  let lock: DirectoryLock | undefined
  try {
    const name = await nameOfTopic(walrus, topicName, options)
    if (isOfFiles && isCluster) notes = await notesInCluster(walrus, name)
    else if (isOfFiles) {
      const directory = join(walrus.directory, name)
      if (!topicsInUse.has(directory)) lock = lockAmongProcesses(walrus.directory, name)
      if (lock === undefined) {
        throw new WalrusError('LOCKED', `another ingest is writing files to topic ${name}; wait until it has finished`)
      }
      inUse = directory
      topicsInUse.add(directory)
      notes = notesInDirectory(directory)
    }
    const { key, resume: isResume } = options
    const open: Open = (input, before) =>
      openInput(
        input,
        {
          ...options,
          topic: name,
          format: options.format ?? before?.format,
          quote: options.quote ?? before?.quote,
          isKnown: before !== undefined,
          isBegun: before?.isBegun,
        },
        hooks.signal,
      )
    const resumption = notes && (await Resumption.open({ notes, inputs: files, key, isResume, open }))
    const read = resumption?.inputs ?? inputs
    const place = options.walrus && (isCluster ? walrus.directory : dirname(walrus.directory))
    const runOptions = { ...options, dir: place ?? dir, producers: producersFor(read), isCluster }
    // A log that has no line yet says nothing about its format.
    const telling = isResume ? read.filter((input) => showsFormat(input, options)) : read
    const existing = telling.length > 0 ? undefined : (await walrus.topics()).find((topic) => topic.name === name)
    if (telling.length === 0 && existing === undefined) return summaryWithoutTopic(name, read, runOptions)
    const target = await openTarget(walrus, name, options, existing?.codec ?? codecOfAll(telling, options), read)
    return await new IngestRun(walrus, target, read, runOptions, hooks, resumption).run()
  } finally {
    if (inUse !== undefined) topicsInUse.delete(inUse)
    lock?.release()
    await (options.walrus ? notes?.close?.() : walrus.close())
  }
}

function showsFormat({ path, sizeBytes, holeBytes = 0 }: OpenInput, { format }: FilledIngestOptions): boolean {
  return sizeBytes! > holeBytes || (format ?? formatOfName(logOf(path!))) !== undefined
}

const notesOf = (inputs: readonly OpenInput[]): string[] =>
  inputs.flatMap(({ name, layout }) => layout.notes.map((note) => `${name}: ${note}`))

const NO_STATS: SummaryParts['stats'] = { writers: [], syncs: 0, ackLatencyMs: { p50: 0, p99: 0, p999: 0 } }

/** The result of a run that has no record, and does not create its topic because the codec is unknown. */
function summaryWithoutTopic(name: string, inputs: readonly OpenInput[], options: RunOptions): IngestSummary {
  return buildSummary({
    options,
    files: inputs.map((input) => input.name),
    notes: notesOf(inputs),
    config: { name, partitions: 0, durability: options.durability ?? 'disk' },
    appendedTo: 0,
    tally: new Tally(() => {}),
    stats: structuredClone(NO_STATS),
    seconds: 0,
    isCluster: options.isCluster,
    isOrdered: true,
    verifyResult: options.verify ? { problems: [], seconds: 0, records: 0 } : null,
    isInterrupted: false,
  })
}

/** Keeps the other processes of a shared log from ingesting files into the topic. Returns undefined if one of them does. */
function lockAmongProcesses(directory: string, topic: string): DirectoryLock | undefined {
  const folder = join(directory, SHARED_FOLDER)
  if (!existsSync(folder)) return { release() {} }
  return lockTemporaryFile(join(folder, `${topic}.ingest`))
}

/** The codec that all inputs share. Throws if they differ, or if `key` is set for plain lines. */
function codecOfAll(inputs: readonly OpenInput[], { key }: FilledIngestOptions): Codec {
  const codec = commonCodec(inputs)
  if (inputs.some(isExport)) {
    if (codec && inputs.every(isExport)) return codec
    throw invalid(
      'files',
      'an export can be ingested only with other exports of its codec; ingest the files separately',
    )
  }
  if (!codec) throw invalid('files', 'plain lines and JSON cannot go to one topic; ingest them one after the other')
  if (key !== undefined && codec === 'utf8') {
    throw invalid('key', 'option key: plain lines have no fields; choose another format, or leave the key out')
  }
  return codec
}

/** Throws if the inputs have only a header, which may really be a server's error message. With `resume` that is allowed, since the table may grow. */
function checkRecords(inputs: readonly OpenInput[], { resume, columns, skipLines }: FilledIngestOptions): void {
  if (resume || columns !== undefined || skipLines !== undefined || !inputs.every(({ layout }) => layout.isEmpty))
    return
  const [{ name, layout }] = inputs
  throw invalid(
    'files',
    `${name}: ${layout.notes.at(-1)}; if that is intended, accept it with --skip-lines 0; nothing was written`,
  )
}

/** Chooses the topic name. During log rotation a shell glob may list `app.log.1` first, but a resumed run keeps the topic of `app.log`. */
async function nameOfTopic(
  walrus: Walrus,
  name: string,
  { resume, topic, files }: FilledIngestOptions,
): Promise<string> {
  const log = resume && topic === undefined && files.length > 0 ? logOf(nameUnpacked(files[0])) : undefined
  if (log === undefined) return name
  const names = new Set((await walrus.topics()).map((existing) => existing.name))
  return !names.has(name) && names.has(topicOf(log)) ? topicOf(log) : name
}

async function openTarget(
  walrus: Walrus,
  name: string,
  { partitions, compression, cleanup }: FilledIngestOptions,
  codec: Codec,
  inputs: readonly OpenInput[],
): Promise<Target> {
  const isExported = inputs.some(isExport)
  const existing = (await walrus.topics()).find((topic) => topic.name === name)
  // A topic with the `bytes` codec can store any exported value unchanged.
  if (existing !== undefined && existing.codec !== codec && !(isExported && existing.codec === 'bytes')) {
    throw new WalrusError(
      'TOPIC_MISMATCH',
      `topic ${name} has the codec ${existing.codec}, and these records are ${codec}; name another --topic${isExported ? '' : ', or the --format that they are in'}`,
      { field: 'codec' },
    )
  }
  const isQueue = existing?.owner === 'queue' || inputs.some(({ layout }) => layout.isQueue)
  if (isQueue && cleanup === 'compact')
    throw invalid('cleanup', `queue ${name} cannot be compacted; leave the option out`)
  if (isQueue && (partitions ?? 1) !== 1)
    throw invalid('partitions', `queue ${name} has one partition; leave the option out`)
  // This creates the queue, or refuses an ordinary topic, in which the jobs would never run.
  if (isQueue) await walrus.queue(name, { codec: existing?.codec ?? codec })
  const partitionsOfNew = isQueue ? 1 : (partitions ?? Math.max(2, usableCores()))
  // An existing topic keeps its partition count unless one is specified.
  const topic = await walrus.topic(name, {
    partitions: existing ? partitions : partitionsOfNew,
    codec: existing?.codec ?? codec,
    compression,
    // Compaction could remove records before they are verified, so `IngestRun.run` enables it afterwards.
    cleanup: cleanup === 'compact' ? undefined : cleanup,
  })
  const stats = await topic.stats()
  return { topic, nextBefore: stats.partitions.map(({ next }) => next), appendedTo: stats.records }
}

/** A single ingest run, which writes to a topic that is already open. */
class IngestRun {
  readonly #walrus: Walrus
  readonly #target: Target
  readonly #inputs: readonly OpenInput[]
  readonly #options: RunOptions
  readonly #hooks: IngestHooks
  /** Undefined if the source cannot be reread. */
  readonly #resumption: Resumption | undefined
  readonly #tally: Tally
  readonly #bytesTotal: number | null

  constructor(
    walrus: Walrus,
    target: Target,
    inputs: readonly OpenInput[],
    options: RunOptions,
    hooks: IngestHooks,
    resumption: Resumption | undefined,
  ) {
    this.#resumption = resumption
    this.#walrus = walrus
    this.#target = target
    this.#inputs = inputs
    this.#options = options
    this.#hooks = hooks
    this.#tally = new Tally((reject) => hooks.onReject?.(reject))
    this.#bytesTotal = bytesOf(inputs)
  }

  async run(): Promise<IngestSummary> {
    const { signal } = this.#hooks
    const before = this.#options.walrus && this.#stats()
    const flushed = await this.#produce()
    const stats = before ? statsSince(before, this.#stats()) : this.#stats()
    const verifyResult = this.#options.verify && !signal?.aborted ? await this.#verify(flushed) : null
    const { cleanup } = this.#options
    // Do not enable compaction after an interruption, because the resuming run still has to verify these records.
    if (cleanup === 'compact' && !signal?.aborted) await this.#walrus.topic(this.#target.topic.name, { cleanup })
    return buildSummary({
      options: this.#options,
      files: this.#inputs.map(({ name }) => name),
      notes: notesOf(this.#inputs),
      config: { ...this.#target.topic.config, durability: this.#durability },
      appendedTo: this.#target.appendedTo,
      tally: this.#tally,
      stats,
      seconds: secondsOf(flushed),
      isCluster: this.#options.isCluster,
      isOrdered: this.#resumption?.isOrdered ?? true,
      verifyResult,
      isInterrupted: signal?.aborted ?? false,
    })
  }

  /** The option is the default of a log that the run has opened. It never weakens a topic's own setting, and is not stored. */
  get #durability(): Durability {
    return strongerOf(this.#target.topic.config.durability, this.#options.durability ?? 'none')
  }

  #stats(): SummaryParts['stats'] {
    try {
      return this.#walrus.stats()
    } catch (error) {
      // The counters are available only on the thread that opened the log.
      if (!isWalrusError(error) || error.field !== 'thread') throw error
      return structuredClone(NO_STATS)
    }
  }

  #reportPlan(there: readonly (readonly SequenceRanges[])[]): void {
    const { topic, appendedTo } = this.#target
    const { name, partitions } = topic.config
    const { dir, producers, resume } = this.#options
    const resumed = resume ? there.flat().reduce((sum, ranges) => sum + countOf(ranges), 0) : undefined
    this.#hooks.onPlan?.({
      topic: name,
      dir,
      partitions,
      durability: this.#durability,
      producers: producers || 1,
      inputs: this.#inputs,
      appendedTo,
      resumed,
    })
  }

  async #produce(): Promise<FlushReply[]> {
    const { producers, key, strict } = this.#options
    const { signal } = this.#hooks
    const { topic, nextBefore } = this.#target
    const { partitions } = topic.config
    // Only a whole topic can be synced at intervals, or wait for the store.
    const isRaised = this.#durability !== topic.config.durability
    const raised: 'os' | 'disk' | undefined = !isRaised ? undefined : this.#durability === 'os' ? 'os' : 'disk'
    const streams = Array.from({ length: this.#resumption?.streamsOf(partitions) ?? partitions }, (_, stream) => ({
      stream,
      partition: stream % partitions,
      producerId: this.#resumption && streamName(stream, partitions),
      durability: raised,
    }))
    const pool = await ProducerPool.start({
      threadsCount: producers,
      handle: this.#walrus.handle(),
      topic,
      streams,
      partitions,
      keyField: key,
      isStrict: strict,
      isExport: this.#inputs.some(isExport),
      tally: this.#tally,
      onTallied: () => {
        watch.noteProgress()
        this.#reportProgress(startMs)
      },
      onStricter: (fileIndex) => this.#resumption?.markStricter(fileIndex),
    })
    // Progress is timed from here, which excludes starting the threads.
    const startMs = nowMs()
    const watch = new BufferWatch({
      topic,
      isSending: () => pool.isSending,
      onStall: (full) => {
        if (signal?.aborted) pool.giveUp()
        else if (full) this.#reportProgress(startMs, full)
      },
    })
    try {
      const there = (await this.#resumption?.begin(pool.nexts, nextBefore)) ?? []
      this.#reportPlan(there)
      const places = this.#inputs.map((_, index) => ({ streams: partitions, streamFirst: index % partitions }))
      await pool.begin(this.#resumption?.places ?? places, there)
      // A strict run stops at any reject, however old.
      const crcs = await feed(this.#inputs, pool, signal, strict ? [] : this.#resumption?.reportedBytes)
      await pool.idle()
      const flushed = await pool.flush()
      if (isRaised && this.#durability === 'store') await this.#walrus.stored()
      const { readBytes } = this.#tally
      // A run may stop in a file that has already been read to its end.
      const isStored = (index: number): boolean => !pool.isStopped || index < readBytes.length - 1
      await this.#resumption?.end(
        this.#inputs.map((_, index) => ({
          added: pool.added[index] ?? [],
          crc: isStored(index) ? crcs[index] : undefined,
          readBytes: readBytes[index],
        })),
      )
      await pool.end()
      return flushed
    } finally {
      watch.stop()
      await pool.terminate()
    }
  }

  #reportProgress(startMs: number, fullBuffer?: IngestProgress['fullBuffer']): void {
    this.#hooks.onProgress?.({
      phase: 'ingest',
      records: this.#tally.content.records,
      recordsTotal: null,
      bytes: this.#tally.bytesRead,
      bytesTotal: this.#bytesTotal,
      seconds: (nowMs() - startMs) / 1000,
      ...(fullBuffer && { fullBuffer }),
    })
  }

  /** Verifies the ingested records. Returns null if the verification was interrupted. */
  async #verify(flushed: FlushReply[]): Promise<VerifyResult | null> {
    const { topic, nextBefore } = this.#target
    const { signal, onProgress } = this.#hooks
    const { partitions } = await topic.stats()
    // If some records of earlier runs have been deleted, compare only this run's records.
    const whole = this.#resumption?.isWhole(partitions.map(({ first }) => first)) ? this.#resumption : undefined
    const offsets = whole?.offsets ?? nextBefore
    const startMs = nowMs()
    const { content, there } = this.#tally
    const contentSource = whole ? content : contentWithout(content, there)
    const { records: recordsTotal, bytes: bytesTotal } = contentSource
    try {
      const { problems, records } = await verify({
        handle: this.#walrus.handle(),
        topic,
        ranges: partitions.map(({ partition, next }) => ({ partition, from: offsets[partition], next })),
        chainsSent: flushed.flatMap(({ thereChains, ownChains }) =>
          whole ? [...thereChains, ...ownChains] : ownChains,
        ),
        contentSource,
        isExport: this.#inputs.some(isExport),
        onProgress: (records, seconds) => {
          const bytes = recordsTotal > 0 ? (records / recordsTotal) * bytesTotal : 0
          onProgress?.({ phase: 'verify', records, recordsTotal, bytes, bytesTotal, seconds })
        },
        signal,
      })
      return { problems, seconds: (nowMs() - startMs) / 1000, records }
    } catch (error) {
      if (signal?.aborted) return null
      // Report `FORBIDDEN` as a verification problem. Throwing would suggest that the records were not stored, inviting a second ingest.
      if (!isWalrusError(error) || error.code !== 'FORBIDDEN') throw error
      const problem = `the records are stored, so do not ingest them again, but they cannot be read back: ${error.message}`
      return { problems: [problem], seconds: 0, records: 0 }
    }
  }
}

export interface VerifyResult {
  problems: string[]
  seconds: number
  /** The number of records compared. */
  records: number
}

/** The time from sending the first record to the acknowledgement of the last one. */
function secondsOf(flushed: readonly FlushReply[]): number {
  const times = flushed.flatMap(({ time }) => (time ? [time] : []))
  if (times.length === 0) return 0
  const firstSentMs = minOf(times.map((time) => time.firstSentMs))
  return (maxOf(times.map((time) => time.acknowledgedMs)) - firstSentMs) / 1000
}
