// Rule: retention keeps the newest records without a gap, and removes the older segments, whichever process is the owner.

import assert from 'node:assert/strict'
import type { Contents } from '../ledger.js'
import { RECENT_RECORDS, RECENT_SEGMENT_ENTRIES } from '../topics.js'

/** Only whole segments are removed, and neither the open one nor the last sealed one. */
const KEPT_MAX = RECENT_RECORDS + 2 * RECENT_SEGMENT_ENTRIES

export function checkRetention({ records, ends }: Contents): void {
  const [{ first, next }] = ends.recent
  const kept = next - first
  assert(kept >= Math.min(next, RECENT_RECORDS) && kept <= KEPT_MAX, `retention has kept ${kept} of ${next} records`)
  assert.equal(records.recent.length, kept, `${records.recent.length} records were read from ${first} to ${next}`)
}
