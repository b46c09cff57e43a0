// What sinks and the `Batcher` both do around the calls of a `Split`.

import { emitWarning, isWorthWarning } from '../../runtime/threads/thread-warnings.js'
import type { CallWatcher, RecordPlace } from './call-watcher.js'
import { summaryOf } from './error-text.js'
import type { Evidence } from './evidence.js'

/** The first warning comes after about a second. */
const WARNING_PAUSES_MIN = 4

/** At the 4th and 8th pause, and so on. */
export const isWarningDue = ({ pauses }: Evidence): boolean => pauses >= WARNING_PAUSES_MIN && isWorthWarning(pauses)

/** Returns how long to pause before the next call. */
export function pauseForOutage(subject: string, evidence: Evidence, error: unknown): number {
  const pauseMs = evidence.nextPauseMs()
  if (!isWarningDue(evidence)) return pauseMs
  const words = `every call of ${subject} fails, last with ${summaryOf(error)}; that counts as an outage, so nothing loses an attempt; if the input is at fault, throw NonRetryableError`
  emitWarning({ words, code: 'WALRUS_BATCH_FAILING' })
  return pauseMs
}

export interface WatchedPart {
  /** Undefined for a call without records. */
  first: RecordPlace | undefined
  /** See `Split.rankOf`. */
  rank: number
  evidence: Evidence
  /** Called with the rank of the verdict, if the call fails because it has ended a thread before. */
  onVerdict?(rank: number): void
}

/** Makes the call, and shows it to the stage if this is one of its threads. */
export async function callWatched<Result>(
  watcher: CallWatcher | undefined,
  { first, rank, evidence, onVerdict }: WatchedPart,
  call: () => Result,
): Promise<Awaited<Result>> {
  try {
    const verdict = watcher?.begin(first, rank, true)
    // An outage may have blocked the earlier threads, and only a real call can show that it is over.
    if (verdict !== undefined && evidence.pauses === 0) {
      onVerdict?.(verdict.attempt)
      throw verdict.error
    }
    const returned = call()
    watcher?.awaits()
    return await returned
  } finally {
    watcher?.end()
  }
}
