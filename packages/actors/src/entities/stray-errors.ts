// An uncaught error normally kills its thread and all entities in it. In the shared threads that run entities, it instead fails only the
// entity that it can be traced to. The application's own threads are not affected.

import { isBrokenInvariant } from '@walrus-log/core'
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

/** Catches uncaught errors for the lifetime of this runner's incarnation. */
export function catchStrayErrors(context: { readonly signal: AbortSignal }, topic: string): void {
  const parts = IncarnationContext.partsOf(context)
  const { cell } = parts
  kernel = parts.kernel
  relayWarnings()
  // Turn tracing on after a restart, in case the previous thread died of an error that tracing would have attributed to an entity.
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
  const words = `a thread that runs the entities of ${topicNames()} has ended, and will be restarted`
  warnAtFailure(runners.size === 0 ? undefined : { words, code: WARNING_CODE })
}

function topicNames(): string {
  return [...new Set(runners.values())].join(', ')
}

/** Node calls this in the async context of the error, including for unhandled rejections. */
function onUncaught(error: Error, origin: NodeJS.UncaughtExceptionOrigin): void {
  // If the application has its own listener, leave the error to it.
  if (process.listenerCount('uncaughtException') > 1) return
  // After one of Walrus's own assertions has failed, the thread's state cannot be trusted.
  if (isBrokenInvariant(error)) throw error
  const incarnation = traces.getStore()?.incarnation
  if (incarnation?.isEntity) {
    warn(`the entity ${JSON.stringify(incarnation.name)} threw an uncaught error`, error)
    const failure = toError(error)
    reportedErrors.add(failure)
    incarnation.fail(failure)
  } else if (origin === 'unhandledRejection' && hasOnlyRunners()) {
    // Handlers that begin from now on are traced.
    tracing.isOn = true
    warn(`an entity of ${topicNames()} caused an unhandled rejection`, error)
  } else throw error
}

/** Whether this thread runs only entities. If not, the error may have come from another actor, and the thread has to restart. */
function hasOnlyRunners(): boolean {
  return [...kernel.cells].every(
    (cell) => cell === kernel.root || runners.has(cell) || (cell.parent !== null && cell.parent !== kernel.root),
  )
}
