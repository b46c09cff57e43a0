// The shard's end of the relay. `messages.ts` describes the protocol.

import { backoffMs } from '@walrus-log/core'
import type { Parcel } from '../../log/forward/protocol/relay.js'
import { decodeRelayedBatch, type RelayedMessage } from '../../log/forward/protocol/relayed-messages.js'
import { pack, unpack } from '../../log/values/msgpack.js'
import { inNoContext } from '../../runtime/async-context.js'
import type { Alarm } from '../../runtime/timer-queue.js'
import { queueMicrotask } from '../../runtime/timers.js'
import { YoungMap } from '../../runtime/young-map.js'
import type { KernelParts } from '../../system/kernel/parts.js'
import { keyText } from '../entity-type.js'
import type { EntityRelay } from '../storage/entity-log.js'
import type { AnswerHeaders } from '../storage/entity-state.js'
import type { KeyEntry } from '../storage/entry.js'
import type { PartitionStore } from '../storage/partition-store.js'
import { type EntityMessage, type InboxHeaders, messageOfInbox, type RelayedAnswers } from './messages.js'
import { RelaySession } from './relay-session.js'

/** A larger answer goes through the log. */
const ANSWER_BYTES_MAX = 1024 * 1024
/** While more than this is not durable yet, further answers wait for their append. */
const AHEAD_BYTES_MAX = 16 * 1024 * 1024
/** Answers of this size are sent before their turn ends. */
const OUTBOX_BYTES_FULL = 256 * 1024
/** How long an opening shard waits for the relay before it serves the inbox alone. */
const OFFER_MS = 1000
const PAUSE_MS_MIN = 20
const PAUSE_MS_MAX = 5000

/**
 * What shows that an answer is not from a fenced shard. `events`: the message has stored events. `append`: the answer must be durable
 * first anyway. `none`: nothing yet.
 */
export type Proof = 'events' | 'append' | 'none'

type Done = (error: Error | undefined) => void

export interface RelayInboxOptions {
  kernel: Pick<KernelParts, 'setAlarm' | 'services'>
  store: PartitionStore
  relay: EntityRelay
  partition: number
  /** Appends the shard's epoch, and calls `onDurable` if that succeeds. */
  announce(onDurable: () => void): void
  admits(headers: InboxHeaders): boolean
  take(message: EntityMessage, headers: InboxHeaders): void
}

/**
 * Owned by the shard.
 *
 * Invariants: each answer is appended in the turn in which it is given, because until then a crash makes its handler run again. A call is
 * in `#senders` from its arrival until its answer. That map is empty without a `#session`.
 */
export class RelayInbox {
  readonly #options: RelayInboxOptions
  /** The session of each unanswered call's sender. */
  readonly #senders = new YoungMap<number, number>()
  /** This turn's answers, by session. */
  readonly #outbox = new Map<number, { answers: RelayedAnswers | null; isProven: boolean }>()
  /**
   * By key: the answers that are held behind its last one that has no event, and waits for its append. If that append fails, its message runs again,
   * which must not happen after its sender has heard from later ones.
   */
  readonly #held = new Map<KeyEntry, (() => void)[]>()
  #outboxBytes = 0
  #session: RelaySession | undefined
  #failures = 0
  #pause: Alarm | undefined
  #onStarted: ((isAccepted: boolean) => void) | undefined

  constructor(options: RelayInboxOptions) {
    this.#options = options
  }

