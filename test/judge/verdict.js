// Turns a history into a verdict.

import { CELL_FORGERIES, JOB_FORGERIES, QUEUE_FORGERIES, unnoticedInJobs, unnoticedInQueue } from './forgeries.js'
import { checkJobs } from './jobs-checker.js'
import { checkQueue } from './queue-checker.js'

/** The run found no anomaly, but proves nothing. */
export class NoVerdict extends Error {
  /** @override */
  name = 'NoVerdict'
}

/** With fewer successful calls of a kind, a history is too thin to judge. */
export const ANSWERS_MIN = { cell: 200, transaction: 60, kafka: 10, result: 100 }
/** Of the calls of entities, this many must be reads. */
const READS_MIN = 50

/**
 * Resolves to a summary of the checks. Rejects if there is an anomaly, or with `NoVerdict`.
 *
 * @param {import('./history.js').History} history
 * @param {import('./porcupine.js').CellChecker} checkCells
 * @param {string} directory receives drawings of the cells that are not linearizable
 */
export async function judgeHistory(history, checkCells, directory) {
  const { Ok, Illegal, Unknown } = await checkCells(history.cells, directory)
  const anomalies = Object.entries({ 'not linearizable': Illegal, ...checkQueue(history), ...checkJobs(history) })
    .filter(([, texts]) => texts.length > 0)
    .map(([name, texts]) => `\n  ${name} (${texts.length}): ${texts.slice(0, 3).join('; ')}`)
  if (anomalies.length > 0) throw new Error(`the history has anomalies:${anomalies.join('')}`)
  if (Unknown.length > 0) throw new NoVerdict(`Porcupine ran out of time for ${Unknown.join(', ')}`)

  const calls = [...history.cells, ...history.writers, ...history.polls, ...history.jobCalls]
  /** @param {string} kind @param {import('./history.js').Outcome} outcome */
  const count = (kind, outcome) => calls.filter((call) => call.kind === kind && call.outcome === outcome).length
  for (const [kind, least] of Object.entries(ANSWERS_MIN))
    if (count(kind, 'ok') < least)
      throw new NoVerdict(`only ${count(kind, 'ok')} calls of the kind '${kind}' succeeded`)
  const reads = history.cells.filter(({ f, outcome, isFinal }) => f === 'read' && outcome === 'ok' && !isFinal).length
  if (reads < READS_MIN) throw new NoVerdict(`only ${reads} reads of entities succeeded`)
  await requireForgeriesNoticed(history, checkCells)

  /** @param {string} kind */
  const outcomes = (kind) => `${count(kind, 'ok')} ok, ${count(kind, 'fail')} failed, ${count(kind, 'unknown')} unknown`
  const { final } = history
  const errors = [...new Set(history.cells.flatMap(({ error }) => error ?? []))].join(', ') || 'none'
  return [
    `calls of entities (${outcomes('cell')}; ${reads} reads; errors: ${errors}): all ${Ok.length} entities are linearizable`,
    `transactions (${outcomes('transaction')}), and Kafka's (${outcomes('kafka')}): no anomaly`,
    `plain appends (${outcomes('send')}) and polls (${outcomes('poll')}): no anomaly`,
    `${final['audit/0'].length + final['audit/1'].length} records through the stage, and ${final['ticks/0'].length} occurrences of the recurring record: each exactly once`,
    `adds of jobs (${outcomes('add')}), cancels (${outcomes('cancel')}) and results (${outcomes('result')}): no anomaly`,
    `${history.runs.length} runs of ${new Set(history.runs.map(({ key }) => key)).size} jobs: a fault of its worker explains each repetition`,
    `${Object.keys({ ...CELL_FORGERIES, ...QUEUE_FORGERIES, ...JOB_FORGERIES }).length} forgeries of this history: each was noticed`,
  ]
}

/** @param {import('./history.js').History} history @param {import('./porcupine.js').CellChecker} checkCells */
async function requireForgeriesNoticed(history, checkCells) {
  const unnoticed = []
  try {
    unnoticed.push(...unnoticedInQueue(history), ...unnoticedInJobs(history))
    for (const [name, forge] of Object.entries(CELL_FORGERIES))
      if ((await checkCells(forge(structuredClone(history.cells)))).Illegal.length === 0) unnoticed.push(name)
  } catch (cause) {
    throw new NoVerdict('the history could not be forged', { cause })
  }
  if (unnoticed.length > 0) throw new NoVerdict(`the checkers missed these forgeries: ${unnoticed.join(', ')}`)
}
