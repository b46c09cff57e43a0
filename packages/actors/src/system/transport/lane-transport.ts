import { isMainThread } from 'node:worker_threads'
import { answerCall, Calls, WalrusError } from '@walrus-log/core'
import { blockUntilRung } from '../../runtime/lanes/doorbell.js'
import { asMicrotask } from '../../runtime/microtask.js'
import { queueMicrotask } from '../../runtime/timers.js'
import type { ActorPlace, Address } from '../kernel/address.js'
import type { ControlMessage, Inbox, Outbox } from '../kernel/contract.js'
import { ANSWER, control } from '../kernel/control.js'
import type { End } from '../kernel/definition.js'
import type { Envelope } from '../kernel/envelope.js'
import type { ActorMemory } from './actor-memory.js'
import { ArgumentCopier } from './argument-copier.js'
import { BegunLedger } from './begun-ledger.js'
import type { LaneSink } from './in-lane.js'
import { IncomingLanes } from './incoming-lanes.js'
import { ENTRY_HEADER_BYTES, KIND_SYSTEM, THREAD_DOORBELL_AT, threadAt } from './layout.js'
import { type Credit, CreditCells } from './mailbox-backpressure.js'
import { OutLane } from './out-lane.js'
import { MESSAGE_BYTES_MAX } from './packing.js'
import type { RefCodec } from './sendable.js'
import type { SystemCalls, SystemMessage } from './system-messages.js'

/** A sender that waits until an actor takes messages again. */
interface RoomWait {
  credit: Credit
  wake: () => void
}

/** One thread's lanes to one other thread, and what waits there. */
interface Peer {
  lane: OutLane
  credits: Map<number, Credit>
  waits: RoomWait[]
  /** It was written to in this turn. */
  isTouched: boolean
}

/**
 * The way from one thread to all others, over lanes in shared memory. Used by its thread alone. Its owner has to call
 * `receive` when the thread's doorbell was rung, and `endTurn` when a turn of it is over: see the loops.
 */
