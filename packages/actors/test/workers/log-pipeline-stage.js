// @ts-check
// The stage of the pipeline in `log-many-cores.js`. Each of its threads also keeps a lane to every partition of another topic.

/** @type {import('#actors/index.js').Topic} */
let output

/** @param {import('#actors/index.js').StartContext} context */
export async function onStart({ walrus }) {
  output = await walrus.topic('output')
  const notes = await walrus.topic('notes')
  await Promise.all(notes.offsets().map((_, partition) => notes.producer({ partition }).append(partition)))
}

/** @type {import('#actors/index.js').Transform<unknown>} */
export default ({ value, partition }, tx) => tx.append(output, value, { partition })
