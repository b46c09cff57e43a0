// Rule: a transaction is stored whole or not at all, and a stage has one output for each input. Only a truncation, which cuts a single
// partition, leaves the output of a lost input.

import assert from 'node:assert/strict'
import type { Contents, Ledger, StoredRecord } from '../ledger.js'

export function checkTransactions({ records }: Contents, ledger: Ledger): void {
  const valuesOf = (stored: StoredRecord[]): string[] => stored.map(({ value }) => value)
  assert.deepEqual(valuesOf(records.left), valuesOf(records.right), 'a transaction is not whole, or has two orders')
  const outputs = new Map<string, number>()
  for (const value of valuesOf(records.derived)) outputs.set(value, (outputs.get(value) ?? 0) + 1)
  const inputs = new Set(valuesOf(records.events))
  for (const sent of ledger.sentTo('events')) {
    const [has, wanted] = [outputs.get(sent.value) ?? 0, Number(inputs.has(sent.value))]
    const isRight = has === wanted || (has > wanted && ledger.mayBeLost(sent, 'damage'))
    assert(isRight, `the stage has ${has} outputs for ${wanted} inputs ${sent.value}`)
  }
}
