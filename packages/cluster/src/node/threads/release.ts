// Quiesces a replica, so that another thread can open its files. Runs on the replica's own thread.

import { type Machine, pause } from '../../machine.js'
import type { Replica } from '../../replication/replica.js'
import type { LocalReplica } from '../../replication/replica-calls.js'
import type { ReleasedReplica } from '../replica-host.js'

/** An open segment larger than this is rolled before a move, because clients wait while the successor reads it. */
const OPEN_BYTES_MAX = 4 * 1024 * 1024
const SEAL_MS_MAX = 3000
const SEAL_POLL_MS = 10
/** The move is cancelled if the records in flight are not synced and committed within this time. */
const PAUSE_MS_MAX = 1000
const PAUSE_POLL_MS = 2

/**
 * A lease has only one leader, so a leader that moves ends its lease. The next lease names the same node and the same replicas, so the move
 * does not affect the load of other nodes.
 */
export async function releaseReplica(machine: Machine, replica: LocalReplica): Promise<ReleasedReplica | undefined> {
  const { partition } = replica
  if (partition.failure !== undefined) return undefined
  await sealLargeSegment(machine, replica)
  replica.setPaused(true)
  for (const endMs = machine.nowMs() + PAUSE_MS_MAX; !replica.isOver() && machine.nowMs() < endMs;) {
    if (isAtRest(partition)) {
      replica.freeze()
      return releasedOf(partition)
    }
    await pause(machine, PAUSE_POLL_MS)
  }
  replica.setPaused(false)
  return undefined
}

async function sealLargeSegment(machine: Machine, replica: LocalReplica): Promise<void> {
  const { partition } = replica
  const { log } = partition
  if (replica.isOver() || log.openPlace(log.next).position <= (machine.sooner?.(OPEN_BYTES_MAX) ?? OPEN_BYTES_MAX))
    return
  partition.withFiles(() => log.roll())
  const endMs = machine.nowMs() + SEAL_MS_MAX
  while (log.rolled.length > 0 && !replica.isOver() && machine.nowMs() < endMs) {
    replica.wake()
    await pause(machine, SEAL_POLL_MS)
  }
}

function isAtRest(partition: Replica): boolean {
  const { log } = partition
  if (partition.failure !== undefined || log.isSyncing || log.synced < log.next) return false
  // Wait until everything is committed, because the next lease must begin at an offset that a majority has reached.
  if (partition.isLeader && partition.committed < log.next) return false
  return log.maintenanceLock.reclaim() && partition.leaveWal()
}

function releasedOf({ node, lease, log, isLeader, isPinned, committed }: Replica): ReleasedReplica {
  return {
    resigned: lease?.holder === node ? lease.number : 0,
    inherited: { committed, counted: log.counted, isPinned },
    renewal: isLeader ? { ...lease!, number: lease!.number + 1, first: log.next } : undefined,
  }
}
