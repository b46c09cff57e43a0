// Answers the calls that read a replica's records, or ask how far they reach. See `ReplicaProtocol`.

import { isError, systemErrorCode } from '@walrus-log/core'
import type { ReplicaProtocol, ReplicaStatus } from './replica-calls.js'
import type { RunningReplica } from './running-replica.js'

/** The default read size. It is small, because readers that use the default usually take one entry at a time. */
const READ_BYTES = 64 * 1024

type Reads = Pick<ReplicaProtocol, 'read' | 'readPastGaps' | 'readRanges'>
type Ends = Pick<ReplicaProtocol, 'ends' | 'leaderEnds' | 'leaseEnd' | 'openPlace' | 'writtenPlace' | 'keptBytes'>

export function readsOf({ partition, guard, files: { log } }: RunningReplica): Reads {
  return {
    read: guard.wrap((from: number, bytesMax: number = READ_BYTES) => {
      const found = from >= partition.first ? partition.read(from, bytesMax) : undefined
      // Copies the bytes, because the thread's next read overwrites them.
      return found === undefined || isError(found) ? found : { ...found, bytes: Buffer.from(found.bytes) }
    }),
    readPastGaps: guard.wrap((from, bytesMax) => {
      try {
        return from >= partition.first ? log.readPastGaps(from, partition.committed, bytesMax) : undefined
      } catch (error) {
        if (systemErrorCode(error) !== 'SEGMENT_CORRUPT') throw error
        return undefined
      }
    }),
    readRanges: guard.wrap((ranges, bytes) => log.readRanges(ranges, bytes)),
  }
}

export function endsOf({ partition, calls, files, guard, maintenance, turns }: RunningReplica): Ends {
  const { log } = files
  return {
    ends: (beyond) => calls.ends(beyond),
    async leaderEnds(beyond) {
      if ((await calls.ends(beyond)) === undefined || guard.isOver || !partition.isLeader) return undefined
      const { lease, begin, committed } = partition
      // All records before the lease are committed, even if this replica has yet to sync them.
      const next = Math.max(committed, lease!.first)
      return { lease: lease!.number, first: Math.min(begin, next), next }
    },
    async leaseEnd(lease, beyond, isFull) {
      const ends = await calls.ends(beyond, Number.POSITIVE_INFINITY, isFull)
      if (ends === undefined || guard.isOver || partition.lease?.number !== lease) return undefined
      const { roomBytes } = partition
      return roomBytes === undefined ? ends.next : { next: ends.next, roomBytes }
    },
    openPlace() {
      maintenance.checkRetention()
      turns.wake()
      return partition.isLeader ? log.openPlace(partition.committed) : undefined
    },
    writtenPlace: () => log.openPlace(log.next),
    keptBytes: guard.wrap(() =>
      partition.isLeader ? files.buffer.bytes(partition.first, partition.lease!.number) : undefined,
    ),
  }
}

export function statusOf({ partition, files: { log } }: RunningReplica): ReplicaStatus {
  const { isLeader, lease, begin: first, committed, acknowledged, end = null, behind, lags } = partition
  const { synced, next, counted } = log
  const offsets = { first, firstHere: partition.first, committed, acknowledged, synced, next, end }
  return {
    isHolding: isLeader,
    lease: lease?.number ?? 0,
    ...offsets,
    keptFrom: partition.keptFrom ?? null,
    hasStartedOver: log.hasStartedOver,
    behind,
    lags,
    counted,
    ...(partition.isPinned && { isPinned: true }),
  }
}
