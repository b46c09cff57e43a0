import {
  type History,
  inOrder,
  isSameRecord,
  RECORD_HEADER_BYTES,
  SCHEDULE_TOPIC,
  systemErrorCode,
  WalrusError,
} from '@walrus-log/core'
import { KEPT_BYTES_MIN, noRoomError, reserveBytes } from '../common/disk-room.js'
import { closedError } from '../common/errors.js'
import { type LostRange, lostRangeError, lostRangeOf, spanOf, visitValues } from '../common/visit-values.js'
import { parseScheduleId, type ScheduleLog, type SchedulerPort } from './protocol.js'
import {
  decodeEntry,
  decodeItem,
  encodeEntry,
  encodeItem,
  isChange,
  isItem,
  itemBytes,
  type ScheduleChange,
  type StoredItem,
} from './schedule-format.js'
import { ScheduleState, type TopicSchedule } from './schedule-state.js'

/** The target size of a batch. It is small, because looking up one item reads its whole batch. */
const BATCH_BYTES = 16 * 1024
const LOOKUP_BYTES = 32 * 1024
const CACHE_BYTES = 4 * 1024 * 1024
/** The size limit of one append or one scan read, unless a single record or request is larger. */
const STEP_BYTES = 1024 * 1024
/** Checkpoints and trims are skipped until there is at least this much data. */
const SLACK_BYTES = 4 * 1024 * 1024
/** The lower bound for the slack. With less slack, the entries written by one trim would trigger another trim. */
const SLACK_BYTES_MIN = 4096
/** The log may be this many times the size of its pending items. A smaller factor means more copying. */
const GROWTH = 2
const GROWTH_ON_FULL_DISK = 1.25
/** The client of the requests that cancel lost items. No real client has this id. */
const OWN_CLIENT = -1
const READING = 'reading the scheduled records'

interface Write {
  change: ScheduleChange
  items: readonly Uint8Array[]
}

/** Writes that share one append. */
interface Group {
  writes: Write[]
  bytes: number
  written: Promise<void>
}

type StorePort = Pick<SchedulerPort, 'openLog' | 'onFailed' | 'sooner' | 'freeBytes'>

/** Returns undefined if the item is not pending, or if the log has lost it. */
export type ItemReader = (id: number) => Promise<StoredItem | undefined>

/** Whether a read failed on corrupt or missing records. A pending item can be missing if a repair removed it and the log was then trimmed. */
export const isDamage = (error: unknown): boolean =>
  /^(SEGMENT_CORRUPT|OFFSET_OUT_OF_RANGE)$/.test(systemErrorCode(error))

/** Resolves to undefined if the read fails on damage. */
export const unlessDamaged = <Item>(reading: Promise<Item>): Promise<Item | undefined> =>
  reading.catch((error) => (isDamage(error) ? undefined : Promise.reject(error)))

const storedBytes = (value: Uint8Array): number => value.length + RECORD_HEADER_BYTES

/**
 * Stores the schedule's state in its log. Values stay on disk. Checkpoints bound the replay at a restart, and pending items are copied from
 * the start of the log to its end so that it can be trimmed. After any failed write the store is unusable, and its successor replays the
 * log.
 *
 * Invariants: `state` reflects exactly the entries below `#next`, which are durable; `state.cleanedTo <= #checkpoint`.
 */
export class ScheduleStore {
  state = new ScheduleState()
  readonly #port: StorePort
  readonly #log: ScheduleLog
  readonly #slackBytes: number
  readonly #onFailed: (error: Error) => void
  /** Serializes appends and checkpoints. */
  readonly #inOrder = inOrder()
  #next: number
  #checkpoint: number | null = null
  /** The size of the checkpoint, and of the records written after it. */
  #checkpointBytes = 0
  #tailBytes = 0
  /** Whether a corrupt pending item at the start of the log blocks trimming. Trimming is retried after the next checkpoint. */
  #isTrimBlocked = false
  /** Set once a replay has lost something. A checkpoint spares the next one that work and the report. */
  #hasLost = false
  /** Whether the last new items were refused for lack of disk space. */
  #isDiskFull = false
  #hasCleaned = false
  /** The size of the items that `write` has accepted, and that are not durable yet. */
  #unwrittenBytes = 0
  #gathering: Group | undefined
  #maintaining: Promise<void> | undefined
  /** Set once the store has failed or closed. Further writes throw this error. */
  #ended: Error | undefined

