import { assert, RateLimit } from '@walrus-log/core'
import { DueIndex } from '../../../runtime/due-index.js'
import { isSuspect, type JobNote, type OutcomeKind, type QueueSettings } from '../../common/queue.js'
import {
  CANCELLED,
  DELAYED,
  DONE,
  FAILED,
  FREE,
  ID_HASH,
  type IdHash,
  isOverdue,
  JobList,
  type JobTable,
  type Lease,
  type NewJob,
  NOTE_BYTES,
  NUMBER,
  RUNNING,
  TIME_MS,
  TRIES,
  WAITING,
} from './job-table.js'
import { noteBytes, type StoredNote } from './queue-format.js'
import { ReadyJobs } from './ready-jobs.js'
import { SlotIndex } from './slot-index.js'

const DAY_MS = 86_400_000
const NEVER = Number.POSITIVE_INFINITY
/** The limit on the jobs that expire in one turn. */
const EXPIRED_MAX = 10_000
const FINISHED = [DONE, FAILED, CANCELLED]

export const SETTINGS_DEFAULT: QueueSettings = {
  concurrency: NEVER,
  concurrencyPerTenant: NEVER,
  ratePerSecond: NEVER,
  keepMs: DAY_MS,
  keepFailedMs: 7 * DAY_MS,
  keepMax: 100_000,
  keepBytesMax: NEVER,
  isPaused: false,
}

/** What the next entry must store. Jobs are named by their numbers. */
export class Changes {
  /** The jobs with a new state, and their new notes. */
  readonly jobs = new Map<number, StoredNote | undefined>()
  readonly removed: number[] = []
  readonly duplicates: number[] = []
  /** The first words of the removed jobs' id hashes. */
  readonly freedIds = new Set<number>()
  hasSettings = false

  get isEmpty(): boolean {
    return this.jobs.size + this.removed.length + this.duplicates.length === 0 && !this.hasSettings
  }
}

/**
 * All decisions about a queue's jobs. Pure. Every change is noted in `changes`, and nobody may learn of it before that is durable.
 *
 * Invariants: each job is in `#ids`, and in exactly the index of its state; no two jobs have the same id; `counts[RUNNING] === table.leases.size`.
 */
export class QueueState {
  readonly table: JobTable
  readonly counts = [0, 0, 0, 0, 0, 0]
  changes = new Changes()
  /** The leases that `admit` has ended. `QueueWorkers` takes them. */
  readonly endedEarly: [worker: number, job: number][] = []
  /** The settings that have been given. */
  given: Partial<QueueSettings> = {}
  settings = SETTINGS_DEFAULT
  /** When the last job has started. */
  startedMs: number
  /** A lower limit than `keepBytesMax` for done jobs, while the disk is full. */
  doneBytesMax = NEVER
  /** The size of the jobs in each finished state. */
  readonly finishedBytes = [0, 0, 0, 0, 0, 0]
  readonly #ids: SlotIndex
  readonly #ready: ReadyJobs
  readonly #suspects = new JobList()
  readonly #delayed = new DueIndex()
  /** By state, in the order of finishing. */
  readonly #finished: JobList[] = []
  #rate: RateLimit | undefined

  constructor(table: JobTable, settings: Partial<QueueSettings>, startedMs: number, nowMs: number) {
    this.table = table
    this.startedMs = startedMs
    this.#ids = new SlotIndex((slot) => table.int(slot, ID_HASH))
    this.#ready = new ReadyJobs(table)
    for (const state of FINISHED) this.#finished[state] = new JobList()
    this.configure(settings)
    this.changes.hasSettings = false
    this.#index(nowMs)
  }

