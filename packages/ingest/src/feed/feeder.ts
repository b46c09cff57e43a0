import { stat } from 'node:fs/promises'
import { crc32 } from 'node:zlib'
import { type Codec, RECORD_BYTES_MAX } from '@walrus-log/core'
import { replaceReturns } from '../boundaries/boundaries.js'
import { boundariesOf } from '../boundaries/boundaries-of.js'
import { encodingOf, type Input } from '../input.js'
import { codecOf, type Layout } from '../layout.js'
import { oneLine } from '../parse/rejects.js'
import type { InputSource } from '../peeking-source.js'
import { crcOfZeros, openSource } from '../source.js'
import { ChunkCutter, type SourceCut } from './chunk-cutter.js'
import { Screen, type Screened } from './screen.js'
import { CHUNK_BYTES, type Sink } from './sink.js'

/** The size limit for a line or row of an export. JSON escapes a control character as six characters, and the line must fit into one string. */
const EXPORTED_BYTES_MAX = 7 * RECORD_BYTES_MAX

/** An input whose layout is known. Its source is kept open if it can be read only once. */
export interface OpenInput extends Input {
  layout: Layout
  /** The file's full size. `sizeBytes` excludes a last line that is still being written. */
  fileBytes: number | null
  source: InputSource | undefined
  /** Why detection refused the file. Its layout is then meaningless. */
  refusal?: Error | undefined
}

/**
 * Reads the inputs in order, and submits them to the sink in chunks. Stops early if the signal aborts or the sink stops. Returns the CRC of
 * each file that was read to its end. `reportedBytes` is, for each file, the position up to which rejects have been reported.
 */
export async function feed(
  inputs: readonly OpenInput[],
  sink: Sink,
  signal: AbortSignal | undefined,
  reportedBytes: readonly number[] = [],
): Promise<(number | undefined)[]> {
  const crcs: (number | undefined)[] = []
  for (const [fileIndex, input] of inputs.entries()) {
    if (signal?.aborted || sink.isStopped) break
    const feed = new InputFeed(input, fileIndex, sink, reportedBytes[fileIndex] ?? 0)
    if (await isGone(input)) {
      await feed.refuse('the file was renamed or removed while others were read; run --resume with its new name')
      continue
    }
    const source = input.source ?? (await openSource(input, signal))
    try {
      await feedSource(source, feed, signal)
      crcs[fileIndex] = feed.crc
    } finally {
      await source.close()
    }
  }
  return crcs
}

/** Whether the file was removed or replaced since it was inspected. */
async function isGone({ path, inode }: OpenInput): Promise<boolean> {
  if (path === null || inode === undefined) return false
  try {
    return (await stat(path)).ino !== inode
  } catch {
    return true
  }
}

async function feedSource(source: InputSource, feed: InputFeed, signal: AbortSignal | undefined): Promise<void> {
  while (!feed.isOver) {
    const arrival = source.arrival()
    if (arrival && !(await feed.serveUntil(arrival))) return
    const space = feed.cutter.space()
    const bytesRead = await source.read(space)
    // After an abort, the buffered bytes must not be treated as a final record.
    if (signal?.aborted) return
    if (bytesRead === 0) return feed.finish(source.missingBytes)
    await feed.filled(space.subarray(0, bytesRead))
  }
}

/** Feeds one input to the sink. */
class InputFeed {
  readonly cutter: ChunkCutter
  readonly #input: OpenInput
  readonly #fileIndex: number
  readonly #sink: Sink
  readonly #screen: Screen
  #cuts = 0
  /** The source bytes of the submitted cuts. */
  #position = 0
  #reportedBytes: number
  #crc: number
  #isComplete = false
  #isFirst = true
  /** Another table has begun, so the rest of the input is not read. */
  #hasTableEnded = false

  constructor(input: OpenInput, fileIndex: number, sink: Sink, reportedBytes: number) {
    this.#reportedBytes = reportedBytes
    this.#crc = crcOfZeros(input.holeBytes ?? 0)
    this.#input = input
    this.#fileIndex = fileIndex
    this.#sink = sink
    this.#screen = new Screen(input)
    this.cutter = new ChunkCutter({
      boundaries: boundariesOf(input.layout),
      headBytes: input.layout.headBytes,
      skippedBytes: input.holeBytes,
      chunkBytes: CHUNK_BYTES,
      recordBytesMax: input.layout.format === 'export' ? EXPORTED_BYTES_MAX : RECORD_BYTES_MAX,
      allocate: () => sink.allocate(),
    })
  }

