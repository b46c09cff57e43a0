// The bank's exactly-once stage. Each deposit yields either a fee and its audit record, or a dead letter.

import assert from 'node:assert/strict'

/** @typedef {import('./oracle.js').Books} Books */
/** @typedef {import('./account.actor.js').Deposit} Deposit */

/** The stage always fails on deposits of these amounts. @param {number} cents */
const isPoison = (cents) => cents % 11 === 0

/** @param {import('./bank.js').Walrus} walrus @param {import('./bank.js').BankOptions} options */
export async function openFeeTopics(walrus, { partitions, segmentBytes, replicas }) {
  const json = /** @type {const} */ ({ codec: 'json', partitions, segmentBytes, replicas })
  const [fees, audit] = await Promise.all([walrus.topic('fees', json), walrus.topic('fees.audit', json)])
  return { fees, audit }
}

/** @param {import('walrus-log').Consumer<Deposit>} consumer @param {Awaited<ReturnType<typeof openFeeTopics>>} topics */
export function chargeFees(consumer, { fees, audit }) {
  /** @type {import('walrus-log').Transform<Deposit>} */
  const charge = ({ key, value: { id, cents } }, tx) => {
    tx.append(fees, { id }, { key })
    if (isPoison(cents) || (cents % 5 === 0 && tx.attempt === 1)) throw new Error('no tariff')
    tx.append(audit, { id })
  }
  return consumer.transform(charge, { recordsMax: 8, retryMs: [20], deadLetters: 'deposits.dead' })
}

/**
 * Throws if an output is duplicated or has no deposit. Describes an output that is still missing, if there is one.
 *
 * @param {Books} books
 */
export function missingFee({ deposits, fees, feeAudit, feesDead, partitions }) {
  if (!('fees' in partitions)) return undefined
  let missing
  for (const [name, records] of Object.entries({ fees, feeAudit, feesDead })) {
    const wanted = deposits.filter(({ value }) => isPoison(value.cents) === (records === feesDead))
    const left = new Set(wanted.map(({ value }) => value.id))
    for (const { value } of records) assert.ok(left.delete(value.id), `${value.id} is in ${name} twice, or by mistake`)
    for (const id of left) missing ??= `the deposit ${id} is not in ${name}`
  }
  return missing
}
