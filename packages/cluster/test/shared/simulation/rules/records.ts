// Rule: an acknowledged record is stored at its offset, unless a loss or retention covers it. A refused one is not stored. No record is
// stored twice, or after a later one of its producer.

import assert from 'node:assert/strict'
import { type Contents, type Ledger, nameOf, type Place, type Sent, type StoredRecord, TOPICS } from '../ledger.js'

export function checkRecords({ records, ends }: Contents, ledger: Ledger): void {
  for (const topic of TOPICS.filter((name) => name !== 'derived')) {
    const stored = new Map<string, StoredRecord>()
    const isUnordered = ({ outcome }: Sent) => outcome === 'unknown' && ['left', 'right'].includes(topic)
    const unordered = new Set(
      ledger
        .sentTo(topic)
        .filter(isUnordered)
        .map(({ value }) => value),
    )
    const lastCounts = new Map<string, number>()
    for (const record of records[topic]) {
      assert(!stored.has(record.value), `${topic} has ${record.value} twice`)
      stored.set(record.value, record)
      const [pid, count] = record.value.slice(1, -1).split('.').map(Number)
      const order = `${pid} ${record.partition}`
      // Scheduled records have the order of their times, and a transaction that has timed out may commit after a later one.
      if (topic === 'jobs' || unordered.has(record.value)) continue
      assert(count > (lastCounts.get(order) ?? -1), `${topic} has ${nameOf(record)} after a later record`)
      lastCounts.set(order, count)
    }
    for (const sent of ledger.sentTo(topic)) {
      const { value, outcome } = sent
      const [record, place] = [stored.get(value), sent.result as Place | undefined]
      if (outcome === 'refused') assert(record === undefined, `${topic} has ${value}, which was refused`)
      if (outcome !== 'acknowledged') continue
      const isTrimmed = topic === 'recent' && place!.offset < ends.recent[0].first
      if (record === undefined)
        assert(isTrimmed || ledger.mayBeLost(sent), `${topic} lacks ${value}, which was acknowledged`)
      else if (place !== undefined)
        assert.equal(
          nameOf(record),
          nameOf({ ...place, value }),
          `${topic} has ${nameOf(record)}, but acknowledged ${place.partition}/${place.offset}`,
        )
    }
  }
}
