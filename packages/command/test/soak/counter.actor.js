import { defineJournaledActor } from 'walrus-log'

/**
 * @typedef {object} Counter
 * @property {(padding: string) => Promise<number>} add returns the new count
 * @property {() => Promise<number>} addLater adds once now, and once in a reminder
 * @property {() => number} count
 */

/** @type {import('walrus-log').JournaledOptions<Counter, { count: number, padding: string }, string, undefined>} */
const counter = {
  initial: { count: 0, padding: '' },
  snapshotEvery: 16,
  keepEvents: false,
  journal: ({ name }) => ({ topic: `journal.${name}`, segmentEntries: 64 }),
  apply: ({ count }, padding) => ({ count: count + 1, padding }),
  commands: (_context, journal) => ({
    add: (padding) => journal.persist(padding, ({ count }) => count),
    addLater() {
      journal.remind(`after ${journal.state().count}`, { afterMs: 100 }).add('')
      return journal.persist('', ({ count }) => count)
    },
    count: () => journal.state().count,
  }),
}

export default defineJournaledActor(counter)