  private constructor(port: StorePort, log: ScheduleLog, onFailed: (error: Error) => void) {
    this.#port = port
    this.#log = log
    this.#next = log.next
    this.#slackBytes = Math.max(port.sooner?.(SLACK_BYTES) ?? SLACK_BYTES, SLACK_BYTES_MIN)
    this.#onFailed = onFailed
  }

  get history(): History {
    return this.#log.history
  }

  /** Opens the log and replays it. `onFailed` is called at most once, and only after `open` has resolved. */
  static async open(port: StorePort, onFailed: (error: Error) => void): Promise<ScheduleStore> {
    const log = await port.openLog()
    const store = new ScheduleStore(port, log, onFailed)
    try {
      await store.#replay()
    } catch (error) {
      await log.close()
      throw error
    }
    return store
  }

  async #replay(): Promise<void> {
    const { first, gaps } = this.#log
    // Trimming removes only whole segments, so the predecessor of a damaged checkpoint usually still exists.
    const floor = gaps === undefined ? first : 0
    let lost: LostRange[] | undefined
    for (let end = this.#next; lost === undefined; end = this.#checkpoint!) {
      const found = await this.#findCheckpoint(floor, end)
      this.#checkpoint = found !== null && found >= floor ? found : null
      lost = await this.#replayFrom(this.#checkpoint)
    }
    if (gaps !== undefined && this.#checkpoint === null && first > 0) lost.unshift([0, first])
    const hasLostItems = gaps?.some((range) => this.#itemsIn(range).length > 0)
    if (lost.length > 0 || hasLostItems || this.state.cleanedTo < first) await this.#recount()
    if (lost.length === 0) return
    this.#hasLost = true
    const effect = 'the calls that scheduled, replaced or cancelled records there are undone; repeat them'
    this.#port.onFailed(READING, lostRangeError(SCHEDULE_TOPIC, spanOf(lost), effect))
  }

  /** Builds a new state, and resolves to the gaps that it has passed, or to undefined if the checkpoint has one. */
  async #replayFrom(checkpoint: number | null): Promise<LostRange[] | undefined> {
    const state = new ScheduleState()
    this.state = state
    this.#checkpointBytes = 0
    this.#tailBytes = 0
    const lost: LostRange[] = []
    let isRestoring = checkpoint !== null
    const visit = (value: Uint8Array, offset: number): void => {
      const entry = decodeEntry(value, offset)
      if (isRestoring) this.#checkpointBytes += storedBytes(value)
      else this.#tailBytes += storedBytes(value)
      if (entry !== undefined && isChange(entry)) state.apply(entry, offset)
      // Ignore parts after the checkpoint's `end`: they belong to a later checkpoint that was never completed.
      else if (entry !== undefined && isRestoring) {
        state.restore(entry)
        isRestoring = entry.type !== 'end'
      }
      state.logBytes += storedBytes(value)
    }
    for (let from = checkpoint ?? this.#log.first; ;) {
      const gap = await this.#scanToGap(from, this.#next, visit)
      if (gap === undefined) return lost
      if (isRestoring) return undefined
      lost.push(gap)
      from = gap[1]
      state.skip(from)
    }
  }

