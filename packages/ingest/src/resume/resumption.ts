import { isDeepEqual, isWalrusError, maxOf } from '@walrus-log/core'
import type { OpenInput } from '../feed/feeder.js'
import { CHUNK_BYTES } from '../feed/sink.js'
import { isSameLog } from '../rotation.js'
import { knownInput, newInput, type Open, readingOf } from './as-before.js'
import { countRecords } from './counting.js'
import { FileIdentity } from './file-identity.js'
import {
  begin,
  end,
  type FileResult,
  filesWithRecords,
  hasRecords,
  type IngestedFiles,
  isEmpty,
  isStricter,
  nothingIngested,
  type SequenceRanges,
  type SourceFile,
  type SplitSettings,
  settle,
  splitGroup,
  withStricter,
} from './ingested-files.js'
import type { Notes } from './notes.js'
import { isPacked, type PackedLog } from './packed-log.js'
import { changed, recognise, skippedOf } from './recognition.js'

/** The producer id of a stream. The first streams of all partitions share one id, the second streams share another, and so on. */
export const streamName = (stream: number, partitions: number): string =>
  `walrus-ingest-${Math.floor(stream / partitions)}`

/** Throws if partitions were added since the file was ingested, and its records would now go to different streams or partitions. */
function requireSameStreams({ path, offsets, reading, streams }: SourceFile, partitions: number): void {
  const before = offsets.length
  const followsChunks = reading.key === null && reading.format !== 'export'
  if (before === 0 || before >= partitions || (followsChunks && streams <= before)) return
  throw changed(
    `the topic had ${before} partitions when ${path} was ingested, and has ${partitions} now`,
    'leave that file out, or ingest it into a new topic',
  )
}

/** A file's chunks are assigned to `streams` streams round-robin, starting with `streamFirst`. */
export interface StreamAssignment {
  streams: number
  streamFirst: number
}

export interface ResumptionOptions {
  notes: Notes
  /** The inputs, in reading order. */
  inputs: readonly (OpenInput | PackedLog)[]
  key: string | undefined
  /** Skip what earlier runs ingested from the same files. */
  isResume: boolean
  open: Open
}

/** One of the run's files. */
interface Part {
  input: OpenInput
  identity: FileIdentity
  /** The index of the file's entry from earlier runs. */
  known: number | undefined
}

/**
 * Makes an ingest of files resumable. Assigns streams to each file deterministically, stores the starting sequences in the topic's notes,
 * and finally stores each file's ranges. Call `open`, then `begin` once the producers have reported their sequences, and `end` once
 * everything is acknowledged.
 */
export class Resumption {
  readonly #notes: Notes
  readonly #key: string | undefined
  readonly #parts: readonly Part[]
  /** The entries of files that this run ingests again from the start. */
  readonly #replaced: ReadonlySet<number>
  #ingested: IngestedFiles
  /** Indexed by file. */
  readonly #places: StreamAssignment[] = []
  readonly #reportedBytes: number[] = []
  readonly #isCopy: boolean[] = []
  #offsets: readonly number[] = []
  #isOrdered = true

  private constructor(
    { notes, key }: ResumptionOptions,
    ingested: IngestedFiles,
    parts: readonly Part[],
    replaced: ReadonlySet<number>,
  ) {
    this.#notes = notes
    this.#key = key
    this.#ingested = ingested
    this.#parts = parts
    this.#replaced = replaced
  }

