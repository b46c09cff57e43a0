import path from 'node:path'
import { WalrusError } from '../../errors.js'
import type { PartitionState } from '../../format/partition-state.js'
import { unlessDamaged } from '../../segment/gaps.js'
import { loadIndex } from '../../segment/seal.js'
import { segmentBases } from '../../segment/segment-name.js'
import type { FileSystem } from '../../storage/file-system.js'
import type { RecoveredPartition } from '../recovery/recovered-segment.js'
import { loadState, writeState } from '../state-file.js'
import { loadProducers } from './producer-file.js'
import { loadRegistry } from './producer-registry.js'

// Tracks the offset from which idempotent producers may have written to a partition. Rebuilding their state needs every batch from there
// on. `producers.json` records this offset when a producer is opened, and `partition.state` records an offset below which the batches are
// permanently lost. The higher of the two applies.

/** `registered` comes from the registry, and is undefined if no producer was ever opened for the partition. */
export function producersSince(
  registered: number | undefined,
  state: Pick<PartitionState, 'producersSince'>,
): number | undefined {
  return registered === undefined ? undefined : Math.max(registered, state.producersSince)
}

/** Reads the offset from the partition's files. Returns undefined if no idempotent producer was ever opened for it. */
export function loadProducersSince(fs: FileSystem, directory: string): number | undefined {
  try {
    const registered = loadRegistry(fs, path.dirname(directory))?.since[Number(path.basename(directory))] ?? undefined
    return registered === undefined ? undefined : producersSince(registered, loadState(fs, directory))
  } catch (error) {
    // If a file is unreadable, assume that every batch is needed.
    if (error instanceof WalrusError) return 0
    throw error
  }
}

/**
 * If recovery continued without the producers' state, durably advances `producersSince` to the first remaining segment, so that the next
 * open does not require the lost records. Call it before any append. Returns the resulting offset.
 */
export function settleProducersSince(
  fs: FileSystem,
  directory: string,
  recovered: RecoveredPartition,
  since: number | undefined,
  isIncomplete: boolean,
): number | undefined {
  if (since === undefined || !isIncomplete) return since
  const begin = recovered.trimmed[0] ?? recovered.bases[0] ?? recovered.offsetNext
  recovered.offsetFirst = Math.max(recovered.offsetFirst, begin)
  writeState(fs, directory, { offsetFirst: recovered.offsetFirst, producersSince: begin })
  return begin
}

/**
 * If no producer snapshot survives, as after a repair, advances `producersSince` to the first segment, so that the next open does not
 * require one. Segments from `baseLost` on are about to be removed. The partition must not be open.
 */
export function discardProducerState(fs: FileSystem, directory: string, baseLost = Number.POSITIVE_INFINITY): void {
  const since = loadProducersSince(fs, directory)
  const bases = segmentBases(fs.list(directory))
  if (since === undefined || bases.length === 0 || bases[0] <= since) return
  const last = bases.at(-1)!
  const index = last < baseLost ? unlessDamaged(true, () => loadIndex(fs, directory, last)) : undefined
  const offsets = bases.filter((base) => base <= baseLost)
  if (index !== undefined) offsets.push(index.baseOffset + index.recordCount)
  if (offsets.some((offset) => loadProducers(fs, directory, offset) !== undefined)) return
  const { offsetFirst } = loadState(fs, directory)
  writeState(fs, directory, { offsetFirst: Math.max(offsetFirst, bases[0]), producersSince: bases[0] })
}
