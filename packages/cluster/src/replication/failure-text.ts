import { systemErrorCode } from '@walrus-log/core'
import type { Replica } from './replica.js'

/** What an operator is told about the replica's files; null if they are sound. `copiesWanted` applies until there is a lease. */
export function failureTextOf(partition: Replica, copiesWanted: number): string | null {
  const failure = partition.failure ?? partition.shortage ?? partition.unreadable
  if (failure === undefined) return null
  const { message } = failure as Error
  const copies = partition.lease?.copies.length ?? copiesWanted
  if (systemErrorCode(failure) !== 'SEGMENT_CORRUPT' || copies === 1) return message
  // Remove the error's advice, which is meant for unreplicated files. Following it here would lose records.
  const [damage] = message.split(/ \(if it was restored|; /)
  return `${damage}; leave the files as they are: they will be kept as *.damaged-<time>, and the records fetched from the other replicas once one of them is the leader`
}