export class LaneTransport implements Outbox, LaneSink {
  readonly thread: number
  /** Which thread of that number this is. */
  readonly life: number
  /** Messages to threads that were gone already: those of `Inbox.onThreadEnded` are not among them. */
  deadLetters = 0
  /** Called for each of them. */
  onDeadLetter: (method: string) => void = () => {}
  /** Calls of other threads' methods. */
  readonly calls = new Calls<SystemCalls, number>((thread, call) => this.sendSystem(thread, call))
  /** What this thread answers. */
  readonly methods: Partial<SystemCalls> = {}
  /** Called for messages from transport to transport that are neither calls nor answers. */
  onSystemMessage: (from: number, message: SystemMessage) => void = () => {}
  /** Called as the first message of a turn goes to a thread. */
  onSending: (() => void) | undefined
  readonly memory: ActorMemory
  readonly #inbox: Inbox
  readonly #refs: RefCodec
  readonly #cells: CreditCells
  readonly #peers: (Peer | undefined)[] = []
  readonly #incoming: IncomingLanes
  #touched: Peer[] = []
  #isInTurn = false
  #isTurnEndDue = false
  #isClosed = false
  #onSent: (() => void) | undefined
  readonly #endTurnSoon = asMicrotask(() => {
    this.#isTurnEndDue = false
    this.endTurn()
  })
  // The last message's receiver: most messages go where the last one went.
  #lastTo: Address | undefined
  #lastPeer!: Peer
  #lastCredit!: Credit
  readonly #ledger: BegunLedger
  readonly #copier: ArgumentCopier

  constructor(memory: ActorMemory, thread: number, inbox: Inbox, refs: RefCodec) {
    this.memory = memory
    this.thread = thread
    this.life = memory.lifeOf(thread)
    this.#inbox = inbox
    this.#refs = refs
    this.#incoming = new IncomingLanes(memory, thread, this.life, this, refs, (from) => {
      const peer = this.#peers[from]
      if (peer !== undefined) this.#waitForRoom(peer)
    })
    this.#cells = new CreditCells(memory, thread, this.life)
    this.#ledger = new BegunLedger(memory, thread)
    this.#copier = new ArgumentCopier(refs)
  }

  tell(to: Address, method: string, args: readonly unknown[], ask: number): boolean {
    if (to !== this.#lastTo && !this.#look(to)) {
      this.deadLetters++
      this.onDeadLetter(method)
      return true
    }
    const peer = this.#lastPeer
    const credit = this.#lastCredit
    const { lane } = peer
    // Where nothing at all has room, the arguments are not packed for nothing.
    if (!credit.takes(1)) return this.#refuse(credit, ENTRY_HEADER_BYTES)
    const bytes = lane.encode(args)
    if (bytes > MESSAGE_BYTES_MAX) {
      lane.giveUp()
      throw tooLong(bytes)
    }
    // A getter among the arguments may have sent too, and what it met may have ended meanwhile.
    if (!credit.takes(bytes)) {
      lane.refuse()
      this.#touch(peer)
      return this.#refuse(credit, bytes)
    }
    const isSent = lane.sendEncoded(method, to.slot, to.life, credit.receipt, ask)
    if (!peer.isTouched) this.#touch(peer)
    if (!isSent) return this.#refuse(credit, bytes)
    credit.sent = (credit.sent + bytes) | 0
    return true
  }

  #refuse(credit: Credit, bytes: number): boolean {
    credit.refusedBytes = bytes
    return false
  }

  /** Finds what leads to an actor. Returns false where its thread is gone. */
  #look(to: Address): boolean {
    const peer = this.#peerOf(to.thread)
    if (peer === undefined) return false
    this.#lastCredit = this.#creditOf(peer, to)
    this.#lastPeer = peer
    this.#lastTo = to
    return true
  }

  #creditOf(peer: Peer, to: Address): Credit {
    let credit = peer.credits.get(to.slot)
    if (credit === undefined || credit.life !== to.life) {
      if (credit !== undefined) this.#cells.give(to.thread, credit)
      credit = this.#cells.take(to.thread, to.slot, to.life, to.mailboxBytes)
      peer.credits.set(to.slot, credit)
    }
    return credit
  }

  #peerOf(thread: number): Peer | undefined {
    const known = this.#peers[thread]
    if (known !== undefined) return known
    if (thread === this.thread || this.#isClosed || !this.memory.isThere(thread)) return undefined
    // Behind the state, which the next one's life comes before: so no lane leads to a life whose end was told already.
    const life = this.memory.lifeOf(thread)
    const lane = new OutLane(this.memory, this.#ledger, this.thread, thread, life, this.#refs)
    const peer: Peer = { lane, credits: new Map(), waits: [], isTouched: false }
    this.#peers[thread] = peer
    return peer
  }

  /** What is written in this turn is published at its end. */
  #touch(peer: Peer): void {
    if (peer.isTouched) return
    peer.isTouched = true
    this.#touched.push(peer)
    this.onSending?.()
    if (this.#isInTurn || this.#isTurnEndDue) return
    this.#isTurnEndDue = true
    this.#endTurnSoon()
  }

  isGone(thread: number): boolean {
    if (thread === this.thread || this.#peers[thread] !== undefined) return false
    return this.#isClosed || !this.memory.isThere(thread)
  }

  bytesWaiting(to: Address): number {
    const credit = this.#peers[to.thread]?.credits.get(to.slot)
    return credit === undefined || credit.life !== to.life ? 0 : credit.open
  }

  control(thread: number, message: ControlMessage): void {
    this.#sendControl(thread, message)
  }

  answer(thread: number, ask: number, value: unknown): void {
    const peer = this.#peerOf(thread)
    if (peer === undefined) return
    peer.lane.sendAnswer(ask, value)
    this.#touch(peer)
  }

  /** Sends to the transport of another thread. */
  sendSystem(thread: number, message: SystemMessage): void {
    this.#sendControl(thread, message, KIND_SYSTEM)
  }

  #sendControl(thread: number, message: readonly unknown[], kind?: number): void {
    const peer = this.#peerOf(thread)
    if (peer === undefined) return
    peer.lane.sendControl(message, kind)
    this.#touch(peer)
  }

  whenRoom(to: Address, wake: () => void): void {
    const peer = this.#peerOf(to.thread)
    if (peer === undefined) return queueMicrotask(wake)
    peer.waits.push({ credit: this.#creditOf(peer, to), wake })
    this.#waitForRoom(peer)
  }

  /** Wakes who need wait no more, and sees to it that the receiver rings for the others. */
  #waitForRoom(peer: Peer): void {
    const { lane } = peer
    if (lane.isWaiting && lane.flush()) {
      lane.wantRoom()
      lane.flush()
    }
    if (peer.waits.length > 0) this.#wakeWhoHasRoom(peer)
    // The turn that wrote it is long over.
    lane.publish()
    if (lane.isWaiting || peer.waits.length > 0) return
    lane.wantRoomNoMore()
    this.#lookIfSent()
  }

  #wakeWhoHasRoom(peer: Peer): void {
    const { lane, waits } = peer
    peer.waits = waits.filter((wait) => !this.#wakes(lane, wait))
    // Several may wait for one actor: the last of them alone has its receiver ring no more.
    const wanted = new Set(peer.waits.map(({ credit }) => credit))
    for (const { credit } of waits) if (!wanted.has(credit)) credit.wantNoMore()
  }

  #wakes(lane: OutLane, { credit, wake }: RoomWait): boolean {
    if (!this.#hasRoom(lane, credit)) {
      lane.wantRoom()
      credit.want()
      if (!this.#hasRoom(lane, credit)) return false
    }
    queueMicrotask(wake)
    return true
  }

  #hasRoom(lane: OutLane, credit: Credit): boolean {
    return credit.takes(credit.refusedBytes) && lane.hasRoom(credit.refusedBytes)
  }

  blockUntilRoom(to: Address): void {
    if (isMainThread) {
      throw new WalrusError('INVALID_ARGUMENT', "the main thread cannot block; use onFull: 'wait' there", {
        field: 'onFull',
      })
    }
    const peer = this.#peerOf(to.thread)
    if (peer === undefined) return
    const { lane } = peer
    const credit = this.#creditOf(peer, to)
    const { words } = this.memory
    const isOver = (): boolean => {
      if (this.#hasRoom(lane, credit)) return true
      return this.memory.lifeOf(to.thread) !== lane.life || !this.memory.isThere(to.thread) || this.memory.isClosed
    }
    this.#ledger.flush()
    // Whatever this turn has written to others, they may have to see before there is room.
    for (const touched of this.#touched) touched.lane.publish()
    while (!isOver()) {
      // The room may depend on what waits for room elsewhere.
      for (const other of this.#peers) if (other?.lane.isWaiting && other.lane.flush()) other.lane.wantRoom()
      lane.wantRoom()
      credit.want()
      blockUntilRung(words, threadAt(this.thread) + THREAD_DOORBELL_AT, isOver)
    }
    credit.wantNoMore()
    this.#waitForRoom(peer)
  }

  begun(from: number, receipt: number, bytes: number): void {
    this.#incoming.begun(from, receipt)
    this.#ledger.add(from, receipt, bytes)
  }

  copy(args: readonly unknown[]): { args: unknown[]; bytes: number } {
    return this.#copier.copy(args)
  }

  forget(address: ActorPlace): void {
    const peer = this.#peers[address.thread]
    const credit = peer?.credits.get(address.slot)
    if (peer === undefined || credit === undefined || credit.life !== address.life) return
    if (this.#lastCredit === credit) this.#lastTo = undefined
    peer.credits.delete(address.slot)
    peer.waits = peer.waits.filter((wait) => {
      if (wait.credit !== credit) return true
      queueMicrotask(wait.wake)
      return false
    })
    this.#cells.give(address.thread, credit)
  }

  /** Whether `receive` would find something. */
  hasWork(): boolean {
    return this.#incoming.hasWork()
  }

  /** Hands over a share of what is in each lane. Returns whether there is more. */
  receive(): boolean {
    this.#isInTurn = true
    return this.#incoming.receive()
  }

  /** A turn of the thread is over: lets the others see what it wrote, and what it has begun with. */
  endTurn(): void {
    this.#isInTurn = false
    this.#ledger.flush()
    if (this.#touched.length === 0) return
    for (const peer of this.#touched) {
      peer.isTouched = false
      peer.lane.endTurn()
      if (peer.lane.isWaiting) this.#waitForRoom(peer)
    }
    this.#touched = []
  }

  onTell(message: Envelope, slot: number, life: number): void {
    this.#inbox.onMessage(message, slot, life)
  }

  onAnswer(from: number, ask: number, value: unknown): void {
    this.#inbox.onControl(from, control(ANSWER, ask, value))
  }

  onControl(from: number, message: unknown[]): void {
    this.#inbox.onControl(from, message)
  }

  onSystem(from: number, message: unknown[]): void {
    const received = message as unknown as SystemMessage
    if (received[0] === 'call') answerCall(this.methods, received, (answer) => this.sendSystem(from, answer))
    else if (received[0] === 'answer' || received[0] === 'failure') this.calls.receive(received)
    else this.onSystemMessage(from, received)
  }

  /** What every thread does at thread 0's word. Returns false where the message is none of these. */
  receiveSystem(message: SystemMessage): boolean {
    if (message[0] === 'ended') {
      this.threadEnded(message[1], message[2], { reason: message[3], error: message[4] })
      return true
    }
    if (message[0] !== 'forget') return false
    this.forgetThread(message[1])
    this.sendSystem(0, ['forgotten', message[1]])
    return true
  }

  /**
   * The thread takes part no more: its lanes may be another one's soon. For it, all others are gone; who waits for room is woken,
   * and finds that.
   */
  close(): void {
    this.#isClosed = true
    this.#lastTo = undefined
    this.#touched = []
    for (const peer of this.#peers.splice(0)) for (const { wake } of peer?.waits ?? []) queueMicrotask(wake)
  }

  /** A thread has ended for good: its lanes are used no more. The number's life moves only after all have said so. */
  forgetThread(thread: number): void {
    this.#incoming.forget(thread)
  }

  /** Calls `then` when nothing waits here for room any more. */
  whenSent(then: () => void): void {
    this.#onSent = then
    this.#lookIfSent()
  }

  #lookIfSent(): void {
    if (this.#onSent === undefined || this.#peers.some((peer) => peer?.lane.isWaiting)) return
    queueMicrotask(this.#onSent)
    this.#onSent = undefined
  }

  /** A thread has ended, as thread 0 says: what it sent is handed over first, then what was sent to it is counted. */
  threadEnded(thread: number, life: number, end: End): void {
    this.#incoming.endSender(thread, life)
    const peer = this.#peers[thread]
    let deadLetters = 0
    // Where it was the last one that something waited for, that is sent as far as it goes.
    queueMicrotask(() => this.#lookIfSent())
    if (peer !== undefined && peer.lane.life === life) {
      this.#peers[thread] = undefined
      if (this.#lastPeer === peer) this.#lastTo = undefined
      deadLetters = peer.lane.end()
      for (const credit of peer.credits.values()) this.#cells.giveNow(thread, credit)
      this.#cells.giveAllLeaving(thread)
      for (const { wake } of peer.waits) queueMicrotask(wake)
    }
    this.calls.rejectAll(end.error ?? new Error(`the thread has ended: ${end.reason}`), (asked) => asked === thread)
    this.#inbox.onThreadEnded(thread, end, deadLetters)
  }
}

function tooLong(bytes: number): WalrusError {
  return new WalrusError(
    'INVALID_ARGUMENT',
    `a message of ${bytes} bytes is longer than ${MESSAGE_BYTES_MAX}; send it in pieces, or a name under which the actor finds it`,
    { field: 'args' },
  )
}
