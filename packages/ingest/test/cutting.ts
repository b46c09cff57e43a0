import { boundariesOf } from '#ingest/boundaries/boundaries-of.js'
import { tableLayout } from '#ingest/detect/table.js'
import { ChunkCutter, type SourceCut } from '#ingest/feed/chunk-cutter.js'
import { Screen } from '#ingest/feed/screen.js'
import type { Format } from '#ingest/format.js'
import type { Layout } from '#ingest/layout.js'
import { parseChunk } from '#ingest/parse/parse-chunk.js'
import { ChunkRejects } from '#ingest/parse/rejects.js'
import { type Reject, Tally } from '#ingest/report/tally.js'

export interface CutOptions {
  format: Format
  /** The sizes of successive reads. The last size repeats. */
  reads?: number[]
  chunkBytes?: number
  recordBytesMax?: number
  /** Whether complete records are emitted at once, without waiting for a full chunk. */
  isStarved?: boolean
  keyField?: string
  /** The detected layout, for CSV and other input whose format alone does not determine how it is cut. */
  layout?: Partial<Layout>
}

export interface CutOutcome {
  values: string[]
  keys: (string | undefined)[]
  rejects: Pick<Reject, 'line' | 'reason'>[]
  /** The final position, as the tally reports it. */
  position: { line: number; byte: number }
  chunksCount: number
}

/** Cuts and parses a source on one thread, doing the work of both the reading thread and the producers. */
export function cutAndParse(source: Uint8Array | string, options: CutOptions): CutOutcome {
  const { format, reads = [source.length], chunkBytes = 16, recordBytesMax = 1 << 20, isStarved = false } = options
  const bytes = Buffer.from(source as Uint8Array)
  const { table, headBytes = 0, list } = options.layout ?? (format === 'csv' ? tableIn(bytes, options.keyField) : {})
  const cutter = new ChunkCutter({
    boundaries: boundariesOf({ format, table, list }),
    headBytes,
    chunkBytes,
    recordBytesMax,
    allocate: () => new Uint8Array(chunkBytes),
  })
  const tally = new Tally(() => {})
  const outcome: CutOutcome = { values: [], keys: [], rejects: [], position: { line: 0, byte: 0 }, chunksCount: 0 }

  const screen = new Screen({ encoding: undefined, layout: { format, table } })
  let hasTableEnded = false

  const take = (cut: SourceCut) => {
    if (hasTableEnded) return
    if (cut.kind === 'refusal') return parse(cut)
    const { chunk, strays, tableEnd } = screen.examine(cut, outcome.chunksCount === 0 ? headBytes : 0)
    parse(chunk, strays)
    hasTableEnded = tableEnd !== undefined
    if (tableEnd) parse({ kind: 'refusal', reason: tableEnd, line: 0, newlines: 0, sourceBytes: 0 })
  }

  const parse = (cut: SourceCut, strays?: Map<number, string>) => {
    const content = { records: 0, bytes: 0, sum: 0 }
    const result = { file: '', fileIndex: 0, sourceBytes: cut.sourceBytes, content, there: content }
    if (cut.kind === 'refusal') {
      const { line, reason, newlines } = cut
      tally.add({ ...result, lines: newlines, emptyLines: 0, rejectsCount: 1, rejects: [{ line, reason }] })
      return
    }
    const rowsStart = outcome.chunksCount++ === 0 ? headBytes : 0
    const rejects = new ChunkRejects()
    const { keyField } = options
    const { bytes, length, spans } = cut
    const input = { format, bytes, length, spans, strays, rowsStart, table, keyField }
    for (const { value, key } of parseChunk(input, rejects)) {
      outcome.values.push(Buffer.from(value!).toString())
      outcome.keys.push(key as string | undefined)
    }
    const newlines = Buffer.from(bytes.buffer, 0, length).filter((byte) => byte === 10).length
    const lines = newlines + (cut.endsWithinLine ? 1 : 0)
    tally.add({
      ...result,
      lines,
      emptyLines: rejects.emptyLines,
      rejectsCount: rejects.count,
      rejects: rejects.described,
    })
  }

  let read = 0
  for (let at = 0; at < bytes.length && !cutter.isOver;) {
    const space = cutter.space()
    const size = Math.min(reads[Math.min(read++, reads.length - 1)], space.length, bytes.length - at)
    space.set(bytes.subarray(at, at + size))
    at += size
    cutter.filled(size)
    for (let cut = cutter.cut(isStarved); cut; cut = cutter.cut(isStarved)) take(cut)
  }
  for (const cut of cutter.finish()) take(cut)
  outcome.rejects = tally.rejects.map(({ line, reason }) => ({ line, reason }))
  if (tally.position) outcome.position = { line: tally.position.line, byte: tally.position.byte }
  return outcome
}

/** Detects the layout of CSV whose first line is the header. */
function tableIn(bytes: Buffer, key: string | undefined): Partial<Layout> {
  const text = bytes.indexOf('\ufeff') === 0 ? bytes.subarray(3) : bytes
  const hints = { name: 'a.csv', path: 'a.csv', topic: 'a', skipLines: 0, key }
  return tableLayout({ bytes: text, isEnd: true, isLast: true }, hints)!
}
