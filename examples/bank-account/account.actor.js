// An event-sourced account. It replies only once the event is durable, so a crash cannot undo a reported balance.
import { defineJournaledActor } from 'walrus-log'

/**
 * @typedef {{ type: 'deposited' | 'withdrawn', cents: number, transfer: string }} AccountEvent
 * @typedef {{ cents: number, transfers: readonly string[] }} AccountState
 * @typedef {{
 *   deposit(transfer: string, cents: number): number
 *   withdraw(transfer: string, cents: number): number | 'too little'
 *   balance(): number
 * }} Account
 */

/** How many transfer ids an account remembers, to ignore duplicates. */
const REMEMBERED = 1000

/** @type {import('walrus-log').JournaledOptions<Account, AccountState, AccountEvent, undefined>} */
const account = {
  initial: { cents: 0, transfers: [] },
  apply: (state, { type, cents, transfer }) => ({
    cents: type === 'deposited' ? state.cents + cents : state.cents - cents,
    transfers: [...state.transfers.slice(1 - REMEMBERED), transfer],
  }),
  snapshotEvery: 500,
  commands(_context, { state, persist }) {
    const isKnown = (/** @type {string} */ transfer) => state().transfers.includes(transfer)
    return {
      deposit(transfer, cents) {
        if (isKnown(transfer)) return state().cents
        return persist({ type: 'deposited', cents, transfer }, (after) => after.cents)
      },
      withdraw(transfer, cents) {
        if (isKnown(transfer)) return state().cents
        if (cents > state().cents) return 'too little'
        return persist({ type: 'withdrawn', cents, transfer }, (after) => after.cents)
      },
      balance: () => state().cents,
    }
  },
}

export default defineJournaledActor(account)
