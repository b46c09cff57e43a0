import { assert, shown, systemErrorCode, WalrusError } from '@walrus-log/core'
import { jobHeaderError } from '../../common/job-headers.js'
import { INDEXED_JOBS_MAX, JOBS_MAX, type JobRecord, type QueueLog, type QueuePort } from '../../common/queue.js'
import { GarbageMarks } from './garbage-marks.js'
import { JobLookup } from './job-lookup.js'
import {
  DONE,
  FREE,
  ID_HASH,
  isOverdue,
  NOTE_AT,
  NUMBER,
  PAGE_ROWS,
  RECORD_AT,
  RUNNING,
  STORED_ROW_BYTES,
  type TablePart,
  TIME_MS,
  TRIES,
  WAITING,
} from './job-table.js'
import { encodeEntry, itemsOf, LOST_NOTE, newJobOf, type Offer, type Row } from './queue-format.js'
import { LOOKUP_BYTES, type QueueRecords, SCAN_BYTES, type Scanned } from './queue-records.js'
import { type Duplicates, QueueReplay } from './queue-replay.js'
import { QueueRoom } from './queue-room.js'
import { Changes, QueueState } from './queue-state.js'

/** The log is not shortened until it has this much garbage. It is trimmed in steps of half as much. */
const SLACK_BYTES = 16 * 1024 * 1024
/** With less slack, the entries of one cleaning would cause the next. */
const SLACK_BYTES_MIN = 8192
/** An estimate of a job's share of the rows and checkpoints. */
const ROWS_BYTES = 3 * STORED_ROW_BYTES
/** On a full disk, the slack is this share of the reserve. */
const SHORT_SLACK_SHARE = 1 / 16
/** On a full disk, cleaning is behind once the garbage exceeds this share of the reserve. */
const BEHIND_SHARE = 2 * SHORT_SLACK_SHARE
/** What cleaning may need of the reserve before a trim refills it: copies of a whole segment's jobs, and a margin. */
const SEGMENT_COPIES_BYTES = 10 * 1024 * 1024
/** The same with room for the results of those jobs, which are copied with them. */
const COPYING_BYTES_MAX = 18 * 1024 * 1024
/** What a copy takes at most beside the job's own bytes, and an entry beside its rows. */
const COPY_BYTES = 64
const ENTRY_BYTES = 256
/** How long cleaning pauses at damage that it may not skip. */
const DAMAGE_PAUSE_MS = 10_000
/** A checkpoint is written once a replay would apply this many items after the last one, and an eighth as many as there are jobs. */
const TAIL_ITEMS = 120_000
/** A checkpoint must write this many rows for each item that arrives meanwhile, so that a busy queue does not outrun it. Its own parts count too. */
const ROWS_PER_ITEM = 12
/** An entry with more pages would not fit into a reader's window. */
const PART_PAGES_MAX = 3
/** A replay applies an item in about the time in which it reads this much. */
const ITEM_BYTES = 1024
/** An entry is written after this many items, even if nothing has changed, so that a replay soon finds the last one. */
const UNCOVERED_ITEMS = 4096
/** With more waiting jobs, new ones are not cached, because they will not start soon. */
const CACHED_JOBS_MAX = 4096

export type StorePort = Pick<QueuePort, 'clock' | 'sooner' | 'jobsMax'> & {
  onFailed(what: string, error: Error): void
  /** Called when `hasWork` may have become true. */
  onTrimmed(): void
}

/**
 * Keeps a `QueueState` in its log. Checkpoints bound the replay, and old jobs are copied forward so that the log can be trimmed. After a failure it
 * is unusable. Call one method at a time; only `catchUp` and reads may run beside a `commit`.
 *
 * Invariants: `state` reflects the records below `seen`; `#cleanedTo <= seen`; no job's record or note is below `#cleanedTo`.
 */
