import { assert, systemErrorCode } from '@walrus-log/core'
import type { JobRecord, QueueLog, QueuePort } from '../protocol/messages.js'
import { GarbageMarks } from './garbage-marks.js'
import type { JobLookup } from './job-lookup.js'
import { DONE, FREE, NOTE_AT, NUMBER, RECORD_AT, RUNNING, STORED_ROW_BYTES } from './job-table.js'
import { type EntryHead, LOST_NOTE, ROW_COPY, ROW_JOB } from './queue-format.js'
import { type QueueRecords, SCAN_BYTES, SCANNED_RECORD, type Scanned, type Visitor } from './queue-records.js'
import type { QueueRoom } from './queue-room.js'
import type { QueueState } from './queue-state.js'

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

/** What cleaning needs of a `QueueStore`. */
interface Cleaned {
  readonly state: QueueState
  readonly seen: number
  readonly records: QueueRecords
  readonly lookup: JobLookup
  readonly room: QueueRoom
}

export type CleanerPort = Pick<QueuePort, 'clock' | 'sooner'> & {
  onFailed(what: string, error: Error): void
  /** Called when a trim has ended. */
  onTrimmed(): void
}

/**
 * Copies a queue's oldest jobs forward, and trims its log. Call it only within a turn, and not beside a commit.
 *
 * Invariants: `cleanedTo <= seen`; no job's record or note is below `cleanedTo`, once the next entry has stored `copies`.
 */
export class QueueCleaner {
  /** See `EntryHead`. */
  cleanedTo: number
  logBytes: number
  /** For the next entry, by job. */
  readonly copies = new Map<number, JobRecord>()
  readonly #store: Cleaned
  readonly #room: QueueRoom
  readonly #log: QueueLog
  readonly #port: CleanerPort
  readonly #onDamage: Visitor['onDamage']
  readonly #slackBytesMax: number
  /** The part of `logBytes` that is below `end`. The size of damaged records is not known, so it is what remains once cleaning is there. */
  #uncleaned: { end: number; bytes: number } | undefined
  /** Cleaned, but not trimmed yet. */
  #cleanedBytes = 0
  #trimming: Promise<void> | undefined
  /** A running job whose record is damaged. Cleaning waits for it. */
  #awaitedJob = -1
  readonly #marks: GarbageMarks
  /** Whether the last step of cleaning has copied no job, so that the next one may not either. */
  #wasGarbage = true
  /** When cleaning last met damage that it may not skip. */
  #damagedMs: number | undefined
  /** On a full disk: the garbage and the room when cleaning last found its next step too costly. */
  #declined: { garbageBytes: number; roomBytes: number } | undefined

  constructor(store: Cleaned, log: QueueLog, head: EntryHead, port: CleanerPort, onDamage: Visitor['onDamage']) {
    this.#store = store
    this.#room = store.room
    this.#log = log
    this.#port = port
    this.#onDamage = onDamage
    this.#slackBytesMax = Math.max(port.sooner?.(SLACK_BYTES) ?? SLACK_BYTES, SLACK_BYTES_MIN)
    this.#marks = new GarbageMarks(this.#slackBytesMax / 16)
    this.cleanedTo = Math.max(head.cleanedTo, log.first)
    this.logBytes = head.logBytes
    // Earlier services may have left any amount, so the first cleaning trims. Otherwise short-lived services never would.
    if (this.cleanedTo > log.first) this.#cleanedBytes = this.#slackBytes / 2 - 1
  }

  /** Call for each record that the store sees, in order. */
  count(offset: number, bytes: number): void {
    this.#marks.count(offset, bytes)
    this.logBytes += bytes
  }

  /** Call at the start of a turn in which the disk has room. */
  onRoom(): void {
    this.#declined = undefined
  }

  get #slackBytes(): number {
    return Math.min(this.#slackBytesMax, Math.max(Math.floor(SHORT_SLACK_SHARE * this.#room.bytes), SLACK_BYTES_MIN))
  }

