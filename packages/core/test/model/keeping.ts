import { compactPartition } from '#core/compaction/compact-partition.js'
import type { Retention } from '#core/log/retention/retention.js'
import { decideRetention, removeForgotten, rewritableBases } from '#core/log/retention/trim.js'
import { loadState, writeState } from '#core/log/state-file.js'
import { compressSegment } from '#core/segment/compress-segment.js'
import { isCorrupt, isSystemError } from './failures.js'
import type { PartitionInUse } from './partition-in-use.js'
import { require } from './read-partition.js'

// What others do with a partition than its writer, in the steps of the host and of its pool of threads.

/** Trims to a first offset. */
export function trim(partition: PartitionInUse, before: number): void {
  partition.makeSure()
  forget(partition, before)
}

export function retain(partition: PartitionInUse, retention: Retention, nowMs: number): void {
  partition.makeSure()
  const { model, options, point } = partition
  const { offsetFirst } = decideRetention(options.disk, options.directory, point, retention, { nowMs })
  if (offsetFirst > model.first) checkPlan(partition, offsetFirst, retention, nowMs)
  forget(partition, offsetFirst)
}

/** Each record that goes has a reason to, be it another than the one before it has. */
function checkPlan({ model }: PartitionInUse, first: number, { records, ms, bytes }: Retention, nowMs: number): void {
  require(first <= model.acknowledged, 'retention lets go what is not acknowledged')
  if (bytes !== undefined) return
  for (let offset = model.first; offset < first; offset++) {
    const isSurplus = records !== undefined && model.acknowledged - offset > records
    const isOld = ms !== undefined && model.record(offset)!.timestamp + ms <= nowMs
    // Of one that a compaction may have taken nothing is left that could be young.
    const isLetGo = isSurplus || isOld || model.mayBeGone(offset)
    require(isLetGo, `retention lets go ${offset}, which is young`)
  }
}

function forget({ model, options, point }: PartitionInUse, before: number): void {
  const { disk, directory } = options
  const known = loadState(disk, directory).offsetFirst
  const first = Math.max(before, known)
  model.firstTried.add(first)
  if (first > known) {
    writeState(disk, directory, { offsetFirst: first })
    // It is later than any attempt whose end nobody knew.
    model.firstTried.clear()
  }
  model.first = Math.max(first, model.first)
  removeForgotten(disk, directory, point.baseOffset)
}

/** Takes older records of a key away, in as many steps as it may make. `beside`: see `besideWriter`. */
export function compact(partition: PartitionInUse, graceMs: number, steps: number, beside?: number): void {
  partition.makeSure()
  const { model, options, point } = partition
  const { disk: fs, directory, now } = options
  model.isCompacted = true
  const isStopped = (): boolean => --steps < 0
  besideWriter(partition, beside, () => {
    compactPartition({
      fs,
      directory,
      openBase: point.baseOffset,
      deleteGraceMs: graceMs,
      nowMs: now(),
      isStopped,
    })
  })
}

/** Compresses one of the segments that are none of the writer's business any more. */
export function compress(partition: PartitionInUse, choice: number, beside?: number): void {
  partition.makeSure()
  const { disk, directory } = partition.options
  const bases = rewritableBases(disk, directory, partition.point.baseOffset)
  if (bases.length === 0) return
  besideWriter(partition, beside, () => {
    compressSegment(disk, directory, bases[choice % bases.length], choice % 2 === 0 ? 'lz4' : 'zstd')
  })
}

/** Does what another thread does with sealed segments; at that call of it, the writer takes back what it has, and opens its files again. */
function besideWriter(partition: PartitionInUse, calls: number | undefined, action: () => void): void {
  const { model, options, readers } = partition
  if (calls !== undefined) options.disk.meanwhile = { calls, action: () => tryTakeBack(partition) }
  try {
    action()
  } catch (error) {
    // What nobody has synced may be damaged where the system has dropped its pages: then it is told, and left as it is.
    if (!partition.mayBeDamaged || !isCorrupt(error)) throw error
  } finally {
    options.disk.meanwhile = undefined
  }
  readers.checkRecords(model.first, model.acknowledged)
}

function tryTakeBack(partition: PartitionInUse): void {
  try {
    partition.takeBack()
  } catch (error) {
    // Tried again with whatever comes next.
    if (!isSystemError(error) && !(partition.mayBeDamaged && isCorrupt(error))) throw error
  }
}
