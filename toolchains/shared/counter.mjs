import { defineJournaledActor } from 'walrus-log'

export default defineJournaledActor({
  initial: 0,
  apply: (count) => count + 1,
  commands: (_context, { persist }) => ({ add: (at) => persist({ at }, () => `counted ${at.getTime()}`) }),
})
