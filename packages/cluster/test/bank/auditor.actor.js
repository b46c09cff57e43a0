import { defineJournaledActor } from 'walrus-log'

/**
 * @typedef {object} Auditor
 * @property {(records: { partition: number, offset: number, value: { cents: number } }[]) => Promise<void> | undefined} onRecords
 * @property {() => { receipts: number, cents: number }} totals
 */
/** @typedef {{ next: Record<number, number>, receipts: number, cents: number }} State */
/** @typedef {{ partition: number, offset: number, cents: number }} Counted */

/**
 * Counts each receipt once. Its subscription delivers at least once, so it remembers each partition's next offset.
 *
 * @type {import('walrus-log').JournaledOptions<Auditor, State, Counted, undefined>}
 */
const auditor = {
  initial: { next: {}, receipts: 0, cents: 0 },
  snapshotEvery: 8,
  keepEvents: false,
  journal: ({ name }) => ({ topic: `journal.${name}`, segmentEntries: 64 }),
  apply: ({ next, receipts, cents }, event) => ({
    next: { ...next, [event.partition]: event.offset + 1 },
    receipts: receipts + 1,
    cents: cents + event.cents,
  }),
  commands: (_context, { state, persist }) => ({
    onRecords(records) {
      const fresh = records.filter(({ partition, offset }) => offset >= (state().next[partition] ?? 0))
      if (fresh.length === 0) return undefined
      return persist(fresh.map(({ partition, offset, value }) => ({ partition, offset, cents: value.cents })))
    },
    totals: () => ({ receipts: state().receipts, cents: state().cents }),
  }),
}

export default defineJournaledActor(auditor)
