// Runs in child processes, so a crash, a hang or a leak in the model's native code cannot end the service.
import { embed } from './model.js'

/** The model reads only the beginning of a text. */
const TEXT_LENGTH_MAX = 2000

/** @type {import('walrus-log').Topic} */
let vectors

/** @param {import('walrus-log').StartContext} context */
export async function onStart({ walrus }) {
  vectors = await walrus.topic('vectors')
}

/** @type {import('walrus-log').TransformBatch<{ text: string } | null>} */
export default async (records, { transactionOf }) => {
  const texts = records.flatMap(({ value }) => (value === null ? [] : value.text.slice(0, TEXT_LENGTH_MAX)))
  const embedded = texts.length > 0 ? await embed(texts) : []
  for (const record of records) {
    const vector = record.value === null ? null : embedded.shift()
    transactionOf(record).append(vectors, { id: record.keyText, version: record.offset, vector })
  }
}
