import { activeTrace } from '../../runtime/tracing/active-context.js'
import type { Address } from '../../system/kernel/address.js'
import type { ReplyTarget } from '../../system/kernel/asks.js'
import type { Kernel } from '../../system/kernel/kernel.js'
import { ASK_TIMEOUT_MS } from '../../system/kernel/post-office.js'
import type { AskOptions } from '../../system/kernel/ref.js'
import type { DeduplicationKey, MessageOrigin } from './messages.js'

export interface SendOptions extends AskOptions {
  /** The approximate size of the arguments. Set only if no other code refers to them, in which case they need not be copied. */
  ownBytes?: number | undefined
}

/** A message whose sender is waiting for the outcome. */
export class EntityCall implements ReplyTarget {
  /** Whether the call has ended with an answer, a refusal, a timeout or an abort. */
  isOver = false
  /** The number of the kernel ask that tracks its deadline. */
  ask = 0
  /** The call's sequence number within the route. */
  number = 0
  key = ''
  /** True for a tell and for a subscription's record. */
  hasNoDeadline = false
  origin: MessageOrigin | undefined
  readonly route: EntityRoute
  readonly #replyTo: ReplyTarget

  constructor(route: EntityRoute, replyTo: ReplyTarget) {
    this.route = route
    this.#replyTo = replyTo
  }

  resolve(value: unknown): void {
    this.route.onOver(this)
    this.#replyTo.resolve(value)
  }

  reject(error: unknown): void {
    this.route.onOver(this)
    this.#replyTo.reject(error)
  }
}

/** `tell` is refused once its key has this many open messages. */
const KEY_OPEN_MAX = 10_000
/** The limit across all keys of the partition. It bounds memory if many keys are slow, or if no process runs the entity type. */
const OPEN_MAX = 50_000
/** The higher limit that applies to a key without open messages, so that a few slow keys cannot starve it. */
const IDLE_OPEN_MAX = 100_000

/** One thread's route to one partition of an entity type, wherever its shard runs. Messages arrive in the order of `send`. */
export abstract class EntityRoute {
  /** The number of messages that have no outcome yet. */
  open = 0
  readonly kernel: Kernel
  readonly #here: Address
  readonly #timeoutMs: number
  #numberNext: number
  /** Open messages by key. Counting them slows down asks, so it is done only while many messages are open. */
  #openByKey: Map<string, number> | undefined
  /** Callers that are waiting for room, by key. */
  readonly #waiters = new Map<string, (() => void)[]>()
  readonly #idleWaiters: (() => void)[] = []

  /** `takeoverMs`: see `EntityLog`. */
  constructor(kernel: Kernel, takeoverMs = 0) {
    const { services } = kernel
    this.kernel = kernel
    this.#timeoutMs = Math.max(ASK_TIMEOUT_MS, takeoverMs)
    this.#here = kernel.addressOf(kernel.root)
    // A random start keeps the call numbers of different senders distinct.
    this.#numberNext = Math.floor(services.random() * 2 ** 52)
  }

  /** Throws `INVALID_ARGUMENT` for arguments that cannot be sent. All other outcomes go to `replyTo`. */
  send(
    key: string,
    method: string,
    args: unknown[],
    mark: DeduplicationKey,
    replyTo: ReplyTarget,
    { timeoutMs = this.#timeoutMs, signal, ownBytes }: SendOptions,
    waiter?: string,
  ): void {
    const { kernel } = this
    const call = this.makeCall(key, method, args, mark, replyTo, ownBytes)
    call.number = this.#numberNext++
    call.key = key
    call.origin = waiter === undefined ? activeTrace() : { ...activeTrace(), waiter }
    call.hasNoDeadline = timeoutMs === Number.POSITIVE_INFINITY
    const nowMs = call.hasNoDeadline ? 0 : kernel.services.nowMs()
    this.#openByKey?.set(key, (this.#openByKey.get(key) ?? 0) + 1)
    call.ask = kernel.asks.add(this.#here, method, call, nowMs, timeoutMs, signal)
    kernel.wantRunAt(nowMs + timeoutMs)
    this.open++
    this.post(call)
  }

  hasRoom(key: string): boolean {
    if (this.open < KEY_OPEN_MAX) return true
    this.#openByKey ??= this.#countByKey()
    const own = this.#openByKey.get(key)
    return own === undefined ? this.open < IDLE_OPEN_MAX : own < KEY_OPEN_MAX && this.open < OPEN_MAX
  }

  #countByKey(): Map<string, number> {
    const counts = new Map<string, number>()
    for (const call of this.kernel.asks.replyTargets)
      if (call instanceof EntityCall && call.route === this) counts.set(call.key, (counts.get(call.key) ?? 0) + 1)
    return counts
  }

  whenRoom(key: string): Promise<void> {
    if (this.hasRoom(key)) return Promise.resolve()
    const waiters = this.#waiters.getOrInsert(key, [])
    return new Promise((resolve) => waiters.push(resolve))
  }

  /** Resolves when no message is open. */
  whenIdle(): Promise<void> {
    return this.open === 0 ? Promise.resolve() : new Promise((resolve) => this.#idleWaiters.push(resolve))
  }

  onOver(call: EntityCall): void {
    const { key } = call
    call.isOver = true
    this.open--
    if (2 * this.open < KEY_OPEN_MAX) this.#openByKey = undefined
    else if (this.#openByKey !== undefined) {
      const left = this.#openByKey.get(key)! - 1
      if (left === 0) this.#openByKey.delete(key)
      else this.#openByKey.set(key, left)
    }
    if (this.#waiters.size > 0) {
      if (this.open !== OPEN_MAX - 1 && this.open !== IDLE_OPEN_MAX - 1) this.#maybeWake(key)
      else for (const waiting of this.#waiters.keys()) this.#maybeWake(waiting)
    }
    if (this.open === 0 && this.#idleWaiters.length > 0) for (const resolve of this.#idleWaiters.splice(0)) resolve()
  }

  #maybeWake(key: string): void {
    const waiters = this.#waiters.get(key)
    if (waiters === undefined || !this.hasRoom(key)) return
    this.#waiters.delete(key)
    for (const resolve of waiters) resolve()
  }

  /** Refuses the messages that are still open, and releases the route's resources. */
  abstract close(error: Error): Promise<void>

  /** Copies the arguments, because the message may be queued or resent. */
  protected abstract makeCall(
    key: string,
    method: string,
    args: unknown[],
    mark: DeduplicationKey,
    replyTo: ReplyTarget,
    ownBytes: number | undefined,
  ): EntityCall

  protected abstract post(call: EntityCall): void
}
