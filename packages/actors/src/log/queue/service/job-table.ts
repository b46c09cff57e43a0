import { hash } from 'node:crypto'
import { assert } from '@walrus-log/core'
import { YoungMap } from '../../../runtime/young-map.js'
import type { Lease } from './lease.js'
import { SlotIndex } from './slot-index.js'

/** The indexes of `JOB_STATES`. */
export const WAITING = 0
export const DELAYED = 1
export const RUNNING = 2
export const DONE = 3
export const FAILED = 4
export const CANCELLED = 5
/** The state of a slot without a job. */
export const FREE = 6

// A row's fields. First the doubles, by their index among those.
export const NUMBER = 0
/** The offset of the job's record, or of the entry with its last copy. */
export const RECORD_AT = 1
/** The offset of the entry with its note, or -1. */
export const NOTE_AT = 2
/** See `SentJob.timeMs`. */
export const TIME_MS = 3
// Then the 32-bit integers, by their index among those. The first three are an `IdHash`.
export const ID_HASH = 8
export const RECORD_BYTES = 11
export const NOTE_BYTES = 12
/** An index into `tenants`, or 0 for none. */
export const TENANT = 13
/** The attempts that have failed. */
export const TRIES = 14
/** The state, the crashes in a row, and the priority, in one byte each. */
const FLAGS = 15
/** In the state's byte of a waiting job that has come due. It is stored as delayed, so that a replay can tell its place from its time. */
const CAME_DUE = 0x80
/**
 * A done or failed job has no crashes, so that byte describes its *notice*. It is 0 unless a hook has yet to confirm the outcome, and otherwise one
 * more than the takes that were given the notice. With `HIDDEN`, the job is kept only for that.
 */
export const NOTICE_BITS = 0x0f
export const HIDDEN = 0x10
/** The neighbours in a `JobList`, or -1. They are not stored. */
const PREVIOUS = 16
const NEXT = 17

const STORED_INTS = 16
const ROW_INTS = 18
const ROW_DOUBLES = ROW_INTS / 2
export const STORED_ROW_BYTES = 4 * STORED_INTS
/** The table grows by pages, so that a large one is never copied. The first page grows by doubling, so that a small one stays small. */
const PAGE_SHIFT = 12
export const PAGE_ROWS = 1 << PAGE_SHIFT
const ROWS_MIN = 8

/** The first 96 bits of the SHA-256 of an id. Among two million ids, two collide with a probability of 10^-16. */
export type IdHash = [number, number, number]

export function hashOfId(id: string): IdHash {
  const digest = hash('sha256', id, 'binary')
  const int = (at: number): number =>
    digest.charCodeAt(at) |
    (digest.charCodeAt(at + 1) << 8) |
    (digest.charCodeAt(at + 2) << 16) |
    (digest.charCodeAt(at + 3) << 24)
  return [int(0), int(4), int(8)]
}

/** A job as its record describes it. */
export interface NewJob {
  number: number
  idHash: IdHash
  tenant: string | undefined
  priority: number
  timestampMs: number
  dueMs: number | undefined
  bytes: number
  isRedriven: boolean
  replaces?: boolean | undefined
  /** Of a redriven letter: the number of the job that has failed, and whether that was added with `replace`. */
  origin?: number | undefined
  wasReplacement?: boolean | undefined
  /** The id of its schedule, if that skips overlapping occurrences. */
  schedule?: string | undefined
  /** See `JobHeader`. */
  failed?: [job: number, sequence: number] | undefined
}

/** A due time that is at most this much before the job was added is left as it is, which saves a row. */
const PAST_MS = 1000

/** Whether the job's wait counts from when it was added, instead of its due time. */
export const isOverdue = ({ dueMs, timestampMs }: NewJob): boolean =>
  dueMs !== undefined && dueMs < timestampMs - PAST_MS

