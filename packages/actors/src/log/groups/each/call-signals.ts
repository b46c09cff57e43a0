import { setMaxListeners } from 'node:events'
import type { Delivery } from '@walrus-log/core'
import type { DeliveryContext } from './each-options.js'

const PARTITION_SIGNAL = Symbol('partition signal')

/**
 * For the project's own functions, which need a signal for each record and remove their listeners: one that all calls of the
 * partition share. It aborts when the consumer is closed or loses the partition.
 */
export function partitionSignalOf(context: DeliveryContext): AbortSignal {
  return (context as DeliveryContext & { [PARTITION_SIGNAL]: AbortSignal })[PARTITION_SIGNAL]
}

/** One call of the function of `each`. Its signal is made on first use, because that costs as much as dozens of calls. */
export class Call<Item = unknown> {
  readonly attempt: number
  /** Stands for the signal, which `context` gives in its place. */
  readonly signal = undefined
  readonly #signals: CallSignals
  readonly #delivery: Delivery<Item>
  #controller: AbortController | undefined
  #hasEnded = false

  constructor(signals: CallSignals, delivery: Delivery<Item>) {
    this.attempt = delivery.tries + 1
    this.#signals = signals
    this.#delivery = delivery
  }

  static deliveryOf<Item>(call: Call<Item>): Delivery<Item> {
    return call.#delivery
  }

  /** A proxy, because `{ ...context }` would drop a getter of the class, and a getter for each object is slow to define. */
  static contextOf(call: Call): DeliveryContext {
    return new Proxy(call, Call.#handler) as unknown as DeliveryContext
  }

  static readonly #handler: ProxyHandler<Call> = {
    get(call, name) {
      if (name === 'attempt') return call.attempt
      if (name === 'signal') return call.#signal()
      return name === PARTITION_SIGNAL ? call.#signals.sharedBy(call.#delivery.of) : call[name as keyof Call]
    },
  }

  #signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      if (!this.#hasEnded) this.#signals.add(this.#controller, this.#delivery.of)
    }
    return this.#controller.signal
  }

  /** Aborts its signal, also if that is first asked for later. */
  static abort(call: Call, reason: unknown): void {
    call.#controller ??= new AbortController()
    call.#controller.abort(reason)
  }

  /** Its signal does not abort from now on. */
  static end(call: Call): void {
    call.#hasEnded = true
    if (call.#controller !== undefined) call.#signals.delete(call.#controller)
  }
}

/** The signals of the running calls that have asked for one. */
export class CallSignals {
  readonly #partitions = new Map<AbortController, Delivery<unknown>['of']>()
  readonly #shared = new WeakMap<Delivery<unknown>['of'], AbortSignal>()
  #isStopped = false

  add(controller: AbortController, partition: Delivery<unknown>['of']): void {
    if (this.#isStopped || partition.isGone) controller.abort()
    else this.#partitions.set(controller, partition)
  }

  sharedBy(partition: Delivery<unknown>['of']): AbortSignal {
    const known = this.#shared.get(partition)
    if (known !== undefined) return known
    const controller = new AbortController()
    setMaxListeners(0, controller.signal)
    this.#shared.set(partition, controller.signal)
    this.add(controller, partition)
    return controller.signal
  }

  delete(controller: AbortController): void {
    this.#partitions.delete(controller)
  }

  /** Aborts those of partitions that the consumer has lost. */
  abortLost(): void {
    for (const [controller, { isGone }] of this.#partitions) {
      if (!isGone && !this.#isStopped) continue
      this.#partitions.delete(controller)
      controller.abort()
    }
  }

  /** Aborts all, also those that are asked for later. */
  stop(): void {
    this.#isStopped = true
    this.abortLost()
  }
}
