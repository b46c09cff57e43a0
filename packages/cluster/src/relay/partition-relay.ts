import type { Parcel, RelayReply, RelayRequest } from '@walrus-log/actors/internal/log/forward/protocol/relay.js'
import { bytesOf, Mailbox, RELAY_BYTES_MAX, type RelayUsage, type ShardPosition } from './mailbox.js'

/** A shard that takes no mail, or whose check is not over, is dropped after this many ticks. Its senders then use the inbox, whose lag shows it. */
const STALLED_TICKS = 2
/** How long a sender, or a shard that has only offered itself, may stay silent. */
const SILENT_TICKS = 10
/** The longest poll of a shard without senders. It is below the time limit of a call to a node. */
const IDLE_TICKS = 8
/** A larger request gets its reply at once, because its bytes count against its connection until then. */
const POLL_BYTES_MAX = 4096
/** What a request whose answers are held counts as, beside them. */
const HELD_BYTES = 256

/** Resolves if this process still led the partition at some time after the call. */
export type Confirm = () => Promise<void>

interface HeldAnswers {
  readonly parcels: Parcel[]
  readonly answersEnd: number
  readonly bytes: number
  isChecked: boolean
  ticks: number
}

/**
 * The relay of one partition. See `actors/log/forward/protocol/relay.ts`. Pure.
 *
 * Invariants: no producer of the partition has been opened here since the offer of `#shard`, and the shard has appended since its offer. So as
 * long as this process leads the partition, no later shard has begun. Without a `#shard`, all `#senders` are waiting to join.
 */
export class PartitionRelay {
  readonly #usage: RelayUsage
  readonly #confirm: Confirm | undefined
  readonly #position: ShardPosition = { epoch: 0, answersEnd: 0 }
  readonly #senders = new Map<number, Mailbox>()
  /** The answers that wait for their own check or an earlier one, in order. */
  #held: HeldAnswers[] = []
  #offer: Mailbox | undefined
  #shard: Mailbox | undefined

  /** An owner needs no `confirm`, because its lock allows no other. */
  constructor(usage: RelayUsage, confirm: Confirm | undefined) {
    this.#usage = usage
    this.#confirm = confirm
  }

  get isIdle(): boolean {
    return this.#shard === undefined && this.#offer === undefined
  }

