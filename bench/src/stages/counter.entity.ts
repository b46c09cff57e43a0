import { defineJournaledActor } from 'walrus-log'

export default defineJournaledActor({
  initial: 0,
  apply: (count: number, added: number) => count + added,
  commands: (_, { persist }) => ({ onRecords: () => persist(1) }),
})
