import { decodeError, deniedInDoubt, type EncodedError, invalidOption, isDenial, WalrusError } from '@walrus-log/core'
import { isInEntity } from '../../journal/tracing.js'
import type { Alarm } from '../../runtime/timer-queue.js'
import type { ReplyTarget } from '../../system/kernel/asks.js'
import type { Kernel } from '../../system/kernel/kernel.js'
import { isActorRef } from '../../system/kernel/ref.js'
import { isOutage, unknownHandlerError } from '../entity-errors.js'
import { encodeInPool, warn } from '../entity-type.js'
import type { EntityLog, EntityPartition, SharedWriter, StoredRecord } from '../storage/entity-log.js'
import type { AnswerHeaders } from '../storage/entity-state.js'
import { type BlockedRunners, LOOKUP_MS } from './blocked-runners.js'
import { LocalInbox, type LocalRecord, partitionId } from './local-inbox.js'
import type { DeduplicationKey, InboxHeaders, InboxValue } from './messages.js'
import { EntityCall, EntityRoute } from './route.js'

class InboxCall extends EntityCall implements LocalRecord {
  method = ''
  keyBytes!: Uint8Array
  value!: Uint8Array
  isNested = false
  /** The number of appends that may have stored this call. */
  appends = 0
  /** The epoch of this call's last append, unless that append definitely failed. */
  sentIn: number | undefined
  /** Whether this call delivers a subscription's record. */
  isRecord = false
  /** The epoch in which this call was handed to a shard in this thread. */
  handedIn: number | undefined

  override reject(error: unknown): void {
    const isUnknown = (error as Partial<WalrusError> | undefined)?.code === 'UNKNOWN_MESSAGE'
    super.reject(isUnknown ? unknownHandlerError(this.method) : (this.route as InboxRoute).explain(error))
  }

  onStored(): void {
    if (!this.isOver) this.route.kernel.asks.resolve(this.ask, undefined)
  }
}

/** How long the route keeps reading the answers topic after the last expected answer. Reading keeps the process alive. */
const LINGER_MS = 500
/** Delay before retrying a failed read of the answers, or a failed append. */
const RETRY_MS = 200

/**
 * Sends messages through the log to a shard in any process. `messages.ts` describes the protocol.
 *
 * Invariants: nothing is sent before `#isPositioned`; each open call was sent with `#epoch` in the current round, or waits for the next
 * round, or was handed to a shard in this thread; a round sends the open calls in order, and each names its predecessor.
 */
export class InboxRoute extends EntityRoute {
  readonly #log: EntityPartition
  readonly #id: string
  /** By number, in send order. */
  readonly #calls = new Map<number, InboxCall>()
  /** Open calls by key, excluding subscription records. Counting slows down asks, so it begins with the first record that could skip the inbox. */
  #othersByKey: Map<string, number> | undefined
  #writer: SharedWriter | undefined
  #epoch = -1
  #following: AbortController | undefined
  /** Whether the start offset for reading the answers is known. */
  #isPositioned = false
  #lingering: Alarm | undefined
  /** Distinguishes this route's messages from those of other routes. */
  readonly #sender: number
  /** The number of the last call appended in this round. */
  #appendedLast: number | undefined
  /** Appends that have not settled. */
  #appending = 0
  /** Set after a failed append. Nothing is sent until the next round. */
  #isBroken = false
  /** False while the shard runs an earlier release, which does not deduplicate inbox messages. */
  #mayRepeat = true

  readonly #partition: number
  readonly #blocked: BlockedRunners
  /** Set while a call with a deadline may be open. */
  #watching: Alarm | undefined

  constructor(kernel: Kernel, log: EntityLog, partition: number, blocked: BlockedRunners) {
    super(kernel, log.takeoverMs)
    this.#id = partitionId(log, partition)
    this.#log = log.partitions[partition]
    this.#partition = partition
    this.#blocked = blocked
    this.#sender = Math.floor(kernel.services.random() * 2 ** 52)
  }

