import { DueIndex, type DueItems } from '../../runtime/due-index.js'
import { NameIndex, SLOT_FLOATS } from './name-index.js'
import { type ItemOutcome, NO_ID, REPEAT_MS_MAX, type ScheduleTarget } from './protocol.js'
import type {
  CheckpointPart,
  IntentPart,
  Occurrence,
  RequestEffects,
  ScheduleChange,
  ScheduleReceipt,
  SequenceRange,
} from './schedule-format.js'

/** How long receipts are kept. This must exceed the clients' retry period, or a retried request could be stored twice. */
const RECEIPT_MS = 2 * REPEAT_MS_MAX
/** This many receipts are kept regardless of their age. That guards against clock jumps. */
const RECEIPTS_MIN = 10_000
/** The limit on recent receipts, which must all fit into one checkpoint record. At this limit, new clients have to wait. */
export const RECEIPTS_MAX = 100_000
/** Further room, for topics with fewer than `RECEIPTS_SHARE` receipts. So one topic's clients cannot lock out all others. */
const RECEIPTS_RESERVE = 10_000
const RECEIPTS_SHARE = 1000
/** A receipt's key has its topic's name. With a longer name than this it counts twice, or the largest receipts would not fit. */
const NAME_LENGTH_SHORT = 48
/** The limit on stored outcomes, which must fit there too. Beyond it the oldest are dropped, and a retry of their request has an unknown outcome. */
const OUTCOMES_MAX = 262_144
/** The number of items per checkpoint record. A full record is 1 MiB, or 1.5 MiB of names. */
const CHUNK_ITEMS = 65_536
/** Approximate sizes in a checkpoint: `INDEXED_BYTES` per item and index, and `NAMED_BYTES` per receipt or target. */
const INDEXED_BYTES = 16
const NAMED_BYTES = 128

export const keyOf = ({ topic, createdMs }: ScheduleTarget): string => `${topic} ${createdMs}`
export const clientKeyOf = (target: ScheduleTarget, client: number): string => `${keyOf(target)} ${client}`

const topicOfClient = (client: string): string => client.slice(0, client.indexOf(' '))

/** The pending items of one topic. Invariant: `due` contains every id in `offsets`, `recurring` and `intent`. */
export class TopicSchedule {
  readonly target: ScheduleTarget
  readonly due = new DueIndex()
  /** The offsets of moved items. For any other item, the offset equals the id. */
  readonly offsets = new DueIndex()
  readonly names = new NameIndex(this.due)
  /** The recurring items, each with the nominal time of its last occurrence, or `NEVER_MS`. */
  readonly recurring = new DueIndex()
  /** The real due times of the items whose time in `due` is that of a retry. Retries are not stored. */
  readonly postponed = new Map<number, number>()
  /** See `itemBytes`. */
  bytes = 0
  /** The items that may or may not be in the topic. */
  intent: IntentPart[] = []
  /** The partition of each item whose append failed. A retry uses the same partition, or adding partitions could reorder the items. */
  retries = new Map<number, number>()

  constructor({ topic, createdMs }: ScheduleTarget) {
    this.target = { topic, createdMs }
  }

  /** Returns undefined if the item is not pending. */
  offsetOf(id: number): number | undefined {
    return this.due.get(id) === undefined ? undefined : (this.offsets.get(id) ?? id)
  }

  /** When the item is due, or was before it was postponed. Undefined if it is not pending. */
  dueMsOf(id: number): number | undefined {
    return this.postponed.get(id) ?? this.due.get(id)
  }

  /** Delays an item that cannot be appended now. It never becomes due earlier, even if the clock has gone back. */
  postpone(id: number, untilMs: number): void {
    const dueMs = this.dueMsOf(id)!
    this.postponed.set(id, dueMs)
    this.due.set(id, Math.max(untilMs, dueMs))
  }

  /** A copy of all items, with the times of `dueMsOf`. */
  dueItems(): DueItems {
    const { ids, dueMs } = this.due.items()
    return { ids, dueMs: this.postponed.size === 0 ? dueMs : ids.map((id) => this.dueMsOf(id)!) }
  }

