import { batchBaseOffset, batchLength, batchRecordCount, batchRecordOffset } from '#core/format/batch.js'
import { decodeRecords } from '#core/format/record.js'
import { Region } from '#core/format/region.js'
import { IndexCache } from '#core/segment/index-cache.js'
import { type ReadPosition, SegmentReader } from '#core/segment/segment-reader.js'
import type { FileSystem } from '#core/storage/file-system.js'
import type { ModelRecord } from './model.js'

export interface FoundRecord extends ModelRecord {
  offset: number
}

export interface Range {
  from: number
  to: number
}

export interface FoundRecords {
  records: FoundRecord[]
  gaps: Range[]
  /** The position from which to continue. */
  next: ReadPosition | undefined
}

export interface ReadRange extends Range {
  timestampMs?: number
  /** The reader's current position, if it is resuming. */
  position?: ReadPosition
  /** The maximum number of windows to read. */
  windows?: number
}

/** Each cache outlives the trims, compactions, truncations and crashes on its disk. */
const caches = new WeakMap<FileSystem, IndexCache>()

function cacheOf(fs: FileSystem): IndexCache {
  if (!caches.has(fs)) caches.set(fs, new IndexCache())
  return caches.get(fs)!
}

/** Reads the records in `range` as a real reader does, and checks that there is no overlap and no unreported gap. */
export function readPartition(fs: FileSystem, directory: string, range: ReadRange, skip = false): FoundRecords {
  const records: FoundRecord[] = []
  const gaps: Range[] = []
  let { position: next, windows = Number.POSITIVE_INFINITY } = range
  if (range.from >= range.to) return { records, gaps, next }
  const reader = new SegmentReader(fs, directory, { skip })
  const bytes = new TextDecoder()
  try {
    let region = Region.allocate(1024)
    const first =
      next ?? (range.timestampMs === undefined ? undefined : reader.locateTimestamp(range.timestampMs, range.to))
    let { start: position, end } =
      first === undefined ? cacheOf(fs).locate(reader, range.from) : { start: first, end: undefined }
    for (let { offset } = position; windows > 0; windows--) {
      const fill = reader.fill(position, region, range.to, true, end)
      end = undefined
      if (fill.bytesNeeded !== undefined) {
        region = Region.allocate(fill.bytesNeeded)
        windows++
        continue
      }
      if (fill.gap !== undefined) {
        requireEqual(fill.gap.from, offset, 'start of a gap')
        gaps.push({ from: fill.gap.from, to: fill.gap.to })
        offset = fill.gap.to
      } else if (fill.bytes === 0) {
        // The batch that contains `to` is read in full, so `offset` may exceed it.
        require(offset >= range.to, `reading ends at ${offset}, before ${range.to}`)
        break
      }
      // Compaction may have merged the batch at the reader's position with earlier ones.
      if (fill.bytes > 0 && range.position !== undefined) offset = Math.min(offset, batchBaseOffset(region, 0))
      for (let at = 0; at < fill.bytes; at += batchLength(region, at)) {
        requireEqual(batchBaseOffset(region, at), offset, 'base offset of a batch')
        for (const [index, { key, value, timestamp }] of decodeRecords(region, at).entries()) {
          const text = { key: key === null ? undefined : bytes.decode(key), value: value && bytes.decode(value) }
          records.push({ offset: batchRecordOffset(region, at, index), ...text, timestamp })
        }
        offset += batchRecordCount(region, at)
      }
      position = fill.next
      next = position
    }
  } finally {
    reader.close()
  }
  return { records: records.filter(({ offset }) => offset >= range.from && offset < range.to), gaps, next }
}

export function requireEqual(found: unknown, expected: unknown, what: string): void {
  if (found !== expected) throw new Error(`${what}: ${String(found)}, expected ${String(expected)}`)
}

export function require(isTrue: boolean, what: string): void {
  if (!isTrue) throw new Error(what)
}
