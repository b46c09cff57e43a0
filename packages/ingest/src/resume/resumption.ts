import { isWalrusError } from '@walrus-log/core'
import type { OpenInput } from '../feed/feeder.js'
import { CHUNK_BYTES } from '../feed/sink.js'
import type { Format } from '../format.js'
import type { Input } from '../input.js'
import { RULES } from '../layout.js'
import { countRecords } from './counting.js'
import { FileIdentity } from './file-identity.js'
import {
  begin,
  type Done,
  end,
  filesWithRecords,
  hasRecords,
  type IngestedFiles,
  nothingIngested,
  type Ranges,
  type Reading,
  type SourceFile,
  settle,
  share,
} from './ingested-files.js'
import type { Notes } from './notes.js'
import { isPacked, type PackedLog } from './packed-log.js'
import { changed, recognise, skippedOf } from './recognition.js'

/** Names that the streams' producers have, one for each round over the partitions. */
export const streamName = (stream: number, partitions: number): string =>
  `walrus-ingest-${Math.floor(stream / partitions)}`

/** A file's records are counted by stream. After partitions were added, a key, or a stream past the old partitions, has another one. */
function requireSameStreams({ path, offsets, reading, streams }: SourceFile, partitions: number): void {
  const before = offsets.length
  const followsChunks = reading.key === null && reading.format !== 'export'
  if (before === 0 || before >= partitions || (followsChunks && streams <= before)) return
  throw changed(
    `the topic had ${before} partitions when ${path} was ingested, and has ${partitions} now`,
    'leave that file out, or ingest it into a new topic',
  )
}

/** Which streams a file's chunks go to: the first one to `streamFirst`, and so on in turn. */
export interface Place {
  streams: number
  streamFirst: number
}

export interface ResumptionOptions {
  notes: Notes
  /** In the order in which they are read. */
  inputs: readonly (OpenInput | PackedLog)[]
  key: string | undefined
  /** Skip what earlier runs ingested from the same files. */
  isResume: boolean
  /** Looks into a file; `format`: the one in which it was read before. */
  open(input: Input, format?: Format): Promise<OpenInput>
}

/** One of the run's files. */
interface Part {
  input: OpenInput
  identity: FileIdentity
  /** Index of what earlier runs have taken of it. */
  known: number | undefined
}

/**
 * What a run over files does to be resumable: it keeps to streams that depend on each file alone, and says in the topic's
 * notes where it began, and at its end which records are whose. `open`, then `begin` when the producers have said how far they came, and
 * `end` when everything is acknowledged.
 */
export class Resumption {
  readonly #notes: Notes
  readonly #key: string | undefined
  readonly #parts: readonly Part[]
  /** What the run takes once more. */
  readonly #replaced: ReadonlySet<number>
  #ingested: IngestedFiles
  /** By file. */
  readonly #places: Place[] = []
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

  /** Throws `INVALID_ARGUMENT` where it is not clear what was taken of the files, or they were read in another way. */
  static async open(options: ResumptionOptions): Promise<Resumption> {
    const { notes, key, isResume, open } = options
    let ingested = nothingIngested()
    try {
      ingested = await notes.read()
    } catch (error) {
      // A run that starts over can ignore damaged notes. But those of a cluster that does not answer must not be replaced.
      if (isResume || !isWalrusError(error) || !['SEGMENT_CORRUPT', 'FORMAT_VERSION'].includes(error.code)) throw error
    }
    const { files } = ingested
    const { inputs, identities, skipped } = await filesToRead(options, filesWithRecords(ingested))
    const sources = isResume ? await recognise(identities, skipped, filesWithRecords(ingested)) : []
    const parts: Part[] = []
    const replaced = new Set<number>()
    for (const [index, identity] of identities.entries()) {
      const source = sources[index]
      let input = inputs[index]
      if (source) {
        const { format } = source.reading
        // Its name may say something else by now.
        if (format !== input.layout.format) input = await open({ ...input, sizeBytes: input.fileBytes }, format)
        input = await inputAsBefore(input, identity, source)
        await checkReading(input, identity, source, key)
      }
      parts.push({ input, identity, known: source && files.indexOf(source) })
      for (const [known, { path, inode, ...other }] of files.entries()) {
        const isSame = !isResume && (path === identity.path || inode === identity.inode)
        if (isSame && (await identity.continues({ inode, ...other }))) replaced.add(known)
      }
    }
    return new Resumption(options, ingested, parts, replaced)
  }

  /** To be read as the runs before have read them. */
  get inputs(): readonly OpenInput[] {
    return this.#parts.map(({ input }) => input)
  }

