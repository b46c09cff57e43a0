// The state that all partitions of a writer thread share.

import type { FileSystem, RolledSegment } from '@walrus-log/core'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import type { WatermarkPublisher } from '../commit/watermark-publisher.js'
import type { PartitionNotice } from '../common/events.js'
import type { SyncWaitLimit } from '../common/sync-state.js'
import type { LaneTable, WrittenSnapshot } from '../lanes/lane-table.js'
import type { WriterLane } from '../lanes/writer-lane.js'
import type { PartitionAssignment } from './messages.js'
import type { WriterWal } from './writer-wal.js'

export interface PartitionWriterContext {
  memory: SharedMemory
  writer: number
  fs: FileSystem
  lanes: LaneTable
  /** The writer's object for an open lane, created on first use. */
  laneOf: (lane: number) => WriterLane | undefined
  onRolled: (assignment: PartitionAssignment, segment: RolledSegment) => void
  /** Called after the partition's files were truncated, so that the sync thread discards its state for them. */
  onPoisoned: (assignment: PartitionAssignment) => void
  /** Notifies the host. */
  onNotice: (notice: PartitionNotice) => void
  count: (counter: number, by: number) => void
  watermarks: WatermarkPublisher
  wal: WriterWal
  /** Reused for each acknowledgement in this thread. */
  snapshot: WrittenSnapshot
  /** How long to wait for the sync thread. */
  patience: SyncWaitLimit | undefined
}
