// Keeps the buffers of a single-host log. Loaded only if the log has one.

import { type Cursors, type GroupCursors, type KeptBytes, type PartitionKey, systemErrorCode } from '@walrus-log/core'
import type { SharedMemory } from '../../../runtime/memory/shared-memory.js'
import { BufferKeeper, slowestOf } from '../../buffer/keeper.js'
import type { BufferFill } from '../../buffer/protocol.js'
import { BufferWatch } from '../../buffer/watch.js'
import type { PartitionPlace, TopicPlace } from '../../client/place.js'
import { deletedTopicError } from '../../common/errors.js'
import { SharedPartition } from '../../common/shared-partition.js'
import type { ReaderPool } from '../../pool/reader-pool.js'
import { type HostServices, openTarget, partitionReader, targetConfig, warner } from './host-services.js'

export interface HostBuffers {
  keeper: BufferKeeper
  watch: BufferWatch
}

/** For a read-only log, which frees nothing. */
export async function measureBuffer(
  memory: SharedMemory,
  pool: ReaderPool,
  { config, partitions }: TopicPlace,
  groups: readonly GroupCursors[],
): Promise<BufferFill> {
  const fills = partitions.map(async ({ partition, slot, directory }) => {
    const shared = new SharedPartition(memory, slot)
    const slowest = slowestOf(groups, partition)
    const first = Math.max(shared.firstOffset, slowest?.offset ?? 0)
    const { bytes } = await pool.store.keptBytes(directory, first, shared.durable, undefined)
    return { bytes, slowestGroup: slowest?.group ?? null }
  })
  return { bufferBytes: config.bufferBytes!, partitions: await Promise.all(fills) }
}

export function hostBuffers(host: HostServices, log: Cursors): HostBuffers {
  const { memory, machine: clock } = host.client
  const warn = warner('WALRUS_BUFFER_FAILED', host)
  /** The last measurement of each partition, which saves reading its files until it is trimmed or rolls. */
  const measured = new WeakMap<PartitionPlace, KeptBytes & { first: number; end: SharedPartition['durable'] }>()
  const placeOf = async (key: PartitionKey): Promise<PartitionPlace> => {
    const topic = await (host.placeOf(key.topic) ?? openTarget(host, key))
    if (topic.config.createdMs !== key.createdMs) throw deletedTopicError(key.topic)
    return topic.partitions[key.partition]
  }
  const keeper = new BufferKeeper(log, {
    clock,
    configOf: (key) => targetConfig(host, key),
    async free(key, before) {
      const place = await placeOf(key)
      const shared = new SharedPartition(memory, place.slot)
      const offset = Math.min(before, shared.durableOffset)
      if (offset > shared.firstOffset) await host.trim(place.slot, offset)
      const { firstOffset: first, durable: end } = shared
      const last = measured.get(place)
      if (last?.first === first && last.end.offset === end.offset) return last.bytes
      // What follows an empty partition may be only markers, which do not count.
      if (last?.first === first && last.end.baseOffset === end.baseOffset && last.bytes > 0)
        return last.bytes + end.position - last.end.position
      const kept = await host.pool.store.keptBytes(place.directory, first, end, last?.near)
      measured.set(place, { ...kept, first, end })
      return kept.bytes
    },
    async read(key, from, bytesMax) {
      const place = await placeOf(key)
      const shared = new SharedPartition(memory, place.slot)
      const first = shared.firstOffset
      const start = Math.max(from, first)
      const read = partitionReader(host.pool, shared, key.topic, place)
      return { first, batches: start < shared.durableOffset ? await read(start, bytesMax) : undefined }
    },
    onFailed({ topic, partition }, error) {
      // A trim or a deletion has removed a file meanwhile.
      if (systemErrorCode(error) !== 'ENOENT' && memory.isOpen) warn(`freeing ${topic}/${partition}`, error)
    },
  })
  const watch = new BufferWatch({
    memory,
    clock,
    check: (key) => keeper.check(key),
    isRemote: false,
    onFailed: (topic, error) => warn(`freeing topic ${topic}`, error),
  })
  return { keeper, watch }
}
