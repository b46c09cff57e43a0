import type { ActorPlace, Address } from './address.js'
import type { End } from './definition.js'
import type { Envelope } from './envelope.js'

// What a kernel, which knows neither threads nor clocks, asks of its thread, and what its thread tells it. Real threads
// keep this contract with shared memory (`../transport`, `../threads`), and the test kit keeps it within one thread.

/**
 * Everything but users' messages: spawn, stop, watch, failures, replies. Made and read by the kernel alone; packed as
 * msgpack. Never refused, never behind users' messages of the receiving thread that are not handled yet.
 */
export type ControlMessage = readonly unknown[]

/** The way to the other threads. */
export interface Outbox {
  /** Number of this thread. */
  readonly thread: number
  /**
   * Puts a message on its way to an actor in another thread, in order behind earlier ones to it. Returns false where the
   * actor's mailbox, or the way to its thread, is full: nothing is taken then. The arguments are packed before it returns.
   * `ask` is 0, or what the reply is to name. Throws `INVALID_ARGUMENT`, whose `field` names the argument and the path in
   * it, for what cannot be sent. A thread that is gone takes everything: it is counted as dead.
   */
  tell(to: Address, method: string, args: readonly unknown[], ask: number): boolean
  /** Sends to the kernel of a thread. Keeps what has no room. Throws as `tell` does where a part cannot be sent. */
  control(thread: number, message: ControlMessage): void
  /** The same for the answer to an ask of that thread, which gets it as the control message `ANSWER`. */
  answer(thread: number, ask: number, value: unknown): void
  /** Calls `wake` once, soon after `tell` to that actor may succeed, or when it has ended. */
  whenRoom(to: Address, wake: () => void): void
  /**
   * In a thread that may block: waits until `tell` may succeed, or the actor's thread has ended. Throws
   * `INVALID_ARGUMENT` in the main thread.
   */
  blockUntilRoom(to: Address): void
  /** Bytes that this thread has sent to an actor and that has not begun with, as far as is known here. */
  bytesWaiting(to: Address): number
  /** Says that the actor has begun with a message: the sender may send as many bytes more. See `Inbox.onMessage`. */
  begun(from: number, receipt: number, bytes: number): void
  /** Arguments as an actor of another thread would see them: for messages that stay in this thread. Throws as `tell` does. */
  copy(args: readonly unknown[]): { args: unknown[]; bytes: number }
  /** Whether the thread of that number has ended, and no other one has taken its place. */
  isGone(thread: number): boolean
  /** The actor has ended: what is kept for it here may go. */
  forget(place: ActorPlace): void
}

/** What the transport tells the kernel of its thread. */
export interface Inbox {
  /**
   * A message for the actor of that slot and life, the receiver's own from now on. Its `receipt` and `bytes` go back by
   * `Outbox.begun`, exactly once, also where the message becomes a dead letter.
   */
  onMessage(message: Envelope, slot: number, life: number): void
  onControl(from: number, message: ControlMessage): void
  /**
   * A thread has ended, with all of its actors. `deadLetters`: messages of this thread to it that no actor had begun with.
   * A thread that takes its number later is another one.
   */
  onThreadEnded(thread: number, end: End, deadLetters: number): void
}

/** What a kernel asks of its thread. */
export interface KernelServices {
  readonly outbox: Outbox
  /** Milliseconds of a clock that never goes back. */
  nowMs(): number
  /** From 0 up to 1. */
  random(): number
  /** `run` is to be called soon: there is work, where there was none. Called once until then. */
  wantRun(): void
  /** `run` is to be called at that time at the latest, instead of at an earlier named one; undefined: at no time. */
  wantRunAt(timeMs: number | undefined): void
  /** A caller waits for what other actors do: the process is to live until as many calls with false. */
  keepAlive(isNeeded: boolean): void
  /** The default export of a module. Rejects with `SPAWN_FAILED`, naming the file. */
  load(url: string): Promise<unknown>
  /**
   * A thread for a new actor. For a shared one, `near` (the parent's thread) or another one; a pinned one gets a new
   * thread, whose number is not reused until it has ended.
   */
  place(options: {
    placement: 'pinned' | 'shared'
    loop: 'evented' | 'blocking'
    name: string
    bulkhead?: string | undefined
  }): Promise<number>
  /** A pinned actor's thread is not needed any more; or, `isNow`, is to be ended whatever it does. */
  releaseThread(thread: number, isNow: boolean): void
  /** Starts another thread in the place of one that has ended, with the same number. Resolves when it takes messages. */
  replaceThread(thread: number): Promise<void>
  /** What actors get as `context.walrus`: attached to the log of the system; undefined where it has none. */
  walrus(): unknown
}
