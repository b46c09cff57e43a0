import type { WalrusError } from '@walrus-log/core'
import type { Parcel, RelayReply, RelayRequest } from '../../log/forward/protocol/relay.js'
import {
  encodeRelayedBatch,
  MESSAGE_HEAD_BYTES,
  type RelayedMessage,
} from '../../log/forward/protocol/relayed-messages.js'
import { unpack } from '../../log/values/msgpack.js'
import { KeepAlive } from '../../runtime/lanes/doorbell.js'
import type { Alarm } from '../../runtime/timer-queue.js'
import { queueMicrotask } from '../../runtime/timers.js'
import type { Kernel } from '../../system/kernel/kernel.js'
import type { RelayedAnswers } from './messages.js'
import { RelaySession } from './relay-session.js'

/** A batch of this size is sent before its turn ends. */
const BATCH_BYTES_FULL = 64 * 1024
/** A relay replies at least once a second. Checks are counted, so that a blocked thread does not blame the relay. */
const CHECK_MS = 1000
const SILENT_CHECKS_MAX = 3

export interface RelaySenderOptions {
  kernel: Kernel
  ask(request: RelayRequest): Promise<RelayReply>
  /** See `InboxHeaders`. */
  sender: number
  onJoined(): void
  /** `value` is encoded. */
  onAnswer(call: number, isRefusal: boolean, value: Uint8Array): void
  /** The node has refused these messages together, so the shard got none of them. The session ends too. */
  onForbidden(messages: readonly RelayedMessage[], denial: WalrusError): void
  /** The route must `close` this object. */
  onEnded(): void
}

/** One session of a route with its partition's relay. It begins to join at once, and keeps the process alive until it is closed. */
export class RelaySender {
  /** The shard's epoch, once joined. */
  epoch = -1
  /** Any answer in the log that this session has not delivered is at this offset or later. */
  answersEnd = 0
  readonly #options: RelaySenderOptions
  readonly #session: RelaySession
  readonly #keepAlive = new KeepAlive()
  #messages: RelayedMessage[] = []
  #bytes = 0
  #checking: Alarm
  #silentChecks = 0

  constructor(options: RelaySenderOptions) {
    const { kernel, ask, onEnded } = options
    this.#options = options
    this.#session = new RelaySession(ask, kernel.services.random(), { onReply: this.#onReply, onEnded })
    this.#session.request(['join', this.#session.id])
    this.#checking = kernel.setAlarm(CHECK_MS, this.#check)
    this.#keepAlive.hold()
  }

  add(message: RelayedMessage): void {
    if (this.#messages.push(message) === 1) queueMicrotask(this.#flushAny)
    this.#bytes += MESSAGE_HEAD_BYTES + message.key.length + message.value.length
    if (this.#bytes >= BATCH_BYTES_FULL) this.#flush()
  }

  readonly #onReply = (parcels: Parcel[], epoch: number, answersEnd: number): void => {
    const { onJoined, onAnswer } = this.#options
    this.#silentChecks = 0
    for (const [, bytes] of parcels) {
      const answers = unpack(bytes!) as RelayedAnswers
      for (let at = 0; at < answers.length; at += 3)
        onAnswer(answers[at] as number, answers[at + 1] as boolean, answers[at + 2] as Uint8Array)
    }
    this.answersEnd = answersEnd
    if (this.epoch < 0) {
      this.epoch = epoch
      onJoined()
    }
    if (this.#session.polls === 0) this.#flush()
  }

  readonly #flushAny = (): void => {
    if (this.#messages.length > 0) this.#flush()
  }

  #flush(): void {
    const session = this.#session
    if (session.isOver) return
    const messages = this.#messages
    const bytes = this.#takeBatch()
    const onForbidden =
      bytes === null ? undefined : (denial: WalrusError) => this.#options.onForbidden(messages, denial)
    session.request(['send', session.id, session.sequence, bytes], bytes?.length, onForbidden)
  }

  #takeBatch(): Uint8Array | null {
    if (this.#messages.length === 0) return null
    const bytes = encodeRelayedBatch({ sender: this.#options.sender, messages: this.#messages })
    this.#messages = []
    this.#bytes = 0
    return bytes
  }

  readonly #check = (): void => {
    if (++this.#silentChecks >= SILENT_CHECKS_MAX) this.#options.onEnded()
    else this.#checking = this.#options.kernel.setAlarm(CHECK_MS, this.#check)
  }

  /** Drops the messages that have not been sent. */
  close(): void {
    const session = this.#session
    this.#checking.cancel()
    this.#keepAlive.close()
    this.#messages = []
    if (!session.isOver) session.end(['leave', session.id, session.sequence, null])
  }
}
