import { defineJournaledActor } from 'walrus-log'

/** @type {{ next: number, counts: Record<string, number> }} */
const initial = { next: 0, counts: {} }

export default defineJournaledActor({
  initial,
  /** @param {typeof initial} event */
  apply: (_, event) => event,
  keepEvents: false,
  commands: ({ walrus, self }, { state, persist }) => ({
    onStart: () => walrus.subscribe('rows', self, { group: 'totals', recordsMax: 5000, inFlightMax: 1 }),
    /** @param {import('walrus-log').ReceivedRecord<{ browser: string }>[]} records */
    onRecords(records) {
      // Skip the rows that come again after a crash. They have one partition, so one offset is enough.
      let { next, counts } = structuredClone(state())
      for (const { offset, value } of records.filter(({ offset }) => offset >= next)) {
        counts[value.browser] = (counts[value.browser] ?? 0) + 1
        next = offset + 1
      }
      return persist({ next, counts })
    },
    counts: () => state().counts,
  }),
})
