import { stat } from 'node:fs/promises'
import { crc32 } from 'node:zlib'
import { type Codec, RECORD_BYTES_MAX } from '@walrus-log/core'
import { CARRIAGE_RETURN, NEWLINE } from '../boundaries/boundaries.js'
import { boundariesOf } from '../boundaries/boundaries-of.js'
import type { Input } from '../input.js'
import { codecOf, type Layout } from '../layout.js'
import { openSource, type Source } from '../source.js'
import { ChunkCutter, type Cut } from './chunk-cutter.js'
import { CHUNK_BYTES, type Sink } from './sink.js'

/** Of an export's line or row. JSON writes a control character as six, and the whole must fit into one string. */
const EXPORTED_BYTES_MAX = 7 * RECORD_BYTES_MAX

/** An input whose layout is known; still open if it can be read only once. */
export interface OpenInput extends Input {
  layout: Layout
  /** Of a file, what is there: `sizeBytes` leaves out a last line that is still being written. */
  fileBytes: number | null
  source: Source | undefined
}

/**
 * Reads the inputs one after another, and hands them on cut into chunks. Ends early if the signal or the sink says so. Returns the CRC of
 * each file that was read to its end.
 */
export async function feed(
  inputs: readonly OpenInput[],
  sink: Sink,
  signal: AbortSignal | undefined,
): Promise<(number | undefined)[]> {
  const crcs: (number | undefined)[] = []
  for (const [fileIndex, input] of inputs.entries()) {
    if (signal?.aborted || sink.isStopped) break
    const feed = new InputFeed(input, fileIndex, sink)
    if (await isGone(input)) {
      await feed.refuse('the file was renamed or removed while others were read; --resume takes it under its new name')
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

/** Whether another file, or none, is where one was that has been looked at. */
async function isGone({ path, inode }: OpenInput): Promise<boolean> {
  if (path === null || inode === undefined) return false
  try {
    return (await stat(path)).ino !== inode
  } catch {
    return true
  }
}

async function feedSource(source: Source, feed: InputFeed, signal: AbortSignal | undefined): Promise<void> {
  while (!feed.isOver) {
    const arrival = source.arrival()
    if (arrival && !(await feed.serveUntil(arrival))) return
    const space = feed.cutter.space()
    const bytesRead = await source.read(space)
    // What came of a source that did not end is not its last record.
    if (signal?.aborted) return
    if (bytesRead === 0) return feed.finish(source.missingBytes)
    await feed.filled(space.subarray(0, bytesRead))
  }
}

/** One input on its way to the sink. */
class InputFeed {
  readonly cutter: ChunkCutter
  readonly #input: OpenInput
  readonly #fileIndex: number
  readonly #sink: Sink
  #cuts = 0
  #crc = 0
  #isWhole = false
  #isFirst = true

  constructor(input: OpenInput, fileIndex: number, sink: Sink) {
    this.#input = input
    this.#fileIndex = fileIndex
    this.#sink = sink
    this.cutter = new ChunkCutter({
      boundaries: boundariesOf(input.layout),
      headBytes: input.layout.headBytes,
      chunkBytes: CHUNK_BYTES,
      recordBytesMax: input.layout.format === 'export' ? EXPORTED_BYTES_MAX : RECORD_BYTES_MAX,
      allocate: () => sink.allocate(),
    })
  }

  /** Of the file's bytes, once all were read as they are. */
  get crc(): number | undefined {
    return this.#isWhole && this.#input.encoding === undefined ? this.#crc : undefined
  }

  get isOver(): boolean {
    return this.cutter.isOver || this.#sink.isStopped
  }

  /**
   * Hands on what is there while the source gives nothing, so that no record waits for the next. False if the sink stopped
   * before the arrival.
   */
  async serveUntil(arrival: Promise<void>): Promise<boolean> {
    let isThere = false
    const arrived = arrival.finally(() => {
      isThere = true
    })
    // Reported by the await below; the error is met once, whether or not that is still the case.
    arrived.catch(() => {})
    for (;;) {
      await this.#cutAll()
      if (this.#sink.isStopped) return false
      await Promise.race([arrived, this.#sink.changed()])
      if (isThere) {
        await arrived
        return true
      }
    }
  }

  async filled(bytes: Uint8Array): Promise<void> {
    this.#crc = crc32(bytes, this.#crc)
    if (this.#input.layout.isOldMac) {
      for (let at = bytes.indexOf(CARRIAGE_RETURN); at !== -1; at = bytes.indexOf(CARRIAGE_RETURN, at))
        bytes[at] = NEWLINE
    }
    this.cutter.filled(bytes.length)
    await this.#cutAll()
  }

  async #cutAll(): Promise<void> {
    for (;;) {
      // A file is cut where its bytes say, even if a producer is idle: another run over it then cuts it the same.
      const cut = this.cutter.cut(this.#input.sizeBytes === null && this.#sink.isHungry)
      if (!cut) return
      await this.#submit(cut)
    }
  }

  /** `missingBytes`: a file has become shorter while it was read. */
  async finish(missingBytes: number): Promise<void> {
    this.#isWhole = missingBytes === 0
    const cuts =
      missingBytes === 0
        ? this.cutter.finish()
        : this.cutter.breakOff(`the file has lost its last ${missingBytes} bytes while it was read`)
    for (const cut of cuts) await this.#submit(cut)
  }

  /** Says that nothing of the input can be taken. */
  refuse(reason: string): Promise<void> {
    return this.#submit({ kind: 'refusal', reason, line: 0, newlines: 0, sourceBytes: 0 })
  }

  async #submit(cut: Cut): Promise<void> {
    const { name: file, layout } = this.#input
    const { format, table, codec, headBytes } = layout
    const rowsStart = this.#isFirst ? headBytes : 0
    if (cut.kind === 'chunk') this.#isFirst = false
    await this.#sink.submit({
      cut,
      file,
      fileIndex: this.#fileIndex,
      number: this.#cuts++,
      rowsStart,
      table,
      format,
      codec,
    })
  }
}

/** The codec that all inputs of a run agree on. */
export function commonCodec(inputs: readonly OpenInput[]): Codec | undefined {
  const codecs = new Set(inputs.map(({ layout }) => codecOf(layout)))
  return codecs.size === 1 ? [...codecs][0] : undefined
}