  /** Throws `INVALID_ARGUMENT` if it is unclear how much of each file was ingested, or if an earlier run used different options. */
  static async open(options: ResumptionOptions): Promise<Resumption> {
    const { notes, key, isResume, open } = options
    let ingested = nothingIngested()
    try {
      ingested = await notes.read()
    } catch (error) {
      // A run that starts over can ignore corrupt notes. Rethrow other errors, so that a timeout does not overwrite valid notes.
      if (isResume || !isWalrusError(error) || !['SEGMENT_CORRUPT', 'FORMAT_VERSION'].includes(error.code)) throw error
    }
    const { files } = ingested
    const stored = filesWithRecords(ingested)
    const withoutRecords = new Set(isResume ? files : [])
    for (const source of stored) withoutRecords.delete(source)
    const { inputs, identities, skipped } = await filesToRead(options, stored)
    const sources = isResume ? await recognise(identities, skipped, stored) : []
    const parts: Part[] = []
    const replaced = new Set<number>()
    for (const [index, identity] of identities.entries()) {
      const source = sources[index]
      let input = inputs[index]
      if (source) input = await knownInput(input, identity, source, key, open)
      else if (isResume) input = await newInput(input, identity, stored, open)
      const entry = source ?? (await takeRejected(withoutRecords, identity, readingOf(input, key)))
      parts.push({ input, identity, known: entry && files.indexOf(entry) })
      for (const [known, { path, inode, ...other }] of files.entries()) {
        const isSame = !isResume && (path === identity.path || inode === identity.inode)
        if (isSame && (await identity.continues({ inode, ...other }))) replaced.add(known)
      }
    }
    return new Resumption(options, ingested, parts, replaced)
  }

  /** The inputs, with the layouts that earlier runs used. */
  get inputs(): readonly OpenInput[] {
    return this.#parts.map(({ input }) => input)
  }

  /** For each input, the position up to which earlier runs have reported its rejects. */
  get reportedBytes(): readonly number[] {
    return this.#reportedBytes
  }