  /** How many streams have to be opened, so that all runs before can be counted. */
  streamsOf(partitions: number): number {
    return Math.max(partitions, ...this.#ingested.files.map(({ streams }) => streams))
  }

  /**
   * Notes durably that the run begins. `nexts` are, by stream, one past the last sequence that is in the log; `offsets`
   * the partitions' ends. Returns which records are there already, by file and stream.
   */
  async begin(nexts: readonly number[], offsets: readonly number[]): Promise<Ranges[][]> {
    const partitions = offsets.length
    this.#ingested = settle(this.#ingested, nexts)
    await this.#shareGroups(partitions)
    const { files } = this.#ingested
    const replaced = new Set(this.#replaced)
    const run: SourceFile[] = []
    const there: Ranges[][] = []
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
      // A log that lost its tail in a power failure continues below the offset where the first run began.
      const ownOffsets = offsets.map((offset, partition) => Math.min(offset, before?.offsets[partition] ?? offset))
      this.#offsets = this.#offsets.map((offset, partition) => Math.min(offset, ownOffsets[partition]))
      if (known !== undefined) replaced.add(known)
      // Of a copy that lacks the end, what has more stays known.
      const isCopy = before !== undefined && before.bytes > input.sizeBytes!
      this.#isCopy.push(isCopy)
      const own = isCopy
        ? before
        : {
            ...(await identity.upTo(input.sizeBytes!)),
            crc: null,
            path: identity.path,
            reading: readingOf(input, this.#key),
            streams,
            streamFirst,
          }
      run.push({ ...own, offsets: ownOffsets, ranges: before?.ranges ?? [] })
    }
    this.#ingested = begin(this.#ingested, run, replaced, nexts)
    await this.#notes.write(this.#ingested)
    return there
  }

  /** Notes which of the run's records are whose. */
  async end(done: readonly Done[]): Promise<void> {
    this.#ingested = end(
      this.#ingested,
      done.map(({ added, crc }, index) => ({ added, crc: this.#isCopy[index] ? undefined : crc })),
    )
    await this.#notes.write(this.#ingested)
  }

  /** By file, once the run has begun. */
  get places(): readonly Place[] {
    return this.#places
  }

  /** Where, by partition, the first record of any of the files may be. */
  get offsets(): readonly number[] {
    return this.#offsets
  }

  /** False where runs of an earlier version have sent from several threads to a partition, which mixed a file's chunks. */
  get isOrdered(): boolean {
    return this.#isOrdered
  }

  /** Whether nothing that earlier runs have sent was forgotten since; `firsts` are the partitions' first offsets. */
  isWhole(firsts: readonly number[]): boolean {
    return this.offsets.every((offset, partition) => firsts[partition] <= offset)
  }

  /** Finds out which records of a run that was killed are of the files that this one resumes. */
  async #shareGroups(partitions: number): Promise<void> {
    const key = this.#key
    for (;;) {
      const { files, groups } = this.#ingested
      const group = groups.find((other) => this.#parts.some(({ known }) => other.files.includes(known!)))
      if (group === undefined) return
      const [index] = group.files
      const source = files[index]
      const part = this.#parts.find(({ known }) => known === index)
      if (part === undefined) {
        throw changed(
          `${source.path} was being ingested together with ${files[group.files[1]].path} by a run that did not finish`,
          'name it too, so that both can resume',
        )
      }
      // A copy may lack the end.
      const sizeBytes = Math.min(source.bytes, part.input.sizeBytes!)
      const counted = await countRecords({ ...part.input, sizeBytes }, source, { key, partitions })
      this.#ingested = share(this.#ingested, group, counted)
    }
  }
}

/** Opens the gzip files that may have something new, and leaves the others out. */
async function filesToRead({ inputs: named, open }: ResumptionOptions, sources: readonly SourceFile[]) {
  const identityOf = ({ path, fileBytes, inode, gzipBytes }: OpenInput): Promise<FileIdentity> =>
    FileIdentity.of(path!, fileBytes!, inode!, gzipBytes)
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

function readingOf(
  { layout: { format, table, headBytes, list, isOldMac } }: OpenInput,
  key: string | undefined,
): Reading {
  const { separator = ',', quote = 'around', isSpaced = false, rules = RULES.latest } = table ?? {}
  return {
    format,
    delimiter: separator,
    key: key ?? null,
    quote,
    isSpaced,
    rules,
    headBytes,
    list: list ?? '',
    isOldMac,
  }
}

/** What an earlier run has told by less of a file, or by other rules, holds for all of it. */
async function inputAsBefore(input: OpenInput, identity: FileIdentity, source: SourceFile): Promise<OpenInput> {
  const { layout, sizeBytes, fileBytes } = input
  const { bytes, reading } = source
  const { quote, isSpaced, rules } = reading
  const table = layout.table && { ...layout.table, quote, isSpaced, rules }
  if (table && rules <= RULES.blanksCount) table.columns = table.columns.slice(0, table.columnsNamed)
  // By the rules of that time, a newline at the end was one that all lines had.
  const isOldMac = reading.isOldMac ?? (layout.isOldMac && !(await identity.hasNewlineAt(bytes - 1)))
  // It took a last line without an end that this one would leave.
  const hasTakenAll = bytes > sizeBytes! && bytes === fileBytes
  return { ...input, sizeBytes: hasTakenAll ? bytes : sizeBytes, layout: { ...layout, table, isOldMac } }
}

/** The options that say how a file is read; the other words of `Reading` follow from the file itself. */
const OPTIONS = {
  format: 'format',
  delimiter: 'delimiter',
  key: 'key',
  headBytes: 'skipLines',
  list: 'records',
} as const

async function checkReading(
  input: OpenInput,
  identity: FileIdentity,
  { path, bytes, reading }: SourceFile,
  key: string | undefined,
): Promise<void> {
  const now = readingOf(input, key)
  for (const name of Object.keys(OPTIONS) as (keyof typeof OPTIONS)[]) {
    if (reading[name] === now[name] || (reading[name] === null && name !== 'key')) continue
    const before = name === 'headBytes' ? 'another value' : JSON.stringify(reading[name])
    throw changed(`${path} was ingested with ${before} for the option ${OPTIONS[name]}`, 'resume with the same value')
  }
  if (bytes >= identity.bytes) return
  // Its former last record has moved.
  if (reading.format === 'json') {
    throw changed(
      `${path} has grown, and a file of format json cannot be resumed once it grows`,
      'ingest it without --resume',
    )
  }
  // The earlier run may have taken the beginning of the line as a record, which nothing can take back.
  if (!(await identity.hasLineEnd(bytes))) {
    throw changed(
      `${path} had an unterminated last line when it was ingested (up to byte ${bytes}), and that line has grown since`,
      'ingest what is new from a file of its own, or all of it without --resume',
    )
  }
}
