import { defineJournaledActor } from 'walrus-log'

/** @type {import('walrus-log').JournaledOptions<{ deposit(cents: number): number, balance(): number, onRecords(records: { value: number }[]): void }, number, number, undefined>} */
const account = {
  initial: 0,
  apply: (total, cents) => total + cents,
  snapshotEvery: 5,
  commands: (_context, { state, persist }) => ({
    deposit: (cents) => persist(cents, (after) => after),
    balance: () => state(),
    onRecords: (records) => persist(records.map(({ value }) => value)),
  }),
}

export default defineJournaledActor(account)
