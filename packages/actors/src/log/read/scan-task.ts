import path from 'node:path'
import { types } from 'node:util'
import {
  batchBaseOffset,
  batchLength,
  batchRecordCount,
  type Codec,
  type EncodedError,
  encodeError,
  type FileSystem,
  fileBytes,
  INDEX_ENTRY_NUMBERS,
  isStubFile,
  loadIndex,
  READ_CHUNK_BYTES,
  type ReadPosition,
  Region,
  SEGMENT_HEADER_BYTES,
  type SegmentReader,
  segmentBases,
  segmentFileName,
  systemErrorCode,
  withCode,
} from '@walrus-log/core'
import { importDefault } from '../../runtime/threads/module-loader.js'
import { watchAddons } from '../../runtime/threads/thread-addons.js'
import { loadFileSystem } from '../common/file-system.js'
import { segmentReaderOf } from '../pool/segment-readers.js'
import { KEPT_CONTENT, type WindowContent } from '../pool/window-content.js'
import { refill } from '../pool/window-store.js'
import { codecOf } from '../values/codec.js'
import { Batch } from './batch.js'
import { visibleParts } from './control-records.js'
import { Gap } from './gap.js'
import { originalsOf } from './redriven-copies.js'

/**
 * The approximate amount of data for one call of the map function. Small enough that the threads finish at about the same time, and large
 * enough that the cost of their replies is negligible.
 */
const SLICE_BYTES = 32 * 1024 * 1024

/** The batches for one call of the map function. */
export interface ScanSlice {
  partition: number
  directory: string
  from: ReadPosition
  /** The slice covers the offsets [offsetFrom, offsetTo). */
  offsetFrom: number
  offsetTo: number
  /** For a cluster's log, the batches themselves. */
  fetched?: Uint8Array
  /** Whether the partition has stubs. */
  isCold?: boolean
}

export interface ScanPlanRequest {
  fileSystem: string | undefined
  partition: number
  directory: string
  offsetFrom: number
  offsetTo: number
}

export interface ScanRequest extends ScanSlice {
  fileSystem: string | undefined
  skip: boolean
  createdMs: number | undefined
  topic: string
  codec: Codec
  /** Set if the topic stores the events of an entity type. */
  hidesControlRecords: boolean
  /** See `ScanOptions`. */
  redriven: boolean
  /** URL of the user's module. */
  module: string
  args: unknown
  /** One word, which is nonzero once the scan is cancelled. */
  stop: SharedArrayBuffer
  reuseMemory: boolean
}

/** The second argument of a scan's map function. */
export interface ScanInfo {
  /** The topic of the batches. */
  topic: string
  /** The partition of the batches. */
  partition: number
  /** The `args` option of `scan`. */
  args: unknown
  /** The first offset of the range that the batches cover. */
  from: number
  /** One past the last offset of that range. */
  to: number
}

/** The default export of a scan module. It maps some batches to one partial result. */
export type ScanMap<Value = unknown, Part = unknown> = (
  batches: Iterable<Batch<Value> | Gap>,
  info: ScanInfo,
) => Part | Promise<Part>

export type ScanReply =
  { ok: true; part: unknown } | { ok: true; slices: ScanSlice[] } | { ok: false; isUsers: boolean; error: EncodedError }

/** Splits a partition into slices at batch boundaries. Unsealed segments are not split. */
export async function scanPlan(request: ScanPlanRequest): Promise<ScanReply> {
  try {
    return { ok: true, slices: slicesOf(await loadFileSystem(request.fileSystem), request) }
  } catch (error) {
    return { ok: false, isUsers: false, error: encodeError(withCode(error)) }
  }
}

function slicesOf(fs: FileSystem, { partition, directory, offsetFrom, offsetTo }: ScanPlanRequest): ScanSlice[] {
  if (offsetFrom >= offsetTo) return []
  const starts: ReadPosition[] = []
  // The number of bytes since the start of the last slice. Small segments are combined into one slice.
  let bytes = SLICE_BYTES
  let isCold = false
  const pass = (from: number, start: ReadPosition): void => {
    bytes += start.position - from
    if (bytes < SLICE_BYTES) return
    bytes = 0
    starts.push(start)
  }
  const bases = segmentBases(fs.list(directory))
  // Skip the segments that lie entirely before the first offset, because they may be deleted at any moment.
  const first = bases.findLast((base) => base <= offsetFrom) ?? 0
  for (const baseOffset of bases) {
    if (baseOffset < first) continue
    if (baseOffset >= offsetTo) break
    let position = SEGMENT_HEADER_BYTES
    pass(position, { baseOffset, position, offset: baseOffset })
    const { entries, end, isStub } = layoutOf(fs, directory, baseOffset)
    isCold ||= isStub
    for (let entry = 0; entry < entries.length; entry += INDEX_ENTRY_NUMBERS) {
      const start = { baseOffset, position: entries[entry + 1], offset: entries[entry] }
      pass(position, start)
      position = start.position
    }
    bytes += end - position
  }
  const slices = starts.map((from, place): ScanSlice => {
    const end = Math.min(starts[place + 1]?.offset ?? offsetTo, offsetTo)
    return { partition, directory, from, offsetFrom: Math.max(offsetFrom, from.offset), offsetTo: end, isCold }
  })
  return slices.filter((slice) => slice.offsetTo > slice.offsetFrom)
}

