import { defineJournaledActor } from 'walrus-log'

/** @type {import('walrus-log').JournaledOptions<{ pay(cents: number): Promise<number>, balance(): number }, { cents: number }, { cents: number }, undefined>} */
const customer = {
  initial: { cents: 0 },
  apply: (state, event) => ({ cents: state.cents + event.cents }),
  commands: (_context, { state, persist }) => ({
    pay: (cents) => persist({ cents }, (after) => after.cents),
    balance: () => state().cents,
  }),
}

export default defineJournaledActor(customer)
