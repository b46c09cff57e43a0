import { type OpenOptions, Walrus } from '@walrus-log/actors'
import { isSharedLock } from '@walrus-log/core'

/** Opens the log, or joins it if applications share it. `writers` applies only in the first case. */
export function openOrJoin(dir: string | undefined, { writers, ...options }: OpenOptions): Promise<Walrus> {
  return Walrus.open(dir, { ...options, writers }).catch((error) => {
    if (!isSharedLock(error)) throw error
    return Walrus.open(dir, { ...options, shared: true, isGuest: true, isCommand: true })
  })
}