/** The index entries at which a segment may be split, and its length. */
function layoutOf(
  fs: FileSystem,
  directory: string,
  baseOffset: number,
): { entries: ArrayLike<number>; end: number; isStub: boolean } {
  try {
    const index = loadIndex(fs, directory, baseOffset)
    const name = path.join(directory, segmentFileName(baseOffset))
    // Do not split a stub. Loading its index may need a request to the store, and the threads' read-ahead ranges would overlap.
    const isStub = fs.local !== undefined && isStubFile(fs, name)
    return {
      entries: index === undefined || isStub ? [] : index.entries,
      end: index?.dataBytes ?? fileBytes(fs, name),
      isStub,
    }
  } catch (error) {
    // The slice's reader finds out whether the segment was merged or trimmed.
    if (systemErrorCode(error) === 'ENOENT') return { entries: [], end: SEGMENT_HEADER_BYTES, isStub: false }
    throw error
  }
}

/** The last slice's window. Shared memory does not hasten a garbage collection, so a window per slice would add up to gigabytes. */
let spareWindow: ScanWindow | undefined

/** `fills` lets a record that the map function has kept detect that the window was filled again. */
type ScanWindow = { region: Region; fills: Int32Array }

/** Runs the map function on one slice. */
export async function scan(request: ScanRequest & { fenceWords: Int32Array }): Promise<ScanReply> {
  watchAddons(request.fenceWords)
  const source = new SliceSource(await loadFileSystem(request.fileSystem), request)
  try {
    const { topic, partition, args, offsetFrom: from, offsetTo: to } = request
    const map = await loadMap(request.module)
    const part = await map(source.batches(), { topic, partition, args, from, to })
    // A view of shared memory is not copied on its way to the caller, so its window must never be filled again.
    if (source.window !== undefined && !hasSharedView(part)) spareWindow = source.window
    return { ok: true, part }
  } catch (error) {
    const isUsers = source.failure !== error
    return { ok: false, isUsers, error: encodeError(isUsers ? error : withCode(error)) }
  } finally {
    source.close()
  }
}

function hasSharedView(value: unknown): boolean {
  const found = new Set([value])
  for (const item of found) {
    if (typeof item !== 'object' || item === null) continue
    if (types.isSharedArrayBuffer(item)) return true
    const members = ArrayBuffer.isView(item)
      ? [item.buffer]
      : types.isMap(item) || types.isSet(item)
        ? item
        : Object.values(item)
    for (const member of members) if (typeof member === 'object') found.add(member)
  }
  return false
}

async function loadMap(module: string): Promise<ScanMap> {
  const map = await importDefault(module)
  if (typeof map === 'function') return map as ScanMap
  throw new TypeError(`${module} must have a function as its default export`)
}

class SliceSource {
  /** A read error, recorded to distinguish it from errors of the map function. */
  failure: unknown
  /** The first buffer that the slice's files were read into. */
  window: ScanWindow | undefined
  readonly #request: ScanRequest
  readonly #reader: SegmentReader
  readonly #stop: Int32Array

  constructor(fs: FileSystem, request: ScanRequest) {
    this.#request = request
    this.#reader = segmentReaderOf(fs, request)
    this.#stop = new Int32Array(request.stop)
  }

  /** A batch can be read until the next one is requested. */
  *batches(): Generator<Batch | Gap, void, undefined> {
    const { from, partition, offsetFrom, offsetTo, fetched } = this.#request
    if (fetched !== undefined) {
      const region = Region.allocate(fetched.length)
      region.u8.set(fetched)
      return yield* this.#batchesIn(region, fetched.length, KEPT_CONTENT)
    }
    this.window = spareWindow ?? { region: Region.allocateHashed(READ_CHUNK_BYTES), fills: new Int32Array(1) }
    spareWindow = undefined
    let { region } = this.window
    for (let position = from; position.offset < offsetTo;) {
      const content = refill(this.window)
      const filled = this.#fill(position, region)
      if (filled.bytesNeeded !== undefined) region = Region.allocateHashed(filled.bytesNeeded)
      position = filled.next
      if (filled.gap !== undefined && filled.gap.to > offsetFrom) {
        yield new Gap({ ...filled.gap, from: Math.max(filled.gap.from, offsetFrom) }, partition)
      }
      yield* this.#batchesIn(region, filled.bytes, content)
      if (filled.bytes === 0 && filled.gap === undefined && filled.bytesNeeded === undefined) return
    }
  }

  *#batchesIn(region: Region, bytes: number, content: WindowContent): Generator<Batch, void, undefined> {
    const { topic, partition, codec, offsetFrom, offsetTo } = this.#request
    const decoder = codecOf({ name: topic, codec })
    for (let at = 0, end = 0; at < bytes; at = end) {
      end = at + batchLength(region, at)
      // If the first offset is in the middle of a segment, that segment can still contain batches that were trimmed.
      if (batchBaseOffset(region, at) + batchRecordCount(region, at) <= offsetFrom) continue
      const batch = new Batch(region, at, end, partition, decoder, offsetFrom, content).before(offsetTo)
      if (this.#request.reuseMemory) batch.withoutCopies()
      const originals = this.#request.redriven ? undefined : originalsOf(batch)
      if (this.#request.hidesControlRecords) for (const part of originals ?? [batch]) yield* visibleParts(part)
      else if (originals !== undefined) yield* originals
      // Compaction may have removed all of its records.
      else if (batch.count > 0) yield batch
    }
  }

  #fill(position: ReadPosition, region: Region): ReturnType<SegmentReader['fill']> {
    try {
      if (Atomics.load(this.#stop, 0) !== 0) throw new Error('the scan was cancelled')
      return this.#reader.fill(position, region, this.#request.offsetTo, true)
    } catch (error) {
      this.failure = error
      throw error
    }
  }

  close(): void {
    this.#reader.close()
  }
}
