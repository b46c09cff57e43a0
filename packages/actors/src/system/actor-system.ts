import { isUrlObject } from '@walrus-log/core'
import { loadPart } from '../runtime/load-part.js'
import type { ActorModule, ArgsOf, ProtocolOf, SpawnArguments } from './kernel/context-types.js'
import type { ActorDefinition, End, WatchOptions } from './kernel/definition.js'
import type { ActorRef } from './kernel/ref.js'
import type { ActorSystemSnapshot } from './snapshot.js'
import { type ActorSystemHandle, copySystemHandle } from './system-handle.js'
import type { ActorSystemOptions, CloseOptions } from './system-options.js'
import { type SystemPart, systemClosedError } from './system-part.js'

/** The behaviour that differs between the thread that started a system, an attached thread, and the system's own threads. */
export interface SystemRole {
  readonly part: SystemPart
  readonly handle: ActorSystemHandle
  readonly isClosing: boolean
  inspect(): Promise<ActorSystemSnapshot>
  close(options: CloseOptions): Promise<void>
}

/**
 * One thread's access to the actors of a process. The thread has either started the system or attached to it. When the starting thread
 * ends, the system's threads end too. Call the methods only in the thread that created the object.
 *
 * Only an unanswered ask, a pending promise from one of these methods, or `ref` keeps the process alive. After `close`, the methods throw
 * or reject with `CLOSED`.
 *
 * @example
 * ```js
 * await using system = await ActorSystem.start()
 * const counter = await system.spawn(new URL('./counter.actor.js', import.meta.url))
 * counter.tell.add(2)
 * console.log(await counter.ask.total())
 * ```
 */
export class ActorSystem {
  readonly #role: SystemRole
  #isHeld = false

  private constructor(role: SystemRole) {
    this.#role = role
  }

  /** @internal */
  static of(role: SystemRole): ActorSystem {
    return new ActorSystem(role)
  }

  /** Starts an actor system without a log. `Walrus.open` starts one with its log. Rejects with `INVALID_ARGUMENT`. */
  static async start(options: ActorSystemOptions = {}): Promise<ActorSystem> {
    return new ActorSystem((await loadStart()).startSystem(options, 'actors'))
  }

  /**
   * Starts a system whose threads run only this package's actors, such as a node's.
   *
   * @internal
   */
  static async startInternal(options: ActorSystemOptions): Promise<ActorSystem> {
    return new ActorSystem((await loadStart()).startSystem(options, 'package'))
  }

  /** Attaches this thread to a system that another thread of this process started. Rejects with `CLOSED` if it is closed. */
  static async attach(handle: ActorSystemHandle): Promise<ActorSystem> {
    const copy = copySystemHandle(handle)
    const { SystemMember } = await loadPart(() => import('./system-member.js'))
    return new ActorSystem(await SystemMember.join(copy))
  }

  /** A handle that another thread of this process passes to `ActorSystem.attach`. Valid until the system is closed. */
  handle(): ActorSystemHandle {
    this.#requireOpen()
    return this.#role.handle
  }

  /**
   * Loads an actor from a module, and starts it in the thread that the options select. It has no parent, and `find` looks it
   * up by its `name`. Rejects with `SPAWN_FAILED`, which names the file; its `cause` is the error from loading, from `setUp`
   * or from `onStart`.
   */
  spawn<Module extends ActorModule>(
    url: string | URL,
    ...options: SpawnArguments<ArgsOf<Module>>
  ): Promise<ActorRef<ProtocolOf<Module>>>
  /**
   * Starts an actor in this thread, at once. It ends when this thread leaves the system. `find` looks it up by its `name`. If another actor
   * already has that name, the call throws `INVALID_ARGUMENT` in the thread that started the system. In any other thread, the new actor
   * ends instead.
   */
  spawn<P extends object, Args>(definition: ActorDefinition<P, Args>, ...options: SpawnArguments<Args>): ActorRef<P>
  spawn(
    what: string | URL | ActorDefinition<object, unknown>,
    ...options: SpawnArguments<unknown>
  ): Promise<ActorRef<object>> | ActorRef<object> {
    if (typeof what === 'string' || isUrlObject(what)) {
      return this.#held(({ kernel }) => kernel.spawn(what, ...(options as SpawnArguments<never>)))
    }
    this.#requireOpen()
    return this.#role.part.kernel.spawnNamedHere(what, ...options)
  }

  /** Looks up the actor that was spawned or registered with this name. Resolves to undefined if there is none. */
  find<P extends object = object>(name: string): Promise<ActorRef<P> | undefined> {
    return this.#held(async ({ kernel }) => (await kernel.registry.find(name)) as ActorRef<P> | undefined)
  }

  /**
   * Calls `onChange` with the actor that has the name, now and at each change. Returns a function that unsubscribes. Does not
   * keep the process alive.
   */
  subscribe<P extends object = object>(name: string, onChange: (ref: ActorRef<P> | undefined) => void): () => void {
    this.#requireOpen()
    return this.#role.part.kernel.registry.subscribe(name, onChange as (ref: ActorRef<object> | undefined) => void)
  }

  /** Resolves when the actor has ended, or at once if it already has. Rejects with the signal's reason if aborted. */
  watch(ref: ActorRef<object>, options: WatchOptions = {}): Promise<End> {
    return this.#held(({ kernel }) => kernel.watch(ref, options))
  }

  /** Stops an actor after it has handled the messages in its mailbox. Its children stop first. Resolves when it has ended. */
  stop(ref: ActorRef<object>): Promise<End> {
    return this.#held(({ kernel }) => kernel.stop(ref))
  }

  /**
   * Ends an actor immediately. The messages in its mailbox are counted as undelivered. If the actor is blocking a thread of its own, that
   * thread is terminated. Resolves when the actor has ended.
   */
  kill(ref: ActorRef<object>): Promise<End> {
    return this.#held(({ kernel }) => kernel.kill(ref))
  }

  /** A snapshot of the actor tree and its threads. A thread that does not answer within a second is shown as silent. */
  inspect(): Promise<ActorSystemSnapshot> {
    return this.#held(() => this.#role.inspect())
  }

  /** Keeps the process (or this worker thread) alive until `unref` or `close`. */
  ref(): this {
    if (!this.#isHeld && !this.#role.part.isClosed) {
      this.#isHeld = true
      this.#role.part.loop.ref()
    }
    return this
  }

  /** Undoes `ref`. */
  unref(): this {
    if (this.#isHeld && !this.#role.part.isClosed) this.#role.part.loop.unref()
    this.#isHeld = false
    return this
  }

  /**
   * In the thread that started the system: lets all actors handle the messages in their mailboxes, stops them (children first), and ends
   * all threads. In an attached thread: stops this thread's actors, and detaches.
   *
   * Rejects with `STOP_TIMEOUT` if actors have not stopped within `deadlineMs` (default 10,000). `error.actors` names them, and they are
   * ended anyway.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    await this.#role.close(options)
  }

  /** The same as `close`. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #held<Value>(call: (part: SystemPart) => Promise<Value>): Promise<Value> {
    this.#requireOpen()
    const { part } = this.#role
    return part.held(call(part))
  }

  #requireOpen(): void {
    if (this.#role.isClosing || this.#role.part.isClosed) throw systemClosedError()
  }
}

/** Loaded lazily, because actor threads also import this package but never start a system. */
const loadStart = () => loadPart(() => import('./start-system.js'))
