import { defineJournaledActor } from 'walrus-log'

/**
 * A customer entity adds up the payments whose key is the customer's name.
 *
 * @typedef {{ payments: number, cents: number }} Account
 * @typedef {{ onRecords(records: { value: { cents: number } }[]): void, account(): Account }} Customer
 */

/** @type {import('walrus-log').JournaledOptions<Customer, Account, { cents: number }, undefined>} */
const customer = {
  initial: { payments: 0, cents: 0 },
  apply: (account, { cents }) => ({ payments: account.payments + 1, cents: account.cents + cents }),
  commands: (_context, { state, persist }) => ({
    onRecords: ([payment]) => persist({ cents: payment.value.cents }),
    account: () => state(),
  }),
}

export default defineJournaledActor(customer)
