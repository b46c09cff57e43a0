import { INDEXED_JOBS_MAX } from '../protocol/messages.js'
import {
  DONE,
  FAILED,
  isOverdue,
  JobTable,
  type NewJob,
  NOTE_AT,
  NUMBER,
  RECORD_AT,
  RUNNING,
  TIME_MS,
  TRIES,
  WAITING,
} from './job-table.js'
import { Lease } from './lease.js'
import {
  type Entry,
  type EntryHead,
  headersOf,
  itemsOf,
  JOB_HEADERS,
  newJobOf,
  noteBytes,
  type Row,
  savedOf,
} from './queue-format.js'
import { LOOKUP_BYTES, QueueRecords, type ReadableLog, SCAN_BYTES, type Scanned } from './queue-records.js'

/** How many duplicates are remembered for the callers that ask about their `add`. */
const DUPLICATES_MAX = 65_536

type Damage = [from: number, to: number][]

/** Whether a record takes its id from the earlier job that has it. Both are named by their numbers. */
export type Replacing = (job: number, holder: number) => boolean

/** A lost entry between the two may have freed the id, and the later job must not be lost for that. */
const hasDamageBetween = (damage: Damage, holder: number, job: number): boolean =>
  damage.some(([from]) => holder < from && from < job)

/** The recent records that did not become jobs. */
export class Duplicates {
  /** Older ones have been forgotten. */
  knownFrom: number
  #offsets = new Set<number>()

  constructor(knownFrom: number) {
    this.knownFrom = knownFrom
  }

  has(offset: number): boolean {
    return this.#offsets.has(offset)
  }

