// @ts-check

/**
 * Numbers its events consecutively, so that a missing, reordered or duplicate event makes recovery fail.
 *
 * @typedef {{ numbers: number, sum: number, last: number }} Counted
 * @typedef {{ add(): Counted, addTwo(): Counted, look(): Counted, fail(): void }} Counting
 */

/** @type {import('#actors/index.js').JournaledOptions<Counting, Counted, number, undefined>} */
export const counting = {
  journal: () => ({ segmentBytes: 16 * 1024 }),
  initial: { numbers: 0, sum: 0, last: -1 },
  apply(state, n) {
    if (n !== state.last + 1) throw new RangeError(`${n} follows ${state.last}`)
    return { numbers: state.numbers + 1, sum: state.sum + n, last: n }
  },
  commands: (_context, { state, persist }) => ({
    add: () => persist(state().last + 1, (after) => after),
    addTwo: () => persist([state().last + 1, state().last + 2], (after) => after),
    look: () => state(),
    fail() {
      throw new Error('told to fail')
    },
  }),
}