/** The rows of some jobs, and the names of their tenants. `durations` has a float for each row. 0.7.0 stored none of the last six, 0.8.0 neither of the last two, and 0.9.0 not the last. */
export type TablePart = [
  rows: Uint8Array,
  tenants: [index: number, name: string][],
  durations?: Uint8Array | null,
  schedules?: [job: number, schedule: string][],
  origins?: [job: number, origin: number][],
  saving?: number[],
  places?: [job: number, place: number][],
  returns?: [job: number, returnedMs: number][],
]

/** Spreads consecutive numbers evenly. */
function hashOfNumber(number: number): number {
  const mixed = Math.imul(number, 0x9e37_79b1)
  return mixed ^ (mixed >>> 15)
}

/** A doubly linked list of slots. A slot is in at most one. */
export class JobList {
  first = -1
  last = -1

  append(table: JobTable, slot: number): void {
    this.#link(table, this.last, slot)
    this.#link(table, slot, -1)
  }

  prepend(table: JobTable, slot: number): void {
    this.#link(table, slot, this.first)
    this.#link(table, -1, slot)
  }

  insertAfter(table: JobTable, previous: number, slot: number): void {
    this.#link(table, slot, table.int(previous, NEXT))
    this.#link(table, previous, slot)
  }

  remove(table: JobTable, slot: number): void {
    this.#link(table, table.int(slot, PREVIOUS), table.int(slot, NEXT))
  }

  /** Returns -1 after the last. */
  after(table: JobTable, slot: number): number {
    return table.int(slot, NEXT)
  }

  /** Returns -1 before the first. */
  before(table: JobTable, slot: number): number {
    return table.int(slot, PREVIOUS)
  }

  /** For a list of waiting jobs: when the longest wait began; infinite if it is empty. Only jobs that have returned go before older ones. */
  waitingSinceMs(table: JobTable): number {
    let sinceMs = Number.POSITIVE_INFINITY
    for (let slot = this.first; slot >= 0; slot = this.after(table, slot)) {
      sinceMs = Math.min(sinceMs, table.waitingSinceMsOf(slot))
      if (table.returnedMsOf(slot) === undefined) break
    }
    return sinceMs
  }

  #link(table: JobTable, previous: number, next: number): void {
    if (previous < 0) this.first = next
    else table.setInt(previous, NEXT, next)
    if (next < 0) this.last = previous
    else table.setInt(next, PREVIOUS, previous)
  }
}

/**
 * What memory holds of a queue's jobs: a row of 72 bytes for each, in a *slot*. Inputs, ids, results and errors stay in the log. Pure.
 *
 * Invariants: a slot is in `#byNumber` unless it is `FREE`; a job keeps its slot; `leases` has exactly the `RUNNING` jobs.
 */
export class JobTable {
  /** By job number. */
  readonly leases = new YoungMap<number, Lease>()
  /** By job number: see `NewJob.schedule`. A done job has none, because no retry can make it unfinished. */
  readonly schedules = new Map<number, string>()
  /** The numbers of the jobs whose notes have a saved state. No other job's note is read when it starts or fails. */
  readonly saving = new Set<number>()
  /** By job number: see `placeOf`. A done job has none. */
  readonly places = new Map<number, number>()
  /** By job number: when it last returned from a worker. Only a waiting or running job has one. See `waitingSinceMsOf`. */
  readonly returns = new Map<number, number>()
  /** By job number: see `NewJob.origin`. */
  readonly #origins = new Map<number, number>()
  size = 0
  /** No slot from here on has been used. */
  slotsEnd = 0
  /** The sum of the jobs' records and notes. */
  liveBytes = 0
  readonly #ints: Int32Array[] = [new Int32Array(ROWS_MIN * ROW_INTS)]
  readonly #doubles: Float64Array[] = [new Float64Array(this.#ints[0].buffer)]
  /** By slot: one more than the duration of a finished job's last attempt, or 0. A backlog that has not started takes no memory here. */
  #durations = new Float32Array(0)
  readonly #byNumber = new SlotIndex((slot) => hashOfNumber(this.double(slot, NUMBER)))
  /** Reused in the order in which they were freed, so that the slots stay roughly in the order of their jobs. */
  readonly #free = new JobList()
  readonly #tenants = new Map<number, { name: string; jobs: number }>()
  readonly #tenantIndexes = new Map<string, number>()
  #lastTenant = 0