export class QueueStore {
  state: QueueState
  seen: number
  readonly records: QueueRecords
  readonly lookup: JobLookup
  readonly room: QueueRoom
  /** The last entry's. */
  offer: Offer | null
  /** The first job record since the last entry, and whether the offer applies to it. */
  offered: { job: number; isValid: boolean } | undefined
  /** Set if the index has no room for the record at `seen`. */
  isFull = false
  readonly #log: QueueLog
  readonly #port: StorePort
  readonly #duplicates: Duplicates
  readonly #slackBytesMax: number
  readonly #tailItemsMax: number
  readonly #jobsMax: number
  /** The offset of the last entry. A later one in the log is another service's. */
  #entryAt: number
  /** The changes in the entry that is being written. */
  #writing: Changes | undefined
  #written: { offset: number; bytes: number; trims: boolean } | undefined
  #cleanedTo: number
  #logBytes: number
  /** The part of `#logBytes` that is below `end`. The size of damaged records is not known, so it is what remains once cleaning is there. */
  #uncleaned: { end: number; bytes: number } | undefined
  /** Cleaned, but not trimmed yet. */
  #cleanedBytes = 0
  #trimming: Promise<void> | undefined
  readonly #copies = new Map<number, JobRecord>()
  /** A running job whose record is damaged. Cleaning waits for it. */
  #cleaningAwaits = -1
  readonly #marks: GarbageMarks
  /** Whether the last step of cleaning has copied no job, so that the next one may not either. */
  #wasGarbage = true
  /** When cleaning last met damage that it may not skip. */
  #damagedMs: number | undefined
  /** On a full disk: the garbage and the room when cleaning last found its next step too costly. */
  #declined: { garbageBytes: number; roomBytes: number } | undefined
  #replayFrom: number
  /** The work of a replay since the last checkpoint began, and since the last entry. */
  #tailItems: number
  #uncoveredItems = 0
  #hasWarnedOfHeader = false
  #checkpoint: { from: number; slot: number } | undefined