  /** Resolves to true once the relay has accepted the shard, which then announces its epoch. Otherwise it keeps trying in the background. */
  start(): Promise<boolean> {
    return new Promise((resolve) => {
      const limit = this.#options.kernel.setAlarm(OFFER_MS, () => resolve(false))
      this.#onStarted = (isAccepted) => {
        this.#onStarted = undefined
        limit.cancel()
        resolve(isAccepted)
      }
      this.#offer()
    })
  }

  #offer(): void {
    const { kernel, relay, partition, announce } = this.#options
    const session = new RelaySession((request) => relay.ask(partition, request), kernel.services.random(), {
      onReply: (parcels) => {
        if (session.sequence > 1) return this.#onMail(session, parcels)
        announce(() => this.#session === session && this.#flush())
        this.#onStarted?.(true)
      },
      onEnded: () => {
        this.#onStarted?.(false)
        this.#giveUp()
        this.#pause = kernel.setAlarm(backoffMs(this.#failures++, PAUSE_MS_MIN, PAUSE_MS_MAX), () => this.#offer())
      },
    })
    this.#session = session
    session.request(['offer', session.id])
  }

  #onMail(session: RelaySession, parcels: Parcel[]): void {
    this.#failures = 0
    // The request may have been made by a handler.
    if (parcels.length > 0) inNoContext(() => this.#takeAll(parcels))
    if (session.polls === 0) this.#flush()
  }

  #takeAll(parcels: Parcel[]): void {
    for (const [session, bytes] of parcels) {
      const batch = decodeRelayedBatch(bytes!)
      if (!batch?.messages.every((message) => this.#take(session, batch.sender, message))) this.#dismiss(session)
    }
  }

  /** Returns false if the message is malformed. */
  #take(session: number, sender: number, { call, after, key, value, headers: packed }: RelayedMessage): boolean {
    const { store, admits, take } = this.#options
    let message: EntityMessage
    let headers: InboxHeaders = { epoch: store.epoch, call, sender, after }
    try {
      if (packed !== undefined) headers = { ...(unpack(packed) as object), ...headers }
      message = messageOfInbox(keyText(key), unpack(value), value.length, call).from(headers)
    } catch {
      return false
    }
    if (!admits(headers)) return true
    this.#senders.set(call, session)
    take(message, headers)
    return true
  }

  /** Like `PartitionStore.appendAnswer`. */
  answer(entry: KeyEntry, value: Uint8Array, headers: AnswerHeaders, proof: Proof, done: Done): void {
    const { store, relay } = this.#options
    const call = headers.call!
    const sender = this.#senders.get(call)
    if (sender === undefined) return store.appendAnswer(entry, value, headers, done)
    this.#senders.delete(call)
    if (value.length > ANSWER_BYTES_MAX) {
      this.#dismiss(sender)
      return store.appendAnswer(entry, value, headers, done)
    }
    const needsAppend = proof === 'append' || (proof === 'none' && !relay.canCheck)
    if (needsAppend || store.answerBytesInFlight > AHEAD_BYTES_MAX)
      return store.appendAnswer(entry, value, headers, this.#sendingFirst(entry, sender, value, headers, done))
    const held = proof === 'none' ? this.#held.get(entry) : undefined
    if (held === undefined) this.#send(sender, value, headers, proof === 'events')
    else held.push(this.#send.bind(this, sender, value, headers, false))
    store.appendAnswer(entry, value, headers, done)
  }

  /** Returns a `done` that first relays the answer and those that it has held up, if it is durable. */
  #sendingFirst(entry: KeyEntry, sender: number, value: Uint8Array, headers: AnswerHeaders, done: Done): Done {
    const session = this.#session
    const held: (() => void)[] = []
    if (entry.isEventless(headers.call!)) this.#held.set(entry, held)
    return (error) => {
      if (this.#held.get(entry) === held) this.#held.delete(entry)
      if (error === undefined && this.#session === session) {
        this.#send(sender, value, headers, true)
        for (const send of held) send()
      }
      done(error)
    }
  }

  #send(sender: number, value: Uint8Array, { call, isRefusal }: AnswerHeaders, isProven: boolean): void {
    const parcel = this.#parcelFor(sender)
    parcel.answers?.push(call!, isRefusal === true, value)
    parcel.isProven &&= isProven
    this.#outboxBytes += value.length
    if (this.#outboxBytes >= OUTBOX_BYTES_FULL) this.#flush()
  }

  /** Ends the sender's session, so that it reads the answers in the log. It finds this turn's other answers there too. */
  #dismiss(sender: number): void {
    this.#parcelFor(sender).answers = null
  }

  #parcelFor(sender: number): { answers: RelayedAnswers | null; isProven: boolean } {
    let parcel = this.#outbox.get(sender)
    if (parcel !== undefined) return parcel
    if (this.#outbox.size === 0) queueMicrotask(this.#flushAny)
    parcel = { answers: [], isProven: true }
    this.#outbox.set(sender, parcel)
    return parcel
  }

  readonly #flushAny = (): void => {
    if (this.#outbox.size > 0) this.#flush()
  }

  #flush(): void {
    const session = this.#session
    const { store } = this.#options
    const parcels: Parcel[] = []
    // Copied, because a view would be cloned with all of its buffer.
    for (const [sender, { answers, isProven }] of this.#outbox)
      parcels.push([sender, answers && new Uint8Array(pack(answers, 'answers')), isProven])
    const bytes = this.#outboxBytes
    this.#outbox.clear()
    this.#outboxBytes = 0
    session?.request(['serve', session.id, session.sequence, parcels, store.epoch, store.answersEnd], bytes)
  }

  /** The senders' sessions have ended with the shard's, so they read their answers in the log. */
  #giveUp(): void {
    this.#session = undefined
    this.#senders.clear()
    this.#held.clear()
    this.#outbox.clear()
    this.#outboxBytes = 0
  }

  /** Call before the store is closed. */
  close(): void {
    this.#onStarted?.(false)
    this.#flushAny()
    this.#session?.end(['resign', this.#session.id])
    this.#giveUp()
    this.#pause?.cancel()
  }
}
