import { systemErrorCode, unlessAborted } from '@walrus-log/core'
import { sleep } from '../../runtime/timers.js'
import type { LogClient } from './log-client.js'

// A log that is kept elsewhere may not answer for any length of time. A log of this process always does, unless it needs its object store.

/** Whether a call has waited for its time limit in vain. `NOT_CONNECTED` is of a new forwarding thread, which knows no node yet. */
export function isOutage({ isForwarded }: LogClient, error: unknown): boolean {
  const code = systemErrorCode(error)
  if (code === 'STORE_UNAVAILABLE') return true
  if (code === 'UNKNOWN_OUTCOME' && systemErrorCode((error as Error).cause) === 'STORE_UNAVAILABLE') return true
  return isForwarded && (code === 'NO_QUORUM' || code === 'UNKNOWN_OUTCOME' || code === 'NOT_CONNECTED')
}

const STORE_RETRY_MS = 250

/** To be awaited before a reader asks a store again that has failed, because a store may refuse at once. */
export const pauseForStore = (): Promise<void> => sleep(STORE_RETRY_MS)

/** Makes attempts until one is answered, as long as `isPatient`. Each one waits for the time limit, so they need no pause. */
export async function outlast<Result>(
  client: LogClient,
  isPatient: () => boolean,
  attempt: () => Promise<Result>,
): Promise<Result> {
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (!isOutage(client, error) || !isPatient()) throw error
    }
  }
}

/** Rejects as soon as the signal aborts, where `work` may have to wait for an outage. The work continues then. */
export function unlessGivenUp<Result>(
  { mayWaitLong }: LogClient,
  signal: AbortSignal | undefined,
  work: Promise<Result>,
): Promise<Result> {
  return mayWaitLong ? unlessAborted(signal, work) : work
}
