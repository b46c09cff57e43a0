import { defineJournaledActor } from 'walrus-log'

export default defineJournaledActor({
  initial: 0,
  apply: (total, added) => total + added,
  commands: (_context, { state, persist }) => ({
    total: () => state(),
    onRecords: (/** @type {{ value: number }[]} */ [record]) => persist(record.value),
  }),
})
