// Sends messages to a shard in any process, through the relay or the inbox. `messages.ts` describes the protocol. The route keeps each call
// until it is over, and `#phase` decides how the call travels:
//
//   phase     begins with                    a call goes to                              ends with
//   inbox     the start, or `#closeSession`  the inbox, once `#follower` is positioned   `#maybeJoin`
//   joining   `#maybeJoin`                   the same                                    `#onJoined`, or `#closeSession`
//   relay     `#onJoined`                    `#session`                                  `#closeSession`
//
// The session is closed when it fails, when the epoch changes, when the open calls exceed `RELAYED_BYTES_MAX`, and when the route rests.
//
// A round sends all open calls in order, and later calls continue it. Each call names its predecessor. `#round` concerns only the inbox, and
// outlasts a change of phase:
//
//   round     begins with                                    appends
//   open      the start, or `RETRY_MS` after the last        yes
//             append in flight of a broken round has settled
//   broken    a failed append                                no
//
// The hand-over is a state of one call, not of the route. In any phase, a subscription's record may go straight to a shard in this thread
// (`#maybeHandOver`). It is then not sent while `handedIn === #epoch`.
//
// Invariants:
//
//   inbox           <=>  #session === undefined
//   relay           =>   #session.epoch === #epoch
//   an append       =>   #follower.isPositioned, so that its answer cannot be missed
//   an open call    =>   it was sent with #epoch in this round, or was handed over, or waits for the next round
//   a sent call     =>   isLogged, unless it was sent only in the current session
//   #logged > 0     =>   the answers are followed
//   #logged         ===  the number of #calls that are isLogged
//   #openBytes      ===  the sum of the bytes of #calls

import {
  backoffMs,
  decodeError,
  deniedInDoubt,
  type EncodedError,
  invalidOption,
  isDenial,
  type WalrusError,
} from '@walrus-log/core'
import { isInEntity } from '../../journal/tracing.js'
import { refusedInDoubt } from '../../log/common/errors.js'
import { pack, unpack } from '../../log/values/msgpack.js'
import type { Alarm } from '../../runtime/timer-queue.js'
import { YoungMap } from '../../runtime/young-map.js'
import type { ReplyTarget } from '../../system/kernel/asks.js'
import type { Kernel } from '../../system/kernel/kernel.js'
import { isActorRef } from '../../system/kernel/ref.js'
import { refuseSharedViews } from '../../system/transport/hand-over.js'
import { areAllPlain } from '../../system/transport/sendable.js'
import { unknownHandlerError } from '../entity-errors.js'
import { encodeInPool } from '../entity-type.js'
import type { AnonymousWriter, EntityLog, EntityPartition, EntityRelay, StoredRecord } from '../storage/entity-log.js'
import type { AnswerHeaders } from '../storage/entity-state.js'
import { AnswerFollower } from './answer-follower.js'
import { type BlockedRunners, LOOKUP_MS } from './blocked-runners.js'
import { LocalInbox, type LocalRecord, partitionId } from './local-inbox.js'
import type { DeduplicationKey, InboxHeaders, InboxValue } from './messages.js'
import { RelaySender } from './relay-sender.js'
import { EntityCall, EntityRoute } from './route.js'

class InboxCall extends EntityCall implements LocalRecord {
  method = ''
  keyBytes!: Uint8Array
  value!: Uint8Array
  isNested = false
  /** The number of appends that may have stored this call, and of other deliveries. */
  appends = 0
  /** Whether its answer may come through the log. */
  isLogged = false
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

  get bytes(): number {
    return CALL_OVERHEAD_BYTES + this.keyBytes.length + this.value.length
  }

  onStored(): void {
    if (!this.isOver) this.route.kernel.asks.resolve(this.ask, undefined)
  }
}

