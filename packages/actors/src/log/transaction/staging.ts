// The staging topic, as one ledger uses it. Pure. The format of its values is in docs/internals/format.md.
//
// Invariants: `#needed` is in offset order; nothing at or after its first copy is trimmed; an item's `copy` is in `#needed` until the item
// is released, and is replaced only by a durable one.

import {
  align8,
  emptyRecordParts,
  type PartitionKey,
  READ_CHUNK_BYTES,
  RECORD_HEADER_BYTES,
  Region,
  readRecord,
  STAGING_TOPIC,
  systemErrorCode,
  type Timer,
  WalrusError,
  writeRecordHeader,
} from '@walrus-log/core'
import { KEPT_BYTES_MIN, noRoomError, reserveBytes } from '../common/disk-room.js'
import { type LostRange, lostRangeOf, visitValues } from '../common/visit-values.js'
import {
  type EncodedRecords,
  type KafkaOffsets,
  type StagingLog,
  type TransactionPort,
  targetText,
} from './protocol.js'

const VERSION = 1
/** A value begins with its version and the length of its header. */
const PREFIX_BYTES = 8
/** The log is trimmed after this many bytes, which bounds what the next ledger has to read. */
const TRIM_BYTES = 16 * 1024 * 1024
/**
 * The log is also trimmed when it has been idle for this long. Otherwise the next ledger would open a producer in each recent target, which
 * in a cluster uses up an offset that counts as lag.
 */
const IDLE_MS = 2000
/** Values beyond this total are not kept in memory, and are read back when they are applied. */
const CACHE_BYTES = 64 * 1024 * 1024
/** The approximate size of one append, to the staging topic or to a target. */
export const ROUND_BYTES = 4 * 1024 * 1024

/** Describes one batch of a staged value. */
export interface StagingPart extends Omit<EncodedRecords, 'records'>, PartitionKey {
  /** How many earlier records the transaction has for the partition. */
  before: number
  /** Where the records are, counted from the end of the header. */
  position: number
  length: number
}

export interface StagingHeader {
  name: string
  /** A random id of the transaction. Unlike a counter, it is not reused after the cursor log has lost its end. */
  token: string
  dateMs: number
  parts: StagingPart[]
  /** A Kafka producer's next sequence in the parts' partition. */
  sequenceNext?: number
  offsets?: KafkaOffsets
  /** Set if the value was acknowledged only once it was in the object store. */
  isStored?: boolean
}

/** A staged value. */
export interface StagingItem {
  readonly header: StagingHeader
  readonly bytes: number
  copy: Copy
  /** Whether its transaction's commit is durable. */
  isCommitted: boolean
  /** How many of its parts are not applied yet. */
  partsLeft: number
  /** Undefined unless it is cached. */
  value: Uint8Array | undefined
}

/** Where the log has an item's value. */
interface Copy {
  /** A lower bound until the value is durable. */
  offset: number
  /** The total size of the values that the ledger has read or written before it. */
  readonly position: number
}

interface Unwritten {
  copy: Copy
  batch: EncodedRecords
  resolve(): void
}

export class Staging {
  readonly #log: StagingLog
  readonly #port: TransactionPort
  readonly #onFailed: (error: Error) => void
  /** The copies of the items that are neither applied nor aborted. */
  readonly #needed = new Map<Copy, StagingItem>()
  readonly #unwritten: Unwritten[] = []
  /** The value that was read back last, since its parts are usually loaded together. */
  #lastRead: { item: StagingItem; value: Promise<Uint8Array> } | undefined
  #idle: Timer | undefined
  #isWriting = false
  #isCopying = false
  #isClosed = false
  #sequence: number
  #next: number
  #trimmedTo: number
  #cachedBytes = 0
  /** The size of the values that were added, and of those that were released, since the last trim. */
  #untrimmedBytes = 0
  #releasedBytes = 0
  #unwrittenBytes = 0
  #neededBytes = 0
  #neededBatches = 0
  #positionNext = 0

  /** After `onFailed`, nothing more is written. */
  constructor(log: StagingLog, port: TransactionPort, onFailed: (error: Error) => void) {
    this.#log = log
    this.#port = port
    this.#onFailed = onFailed
    this.#sequence = log.sequenceFirst
    this.#next = log.next
    this.#trimmedTo = log.first
  }

  /** How many batches the needed items have. An item without records counts as one. */
  get neededBatches(): number {
    return this.#neededBatches
  }