  /** The request's bytes need to be valid only during the call. */
  call(request: RelayRequest): Promise<RelayReply> | null {
    switch (request[0]) {
      case 'join':
        return this.#join(request[1])
      case 'send':
      case 'leave':
        return this.#send(request[1], request[2], request[3], request[0] === 'leave')
      case 'offer':
        return this.#takeOffer(request[1])
      case 'serve':
        return this.#serve(request[1], request[2], request[3], request[4], request[5])
      case 'resign':
        if (this.#offer?.session === request[1]) this.#dropOffer()
        if (this.#shard?.session === request[1]) this.#dropShard()
        return null
    }
  }

  /** Call after a producer of the partition has been opened, and before its opener learns of it. */
  fence(): void {
    this.#dropShard()
    this.#dropOffer()
  }

  #join(session: number): Promise<RelayReply> | null {
    if (this.isIdle || this.#senders.has(session) || this.#usage.bytes >= RELAY_BYTES_MAX) return null
    const sender = new Mailbox(session, this.#usage, this.#position)
    this.#senders.set(session, sender)
    // A shard that has offered itself is about to serve.
    return sender.poll(this.#shard === undefined)
  }

  #send(session: number, sequence: number, bytes: Uint8Array | null, isLast: boolean): Promise<RelayReply> | null {
    const [sender, shard] = [this.#senders.get(session), this.#shard]
    if (sender === undefined || shard === undefined) return null
    const isTaken = sender.accepts(sequence) && (bytes === null || shard.put([session, new Uint8Array(bytes)]))
    if (isTaken && bytes !== null) shard.wake()
    if (isTaken && !isLast) return sender.poll((bytes?.length ?? 0) <= POLL_BYTES_MAX)
    this.#dropSender(session)
    return null
  }

  #takeOffer(session: number): Promise<RelayReply> {
    const offer = new Mailbox(session, this.#usage, this.#position)
    this.#offer?.close()
    this.#offer = offer
    const reply = offer.poll(true)
    // A relay that cannot check would only delay the reads.
    void (this.#confirm?.() ?? Promise.resolve()).then(
      () => offer.wake(),
      () => this.#offer === offer && this.#dropOffer(),
    )
    return reply
  }

  #serve(session: number, sequence: number, given: Parcel[], epoch: number, end: number): Promise<RelayReply> | null {
    if (this.#offer?.session === session) {
      if (this.#shard !== undefined) this.#dropShard()
      this.#shard = this.#offer
      this.#offer = undefined
      Object.assign(this.#position, { epoch, answersEnd: end })
      for (const joining of this.#senders.values()) joining.wake()
    }
    const shard = this.#shard
    if (shard?.session !== session) return null
    const parcels = given.map(([sender, bytes]): Parcel => [sender, bytes && new Uint8Array(bytes)])
    const bytes = parcels.reduce((sum, parcel) => sum + bytesOf(parcel), 0)
    const needsCheck = this.#confirm !== undefined && given.some(([, , isProven]) => isProven !== true)
    const isHeld = needsCheck || this.#held.length > 0
    if (!shard.accepts(sequence) || (isHeld && this.#usage.bytes + bytes > RELAY_BYTES_MAX)) {
      this.#dropShard()
      return null
    }
    if (isHeld) this.#hold({ parcels, answersEnd: end, bytes: bytes + HELD_BYTES, isChecked: !needsCheck, ticks: 0 })
    else this.#deliver(parcels, end)
    return shard.poll(bytes <= POLL_BYTES_MAX)
  }

  #hold(answers: HeldAnswers): void {
    const shard = this.#shard
    this.#held.push(answers)
    this.#usage.bytes += answers.bytes
    if (answers.isChecked) return
    const release = (): void => {
      answers.isChecked = true
      while (this.#held[0]?.isChecked) {
        const { parcels, answersEnd, bytes } = this.#held.shift()!
        this.#usage.bytes -= bytes
        this.#deliver(parcels, answersEnd)
      }
    }
    this.#confirm!().then(release, () => this.#shard === shard && this.#dropShard())
  }

  #deliver(parcels: Parcel[], answersEnd: number): void {
    for (const parcel of parcels)
      if (parcel[1] === null || !this.#senders.get(parcel[0])?.put(parcel)) this.#dropSender(parcel[0])
    this.#position.answersEnd = answersEnd
    for (const [sender] of parcels) this.#senders.get(sender)?.wake()
  }

  /** Call once a second. */
  tick(): void {
    const [shard, offer] = [this.#shard, this.#offer]
    for (const [session, sender] of this.#senders) {
      if (++sender.ticks >= (shard === undefined ? STALLED_TICKS : SILENT_TICKS)) this.#dropSender(session)
      else if (shard !== undefined) sender.wakeAll()
    }
    if (offer !== undefined && ++offer.ticks >= SILENT_TICKS) this.#dropOffer()
    if (shard === undefined) return
    const isUnchecked = this.#held.length > 0 && ++this.#held[0].ticks > STALLED_TICKS
    if (isUnchecked || (++shard.ticks >= STALLED_TICKS && !shard.isPolling)) this.#dropShard()
    else if (this.#senders.size > 0 || shard.ticks >= IDLE_TICKS) shard.wakeAll()
  }

  #dropSender(session: number): void {
    this.#senders.get(session)?.close()
    this.#senders.delete(session)
  }

  #dropShard(): void {
    this.#shard?.close()
    this.#shard = undefined
    for (const { bytes } of this.#held) this.#usage.bytes -= bytes
    this.#held = []
    for (const session of this.#senders.keys()) this.#dropSender(session)
  }

  #dropOffer(): void {
    this.#offer?.close()
    this.#offer = undefined
    if (this.#shard === undefined) this.#dropShard()
  }
}
