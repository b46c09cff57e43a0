import { defineJournaledActor } from 'walrus-log'

/** @type {{ counts: Record<string, number>, positions: Record<number, string> }} */
const initial = { counts: {}, positions: {} }

export default defineJournaledActor({
  initial,
  /** @param {typeof initial} event */
  apply: (state, event) => ({ counts: event.counts, positions: { ...state.positions, ...event.positions } }),
  keepEvents: false,
  commands({ walrus, fail }, { state, persist }) {
    /** @type {import('walrus-log').DeliverBatch<{ browser: string }>} */
    function count(records, { positions }) {
      const counts = { ...state().counts }
      for (const { value } of records) counts[value.browser] = (counts[value.browser] ?? 0) + 1
      return persist({ counts, positions: Object.fromEntries(positions) })
    }
    async function onStart() {
      const consumer = (await walrus.topic('rows')).consumer('totals')
      const options = { recordsMax: 5000, waitMs: 50, positions: () => Object.values(state().positions) }
      consumer.eachBatch(count, options).catch(fail)
    }
    return { onStart, counts: () => state().counts }
  },
})
