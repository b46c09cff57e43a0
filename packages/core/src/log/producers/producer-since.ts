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

// The offset from which idempotent producers may have written in a partition. To know how far they came, all batches from
// there on must be known. `producers.json` has it for a topic's partitions, as names are opened. `partition.state`
// has an offset before which everything is gone for good. The higher one counts.

/** `registered` is the registry's word; undefined: no name was ever opened for the partition. */
export function producersSince(
  registered: number | undefined,
  state: Pick<PartitionState, 'producersSince'>,
): number | undefined {
  return registered === undefined ? undefined : Math.max(registered, state.producersSince)
}

/** By the partition's files: no idempotent producer has written in it below that offset; undefined: none was opened there. */
export function loadProducersSince(fs: FileSystem, directory: string): number | undefined {
  try {
    const registered = loadRegistry(fs, path.dirname(directory))?.since[Number(path.basename(directory))] ?? undefined
    return registered === undefined ? undefined : producersSince(registered, loadState(fs, directory))
  } catch (error) {
    // What cannot be read may say that everything is needed.
    if (error instanceof WalrusError) return 0
    throw error
  }
}

/**
 * If only the first offset is left of a partition, or the mode continues without lost records, the next open must not
 * ask for them again. So names count as having written from here on only. That is durable before anything is
 * appended. Returns the offset that holds now.
 */
export function settleProducersSince(
  fs: FileSystem,
  directory: string,
  recovered: RecoveredPartition,
  since: number | undefined,
  isIncomplete: boolean,
): number | undefined {
  if (since === undefined || !isIncomplete) return since
  const begin = recovered.forgotten[0] ?? recovered.bases[0] ?? recovered.offsetNext
  recovered.offsetFirst = Math.max(recovered.offsetFirst, begin)
  writeState(fs, directory, { offsetFirst: recovered.offsetFirst, producersSince: begin })
  return begin
}

/**
 * If nothing tells any more how far idempotent producers came, as after a repair, the next open does not ask for it: names
 * count as having written from the first segment on only. The partition must not be open. The segments from `baseLost`
 * on are about to be removed.
 */
export function giveUpProducers(fs: FileSystem, directory: string, baseLost = Number.POSITIVE_INFINITY): void {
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
