// An uncaught error ends its thread, and with it all entities there. In the shared threads that run entities, it fails only the
// entity that it can be traced to. The application's own threads are left alone.

import { isError } from '@walrus-log/core'
import { traces, tracing } from '../journal/tracing.js'
import { relayWarnings, reportedErrors, warnAtFailure } from '../runtime/threads/thread-warnings.js'
import type { Cell } from '../system/kernel/cell.js'
import { IncarnationContext } from '../system/kernel/context.js'
import { toError } from '../system/kernel/errors.js'
import type { KernelParts } from '../system/kernel/parts.js'
import { WARNING_CODE, warn } from './entity-type.js'

/** The runners of this thread, with the topics of their entity types. */
const runners = new Map<Cell, string>()
let kernel: KernelParts

/** For as long as the incarnation of this runner lasts. */
export function catchStrayErrors(context: { readonly signal: AbortSignal }, topic: string): void {
  const parts = IncarnationContext.partsOf(context)
  const { cell } = parts
  kernel = parts.kernel
  relayWarnings()
  // The thread before this one may have ended by an error that tracing would have placed.
  if (cell.restarts > 0) tracing.isOn = true
  if (runners.size === 0) process.on('uncaughtException', onUncaught)
  runners.set(cell, topic)
  noteRunners()
  context.signal.addEventListener('abort', () => {
    runners.delete(cell)
    if (runners.size === 0) process.off('uncaughtException', onUncaught)
    noteRunners()
  })
}

function noteRunners(): void {
  const words = `a thread that runs the entities of ${kinds()} has ended, and is started again`
  warnAtFailure(runners.size === 0 ? undefined : { words, code: WARNING_CODE })
}

function kinds(): string {
  return [...new Set(runners.values())].join(', ')
}

/** Node calls it in the async context of the error, also for a rejection without a handler. */
function onUncaught(error: Error, origin: NodeJS.UncaughtExceptionOrigin): void {
  // The application deals with such errors itself.
  if (process.listenerCount('uncaughtException') > 1) return
  if (isOwnFault(error)) throw error
  const life = traces.getStore()?.life
  if (life?.isEntity) {
    warn(`the entity ${JSON.stringify(life.name)} has left an error uncaught`, error)
    const failure = toError(error)
    reportedErrors.add(failure)
    life.fail(failure)
  } else if (origin === 'unhandledRejection' && hasOnlyRunners()) {
    // Handlers that begin from now on are traced.
    tracing.isOn = true
    warn(`an entity of ${kinds()} has left a rejection unhandled`, error)
  } else throw error
}

/** After a failed assertion of this project, the thread's state cannot be trusted. */
function isOwnFault(error: unknown): boolean {
  return isError(error) && error.message.startsWith('invariant broken')
}

/** Otherwise the error may be another actor's, which is restarted with its thread. */
function hasOnlyRunners(): boolean {
  return [...kernel.cells].every(
    (cell) => cell === kernel.root || runners.has(cell) || (cell.parent !== null && cell.parent !== kernel.root),
  )
}
