import { defineJournaledActor } from 'walrus-log'

export default defineJournaledActor({
  initial: 0,
  apply: (/** @type {number} */ count) => count + 1,
  commands: (_context, { persist }) => ({ add: () => persist({}, (count) => count) }),
})
