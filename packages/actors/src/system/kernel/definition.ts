import type { ChildrenStrategy, SupervisionOptions } from '../../runtime/supervision.js'
import type { ActorRef } from './ref.js'

/** A protocol is an interface of methods. A message is a method's name and arguments, and `ask` resolves to the method's awaited result. */
// biome-ignore lint/suspicious/noExplicitAny: a bound for interfaces, which have no index signature
export type Protocol = Record<string, (...args: any[]) => unknown> | object

/** A handler for each method of a protocol. It may return a promise. */
export type Handlers<P> = {
  [Name in keyof P]: P[Name] extends (...args: infer Args) => infer Result
    ? (...args: Args) => Awaited<Result> | Promise<Awaited<Result>>
    : never
}

/** Why an actor ended. */
export interface End {
  /**
   * - `'stopped'`: by `stop`, after its mailbox had drained and its children had stopped.
   * - `'failed'`: by an error without a restart, or by one outside the actor's turn.
   * - `'killed'`: by `kill`, which overtakes queued messages.
   * - `'exited'`: by `process.exit` in its thread, or by any end of a thread that you started.
   * - `'out-of-memory'`: its thread exhausted its heap, which `resourceLimits` bounds for a pinned actor.
   */
  reason: 'stopped' | 'failed' | 'killed' | 'exited' | 'out-of-memory'
  /** The error that the actor failed with, if any. */
  error?: Error | undefined
}

interface MailboxOptions {
  /** Limit on the bytes of waiting messages from each sending thread. Default: 262,144. */
  bytesMax?: number | undefined
}

/** Options of `spawn`. */
export interface SpawnOptions<Args = unknown> {
  /**
   * The name that `find` looks up, and the last part of the actor's path. It has 1 to 200 characters, and no `/`, `$` or control
   * characters. Default: a generated name, which is not registered.
   */
  name?: string | undefined
  /** Passed to the actor as `context.args`. Copied if it runs in another thread. Default: undefined. */
  args?: Args | undefined
  /**
   * Whether the actor's thread waits in the event loop, or blocks. A blocking thread answers sooner, but cannot use Node's sockets or
   * timers. Default: `'evented'`, or the parent's loop if the actor stays in the parent's thread.
   */
  loop?: 'evented' | 'blocking' | undefined
  /**
   * Whether the actor gets a thread of its own, or shares one with other actors. Default: `'pinned'` for a module. An actor that is spawned
   * from a definition runs in the calling thread.
   */
  placement?: 'pinned' | 'shared' | undefined
  /** With `placement: 'shared'`, places the actor in any shared thread instead of its parent's thread. Default: false. */
  spread?: boolean | undefined
  /**
   * The name of a thread reserved for actors with the same bulkhead, so that blocking it delays no other actors. Implies
   * `placement: 'shared'`. Default: none.
   */
  bulkhead?: string | undefined
  /**
   * Limit on the size of the waiting messages from each sending thread. A message that exceeds the limit is still accepted if the mailbox
   * is empty. Default: 262,144 bytes.
   */
  mailbox?: MailboxOptions | undefined
  /** Limit on stashed messages. Default: 1,000. */
  stashMax?: number | undefined
  /** What happens when the actor fails. Default: it restarts, up to 8 times a minute. */
  supervision?: SupervisionOptions | undefined
}

/** Options of `watch`. */
export interface WatchOptions {
  /** Aborts the wait, which then rejects with the signal's reason. Default: none. */
  signal?: AbortSignal | undefined
}

/** The lifecycle hooks that an actor may define in addition to its handlers. */
export type Hooks = { [Name in keyof HookMethods]?: HookMethods[Name] | undefined }

/** The signatures of an actor's hooks. An inferred actor type refers to it. */
export interface HookMethods {
  /** Called before the first message of each incarnation, including after a restart. May be async. */
  onStart(): unknown
  /** Called in the old incarnation, before a restart. */
  onRestart(error: Error): unknown
  /** Called when the last incarnation ends, for any reason except the loss of its thread. */
  onStop(end: End): unknown
  /** Called when a watched actor has ended. */
  onEnded(ref: ActorRef<object>, end: End): unknown
  /** Called when no message has arrived for the time set by `context.receiveTimeout`. */
  onReceiveTimeout(): unknown
}

/** The default export of an actor module. Only `defineActor` creates it. */
export interface ActorDefinition<P, Args> {
  /** Distinguishes an actor definition from other exports. */
  readonly kind: 'walrus-actor'
  /**
   * The function that was passed to `defineActor`.
   *
   * @internal
   */
  readonly setUp: (context: never) => Partial<Hooks> & Handlers<P>
  /** Whether async handlers may overlap. If not, one message is handled at a time. */
  readonly isReentrant: boolean
  /** Limit on overlapping handlers. */
  readonly overlapMax: number
  /** Which of its children are affected when one of them fails. */
  readonly children: ChildrenStrategy
  /**
   * Never set. The compiler infers a module's protocol and arguments from it.
   *
   * @ignore
   */
  readonly types?: { protocol: P; args: Args }
}
