import { below, type Random } from './random.js'

/** The unit that a disk writes atomically. */
export const SECTOR_BYTES = 512

/** A file's cached contents and its durable contents. */
export class SimulatedFile {
  /** The page cache. */
  cache: Buffer = Buffer.alloc(0)
  platter: Buffer = Buffer.alloc(0)
  /** Sectors modified since their last write-back. */
  readonly dirty = new Set<number>()
  /** Sectors that occupy disk space. */
  readonly allocated = new Set<number>()
  /** The space that removing the file frees. */
  bytesTaken = 0
  /** Set if a write-back has failed and no sync has reported it yet. */
  isFailureUnseen = false
  /** Set if the file was truncated since its last sync. */
  #isShortened = false

  clone(): SimulatedFile {
    const copy = new SimulatedFile()
    copy.cache = Buffer.from(this.cache)
    copy.platter = Buffer.from(this.platter)
    for (const sector of this.dirty) copy.dirty.add(sector)
    for (const sector of this.allocated) copy.allocated.add(sector)
    copy.bytesTaken = this.bytesTaken
    copy.isFailureUnseen = this.isFailureUnseen
    copy.#isShortened = this.#isShortened
    return copy
  }

  write(source: Uint8Array, position: number): void {
    const end = position + source.length
    if (end > this.cache.length) this.cache = resized(this.cache, end)
    this.cache.set(source, position)
    this.#markDirty(position, end)
  }

  resize(length: number): void {
    // When the file grows again after a truncation, a power failure may expose its old bytes.
    if (length > this.cache.length) this.#markDirty(this.cache.length, Math.min(length, this.platter.length))
    if (length <= this.cache.length) this.#isShortened = true
    this.cache = resized(this.cache, length)
    for (const sector of this.dirty) if (sector * SECTOR_BYTES >= length) this.dirty.delete(sector)
  }

  /** Gives up the space beyond `length`, and returns how much that is. */
  freeFrom(length: number): number {
    for (const sector of this.allocated) if (sector * SECTOR_BYTES >= length) this.allocated.delete(sector)
    const bytes = Math.max(this.bytesTaken - length, 0)
    this.bytesTaken -= bytes
    return bytes
  }

  #markDirty(from: number, to: number): void {
    // A write of which the disk has taken nothing must not allocate its sector.
    if (from === to) return
    for (let sector = Math.floor(from / SECTOR_BYTES); sector * SECTOR_BYTES < to; sector++) {
      this.dirty.add(sector)
      this.allocated.add(sector)
    }
  }

  sync(): void {
    if (this.cache.length > this.platter.length || this.#isShortened) {
      this.platter = resized(this.platter, this.cache.length)
    }
    this.#isShortened = false
    for (const sector of this.dirty) this.#persist(sector)
    this.dirty.clear()
  }

  /** Writes back a random subset of the dirty sectors. */
  writeBack(random: Random): void {
    for (const sector of [...this.dirty]) {
      if (random() < 0.5) continue
      if ((sector + 1) * SECTOR_BYTES > this.platter.length) {
        this.platter = resized(this.platter, Math.min((sector + 1) * SECTOR_BYTES, this.cache.length))
      }
      this.#persist(sector)
      this.dirty.delete(sector)
    }
  }

  /**
   * Simulates a failed sync, and returns the number of dropped sectors. Some dirty sectors reach the platter. The others never will,
   * because they are marked clean, and a pending truncation may be lost in the same way. With `mayForget`, the OS may also evict the
   * dropped sectors, so that reads return their old contents.
   */
  failSync(random: Random, mayForget = true): number {
    if (this.#isShortened && random() < 0.5)
      this.platter = resized(this.platter, Math.min(this.platter.length, this.cache.length))
    this.#isShortened = false
    const isForgotten = mayForget && random() < 0.5
    let dropped = 0
    for (const sector of this.dirty) {
      if (random() < 0.3) {
        if ((sector + 1) * SECTOR_BYTES <= this.platter.length) this.#persist(sector)
        else if (sector * SECTOR_BYTES < this.cache.length) {
          this.platter = resized(this.platter, Math.min((sector + 1) * SECTOR_BYTES, this.cache.length))
          this.#persist(sector)
        }
        continue
      }
      dropped++
      if (!isForgotten) continue
      const [from, to] = [sector * SECTOR_BYTES, Math.min((sector + 1) * SECTOR_BYTES, this.cache.length)]
      this.cache.fill(0, from, to)
      if (from < this.platter.length) this.platter.copy(this.cache, from, from, Math.min(to, this.platter.length))
    }
    this.dirty.clear()
    return dropped
  }

  /** Reverts the file to what reached the platter. */
  losePower(random: Random): { sectorsLost: number } {
    const isLengthOpen = this.cache.length > this.platter.length || this.#isShortened
    const length = isLengthOpen && random() < 0.5 ? this.cache.length : this.platter.length
    this.#isShortened = false
    const bytes = resized(this.platter, length)
    // Sometimes all dirty sectors of a file survive or none do. Otherwise each is decided independently.
    const chance = random()
    const odds = chance < 0.2 ? 0 : chance < 0.4 ? 1 : 0.5
    let sectorsLost = 0
    for (const sector of this.dirty) {
      const at = sector * SECTOR_BYTES
      if (at >= length) continue
      if (random() < odds) this.cache.copy(bytes, at, at, Math.min(at + SECTOR_BYTES, length))
      else sectorsLost++
    }
    this.cache = bytes
    this.platter = Buffer.from(bytes)
    this.dirty.clear()
    this.isFailureUnseen = false
    return { sectorsLost }
  }

  /** Flips a random bit, and returns its byte position. */
  rot(random: Random): number {
    const at = below(random, this.cache.length)
    this.cache[at] ^= 1 << below(random, 8)
    if (at < this.platter.length) this.platter[at] = this.cache[at]
    return at
  }

  #persist(sector: number): void {
    const at = sector * SECTOR_BYTES
    this.cache.copy(this.platter, at, at, Math.min(at + SECTOR_BYTES, this.cache.length, this.platter.length))
  }
}

function resized(bytes: Buffer, length: number): Buffer {
  if (length <= bytes.length) return bytes.subarray(0, length)
  const larger = Buffer.alloc(length)
  bytes.copy(larger)
  return larger
}
