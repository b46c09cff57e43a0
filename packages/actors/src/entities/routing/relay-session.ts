import type { WalrusError } from '@walrus-log/core'
import type { Parcel, RelayReply, RelayRequest } from '../../log/forward/protocol/relay.js'

/** A session ends rather than have more bytes than this on their way, as when its forwarding thread is stuck. */
const UNANSWERED_BYTES_MAX = 16 * 1024 * 1024

export interface SessionUser {
  onReply(parcels: Parcel[], epoch: number, answersEnd: number): void
  /** Called once, unless the user ends the session itself. Mail may have been lost in either direction. */
  onEnded(): void
}

/** A sender's or a shard's session with a relay. See `log/forward/protocol/relay.ts`. Pure. */
export class RelaySession {
  readonly id: number
  /** The number of the next request. */
  sequence = 0
  /** The requests that wait for their replies. Mail can arrive only while there is one. */
  polls = 0
  isOver = false
  readonly #ask: (request: RelayRequest) => Promise<RelayReply>
  readonly #user: SessionUser
  #replies = 0
  #unansweredBytes = 0

  /** `random` is from 0 to 1. */
  constructor(ask: (request: RelayRequest) => Promise<RelayReply>, random: number, user: SessionUser) {
    this.id = Math.floor(random * 2 ** 52)
    this.#ask = ask
    this.#user = user
  }

  /** If the request is forbidden, `onForbidden` is called, and then the session ends. */
  request(request: RelayRequest, bytes = 0, onForbidden?: (denial: WalrusError) => void): void {
    this.sequence++
    this.polls++
    this.#unansweredBytes += bytes
    const reply = this.#unansweredBytes > UNANSWERED_BYTES_MAX ? Promise.resolve(null) : this.#ask(request)
    const receive = (received: RelayReply): void => {
      this.polls--
      this.#unansweredBytes -= bytes
      if (this.isOver) return
      if (received?.[0] === this.#replies++) return this.#user.onReply(received[1], received[2], received[3])
      this.isOver = true
      this.#user.onEnded()
    }
    reply.then(receive, (denial) => {
      onForbidden?.(denial)
      receive(null)
    })
  }

  /** Sends a last request, whose reply does not matter. */
  end(request: RelayRequest): void {
    this.isOver = true
    this.#ask(request).catch(() => {})
  }
}
