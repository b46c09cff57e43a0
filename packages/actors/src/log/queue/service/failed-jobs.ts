// Groups and selects failed jobs, a page at a time, so that the queue does not stall.

import { groupOf } from '../../common/error-patterns.js'
import type { FailureGroup, QueueAnswer, QueueOperation } from '../protocol/messages.js'
import { errorOf, maybeMerge, selectorOf } from './error-groups.js'
import type { JobLookup } from './job-lookup.js'
import { type JobTable, NOTE_AT, NOTE_BYTES, NUMBER, RECORD_AT, TIME_MS } from './job-table.js'
import { JOB_ID } from './queue-format.js'
import type { QueueStore } from './queue-store.js'
import { pageOf } from './queue-views.js'

function failedPage(table: JobTable, { limit, after, tenant }: Omit<QueueOperation<'failures'>, 'op'>): number[] {
  return pageOf(table, { state: 'failed', limit, after, tenant }, 1, (slot) => table.int(slot, NOTE_BYTES))
}

const endOf = (table: JobTable, page: number[]): number | null =>
  page.length === 0 ? null : table.double(page.at(-1)!, NUMBER)

export async function groupFailures(
  table: JobTable,
  lookup: JobLookup,
  request: QueueOperation<'failures'>,
): Promise<QueueAnswer<'failures'>> {
  const page = failedPage(table, request)
  const groups = new Map<string, FailureGroup>()
  for (const [index, note] of (await lookup.notesOf(table, page)).entries()) {
    const [error, timeMs] = [errorOf(note), table.double(page[index], TIME_MS)]
    const group = groupOf(error)
    const part: FailureGroup = { group, count: 1, firstMs: timeMs, lastMs: timeMs, error, id: null }
    if (maybeMerge(groups, part)) continue
    part.id = (await lookup.recordsOf(table, [page[index]]))[0]?.[JOB_ID] ?? null
    groups.set(group, part)
  }
  return { groups: [...groups.values()], after: endOf(table, page) }
}

/** The jobs that the request is to retry, and its answer's `after`. Call it only within a turn. */
export async function retryablePage(
  { state, lookup, isFull }: QueueStore,
  request: QueueOperation<'retryAll'>,
): Promise<{ slots: number[]; after: number | null }> {
  const { table, changes } = state
  const { before, countedMs, error, group } = request
  // The entry with its error shows when a job has failed, whatever the clock says. But a copy of the job moves that error, and a full index holds
  // `before` back.
  const hadFailed = (slot: number): boolean => {
    const noteAt = table.double(slot, NOTE_AT)
    if (changes.jobs.get(table.double(slot, NUMBER)) !== undefined) return false
    const goesByTime = isFull || noteAt === table.double(slot, RECORD_AT)
    return noteAt < before || (goesByTime && table.double(slot, TIME_MS) < countedMs)
  }
  const page = failedPage(table, request)
  let slots = page.filter(hadFailed)
  if (error != null || group != null) {
    const notes = await lookup.notesOf(table, slots)
    const isSelected = selectorOf(request)
    slots = slots.filter((_, at) => isSelected(notes[at]))
  }
  return { slots, after: endOf(table, page) }
}