  int(slot: number, field: number): number {
    return this.#ints[slot >>> PAGE_SHIFT][(slot & (PAGE_ROWS - 1)) * ROW_INTS + field]
  }

  setInt(slot: number, field: number, value: number): void {
    this.#ints[slot >>> PAGE_SHIFT][(slot & (PAGE_ROWS - 1)) * ROW_INTS + field] = value
  }

  double(slot: number, field: number): number {
    return this.#doubles[slot >>> PAGE_SHIFT][(slot & (PAGE_ROWS - 1)) * ROW_DOUBLES + field]
  }

  setDouble(slot: number, field: number, value: number): void {
    this.#doubles[slot >>> PAGE_SHIFT][(slot & (PAGE_ROWS - 1)) * ROW_DOUBLES + field] = value
  }

  stateOf(slot: number): number {
    return this.int(slot, FLAGS) & (CAME_DUE - 1)
  }

  /** The state that an entry stores. */
  storedStateOf(slot: number): number {
    return this.int(slot, FLAGS) & CAME_DUE ? DELAYED : this.stateOf(slot)
  }

  /** Makes a delayed job a waiting one. */
  setCameDue(slot: number): void {
    this.setInt(slot, FLAGS, (this.int(slot, FLAGS) & ~0xff) | WAITING | CAME_DUE)
  }

  crashesOf(slot: number): number {
    return (this.int(slot, FLAGS) >> 8) & 0xff
  }

  /** What orders the job among the others: its number, or the place of the waiting job that it has replaced. */
  placeOf(slot: number): number {
    const job = this.double(slot, NUMBER)
    return this.places.size === 0 ? job : (this.places.get(job) ?? job)
  }

  /** A job that has returned from a worker waits from then on, but keeps the `TIME_MS` by which a replay orders it among delayed jobs. */
  waitingSinceMsOf(slot: number): number {
    return this.returnedMsOf(slot) ?? this.double(slot, TIME_MS)
  }

  returnedMsOf(slot: number): number | undefined {
    return this.returns.size === 0 ? undefined : this.returns.get(this.double(slot, NUMBER))
  }

  priorityOf(slot: number): number {
    return this.int(slot, FLAGS) >> 16
  }

  setState(slot: number, state: number, crashes: number, timeMs: number): void {
    const before = this.stateOf(slot)
    if (state === DONE && this.schedules.size > 0) this.schedules.delete(this.double(slot, NUMBER))
    if (state === DONE && this.places.size > 0) this.places.delete(this.double(slot, NUMBER))
    if (this.returns.size > 0 && state !== WAITING && state !== RUNNING) this.returns.delete(this.double(slot, NUMBER))
    if (state < DONE) this.setDurationMs(slot, undefined)
    else if (before === RUNNING) this.setDurationMs(slot, Math.max(timeMs - this.double(slot, TIME_MS), 0))
    this.setInt(slot, FLAGS, (this.priorityOf(slot) << 16) | (Math.min(crashes, 0xff) << 8) | state)
    this.setDouble(slot, TIME_MS, timeMs)
  }

  durationMsOf(slot: number): number | undefined {
    return slot < this.#durations.length && this.#durations[slot] > 0 ? this.#durations[slot] - 1 : undefined
  }

  setDurationMs(slot: number, ms: number | undefined): void {
    if (slot >= this.#durations.length) {
      if (ms === undefined) return
      const old = this.#durations
      this.#durations = new Float32Array(2 * slot + ROWS_MIN)
      this.#durations.set(old)
    }
    this.#durations[slot] = ms === undefined ? 0 : ms + 1
  }

