import { type MessagePort, threadId } from 'node:worker_threads'
import { FailureWarnings, PoolGauges } from '@walrus-log/core'
import type { InspectedLog } from '../log/stats/stats.js'
import { notifyUser } from '../runtime/async-context.js'
import { withinDeadline } from '../runtime/deadline.js'
import { entryUrl } from '../runtime/entries.js'
import { acceptPorts, type PortOffer } from '../runtime/threads/offered-ports.js'
import { newPortName } from '../runtime/threads/port-name.js'
import type { ThreadCode } from '../runtime/threads/thread-flags.js'
import { emitWarning } from '../runtime/threads/thread-warnings.js'
import { performance } from '../runtime/timers.js'
import { deadlineOf } from './close-deadline.js'
import type { ActorSystemEvent } from './events.js'
import { LetterCounts } from './letter-counts.js'
import { makePart } from './part-wiring.js'
import {
  type ActorSystemSnapshot,
  actorNodeOf,
  everyActor,
  type PartSnapshot,
  systemSnapshot,
  type ThreadAnswer,
} from './snapshot.js'
import type { ActorSystemHandle, SystemThreadData, ThreadsLog } from './system-handle.js'
import type { CloseOptions, FilledSystemOptions } from './system-options.js'
import { type SystemPart, stopTimeout } from './system-part.js'
import type { ThreadEvent } from './threads/thread-events.js'
import { ThreadHost } from './threads/thread-host.js'
import { wireThread } from './threads/wire-thread.js'
import { ActorMemory } from './transport/actor-memory.js'

/** How long a thread has to return its snapshot before it is shown as silent. */
const INSPECT_MS = 1_000
/** The shorter timeout that replaces `INSPECT_MS` when `close` lists the actors that did not stop. */
const INSPECT_LATE_MS = 200
/** The minimum time that threads without actors get to exit cleanly. */
const THREAD_END_MS = 1_000

const THREAD_ENTRY = entryUrl('actor-thread')

const warnOfPool = (words: string): void => emitWarning({ words, code: 'WALRUS_POOL' })

/** The system as its starting thread sees it. Owns that thread's part, the shared memory, the other threads and the event listener. */
export class SystemHost {
  readonly part: SystemPart
  readonly handle: ActorSystemHandle
  /** Describes the threads of the system's log, if it has one. */
  inspectLog: (() => Promise<InspectedLog>) | undefined
  readonly #threads: ThreadHost
  readonly #attached = new Map<number, MessagePort>()
  readonly #letters: LetterCounts
  readonly #stopTaking: () => void
  #log: unknown
  /** `context.walrus` for actors in the opener's thread. It stays open while they stop. */
  #walrus: ThreadsLog | undefined
  readonly #onEvent: ((event: ActorSystemEvent) => void) | undefined
  #closing: Promise<void> | undefined