  /** Waiting jobs are queued in the order in which they were added, and delayed ones that are due join them by their times. */
  #index(nowMs: number): void {
    const { table } = this
    const slots = new Array<number>(table.size)
    for (let slot = 0, count = 0; slot < table.slotsEnd; slot++) if (table.stateOf(slot) !== FREE) slots[count++] = slot
    // The slots are in long ascending runs, which an array's sort merges quickly.
    slots.sort((one, other) => table.double(one, NUMBER) - table.double(other, NUMBER))
    this.#ids.reserve(table.size)
    const idHash: IdHash = [0, 0, 0]
    // Two jobs have one id only if a damaged entry was skipped. The later one takes it, unless the earlier has yet to finish.
    for (const slot of slots) {
      for (let word = 0; word < idHash.length; word++) idHash[word] = table.int(slot, ID_HASH + word)
      const known = this.find(idHash)
      const loser = known >= 0 && table.stateOf(known) < DONE ? slot : known
      if (loser >= 0 && loser === known) this.#ids.delete(known)
      if (loser !== slot) this.#ids.add(slot)
      if (loser >= 0) this.#drop(loser)
    }
    const finished: number[] = []
    for (const slot of slots) {
      const state = table.stateOf(slot)
      if (state === WAITING) this.#readyDue(Math.min(table.double(slot, TIME_MS), nowMs))
      if (state < DONE) this.#enter(slot, false)
      else if (state !== FREE) finished.push(slot)
    }
    finished.sort((one, other) => table.double(one, TIME_MS) - table.double(other, TIME_MS))
    for (const slot of finished) this.#enter(slot, false)
    assert(this.counts[RUNNING] === table.leases.size, 'each running job has one lease')
  }

  configure(settings: Partial<QueueSettings>): void {
    const before = this.settings
    if (Object.entries(settings).every(([name, value]) => before[name as keyof QueueSettings] === value)) return
    this.given = { ...this.given, ...settings }
    this.settings = { ...before, ...settings }
    this.changes.hasSettings = true
    this.#ready.limitTenants(this.settings.concurrencyPerTenant)
    if (this.settings.ratePerSecond !== before.ratePerSecond) this.#restartRate()
  }

  #restartRate(): void {
    const { ratePerSecond } = this.settings
    this.#rate = ratePerSecond === NEVER ? undefined : new RateLimit(ratePerSecond)
    this.#rate?.started(this.startedMs)
  }

  /** Returns the slot of the job with this id, or -1. */
  find(idHash: IdHash): number {
    return this.#ids.find(idHash[0], idHash, this.table.hasId)
  }

  /** Decides about the log's next record. The log's order makes this atomic: the first record with a free id takes it. Returns its slot, or -1. */
  admit(job: NewJob, nowMs: number): number {
    const { table } = this
    const known = this.find(job.idHash)
    if (known >= 0) {
      if (job.isRedriven) this.#maybeFailEarly(known, job, nowMs)
      const state = table.stateOf(known)
      // The service may not have run when the job was due to expire.
      const isOver = state >= DONE && this.#expiryMs(known) <= Math.min(job.timestampMs, nowMs)
      if (!isOver && !(job.isRedriven && state === FAILED)) {
        this.changes.duplicates.push(job.number)
        return -1
      }
      this.remove(known)
    }
    const addedMs = Math.min(job.timestampMs, nowMs)
    this.#readyDue(addedMs)
    const slot = table.add(job)
    // It could not start before it was added. A replay cannot tell when that was, because the sender's clock may be ahead.
    if (isOverdue(job)) {
      table.setDouble(slot, TIME_MS, Math.max(job.dueMs!, addedMs))
      this.store(slot)
    }
    this.#ids.add(slot)
    this.#enter(slot, false)
    return slot
  }

  /** Makes the delayed jobs ready that are due by then. That needs no entry, because a replay does the same. */
  #readyDue(byMs: number): void {
    for (let number = this.#delayed.peek(byMs); number !== undefined; number = this.#delayed.peek(byMs)) {
      const slot = this.table.slotOf(number)
      this.#exit(slot, false)
      this.table.setCameDue(slot)
      this.#enter(slot, false)
    }
  }

  /** A dead letter is written before its job's failure is reported, so its redrive can overtake the report. */
  #maybeFailEarly(slot: number, { failed }: NewJob, nowMs: number): void {
    const job = this.table.double(slot, NUMBER)
    const lease = this.table.leases.get(job)
    if (lease === undefined || failed?.[0] !== job || failed[1] !== lease[2]) return
    this.endedEarly.push([lease[0], job])
    this.#move(slot, FAILED, 0, nowMs)
  }

  #enter(slot: number, isFirst: boolean): void {
    const { table } = this
    const state = table.stateOf(slot)
    this.counts[state]++
    if (state >= DONE) this.finishedBytes[state] += table.bytesOf(slot)
    if (state === RUNNING) this.#ready.countRunning(slot, 1)
    else if (state === DELAYED) this.#delayed.set(table.double(slot, NUMBER), table.double(slot, TIME_MS))
    else if (state !== WAITING) this.#finished[state].append(table, slot)
    else if (isSuspect(table.crashesOf(slot))) this.#suspects.append(table, slot)
    else this.#ready.add(slot, isFirst)
  }

  #exit(slot: number, starts: boolean): void {
    const { table } = this
    const state = table.stateOf(slot)
    this.counts[state]--
    if (state >= DONE) this.finishedBytes[state] -= table.bytesOf(slot)
    if (state === RUNNING) {
      this.#ready.countRunning(slot, -1)
      table.leases.delete(table.double(slot, NUMBER))
    } else if (state === DELAYED) this.#delayed.delete(table.double(slot, NUMBER))
    else if (state !== WAITING) this.#finished[state].remove(table, slot)
    else if (isSuspect(table.crashesOf(slot))) this.#suspects.remove(table, slot)
    else this.#ready.remove(slot, starts)
  }

  /** A job that returns from its worker goes first. */
  #move(slot: number, state: number, crashes: number, timeMs: number): void {
    const wasRunning = this.table.stateOf(slot) === RUNNING
    this.#exit(slot, state === RUNNING)
    this.table.setState(slot, state, crashes, timeMs)
    this.#enter(slot, wasRunning)
  }

  /** Makes the next entry store the job. Without a `note`, it keeps the one that it has. */
  store(slot: number, note?: StoredNote): void {
    const number = this.table.double(slot, NUMBER)
    if (note !== undefined) this.#setNoteBytes(slot, noteBytes(note))
    if (note !== undefined || !this.changes.jobs.has(number)) this.changes.jobs.set(number, note)
  }

  #setNoteBytes(slot: number, bytes: number): void {
    const { table } = this
    const state = table.stateOf(slot)
    if (state >= DONE) this.finishedBytes[state] += bytes - table.int(slot, NOTE_BYTES)
    table.setNoteBytes(slot, bytes)
  }

  remove(slot: number): void {
    assert(this.table.stateOf(slot) !== RUNNING, 'a running job is not removed')
    this.#exit(slot, false)
    this.#ids.delete(slot)
    this.#drop(slot)
  }

  #drop(slot: number): void {
    const { table, changes } = this
    const number = table.double(slot, NUMBER)
    changes.jobs.delete(number)
    changes.removed.push(number)
    changes.freedIds.add(table.int(slot, ID_HASH))
    table.remove(slot)
  }

  /** Makes delayed jobs ready, and removes expired ones, if an entry can be written. */
  advance(nowMs: number, mayExpire: boolean): void {
    this.#readyDue(nowMs)
    for (const state of mayExpire ? FINISHED : [])
      for (let left = EXPIRED_MAX; left > 0 && this.#nextExpiryMs(state) <= nowMs; left--)
        this.remove(this.#finished[state].first)
    // Otherwise a clock that was set back would stop the queue until it has caught up.
    if (nowMs >= this.startedMs) return
    this.startedMs = nowMs
    this.#restartRate()
  }

  #expiryMs(slot: number): number {
    const { keepMs, keepFailedMs } = this.settings
    return this.table.double(slot, TIME_MS) + (this.table.stateOf(slot) === FAILED ? keepFailedMs : keepMs)
  }

  #nextExpiryMs(state: number): number {
    if (this.counts[state] === 0) return NEVER
    const { keepMax, keepBytesMax } = this.settings
    const bytesMax = state === DONE ? Math.min(keepBytesMax, this.doneBytesMax) : keepBytesMax
    return this.counts[state] > keepMax || this.finishedBytes[state] > bytesMax
      ? 0
      : this.#expiryMs(this.#finished[state].first)
  }

  get expiryMs(): number {
    return Math.min(this.#nextExpiryMs(DONE), this.#nextExpiryMs(FAILED), this.#nextExpiryMs(CANCELLED))
  }

  /** When a delayed job is due, or the rate allows a waiting one. */
  dueMs(nowMs: number): number {
    const rateMs = this.#rate?.nextMs ?? 0
    return Math.min(this.#delayed.nextMs, this.counts[WAITING] > 0 && rateMs > nowMs ? rateMs : NEVER)
  }

  get waitingSinceMs(): number {
    const { first } = this.#suspects
    return Math.min(this.#ready.sinceMs, first < 0 ? NEVER : this.table.double(first, TIME_MS))
  }

  get hasSuspects(): boolean {
    return this.#suspects.first >= 0 && !this.settings.isPaused
  }

  /** Whether the queue's own limits allow another start. */
  mayStart(nowMs: number): boolean {
    const { isPaused, concurrency } = this.settings
    return !isPaused && this.counts[RUNNING] < concurrency && nowMs >= (this.#rate?.nextMs ?? 0)
  }

  /** Whether the job waits, and its tenant's limit allows it to start. */
  isStartable(slot: number): boolean {
    return this.table.stateOf(slot) === WAITING && !this.#ready.isHeld(slot)
  }

  /** The slot of the next job that is no suspect, or -1. */
  nextJob(): number {
    return this.#ready.peek()
  }

  nextSuspect(): number {
    let slot = this.#suspects.first
    while (slot >= 0 && this.#ready.isHeld(slot)) slot = this.#suspects.after(this.table, slot)
    return slot
  }

  start(slot: number, lease: Lease, nowMs: number): void {
    const { table } = this
    assert(this.isStartable(slot), 'a job has at most one lease, and its tenant has room')
    lease[4] = Math.max(nowMs - table.double(slot, TIME_MS), 0)
    this.#move(slot, RUNNING, table.crashesOf(slot), nowMs)
    table.leases.set(table.double(slot, NUMBER), lease)
    this.#rate?.started(nowMs, this.counts[WAITING] > 0)
    this.startedMs = nowMs
    this.store(slot)
  }

  /** Ends a running job's lease. */
  end(slot: number, kind: OutcomeKind | 'crash', nowMs: number, delayMs = 0, note: JobNote = null): void {
    const { table } = this
    const lease = table.leases.get(table.double(slot, NUMBER))
    assert(lease !== undefined, 'only a running job ends')
    const isFailure = kind === 'retry' || kind === 'failed'
    const readyMs = table.double(slot, TIME_MS) - (lease[4] ?? 0)
    if (lease[3]) this.#move(slot, CANCELLED, 0, nowMs)
    else if (kind === 'crash' || kind === 'release')
      this.#move(slot, WAITING, table.crashesOf(slot) + Number(kind === 'crash'), readyMs)
    else if (kind === 'done' || kind === 'failed') this.#move(slot, kind === 'done' ? DONE : FAILED, 0, nowMs)
    else this.#move(slot, DELAYED, 0, nowMs + delayMs)
    if (isFailure && !lease[3]) table.setInt(slot, TRIES, table.int(slot, TRIES) + 1)
    this.store(slot, (isFailure || kind === 'done') && !lease[3] ? note : undefined)
  }

  /** A running job is cancelled when its lease ends. Returns false if the job is done or has failed. */
  cancel(slot: number, nowMs: number): boolean {
    const state = this.table.stateOf(slot)
    if (state >= DONE) return state === CANCELLED
    if (state === RUNNING) this.table.leases.get(this.table.double(slot, NUMBER))![3] = true
    else this.#move(slot, CANCELLED, 0, nowMs)
    this.store(slot)
    return true
  }

  /** Gives a failed or cancelled job all its attempts again. */
  retry(slot: number, nowMs: number): void {
    this.table.setInt(slot, TRIES, 0)
    this.#move(slot, DELAYED, 0, nowMs)
    this.#readyDue(nowMs)
    this.store(slot, null)
  }
}