  /** Records that an occurrence was appended. After a loss, occurrences may be found in any order. */
  advance(id: number, [dueMs, nextMs]: Occurrence): void {
    const lastMs = this.recurring.get(id)
    if (lastMs === undefined) return
    this.recurring.set(id, Math.max(lastMs, dueMs))
    this.due.set(id, Math.max(this.dueMsOf(id)!, nextMs))
    this.postponed.delete(id)
    this.retries.delete(id)
  }

  /** The first items that are due, in order. */
  firstDue(nowMs: number, countMax: number): number[] {
    const taken: [id: number, dueMs: number][] = []
    while (taken.length < countMax && this.due.nextMs <= nowMs) {
      const dueMs = this.due.nextMs
      taken.push([this.due.take(nowMs)!, dueMs])
    }
    for (const [id, dueMs] of taken) this.due.set(id, dueMs)
    return taken.map(([id]) => id)
  }

  remove(id: number): boolean {
    this.offsets.delete(id)
    this.retries.delete(id)
    this.postponed.delete(id)
    if (this.recurring.size > 0) this.recurring.delete(id)
    return this.due.delete(id)
  }
}

/** The recorded progress of the scheduler's producers in one topic. It is kept even when the topic has no pending items. */
export interface DeliveryProgress {
  readonly target: ScheduleTarget
  /** The next sequence for each partition. While an intent is open, this is the intent's first sequence. */
  readonly sequences: Map<number, number>
  /** The offset of the entry that completed the last reconciliation, -1 if there was none, or `RECONCILING`. */
  reconciledAt: number
  /** By partition, the sequences that the entries in each gap of the log have used. They remain to be compared with the pending items. */
  readonly unchecked: Map<number, SequenceRange[]>
}

/** A reconciliation has begun, and the next scheduler must finish it. Below -1, which stands for a history without a loss. */
const RECONCILING = -2

/** The state built from the entries of the schedule's log. Deterministic: the same entries give the same state, live or in a replay. */
export class ScheduleState {
  /** The targets that have pending items, keyed by `keyOf`. */
  readonly targets = new Map<string, TopicSchedule>()
  /** The progress of each target, keyed by `keyOf`. An entry is kept until its target is deleted. */
  readonly progress = new Map<string, DeliveryProgress>()
  /** Partitions missing from `progress` have had no appends since this time. Needed because checkpoints of earlier releases store no sequences. */
  progressSinceMs = Number.NEGATIVE_INFINITY
  /** Keyed by `clientKeyOf`, oldest first. */
  receipts = new Map<string, ScheduleReceipt>()
  /** The number of receipts by topic name, and their total; see `NAME_LENGTH_SHORT`. */
  readonly receiptsByTopic = new Map<string, number>()
  receiptCount = 0
  /** The outcomes of the receipts that have some, oldest first. `#outcomeCount` is their total number. */
  readonly outcomes = new Map<string, ItemOutcome[]>()
  #outcomeCount = 0
  /** No pending item is stored below this offset. */
  cleanedTo = 0
  /** The size of the log from `cleanedTo` on. */
  logBytes = 0
  /** The offset after the last gap that a replay has passed, or 0. */
  lostEnd = 0
  /** The partitions that have had an intent since that gap. Undefined if it precedes the checkpoint. */
  #resumed: Set<string> | undefined
  #hasCheckpoint = false

  get pendingBytes(): number {
    let bytes = 0
    for (const pending of this.targets.values()) bytes += pending.bytes
    return bytes
  }

  get checkpointBytes(): number {
    let bytes = NAMED_BYTES * this.receipts.size + INDEXED_BYTES * this.#outcomeCount
    for (const { due, offsets, recurring, names } of this.targets.values())
      bytes += NAMED_BYTES + INDEXED_BYTES * (due.size + offsets.size + recurring.size + 1.5 * names.sizeMax)
    for (const { sequences } of this.progress.values()) bytes += NAMED_BYTES + INDEXED_BYTES * sequences.size
    return bytes
  }