  constructor(options: FilledSystemOptions, code?: ThreadCode, pools = new PoolGauges(warnOfPool)) {
    const { onEvent } = options
    // Drop events about the kernels' own root actors, which do not belong to the application.
    this.#onEvent =
      onEvent && ((event) => ('path' in event && event.path === '' ? undefined : notifyUser(onEvent, event)))
    const system = newPortName()
    const memory = ActorMemory.allocate(options.memoryBytes, options.polling, system)
    this.#letters = new LetterCounts(memory)
    this.handle = {
      kind: 'walrus-actor-system-handle',
      system,
      opener: threadId,
      buffers: memory.buffers,
      tellsEvents: onEvent !== undefined,
    }
    const dataOf = (): SystemThreadData => ({
      system: this.handle,
      log: this.#log,
    })
    const warnings = new FailureWarnings({ emit: emitWarning })
    const onThreadEvent = (event: ThreadEvent): void => {
      if (event.type === 'thread-ended') {
        this.#letters.takeOver(event.thread)
        const { reason, error } = event.end
        if (onEvent === undefined && reason !== 'stopped' && reason !== 'killed')
          warnings.warn(event.type, `actor thread ${event.name} has ended unexpectedly`, error ?? reason)
      }
      this.#onEvent?.(event)
    }
    let threads!: ThreadHost
    const { part } = makePart(
      system,
      (makeKernel) =>
        wireThread(memory, 0, makeKernel, {
          threads(transport) {
            threads = new ThreadHost(memory, transport, {
              entry: THREAD_ENTRY,
              code,
              get data() {
                return dataOf()
              },
              sharedThreadsMax: options.sharedThreadsMax,
              resourceLimits: options.resourceLimits,
              blockedMs: options.blockedMs,
              pools,
              onEvent: onThreadEvent,
            })
            return threads
          },
          walrus: () => this.#walrus,
        }),
      { onEvent: this.#onEvent, methods: { inspect: () => this.inspect() } },
    )
    this.part = part
    this.#threads = threads
    this.#stopTaking = acceptPorts(system, (offer, port) => this.#attach(offer, port))
  }

  /** Sets the log for `context.walrus`: `log` is the handle for other threads, and `walrus` is for this one. Call it before any spawn. */
  setLog(log: unknown, walrus: ThreadsLog): void {
    this.#log = log
    this.#walrus = walrus
  }

  get isClosing(): boolean {
    return this.#closing !== undefined
  }

  /** Attaches one of the application's threads. The port closes when that thread ends. */
  #attach({ thread, life }: PortOffer, port: MessagePort): void {
    if (this.isClosing) return port.close()
    this.#attached.set(thread, port)
    port.once('close', () => {
      if (this.#attached.get(thread) === port) this.#attached.delete(thread)
      this.#threads.detached(thread, life)
    })
  }

  async inspect(): Promise<ActorSystemSnapshot> {
    const snapshot = await this.#inspectThreads(INSPECT_MS)
    const inspected = await this.inspectLog?.()
    if (inspected === undefined) return snapshot
    return { ...snapshot, actors: [...snapshot.actors, actorNodeOf(inspected.root)], log: inspected.log }
  }

  async #inspectThreads(timeoutMs: number): Promise<ActorSystemSnapshot> {
    const opener: ThreadAnswer = {
      thread: 0,
      name: 'opener',
      kind: 'opener',
      loop: 'evented',
      answer: this.part.snapshot(),
    }
    const others = this.#threads.list().map(async ({ thread, name, kind, loop }): Promise<ThreadAnswer> => {
      const answer = await this.#ask(thread, timeoutMs)
      return { thread, name, kind, loop, answer }
    })
    const answers = [opener, ...(await Promise.all(others))]
    return systemSnapshot(answers, this.#letters.all(), Date.now())
  }

  /**
   * Stops all actors, children first, and then ends all threads. Rejects with `STOP_TIMEOUT` if some did not stop in time, or with the
   * log's error if it refused appends from this thread's actors. Everything is closed in either case.
   */
  async close(options: CloseOptions): Promise<void> {
    const deadlineMs = deadlineOf(options)
    this.#closing ??= this.part.kept(this.#close(deadlineMs))
    await this.#closing
  }

  async #close(deadlineMs: number): Promise<void> {
    const untilMs = performance.now() + deadlineMs
    const hasStopped = await withinDeadline(this.part.kernel.stopAll(), deadlineMs)
    const late = hasStopped ? [] : await this.#living()
    // If the log refused appends from this thread's actors, finish closing before throwing.
    let refusal: unknown
    if (hasStopped) {
      await this.#walrus?.end().catch((error) => {
        refusal = error
      })
    }
    const leftMs = hasStopped ? Math.max(untilMs - performance.now(), THREAD_END_MS) : 0
    const lateThreads = await this.#threads.close(leftMs)
    for (const port of this.#attached.values()) port.close()
    this.#stopTaking()
    this.part.close()
    if (late.length > 0) throw stopTimeout(late, deadlineMs)
    if (hasStopped && lateThreads.length > 0) {
      throw stopTimeout(
        lateThreads.map((name) => `thread ${name}`),
        deadlineMs,
      )
    }
    if (refusal !== undefined) throw refusal
  }

  /** Paths of actors that have not ended. */
  async #living(): Promise<string[]> {
    const { actors } = await this.#inspectThreads(INSPECT_LATE_MS)
    // Actors in unresponsive threads are still known to their parents here.
    const paths = [...everyActor(actors)].map(({ path }) => path)
    return [...new Set([...paths, ...this.part.kernel.livingPaths()])].sort()
  }

  async #ask(thread: number, timeoutMs: number): Promise<PartSnapshot | undefined> {
    const asked = this.part.transport.calls.ask(thread, 'inspectThread').catch(() => undefined)
    return (await withinDeadline(asked, timeoutMs)) ? asked : undefined
  }
}
