import { defineJournaledActor } from 'walrus-log'
import type { Customer } from './customer.actor.js'

const MONTH_MS = 30 * 24 * 3_600_000

/** A customer entity. Each payment sets a reminder that is due one to two months later. */
export default defineJournaledActor<Customer, { cents: number }, { cents: number }>({
  initial: { cents: 0 },
  apply: (state, event) => ({ cents: state.cents + event.cents }),
  commands: (_context, { state, persist, remind }) => ({
    pay(cents) {
      remind('renewal', { afterMs: (1 + Math.random()) * MONTH_MS }).pay(cents)
      return persist({ cents }, (after) => after.cents)
    },
    balance: () => state().cents,
  }),
})
