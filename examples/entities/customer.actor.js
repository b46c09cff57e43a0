import { defineJournaledActor } from 'walrus-log'

/**
 * A customer counts its purchases per shop.
 *
 * @typedef {Record<string, number>} Purchases
 * @typedef {{ buy(shop: string): number, purchases(): Purchases, pid(): number }} Customer
 */

/** @type {import('walrus-log').JournaledOptions<Customer, Purchases, { shop: string }, undefined>} */
const customer = {
  initial: {},
  apply: (purchases, { shop }) => ({ ...purchases, [shop]: (purchases[shop] ?? 0) + 1 }),
  commands: (_context, { state, persist }) => ({
    buy: (shop) => persist({ shop }, (after) => after[shop] ?? 0),
    purchases: () => state(),
    pid: () => process.pid,
  }),
}

export default defineJournaledActor(customer)