  /** The offsets must rise. */
  add(offset: number): void {
    if (this.#offsets.add(offset).size < DUPLICATES_MAX) return
    const kept = [...this.#offsets].slice(DUPLICATES_MAX / 2)
    this.#offsets = new Set(kept)
    this.knownFrom = Math.max(this.knownFrom, kept[0])
  }
}

/**
 * Rebuilds a queue's table from its log. It makes no decision: records become jobs, and entries say what happened to them. A checkpoint is spread
 * over many entries, each with a part of the table. A row for an unknown job is ignored, because a later part or copy has that job.
 */
export class QueueReplay {
  readonly table = new JobTable()
  readonly records: QueueRecords
  readonly duplicates: Duplicates
  /** Of the last entry. */
  head: EntryHead
  /** The offset of the last entry, or -1. */
  entryAt = -1
  /** The offset up to which the log has been applied. */
  next: number
  /** The records and rows that were applied. */
  items = 0
  /** The ranges of offsets that could not be read. */
  readonly damage: Damage = []
  /** Only after damage, which may have revived a job whose id is another's by now. */
  replacing: Replacing | undefined
  /** Only after damage: the jobs that are surely no duplicates, because they replace another, or have a row. */
  #proven: Set<number> | undefined
  /** Whether the table had more jobs than the last entry has counted. */
  #hasSurplus = false
  readonly #addsUndecided: boolean
  readonly #hidden = new Set<number>()

  private constructor(records: QueueRecords, head: EntryHead, from: number, addsUndecided: boolean) {
    this.records = records
    this.duplicates = new Duplicates(from)
    this.head = head
    this.next = from
    this.#addsUndecided = addsUndecided
    this.table.reserve(head.jobs)
  }

  /** With `addsUndecided`, the records that no entry covers become jobs too, although they may be duplicates. */
  static async run(log: ReadableLog, addsUndecided: boolean): Promise<QueueReplay> {
    const records = new QueueRecords(log)
    const [end, { first }] = [await log.end(), log]
    const lastDamage: Damage = []
    const found = await findHead(records, first, end, lastDamage)
    const head = found ?? emptyHead(first)
    if (found === undefined && !addsUndecided)
      return new QueueReplay(records, head, first, false).#after(lastDamage, end)
    const replayFrom = async (from: number, proven?: Set<number>): Promise<QueueReplay> => {
      const replay = new QueueReplay(records, head, from, addsUndecided)
      replay.#proven = proven
      await replay.follow(end)
      replay.#requeueUnleased()
      return replay.#after(replay.damage, end)
    }
    const start = Math.max(head.cleanedTo, first)
    const replay = await replayFrom(Math.max(head.replayFrom, start))
    // The damage may have hit the checkpoint. Each job has its record or a copy after `start`, so the whole log can do without it.
    return replay.damage.length > 0 ? replayFrom(start, new Set()) : replay
  }

  /** Sets `replacing` for the records below `end`. If the last entry's count is right, no damage before it has hit a removal. */
  #after(damage: Damage, end: number): this {
    if (damage.length === 0) return this
    const proven = this.#proven
    const freeing = damage.filter(([from]) => this.#hasSurplus || from > this.entryAt)
    this.replacing = (job, holder) => job < end && (proven?.has(job) || hasDamageBetween(freeing, holder, job))
    return this
  }

  /** Applies the log up to `end`. If this rejects, start a new replay. */
  async follow(end: number): Promise<void> {
    const visitor = { visit: this.#visit, onDamage: (from: number, to: number) => void this.damage.push([from, to]) }
    while (this.next < end) this.next = await this.records.scan(this.next, end, SCAN_BYTES, visitor)
  }

  readonly #visit = (record: Scanned): void => {
    const { offset } = record
    this.items++
    if (record.isEntry) this.#apply(record.entry(false), offset)
    else if (offset < this.head.seen) this.#add(record.newJob())
    else if (this.#addsUndecided && !this.isFull) this.#addUndecided(record.newJob())
  }

  #add(job: NewJob): number {
    if (job.replaces) this.#proven?.add(job.number)
    return this.table.add(job)
  }

  /** Like `QueueState.admit`, it counts a job's wait from no earlier than its timestamp. */
  #addUndecided(job: NewJob): void {
    this.table.add(isOverdue(job) ? { ...job, dueMs: job.timestampMs } : job)
  }

  get isFull(): boolean {
    return this.table.size >= INDEXED_JOBS_MAX
  }

  #apply(entry: Entry, offset: number): void {
    const { part, rows, removed, duplicates, hidden = [], places = [], returns = [], ...head } = entry
    const { table } = this
    if (head.seen >= this.head.seen) this.head = head
    this.entryAt = offset
    this.items += itemsOf(entry)
    if (part !== null) table.load(part)
    for (const row of rows) this.#applyRow(row, offset)
    for (const [number, place] of places) if (table.slotOf(number) >= 0) table.places.set(number, place)
    for (const [number, returnedMs] of returns) if (table.slotOf(number) >= 0) table.returns.set(number, returnedMs)
    for (const number of duplicates) this.duplicates.add(number)
    for (const number of hidden) this.#hidden.add(number)
    // Without hooks they are not needed, and a service of 0.7.0 may have trimmed their records.
    for (const number of removed.concat(duplicates).concat(head.hooks ? [] : [...this.#hidden])) {
      this.#hidden.delete(number)
      const slot = table.slotOf(number)
      if (slot >= 0) table.remove(slot)
      this.#proven?.delete(number)
    }
    this.#hasSurplus = table.size > head.jobs
  }

  #applyRow([number, state, tries, crashes, timeMs, lease, note, copy, durationMs]: Row, offset: number): void {
    const { table } = this
    let slot = table.slotOf(number)
    if (slot < 0 && copy !== undefined) slot = this.#add(newJobOf(number, copy, headersOf(copy[JOB_HEADERS])))
    if (slot < 0) return
    this.#proven?.add(number)
    // The row that finishes a job has its result or error. So that one is lost, and this one is only about its notice.
    if (note === undefined && (state === DONE || state === FAILED) && table.stateOf(slot) !== state) return
    table.setState(slot, state, crashes, timeMs)
    if (durationMs !== undefined) table.setDurationMs(slot, durationMs)
    table.setInt(slot, TRIES, tries)
    if (lease === null) table.leases.delete(number)
    else table.leases.set(number, Lease.fromStored(lease))
    if (copy !== undefined) table.setDouble(slot, RECORD_AT, offset)
    if (note === undefined) return
    table.setDouble(slot, NOTE_AT, note === null ? -1 : offset)
    table.setNote(slot, noteBytes(note), savedOf(note) !== undefined)
  }

  /** A part has no leases. The rows that had them are missing only if the log is damaged, or has lost its end after a trim. */
  #requeueUnleased(): void {
    const { table } = this
    for (let slot = 0; slot < table.slotsEnd; slot++)
      if (table.stateOf(slot) === RUNNING && !table.leases.has(table.double(slot, NUMBER)))
        table.setState(slot, WAITING, table.crashesOf(slot), table.double(slot, TIME_MS))
  }
}

const emptyHead = (first: number): EntryHead => ({
  seen: first,
  cleanedTo: first,
  logBytes: 0,
  replayFrom: first,
  jobs: 0,
  startedMs: 0,
  settings: {},
  offer: null,
})

/** Searches backwards for the last entry. Adds what it cannot read to `damage`. */
async function findHead(
  records: QueueRecords,
  first: number,
  last: number,
  damage: Damage,
): Promise<EntryHead | undefined> {
  const onDamage = (from: number, to: number): void => void damage.push([from, to])
  for (let end = last, span = 1; end > first; end -= span, span *= 8) {
    let head: EntryHead | undefined
    const visit = (record: Scanned): void => {
      if (record.isEntry) head = record.entry(false)
    }
    for (let next = Math.max(end - span, first); next < end;)
      next = await records.scan(next, end, span > 64 ? SCAN_BYTES : LOOKUP_BYTES, { visit, onDamage })
    if (head !== undefined) return head
  }
  return undefined
}
