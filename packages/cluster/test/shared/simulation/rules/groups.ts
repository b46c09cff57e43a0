// Rule: a group handles every record that the log has at the end, at its offset there.

import assert from 'node:assert/strict'
import { type Contents, type Ledger, nameOf } from '../ledger.js'

const TOPIC_OF = { billing: 'events', workers: 'jobs', tail: 'recent' } as const

export function checkGroups({ records }: Contents, { handled }: Ledger): void {
  for (const group of ['billing', 'workers', 'tail'] as const) {
    const skipped = records[TOPIC_OF[group]].map(nameOf).filter((record) => !handled[group].has(record))
    assert(
      skipped.length === 0,
      `group ${group} has not handled ${skipped.length} records: ${skipped.slice(0, 5).join(', ')}`,
    )
  }
}
