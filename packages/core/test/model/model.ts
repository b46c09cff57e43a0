// An in-memory model of a log's guarantees, without files, formats or clocks. It learns only from the operations on the log.
// A crash leaves a set of possible outcomes, which the next read of the log narrows down.

export interface ModelRecord {
  key?: string
  /** Null for a tombstone. */
  value: string | null
  timestamp: number
}

export interface ModelBatch {
  base: number
  records: readonly ModelRecord[]
  /** Set if a named producer sent the batch. */
  origin?: { name: string; epoch: number; sequence: number }
}

/** The number of recent batches per producer whose offsets the log must remember. */
const REMEMBERED = 16

export type Verdict = { type: 'admit' } | { type: 'fenced' } | { type: 'sequence' } | Duplicate
export interface Duplicate {
  type: 'duplicate'
  base: number
  /** Whether the log must return the original offset, rather than only report a duplicate. */
  isRemembered: boolean
}

export class PartitionModel {
  /** Every batch that was written and not refused, including trimmed ones. */
  batches: ModelBatch[] = []
  /** Records below this offset must survive a process crash. */
  acknowledged = 0
  /** Records below this offset must survive a power failure. */
  durable = 0
  first = 0
  /** Set once compaction has started. From then on, only the newest record of each key must survive, and only if it is not a tombstone. */
  isCompacted = false
  /** The target offsets of trims whose outcome is unknown. */
  readonly firstTried = new Set<number>()

  /** The offset at which the log continues after losing all of its files. */
  #begin = 0

  get next(): number {
    const last = this.batches.at(-1)
    return last === undefined ? this.#begin : last.base + last.records.length
  }

  /** Notes that all files were lost in a way that the guarantees allow. Offsets continue from the first untrimmed one. */
  loseAll(offset: number): void {
    this.batches = []
    this.#begin = offset
  }

  add(records: readonly ModelRecord[], origin?: ModelBatch['origin']): ModelBatch {
    const batch = { base: this.next, records, origin }
    this.batches.push(batch)
    return batch
  }

  /** The keys of lost records. Compaction may already have removed older records with these keys. */
  readonly #keysLost = new Set<ModelRecord['key']>()

  /** Notes that everything from `offset` on was silently lost to dropped pages. This may include data that was considered synced. */
  loseFrom(offset: number): void {
    for (const { base, records } of this.batches) {
      if (base >= offset) for (const { key } of records) this.#keysLost.add(key)
    }
  }

  /** Removes the records from `offset` on. */
  cutAt(offset: number): void {
    this.batches = this.batches.filter(({ base, records }) => base + records.length <= offset)
  }

  record(offset: number): ModelRecord | undefined {
    const batch = this.batches.findLast(({ base }) => base <= offset)
    return batch?.records[offset - batch.base]
  }

  /** Whether the record may be absent for a reader that reads up to `end`. */
  mayBeGone(offset: number, end = this.acknowledged): boolean {
    const { key, value } = this.record(offset)!
    if (!this.isCompacted || key === undefined) return false
    if (value === null || this.#keysLost.has(key)) return true
    for (let newer = offset + 1; newer < Math.min(end, this.next); newer++)
      if (this.record(newer)!.key === key) return true
    return false
  }

  /** Whether `offset` is a batch boundary, the only place at which a log may end. */
  canEndAt(offset: number): boolean {
    return offset === this.#begin || this.batches.some(({ base, records }) => base + records.length === offset)
  }

  /** The producer's next sequence, considering only the batches before offset `end`. */
  sequenceNext(name: string, end = Number.POSITIVE_INFINITY): number {
    let next = 0
    for (const { base, origin, records } of this.batches) {
      if (base < end && origin?.name === name) next = Math.max(next, origin.sequence + records.length)
    }
    return next
  }

  /** The producer's highest sequence among these offsets, or -1 if it wrote none of them. */
  lastSequenceAmong(name: string, offsets: ReadonlySet<number>): number {
    let last = -1
    for (const { base, records, origin } of this.batchesOf(name)) {
      for (const index of records.keys()) {
        if (offsets.has(base + index)) last = Math.max(last, origin!.sequence + index)
      }
    }
    return last
  }

  /** Forgets a producer's sequences for trimmed batches that were never guaranteed to be durable. */
  loseProgress(name: string, sequenceNext: number, durable: number): void {
    for (const batch of this.batches) {
      const { base, records, origin } = batch
      const isLost = origin?.name === name && origin.sequence >= sequenceNext
      if (isLost && base >= durable && base + records.length <= this.first) batch.origin = undefined
    }
  }

  batchesOf(name: string): ModelBatch[] {
    return this.batches.filter(({ origin }) => origin?.name === name)
  }

  /** The expected verdict on a named producer's batch. */
  judge(name: string, epoch: number, epochNow: number, sequence: number, count: number): Verdict {
    const next = this.sequenceNext(name)
    if (epoch < epochNow) return { type: 'fenced' }
    if (sequence === next) return { type: 'admit' }
    if (sequence + count > next) return { type: 'sequence' }
    const known = this.batchesOf(name)
    const place = known.findIndex(({ origin }) => origin!.sequence === sequence)
    return { type: 'duplicate', base: known[place].base, isRemembered: known.length - place <= REMEMBERED }
  }
}

export interface CursorModel {
  offset: number
  /** The offsets of commits whose outcome is unknown. */
  tried: Set<number>
}

export class TopicModel {
  readonly partitions: PartitionModel[]
  /** Each producer's epoch, and the highest epoch that a failed registration may have stored. */
  readonly names = new Map<string, { epoch: number; epochMax: number }>()
  /** The cursors, keyed by group and partition. */
  readonly cursors = new Map<string, CursorModel>()
  readonly name: string
  readonly createdMs: number
  readonly isPowerSafe: boolean

  constructor(name: string, options: { createdMs: number; partitions: number; isPowerSafe: boolean }) {
    this.name = name
    this.createdMs = options.createdMs
    this.isPowerSafe = options.isPowerSafe
    this.partitions = Array.from({ length: options.partitions }, () => new PartitionModel())
  }
}

export class Model {
  readonly topics = new Map<string, TopicModel>()
  /** The topic that was being created, or deleted, when the process died. */
  making: TopicModel | undefined
  deleting: string | undefined
}
