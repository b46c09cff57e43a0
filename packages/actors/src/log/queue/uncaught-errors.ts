// An application may answer an uncaught error by closing its workers. Unless that counted as a crash, the job that has thrown would end every next
// worker too.

const listeners = new Set<() => void>()

function notify(): void {
  for (const listener of listeners) listener()
}

/** Does not change what becomes of the error. Returns a function that removes the listener. */
export function onUncaughtError(listener: () => void): () => void {
  if (listeners.size === 0) process.on('uncaughtExceptionMonitor', notify)
  listeners.add(listener)
  return () => {
    if (listeners.delete(listener) && listeners.size === 0) process.off('uncaughtExceptionMonitor', notify)
  }
}
