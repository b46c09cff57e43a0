import { defineJournaledActor } from 'walrus-log'

export default defineJournaledActor({
  initial: 0,
  apply: (/** @type {number} */ sum, /** @type {number} */ amount) => sum + amount,
  commands: (_context, { persist }) => ({
    add: (/** @type {number} */ amount) => persist(amount, (sum) => sum),
  }),
})
