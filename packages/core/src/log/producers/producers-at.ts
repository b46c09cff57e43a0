import path from 'node:path'
import { verifyCommand } from '../../advice.js'
import { WalrusError } from '../../errors.js'
import { isBatchOfNamed } from '../../format/batch.js'
import type { StoredProducer } from '../../format/producers-file.js'
import { listUnmerged } from '../../segment/replace-segment.js'
import { openSegmentFile } from '../../segment/segment-file.js'
import { segmentBases, segmentFileName } from '../../segment/segment-name.js'
import { walkHeaders } from '../../segment/walk.js'
import type { FileSystem } from '../../storage/file-system.js'
import { loadState } from '../state-file.js'
import { ProducerTable } from './idempotence.js'
import { loadProducers, parkedProducers } from './producer-file.js'
import { noteBatch } from './producer-recovery.js'

/**
 * The producers' epochs and sequences after all batches that begin below `offset`, which must be acknowledged. Returns undefined if the
 * files no longer reach back that far. Read-only, so it is safe alongside a writer, but throws `ENOENT` if a segment is removed meanwhile.
 */
export function producersAt(fs: FileSystem, directory: string, offset: number): StoredProducer[] | undefined {
  const { producersSince } = loadState(fs, directory)
  const starts = [...segmentBases(listUnmerged(fs, directory)).filter((base) => base < offset), offset]
  for (let from = starts.length - 1; from >= 0; from--) {
    const known =
      loadProducers(fs, directory, starts[from]) ??
      parkedProducers(fs, directory, starts[from], producersSince) ??
      (starts[from] <= producersSince ? [] : undefined)
    if (known === undefined) continue
    const table = new ProducerTable()
    table.restore(known)
    for (let index = from; index < starts.length - 1; index++)
      addSegment(fs, directory, starts[index], starts[index + 1], table)
    return table.states()
  }
  return undefined
}

function addSegment(fs: FileSystem, directory: string, base: number, end: number, table: ProducerTable): void {
  const name = path.join(directory, segmentFileName(base))
  const file = openSegmentFile(fs, name, 'read')
  try {
    const offset = walkHeaders(file, base, end, (region, at) => {
      if (isBatchOfNamed(region, at)) noteBatch(table, region, at, end)
    })
    if (offset >= end) return
    const message = `${name} is damaged at offset ${offset}; run '${verifyCommand(directory, 'partition')}'`
    throw new WalrusError('SEGMENT_CORRUPT', message, { file: name, offset })
  } finally {
    file.close()
  }
}
