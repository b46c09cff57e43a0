import { isWalrusError } from '../../errors.js'
import { type PartitionState, STATE_NONE } from '../../format/partition-state.js'
import type { FileSystem } from '../../storage/file-system.js'
import { clearTicket, loadState, publishState } from '../state-file.js'
import { ticketIfReadable } from '../wal/wal-replay.js'
import { Aside } from './aside.js'

/**
 * Takes a partition's damaged files out of the way, because another copy has their records: they stay beside, each under a name that
 * ends in `.damaged-<time>`, and the partition begins without a record, at offset 0. No open log may hold the directory.
 *
 * `epochFenced` is durable before any of them goes. The last one goes first: what is left after a failure is the beginning of the log, or
 * still damaged, and then this can be run again. The directory is synced with the first records that come.
 */
export function putAside(fs: FileSystem, directory: string, epochFenced: number, nowMs: number): void {
  const state = soundState(fs, directory)
  const fenced = Math.max(epochFenced, state.epochFenced)
  const held = ticketIfReadable(fs, directory)
  // The ticket stays as long as the segments do: it may be the only sign that they are incomplete.
  const ticket = held?.isCurrent ? held.ticket : 0
  publishState(fs, directory, { ...state, offsetFirst: 0, producersSince: 0, epochFenced: fenced, ticket })
  const aside = new Aside(fs, directory, nowMs)
  const names = fs.list(directory).filter((name) => /^\d{20}\.[a-z]+$/.test(name))
  for (const name of names.sort().reverse()) aside.move(name)
  if (ticket === 0) return
  fs.syncDirectory(directory)
  clearTicket(fs, directory)
}

function soundState(fs: FileSystem, directory: string): PartitionState {
  try {
    return loadState(fs, directory)
  } catch (error) {
    if (isWalrusError(error) && error.code === 'SEGMENT_CORRUPT') return STATE_NONE
    throw error
  }
}