  /** The batches of each needed item, with its sender's name. */
  *batchesByName(): Generator<[name: string, batches: number]> {
    for (const { header } of this.#needed.values()) yield [header.name, batchCountOf(header)]
  }

  /** Reads the log, and returns the items for which `isNeeded` holds, and the gaps. */
  async recover(isNeeded: (header: StagingHeader) => boolean): Promise<{ items: StagingItem[]; lost: LostRange[] }> {
    const lost: LostRange[] = []
    const found = new Map<string, StagingItem>()
    for (let from = this.#log.first; from < this.#next;) {
      const batches = await this.#log.read(from, READ_CHUNK_BYTES).catch((error) => {
        const range = lostRangeOf(error)
        if (range === undefined) throw error
        lost.push(range)
        from = range[1]
      })
      if (batches === undefined) continue
      from = visitValues(STAGING_TOPIC, batches, from, this.#next, (value, offset) => {
        const header = headerOf(value, offset)
        const copy = this.#newCopy(offset, value.length)
        if (!isNeeded(header)) return
        // A value that was copied forward is there twice until the next trim.
        const [first] = header.parts
        const key = first === undefined ? String(offset) : `${header.token}/${targetText(first)}/${first.before}`
        const earlier = found.get(key)
        if (earlier !== undefined) this.#forget(earlier)
        found.set(key, this.#newItem(header, value.length, copy))
      })
    }
    return { items: [...found.values()], lost }
  }

  #newCopy(offset: number, bytes: number): Copy {
    const copy = { offset, position: this.#positionNext }
    this.#positionNext += bytes
    this.#untrimmedBytes += bytes
    return copy
  }

  #newItem(header: StagingHeader, bytes: number, copy: Copy): StagingItem {
    const item = { header, bytes, copy, isCommitted: false, partsLeft: header.parts.length, value: undefined }
    this.#needed.set(copy, item)
    this.#neededBytes += bytes
    this.#neededBatches += batchCountOf(header)
    return item
  }

  #forget(item: StagingItem): void {
    if (!this.#needed.delete(item.copy)) return
    this.#neededBytes -= item.bytes
    this.#neededBatches -= batchCountOf(item.header)
    if (item.value !== undefined) this.#cachedBytes -= item.bytes
  }

  /** Rejects with `DISK_FULL` if a value of this size would leave too little space to end the transactions, and to append them. */
  async requireRoom(bytes: number): Promise<void> {
    if (this.#neededBytes + bytes < this.#sooner(KEPT_BYTES_MIN) && this.#untrimmedBytes < this.#sooner(TRIM_BYTES))
      return
    const freeBytes = (await this.#port.freeBytes?.()) ?? Number.POSITIVE_INFINITY
    if (freeBytes - this.#unwrittenBytes - bytes >= reserveBytes(this.#keptBytes + bytes)) return
    this.trim()
    throw noRoomError(STAGING_TOPIC, 'wait until the other transactions have ended or timed out')
  }

  /** `durable` never rejects. Throws `INVALID_ARGUMENT` for malformed records, which their partition would refuse after the commit. */
  add(header: StagingHeader, bodies: readonly Uint8Array[]): { item: StagingItem; durable: Promise<void> } {
    const { batch, value } = encode(header, bodies)
    const item = this.#newItem(header, value.length, this.#newCopy(this.#next, value.length))
    if (this.#cachedBytes < this.#sooner(CACHE_BYTES)) {
      item.value = value
      this.#cachedBytes += item.bytes
    }
    return { item, durable: this.#append(item.copy, batch) }
  }

  #append(copy: Copy, batch: EncodedRecords): Promise<void> {
    const durable = new Promise<void>((resolve) => this.#unwritten.push({ copy, batch, resolve }))
    this.#unwrittenBytes += batch.records.length
    if (!this.#isWriting) this.#write().catch(this.#onFailed)
    return durable
  }

  /** Writes one round at a time, so that the values stay in order and share their syncs. */
  async #write(): Promise<void> {
    this.#isWriting = true
    while (this.#unwritten.length > 0) {
      let count = 0
      for (let bytes = 0; count < this.#unwritten.length && bytes < ROUND_BYTES; count++)
        bytes += this.#unwritten[count].batch.records.length
      const round = this.#unwritten.splice(0, count)
      const batches = round.map(({ batch }) => batch)
      const offsets = await this.#log.append(batches, this.#sequence)
      this.#sequence += count
      for (const [index, { copy, batch, resolve }] of round.entries()) {
        this.#unwrittenBytes -= batch.records.length
        copy.offset = offsets[index]
        this.#next = copy.offset + 1
        resolve()
      }
    }
    this.#isWriting = false
  }

  /** Returns a function that returns the records of a part of the item. */
  async load(item: StagingItem): Promise<(part: StagingPart) => EncodedRecords> {
    const cached = item.value
    const value = cached ?? (await this.#readBack(item))
    const bodyAt = align8(PREFIX_BYTES + wordOf(value, 1))
    return (part) => {
      const records = value.subarray(bodyAt + part.position, bodyAt + part.position + part.length)
      // Copy what was read back, or one round's small parts could keep thousands of large values in memory.
      return { ...part, records: cached === undefined ? new Uint8Array(records) : records }
    }
  }

  #readBack(item: StagingItem): Promise<Uint8Array> {
    if (this.#lastRead?.item !== item) {
      this.#lastRead = { item, value: this.#read(item) }
      // The log may have lost the value, or a successor may have trimmed it. The next ledger finds out.
      this.#lastRead.value.catch(this.#onFailed)
    }
    return this.#lastRead.value
  }

  async #read({ header, copy: { offset }, bytes }: StagingItem): Promise<Uint8Array> {
    let found: Uint8Array | undefined
    visitValues(STAGING_TOPIC, await this.#log.read(offset, bytes), offset, offset + 1, (value) => {
      if (headerOf(value, offset).token === header.token) found = value
    })
    if (found !== undefined) return found
    throw new WalrusError('SEGMENT_CORRUPT', `${STAGING_TOPIC} has lost offset ${offset}; run 'walrus verify'`)
  }

  /** Call when the item is applied or aborted. */
  release(item: StagingItem): void {
    this.#forget(item)
    item.value = undefined
    if (this.#lastRead?.item === item) this.#lastRead = undefined
    if (this.#needed.size === 0) this.#trimWhenIdle()
    this.#releasedBytes += item.bytes
    // A backlog must free its space while it is applied, although nothing is added.
    if (this.#untrimmedBytes >= this.#sooner(TRIM_BYTES) || this.#releasedBytes >= TRIM_BYTES) this.trim()
  }

  #trimWhenIdle(): void {
    const next = this.#next
    this.#idle ??= this.#port.clock.after(IDLE_MS, () => {
      this.#idle = undefined
      if (this.#needed.size > 0) return
      if (this.#next === next) this.trim()
      else this.#trimWhenIdle()
    })
  }

  close(): void {
    this.#isClosed = true
    this.#idle?.cancel()
  }

  get isTrimmed(): boolean {
    return this.#trimmedTo >= this.#next
  }

  trim(): void {
    const before = this.#needed.keys().next().value?.offset ?? this.#next
    if (before > this.#trimmedTo) this.#trimBefore(before)
    else if (!this.#isCopying && this.#isSparse) this.#copyForward().catch(this.#onFailed)
  }

  /** Whether the oldest value keeps so many obsolete ones that copying the needed values writes less than it frees. */
  get #isSparse(): boolean {
    return this.#keptBytes >= 2 * this.#neededBytes + this.#sooner(TRIM_BYTES)
  }

  /** The size of the log from the oldest needed value on. */
  get #keptBytes(): number {
    return this.#positionNext - (this.#needed.keys().next().value?.position ?? this.#positionNext)
  }

  /**
   * Appends the oldest values again, and trims the originals. It stops at a value of an open transaction, which its timeout will end. The
   * order of those values matters to recovery, while committed ones are ordered by their sequences.
   */
  async #copyForward(): Promise<void> {
    this.#isCopying = true
    const end = this.#positionNext
    for (let items = this.#oldestCommitted(end); items.length > 0; items = this.#oldestCommitted(end)) {
      if (!(await this.#mayCopy())) break
      const copied: Promise<void>[] = []
      for (const item of items) {
        if (!this.#needed.has(item.copy)) continue
        // The item may be applied and trimmed during the read.
        const value = item.value ?? (await this.#read(item).catch((error) => this.#unlessReleased(item, error)))
        if (this.#isClosed) return
        if (value !== undefined) copied.push(this.#copy(item, value))
      }
      await Promise.all(copied)
      if (this.#isClosed) return
      this.trim()
      if (!this.#isSparse) break
    }
    this.#isCopying = false
  }

  /** Copies put a transaction's values out of order, so the feature is recorded first. After a failure, the next trim asks again. */
  async #mayCopy(): Promise<boolean> {
    try {
      await this.#port.allowCopies?.()
      return !this.#isClosed
    } catch (error) {
      if (!this.#isClosed) this.#port.onFailed(`trimming ${STAGING_TOPIC}`, error as Error)
      return false
    }
  }

  /** About one round of the committed items at the log's start, before the position `end`. */
  #oldestCommitted(end: number): StagingItem[] {
    const items: StagingItem[] = []
    let bytes = 0
    for (const [{ position }, item] of this.#needed) {
      if (!item.isCommitted || position >= end || bytes >= ROUND_BYTES) break
      items.push(item)
      bytes += item.bytes
    }
    return items
  }

  #unlessReleased(item: StagingItem, error: unknown): undefined {
    if (this.#needed.has(item.copy)) throw error
  }

  async #copy(item: StagingItem, value: Uint8Array): Promise<void> {
    const { region, valueAt, batch } = batchFor(value.length, item.header.dateMs)
    region.put(valueAt, value)
    const copy = this.#newCopy(this.#next, item.bytes)
    this.#needed.set(copy, item)
    await this.#append(copy, batch)
    if (this.#needed.delete(item.copy)) item.copy = copy
    else this.#needed.delete(copy)
  }

  #trimBefore(before: number): void {
    this.#untrimmedBytes = 0
    this.#releasedBytes = 0
    this.#log.trim(before).then(
      () => {
        this.#trimmedTo = Math.max(this.#trimmedTo, before)
      },
      (error) => {
        // Only the next ledger knows the offsets of a log that has diverged.
        if (systemErrorCode(error) === 'LOG_DIVERGED') this.#onFailed(error)
        else this.#port.onFailed(`trimming ${STAGING_TOPIC}`, error)
      },
    )
  }

  #sooner(bytes: number): number {
    return this.#port.sooner?.(bytes) ?? bytes
  }
}

const batchCountOf = ({ parts }: StagingHeader): number => Math.max(parts.length, 1)

/** Allocates a batch whose only record has a value of this size. */
function batchFor(valueBytes: number, dateMs: number): { region: Region; valueAt: number; batch: EncodedRecords } {
  const region = Region.allocate(RECORD_HEADER_BYTES + valueBytes)
  const valueAt = writeRecordHeader(region, 0, valueBytes, -1, -1, 0)
  const batch = { records: region.u8, recordCount: 1, timestampFirst: dateMs, timestampMax: dateMs }
  return { region, valueAt, batch }
}

/** Encodes the value in place. */
function encode(header: StagingHeader, bodies: readonly Uint8Array[]): { batch: EncodedRecords; value: Uint8Array } {
  const text = Buffer.from(JSON.stringify(header))
  const bodyAt = RECORD_HEADER_BYTES + align8(PREFIX_BYTES + text.length)
  const valueBytes = bodies.reduce((end, { length }) => end + length, bodyAt) - RECORD_HEADER_BYTES
  const { region, valueAt, batch } = batchFor(valueBytes, header.dateMs)
  region.u32.set([VERSION, text.length], valueAt / 4)
  region.put(valueAt + PREFIX_BYTES, text)
  const record = emptyRecordParts()
  for (const [index, { topic, position, length, recordCount }] of header.parts.entries()) {
    const end = bodyAt + position + length
    record.next = bodyAt + position
    region.put(record.next, bodies[index])
    let count = 0
    while (record.next < end && readRecord(region, record.next, end, record)) count++
    if (count === 0 || count !== recordCount || record.next !== end)
      throw new WalrusError('INVALID_ARGUMENT', `the records for topic ${topic} are malformed; use a walrus client`)
  }
  return { batch, value: region.u8.subarray(valueAt) }
}

const wordOf = (value: Uint8Array, index: number): number =>
  new DataView(value.buffer, value.byteOffset, value.length).getUint32(4 * index, true)

function headerOf(value: Uint8Array, offset: number): StagingHeader {
  if (value.length > PREFIX_BYTES && wordOf(value, 0) === VERSION)
    return JSON.parse(Buffer.from(value.subarray(PREFIX_BYTES, PREFIX_BYTES + wordOf(value, 1))).toString())
  const message = `${STAGING_TOPIC} has a record at offset ${offset} that this version cannot read; open the log with the version that wrote it`
  throw new WalrusError('FORMAT_VERSION', message, { offset })
}
