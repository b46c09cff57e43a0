// Sends messages to a shard in the same process, which it finds by name. The messages of one turn are sent in batches. They wait here while
// the partition has no shard, or the shard's mailbox is full.

import type { WalrusError } from '@walrus-log/core'
import { queueMicrotask } from '../../runtime/timers.js'
import type { ReplyTarget } from '../../system/kernel/asks.js'
import { bytesOfCopied, bytesUnlessCopied } from '../../system/kernel/envelope.js'
import type { Kernel } from '../../system/kernel/kernel.js'
import { isActorRef, type Ref } from '../../system/kernel/ref.js'
import { areAllPlain } from '../../system/transport/sendable.js'
import { interruptedError } from '../interruptions.js'
import {
  addToBatch,
  BATCH_METHOD,
  type DeduplicationKey,
  type MessageOutcomes,
  type OutgoingMessage,
} from './messages.js'
import { EntityCall, EntityRoute } from './route.js'

class LocalCall extends EntityCall implements OutgoingMessage {
  method = ''
  args!: unknown[]
  mark: DeduplicationKey
  bytes = 0
}

/** A batch with this many messages is sent before the turn ends, so that the shard can start working. */
const BATCH_MAX = 128
/** The byte limit of a batch, which is an eighth of the shard's mailbox. A larger message is sent alone. */
const BATCH_BYTES_MAX = 32 * 1024

/** A batch in flight. Its ask stays open until every call has an outcome. */
class SentBatch implements ReplyTarget {
  readonly takesMany = true
  ask = 0
  readonly #route: LocalRoute
  /** An element becomes undefined once its call has an outcome. */
  readonly #calls: (LocalCall | undefined)[]
  #left: number

  constructor(route: LocalRoute, calls: LocalCall[]) {
    this.#route = route
    this.#calls = calls
    this.#left = calls.length
  }

  resolve(value: unknown): void {
    const outcomes = value as MessageOutcomes
    for (let at = 0; at < outcomes.length; at += 2) {
      const signed = outcomes[at] as number
      const index = signed < 0 ? ~signed : signed
      const call = this.#calls[index]!
      this.#calls[index] = undefined
      if (signed < 0) this.#route.onRefusal(call, outcomes[at + 1])
      else this.#route.onAnswer(call, outcomes[at + 1])
    }
    this.#left -= outcomes.length / 2
    if (this.#left === 0) this.#route.onBatchOver(this.ask)
  }

  reject(error: unknown): void {
    // The shard refuses messages individually, so a rejected batch means that its thread has exited.
    const { code, cause } = error as Partial<WalrusError>
    for (const call of this.#calls) {
      if (call === undefined) continue
      this.#route.onRefusal(call, code === 'ACTOR_FAILED' ? interruptedError(call.method, 'thread', cause) : error)
    }
    this.#route.onBatchOver(this.ask)
  }
}

/**
 * Invariant: all `#inFlight` batches were sent to `#used`. Nothing is sent to another shard until their messages are answered or handed
 * back, so no message overtakes an earlier one.
 */
export class LocalRoute extends EntityRoute {
  readonly #unsubscribe: () => void
  #shard: Ref | undefined
  #used: Ref | undefined
  #inFlight = 0
  #waiting: LocalCall[] = []
  /** Messages that `#used` refused without starting them. */
  #handedBack: LocalCall[] = []
  #waitsForRoom = false
  #isSendDue = false

