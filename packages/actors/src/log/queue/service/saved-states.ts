// The states that running jobs save. A state is the third part of its job's note, so replays, checkpoints and copies treat it like an error. Pure.
//
// Invariant: `table.saving` has every job whose note has a state, except those in `changes.unmerged`, which is empty before an entry is written.

import { systemErrorCode } from '@walrus-log/core'
import { ownBytes } from '../protocol/job-bounds.js'
import type { QueueOperation } from '../protocol/messages.js'
import { ID_HASH, type JobTable, NOTE_BYTES, NUMBER } from './job-table.js'
import { type StoredNote, savedOf, withState } from './queue-format.js'
import type { QueueStore } from './queue-store.js'

/** What storing the job's note again would add to an entry, if that has a state. */
export function savedBytesOf(table: JobTable, job: number): number {
  return table.saving.size > 0 && table.saving.has(job) ? table.int(table.slotOf(job), NOTE_BYTES) : 0
}

/** Resolves to false unless the request has the job's lease. */
export async function saveState(store: QueueStore, request: QueueOperation<'save'>): Promise<boolean> {
  const { worker, job, sequence, mark, number, saved } = request
  const { state } = store
  const [lease, slot] = [state.table.leases.get(job), state.table.slotOf(job)]
  if (lease?.worker !== worker || lease.sequence !== sequence || mark !== state.table.int(slot, ID_HASH)) return false
  if (number <= lease.saves) return true
  const [note] = await notesOf(store, [slot]).catch((error) => {
    // The save replaces what is damaged.
    if (systemErrorCode(error) !== 'SEGMENT_CORRUPT') throw error
    return [null]
  })
  const before = savedOf(note)
  if (before === undefined || Buffer.compare(before, saved) !== 0)
    state.save(slot, number, withState(note, ownBytes(saved)))
  return true
}

/** Puts the states back into the notes that this turn has replaced. Call it before cleaning, which copies notes. */
export async function mergeStates(store: QueueStore): Promise<void> {
  const { table, changes } = store.state
  const slots = [...changes.unmerged].map((job) => table.slotOf(job)).filter((slot) => slot >= 0)
  changes.unmerged.clear()
  for (const [index, old] of (await store.lookup.notesOf(table, slots)).entries()) {
    const [saved, note] = [savedOf(old), changes.jobs.get(table.double(slots[index], NUMBER))]
    if (saved !== undefined) store.state.store(slots[index], withState(note, saved))
  }
}

/** The states of jobs that start, if they have any. It may run beside a commit. */
export async function statesOf(store: QueueStore, slots: readonly number[]): Promise<(Uint8Array | undefined)[]> {
  const { table } = store.state
  const saving = slots.filter((slot) => table.saving.has(table.double(slot, NUMBER)))
  const states = new Map((await notesOf(store, saving)).map((note, index) => [saving[index], savedOf(note)]))
  return slots.map((slot) => states.get(slot))
}

async function notesOf(store: QueueStore, slots: readonly number[]): Promise<StoredNote[]> {
  const { table } = store.state
  const newer = slots.map((slot) => store.unwrittenNoteOf(table.double(slot, NUMBER)))
  const stored = (
    await store.lookup.notesOf(
      table,
      slots.filter((_, index) => newer[index] === undefined),
    )
  ).values()
  return newer.map((note) => (note === undefined ? stored.next().value! : note))
}
