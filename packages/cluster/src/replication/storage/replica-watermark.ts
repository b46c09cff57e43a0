// Publishes replicas' high watermarks to processes that read a node's files directly.

import {
  decodeWatermark,
  encodeWatermark,
  encodeWatermarkKey,
  type FileSystem,
  type KnownGood,
  type OpenFile,
  Region,
  WATERMARK_BYTES,
  type WatermarkPlace,
} from '@walrus-log/core'

/** The minimum interval between a follower's watermark updates. A follower learns the committed offset late anyway. */
const FOLLOWING_MS = 20
/** The largest gap of unchanged bytes that one write may span. Rewriting such a gap is cheaper than a second write. */
const GAP_BYTES_MAX = 8 * 1024

/** The part of a `Replica` that its watermark depends on. */
interface Published {
  log: { first: number; epochLast: number; pointBelow(offset: number): KnownGood | undefined }
  committed: number
  isLeader: boolean
  nowMs: number
}

/** One replica's entry. It reaches the file with the next `WatermarkFile.flush`. */
export class ReplicaWatermark {
  readonly #file: WatermarkFile
  readonly #slot: WatermarkPlace
  readonly #region = Region.allocate(WATERMARK_BYTES)
  #offset = -1
  #offsetFirst = -1
  #publishedMs = Number.NEGATIVE_INFINITY

  constructor(file: WatermarkFile, place: WatermarkPlace) {
    this.#file = file
    this.#slot = place
    encodeWatermarkKey(this.#region, place.key)
  }

  /** The committed offset at node startup, or a lower one if the replica's files have since been removed or replaced. */
  recall(): number {
    const { at, synced } = this.#slot
    return synced === 0 ? 0 : Math.min(synced, this.#file.offsetAt(at) ?? synced)
  }

  publish({ log, committed, isLeader, nowMs }: Published): void {
    if (!isLeader && nowMs < this.#publishedMs + FOLLOWING_MS) return
    const point = log.pointBelow(committed)
    const { first: offsetFirst, epochLast: leaseEpoch } = log
    if (point === undefined || (point.offset === this.#offset && offsetFirst === this.#offsetFirst)) return
    const { at, opening } = this.#slot
    const { offset, baseOffset, position } = point
    encodeWatermark(this.#region, { offset, baseOffset, position, offsetFirst, leaseEpoch, opening, isSynced: true })
    this.#file.set(at, this.#region.u8)
    this.#offset = offset
    this.#offsetFirst = offsetFirst
    this.#publishedMs = nowMs
  }

  close(): void {
    this.#file.release(this.#slot.at)
  }
}

/**
 * One thread's entries in the node's file. A write covers several changed entries, and the unchanged ones between them if those are
 * this thread's too. Data threads share no memory, so it never covers any other entry.
 */
export class WatermarkFile {
  readonly #fs: FileSystem
  readonly #path: string
  /** A copy of the file, valid for the entries marked in `#isOwn`. */
  #image = new Uint8Array()
  /** Indexed by entry number. */
  #isOwn = new Uint8Array()
  /** Positions of the entries that are not written yet. */
  readonly #changed = new Set<number>()
  #open: OpenFile | undefined

  constructor(fs: FileSystem, path: string) {
    this.#fs = fs
    this.#path = path
  }

  get hasChanges(): boolean {
    return this.#changed.size > 0
  }

  /** The offset in the entry on disk, or 0 if there is none. Undefined if the file cannot be read. */
  offsetAt(at: number): number | undefined {
    const region = Region.allocate(WATERMARK_BYTES)
    try {
      const file = this.#fs.open(this.#path, 'read')
      try {
        file.read(region.u8, 0, WATERMARK_BYTES, at)
      } finally {
        file.close()
      }
    } catch {
      return undefined
    }
    return decodeWatermark(region, 0)?.offset ?? 0
  }

  set(at: number, entry: Uint8Array): void {
    if (at >= this.#image.length) {
      this.#image = grown(this.#image, 2 * (at + WATERMARK_BYTES))
      this.#isOwn = grown(this.#isOwn, this.#image.length / WATERMARK_BYTES)
    }
    this.#image.set(entry, at)
    this.#isOwn[at / WATERMARK_BYTES] = 1
    this.#changed.add(at)
  }

  /** Flushes and releases the entry, which another thread or partition may use next. */
  release(at: number): void {
    this.flush()
    this.#changed.delete(at)
    if (at < this.#image.length) this.#isOwn[at / WATERMARK_BYTES] = 0
  }

  /** If a write fails, the next flush repeats it. */
  flush(): void {
    if (this.#changed.size === 0) return
    const changed = Array.from(this.#changed)
    if (changed.length > 1) changed.sort((one, other) => one - other)
    try {
      this.#open ??= this.#fs.open(this.#path, 'write')
      for (let index = 0; index < changed.length;) {
        const from = changed[index]
        let to = changed[index++] + WATERMARK_BYTES
        while (index < changed.length && this.#canBridge(to, changed[index])) to = changed[index++] + WATERMARK_BYTES
        this.#open.write(this.#image, from, to - from, from)
      }
      this.#changed.clear()
    } catch {
      // Ignore the failure. A stale watermark is safe, because it is lower than the true one.
    }
  }

  #canBridge(from: number, to: number): boolean {
    if (to - from > GAP_BYTES_MAX) return false
    for (let at = from; at < to; at += WATERMARK_BYTES) if (this.#isOwn[at / WATERMARK_BYTES] === 0) return false
    return true
  }

  close(): void {
    this.flush()
    this.#open?.close()
    this.#open = undefined
  }
}

function grown(bytes: Uint8Array, length: number): Uint8Array<ArrayBuffer> {
  const larger = new Uint8Array(length)
  larger.set(bytes)
  return larger
}