  /** The CRC of the file's bytes, if all were read without transcoding or seams. */
  get crc(): number | undefined {
    const isVerbatim = encodingOf(this.#input) === 'utf-8' && !this.#input.seams?.length
    return this.#isComplete && !this.#hasTableEnded && isVerbatim ? this.#crc : undefined
  }

  get isOver(): boolean {
    return this.cutter.isOver || this.#hasTableEnded || this.#sink.isStopped
  }

  /**
   * Submits the buffered records while the source is idle, so that no record waits for the next one. Returns false if the sink stopped
   * before more data arrived.
   */
  async serveUntil(arrival: Promise<void>): Promise<boolean> {
    let hasArrived = false
    const arrived = arrival.finally(() => {
      hasArrived = true
    })
    // Prevent an unhandled rejection if the loop returns first. Otherwise the await below reports the error.
    arrived.catch(() => {})
    for (;;) {
      await this.#cutAll()
      if (this.#hasTableEnded || this.#sink.isStopped) return false
      await Promise.race([arrived, this.#sink.changed()])
      if (hasArrived) {
        await arrived
        return true
      }
    }
  }

  async filled(bytes: Uint8Array): Promise<void> {
    this.#crc = crc32(bytes, this.#crc)
    if (this.#input.layout.isOldMac) replaceReturns(bytes)
    this.cutter.filled(bytes.length)
    await this.#cutAll()
  }

  async #cutAll(): Promise<void> {
    for (;;) {
      // A file's chunk boundaries depend only on its bytes, not on idle producers, so that every run produces the same chunks.
      const cut = this.cutter.cut(this.#input.sizeBytes === null && this.#sink.isStarved)
      if (!cut) return
      await this.#submit(cut)
    }
  }

  /** Ends the input. `missingBytes` is positive if the file shrank while it was being read. */
  async finish(missingBytes: number): Promise<void> {
    this.#isComplete = missingBytes === 0
    const cuts =
      missingBytes === 0
        ? this.cutter.finish()
        : this.cutter.breakOff(`the file lost its last ${missingBytes} bytes while it was being read`)
    for (const cut of cuts) {
      if (missingBytes > 0 && cut === cuts.at(-1)) this.#reportedBytes = 0
      await this.#submit(cut)
    }
  }

  /** Rejects the rest of the input, whatever earlier runs have reported. */
  refuse(reason: string): Promise<void> {
    this.#reportedBytes = 0
    return this.#pass({ kind: 'refusal', reason, line: 0, newlines: 0, sourceBytes: 0 })
  }

  async #submit(cut: SourceCut): Promise<void> {
    if (this.#hasTableEnded) return
    if (cut.kind === 'refusal') return this.#pass(cut)
    const screened = this.#screen.examine(cut, this.#rowsStart)
    await this.#pass(screened.chunk, screened)
    if (screened.tableEnd === undefined) return
    this.#hasTableEnded = true
    await this.refuse(oneLine(screened.tableEnd))
  }

  get #rowsStart(): number {
    return this.#isFirst ? this.#input.layout.headBytes : 0
  }

  async #pass(cut: SourceCut, screened?: Screened): Promise<void> {
    const { name: file, layout } = this.#input
    const { format, table, codec } = layout
    const rowsStart = this.#rowsStart
    if (cut.kind === 'chunk') this.#isFirst = false
    this.#position += cut.sourceBytes
    const unreportedBytes = this.#position - this.#reportedBytes
    const isReported = this.#reportedBytes > 0 && unreportedBytes <= 0
    const partBytes = cut.kind === 'chunk' ? Math.max(cut.length - unreportedBytes, 0) : 0
    await this.#sink.submit({
      cut,
      file,
      fileIndex: this.#fileIndex,
      number: this.#cuts++,
      reportedBytes: isReported ? Number.POSITIVE_INFINITY : partBytes,
      isStricter: screened?.isStricter ?? false,
      strays: screened?.strays.size ? screened.strays : undefined,
      rowsStart,
      table,
      format,
      codec,
    })
  }
}

/** The codec that all inputs share, or undefined if they differ. */
export function commonCodec(inputs: readonly OpenInput[]): Codec | undefined {
  const codecs = new Set(inputs.map(({ layout }) => codecOf(layout)))
  return codecs.size === 1 ? [...codecs][0] : undefined
}