/** How long the route keeps its session, or reads the answers, after the last expected answer. Either keeps the process alive. */
const LINGER_MS = 500
/** Delay before retrying a failed append. */
const RETRY_MS = 200
/** With more bytes of open calls, the route uses the inbox, which is the better buffer. It returns to the relay at a quarter of this. */
const RELAYED_BYTES_MAX = 2 * 1024 * 1024
const CALL_OVERHEAD_BYTES = 32
/** The pause before the route tries the relay again. */
const REJOIN_MS_MIN = 50
const REJOIN_MS_MAX = 1000
const BUILT_IN_PREFIX = 'walrus:'
/** Refusals that make no claim about earlier deliveries. */
const FINAL = /^(UNKNOWN_OUTCOME|CLOSED|UNKNOWN_TOPIC|STORE_FENCED)$/
/** Refusals that have nothing to do with the message, and end when their cause does. */
const TRANSIENT =
  /^(NO_QUORUM|NOT_CONNECTED|DISK_FULL|SEGMENT_POISONED|OUT_OF_SEQUENCE|RESOURCE_EXHAUSTED|MAILBOX_FULL|STORE_UNAVAILABLE|PACKAGE_MISSING)$/

type Phase = 'inbox' | 'joining' | 'relay'
type Round = 'open' | 'broken'

export class InboxRoute extends EntityRoute {
  readonly #log: EntityPartition
  readonly #id: string
  #phase: Phase = 'inbox'
  /** By number, in send order. */
  readonly #calls = new YoungMap<number, InboxCall>()
  /** Open calls by key, excluding subscription records. Counting slows down asks, so it begins with the first record that could skip the inbox. */
  #othersByKey: Map<string, number> | undefined
  #writer: AnonymousWriter | undefined
  #epoch = -1
  readonly #follower: AnswerFollower
  #lingering: Alarm | undefined
  /** Distinguishes this route's messages from those of other routes. */
  readonly #sender: number
  /** The number of the last call sent in this round. */
  #sentLast: number | undefined
  /** Appends that have not settled. */
  #appending = 0
  #round: Round = 'open'

  readonly #relay: EntityRelay | undefined
  #session: RelaySender | undefined
  #joinAtMs = 0
  #failedJoins = 0
  /** The number of open calls that are `isLogged`. */
  #logged = 0
  #openBytes = 0

  readonly #partition: number
  readonly #blocked: BlockedRunners
  /** Set while a call with a deadline may be open. */
  #watching: Alarm | undefined