  override onOver(call: InboxCall): void {
    super.onOver(call)
    if (this.#calls.delete(call.number)) this.#count(call, -1)
    if (this.#calls.size > 0 || this.#lingering !== undefined) return
    this.#lingering = this.kernel.setAlarm(LINGER_MS, () => {
      this.#lingering = undefined
      if (this.#calls.size === 0) this.#stopFollowing()
    })
  }

  async close(error: Error): Promise<void> {
    this.#refuseAll(error)
    this.#lingering?.cancel()
    await this.#writer?.close()
  }

  protected makeCall(
    key: string,
    method: string,
    args: unknown[],
    mark: DeduplicationKey,
    replyTo: ReplyTarget,
  ): EntityCall {
    const ref = args.findIndex(isActorRef)
    if (ref >= 0)
      throw invalidOption(`args[${ref}]`, 'a value that another process can use (not a ref)', args[ref], method)
    const call = new InboxCall(this, replyTo)
    call.method = method
    call.keyBytes = Buffer.from(key)
    call.isRecord = typeof mark === 'object'
    call.isNested = isInEntity()
    call.value = encodeInPool([method, args, mark] satisfies InboxValue, call.keyBytes.length)
    return call
  }

  protected post(call: InboxCall): void {
    this.#calls.set(call.number, call)
    this.#count(call, 1)
    if (this.#watching === undefined && !call.hasNoDeadline) this.#watch(call)
    if (this.#isPositioned) this.#append(call)
    else if (this.#following === undefined) {
      this.#following = new AbortController()
      void this.#follow(this.#following.signal)
    }
  }

  explain(error: unknown): unknown {
    return this.#blocked.explain(error, this.#partition)
  }

  /** Follows the oldest call that has a deadline, and looks for a blocked runner while that call waits. */
  #watch(call: InboxCall): void {
    this.#watching = this.kernel.setAlarm(LOOKUP_MS, () => {
      this.#watching = undefined
      if (!call.isOver) this.#blocked.maybeLookUp()
      for (const open of this.#calls.values()) if (!open.hasNoDeadline) return this.#watch(open)
    })
  }

  #append(call: InboxCall): void {
    if (call.isRecord && this.#maybeHandOver(call)) return
    const epoch = this.#epoch
    if (this.#isBroken || (call.sentIn === epoch && !this.#mayRepeat)) return
    const headers: InboxHeaders = { epoch, call: call.number, sender: this.#sender }
    // Set `after` to the preceding call only if other calls are still open.
    if (this.#appendedLast !== undefined && this.#calls.size > 1) headers.after = this.#appendedLast
    if (call.isNested) headers.isNested = true
    if (call.origin !== undefined) Object.assign(headers, call.origin)
    this.#appendedLast = call.number
    this.#appending++
    call.appends++
    call.sentIn = epoch
    this.#writer!.append(call.keyBytes, headers, call.value, this.#onSettled, (error) => {
      this.#isBroken = true
      this.#onNotAppended(call, epoch, error)
      this.#onSettled()
    })
  }

  /** Hands the record to the current epoch's shard if that shard runs in this thread. Returns whether the shard now has the record. */
  #maybeHandOver(call: InboxCall): boolean {
    const epoch = this.#epoch
    if (call.handedIn === epoch) return true
    const inbox = LocalInbox.find(this.kernel, this.#id)
    if (inbox?.epoch !== epoch || call.sentIn === epoch || this.#hasOthers(call.key)) return false
    call.handedIn = epoch
    call.appends++
    inbox.add(call)
    return true
  }

  /** Whether the key has an open message other than a subscription record. A record must not overtake such a message. */
  #hasOthers(key: string): boolean {
    if (this.#othersByKey === undefined) {
      this.#othersByKey = new Map()
      for (const call of this.#calls.values()) this.#count(call, 1)
    }
    return this.#othersByKey.has(key)
  }

  #count({ key, isRecord }: InboxCall, step: 1 | -1): void {
    if (this.#othersByKey === undefined || isRecord) return
    const count = (this.#othersByKey.get(key) ?? 0) + step
    if (count === 0) this.#othersByKey.delete(key)
    else this.#othersByKey.set(key, count)
  }

  /** Called when an append has failed. The call is either refused here or resent in the next round. */
  #onNotAppended(call: InboxCall, epoch: number, error: unknown): void {
    if (call.isOver) return
    const { code } = error as Partial<WalrusError>
    if (isDenial(error)) {
      call.appends--
      return this.#deny(call, error)
    }
    if (code === 'NO_QUORUM') {
      if (call.sentIn === epoch) call.sentIn = undefined
      // This error tells the caller that nothing was done, so report it only if no other append can have stored the call.
      if (--call.appends > 0 || call.hasNoDeadline) return
    } else if (code === 'UNKNOWN_OUTCOME' && (this.#mayRepeat || epoch !== this.#epoch)) return
    this.kernel.asks.reject(call.ask, error)
  }

  /** After a failed append, the next round begins once all appends in flight have settled. */
  readonly #onSettled = (): void => {
    if (--this.#appending > 0 || !this.#isBroken) return
    this.kernel.setAlarm(RETRY_MS, () => {
      this.#isBroken = false
      if (this.#isPositioned) this.#appendAll()
    })
  }

  /** Begins a round, in which all open calls are appended in order. */
  #appendAll(): void {
    this.#appendedLast = undefined
    for (const call of this.#calls.values()) this.#append(call)
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { answers, inbox } = this.#log
    let offset: number | undefined
    let reported: string | undefined
    while (!signal.aborted) {
      try {
        if (offset === undefined) {
          offset = (await answers.ends()).next
          if (signal.aborted) return
          this.#writer ??= inbox.writer()
          this.#isPositioned = true
          this.#appendAll()
        }
        for await (const batch of answers.read(offset, signal)) {
          for (const record of batch) {
            offset = record.offset + 1
            this.#onAnswer(record)
          }
        }
      } catch (error) {
        if (signal.aborted) return
        const { code } = error as Partial<WalrusError>
        if (isDenial(error)) {
          this.#stopFollowing()
          for (const call of [...this.#calls.values()]) this.#deny(call, error)
          return
        }
        if (code === 'LOG_DIVERGED') {
          // The next shard may have the same epoch as the lost one, and needs the open calls all the same.
          this.#epoch = -1
          offset = (error as WalrusError).offset
          continue
        }
        if (code === 'OFFSET_OUT_OF_RANGE') return this.#refuseAll(answersGone(error))
        if (code === 'CLOSED' || code === 'UNKNOWN_TOPIC') return this.#refuseAll(error)
        if (!isOutage(error) && String(error) !== reported) {
          reported = String(error)
          warn(`messages to entities wait, because the answers in ${answers.name} cannot be read`, error)
        }
        await new Promise<void>((resolve) => this.kernel.setAlarm(RETRY_MS, resolve))
      }
    }
  }

  #onAnswer(record: StoredRecord): void {
    const { epoch, call: number, isRefusal, dedups } = (record.headers ?? {}) as Partial<AnswerHeaders>
    // A lower epoch is also a new one, because epochs are offsets in the answers topic and decrease if a rescue truncates it.
    if (epoch !== undefined && epoch !== this.#epoch) {
      this.#epoch = epoch
      this.#mayRepeat = dedups === true
      this.#appendAll()
    }
    const call = number === undefined ? undefined : this.#calls.get(number)
    if (call === undefined) return
    if (isRefusal) this.kernel.asks.reject(call.ask, decodeError(record.value as EncodedError))
    else this.kernel.asks.resolve(call.ask, record.value)
  }

  /** Refuses the call. If the message may already be in the inbox, reports an unknown outcome, since a denial implies that nothing was done. */
  #deny({ ask, appends }: InboxCall, denial: WalrusError): void {
    this.kernel.asks.reject(ask, appends > 0 ? deniedInDoubt('the message', denial) : denial)
  }

  #refuseAll(error: unknown): void {
    this.#stopFollowing()
    for (const { ask } of [...this.#calls.values()]) this.kernel.asks.reject(ask, error)
  }

  #stopFollowing(): void {
    this.#watching?.cancel()
    this.#watching = undefined
    this.#following?.abort()
    this.#following = undefined
    this.#isPositioned = false
    this.#othersByKey = undefined
  }
}

function answersGone(cause: unknown): WalrusError {
  return new WalrusError(
    'UNKNOWN_OUTCOME',
    'answers were removed before this process had read them, so the message may or may not have been handled; send it again with the same id',
    { cause },
  )
}