  /** See `NOTICE_BITS`. */
  noticeOf(slot: number): number {
    const state = this.stateOf(slot)
    return state === DONE || state === FAILED ? this.crashesOf(slot) : 0
  }

  isHidden(slot: number): boolean {
    return (this.noticeOf(slot) & HIDDEN) !== 0
  }

  /** Whether the job is hidden or superseded. */
  hasLostId(slot: number): boolean {
    if (this.stateOf(slot) !== RUNNING) return this.isHidden(slot)
    return this.leases.get(this.double(slot, NUMBER))?.isSuperseded === true
  }

  /** Whether a redriven letter takes the job's id. A replaced job can have several letters, and the newest input must run last. */
  yieldsToLetter(slot: number, { origin, wasReplacement }: NewJob): boolean {
    const job = this.double(slot, NUMBER)
    const hasFailed = this.stateOf(slot) === FAILED
    if (origin === undefined || origin === job) return hasFailed
    const own = this.#origins.get(job)
    return hasFailed ? origin >= (own ?? job) : wasReplacement === true && own !== undefined && origin > own
  }

  idHashOf(slot: number): IdHash {
    return [this.int(slot, ID_HASH), this.int(slot, ID_HASH + 1), this.int(slot, ID_HASH + 2)]
  }

  /** Returns -1 if no job has this tenant. */
  indexOfTenant(name: string): number {
    return this.#tenantIndexes.get(name) ?? -1
  }

  /** The size of the job's record and note. */
  bytesOf(slot: number): number {
    return this.int(slot, RECORD_BYTES) + this.int(slot, NOTE_BYTES)
  }

  setNote(slot: number, bytes: number, hasSaved: boolean): void {
    if (hasSaved) this.saving.add(this.double(slot, NUMBER))
    else if (this.saving.size > 0) this.saving.delete(this.double(slot, NUMBER))
    this.liveBytes += bytes - this.int(slot, NOTE_BYTES)
    this.setInt(slot, NOTE_BYTES, bytes)
  }

  /** Returns -1 if there is no such job. */
  slotOf(number: number): number {
    return this.#byNumber.find(hashOfNumber(number), number, this.#hasNumber)
  }

  readonly #hasNumber = (slot: number, number: number): boolean => this.double(slot, NUMBER) === number

  readonly hasId = (slot: number, idHash: IdHash): boolean =>
    this.int(slot, ID_HASH) === idHash[0] &&
    this.int(slot, ID_HASH + 1) === idHash[1] &&
    this.int(slot, ID_HASH + 2) === idHash[2]

  reserve(count: number): void {
    this.#byNumber.reserve(count)
  }

  /** The job's number must be free. Returns its slot. */
  add({ number, idHash, tenant, priority, timestampMs, dueMs, bytes, schedule, origin }: NewJob): number {
    const slot = this.#takeSlot()
    if (schedule !== undefined) this.schedules.set(number, schedule)
    if (origin !== undefined) this.#origins.set(number, origin)
    this.setDouble(slot, NUMBER, number)
    this.setDouble(slot, RECORD_AT, number)
    this.setDouble(slot, NOTE_AT, -1)
    this.setDouble(slot, TIME_MS, dueMs ?? timestampMs)
    for (let word = 0; word < idHash.length; word++) this.setInt(slot, ID_HASH + word, idHash[word])
    this.setInt(slot, RECORD_BYTES, bytes)
    this.setInt(slot, NOTE_BYTES, 0)
    this.setInt(slot, TRIES, 0)
    this.setInt(slot, FLAGS, (priority << 16) | (dueMs === undefined ? WAITING : DELAYED))
    this.#enter(slot, tenant)
    return slot
  }

