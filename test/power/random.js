// A run has no seed, because the timing of the kernel and the threads decides what is recorded.

/** @param {number} limit */
export const below = (limit) => Math.floor(Math.random() * limit)

/** @param {number} count */
export const oneIn = (count) => below(count) === 0

/** @template Item @param {readonly Item[]} items */
export const anyOf = (items) => items[below(items.length)]
