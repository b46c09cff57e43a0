import { checksumSmall, type Region } from '@walrus-log/core'

// A location's fields, as 32-bit integers.
/** The low bits of the offset that it was noted for. A job that has moved, or a slot with another job, has another. */
const OFFSET = 0
/** The offset minus the segment's base offset. */
const IN_SEGMENT = 1
const POSITION = 2
const LENGTH = 3
const CHECKSUM = 4
/** The batch's first timestamp. */
const TIME_LOW = 5
const TIME_HIGH = 6
const FIELDS = 7
/** Small, because a thousand queues may have one each. */
const PAGE_SHIFT = 7
const PAGE_MASK = (1 << PAGE_SHIFT) - 1
const EMPTY_PAGE = new Int32Array(FIELDS << PAGE_SHIFT)
const TWO_32 = 2 ** 32
/** `Region.hash` needs more. */
const SHORT_BYTES = 16

/** A verified batch in memory, at one of its records. */
export interface Located {
  readonly offset: number
  readonly timestampFirst: number
  readonly region: Region
  /** See `QueueBatches`. */
  readonly place: readonly [segment: number, position: number] | undefined
}

/** Indexes into `Located.place`. */
const PLACE_SEGMENT = 0
const PLACE_POSITION = 1

const checksumOf = (region: Region, from: number, to: number): number =>
  (to - from > SHORT_BYTES ? region.hash(from, to) : checksumSmall(region, from, to)) | 0

/**
 * Where in the segments each job's record is, or its row in an entry, by slot. It takes 28 bytes for each. Pure.
 *
 * A location is only a hint, and is not stored. Its checksum was computed from a verified batch, so bytes that match it need no other check.
 */
export class JobLocations {
  readonly #pages = [EMPTY_PAGE]

  /** The slot must have a location. */
  #get(slot: number, field: number): number {
    return this.#pages[slot >>> PAGE_SHIFT][(slot & PAGE_MASK) * FIELDS + field]
  }

  #isSet(slot: number): boolean {
    return slot >>> PAGE_SHIFT < this.#pages.length && this.lengthOf(slot) > 0
  }

  #pageOf(slot: number): Int32Array {
    const pages = this.#pages
    const index = slot >>> PAGE_SHIFT
    while (pages.length <= index) pages.push(EMPTY_PAGE)
    if (pages[index] === EMPTY_PAGE) pages[index] = EMPTY_PAGE.slice()
    return pages[index]
  }

  /** Notes bytes [from, to) of the region. */
  set(slot: number, { offset, timestampFirst, region, place }: Located, from: number, to: number): void {
    if (place === undefined || place[PLACE_POSITION] + from >= TWO_32) return
    const page = this.#pageOf(slot)
    const at = (slot & PAGE_MASK) * FIELDS
    page[at + OFFSET] = offset
    page[at + IN_SEGMENT] = offset - place[PLACE_SEGMENT]
    page[at + POSITION] = place[PLACE_POSITION] + from
    page[at + LENGTH] = to - from
    page[at + CHECKSUM] = checksumOf(region, from, to)
    page[at + TIME_LOW] = timestampFirst
    page[at + TIME_HIGH] = Math.floor(timestampFirst / TWO_32)
  }

  copy(slot: number, source: JobLocations, sourceSlot: number): void {
    if (!source.#isSet(sourceSlot)) return
    const page = this.#pageOf(slot)
    for (let field = 0; field < FIELDS; field++)
      page[(slot & PAGE_MASK) * FIELDS + field] = source.#get(sourceSlot, field)
  }

  has(slot: number, offset: number): boolean {
    return this.#isSet(slot) && this.#get(slot, OFFSET) === (offset | 0)
  }

  segmentOf(slot: number, offset: number): number {
    return offset - (this.#get(slot, IN_SEGMENT) >>> 0)
  }

  positionOf(slot: number): number {
    return this.#get(slot, POSITION) >>> 0
  }

  lengthOf(slot: number): number {
    return this.#get(slot, LENGTH)
  }

  timestampFirstOf(slot: number): number {
    return this.#get(slot, TIME_HIGH) * TWO_32 + (this.#get(slot, TIME_LOW) >>> 0)
  }

  /** Whether the region has the location's bytes at `at`. */
  matches(slot: number, region: Region, at: number): boolean {
    return checksumOf(region, at, at + this.lengthOf(slot)) === this.#get(slot, CHECKSUM)
  }
}
