// The journaled actor whose events and snapshots are in each release's data.
import { defineJournaledActor } from 'walrus-log'

/**
 * @typedef {{ cents: number, byDay: Map<number, number> }} State
 * @typedef {{ cents: number, day: number }} Deposited
 * @typedef {{ deposit(cents: number): number, balance(): number }} Account
 */

/** @type {import('walrus-log').JournaledOptions<Account, State, Deposited, undefined>} */
const account = {
  initial: { cents: 0, byDay: new Map() },
  apply: (state, { cents, day }) => ({ cents: state.cents + cents, byDay: new Map(state.byDay).set(day, cents) }),
  snapshotEvery: 60,
  commands: (_context, { state, persist }) => ({
    deposit: (cents) => persist({ cents, day: cents % 7 }, (after) => after.cents),
    balance: () => state().cents,
  }),
}

export default defineJournaledActor(account)