  private constructor(log: QueueLog, port: StorePort, replay: QueueReplay) {
    const { head } = replay
    const sooner = port.sooner ?? ((amount: number) => amount)
    this.#log = log
    this.#port = port
    this.room = new QueueRoom(log.reserve)
    this.#slackBytesMax = Math.max(sooner(SLACK_BYTES), SLACK_BYTES_MIN)
    this.#marks = new GarbageMarks(this.#slackBytesMax / 16)
    this.#tailItemsMax = Math.max(sooner(TAIL_ITEMS), 16)
    this.#jobsMax = port.jobsMax ?? INDEXED_JOBS_MAX
    this.state = new QueueState(replay.table, head.settings, head.startedMs, port.clock.dateMs())
    this.records = replay.records
    this.lookup = new JobLookup(log, replay.records)
    this.#duplicates = replay.duplicates
    this.#entryAt = replay.entryAt
    this.#cleanedTo = Math.max(head.cleanedTo, log.first)
    this.seen = Math.max(head.seen, this.#cleanedTo)
    this.#logBytes = head.logBytes
    // Earlier services may have left any amount, so the first cleaning trims. Otherwise short-lived services never would.
    if (this.#cleanedTo > log.first) this.#cleanedBytes = this.#slackBytes / 2 - 1
    this.offer = head.offer
    this.#replayFrom = head.replayFrom
    // After damage, a new checkpoint spares the next replay the whole log.
    this.#tailItems = replay.damage.length > 0 ? Number.POSITIVE_INFINITY : replay.items
  }

  static async open(log: QueueLog, port: StorePort): Promise<QueueStore> {
    const replay = await QueueReplay.run(log, false)
    const store = new QueueStore(log, port, replay)
    for (const [from, to] of replay.damage) store.#reportDamage(from, to)
    if (log.first > Math.max(replay.head.cleanedTo, replay.head.replayFrom))
      store.#reportDamage(replay.head.cleanedTo, log.first)
    await store.catchUp(false)
    // The earlier service may have handed this job out before it wrote the next entry.
    const { offer, offered, state } = store
    const slot = offered?.isValid ? state.table.slotOf(offered.job) : -1
    if (offer !== null && slot >= 0) state.start(slot, [...offer, false], port.clock.dateMs())
    return store
  }

  #reportDamage(from: number, to: number): void {
    const message = `offsets ${from} to ${to - 1} are damaged or missing, so jobs that were added there are lost, and others may run again; run 'walrus verify'`
    this.#port.onFailed('reading', new WalrusError('SEGMENT_CORRUPT', message, { offset: from }))
  }

  /** Admits the jobs that were acknowledged before the call. Beside a `commit`, it stops at the first one that needs an entry. */
  async catchUp(hasWorkers: boolean): Promise<void> {
    const end = await this.#log.end()
    if (this.seen >= end || (this.isFull && this.state.table.size >= this.#jobsMax)) return
    const nowMs = this.#port.clock.dateMs()
    let isStopped = false
    this.isFull = false
    const visitor = {
      visit: (record: Scanned): boolean => {
        isStopped = record.isEntry ? !this.#isOwn(record.offset) : !this.#maybeAdmit(record, hasWorkers, nowMs)
        if (!isStopped) this.#count(record.offset, record.bytes)
        return !isStopped
      },
      onDamage: (from: number, to: number): void => this.#reportDamage(from, to),
    }
    while (this.seen < end && !isStopped)
      this.seen = await this.records.scan(this.seen, end, end - this.seen > 64 ? SCAN_BYTES : LOOKUP_BYTES, visitor)
    assert(this.seen >= end || this.isFull || this.#writing !== undefined, 'a turn sees all acknowledged jobs')
  }

  #isOwn(offset: number): boolean {
    if (offset <= this.#entryAt) return true
    if (this.#writing !== undefined) return false
    throw new WalrusError('ASK_TIMEOUT', 'a late entry of an earlier service has reached the queue; retry')
  }

  #maybeAdmit(record: Scanned, hasWorkers: boolean, nowMs: number): boolean {
    const { state } = this
    this.isFull = state.table.size >= this.#jobsMax
    if (this.isFull) return false
    const isKept =
      hasWorkers && state.counts[WAITING] < CACHED_JOBS_MAX && record.bytes < SCAN_BYTES && this.lookup.hasRoom
    const [stored, headers] = record.job(isKept)
    const job = newJobOf(record.offset, stored, headers)
    // A successor that lacks the entry in flight must come to the same decision.
    if (this.#writing !== undefined && (this.#writing.freedIds.has(job.idHash[0]) || state.find(job.idHash) >= 0))
      return false
    if (this.#writing !== undefined && isOverdue(job)) return false
    const slot = state.admit(job, nowMs)
    if (stored[2] !== null && slot >= 0) this.#checkHeader(stored[0], headers)
    // A successor must be able to start the job in the last entry's state.
    this.offered ??= { job: job.number, isValid: slot >= 0 && !this.hasChanges && state.isStartable(slot) }
    if (slot < 0) this.#duplicates.add(job.number)
    else this.lookup.onAdmitted(state.table, slot, record, isKept ? stored : undefined)
    return true
  }

  /** An append refuses such a header, but other clients and earlier releases do not. */
  #checkHeader(id: string, headers: Record<string, unknown>): void {
    const error = this.#hasWarnedOfHeader ? undefined : jobHeaderError(headers, true)
    if (error === undefined) return
    this.#hasWarnedOfHeader = true
    const message = `job ${shown(id)} runs without an invalid option, and so may later ones: ${error.message}`
    this.#port.onFailed('reading a job of', new WalrusError('INVALID_ARGUMENT', message, { field: 'headers' }))
  }

  #count(offset: number, bytes: number): void {
    this.#marks.count(offset, bytes)
    const items = 1 + Math.floor(bytes / ITEM_BYTES)
    this.#logBytes += bytes
    this.#tailItems += items
    this.#uncoveredItems += items
  }

  /** Whether the record at this offset became a job; null if that is not known. */
  isNew(offset: number): boolean | null {
    if (this.state.table.slotOf(offset) >= 0) return true
    if (this.#duplicates.has(offset)) return false
    return offset >= this.#duplicates.knownFrom && offset < this.seen ? true : null
  }

  /** Beside a `commit`: whether the record at this offset is a job, whatever becomes of the entry. */
  isSurelyNew(offset: number): boolean {
    const slot = this.state.table.slotOf(offset)
    return slot >= 0 && !this.#writing!.freedIds.has(this.state.table.int(slot, ID_HASH))
  }

  /** The records below this offset may be gone. */
  get cleanedTo(): number {
    return this.#cleanedTo
  }

  /** The jobs as a share of those at which `add` is refused. */
  get fill(): number {
    return ((INDEXED_JOBS_MAX / JOBS_MAX) * this.state.table.size) / this.#jobsMax
  }

  /** Call at the start of a turn. On a full disk, a checkpoint would only use up the reserve, and the done jobs stop growing. */
  updateRoom(): void {
    const { room, state } = this
    room.update(state.table)
    if (!room.isShort) {
      state.doneBytesMax = Number.POSITIVE_INFINITY
      this.#declined = undefined
      return
    }
    if (state.doneBytesMax === Number.POSITIVE_INFINITY)
      state.doneBytesMax = Math.max(state.finishedBytes[DONE], room.bytes / 4)
    if (this.#checkpoint !== undefined) this.#tailItems = Number.POSITIVE_INFINITY
    this.#checkpoint = undefined
  }

  get #slackBytes(): number {
    return Math.min(this.#slackBytesMax, Math.max(Math.floor(SHORT_SLACK_SHARE * this.room.bytes), SLACK_BYTES_MIN))
  }

  /** Whether space is about to be freed. */
  get isFreeing(): boolean {
    return this.isCleaningDue || this.#isTrimDue || this.#trimming !== undefined
  }

  /** Whether another turn has work, even if nothing happens. */
  get hasWork(): boolean {
    return this.isCommitDue || this.isCleaningDue || (this.isFull && this.state.table.size < this.#jobsMax)
  }

  /** Whether a `commit` is needed before anything is answered. */
  get hasChanges(): boolean {
    return !this.state.changes.isEmpty
  }

  /** Whether the store needs a `commit` for itself. */
  get isCommitDue(): boolean {
    if (this.room.isExhausted) return false
    const isOfferUsed = this.offer !== null && this.offered !== undefined
    return isOfferUsed || this.#uncoveredItems >= UNCOVERED_ITEMS || this.#isCheckpointDue || this.#isTrimDue
  }

  get #isCheckpointDue(): boolean {
    if (this.room.isShort) return false
    return this.#checkpoint !== undefined || this.#tailItems > Math.max(this.#tailItemsMax, this.state.table.size / 8)
  }

  /** Whether further parts should be written before the next turn. */
  get isCheckpointBehind(): boolean {
    return this.#checkpoint !== undefined && this.#checkpoint.slot < ROWS_PER_ITEM * this.#tailItems
  }

  get #isTrimDue(): boolean {
    return this.#cleanedBytes >= this.#slackBytes / 2 && this.#trimming === undefined && !this.room.isExhausted
  }

  /** Writes all changes as one record, which is atomic. Encodes them before it returns. */
  async commit(offer: Offer | null): Promise<void> {
    assert(this.#writing === undefined, 'one entry is written at a time')
    const { state, seen } = this
    const { table } = state
    const part = this.#isCheckpointDue ? this.#nextPart() : null
    const { changes } = state
    const { removed, duplicates } = changes
    const rows: Row[] = []
    for (const [number, note] of changes.jobs) {
      const slot = table.slotOf(number)
      const row: Row = [
        number,
        table.storedStateOf(slot),
        table.int(slot, TRIES),
        table.crashesOf(slot),
        table.double(slot, TIME_MS),
        table.leases.get(number) ?? null,
      ]
      if (note !== undefined) row[6] = note
      if (this.#copies.has(number)) row[7] = this.#copies.get(number)
      rows.push(row)
    }
    const [cleanedTo, trims] = [this.#cleanedTo, this.#isTrimDue]
    const { startedMs, given: settings } = state
    const [logBytes, replayFrom, jobs] = [this.#logBytes, this.#replayFrom, table.size]
    const batch = encodeEntry(
      { seen, cleanedTo, logBytes, replayFrom, jobs, startedMs, settings, offer, part, rows, removed, duplicates },
      this.#port.clock.dateMs(),
    )
    this.#writing = changes
    state.changes = new Changes()
    this.#copies.clear()
    this.offer = offer
    this.offered = undefined
    this.#uncoveredItems = 0
    this.#tailItems += itemsOf({ rows, removed, duplicates })
    // A power failure must not keep the trim, and lose the copies.
    const offset = await this.#log.append(batch, trims)
    for (const [number, , , , , , note, copy] of rows) {
      if (note !== undefined) table.setDouble(table.slotOf(number), NOTE_AT, note === null ? -1 : offset)
      if (copy !== undefined) table.setDouble(table.slotOf(number), RECORD_AT, offset)
    }
    this.lookup.onWritten(table, rows)
    this.#written = { offset, bytes: batch.length, trims }
  }

  /** Call when a `commit` has resolved, and no `catchUp` or read is running. A read may still want a record that the entry has copied. */
  finishCommit(): void {
    const { offset, bytes, trims } = this.#written!
    if (trims) this.#trim(this.#cleanedTo)
    this.#entryAt = offset
    this.#writing = undefined
    // Unless a job has arrived meanwhile, there is nothing to read.
    if (offset !== this.seen) return
    this.seen++
    this.#count(offset, bytes)
  }

  /** The last part is followed by the leases, which parts do not have. */
  #nextPart(): TablePart {
    const { table } = this.state
    if (this.#checkpoint === undefined) this.#tailItems = 0
    const checkpoint = this.#checkpoint ?? { from: this.seen, slot: 0 }
    const pages = this.#copies.size === 0 && this.isCheckpointBehind ? PART_PAGES_MAX : 1
    const part = table.dump(checkpoint.slot, pages)
    checkpoint.slot += pages * PAGE_ROWS
    this.#checkpoint = checkpoint.slot < table.slotsEnd ? checkpoint : undefined
    if (this.#checkpoint !== undefined) return part
    this.#replayFrom = checkpoint.from
    for (const number of table.leases.keys()) this.state.store(table.slotOf(number))
    return part
  }

  get isCleaningDue(): boolean {
    const { liveBytes, size, leases } = this.state.table
    if (this.#cleanedTo >= this.seen || leases.has(this.#cleaningAwaits) || this.room.isExhausted) return false
    if (this.#damagedMs !== undefined && Math.abs(this.#port.clock.dateMs() - this.#damagedMs) < DAMAGE_PAUSE_MS)
      return false
    if (!this.room.isShort) return this.#logBytes > 2 * (liveBytes + size * ROWS_BYTES) + this.#slackBytes
    if (this.#declined === undefined) return true
    const { garbageBytes, roomBytes } = this.#declined
    return Math.max(this.#garbageBytes - garbageBytes, this.room.bytes - roomBytes) > this.#stepBytes
  }

  /** Whether starts must wait for cleaning. Their results would use up the reserve before it has passed the backlog, and reached the garbage. */
  get isCleaningBehind(): boolean {
    const isLow = this.room.bytes < Math.min(2 * this.state.table.liveBytes, COPYING_BYTES_MAX)
    return isLow && this.#garbageBytes > this.room.bytes * BEHIND_SHARE && this.isCleaningDue
  }

  get #stepBytes(): number {
    return Math.min(SCAN_BYTES, Math.floor(this.#slackBytes / 4))
  }

  /** What copying all jobs forward would free at least. */
  get #garbageBytes(): number {
    const { liveBytes, size } = this.state.table
    return this.#logBytes - (liveBytes + size * COPY_BYTES) * (1 + ENTRY_BYTES / this.#stepBytes)
  }

  /** Makes the next entry copy the jobs among the log's first records, so that one old job does not keep all later records. */
  async clean(): Promise<void> {
    try {
      if (!this.#maybeSkipGarbage()) await this.#cleanStep()
    } catch (error) {
      // The damage may be in garbage, so the jobs go on, but nothing past it is trimmed until it has been repaired.
      if (systemErrorCode(error) !== 'SEGMENT_CORRUPT') throw error
      this.#copies.clear()
      this.#damagedMs = this.#port.clock.dateMs()
      this.#port.onFailed('trimming', error as Error)
    }
  }

  /** On a full disk, a step must free enough by itself, or lead to garbage that does. */
  #isWorthCopying(jobs: Iterable<number>, stepBytes: number): boolean {
    const { table } = this.state
    let freedBytes = stepBytes
    for (const job of jobs) freedBytes -= table.bytesOf(table.slotOf(job)) + COPY_BYTES
    return freedBytes >= this.#stepBytes / 2 || this.#garbageBytes > this.#slackBytes
  }

  /** A result may lie far behind its job's record, so that copying both costs much more than the trim frees. The other jobs need that room. */
  #expiresInsteadOfCopy(slot: number): boolean {
    const { table, changes, finishedBytes } = this.state
    // The result of a job that this turn has finished may be awaited.
    if (table.stateOf(slot) !== DONE || changes.jobs.has(table.double(slot, NUMBER))) return false
    const neededBytes = Math.min(2 * (table.liveBytes - finishedBytes[DONE]), SEGMENT_COPIES_BYTES)
    return this.room.spareBytes - table.bytesOf(slot) - COPY_BYTES < neededBytes
  }

  #decline(): void {
    this.#declined = { garbageBytes: this.#garbageBytes, roomBytes: this.room.bytes }
  }

  #maybeSkipGarbage(): boolean {
    const skipped = this.#marks.maybeSkip(this.state.table, this.#cleanedTo, this.#wasGarbage)
    if (skipped === undefined) return false
    this.#cleanedBytes += Math.max(this.#logBytes - skipped[1], 0)
    ;[this.#cleanedTo, this.#logBytes] = skipped
    this.#uncleaned = undefined
    this.#declined = undefined
    return true
  }

  async #cleanStep(): Promise<void> {
    const { state, records } = this
    const { table } = state
    const live = new Map<number, JobRecord>()
    const lost: number[] = []
    const uncleaned = this.#uncleaned ?? { end: this.seen, bytes: this.#logBytes }
    let [bytes, bytesLeft] = [0, uncleaned.bytes]
    const isAt = (number: number, offset: number): boolean => {
      const slot = table.slotOf(number)
      return slot >= 0 && table.double(slot, RECORD_AT) === offset
    }
    const visit = (record: Scanned): void => {
      const { offset } = record
      bytes += record.bytes
      if (offset < uncleaned.end) bytesLeft -= record.bytes
      if (!record.isEntry) return void (isAt(offset, offset) && live.set(offset, record.job(true)[0]))
      for (const row of record.entry().rows) if (row[7] !== undefined && isAt(row[0], offset)) live.set(row[0], row[7])
    }
    const onDamage = (from: number, to: number): void => {
      for (let slot = 0; slot < table.slotsEnd; slot++) {
        const at = table.double(slot, RECORD_AT)
        if (table.stateOf(slot) !== FREE && at >= from && at < to) lost.push(slot)
      }
      if (lost.length > 0) this.#reportDamage(from, to)
    }
    const next = await records.scan(this.#cleanedTo, this.seen, this.#stepBytes, { visit, onDamage })
    this.#wasGarbage = live.size === 0
    if (this.room.isShort && bytes > 0 && !this.#isWorthCopying(live.keys(), bytes)) return this.#decline()
    this.#declined = undefined
    const running = lost.find((slot) => table.stateOf(slot) === RUNNING)
    if (running !== undefined) {
      this.#cleaningAwaits = table.double(running, NUMBER)
      return
    }
    for (const slot of lost) state.remove(slot)
    let copiedBytes = 0
    const unchanged: number[] = []
    for (const [number, record] of live) {
      const slot = table.slotOf(number)
      if (this.#expiresInsteadOfCopy(slot)) {
        state.remove(slot)
        live.delete(number)
        continue
      }
      copiedBytes += table.bytesOf(slot)
      if (copiedBytes > this.#slackBytes / 4 && this.#copies.size > 0) break
      if (!this.room.spend(table.bytesOf(slot) + COPY_BYTES)) break
      if (state.changes.jobs.get(number) === undefined) unchanged.push(slot)
      this.#copies.set(number, record)
    }
    if (this.#copies.size === 0 && live.size > 0) return this.#decline()
    const notes = await this.lookup.notesOf(table, unchanged)
    for (const [index, slot] of unchanged.entries())
      state.store(slot, table.double(slot, NOTE_AT) < 0 ? null : (notes[index] ?? LOST_NOTE))
    // Small records can have large results. The next turn reads this step again, and copies the rest.
    if (this.#copies.size < live.size) return
    this.#cleanedTo = next
    this.#uncleaned = next < uncleaned.end ? { end: uncleaned.end, bytes: bytesLeft } : undefined
    this.#logBytes = next === this.seen ? 0 : this.#logBytes - bytes - (this.#uncleaned ? 0 : bytesLeft)
    this.#cleanedBytes += bytes
  }

  #trim(before: number): void {
    assert(before <= this.seen && this.#copies.size === 0, 'a trim passes no job that has yet to be copied')
    this.#cleanedBytes = 0
    // After a failure, the next trim catches up.
    this.#trimming = this.#log
      .trim(before)
      .catch((error) => this.#port.onFailed('trimming', error))
      .then(() => {
        this.#trimming = undefined
        this.room.isRefillDue = true
        this.#port.onTrimmed()
      })
  }

  /** Frees the memory of a backlog that has gone. Call it only between turns. */
  maybeShrink(): void {
    const { table, given, startedMs } = this.state
    if (!table.isSparse || this.#checkpoint !== undefined || this.hasChanges) return
    this.state = new QueueState(table.compacted(), given, startedMs, this.#port.clock.dateMs())
    this.lookup.onCompacted(table, this.state.table)
  }

  async close(): Promise<void> {
    await this.#trimming
  }
}
