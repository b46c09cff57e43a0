import { defineJournaledActor } from 'walrus-log'

/**
 * @typedef {object} List
 * @property {(id: string) => Promise<number>} add returns the id's index
 * @property {() => string[]} list
 */

/** @type {import('walrus-log').JournaledOptions<List, string[], string, undefined>} */
const list = {
  initial: [],
  apply: (ids, id) => [...ids, id],
  snapshotEvery: 3,
  keepEvents: 10,
  commands: (_, { state, persist }) => ({
    add: (id) => persist(id, (ids) => ids.length - 1),
    list: () => state(),
  }),
}

export default defineJournaledActor(list)
