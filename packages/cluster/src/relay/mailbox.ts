import type { Parcel, RelayReply } from '@walrus-log/actors/internal/log/forward/protocol/relay.js'

/** The limit on the mail that waits for one sender or shard. Beyond it, a sender uses the log, which is the better buffer. */
const MAILBOX_BYTES_MAX = 8 * 1024 * 1024
/** The limit on all the relays of an owner or node together. */
export const RELAY_BYTES_MAX = 64 * 1024 * 1024
/** What a mailbox and a parcel count as, beside their bytes. */
const MAILBOX_OVERHEAD_BYTES = 1024
const PARCEL_OVERHEAD_BYTES = 128
/** If a further request arrives, the oldest gets its reply. */
const POLLS_MAX = 3

/** The bytes that the relays of an owner or node hold. */
export interface RelayUsage {
  bytes: number
}

/** The shard's last report, which each reply repeats. */
export interface ShardPosition {
  epoch: number
  answersEnd: number
}

export const bytesOf = ([, bytes]: Parcel): number => PARCEL_OVERHEAD_BYTES + (bytes?.length ?? 0)

/** The relay's end of a session. Invariant: `#parcels` or `#polls` is empty. */
export class Mailbox {
  readonly session: number
  /** The ticks since its last request or reply. */
  ticks = 0
  readonly #usage: RelayUsage
  readonly #position: ShardPosition
  #polls: ((reply: RelayReply) => void)[] = []
  #parcels: Parcel[] = []
  #bytes = 0
  /** The request that began the session had the number 0. */
  #requests = 1
  #replies = 0

  constructor(session: number, usage: RelayUsage, position: ShardPosition) {
    this.session = session
    this.#usage = usage
    this.#position = position
    usage.bytes += MAILBOX_OVERHEAD_BYTES
  }

  get isPolling(): boolean {
    return this.#polls.length > 0
  }

  /** Returns false if an earlier request was lost or overtaken. */
  accepts(sequence: number): boolean {
    this.ticks = 0
    return sequence === this.#requests++
  }

  /** Call `wake` afterwards. Returns false if there is no room. */
  put(parcel: Parcel): boolean {
    const bytes = bytesOf(parcel)
    if (this.#bytes + bytes > MAILBOX_BYTES_MAX || this.#usage.bytes + bytes > RELAY_BYTES_MAX) return false
    this.#parcels.push(parcel)
    this.#bytes += bytes
    this.#usage.bytes += bytes
    return true
  }

  /** With `mayWait`, the reply waits for mail or for `wakeAll`. */
  poll(mayWait: boolean): Promise<RelayReply> {
    return new Promise((resolve) => {
      if (mayWait) this.#polls.push(resolve)
      else this.#polls.unshift(resolve)
      if (!mayWait || this.#parcels.length > 0 || this.#polls.length > POLLS_MAX) this.wake()
    })
  }

  /** Replies to the oldest request, if there is one. */
  wake(): void {
    const resolve = this.#polls.shift()
    if (resolve === undefined) return
    const parcels = this.#parcels
    this.ticks = 0
    this.#empty()
    resolve([this.#replies++, parcels, this.#position.epoch, this.#position.answersEnd])
  }

  wakeAll(): void {
    while (this.isPolling) this.wake()
  }

  #empty(): void {
    this.#usage.bytes -= this.#bytes
    this.#parcels = []
    this.#bytes = 0
  }

  close(): void {
    this.#empty()
    this.#usage.bytes -= MAILBOX_OVERHEAD_BYTES
    for (const resolve of this.#polls.splice(0)) resolve(null)
  }
}
