// Rule: the host keeps the bucket's lease while one of its processes has the log open, unless it cannot commit for the whole lease.

import assert from 'node:assert/strict'

/** Call it when a standby has taken over. */
export function checkLease({ isExpected }: { isExpected: boolean }): void {
  assert(isExpected, 'the standby has taken over the log from a host that had it open')
}