  /** For a read-only store: applies the entries that the writer has appended below `next`. If this rejects, open a new store. */
  async follow(next: number): Promise<void> {
    const gap = await this.#scanToGap(this.#next, next, (value, offset) => {
      const entry = decodeEntry(value, offset)
      if (entry !== undefined && isChange(entry)) this.state.apply(entry, offset)
    })
    if (gap !== undefined) throw lostRangeError(SCHEDULE_TOPIC, gap)
    this.#next = next
  }

  /** Reads the whole log after a loss, to correct the sizes. Drops the pending items that it no longer has, so that they do not block the rest. */
  async #recount(): Promise<void> {
    const { state } = this
    const first = Math.max(this.#log.first, state.cleanedTo)
    const byCreation = this.#byCreation()
    const intact = new Set<number>()
    state.logBytes = 0
    for (const pending of state.targets.values()) pending.bytes = 0
    await this.#scan(first, this.#next, (value, offset) => {
      state.logBytes += storedBytes(value)
      if (!isItem(value)) return
      const item = decodeItem(value)
      const id = item.id ?? offset
      const pending = byCreation.get(item.createdMs)?.find(({ due }) => due.get(id) !== undefined)
      if (pending === undefined) return
      // Any copy will do, even if its entry is lost.
      if (id !== offset) pending.offsets.set(id, offset)
      if (!intact.has(id)) pending.bytes += itemBytes(item)
      intact.add(id)
      this.#dropReplaced(pending, id, item)
    })
    for (const [topic, count] of state.dropLost(first, intact)) {
      this.#hasLost = true
      this.#reportDropped(topic, count, first)
    }
  }

  /** An item whose name is the generated id of an earlier one has replaced that, as by a pause. The entry that removed it may be lost. */
  #dropReplaced(pending: TopicSchedule, id: number, { name }: StoredItem): void {
    const [earlier, epoch] = parseScheduleId(name ?? '')
    if (epoch !== null && earlier < id && isSameRecord(this.history, earlier, epoch)) pending.remove(earlier)
  }

  #reportDropped(topic: string, count: number, offset: number): void {
    const message = `${SCHEDULE_TOPIC} has lost ${count} pending records of topic ${topic}; schedule those again`
    this.#port.onFailed(READING, new WalrusError('SEGMENT_CORRUPT', message, { offset }))
  }

  #itemsIn([from, to]: LostRange): [pending: TopicSchedule, ids: number[]][] {
    return [...this.state.targets.values()].flatMap((pending) => {
      const ids = pending.due.items().ids.filter((id) => pending.offsetOf(id)! >= from && pending.offsetOf(id)! < to)
      return ids.length === 0 ? [] : [[pending, [...ids]]]
    })
  }

  /** Cancels and reports the pending items in a gap that a read has found. */
  async dropLost(range: LostRange): Promise<void> {
    const writes = this.#itemsIn(range).map(([{ target }, cancels]) => {
      this.#reportDropped(target.topic, cancels.length, range[0])
      return this.write({ type: 'request', target, client: OWN_CLIENT, request: 0, dueMs: [], cancels, bytes: 0 })
    })
    await Promise.all(writes)
  }

  #byCreation(): Map<number, TopicSchedule[]> {
    const byCreation = new Map<number, TopicSchedule[]>()
    for (const pending of this.state.targets.values())
      byCreation.set(pending.target.createdMs, [...(byCreation.get(pending.target.createdMs) ?? []), pending])
    return byCreation
  }

  /** Finds a checkpoint by reading the last entry in [floor, end), which stores its offset. Normally that is the last record. */
  async #findCheckpoint(floor: number, end: number): Promise<number | null> {
    for (let span = 1; end > floor; end -= span, span *= 8) {
      let checkpoint: number | null | undefined
      await this.#scan(Math.max(end - span, floor), end, (value, offset) => {
        const entry = decodeEntry(value, offset)
        if (entry !== undefined) checkpoint = entry.checkpoint
      })
      if (checkpoint !== undefined) return checkpoint
    }
    return null
  }

  /** Visits the values around the gaps. */
  async #scan(from: number, end: number, visit: (value: Uint8Array, offset: number) => void): Promise<void> {
    for (let next = from; next < end;) next = (await this.#scanToGap(next, end, visit))?.[1] ?? end
  }

  /** Stops at the first gap, and resolves to it. Trimmed records that are unreadable count as a gap. */
  async #scanToGap(
    from: number,
    end: number,
    visit: (value: Uint8Array, offset: number) => void,
  ): Promise<LostRange | undefined> {
    const { first } = this.#log
    for (let next = from; next < end;) {
      try {
        next = visitValues(SCHEDULE_TOPIC, await this.#log.read(next, STEP_BYTES, true), next, end, visit)
      } catch (error) {
        const gap = lostRangeOf(error)
        if (gap !== undefined) return gap
        if (next < first && isDamage(error)) return [next, first]
        throw error
      }
    }
    return undefined
  }

  /** Rejects with `DISK_FULL` if new items of this size would leave too little space for cancellations, checkpoints and copies. */
  async requireRoom(bytes: number): Promise<void> {
    if (this.state.logBytes + this.#unwrittenBytes + bytes < (this.#port.sooner?.(KEPT_BYTES_MIN) ?? KEPT_BYTES_MIN))
      return
    const freeBytes = (await this.#port.freeBytes?.()) ?? Number.POSITIVE_INFINITY
    const { logBytes, checkpointBytes } = this.state
    const addedBytes = this.#unwrittenBytes + bytes
    this.#isDiskFull = freeBytes - addedBytes < reserveBytes(logBytes + addedBytes) + 2 * checkpointBytes
    if (!this.#isDiskFull) return
    this.maintain()
    throw noRoomError(SCHEDULE_TOPIC, 'cancel scheduled records')
  }

  /** Resolves when the change is durable and applied to `state`. `items` are the items that it adds or moves. */
  write(change: ScheduleChange, items: readonly Uint8Array[] = []): Promise<void> {
    const bytes = items.reduce((sum, { length }) => sum + length, 0)
    if (this.#gathering === undefined || this.#gathering.bytes + bytes > STEP_BYTES) {
      const group: Group = { writes: [], bytes: 0, written: this.#inOrder(() => this.#flush(group)) }
      this.#gathering = group
    }
    this.#gathering.writes.push({ change, items })
    this.#gathering.bytes += bytes
    this.#unwrittenBytes += bytes
    return this.#gathering.written
  }

  async #flush(group: Group): Promise<void> {
    if (this.#gathering === group) this.#gathering = undefined
    const values: Uint8Array[] = []
    const offsets = group.writes.map(({ change, items }) => {
      for (const item of items) values.push(item)
      const at = this.#next + values.length
      values.push(encodeEntry({ ...change, at, checkpoint: this.#checkpoint }))
      return at
    })
    await this.#append(values)
    this.#unwrittenBytes -= group.bytes
    for (const [index, { change }] of group.writes.entries()) this.state.apply(change, offsets[index])
    this.maintain()
  }

  async #append(values: readonly Uint8Array[]): Promise<void> {
    if (this.#ended !== undefined) throw this.#ended
    const batches: Uint8Array[][] = []
    let [batchBytes, bytes] = [Number.POSITIVE_INFINITY, 0]
    for (const value of values) {
      if (batchBytes + value.length > BATCH_BYTES) {
        batches.push([])
        batchBytes = 0
      }
      batches.at(-1)!.push(value)
      batchBytes += storedBytes(value)
      bytes += storedBytes(value)
    }
    try {
      const next = await this.#log.append(batches)
      if (next !== this.#next + values.length)
        throw new WalrusError(
          'ASK_TIMEOUT',
          `a late write of an earlier scheduler has reached ${SCHEDULE_TOPIC}; retry`,
        )
      this.#next = next
    } catch (error) {
      this.#fail(error as Error)
      throw error
    }
    this.state.logBytes += bytes
    this.#tailBytes += bytes
  }

  /** Returns a reader for one target's items. It caches its reads, which often contain the next items too. */
  reader(pending: TopicSchedule): ItemReader {
    const values = new Map<number, Uint8Array>()
    let cachedBytes = 0
    const read: ItemReader = async (id) => {
      const offset = pending.offsetOf(id)
      if (offset === undefined) return undefined
      if (!values.has(offset)) {
        if (cachedBytes > CACHE_BYTES) {
          values.clear()
          cachedBytes = 0
        }
        try {
          const batches = await this.#log.read(offset, LOOKUP_BYTES)
          cachedBytes += batches.length
          visitValues(SCHEDULE_TOPIC, batches, 0, this.#next, (value, at) => values.set(at, value))
        } catch (error) {
          if (pending.offsetOf(id) === offset) throw error
        }
        // The item was moved during the read, and its old offset may have been trimmed.
        if (pending.offsetOf(id) !== offset) return read(id)
      }
      const value = values.get(offset)
      return value && decodeItem(value)
    }
    return read
  }

  /** Starts the checkpoints and trims that are due. */
  maintain(): void {
    if (this.#maintaining !== undefined || this.#nextTask() === undefined) return
    const run = async (): Promise<void> => {
      for (let task = this.#nextTask(); task !== undefined; task = this.#nextTask())
        await (task === 'checkpoint' ? this.#inOrder(() => this.#writeCheckpoint()) : this.#clean())
    }
    this.#maintaining = run()
      .catch((error) => this.#fail(error))
      .finally(() => {
        this.#maintaining = undefined
      })
  }

  /** Picks the next task. To bound write amplification, checkpoints add at most 50% to the bytes written, and copying adds about 100%. */
  #nextTask(): 'checkpoint' | 'clean' | undefined {
    if (this.#ended !== undefined) return undefined
    const { logBytes, pendingBytes, checkpointBytes, cleanedTo } = this.state
    if (this.#hasLost && !this.state.hasUnchecked) return 'checkpoint'
    if (this.#tailBytes > Math.max(2 * checkpointBytes, this.#slackBytes)) return 'checkpoint'
    const growth = this.#isDiskFull ? GROWTH_ON_FULL_DISK : GROWTH
    if (this.#isTrimBlocked || logBytes <= growth * pendingBytes + 4 * checkpointBytes + this.#slackBytes)
      return undefined
    return cleanedTo < (this.#checkpoint ?? 0) ? 'clean' : 'checkpoint'
  }

  async #writeCheckpoint(): Promise<void> {
    const begin = this.#next
    const { logBytes } = this.state
    let values: Uint8Array[] = []
    let bytes = 0
    for (const part of this.state.checkpoint()) {
      const value = encodeEntry({ ...part, at: this.#next + values.length, checkpoint: this.#checkpoint })
      values.push(value)
      bytes += value.length
      if (bytes < STEP_BYTES) continue
      await this.#append(values)
      values = []
      bytes = 0
    }
    await this.#append([...values, encodeEntry({ type: 'end', at: this.#next + values.length, checkpoint: begin })])
    this.#checkpoint = begin
    this.#checkpointBytes = this.state.logBytes - logBytes
    this.#tailBytes = 0
    this.#isTrimBlocked = false
    this.#hasLost = false
  }

  /** Copies the pending items among the log's first records to its end, and trims those records. */
  async #clean(): Promise<void> {
    const from = Math.max(this.state.cleanedTo, this.#log.first)
    // The previous scheduler may have ended between a copy and its trim, and this copy may need that space.
    if (!this.#hasCleaned && from > this.#log.first) await this.#log.trim(from)
    this.#hasCleaned = true
    try {
      await this.#copyFrom(from)
    } catch (error) {
      if (!isDamage(error)) throw error
      const gap = lostRangeOf(error)
      if (gap !== undefined) await this.dropLost(gap)
      await this.#skipDamage(from, error as Error)
    }
  }

  async #copyFrom(from: number): Promise<void> {
    const batches = await this.#log.read(from, STEP_BYTES, true)
    const byCreation = this.#byCreation()
    const moves = new Map<TopicSchedule, { ids: number[]; copies: Uint8Array[] }>()
    let bytes = 0
    const cleanedTo = visitValues(SCHEDULE_TOPIC, batches, from, this.#checkpoint!, (value, offset) => {
      bytes += storedBytes(value)
      if (!isItem(value)) return
      const item = decodeItem(value)
      const id = item.id ?? offset
      const pending = byCreation.get(item.createdMs)?.find((candidate) => candidate.offsetOf(id) === offset)
      if (pending === undefined) return
      if (!moves.has(pending)) moves.set(pending, { ids: [], copies: [] })
      moves.get(pending)!.ids.push(id)
      moves.get(pending)!.copies.push(encodeItem({ ...item, id }))
    })
    await this.#trim(
      { type: 'moved', items: [...moves].map(([{ target }, { ids }]) => [target, ids]), cleanedTo, bytes },
      [...moves.values()].flatMap(({ copies }) => copies),
    )
  }

  /** Trims corrupt records, but stops at a pending item, which a repair or another replica may still restore. */
  async #skipDamage(from: number, damage: Error): Promise<void> {
    let end = this.#checkpoint!
    for (const pending of this.state.targets.values()) {
      for (const id of pending.due.items().ids) {
        const offset = pending.offsetOf(id)!
        if (offset >= from && offset < end) end = offset
      }
    }
    if (end > from) return this.#trim({ type: 'moved', items: [], cleanedTo: end, bytes: 0 }, [])
    this.#isTrimBlocked = true
    this.#port.onFailed(`trimming ${SCHEDULE_TOPIC} past a pending record`, damage)
  }

  async #trim(change: Extract<ScheduleChange, { type: 'moved' }>, copies: readonly Uint8Array[]): Promise<void> {
    // The size of corrupt records is unknown, so correct the byte count when everything before the checkpoint is trimmed.
    const isAll = change.cleanedTo === this.#checkpoint
    const bytes = isAll ? this.state.logBytes - this.#checkpointBytes - this.#tailBytes : change.bytes
    await this.write({ ...change, bytes }, copies)
    await this.#log.trim(change.cleanedTo)
  }

  #fail(error: Error): void {
    if (this.#ended !== undefined) return
    this.#ended = error
    this.#onFailed(error)
  }

  /** Waits for the append in progress, and rejects all others. */
  async close(): Promise<void> {
    this.#ended ??= closedError()
    await this.#maintaining
    await this.#inOrder(() => this.#log.close())
  }
}
