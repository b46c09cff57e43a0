import { WalrusError } from '@walrus-log/core'
import { queueMicrotask } from '../../runtime/timers.js'
import { activeTrace, isTracing } from '../../runtime/tracing/active-context.js'
import { isMarkedAsTraced, markAsTraced, traceAsk, withoutMark } from '../../runtime/tracing/messages.js'
import type { TraceHeaders } from '../../runtime/tracing/trace-headers.js'
import { absentError } from './absence.js'
import { type Address, addressKey } from './address.js'
import { type Asker, type Asks, PromiseAsker } from './asks.js'
import { type Cell, SUSPENDED } from './cell.js'
import type { Outbox } from './contract.js'
import { ACTOR_GONE, control, REFUSAL } from './control.js'
import { deadLetterReason } from './dead-letters.js'
import { bytesOfCopied, bytesUnlessCopied, Envelope, LOCAL, UNCOUNTED } from './envelope.js'
import { errorToSend, toError, unsendableError } from './errors.js'
import type { KernelParts } from './parts.js'
import { type AskOptions, isActorRef, type Post, type Ref, type TellOptions } from './ref.js'

export const ASK_TIMEOUT_MS = 5_000
const TOLD_GONE_MAX = 1_024

type Trace = TraceHeaders | undefined

/**
 * The roads of messages: out of this thread's refs, into its actors' mailboxes or to the outbox; in from other threads; and
 * the answers back. Every message ends here in one of three ways: an actor begins with it, it is counted as a dead letter,
 * or it was not taken.
 */
export class PostOffice implements Post {
  readonly #kernel: KernelParts
  readonly #thread: number
  readonly #outbox: Outbox
  readonly #asks: Asks
  /** Who was told that which actor is gone. */
  readonly #toldGone = new Set<string>()
  /** Asks that went on to others, and whose answers come by way of this thread. */
  #relays = 0
  #onRelayed: (() => void) | undefined

  constructor(kernel: KernelParts) {
    this.#kernel = kernel
    this.#thread = kernel.thread
    this.#outbox = kernel.outbox
    this.#asks = kernel.asks
    // `tell` does not look for an SDK itself.
    isTracing()
  }

  tell(to: Ref, method: string, args: unknown[]): boolean {
    // What waits for room goes first.
    return to.waiting === undefined && this.#send(to, method, args)
  }

  tellWith(to: Ref, method: string, args: unknown[], options: TellOptions): Promise<void> | undefined {
    const { onFull } = options
    if (onFull === 'wait') return this.#tellWaiting(to, method, args)
    if (this.tell(to, method, args)) return undefined
    const mayBlock = onFull === 'block' && to.address.thread !== this.#thread && to.waiting === undefined
    if (!mayBlock) throw mailboxFull(method, "await ready() of its ref, or tell it with onFull: 'wait'")
    do this.#outbox.blockUntilRoom(to.address)
    while (!this.#send(to, method, args))
    return undefined
  }

  ask(to: Ref, method: string, args: unknown[], options: AskOptions): Promise<unknown> {
    return isTracing() ? this.#askInTrace(to, method, args, options) : this.#ask(to, method, args, options, undefined)
  }

  #askInTrace(to: Ref, method: string, args: unknown[], options: AskOptions): Promise<unknown> {
    return traceAsk(method, () => this.#ask(to, method, args, options, activeTrace()))
  }

  #ask(to: Ref, method: string, args: unknown[], options: AskOptions, trace: Trace): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const { timeout = ASK_TIMEOUT_MS, signal } = options
      if (signal?.aborted || this.#asks.closedBy !== undefined) {
        reject(signal?.aborted ? signal.reason : this.#asks.closedBy)
        return
      }
      const nowMs = this.#kernel.services.nowMs()
      const ask = this.#asks.add(to.address, method, new PromiseAsker(resolve, reject), nowMs, timeout, signal)
      try {
        if (to.waiting !== undefined || !this.#sendAsk(to, method, args, ask, trace))
          this.#asks.reject(ask, mailboxFull(method, 'await ready() of its ref, and ask again'))
        else this.#kernel.wantRunAt(nowMs + timeout)
      } catch (error) {
        this.#asks.reject(ask, error)
      }
    })
  }