  /** Whether space is about to be freed. */
  get isFreeing(): boolean {
    return this.isDue || this.isTrimDue || this.#trimming !== undefined
  }

  get isTrimDue(): boolean {
    return this.#cleanedBytes >= this.#slackBytes / 2 && this.#trimming === undefined && !this.#room.isExhausted
  }

  get isDue(): boolean {
    const { liveBytes, size, leases } = this.#store.state.table
    if (this.cleanedTo >= this.#store.seen || leases.has(this.#awaitedJob) || this.#room.isExhausted) return false
    if (this.#damagedMs !== undefined && Math.abs(this.#port.clock.dateMs() - this.#damagedMs) < DAMAGE_PAUSE_MS)
      return false
    if (!this.#room.isShort) return this.logBytes > 2 * (liveBytes + size * ROWS_BYTES) + this.#slackBytes
    if (this.#declined === undefined) return true
    const { garbageBytes, roomBytes } = this.#declined
    return Math.max(this.#garbageBytes - garbageBytes, this.#room.bytes - roomBytes) > this.#stepBytes
  }

  /** Whether starts must wait for cleaning. Their results would use up the reserve before it has passed the backlog, and reached the garbage. */
  get isBehind(): boolean {
    const roomBytes = this.#room.bytes - this.#room.keptBytes
    const isLow = roomBytes < Math.min(2 * this.#store.state.table.liveBytes, COPYING_BYTES_MAX)
    return isLow && this.#garbageBytes > roomBytes * BEHIND_SHARE && this.isDue
  }

  get #stepBytes(): number {
    return Math.min(SCAN_BYTES, Math.floor(this.#slackBytes / 4))
  }

  /** What copying all jobs forward would free at least. */
  get #garbageBytes(): number {
    const { liveBytes, size } = this.#store.state.table
    return this.logBytes - (liveBytes + size * COPY_BYTES) * (1 + ENTRY_BYTES / this.#stepBytes)
  }

  /** Makes the next entry copy the jobs among the log's first records, so that one old job does not keep all later records. */
  async clean(): Promise<void> {
    try {
      if (!this.#maybeSkipGarbage()) await this.#cleanStep()
    } catch (error) {
      // The damage may be in garbage, so the jobs go on, but nothing past it is trimmed until it has been repaired.
      if (systemErrorCode(error) !== 'SEGMENT_CORRUPT') throw error
      this.copies.clear()
      this.#damagedMs = this.#port.clock.dateMs()
      this.#port.onFailed('trimming', error as Error)
    }
  }

  /** On a full disk, a step must free enough by itself, or lead to garbage that does. */
  #isWorthCopying(jobs: Iterable<number>, stepBytes: number): boolean {
    const { table } = this.#store.state
    let freedBytes = stepBytes
    for (const job of jobs) freedBytes -= table.bytesOf(table.slotOf(job)) + COPY_BYTES
    return freedBytes >= this.#stepBytes / 2 || this.#garbageBytes > this.#slackBytes
  }

  /** A result may lie far behind its job's record, so that copying both costs much more than the trim frees. The other jobs need that room. */
  #expiresInsteadOfCopy(slot: number): boolean {
    const { table, changes, finishedBytes } = this.#store.state
    // The result of a job that this turn has finished may be awaited.
    if (table.stateOf(slot) !== DONE || changes.jobs.has(table.double(slot, NUMBER))) return false
    const neededBytes = Math.min(2 * (table.liveBytes - finishedBytes[DONE]), SEGMENT_COPIES_BYTES)
    return this.#room.spareBytes - table.bytesOf(slot) - COPY_BYTES < neededBytes
  }

  #decline(): void {
    this.#declined = { garbageBytes: this.#garbageBytes, roomBytes: this.#room.bytes }
  }

  #maybeSkipGarbage(): boolean {
    const skipped = this.#marks.maybeSkip(this.#store.state.table, this.cleanedTo, this.#wasGarbage)
    if (skipped === undefined) return false
    const [offset, bytesLeft] = skipped
    this.#cleanedBytes += Math.max(this.logBytes - bytesLeft, 0)
    this.cleanedTo = offset
    this.logBytes = bytesLeft
    this.#uncleaned = undefined
    this.#declined = undefined
    return true
  }

  async #cleanStep(): Promise<void> {
    const { state, records, lookup, seen } = this.#store
    const { table } = state
    const live = new Map<number, JobRecord>()
    const lost: number[] = []
    const uncleaned = this.#uncleaned ?? { end: seen, bytes: this.logBytes }
    let [bytes, bytesLeft] = [0, uncleaned.bytes]
    const isAt = (number: number, offset: number): boolean => {
      const slot = table.slotOf(number)
      return slot >= 0 && table.double(slot, RECORD_AT) === offset
    }
    const visit = (record: Scanned): void => {
      const { offset } = record
      bytes += record.bytes
      if (offset < uncleaned.end) bytesLeft -= record.bytes
      if (!record.isEntry) return void (isAt(offset, offset) && live.set(offset, record.job(true)[SCANNED_RECORD]))
      for (const row of record.entry().rows)
        if (row[ROW_COPY] !== undefined && isAt(row[ROW_JOB], offset)) live.set(row[ROW_JOB], row[ROW_COPY])
    }
    const onDamage = (from: number, to: number): void => {
      for (let slot = 0; slot < table.slotsEnd; slot++) {
        const at = table.double(slot, RECORD_AT)
        if (table.stateOf(slot) !== FREE && at >= from && at < to) lost.push(slot)
      }
      if (lost.length > 0) this.#onDamage(from, to)
    }
    const next = await records.scan(this.cleanedTo, seen, this.#stepBytes, { visit, onDamage })
    this.#wasGarbage = live.size === 0
    if (this.#room.isShort && bytes > 0 && !this.#isWorthCopying(live.keys(), bytes)) return this.#decline()
    this.#declined = undefined
    const running = lost.find((slot) => table.stateOf(slot) === RUNNING)
    if (running !== undefined) {
      this.#awaitedJob = table.double(running, NUMBER)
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
      if (copiedBytes > this.#slackBytes / 4 && this.copies.size > 0) break
      if (!this.#room.spendOnCopy(table.bytesOf(slot) + COPY_BYTES)) break
      if (state.changes.jobs.get(number) === undefined) unchanged.push(slot)
      this.copies.set(number, record)
    }
    if (this.copies.size === 0 && live.size > 0) return this.#decline()
    const notes = await lookup.notesOf(table, unchanged)
    for (const [index, slot] of unchanged.entries())
      state.store(slot, table.double(slot, NOTE_AT) < 0 ? null : (notes[index] ?? LOST_NOTE))
    // Small records can have large results. The next turn reads this step again, and copies the rest.
    if (this.copies.size < live.size) return
    this.cleanedTo = next
    this.#uncleaned = next < uncleaned.end ? { end: uncleaned.end, bytes: bytesLeft } : undefined
    this.logBytes = next === seen ? 0 : this.logBytes - bytes - (this.#uncleaned ? 0 : bytesLeft)
    this.#cleanedBytes += bytes
  }

  /** Call once an entry with `cleanedTo` is synced. */
  trim(): void {
    assert(
      this.cleanedTo <= this.#store.seen && this.copies.size === 0,
      'a trim passes no job that has yet to be copied',
    )
    this.#cleanedBytes = 0
    // After a failure, the next trim catches up.
    this.#trimming = this.#log
      .trim(this.cleanedTo)
      .catch((error) => this.#port.onFailed('trimming', error))
      .then(() => {
        this.#trimming = undefined
        this.#room.isRefillDue = true
        this.#port.onTrimmed()
      })
  }

  async close(): Promise<void> {
    await this.#trimming
  }
}
