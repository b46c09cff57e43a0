import { defineJournaledActor } from 'walrus-log'

export interface Customer {
  pay(cents: number): number
  balance(): number
}

export default defineJournaledActor<Customer, { cents: number }, { cents: number }>({
  initial: { cents: 0 },
  apply: (state, event) => ({ cents: state.cents + event.cents }),
  commands: (_context, { state, persist }) => ({
    pay: (cents) => persist({ cents }, (after) => after.cents),
    balance: () => state().cents,
  }),
})
