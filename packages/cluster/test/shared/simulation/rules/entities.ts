// Rule: each event of an entity follows from its stored events, and an answered ask has one event, unless a loss covers it.

import assert from 'node:assert/strict'
import type { Contents, Counted, Ledger } from '../ledger.js'

export function checkEntities({ counted }: Contents, ledger: Ledger): void {
  const counts = new Map<string, number>()
  const events = new Map<string, Counted>()
  for (const event of counted) {
    const { key, value, count } = event
    counts.set(key, (counts.get(key) ?? 0) + 1)
    assert.equal(count, counts.get(key), `counter ${key} counted ${count} at its event number ${counts.get(key)}`)
    assert(!events.has(value), `counter ${key} has counted ${value} twice`)
    events.set(value, event)
  }
  for (const sent of ledger.sentTo('counters')) {
    const { value, outcome, result } = sent
    const count = events.get(value)?.count
    if (outcome === 'refused') assert(count === undefined, `${value} was refused, and has been counted`)
    if (outcome === 'acknowledged' && !ledger.mayBeLost(sent))
      assert.equal(count, result, `${value} was answered with ${result}, but its event has ${count}`)
  }
}
