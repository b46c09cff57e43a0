import { importBuild } from './build.js'

/** @type {typeof import('walrus-log')} */
const { defineJournaledActor } = await importBuild('walrus-log')

/**
 * A register or a counter.
 *
 * @typedef {object} Cell
 * @property {() => number} read
 * @property {(value: number) => Promise<number>} write returns 0
 * @property {(value: number, expected: number) => number | Promise<number>} cas returns 1 if it wrote, and otherwise 0
 * @property {(amount: number) => Promise<number>} add returns the sum
 */

/** @type {import('walrus-log').JournaledOptions<Cell, { value: number }, { set: number } | { add: number }, undefined>} */
const cell = {
  initial: { value: 0 },
  apply: ({ value }, event) => ({ value: 'set' in event ? event.set : value + event.add }),
  commands: (_, { state, persist }) => ({
    read: () => state().value,
    write: (set) => persist({ set }, () => 0),
    cas: (set, expected) => (state().value === expected ? persist({ set }, () => 1) : 0),
    add: (add) => persist({ add }, ({ value }) => value),
  }),
}

export default defineJournaledActor(cell)
