// The module of bench-handlers.mjs, for `transform` and `transformBatch` alike.

/** @typedef {import('../../dist/index.js').LogRecord<{ text: string }>} Input */

/** @type {import('../../dist/index.js').Topic<{ length: number }>} */
let out

/** @param {import('../../dist/index.js').StartContext} context */
export async function onStart({ walrus }) {
  out = await walrus.topic('out')
}

/** The work itself, which is trivial, so that the way to it is measured. The pool calls it directly. @param {{ text: string }} value */
export const measure = ({ text }) => ({ length: text.length })

/**
 * @param {Input | Input[]} input
 * @param {import('../../dist/index.js').Transaction & { transactionOf(record: Input): import('../../dist/index.js').Transaction }} context
 */
export default (input, context) => {
  if (!Array.isArray(input)) return context.append(out, measure(input.value))
  for (const record of input) context.transactionOf(record).append(out, measure(record.value))
}
