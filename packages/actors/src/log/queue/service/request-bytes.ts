// What a request would add to the next entry, and whether a full disk has room for that. Pure.

import { isQueueChange, type QueueOperation } from '../protocol/messages.js'
import type { JobTable } from './job-table.js'
import { noteBytes } from './queue-format.js'
import type { QueueStore } from './queue-store.js'
import { ANSWER_BYTES } from './queue-views.js'
import { savedBytesOf } from './saved-states.js'

/** About what the row of a retried job takes. */
const RETRY_BYTES = 32
/** About what a save takes beside its state, with its entry and an earlier error. */
const SAVE_BYTES = 1024

/** Call it while the disk is full. It counts the request against the turn's room. */
export function fits({ room, cleaner, state }: QueueStore, request: QueueOperation): boolean {
  // Like starts, saves would use up the reserve before cleaning has reached their garbage.
  if (request.op === 'save' && cleaner.isBehind) return false
  if (request.op === 'retryAll') return !room.isExhausted && room.spend(request.limit * RETRY_BYTES)
  if (request.op !== 'report' && request.op !== 'save' && !isQueueChange(request)) return true
  if (room.spareBytes + room.keptBytes <= 0 && isOptionalChange(request)) return false
  return !room.isExhausted && room.spend(storedBytesOf(state.table, request))
}

/** Such requests can be repeated without end, so they must leave the last of the reserve to `clear`, and to the settings of an opening. */
const isOptionalChange = (request: QueueOperation): boolean =>
  request.op === 'configure'
    ? request.settings.isPaused !== undefined
    : ['cancel', 'retry', 'remove'].includes(request.op)

/** The size of the notes that the request would store. A `retryAll` may copy a whole page of saved states. */
export function storedBytesOf(table: JobTable, request: QueueOperation): number {
  if (request.op === 'save') return request.saved.length + SAVE_BYTES
  if (request.op === 'retry') return savedBytesOf(table, request.job)
  if (request.op === 'retryAll') return table.saving.size > 0 ? ANSWER_BYTES : 0
  if (request.op !== 'report') return 0
  let bytes = 0
  for (const { 0: job, 4: note } of request.outcomes)
    bytes += noteBytes(note) + (Array.isArray(note) ? savedBytesOf(table, job) : 0)
  return bytes
}
