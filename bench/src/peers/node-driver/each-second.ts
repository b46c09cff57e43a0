import { open } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'

const SECOND_MS = 1000

/**
 * Syncs `paths` once per second in the background, as the servers and the log do, for engines that cannot do so themselves. Returns a
 * function that syncs one last time and stops.
 */
export async function syncEachSecond(
  paths: readonly string[],
  pauseMs: number = SECOND_MS,
): Promise<() => Promise<void>> {
  const files = await Promise.all(paths.map((path) => open(path, 'r+')))
  const ending = new AbortController()
  const { signal } = ending

  async function syncUntilEnd(): Promise<void> {
    for (let isLast = false; !isLast; ) {
      await sleep(pauseMs, undefined, { signal }).catch(() => {})
      isLast = signal.aborted
      for (const file of files) await file.datasync()
    }
    for (const file of files) await file.close()
  }

  const syncing = syncUntilEnd()
  return () => {
    ending.abort()
    return syncing
  }
}

export const syncNothing = async (): Promise<void> => {}

/** Yields to the event loop, so that timers can fire during a loop that awaits only resolved promises. */
export const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