  constructor(kernel: Kernel, log: EntityLog, partition: number, blocked: BlockedRunners) {
    super(kernel, log.takeoverMs)
    this.#id = partitionId(log, partition)
    this.#log = log.partitions[partition]
    this.#relay = log.relay
    this.#partition = partition
    this.#blocked = blocked
    this.#sender = Math.floor(kernel.services.random() * 2 ** 52)
    this.#follower = new AnswerFollower(kernel, this.#log.answers, {
      onPositioned: () => this.#onPositioned(),
      onAnswer: (record) => this.#onAnswer(record),
      onShortened: () => this.#onShortened(),
      onFailed: (error) => this.#refuseAll(error),
    })
  }

  override onOver(call: InboxCall): void {
    super.onOver(call)
    if (this.#calls.delete(call.number)) {
      this.#count(call, -1)
      this.#openBytes -= call.bytes
      if (call.isLogged) this.#logged--
    }
    if (this.#lingering !== undefined || (this.#calls.size > 0 && !this.#followsInVain)) return
    this.#lingering = this.kernel.setAlarm(LINGER_MS, () => {
      this.#lingering = undefined
      if (this.#calls.size === 0) this.#rest()
      else if (this.#followsInVain) this.#follower.stop()
    })
  }

  get #followsInVain(): boolean {
    return this.#phase === 'relay' && this.#logged === 0 && this.#follower.isRunning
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
    if (typeof mark !== 'object' && !areAllPlain(args)) refuseSharedViews(args, 'args')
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
    this.#openBytes += call.bytes
    if (this.#phase === 'relay' && this.#openBytes > RELAYED_BYTES_MAX) return this.#leaveRelay()
    if (this.#phase === 'relay' || this.#follower.isPositioned) this.#send(call)
    this.#maybeJoin()
    if (this.#phase === 'inbox') this.#follower.start()
  }

  #noteLogged(call: InboxCall): void {
    if (!call.isLogged) this.#logged++
    call.isLogged = true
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

  /** Sends all open calls again, in order. */
  #beginRound(): void {
    this.#sentLast = undefined
    for (const call of this.#calls.values()) this.#send(call)
  }

  /** Hands the call over, relays it or appends it. A call that cannot be appended now waits for the next round. */
  #send(call: InboxCall): void {
    if (call.isRecord && this.#maybeHandOver(call)) return
    const epoch = this.#epoch
    if (this.#phase === 'relay') return this.#relayCall(call)
    if (this.#round === 'broken') return
    const headers: InboxHeaders = { epoch, call: call.number, sender: this.#sender }
    // Set `after` to the preceding call only if other calls are still open.
    if (this.#sentLast !== undefined && this.#calls.size > 1) headers.after = this.#sentLast
    if (call.isNested) headers.isNested = true
    if (call.origin !== undefined) Object.assign(headers, call.origin)
    this.#sentLast = call.number
    this.#appending++
    this.#noteLogged(call)
    call.appends++
    call.sentIn = epoch
    this.#writer!.append(call.keyBytes, headers, call.value, this.#onSettled, (error) => {
      this.#round = 'broken'
      this.#onNotAppended(call, epoch, error)
      this.#onSettled()
    })
  }

  // The relay

  #maybeJoin(): void {
    const { kernel } = this
    const relay = this.#relay
    if (relay === undefined || this.#phase !== 'inbox' || this.#openBytes > RELAYED_BYTES_MAX / 4) return
    if (kernel.services.nowMs() < this.#joinAtMs) return
    this.#session = new RelaySender({
      kernel,
      ask: (request) => relay.ask(this.#partition, request),
      sender: this.#sender,
      onJoined: () => this.#onJoined(),
      onAnswer: (number, isRefusal, value) => {
        const call = this.#calls.get(number)
        if (call !== undefined) this.#settle(call, isRefusal, unpack(value))
      },
      onForbidden: (messages, denial) => {
        for (const { call } of messages) this.#onForbidden(this.#calls.get(call), denial)
      },
      onEnded: () => this.#leaveRelay(),
    })
    this.#phase = 'joining'
  }

  #relayCall(call: InboxCall): void {
    const { number, keyBytes: key, value, origin, isNested } = call
    const after = this.#calls.size > 1 ? this.#sentLast : undefined
    const headers = isNested ? { ...origin, isNested } : origin
    this.#sentLast = number
    call.appends++
    call.sentIn = this.#epoch
    this.#session!.add({ call: number, after, key, value, headers: headers && pack(headers, 'headers') })
  }

  /** A token may lack only the right to built-in methods. Such a call ends here, or the inbox would refuse the other open calls with it. */
  #onForbidden(call: InboxCall | undefined, denial: WalrusError): void {
    if (call === undefined || --call.appends > 0) return
    if (call.method.startsWith(BUILT_IN_PREFIX)) this.kernel.asks.reject(call.ask, denial)
  }

  #onJoined(): void {
    const { epoch } = this.#session!
    if (this.#logged === 0) {
      this.#follower.stop()
      this.#epoch = epoch
    }
    // If the epochs differ, an earlier shard may have answered in the log.
    if (epoch !== this.#epoch || this.#openBytes > RELAYED_BYTES_MAX) return this.#leaveRelay()
    this.#phase = 'relay'
    this.#failedJoins = 0
    this.#beginRound()
  }

  /** Ends the session. If it was in use, a round sends the open calls through the inbox. */
  #leaveRelay(): void {
    const answersFrom = this.#phase === 'relay' ? this.#session!.answersEnd : undefined
    this.#closeSession()
    if (this.#calls.size === 0) return
    this.#joinAtMs = this.kernel.services.nowMs() + backoffMs(this.#failedJoins++, REJOIN_MS_MIN, REJOIN_MS_MAX)
    if (answersFrom !== undefined) for (const call of this.#calls.values()) this.#noteLogged(call)
    if (!this.#follower.isRunning) this.#follower.start(answersFrom)
    else if (answersFrom !== undefined && this.#follower.isPositioned) this.#beginRound()
  }

  #closeSession(): void {
    // The relay may have lost that call, and no round resends it if it is over.
    if (this.#phase === 'relay') this.#sentLast = undefined
    this.#session?.close()
    this.#session = undefined
    this.#phase = 'inbox'
  }

  // The hand-over

  /** Hands the record to the current epoch's shard if that shard runs in this thread. Returns whether the shard now has the record. */
  #maybeHandOver(call: InboxCall): boolean {
    const epoch = this.#epoch
    if (call.handedIn === epoch) return true
    const inbox = LocalInbox.find(this.kernel, this.#id)
    if (inbox?.epoch !== epoch || call.sentIn === epoch || this.#hasOthers(call.key)) return false
    call.handedIn = epoch
    call.appends++
    this.#noteLogged(call)
    if (this.#phase === 'relay') this.#follower.start(this.#session!.answersEnd)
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

  // The inbox and its answers

  /** Called when an append has failed. The call is either refused here or resent in the next round. */
  #onNotAppended(call: InboxCall, epoch: number, error: unknown): void {
    if (call.isOver) return
    const { code } = error as Partial<WalrusError>
    if (isDenial(error)) {
      call.appends--
      return this.#deny(call, error)
    }
    if (code === 'UNKNOWN_OUTCOME') return
    if (FINAL.test(code ?? '')) return this.kernel.asks.reject(call.ask, error)
    if (call.sentIn === epoch) call.sentIn = undefined
    // This error tells the caller that nothing was done, so report it only if the call was not delivered in any other way.
    const isInDoubt = --call.appends > 0
    // No caller could send a tell again, so it waits for a fault to pass. Once it was delivered, it waits through any failure.
    if (call.hasNoDeadline ? isInDoubt || TRANSIENT.test(code ?? '') : isInDoubt && code === 'NO_QUORUM') return
    this.kernel.asks.reject(call.ask, isInDoubt ? refusedInDoubt('the message', error) : error)
  }

  /** After a failed append, the next round begins once all appends in flight have settled. */
  readonly #onSettled = (): void => {
    if (--this.#appending > 0 || this.#round === 'open') return
    this.kernel.setAlarm(RETRY_MS, () => {
      this.#round = 'open'
      if (this.#follower.isPositioned && this.#phase !== 'relay') this.#beginRound()
    })
  }

  #onPositioned(): void {
    this.#writer ??= this.#log.inbox.writer()
    if (this.#phase !== 'relay') this.#beginRound()
  }

  /** The next shard may have the same epoch as the lost one, and needs the open calls all the same. */
  #onShortened(): void {
    this.#onEpoch(-1)
    for (const call of this.#calls.values()) call.handedIn = undefined
  }

  #onAnswer(record: StoredRecord): void {
    const { epoch, call: number, isRefusal } = (record.headers ?? {}) as Partial<AnswerHeaders>
    // A lower epoch is also a new one, because epochs are offsets in the answers topic and decrease if a rescue truncates it.
    if (epoch !== undefined && epoch !== this.#epoch) {
      this.#onEpoch(epoch)
      this.#beginRound()
      if (this.#calls.size > 0) this.#maybeJoin()
    }
    const call = number === undefined ? undefined : this.#calls.get(number)
    if (call !== undefined) this.#settle(call, isRefusal === true, record.value)
  }

  /** A session belongs to an earlier shard, or may. */
  #onEpoch(epoch: number): void {
    if (this.#phase === 'relay') for (const call of this.#calls.values()) this.#noteLogged(call)
    this.#closeSession()
    this.#joinAtMs = 0
    this.#epoch = epoch
  }

  // The end of calls

  #settle({ ask }: InboxCall, isRefusal: boolean, value: unknown): void {
    if (isRefusal) this.kernel.asks.reject(ask, decodeError(value as EncodedError))
    else this.kernel.asks.resolve(ask, value)
  }

  /** Refuses the call. If the message may already be in the inbox, reports an unknown outcome, since a denial implies that nothing was done. */
  #deny({ ask, appends }: InboxCall, denial: WalrusError): void {
    this.kernel.asks.reject(ask, appends > 0 ? deniedInDoubt('the message', denial) : denial)
  }

  #refuseAll(error: unknown): void {
    this.#rest()
    for (const call of [...this.#calls.values()])
      if (isDenial(error)) this.#deny(call, error)
      else this.kernel.asks.reject(call.ask, error)
  }

  #rest(): void {
    this.#watching?.cancel()
    this.#watching = undefined
    this.#othersByKey = undefined
    this.#closeSession()
    this.#follower.stop()
  }
}