  /**
   * An ask without a promise and without a deadline, of arguments that are never modified: an actor of this thread gets the arguments
   * themselves, which count as `bytes`. Returns the number of the ask, or 0 where the mailbox is full.
   */
  request(to: Ref, method: string, args: unknown[], bytes: number, asker: Asker): number {
    const ask = this.#asks.add(to.address, method, asker, 0, Number.POSITIVE_INFINITY)
    let isTaken = false
    try {
      isTaken =
        to.address.thread === this.#thread
          ? this.#put(to.cell as Cell | null, method, args, bytes, this.#thread, ask, undefined)
          : this.#sendAsk(to, method, args, ask, undefined)
    } finally {
      if (!isTaken) this.#asks.drop(ask)
    }
    return isTaken ? ask : 0
  }

  /** The same from a parent to its child, which so needs no ref. */
  requestOfChild(
    child: Cell,
    method: string,
    args: unknown[],
    bytes: number,
    asker: Asker & { readonly trace?: Trace },
  ): number {
    const ask = this.#asks.add(this.#kernel.addressOf(child.parent!), method, asker, 0, Number.POSITIVE_INFINITY)
    if (this.#put(child, method, args, bytes, this.#thread, ask, asker.trace)) return ask
    this.#asks.drop(ask)
    return 0
  }

  ready(to: Ref): Promise<void> {
    // What waits for room goes first: until it has gone, nothing else is taken, whatever room there is.
    return to.waiting === undefined ? this.#ready(to) : to.waiting.then(() => this.ready(to))
  }

  /** Resolves when a message may be taken again, or the actor has ended. Keeps the process alive until then. */
  #ready(to: Ref): Promise<void> {
    const { services } = this.#kernel
    return new Promise((resolve) => {
      services.keepAlive(true)
      this.whenReady(to, () => {
        services.keepAlive(false)
        resolve()
      })
    })
  }

