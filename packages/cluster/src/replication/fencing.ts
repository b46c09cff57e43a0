// Fencing: a replica accepts records only from the leader of the newest lease, or from a failover of that lease. An earlier leader is
// refused, however long it was paused and whatever its clock says.

import type { Lease } from './lease.js'
import type { Feed } from './messages.js'
import type { ReplicaLog } from './storage/replica-log.js'

type Epochs = Pick<ReplicaLog, 'epochLast' | 'epochFenced'>

/** Whether the replica takes what the node feeds it. `lease` is the newest one, which the node knows as well. */
export function takesFrom(node: number, feed: Feed, lease: Lease, log: Epochs): boolean {
  const isRecovery = feed.epoch === lease.number + 1 && feed.lease === lease.number
  const isHolder = feed.epoch === lease.number && node === lease.holder
  const isOld = feed.epoch < log.epochFenced || lacksLease(lease, log)
  return (isRecovery || isHolder) && !isOld
}

/**
 * Whether the replica's files know of a lease that the metadata has not told of yet. A replica that was replaced, because it was damaged, waits
 * for the next lease in the same way.
 */
export function lacksLease(lease: Lease, { epochLast, epochFenced }: Epochs): boolean {
  return Math.max(epochLast, epochFenced - 1) > lease.number
}

/** The newest epoch that the replica knows: what a writer that is refused hears. */
export function newestEpoch(lease: Lease, { epochLast, epochFenced }: Epochs): number {
  return Math.max(lease.number, epochLast, epochFenced)
}
