import { FailureWarnings, systemErrorCode, WalrusError } from '@walrus-log/core'
import { handlerProcesses } from '../runtime/handler-processes.js'
import { simulation } from '../runtime/simulation.js'
import { emitWarning, reportedErrors } from '../runtime/threads/thread-warnings.js'
import type { ActorEvent } from './kernel/events.js'
import { Kernel } from './kernel/kernel.js'
import { isActorRef } from './kernel/ref.js'
import { countLetters } from './letter-counts.js'
import { unwatchExit, watchExit } from './natural-exit.js'
import type { ActorSystemSnapshot, PartSnapshot, SubscriptionSnapshot } from './snapshot.js'
import type { Loop } from './threads/loop.js'
import type { MakeKernel, ThreadRuntime } from './threads/wire-thread.js'
import type { LaneTransport } from './transport/lane-transport.js'
import type { SystemCalls } from './transport/system-messages.js'

declare module './transport/system-messages.js' {
  interface SystemCalls {
    /** Answered by thread 0. */
    inspect(): Promise<ActorSystemSnapshot>
    /** Answered by any thread. */
    inspectThread(): PartSnapshot
  }
}

/** Options that only thread 0 uses. */
export interface PartOptions {
  methods?: Partial<SystemCalls>
  onEvent: ((event: ActorEvent) => void) | undefined
}

/** A subscription, as listed in the part's snapshot. */
export interface ListedSubscription {
  snapshot(): SubscriptionSnapshot
  readonly ended: Promise<unknown>
}

/** This thread's parts, by system. A thread has one part per system, however often it attaches. */
const parts = new Map<number, SystemPart>()

/** One thread's part of an actor system: its kernel, transport and loop. Used only by that thread. */
export class SystemPart {
  readonly system: number
  readonly kernel: Kernel
  readonly transport: LaneTransport
  readonly loop: Loop
  readonly #subscriptions = new Set<ListedSubscription>()
  /** The reject functions of the promises in `held`. */
  readonly #waiting = new Set<(error: Error) => void>()
  #isClosed = false

  constructor(system: number, kernel: Kernel, runtime: ThreadRuntime, options: PartOptions) {
    const { transport } = runtime
    kernel.deadLetters.onCount = (reason, count) => countLetters(transport.memory, transport.thread, reason, count)
    this.system = system
    this.kernel = kernel
    this.transport = runtime.transport
    this.loop = runtime.loop
    Object.assign(transport.methods, { inspectThread: () => this.snapshot(), ...options.methods })
    this.transport.onDeadLetter = (method) => kernel.deadLetters.add('thread-ended', method)
    const others = this.transport.onSystemMessage
    this.transport.onSystemMessage = (from, message) => {
      if (message[0] === 'event') options.onEvent?.(message[1])
      else others(from, message)
    }
    watchExit(transport)
    parts.set(system, this)
    simulation.onKill(() => parts.delete(system))
  }

  static of(system: number): SystemPart | undefined {
    return parts.get(system)
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  snapshot(): PartSnapshot {
    const subscriptions = [...this.#subscriptions].map((subscription) => subscription.snapshot())
    return {
      ...this.kernel.snapshot(),
      subscriptions,
      processes: Array.from(handlerProcesses, (describe) => describe()),
    }
  }

  /** Lists a subscription in this thread's snapshots until it ends. */
  show(subscription: ListedSubscription): void {
    this.#subscriptions.add(subscription)
    void subscription.ended.finally(() => this.#subscriptions.delete(subscription))
  }

  /** Keeps the process alive until the promise settles. Rejects with `CLOSED` if this part closes first. */
  held<Value>(promise: Promise<Value>): Promise<Value> {
    return this.kept(
      new Promise<Value>((resolve, reject) => {
        this.#waiting.add(reject)
        const done = (): void => void this.#waiting.delete(reject)
        promise.then(resolve, reject).finally(done)
      }),
    )
  }

  /** Like `held`, for work that continues after the part closes. */
  async kept<Value>(promise: Promise<Value>): Promise<Value> {
    this.loop.ref()
    try {
      return await promise
    } finally {
      this.loop.unref()
    }
  }

  /** Stops sending and receiving, and rejects all pending asks and calls. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    parts.delete(this.system)
    unwatchExit(this.transport)
    this.kernel.lifecycle.abandonAll()
    this.loop.close()
    this.transport.close()
    // Another thread may soon reuse this thread's counters.
    this.kernel.deadLetters.onCount = undefined
    const error = systemClosedError()
    this.kernel.asks.close(error)
    this.transport.calls.rejectAll(error)
    for (const reject of this.#waiting) reject(error)
  }
}

export function systemClosedError(): WalrusError {
  return new WalrusError('CLOSED', 'the actor system is closed; start another one')
}

/** Returns a kernel factory for `wireThread`. The new kernel is also passed to `hooks.onMade`. */
export function kernelMaker(hooks: {
  onEvent: ((event: ActorEvent) => void) | undefined
  onMade: (kernel: Kernel) => void
}): MakeKernel {
  return (services) => {
    const warnings = new FailureWarnings({ emit: emitWarning })
    const kernel = new Kernel(services, {
      onEvent: hooks.onEvent,
      onUnnoticed(what, path, error) {
        const words = what === 'failed' ? 'has failed' : 'has stopped after a failure'
        // Do not warn about an entity that failed only because its log was closed.
        if (path.startsWith('/entities:') && systemErrorCode(error) === 'CLOSED') return
        if (path !== '' && !(error && reportedErrors.has(error))) warnings.warn(what, `actor ${path} ${words}`, error)
      },
    })
    hooks.onMade(kernel)
    return {
      onMessage: (message, slot, life) => kernel.onMessage(message, slot, life),
      onControl: (from, message) => kernel.onControl(from, message),
      onThreadEnded: (thread, end, deadLetters) => kernel.onThreadEnded(thread, end, deadLetters),
      addressOf: (value) => (isActorRef(value) ? value.address : undefined),
      refTo: (address) => kernel.refTo(address),
      hasAbandonedWork: () => kernel.hasAbandonedWork,
      retire: () => kernel.retire(),
      run: () => kernel.run(),
    }
  }
}

const SHOWN_MAX = 10

/** The error with which `close` rejects if actors did not stop in time. */
export function stopTimeout(actors: readonly string[], deadlineMs: number): WalrusError {
  const shown = actors.slice(0, SHOWN_MAX).join(', ')
  const more = actors.length > SHOWN_MAX ? ` and ${actors.length - SHOWN_MAX} more` : ''
  return new WalrusError(
    'STOP_TIMEOUT',
    `after ${deadlineMs} ms these actors had not stopped, and were ended with their threads: ${shown}${more}; pass close() a longer deadlineMs, or check what they are waiting for`,
    { actors },
  )
}
