import { WalrusError } from '@walrus-log/core'
import { clearTimeout, setTimeout } from '../runtime/timers.js'

const SHOWN_MAX = 10

/** What `close` rejects with where actors did not stop in time. */
export function stopTimeout(actors: readonly string[], deadlineMs: number): WalrusError {
  const shown = actors.slice(0, SHOWN_MAX).join(', ')
  const more = actors.length > SHOWN_MAX ? ` and ${actors.length - SHOWN_MAX} more` : ''
  return new WalrusError(
    'STOP_TIMEOUT',
    `after ${deadlineMs} ms these actors had not stopped, and were ended with their threads: ${shown}${more}; give close() a longer deadlineMs, or check what they are waiting for`,
    { actors },
  )
}

/** Whether the promise was resolved in that time. Rejects as it does. Keeps the process alive meanwhile. */
export async function withinDeadline(promise: Promise<unknown>, deadlineMs: number): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<false>((resolve) => {
    timer = setTimeout(resolve, deadlineMs, false)
  })
  try {
    return await Promise.race([promise.then(() => true), late])
  } finally {
    clearTimeout(timer)
  }
}
