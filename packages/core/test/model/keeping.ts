import { compactPartition } from '#core/compaction/compact-partition.js'
import type { Retention } from '#core/log/retention/retention.js'
import { decideRetention, removeTrimmed, rewritableBases } from '#core/log/retention/trim.js'
import { loadState, writeState } from '#core/log/state-file.js'
import { compressSegment } from '#core/segment/compress-segment.js'
import { isCorrupt, isSystemError } from './failures.js'
import type { PartitionInUse } from './partition-in-use.js'
import { require } from './read-partition.js'

// Partition maintenance outside the writer, with the same steps as the host and its thread pool.

export function trim(partition: PartitionInUse, before: number, restBytes = Infinity): void {
  partition.makeSure()
  forget(partition, before, restBytes)
}

export function retain(partition: PartitionInUse, retention: Retention, nowMs: number, restBytes = Infinity): void {
  partition.makeSure()
  const { model, options, point } = partition
  const { offsetFirst } = decideRetention(options.disk, options.directory, point, retention, { nowMs }, restBytes)
  if (offsetFirst > model.first) checkPlan(partition, offsetFirst, retention, nowMs)
  forget(partition, offsetFirst, restBytes)
}

/** Checks that every record that retention plans to remove exceeds at least one limit. */
function checkPlan({ model }: PartitionInUse, first: number, { records, ms, bytes }: Retention, nowMs: number): void {
  require(first <= model.acknowledged, 'retention removes unacknowledged records')
  if (bytes !== undefined) return
  for (let offset = model.first; offset < first; offset++) {
    const isSurplus = records !== undefined && model.acknowledged - offset > records
    const isOld = ms !== undefined && model.record(offset)!.timestamp + ms <= nowMs
    // A record that compaction may have removed no longer counts towards the segment's age.
    const isRemovable = isSurplus || isOld || model.mayBeGone(offset)
    require(isRemovable, `retention removes offset ${offset}, which has not expired`)
  }
}

/** With a `restBytes` of 0, the segments count as large, so that even the newest are removed. */
function forget(partition: PartitionInUse, before: number, restBytes: number): void {
  const { model, options, point } = partition
  const { disk, directory } = options
  const known = loadState(disk, directory).offsetFirst
  const first = Math.max(before, known)
  model.firstTried.add(first)
  if (first > known) {
    writeState(disk, directory, { offsetFirst: first })
    // This write supersedes all earlier attempts with an unknown outcome.
    model.firstTried.clear()
  }
  model.first = Math.max(first, model.first)
  removeTrimmed(disk, directory, point.baseOffset)
  if (restBytes === 0) partition.removeTrimmedRest()
}

/** Compacts for at most `steps` steps. For the `beside` parameter, see `besideWriter`. */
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

/** Compresses one of the segments that the writer no longer uses. */
export function compress(partition: PartitionInUse, choice: number, beside?: number): void {
  partition.makeSure()
  const { disk, directory } = partition.options
  const bases = rewritableBases(disk, directory, partition.point.baseOffset)
  if (bases.length === 0) return
  besideWriter(partition, beside, () => {
    compressSegment(disk, directory, bases[choice % bases.length], choice % 2 === 0 ? 'lz4' : 'zstd')
  })
}

/** Runs maintenance on sealed segments. After `calls` file system calls, the writer discards its unacknowledged data and reopens its files. */
function besideWriter(partition: PartitionInUse, calls: number | undefined, action: () => void): void {
  const { model, options, readers } = partition
  if (calls !== undefined) options.disk.meanwhile = { calls, action: () => tryTakeBack(partition) }
  try {
    action()
  } catch (error) {
    // Unsynced data may be corrupt if the OS dropped its pages. Maintenance then reports it and changes nothing.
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
    // The next action retries whatever failed here.
    if (!isSystemError(error) && !(partition.mayBeDamaged && isCorrupt(error))) throw error
  }
}
