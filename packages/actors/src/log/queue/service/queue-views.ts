// Describes a queue and the jobs in its table, for a service or a read-only log.

import { systemErrorCode } from '@walrus-log/core'
import {
  crashesIn,
  JOB_STATES,
  type JobNote,
  type JobRecord,
  type JobState,
  type QueueOperation,
  type SentJob,
  type SentStatus,
} from '../protocol/messages.js'
import type { JobLookup } from './job-lookup.js'
import { DONE, FREE, type JobTable, NOTE_AT, NUMBER, RUNNING, TENANT, TIME_MS, TRIES, WAITING } from './job-table.js'
import { JOB_HEADERS, JOB_ID, JOB_TIMESTAMP, JOB_VALUE, NOTE_SAVED } from './queue-format.js'

/** The limit on the inputs and notes in one answer, unless it has only one job. */
export const ANSWER_BYTES = 8 * 1024 * 1024

/** Copies a view, or a thread would be sent its whole buffer. */
const own = (bytes: Uint8Array | null): Uint8Array | null => bytes && new Uint8Array(bytes)

/** Leaves out the saved state. */
const errorIn = ([error, stack, saved]: Extract<JobNote, unknown[]>): JobNote =>
  saved !== undefined && error === '' ? null : [error, stack]

/** The slots of the jobs beyond `after`, by rising or falling number or time. It takes a pass over the table. Large jobs shorten the page. */
export function pageOf(
  table: JobTable,
  { state: name, limit, after, tenant, byTime, afterMs }: Omit<QueueOperation<'list'>, 'op'>,
  sign: 1 | -1,
  bytesOf = (slot: number): number => table.bytesOf(slot),
): number[] {
  const first = name === 'unfinished' ? WAITING : JOB_STATES.indexOf(name)
  const last = name === 'unfinished' ? RUNNING : first
  const tenantIndex = tenant == null ? undefined : table.indexOfTenant(tenant)
  const timeOf = (slot: number): number => (byTime ? table.double(slot, TIME_MS) : 0)
  const compare = (slot: number, timeMs: number, job: number): number =>
    sign * (timeOf(slot) - timeMs || table.double(slot, NUMBER) - job)
  const inOrder = (slot: number, other: number): number => compare(slot, timeOf(other), table.double(other, NUMBER))
  const chosen: number[] = []
  // No slot after this one is on the page. Slots are roughly in order, so few come before it.
  let bound: number | undefined
  for (let index = 0; index < table.slotsEnd; index++) {
    const slot = sign > 0 ? index : table.slotsEnd - 1 - index
    const state = table.stateOf(slot)
    if (state < first || state > last || (bound !== undefined && inOrder(slot, bound) > 0)) continue
    if (after !== null && compare(slot, (byTime && afterMs) || 0, after) <= 0) continue
    if (table.isHidden(slot) || (tenantIndex !== undefined && table.int(slot, TENANT) !== tenantIndex)) continue
    if (chosen.push(slot) < 2 * limit) continue
    chosen.sort(inOrder).length = limit
    bound = chosen.at(-1)
  }
  const page: number[] = []
  let bytes = 0
  for (const slot of chosen.sort(inOrder).slice(0, limit)) {
    bytes += bytesOf(slot)
    if (bytes > ANSWER_BYTES && page.length > 0) break
    page.push(slot)
  }
  return page
}

type StoredFigures = Pick<SentStatus, 'settings' | 'seen' | 'isFull' | 'attempts'>

/** What a service keeps current in memory. `waitingSinceMs` is infinite if no job waits. */
type ServiceFigures = Pick<SentStatus, 'counts' | 'workers' | 'isDiskFull' | 'usualMs' | 'recent'> & {
  waitingSinceMs: number
}

/** Takes a pass over the table, which knows only the workers that hold leases. */
function figuresIn(table: JobTable): ServiceFigures {
  const counts = [0, 0, 0, 0, 0, 0]
  let waitingSinceMs = Number.POSITIVE_INFINITY
  for (let slot = 0; slot < table.slotsEnd; slot++) {
    const state = table.stateOf(slot)
    if (state !== FREE && !table.isHidden(slot)) counts[state]++
    if (state === WAITING) waitingSinceMs = Math.min(waitingSinceMs, table.waitingSinceMsOf(slot))
  }
  const running = new Map<number, number>()
  for (const { worker } of table.leases.values()) running.set(worker, (running.get(worker) ?? 0) + 1)
  const workers = [...running].map(([id, jobs]) => ({ id, host: null, pid: null, parallel: jobs, running: jobs }))
  return { counts, waitingSinceMs, workers }
}

