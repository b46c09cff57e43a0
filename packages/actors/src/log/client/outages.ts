import { systemErrorCode, unlessAborted } from '@walrus-log/core'
import { sleep } from '../../runtime/timers.js'
import type { LogClient } from './log-client.js'

// A remote log may be unreachable for any length of time. A local log always responds, unless it needs its object store.

/** Whether a call failed because of an outage. `NOT_CONNECTED` comes from a new forwarding thread that has not reached a node yet. */
export function isOutage({ isForwarded }: LogClient, error: unknown): boolean {
  const code = systemErrorCode(error)
  if (isStoreOutage(error)) return true
  return isForwarded && (code === 'NO_QUORUM' || code === 'UNKNOWN_OUTCOME' || code === 'NOT_CONNECTED')
}

/** A transaction reports `ASK_TIMEOUT` if its records, or those of its predecessor, cannot be appended. */
function isStoreOutage(error: unknown): boolean {
  const code = systemErrorCode(error)
  if (code === 'UNKNOWN_OUTCOME' || code === 'ASK_TIMEOUT') return isStoreOutage((error as Error).cause)
  return code === 'STORE_UNAVAILABLE'
}

const STORE_RETRY_MS = 250

/** A reader awaits this before retrying a failed store request. Such requests can fail immediately, so the reader would otherwise spin. */
export const pauseForStore = (): Promise<void> => sleep(STORE_RETRY_MS)

/** Retries through an outage while `waitsForever` returns true. No backoff is needed, because each attempt waits for its timeout. */
export async function retryThroughOutage<Result>(
  client: LogClient,
  waitsForever: () => boolean,
  attempt: () => Promise<Result>,
): Promise<Result> {
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (!isOutage(client, error) || !waitsForever()) throw error
    }
  }
}

/** If `work` may have to wait out an outage, rejects as soon as the signal aborts. The work itself continues. */
export function unlessAbortedInOutage<Result>(
  { mayWaitLong }: LogClient,
  signal: AbortSignal | undefined,
  work: Promise<Result>,
): Promise<Result> {
  return mayWaitLong ? unlessAborted(signal, work) : work
}

/**
 * Ask this before a write is repeated for lack of room. In a cluster, a write that has timed out may yet be stored, and so may each repeat of it.
 * Never rejects.
 */
export async function areNodesFull(client: LogClient): Promise<boolean> {
  try {
    return client.isInCluster && (await client.forwardedControl.areNodesFull())
  } catch {
    // The log has closed.
    return false
  }
}
