import { threadId } from 'node:worker_threads'

/**
 * A job that saves each step, until it is handed over. Its next call ends its thread, and the third finishes.
 *
 * @type {import('walrus-log').WorkHandler<unknown, unknown, { steps: number, hasExited?: boolean }>}
 */
export default async function importer(_input, { attempt, saved, save }) {
  for (let steps = 1; saved === undefined; steps++) await save({ steps })
  if (saved.hasExited) return { steps: saved.steps, attempt, threadId }
  await save({ ...saved, hasExited: true })
  return process.exit(1)
}
