import {
  decideRetention,
  type FileSystem,
  type KnownTimes,
  loadState,
  type OpenPlace,
  offsetOfTime,
  type Retention,
  removeTrimmed,
  segmentAgeMs,
  segmentBases,
  trimmedRest,
} from '@walrus-log/core'

// The reader pool's tasks for retention and trimming. The host handles one partition at a time: `retain` or `trim` chooses the new first
// offset, the writer makes it durable, the host publishes it to all threads, and `remove` deletes the files.

/** For `restBytes`, see `trimmedRest`. */
export type ForgetRequest = { partitionDirectory: string; open: OpenPlace; restBytes?: number } & (
  | { step: 'retain'; retention: Retention; times: KnownTimes }
  | { step: 'trim'; before: number | { timestampMs: number } }
  | { step: 'remove' }
)

export interface ForgetReply {
  /** The partition's first offset. It never decreases. */
  offsetFirst: number
  /** Whether `offsetFirst` is higher than the value in the state file, and still has to be written. */
  isRaised: boolean
  /** When the next segment expires. */
  dueMs?: number
  /** The age of the open segment. Infinite if its date is implausible, and undefined if there is no open segment. */
  openAgeMs?: number
  /** The number of segments removed. */
  removed: number
  /** Whether trimmed segments remain that the writer should remove. */
  hasRest?: boolean
}

export function forget(fs: FileSystem, request: ForgetRequest): ForgetReply {
  const { partitionDirectory: directory, open, restBytes = Number.POSITIVE_INFINITY } = request
  if (request.step === 'remove') {
    return {
      offsetFirst: loadState(fs, directory).offsetFirst,
      isRaised: false,
      removed: removeTrimmed(fs, directory, open.baseOffset),
      hasRest: Number.isFinite(restBytes) && trimmedRest(fs, directory, open, restBytes).length > 0,
    }
  }
  const state = loadState(fs, directory)
  let offsetFirst: number
  let dueMs: number | undefined
  let openAgeMs: number | undefined
  if (request.step === 'retain') {
    const plan = decideRetention(fs, directory, open, request.retention, request.times, restBytes)
    // If no segment has expired, any records before the first one are missing, and must not pass for trimmed.
    const hasExpired = plan.offsetFirst > state.offsetFirst && plan.offsetFirst !== segmentBases(fs.list(directory))[0]
    offsetFirst = hasExpired ? plan.offsetFirst : state.offsetFirst
    dueMs = plan.dueMs
    openAgeMs = segmentAgeMs(fs, directory, open.baseOffset, request.times)
  } else {
    const { before } = request
    offsetFirst = typeof before === 'number' ? before : offsetOfTime(fs, directory, open.offset, before.timestampMs)
  }
  offsetFirst = Math.max(offsetFirst, state.offsetFirst)
  return { offsetFirst, isRaised: offsetFirst > state.offsetFirst, dueMs, openAgeMs, removed: 0 }
}