  /** `offset` is the offset of the entry. */
  apply(change: ScheduleChange, offset: number): void {
    if (change.type === 'moved') return this.#move(change, offset)
    const pending = this.#pending(change.target)
    if (change.type === 'request') this.#request(pending, change, offset)
    else if (change.type === 'intent') this.#beginIntent(pending, change, offset)
    else if (change.type === 'appended') this.#endIntent(pending, change.counts)
    else this.progress.delete(keyOf(change.target))
    if (change.type === 'dropped' || pending.due.size === 0) this.targets.delete(keyOf(change.target))
  }

  /** Passes a gap that ends at `end`. It may have closed any intent and opened another, so the next `appended` cannot be interpreted. */
  skip(end: number): void {
    this.lostEnd = end
    this.#resumed = new Set()
    for (const pending of this.targets.values()) pending.intent = []
  }

  /** A partition's first intent after a gap shows which sequences the gap has used. */
  #resume(
    { target, sequences, unchecked }: DeliveryProgress,
    { partition, sequence }: IntentPart,
    isChecked: boolean,
  ): void {
    const key = `${keyOf(target)} ${partition}`
    if (isChecked) unchecked.delete(partition)
    else if (this.#resumed?.has(key) === false)
      unchecked.set(partition, [...(unchecked.get(partition) ?? []), [sequences.get(partition) ?? 0, sequence]])
    this.#resumed?.add(key)
  }

  #beginIntent(
    pending: TopicSchedule,
    { parts, found, lostEnd = 0 }: Extract<ScheduleChange, { type: 'intent' }>,
    offset: number,
  ): void {
    const progress = this.#progress(pending.target)
    pending.intent = parts
    if (this.lostEnd > 0) for (const part of parts) this.#resume(progress, part, lostEnd >= this.lostEnd)
    for (const { partition, sequence } of parts) progress.sequences.set(partition, sequence)
    if (found === undefined) return
    const counts = parts.map(({ ids }) => ids.length)
    this.#endIntent(pending, counts)
    progress.reconciledAt = found === 'all' ? offset : RECONCILING
  }

  #endIntent(pending: TopicSchedule, counts: readonly number[]): void {
    for (const [part, { partition, sequence, ids, bytes, occurrences }] of pending.intent.entries()) {
      for (let at = 0; at < counts[part]; at++) {
        const occurrence = occurrences?.[at]
        if (occurrence) pending.advance(ids[at], occurrence)
        else if (pending.remove(ids[at])) pending.bytes -= bytes[at]
      }
      for (const id of ids.slice(counts[part])) pending.retries.set(id, partition)
      this.#progress(pending.target).sequences.set(partition, sequence + counts[part])
    }
    pending.intent = []
  }

  #progress(target: ScheduleTarget): DeliveryProgress {
    const key = keyOf(target)
    if (!this.progress.has(key))
      this.progress.set(key, { target, sequences: new Map(), reconciledAt: -1, unchecked: new Map() })
    return this.progress.get(key)!
  }

  #request(pending: TopicSchedule, change: Extract<ScheduleChange, { type: 'request' }>, offset: number): void {
    const firstId = offset - change.dueMs.length
    for (const [index, dueMs] of change.dueMs.entries()) if (dueMs !== null) pending.due.set(firstId + index, dueMs)
    const cancelled = change.cancels.map((id) => pending.remove(id))
    if (change.jobs !== undefined) addJobs(pending, change.jobs, firstId, this.lostEnd > 0)
    pending.bytes += change.bytes
    if (this.progressSinceMs === Number.POSITIVE_INFINITY) this.progressSinceMs = change.dateMs ?? this.progressSinceMs
    const client = clientKeyOf(change.target, change.client)
    if (!this.receipts.delete(client)) this.#countReceipt(client, 1)
    const receipt: ScheduleReceipt = { request: change.request, firstId, cancelled, dateMs: change.dateMs }
    if (change.jobs?.outcomes.length) receipt.hasOutcomes = true
    this.receipts.set(client, receipt)
    this.#setOutcomes(client, change.jobs?.outcomes)
    if (this.receipts.size <= RECEIPTS_MIN) return
    for (const [oldest, receipt] of this.receipts) {
      if (this.receipts.size <= RECEIPTS_MIN || !isOld(receipt, change.dateMs)) break
      this.receipts.delete(oldest)
      this.#countReceipt(oldest, -1)
      this.#setOutcomes(oldest)
    }
  }

  #countReceipt(client: string, sign: 1 | -1): void {
    const topic = topicOfClient(client)
    const change = topic.length > NAME_LENGTH_SHORT ? 2 * sign : sign
    const count = (this.receiptsByTopic.get(topic) ?? 0) + change
    if (count === 0) this.receiptsByTopic.delete(topic)
    else this.receiptsByTopic.set(topic, count)
    this.receiptCount += change
  }

  #setOutcomes(client: string, outcomes?: ItemOutcome[]): void {
    this.#outcomeCount += (outcomes?.length ?? 0) - (this.outcomes.get(client)?.length ?? 0)
    this.outcomes.delete(client)
    if (!outcomes?.length) return
    this.outcomes.set(client, outcomes)
    while (this.#outcomeCount > OUTCOMES_MAX) this.#setOutcomes(this.outcomes.keys().next().value!)
  }

  /** Whether there is room for a receipt for this client. */
  hasRoomFor(client: string, nowMs: number): boolean {
    const { receipts } = this
    const hasShare = (this.receiptsByTopic.get(topicOfClient(client)) ?? 0) < RECEIPTS_SHARE
    const max = hasShare ? RECEIPTS_MAX + RECEIPTS_RESERVE : RECEIPTS_MAX
    return this.receiptCount < max || receipts.has(client) || isOld(receipts.values().next().value!, nowMs)
  }

  #move({ items, cleanedTo, bytes }: Extract<ScheduleChange, { type: 'moved' }>, offset: number): void {
    let next = offset - items.reduce((count, [, ids]) => count + ids.length, 0)
    for (const [target, ids] of items) {
      const pending = this.targets.get(keyOf(target))
      for (const id of ids) {
        // The item may have been appended or cancelled while it was being copied.
        if (pending?.due.get(id) !== undefined) pending.offsets.set(id, next)
        next++
      }
    }
    this.cleanedTo = cleanedTo
    this.logBytes -= bytes
  }

  /** Drops the items that are not `intact`, which are those found from offset `first` on. Returns how many each topic has lost. */
  dropLost(first: number, intact: ReadonlySet<number>): [topic: string, count: number][] {
    const counts: [string, number][] = []
    for (const [key, pending] of this.targets) {
      const lost = pending.due.items().ids.filter((id) => !intact.has(id))
      for (const id of lost) pending.remove(id)
      if (lost.length > 0) counts.push([pending.target.topic, lost.length])
      if (pending.due.size === 0) this.targets.delete(key)
    }
    for (const [key, { unchecked }] of this.progress) if (!this.targets.has(key)) unchecked.clear()
    this.cleanedTo = first
    // Without a checkpoint, the sequences of the trimmed intents are unknown. After a gap, the whole target is searched instead.
    if (!this.#hasCheckpoint && this.lostEnd === 0) this.progressSinceMs = Number.POSITIVE_INFINITY
    return counts
  }

  /** Whether a gap has left pending items that may already be in the middle of their topic. */
  get hasUnchecked(): boolean {
    return [...this.targets.keys()].some((key) => this.progress.get(key)?.unchecked.size)
  }

  #pending(target: ScheduleTarget): TopicSchedule {
    const key = keyOf(target)
    if (!this.targets.has(key)) this.targets.set(key, new TopicSchedule(target))
    return this.targets.get(key)!
  }

  /** Yields all parts except `end`. No change may be applied until the last part has been consumed. */
  *checkpoint(): Generator<CheckpointPart> {
    yield {
      type: 'begin',
      logBytes: this.logBytes,
      cleanedTo: this.cleanedTo,
      receipts: [...this.receipts],
      progress: Array.from(this.progress.values(), (each) => [each.target, each.reconciledAt, [...each.sequences]]),
      progressSinceMs: this.progressSinceMs,
      outcomes: [...this.outcomes],
      ...(this.lostEnd > 0 && {
        lostEnd: this.lostEnd,
        unchecked: Array.from(this.progress.values(), ({ target, unchecked }) => [target, [...unchecked]]),
      }),
    }
    for (const pending of this.targets.values()) {
      const { target, bytes, intent } = pending
      const retries = [...pending.retries]
      const slots = pending.names.rebuild()
      const jobs = { names: slots.length / SLOT_FLOATS, recurring: pending.recurring.size }
      const sizes: [number, number] = [pending.due.size, pending.offsets.size]
      yield { type: 'target', target, sizes, bytes, intent, retries, ...(jobs.names + jobs.recurring > 0 && { jobs }) }
      for (const type of ['due', 'offsets', 'recurring'] as const) {
        const { ids, dueMs } = type === 'due' ? pending.dueItems() : pending[type].items()
        for (let at = 0; at < ids.length; at += CHUNK_ITEMS)
          yield { type, target, ids: chunkOf(ids, at), numbers: chunkOf(dueMs, at) }
      }
      for (let at = 0; at < slots.length; at += SLOT_FLOATS * CHUNK_ITEMS)
        yield { type: 'names', target, slots: chunkOf(slots, at, SLOT_FLOATS * CHUNK_ITEMS) }
    }
  }

  restore(part: CheckpointPart): void {
    if (part.type === 'end') return
    if (part.type === 'begin') {
      this.#hasCheckpoint = true
      this.logBytes = part.logBytes
      this.cleanedTo = part.cleanedTo
      this.receipts = new Map(part.receipts)
      for (const client of this.receipts.keys()) this.#countReceipt(client, 1)
      for (const [client, outcomes] of part.outcomes ?? []) this.#setOutcomes(client, outcomes)
      for (const [target, reconciledAt, sequences] of part.progress ?? [])
        this.progress.set(keyOf(target), { target, reconciledAt, sequences: new Map(sequences), unchecked: new Map() })
      for (const [target, partitions] of part.unchecked ?? [])
        for (const [partition, ranges] of partitions) this.#progress(target).unchecked.set(partition, ranges)
      this.lostEnd = part.lostEnd ?? 0
      this.progressSinceMs = part.progressSinceMs ?? Number.POSITIVE_INFINITY
      return
    }
    const pending = this.#pending(part.target)
    if (part.type === 'target') {
      pending.due.reserve(part.sizes[0])
      pending.offsets.reserve(part.sizes[1])
      pending.bytes = part.bytes
      pending.intent = part.intent
      pending.retries = new Map(part.retries)
      pending.names.rebuild(part.jobs?.names)
      pending.recurring.reserve(part.jobs?.recurring ?? 0)
    } else if (part.type === 'names') pending.names.load(viewOf(part.slots))
    else loadChunk(pending[part.type], viewOf(part.ids), viewOf(part.numbers))
  }
}