  /** The number of streams to open, including all that earlier runs used. */
  streamsOf(partitions: number): number {
    return Math.max(partitions, maxOf(this.#ingested.files.map(({ streams }) => streams)))
  }

  /**
   * Durably records the start of the run. `nexts` holds the sequence after the last stored one in each stream, and `offsets` holds each
   * partition's end offset. Returns the ranges that are already in the log, indexed by file and stream.
   */
  async begin(nexts: readonly number[], offsets: readonly number[]): Promise<SequenceRanges[][]> {
    const partitions = offsets.length
    this.#ingested = settle(this.#ingested, nexts)
    await this.#splitGroups(partitions)
    const { files } = this.#ingested
    const replaced = new Set(this.#replaced)
    const run: SourceFile[] = []
    const there: SequenceRanges[][] = []
    let chunks = 0
    this.#offsets = offsets
    for (const { input, identity, known } of this.#parts) {
      const before = known === undefined || !hasRecords(files[known]) ? undefined : files[known]
      if (before !== undefined) requireSameStreams(before, partitions)
      const { streams, streamFirst } = before ?? { streams: partitions, streamFirst: chunks % partitions }
      chunks += Math.ceil(input.sizeBytes! / CHUNK_BYTES)
      this.#places.push({ streams, streamFirst })
      there.push(before?.ranges ?? [])
      if (before && streams > partitions) this.#isOrdered = false
      // If the log lost its tail in a power failure, its end may now be below the offset where the first run began.
      const ownOffsets = offsets.map((offset, partition) => Math.min(offset, before?.offsets[partition] ?? offset))
      this.#offsets = this.#offsets.map((offset, partition) => Math.min(offset, ownOffsets[partition]))
      if (known !== undefined) replaced.add(known)
      // If the file is an incomplete copy of the ingested one, keep the existing entry, which covers more bytes.
      const isCopy = before !== undefined && before.bytes > input.sizeBytes!
      this.#isCopy.push(isCopy)
      const own = isCopy
        ? before
        : {
            ...(await identity.upTo(input.sizeBytes!)),
            crc: null,
            path: identity.path,
            reading: withStricter(readingOf(input, this.#key), before !== undefined && isStricter(before.reading)),
            streams,
            streamFirst,
          }
      const reportedBytes = known === undefined ? 0 : (files[known].reportedBytes ?? 0)
      this.#reportedBytes.push(reportedBytes)
      run.push({ ...own, reportedBytes, offsets: ownOffsets, ranges: before?.ranges ?? [] })
    }
    this.#ingested = begin(this.#ingested, run, replaced, nexts)
    await this.#notes.write(this.#ingested)
    return there
  }

  /** Durably keeps 0.9.0 from resuming one of the run's files. Call it before sending a chunk that 0.9.0 would count differently. */
  async markStricter(fileIndex: number): Promise<void> {
    const { files, groups } = this.#ingested
    const index = groups.at(-1)!.files[fileIndex]
    const file = files[index]
    if (isStricter(file.reading)) return
    this.#ingested = { files: files.with(index, { ...file, reading: withStricter(file.reading, true) }), groups }
    await this.#notes.write(this.#ingested)
  }

  /** Stores which of the run's records belong to which file. */
  async end(done: readonly FileResult[]): Promise<void> {
    this.#ingested = end(
      this.#ingested,
      done.map((result, index) => (this.#isCopy[index] ? { ...result, crc: undefined } : result)),
    )
    await this.#notes.write(this.#ingested)
  }

  /** The streams that each file uses. Valid once the run has begun. */
  get places(): readonly StreamAssignment[] {
    return this.#places
  }

  /** For each partition, the lowest offset that a record from these files can have. */
  get offsets(): readonly number[] {
    return this.#offsets
  }

  /** False if an earlier version sent to one partition from several threads, which reordered a file's chunks. */
  get isOrdered(): boolean {
    return this.#isOrdered
  }

  /** Whether all records of earlier runs are still in the log. `firsts` are the partitions' first offsets. */
  isWhole(firsts: readonly number[]): boolean {
    return this.offsets.every((offset, partition) => firsts[partition] <= offset)
  }

  /** Attributes the records of a killed run to the files that this run resumes. */
  async #splitGroups(partitions: number): Promise<void> {
    const key = this.#key
    for (;;) {
      const { files, groups } = this.#ingested
      const group = groups.find((other) => this.#parts.some(({ known }) => other.files.includes(known!)))
      if (group === undefined) return
      const [index] = group.files
      const source = files[index]
      if (isEmpty(source)) {
        this.#ingested = splitGroup(this.#ingested, group, { records: [], cuts: 0 })
        continue
      }
      // Earlier versions gave each name of a file its own entry.
      const isAlias = ({ identity }: Part): boolean => identity.inode === source.inode && identity.mayContinue(source)
      const part = this.#parts.find(({ known }) => known === index) ?? this.#parts.find(isAlias)
      if (part === undefined) {
        throw changed(
          `${source.path} was being ingested together with ${files[group.files[1]].path} by a run that did not finish`,
          'name it too, so that both can resume',
        )
      }
      // The file may be an incomplete copy of the ingested one.
      const sizeBytes = Math.min(source.bytes, part.input.sizeBytes!)
      const counted = await countRecords({ ...part.input, sizeBytes }, source, { key, partitions })
      this.#ingested = splitGroup(this.#ingested, group, counted)
    }
  }
}

/** Finds and removes the entry of a file that has had only rejects. Such an entry binds nothing: with other settings, the file is new. */
async function takeRejected(
  entries: Set<SourceFile>,
  file: FileIdentity,
  reading: SplitSettings,
): Promise<SourceFile | undefined> {
  for (const entry of entries) {
    const isSameFile = entry.inode === file.inode || isSameLog(entry, file)
    const isSame = isSameFile && isDeepEqual(withStricter(entry.reading, false), reading)
    if (!isSame || !(await file.continues(entry))) continue
    entries.delete(entry)
    return entry
  }
  return undefined
}

/** Opens the gzip files that may contain new records, and skips the others. */
async function filesToRead({ inputs: named, open }: ResumptionOptions, sources: readonly SourceFile[]) {
  const identityOf = async (input: OpenInput): Promise<FileIdentity> => {
    const { path, fileBytes, inode, gzipBytes, holeBytes = 0, headSample } = input
    const isBlank = input.layout.isEmpty || input.sizeBytes === holeBytes
    return Object.assign(await FileIdentity.of(path!, fileBytes!, inode!, gzipBytes), {
      holeBytes,
      headSample,
      isBlank,
    })
  }
  const known = new Map<OpenInput, FileIdentity>()
  for (const input of named) if (!isPacked(input)) known.set(input, await identityOf(input))
  const skipped = await skippedOf(named.filter(isPacked), [...known.values()], sources)
  const inputs: OpenInput[] = []
  const identities: FileIdentity[] = []
  for (const one of named) {
    if (isPacked(one) && skipped.has(one)) continue
    const input = isPacked(one) ? await open(one.input) : one
    inputs.push(input)
    identities.push(known.get(input) ?? (await identityOf(input)))
  }
  return { inputs, identities, skipped }
}
