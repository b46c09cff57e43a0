import {
  COUNTER_BATCHES,
  COUNTER_BUSY_MS,
  COUNTER_SYNC_BUSY_MS,
  COUNTER_SYNCS,
  LANE_PUBLISHED_AT,
  LANE_WRITTEN_AT,
  laneAt,
  SYNC_COUNTERS_AT,
  syncThreadAt,
  WRITER_COUNTERS_AT,
  writerAt,
} from '../../../runtime/memory/layout.js'
import type { SharedMemory } from '../../../runtime/memory/shared-memory.js'
import { SyncState } from '../../common/sync-state.js'
import { openLanes } from '../../lanes/lane-table.js'
import type { ReaderPool } from '../../pool/reader-pool.js'
import {
  type GroupLag,
  type InspectedLog,
  LOG_PATH,
  type LogNode,
  type QueueStats,
  type TopicBufferStats,
  type WriterStats,
} from '../../stats/stats.js'
import type { WriterPartition } from '../../write/messages.js'
import type { SupervisedWriter } from '../../write/supervised-writer.js'

/** Describes the log's own threads, which `inspect()` shows next to the application's actors. */
export function inspectLog(
  /** Undefined if this process reads no segment files. */
  pool: ReaderPool | undefined,
  writers: WriterStats[],
  writerNodes: LogNode[],
  groups: GroupLag[],
  queues: QueueStats[] = [],
  buffers: TopicBufferStats[] = [],
): InspectedLog {
  const readerPool = pool?.snapshot() ?? { threads: 0, waiting: 0, done: 0 }
  const { waiting, done } = readerPool
  const poolNode = { path: `${LOG_PATH}/reader-pool`, mailbox: waiting, handled: done, busyMs: pool?.busyMs ?? 0 }
  const root = { path: LOG_PATH, thread: 0, children: [...writerNodes, poolNode] }
  return {
    log: { writers, readerPool, groups, ...(queues.length > 0 && { queues }), ...(buffers.length > 0 && { buffers }) },
    root,
  }
}

type SupervisedNode = Pick<
  SupervisedWriter<WriterPartition>,
  'writer' | 'assignments' | 'syncThreads' | 'restarts' | 'isRestarting'
>

/**
 * Describes a segment writer as an actor whose messages are batches. Its children are its sync threads, whose messages are partitions to
 * sync; they restart together with it. `thread` is the actor system's thread, if the writer runs in one.
 */
export function writerNode(memory: SharedMemory, supervised: SupervisedNode, thread: number | undefined): LogNode {
  const { words, doubles } = memory
  const { writer, assignments, syncThreads, restarts, isRestarting } = supervised
  const path = `${LOG_PATH}/writer-${writer}`
  const status = { state: isRestarting ? 'restarting' : 'running', restarts } as const
  const children = Array.from({ length: syncThreads }, (_none, number): LogNode => {
    const counters = (syncThreadAt(writer, number) + SYNC_COUNTERS_AT) >>> 1
    const waiting = [...assignments.values()].filter(
      ({ slot, syncThread }) => syncThread === number && new SyncState(memory, slot).isSyncWanted,
    )
    return {
      path: `${path}/sync-${number}`,
      ...status,
      mailbox: waiting.length,
      handled: doubles[counters + COUNTER_SYNCS],
      busyMs: doubles[counters + COUNTER_SYNC_BUSY_MS],
    }
  })
  let mailbox = 0
  for (const lane of openLanes(memory, writer)) {
    mailbox += (words[laneAt(lane) + LANE_PUBLISHED_AT] - words[laneAt(lane) + LANE_WRITTEN_AT]) | 0
  }
  const counters = (writerAt(writer) + WRITER_COUNTERS_AT) >>> 1
  const handled = doubles[counters + COUNTER_BATCHES]
  return { path, ...status, thread, mailbox, handled, busyMs: doubles[counters + COUNTER_BUSY_MS], children }
}
