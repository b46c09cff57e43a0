/**
 * A job's handler whose first attempt saves its input and fails. The second adds the two.
 *
 * @param {number} input
 * @param {import('walrus-log').WorkContext<number>} context
 */
export default async function sum(input, { saved, save }) {
  if (saved !== undefined) return saved + input
  await save(input)
  throw new Error('the first attempt fails')
}