  /** The same, without keeping the process alive. `wake` is never called within the call. */
  whenReady(to: Ref, wake: () => void): void {
    if (to.address.thread !== this.#thread) return this.#outbox.whenRoom(to.address, wake)
    const cell = to.cell as Cell | null
    if (cell === null || cell.isClosed || cell.localBytes < cell.options.mailboxBytes) return queueMicrotask(wake)
    cell.more.roomWaiters ??= []
    cell.more.roomWaiters.push(wake)
  }

  /** Forwards the current message to another actor, which answers its sender. False: that one's mailbox is full. */
  forward(envelope: Envelope, to: Ref): boolean {
    // What waits for room goes first.
    if (to.waiting !== undefined) return false
    if (to.address.thread !== this.#thread) return this.pass(envelope, to)
    const { method, args, from, ask, trace } = envelope
    return this.#post(to.cell as Cell | null, method, args, from, ask, trace)
  }

  /**
   * The same for a message that the sender does not keep: an actor of this thread gets the arguments themselves. With `onAnswered` the
   * answer to an ask comes by way of this kernel, and that is called with it.
   */
  pass(envelope: Envelope, to: Ref, onAnswered?: () => void): boolean {
    const { method, args, from, ask, trace } = envelope
    const isHere = to.address.thread === this.#thread
    if (ask === 0 && !isHere) return this.#sendOut(to.address, method, args, 0, trace)
    if (isHere && onAnswered === undefined) {
      return this.#put(to.cell as Cell | null, method, args, envelope.bytes, from, ask, trace)
    }
    const relay = {
      resolve: (value: unknown) => {
        onAnswered?.()
        this.answer(envelope, value)
        this.#endRelay()
      },
      reject: (error: unknown) => {
        onAnswered?.()
        this.refuse(envelope, toError(error))
        this.#endRelay()
      },
    }
    this.#relays++
    // It has no other deadline than the sender's own.
    const relayed = this.#asks.add(to.address, method, relay, 0, Number.POSITIVE_INFINITY)
    let isTaken = false
    try {
      isTaken = isHere
        ? this.#put(to.cell as Cell | null, method, args, envelope.bytes, this.#thread, relayed, trace)
        : this.#sendAsk(to, method, args, relayed, trace)
    } finally {
      if (!isTaken) {
        this.#asks.drop(relayed)
        this.#endRelay()
      }
    }
    return isTaken
  }

  /** Calls `then` when no asker waits any more for an answer that comes by way of this thread. */
  whenRelayed(then: () => void): void {
    if (this.#relays === 0) then()
    else this.#onRelayed = then
  }

  #endRelay(): void {
    if (--this.#relays > 0) return
    this.#onRelayed?.()
    this.#onRelayed = undefined
  }

  isGone({ address: { thread } }: Ref): boolean {
    return thread !== this.#thread && this.#outbox.isGone(thread)
  }

  bytesWaiting(to: Ref): number {
    if (to.address.thread !== this.#thread) return this.#outbox.bytesWaiting(to.address)
    return (to.cell as Cell | null)?.localBytes ?? 0
  }

  /** A message has come from another thread. */
  receive(received: Envelope, slot: number, life: number): void {
    const envelope = isMarkedAsTraced(received.method) ? takeTrace(received) : received
    const kernel = this.#kernel
    const cell = kernel.cells.find(slot, life)
    const reason = deadLetterReason(cell)
    if (reason === undefined) {
      cell!.put(envelope)
      this.#wakeFor(cell!)
      return
    }
    const { from, method, ask, receipt, bytes } = envelope
    this.#outbox.begun(from, receipt, bytes)
    if (cell !== undefined) return kernel.deadLetters.refuse(reason, envelope, cell)
    kernel.deadLetters.add(reason, method)
    // The kernel that asked knows better whether the actor is only being restarted: see `absentError`.
    if (ask !== 0) kernel.sendControl(from, control(REFUSAL, ask, undefined))
    this.#tellGone(from, slot, life)
  }

  /** A thread that takes its number knows nothing of what was told. */
  onThreadEnded(): void {
    this.#toldGone.clear()
  }

  /** The actor begins with a message: its sender has room for as many bytes more. */
  begin(cell: Cell, envelope: Envelope): void {
    const { receipt, bytes } = envelope
    if (receipt >= 0) this.#outbox.begun(envelope.from, receipt, bytes)
    else if (receipt === LOCAL) {
      cell.localBytes -= bytes
      const waiters = cell.extras?.roomWaiters
      if (waiters !== undefined && cell.localBytes <= cell.options.mailboxBytes / 2) {
        cell.extras!.roomWaiters = undefined
        for (const wake of waiters) wake()
      }
    }
    envelope.receipt = UNCOUNTED
  }

  answer(envelope: Envelope, value: unknown): void {
    const { from, ask } = envelope
    try {
      if (from !== this.#thread) this.#outbox.answer(from, ask, value)
      else if (isValue(value) || this.#asks.takesOriginal(ask)) this.#asks.resolve(ask, value)
      else this.#asks.resolve(ask, this.#outbox.copy([value]).args[0])
    } catch (error) {
      this.refuse(envelope, unsendableError(envelope.method, error))
    }
  }

  refuse(envelope: Envelope, error: Error): void {
    const { from, ask } = envelope
    if (ask === 0) return
    if (from === this.#thread) this.#asks.reject(ask, error)
    else this.#outbox.control(from, control(REFUSAL, ask, errorToSend(error)))
  }

  /** Once is enough for each thread and actor; what is forgotten of that is said again. */
  #tellGone(thread: number, slot: number, life: number): void {
    const key = addressKey(thread, slot, life)
    if (this.#toldGone.has(key)) return
    if (this.#toldGone.size >= TOLD_GONE_MAX) this.#toldGone.clear()
    this.#toldGone.add(key)
    this.#kernel.sendControl(thread, control(ACTOR_GONE, slot, life))
  }

  #post(cell: Cell | null, method: string, args: unknown[], from: number, ask: number, trace: Trace): boolean {
    let taken = args
    let bytes = bytesUnlessCopied(args, isActorRef)
    if (bytes < 0 && cell !== null && !cell.isClosed) {
      if (cell.localBytes >= cell.options.mailboxBytes) return false
      const copied = this.#outbox.copy(args)
      taken = copied.args
      bytes = bytesOfCopied(copied.bytes)
    }
    return this.#put(cell, method, taken, bytes, from, ask, trace)
  }

  /** The actor's own from now on. */
  #put(
    cell: Cell | null,
    method: string,
    args: unknown[],
    bytes: number,
    from: number,
    ask: number,
    trace: Trace,
  ): boolean {
    const reason = deadLetterReason(cell)
    if (reason !== undefined) {
      const envelope = new Envelope(method, args, from, ask, UNCOUNTED, 0)
      this.#kernel.deadLetters.refuse(reason, envelope, cell ?? undefined)
      return true
    }
    if (cell!.localBytes >= cell!.options.mailboxBytes) return false
    cell!.localBytes += bytes
    const envelope = new Envelope(method, args, from, ask, LOCAL, bytes)
    envelope.trace = trace
    cell!.put(envelope)
    this.#wakeFor(cell!)
    return true
  }

  /** A message has come; one that waits for something else is scheduled when that comes. */
  #wakeFor(cell: Cell): void {
    if (!cell.isQueued && !cell.isBusy && cell.state !== SUSPENDED) this.#kernel.schedule(cell)
  }

  #send(to: Ref, method: string, args: unknown[]): boolean {
    const trace = activeTrace()
    if (to.address.thread === this.#thread)
      return this.#post(to.cell as Cell | null, method, args, this.#thread, 0, trace)
    return this.#sendOut(to.address, method, args, 0, trace)
  }

  #sendOut(to: Address, method: string, args: unknown[], ask: number, trace: Trace): boolean {
    // A dead letter is counted under its own name.
    if (trace === undefined || this.#outbox.isGone(to.thread)) return this.#outbox.tell(to, method, args, ask)
    return this.#outbox.tell(to, markAsTraced(method), [...args, trace], ask)
  }

  #sendAsk(to: Ref, method: string, args: unknown[], ask: number, trace: Trace): boolean {
    const { address } = to
    if (address.thread === this.#thread)
      return this.#post(to.cell as Cell | null, method, args, this.#thread, ask, trace)
    if (!this.#outbox.isGone(address.thread)) return this.#sendOut(address, method, args, ask, trace)
    this.#kernel.deadLetters.add('thread-ended', method)
    this.#asks.reject(ask, absentError(this.#kernel, address, method))
    return true
  }

  async #tellWaiting(to: Ref, method: string, args: unknown[]): Promise<void> {
    if (this.tell(to, method, args)) return
    // Arguments are as they were at the call, and messages that wait keep their order.
    const { args: kept } = this.#outbox.copy(args)
    const earlier = to.waiting ?? Promise.resolve()
    const waiting = earlier.then(async () => {
      while (!this.#send(to, method, kept)) await this.#ready(to)
    })
    const tail = waiting.catch(() => {})
    to.waiting = tail
    void tail.then(() => {
      if (to.waiting === tail) to.waiting = undefined
    })
    await waiting
  }
}

/** The message as it was before `#sendOut` added its trace. */
function takeTrace({ method, args, from, ask, receipt, bytes }: Envelope): Envelope {
  const envelope = new Envelope(withoutMark(method), args.slice(0, -1), from, ask, receipt, bytes)
  envelope.trace = args.at(-1) as TraceHeaders
  return envelope
}

/** Whether it cannot change, so that it need not be copied. */
function isValue(value: unknown): boolean {
  return bytesUnlessCopied([value], isActorRef) >= 0
}

function mailboxFull(method: string, whatToDo: string): WalrusError {
  return new WalrusError(
    'MAILBOX_FULL',
    `the actor's mailbox has no room for '${method}', and nothing was sent; ${whatToDo}`,
  )
}
