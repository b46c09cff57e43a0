// The relay of one partition, as a shared log's owner runs it. It has no clock: a sender that hears nothing ends its session itself.

import type { Parcel, RelayReply, RelayRequest } from '#actors/log/forward/protocol/relay.js'

type Reply = (reply: RelayReply) => void

class Session {
  readonly id: number
  readonly parcels: Parcel[] = []
  readonly polls: Reply[] = []
  replies = 0

  constructor(id: number) {
    this.id = id
  }
}

export class SimulatedRelay {
  /** How often all sessions have ended. */
  fences = 0
  readonly #senders = new Map<number, Session>()
  #shard: Session | undefined
  #isServing = false
  #epoch = 0
  #answersEnd = 0

  /** Each caller's requests must arrive in order. */
  call(request: RelayRequest, reply: Reply): void {
    const [op, id] = request
    const sender = this.#senders.get(id)
    if (op === 'offer') {
      this.fence()
      this.#shard = new Session(id)
      this.#poll(this.#shard, reply, true)
    } else if (op === 'join' && this.#isServing) {
      this.#senders.set(id, new Session(id))
      this.#poll(this.#senders.get(id)!, reply, true)
    } else if (op === 'send' && sender !== undefined) {
      if (request[3] !== null) this.#shard!.parcels.push([id, new Uint8Array(request[3])])
      this.#wake(this.#shard!)
      this.#poll(sender, reply)
    } else if (op === 'serve' && this.#shard?.id === id) {
      this.#serve(request[3], request[4], request[5])
      this.#poll(this.#shard, reply)
    } else {
      if (op === 'resign' && this.#shard?.id === id) this.fence()
      this.#drop(id)
      reply(null)
    }
  }

  /** Ends all sessions. */
  fence(): void {
    this.fences++
    for (const id of this.#senders.keys()) this.#drop(id)
    for (const reply of this.#shard?.polls ?? []) reply(null)
    this.#shard = undefined
    this.#isServing = false
  }

  #serve(parcels: Parcel[], epoch: number, answersEnd: number): void {
    this.#isServing = true
    this.#epoch = epoch
    this.#answersEnd = answersEnd
    for (const parcel of parcels) {
      const sender = this.#senders.get(parcel[0])
      if (sender === undefined || parcel[1] === null) this.#drop(parcel[0])
      else {
        sender.parcels.push(parcel)
        this.#wake(sender)
      }
    }
  }

  #poll(session: Session, reply: Reply, isAtOnce = false): void {
    session.polls.push(reply)
    this.#wake(session, isAtOnce)
  }

  #wake(session: Session, isAtOnce = false): void {
    if (session.parcels.length > 0 || isAtOnce)
      session.polls.shift()?.([session.replies++, session.parcels.splice(0), this.#epoch, this.#answersEnd])
  }

  #drop(id: number): void {
    for (const reply of this.#senders.get(id)?.polls ?? []) reply(null)
    this.#senders.delete(id)
  }
}
