import type { WalrusError } from '@walrus-log/core'
import type { Asker } from '../runtime/kernel/asks.js'
import { bytesOfCopied, bytesUnlessCopied } from '../runtime/kernel/envelope.js'
import type { Kernel } from '../runtime/kernel/kernel.js'
import { isActorRef, type Ref } from '../runtime/kernel/ref.js'
import type { Mark, NearArgs } from './messages.js'
import { Call, Route } from './route.js'

class NearCall extends Call {
  method = ''
  args!: NearArgs
  bytes = 0
}

/** One sending of a call. */
class Sent implements Asker {
  readonly #route: NearRoute
  readonly #call: NearCall

  constructor(route: NearRoute, call: NearCall) {
    this.#route = route
    this.#call = call
  }

  resolve(value: unknown): void {
    this.#route.onAnswer(this.#call, value)
  }

  reject(error: unknown): void {
    this.#route.onRefusal(this.#call, error)
  }
}

/**
 * To a keeper in this process, which is found by its name. Messages wait here while there is none, or its mailbox is full.
 *
 * Invariant: all messages in flight went to `#used`. Another keeper gets none before these are answered or handed back, so that none
 * overtakes an earlier one.
 */
export class NearRoute extends Route {
  readonly #unsubscribe: () => void
  #keeper: Ref | undefined
  #used: Ref | undefined
  #inFlight = 0
  #waiting: NearCall[] = []
  /** What `#used` has not begun with. */
  #handedBack: NearCall[] = []
  #waitsForRoom = false

  constructor(kernel: Kernel, name: string) {
    super(kernel)
    this.#unsubscribe = kernel.registry.subscribe(name, (keeper) => {
      this.#keeper = keeper
      this.#waitsForRoom = false
      this.#sendWaiting()
    })
  }

  async close(error: Error): Promise<void> {
    this.#unsubscribe()
    this.#keeper = undefined
    for (const { ask } of [...this.#handedBack.splice(0), ...this.#waiting.splice(0)])
      this.kernel.asks.reject(ask, error)
  }

  protected makeCall(key: string, method: string, given: unknown[], mark: Mark, asker: Asker): Call {
    const call = new NearCall(this, asker)
    const bytes = bytesUnlessCopied(given, isActorRef)
    const copied = bytes < 0 ? this.kernel.outbox.copy(given) : undefined
    call.method = method
    call.args = [key, mark, copied?.args ?? given]
    call.bytes = key.length + (copied === undefined ? bytes : bytesOfCopied(copied.bytes))
    return call
  }

  protected post(call: NearCall): void {
    if (this.#waiting.length === 0 && this.#handedBack.length === 0 && this.#trySend(call)) return
    // Without a keeper, messages that were given up would pile up.
    if (this.#waiting.length > 2 * this.open) this.#waiting = this.#waiting.filter(({ isOver }) => !isOver)
    this.#waiting.push(call)
  }

  onAnswer(call: NearCall, value: unknown): void {
    if (!call.isOver) this.kernel.asks.resolve(call.ask, value)
    if (--this.#inFlight === 0) this.#sendWaiting()
  }

  onRefusal(call: NearCall, error: unknown): void {
    if ((error as Partial<WalrusError>).code === 'ACTOR_STOPPED') {
      if (this.#keeper === this.#used) this.#keeper = undefined
      this.#handedBack.push(call)
    } else if (!call.isOver) this.kernel.asks.reject(call.ask, error)
    if (--this.#inFlight === 0) this.#sendWaiting()
  }

  #trySend(call: NearCall): boolean {
    const keeper = this.#keeper
    const { post, asks } = this.kernel
    if (keeper === undefined || this.#waitsForRoom || (keeper !== this.#used && this.#inFlight > 0)) return false
    if (post.isGone(keeper) || (keeper.cell as { isClosed: boolean } | null)?.isClosed) return false
    this.#used = keeper
    this.#inFlight++
    try {
      if (post.request(keeper, call.method, call.args, call.bytes, new Sent(this, call)) !== 0) return true
    } catch (error) {
      this.#inFlight--
      asks.reject(call.ask, error)
      return true
    }
    this.#inFlight--
    this.#waitsForRoom = true
    post.whenReady(keeper, () => {
      this.#waitsForRoom = false
      this.#sendWaiting()
    })
    return false
  }

  #sendWaiting(): void {
    if (this.#handedBack.length > 0) {
      if (this.#inFlight > 0) return
      this.#waiting = [...this.#handedBack.sort((left, right) => left.number - right.number), ...this.#waiting]
      this.#handedBack = []
    }
    const waiting = this.#waiting
    if (waiting.length === 0) return
    // A refusal may come within the sending, and finds nothing to send then.
    this.#waiting = []
    let sent = 0
    while (sent < waiting.length && (waiting[sent].isOver || this.#trySend(waiting[sent]))) sent++
    this.#waiting = this.#waiting.concat(waiting.slice(sent))
  }
}