  constructor(kernel: Kernel, name: string) {
    super(kernel)
    this.#unsubscribe = kernel.registry.subscribe(name, (shard) => {
      this.#shard = shard
      this.#waitsForRoom = false
      this.#sendWaiting()
    })
  }

  async close(error: Error): Promise<void> {
    this.#unsubscribe()
    this.#shard = undefined
    for (const { ask } of [...this.#handedBack.splice(0), ...this.#waiting.splice(0)])
      this.kernel.asks.reject(ask, error)
  }

  protected makeCall(
    key: string,
    method: string,
    given: unknown[],
    mark: DeduplicationKey,
    replyTo: ReplyTarget,
    ownBytes: number | undefined,
  ): EntityCall {
    const call = new LocalCall(this, replyTo)
    // Check the arguments now, so that one that cannot be sent fails only this call and not its whole batch.
    const isOwn = ownBytes !== undefined && areAllPlain(given, 0, true)
    const bytes = isOwn ? bytesOfCopied(ownBytes) : bytesUnlessCopied(given, isActorRef)
    const copied = bytes < 0 ? this.kernel.outbox.copy(given, 'entity') : undefined
    call.method = method
    call.args = copied?.args ?? given
    call.mark = mark
    call.bytes = key.length + (copied === undefined ? bytes : bytesOfCopied(copied.bytes))
    return call
  }

  protected post(call: LocalCall): void {
    // Drop calls that have timed out or were aborted. Otherwise they would pile up while there is no shard.
    if (this.#waiting.length > 2 * this.open) this.#waiting = this.#waiting.filter(({ isOver }) => !isOver)
    this.#waiting.push(call)
    if (this.#inFlight === 0 || this.#waiting.length >= BATCH_MAX) this.#sendWaiting()
    else if (!this.#isSendDue) {
      this.#isSendDue = true
      queueMicrotask(this.#sendDue)
    }
  }

  onAnswer(call: LocalCall, value: unknown): void {
    if (!call.isOver) this.kernel.asks.resolve(call.ask, value)
  }

  onRefusal(call: LocalCall, error: unknown): void {
    if ((error as Partial<WalrusError>).code === 'ACTOR_STOPPED') {
      if (this.#shard === this.#used) this.#shard = undefined
      this.#handedBack.push(call)
    } else if (!call.isOver) this.kernel.asks.reject(call.ask, error)
  }

  onBatchOver(ask: number): void {
    this.kernel.asks.drop(ask)
    if (--this.#inFlight === 0) this.#sendWaiting()
  }

  readonly #sendDue = (): void => {
    this.#isSendDue = false
    this.#sendWaiting()
  }

  #sendWaiting(): void {
    if (this.#handedBack.length > 0) {
      if (this.#inFlight > 0) return
      this.#waiting = [...this.#handedBack.sort((left, right) => left.number - right.number), ...this.#waiting]
      this.#handedBack = []
    }
    const waiting = this.#waiting
    if (waiting.length === 0 || !this.#maySend()) return
    // Clear the queue first, because a refusal may re-enter this method during the send and must find nothing to send.
    this.#waiting = []
    let sent = 0
    while (sent < waiting.length && this.#maySend()) {
      const end = endOfBatch(waiting, sent)
      if (!this.#trySend(waiting.slice(sent, end).filter(({ isOver }) => !isOver))) break
      sent = end
    }
    if (sent < waiting.length) this.#waiting = this.#waiting.concat(waiting.slice(sent))
  }

  #maySend(): boolean {
    const shard = this.#shard
    if (shard === undefined || this.#waitsForRoom || (shard !== this.#used && this.#inFlight > 0)) return false
    return !this.kernel.post.isGone(shard) && !(shard.cell as { isClosed: boolean } | null)?.isClosed
  }

  /** Returns false if the shard's mailbox is full. */
  #trySend(calls: LocalCall[]): boolean {
    if (calls.length === 0) return true
    const shard = this.#shard!
    const { post, asks } = this.kernel
    const batch: unknown[] = []
    let bytes = 0
    for (let index = 0; index < calls.length; index++) {
      addToBatch(batch, calls[index], index === 0 ? undefined : calls[index - 1].method)
      bytes += calls[index].bytes
    }
    const sent = new SentBatch(this, calls)
    this.#used = shard
    this.#inFlight++
    try {
      sent.ask = post.request(shard, BATCH_METHOD, batch, bytes, sent)
    } catch (error) {
      this.#inFlight--
      for (const { ask } of calls) asks.reject(ask, error)
      return true
    }
    if (sent.ask !== 0) return true
    this.#inFlight--
    this.#waitsForRoom = true
    post.whenReady(shard, () => {
      this.#waitsForRoom = false
      this.#sendWaiting()
    })
    return false
  }
}

function endOfBatch(calls: readonly LocalCall[], from: number): number {
  let end = from + 1
  for (let bytes = calls[from].bytes; end < calls.length && end - from < BATCH_MAX; end++) {
    bytes += calls[end].bytes
    if (bytes > BATCH_BYTES_MAX) break
  }
  return end
}