function addJobs(
  pending: TopicSchedule,
  { names, recurring, replaced }: RequestEffects['jobs'] & {},
  firstId: number,
  isAfterGap: boolean,
): void {
  for (const id of replaced) pending.remove(id)
  // The gap may have had the entry that removed a name's earlier item.
  if (isAfterGap) for (const [, high, low] of names) pending.remove(pending.names.get([high, low]) ?? NO_ID)
  for (const [index, high, low] of names) pending.names.set(high, low, firstId + index)
  for (const [index, lastMs] of recurring) pending.recurring.set(firstId + index, lastMs)
}

const isOld = ({ dateMs }: ScheduleReceipt, nowMs: number | undefined): boolean =>
  dateMs === undefined || nowMs === undefined || Math.abs(nowMs - dateMs) > RECEIPT_MS

function chunkOf(floats: Float64Array, at: number, count = CHUNK_ITEMS): Uint8Array {
  const { buffer, byteOffset, byteLength } = floats.subarray(at, at + count)
  return new Uint8Array(buffer, byteOffset, byteLength)
}

const viewOf = ({ buffer, byteOffset, length }: Uint8Array): DataView => new DataView(buffer, byteOffset, length)

/** Uses `DataView`s, because the bytes may be unaligned. */
function loadChunk(index: DueIndex, ids: DataView, numbers: DataView): void {
  for (let at = 0; at < ids.byteLength; at += Float64Array.BYTES_PER_ELEMENT)
    index.set(ids.getFloat64(at, true), numbers.getFloat64(at, true))
}
