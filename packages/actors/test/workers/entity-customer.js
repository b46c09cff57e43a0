// @ts-check
import { threadId } from 'node:worker_threads'
import { defineJournaledActor } from '#actors/index.js'

/**
 * Numbers its events consecutively, so that a missing, reordered or duplicate event makes it fail.
 *
 * @typedef {{ count: number, cents: number }} State
 * @typedef {{ n: number, cents: number }} Event
 * @typedef {{ pay(cents: number): number, spend(cents: number): number | 'too little', look(): State, where(): number,
 *   onRecords(records: readonly { value: number }[]): void, exit(): void, echo(...args: unknown[]): unknown[],
 *   unsendable(): unknown }} Customer
 */

/** @type {import('#actors/index.js').JournaledOptions<Customer, State, Event, undefined>} */
const customer = {
  initial: { count: 0, cents: 0 },
  apply(state, { n, cents }) {
    if (n !== state.count) throw new RangeError(`event ${n} follows ${state.count} others`)
    return { count: n + 1, cents: state.cents + cents }
  },
  commands: (_context, { state, persist }) => ({
    pay: (cents) => persist({ n: state().count, cents }, (after) => after.count),
    spend: (cents) =>
      cents > state().cents ? 'too little' : persist({ n: state().count, cents: -cents }, (after) => after.cents),
    look: () => state(),
    where: () => threadId,
    onRecords(records) {
      for (const { value } of records) void persist({ n: state().count, cents: value })
    },
    echo: (...args) => args,
    unsendable: () => () => {},
    exit: () => process.exit(1),
  }),
}

export default defineJournaledActor(customer)
