import { WalrusError } from '@walrus-log/core'
import { threadData } from '../runtime/threads/start-thread.js'
import { relayWarnings } from '../runtime/threads/thread-warnings.js'
import { makePart } from '../system/part-wiring.js'
import type { SystemThreadData } from '../system/system-handle.js'
import { type ActorThreadData, runActorThread } from '../system/threads/actor-thread.js'
import { BlockingLoop } from '../system/threads/blocking-loop.js'
import { LazyWalrus } from './lazy-walrus.js'
import type { WalrusHandle } from './walrus-handle.js'

relayWarnings()

/** The entry point of the actor system's threads. */
const { system, log } = threadData<ActorThreadData>().data as SystemThreadData
const walrus =
  log === undefined
    ? undefined
    : new LazyWalrus(log as WalrusHandle, async (handle) => {
        if (part.loop instanceof BlockingLoop) throw blockingThreadError()
        return (await import('./open-walrus.js')).OpenWalrus.attach(handle)
      })
const { part } = makePart(system.system, (makeKernel) => runActorThread(makeKernel, () => walrus), {
  tellsEvents: system.tellsEvents,
})

// Settle the records that this thread's actors have sent before the thread stops.
const defaultHandler = part.transport.onSystemMessage
part.transport.onSystemMessage = (from, message) => {
  if (message[0] !== 'stop' || walrus === undefined) return defaultHandler(from, message)
  const stop = (): void => defaultHandler(from, message)
  // An error is ignored, because refused records were already reported to their senders.
  void walrus.end().then(stop, stop)
}

/** The log answers through the event loop, which does not run in a blocking thread. */
function blockingThreadError(): WalrusError {
  return new WalrusError(
    'INVALID_ARGUMENT',
    "context.walrus waits for the log, whose answers never reach a blocking thread; spawn the actor with loop: 'evented'",
    { field: 'loop' },
  )
}