/** The table must not change until the returned promises have settled. */
export class QueueViews {
  readonly #table: JobTable
  readonly #lookup: JobLookup
  readonly #progressOf: (job: number) => Uint8Array | null

  constructor(table: JobTable, lookup: JobLookup, progressOf: (job: number) => Uint8Array | null) {
    this.#table = table
    this.#lookup = lookup
    this.#progressOf = progressOf
  }

  /** Resolves to null for slot -1. */
  async job(slot: number, hasRecord = true): Promise<SentJob | null> {
    return slot < 0 ? null : (await this.jobs([slot], hasRecord))[0]
  }

  /** Like `job` without the record, if that needs no read. */
  cachedResult(slot: number): SentJob | undefined {
    const note = slot < 0 ? undefined : this.#lookup.cachedNoteOf(this.#table, slot)
    return note === undefined ? undefined : this.#describe(slot, null, note)
  }

  async jobs(slots: readonly number[], hasRecords: boolean): Promise<SentJob[]> {
    const records = hasRecords ? await this.#lookup.recordsOf(this.#table, slots) : []
    const notes = await this.#lookup.notesOf(this.#table, slots)
    return slots.map((slot, index) => this.#describe(slot, records[index] ?? null, notes[index]))
  }

  #describe(slot: number, record: JobRecord | null, note: JobNote): SentJob {
    const table = this.#table
    const [job, state] = [table.double(slot, NUMBER), table.stateOf(slot)]
    const sent: SentJob = {
      job,
      state: JOB_STATES[state],
      attempts: table.int(slot, TRIES) + Number(state === RUNNING || state === DONE),
      timeMs: table.double(slot, TIME_MS),
      progress: state === RUNNING ? this.#progressOf(job) : null,
      record: record && [record[JOB_ID], record[JOB_TIMESTAMP], own(record[JOB_HEADERS]), own(record[JOB_VALUE])],
      note: Array.isArray(note) ? errorIn(note) : own(note),
      // A damaged result must not pass for none.
      isNoteLost: note === null && table.double(slot, NOTE_AT) >= 0,
      isCancelling: table.leases.get(job)?.isCancelled === true,
    }
    if (Array.isArray(note) && note[NOTE_SAVED] !== undefined) sent.saved = new Uint8Array(note[NOTE_SAVED])
    const crashes = state < DONE ? crashesIn(table.crashesOf(slot)) : 0
    if (crashes > 0) sent.crashes = crashes
    if (state === RUNNING && table.hasLostId(slot)) sent.isSuperseded = true
    const durationMs = record === null ? undefined : table.durationMsOf(slot)
    if (durationMs !== undefined) sent.durationMs = durationMs
    return sent
  }

  list(request: QueueOperation<'list'>): Promise<SentJob[]> {
    const isFinished = JOB_STATES.indexOf(request.state as JobState) >= DONE
    return this.jobs(pageOf(this.#table, request, isFinished ? -1 : 1), true)
  }

  /** Without a service's figures, it derives what it can from the table. */
  async status(stored: StoredFigures, nowMs: number, figures = figuresIn(this.#table)): Promise<SentStatus> {
    return {
      ...stored,
      ...figures,
      nowMs,
      isPaused: stored.settings.isPaused,
      waitingSinceMs: Number.isFinite(figures.waitingSinceMs) ? figures.waitingSinceMs : null,
      oldestRunning: await this.#oldestRunning(),
    }
  }

  async #oldestRunning(): Promise<SentStatus['oldestRunning']> {
    const table = this.#table
    let oldest = -1
    for (const number of table.leases.keys()) {
      const slot = table.slotOf(number)
      if (oldest < 0 || table.double(slot, TIME_MS) < table.double(oldest, TIME_MS)) oldest = slot
    }
    if (oldest < 0) return null
    const job = table.double(oldest, NUMBER)
    const [record] = await this.#lookup.recordsOf(table, [oldest]).catch((error) => {
      if (systemErrorCode(error) !== 'SEGMENT_CORRUPT') throw error
      return [null]
    })
    return {
      id: record?.[JOB_ID] ?? null,
      startedMs: table.double(oldest, TIME_MS),
      worker: table.leases.get(job)!.worker,
    }
  }
}