  #takeSlot(): number {
    const { first } = this.#free
    if (first >= 0) {
      this.#free.remove(this, first)
      return first
    }
    const slot = this.slotsEnd++
    const page = slot >>> PAGE_SHIFT
    const old = this.#ints[page]
    if (old !== undefined && (slot & (PAGE_ROWS - 1)) * ROW_INTS < old.length) return slot
    this.#ints[page] = new Int32Array(old === undefined ? PAGE_ROWS * ROW_INTS : 2 * old.length)
    this.#doubles[page] = new Float64Array(this.#ints[page].buffer)
    if (old !== undefined) this.#ints[page].set(old)
    return slot
  }

  #enter(slot: number, tenant: string | undefined): void {
    this.setInt(slot, TENANT, tenant === undefined ? 0 : this.#holdTenant(tenant))
    this.#byNumber.add(slot)
    this.size++
    this.liveBytes += this.bytesOf(slot)
  }

  #holdTenant(name: string): number {
    let index = this.#tenantIndexes.get(name)
    if (index === undefined) {
      do this.#lastTenant = (this.#lastTenant % 2 ** 30) + 1
      while (this.#tenants.has(this.#lastTenant))
      index = this.#lastTenant
      this.#tenantIndexes.set(name, index)
      this.#tenants.set(index, { name, jobs: 0 })
    }
    this.#tenants.get(index)!.jobs++
    return index
  }

  /** The job must be in no list. */
  remove(slot: number): void {
    const state = this.stateOf(slot)
    assert(state !== FREE, 'a job is removed once')
    if (state === RUNNING) this.leases.delete(this.double(slot, NUMBER))
    if (this.schedules.size > 0) this.schedules.delete(this.double(slot, NUMBER))
    if (this.saving.size > 0) this.saving.delete(this.double(slot, NUMBER))
    if (this.places.size > 0) this.places.delete(this.double(slot, NUMBER))
    if (this.returns.size > 0) this.returns.delete(this.double(slot, NUMBER))
    if (this.#origins.size > 0) this.#origins.delete(this.double(slot, NUMBER))
    this.setDurationMs(slot, undefined)
    const index = this.int(slot, TENANT)
    const tenant = this.#tenants.get(index)
    if (tenant !== undefined && --tenant.jobs === 0) {
      this.#tenants.delete(index)
      this.#tenantIndexes.delete(tenant.name)
    }
    this.#byNumber.delete(slot)
    this.size--
    this.liveBytes -= this.bytesOf(slot)
    this.setInt(slot, FLAGS, FREE)
    this.#free.append(this, slot)
  }

  /** The jobs in so many pages from the slot `from` on, without their leases. Adds the hidden ones to `hidden`. */
  dump(from: number, pages = 1, hidden: number[] = []): TablePart {
    const end = Math.min(from + pages * PAGE_ROWS, this.slotsEnd)
    const rows = new Int32Array(Math.max(end - from, 0) * STORED_INTS)
    const tenants = new Map<number, string>()
    const schedules: [number, string][] = []
    const origins: [number, number][] = []
    const saving: number[] = []
    const places: [number, number][] = []
    const returns: [number, number][] = []
    const durations = new Float32Array(from < this.#durations.length ? rows.length / STORED_INTS : 0)
    let length = 0
    for (let slot = from; slot < end; slot++) {
      const page = this.#ints[slot >>> PAGE_SHIFT]
      const at = (slot & (PAGE_ROWS - 1)) * ROW_INTS
      if ((page[at + FLAGS] & 0xff) === FREE) continue
      if (this.isHidden(slot)) hidden.push(this.double(slot, NUMBER))
      if (slot < this.#durations.length) durations[length / STORED_INTS] = this.#durations[slot]
      const schedule = this.schedules.size === 0 ? undefined : this.schedules.get(this.double(slot, NUMBER))
      if (schedule !== undefined) schedules.push([this.double(slot, NUMBER), schedule])
      const origin = this.#origins.size === 0 ? undefined : this.#origins.get(this.double(slot, NUMBER))
      if (origin !== undefined) origins.push([this.double(slot, NUMBER), origin])
      if (this.saving.size > 0 && this.saving.has(this.double(slot, NUMBER))) saving.push(this.double(slot, NUMBER))
      if (this.places.size > 0 && this.places.has(this.double(slot, NUMBER)))
        places.push([this.double(slot, NUMBER), this.placeOf(slot)])
      const returnedMs = this.returnedMsOf(slot)
      if (returnedMs !== undefined) returns.push([this.double(slot, NUMBER), returnedMs])
      for (let field = 0; field < STORED_INTS; field++) rows[length++] = page[at + field]
      rows[length - STORED_INTS + FLAGS] = (page[at + FLAGS] & ~0xff) | this.storedStateOf(slot)
      const index = page[at + TENANT]
      if (index !== 0 && !tenants.has(index)) tenants.set(index, this.#tenants.get(index)!.name)
    }
    const part: TablePart = [new Uint8Array(rows.buffer, 0, 4 * length), [...tenants]]
    const hasDurations = durations.some((duration) => duration > 0)
    const lastLength = places.length + returns.length
    if (hasDurations || schedules.length + origins.length + saving.length + lastLength > 0)
      part.push(hasDurations ? new Uint8Array(durations.buffer, 0, (4 * length) / STORED_INTS) : null, schedules)
    if (origins.length + saving.length + lastLength > 0) part.push(origins)
    if (saving.length + lastLength > 0) part.push(saving)
    if (lastLength > 0) part.push(places)
    if (returns.length > 0) part.push(returns)
    return part
  }

  /** Adds the part's jobs. Those that are known already stay as they are, because the entries have kept them up to date. */
  load([
    bytes,
    tenants,
    durations,
    schedules = [],
    origins = [],
    saving = [],
    places = [],
    returns = [],
  ]: TablePart): void {
    const floats = durations && new DataView(durations.buffer, durations.byteOffset, durations.length)
    for (const [job, schedule] of schedules) this.schedules.set(job, schedule)
    for (const [job, origin] of origins) this.#origins.set(job, origin)
    for (const job of saving) this.saving.add(job)
    for (const [job, place] of places) this.places.set(job, place)
    for (const [job, returnedMs] of returns) this.returns.set(job, returnedMs)
    const rows = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    const names = new Map(tenants)
    for (let at = 0; at < bytes.length; at += STORED_ROW_BYTES) {
      if (this.slotOf(rows.getFloat64(at + 8 * NUMBER, true)) >= 0) continue
      const slot = this.#takeSlot()
      const page = this.#ints[slot >>> PAGE_SHIFT]
      const to = (slot & (PAGE_ROWS - 1)) * ROW_INTS
      for (let field = 0; field < STORED_INTS; field++) page[to + field] = rows.getInt32(at + 4 * field, true)
      this.#enter(slot, names.get(page[to + TENANT]))
      const duration = floats?.getFloat32((4 * at) / STORED_ROW_BYTES, true) ?? 0
      if (duration > 0) this.setDurationMs(slot, duration - 1)
    }
  }

  /** The lowest offset of a job's record; infinite if there is no job. It looks at all jobs. */
  get firstRecordAt(): number {
    let first = Number.POSITIVE_INFINITY
    for (let slot = 0; slot < this.slotsEnd; slot++)
      if (this.stateOf(slot) !== FREE) first = Math.min(first, this.double(slot, RECORD_AT))
    return first
  }

  /** Whether most of the table's memory is unused. */
  get isSparse(): boolean {
    return this.slotsEnd > PAGE_ROWS && this.size < this.slotsEnd / 4
  }

  /** A table with the same jobs and no free slots. */
  compacted(): JobTable {
    const table = new JobTable()
    for (let from = 0; from < this.slotsEnd; from += PAGE_ROWS) table.load(this.dump(from))
    for (const [number, lease] of this.leases) table.leases.set(number, lease)
    return table
  }
}
