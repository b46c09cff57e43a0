import { types } from 'node:util'
import { WalrusError } from '@walrus-log/core'
import { type SentAs, setRelaying } from '../runtime/transfer.js'
import { type ActorId, type Address, addressKey } from '../system/kernel/address.js'
import type { AskFlags, ControlMessage, KernelServices, Outbox } from '../system/kernel/contract.js'
import { ANSWER, control } from '../system/kernel/control.js'
import type { End } from '../system/kernel/definition.js'
import type { ActorEvent } from '../system/kernel/events.js'
import { Kernel } from '../system/kernel/kernel.js'
import type { ActorRef } from '../system/kernel/ref.js'
import { handOverOf, isBinary, MOVED_BYTES_PER_BYTE } from '../system/transport/hand-over.js'
import { copySent } from './copy.js'
import type { ActorPlacement } from './placement.js'

/** An item in transit between two threads. */
export type TransitItem =
  | { control: ControlMessage }
  | { to: Address; method: string; args: unknown[]; ask: number; receipt: number; bytes: number }
  | { ended: End; deadLetters: number }

/** The messages from one thread to another, in order. */
export class SimulatedLane {
  parcels: TransitItem[] = []
  bytes = 0
  readonly from: number
  /** The receiving thread. */
  readonly thread: number

  constructor(from: number, thread: number) {
    this.from = from
    this.thread = thread
  }
}

/** The simulated system, as seen by one of its threads. */
export interface SimulatedThreads {
  readonly laneBytes: number
  readonly walrus: unknown
  readonly askFlags: AskFlags
  nowMs(): number
  random(): number
  lane(from: number, to: number): SimulatedLane
  isGone(thread: number): boolean
  thread(number: number): SimulatedThread | undefined
  /** Called when a message was sent to a thread that has ended. */
  onLost(from: number): void
  nextReceipt(): number
  load(url: string): Promise<unknown>
  readonly placement: ActorPlacement
  onEvent(thread: number, event: ActorEvent): void
}

const MESSAGE_BYTES = 64

/** Counts the messages that one thread has sent to an actor in another thread, and that the actor has not started to handle. */
interface Credit {
  readonly thread: number
  readonly receipt: number
  bytes: number
  messages: number
  wakes: (() => void)[]
}

/** A kernel with a simulated environment. All simulated threads share one real thread. */
export class SimulatedThread implements KernelServices, Outbox {
  readonly outbox = this
  readonly thread: number
  readonly kernel: Kernel
  /** The latest time by which `run` must be called. */
  runAtMs: number | undefined
  /** True if the thread has run and promises have not settled since. */
  isTurnOver = false
  /** Once set, nothing leaves the thread, even if its handlers are still running. */
  isEnded = false
  /** While set, the thread hangs and runs nothing. */
  isPaused = false
  #isRunWanted = false
  readonly #threads: SimulatedThreads
  readonly #credits = new Map<string, Credit>()
  readonly #creditOf = new Map<number, Credit>()
  /** Caches the credits by address, to avoid building a key for each message. */
  readonly #creditAt = new WeakMap<Address, Credit>()

  constructor(thread: number, threads: SimulatedThreads) {
    this.thread = thread
    this.#threads = threads
    this.kernel = new Kernel(this, { onEvent: (event) => threads.onEvent(thread, event) })
  }

  get askFlags(): AskFlags {
    return this.#threads.askFlags
  }

  nowMs(): number {
    return this.#threads.nowMs()
  }

  random(): number {
    return this.#threads.random()
  }

  wantRun(): void {
    this.#isRunWanted = true
  }

  /** Whether the thread has work to do at `nowMs`. */
  isDue(nowMs: number): boolean {
    return !this.isPaused && (this.#isRunWanted || (this.runAtMs !== undefined && this.runAtMs <= nowMs))
  }

  run(messagesMax: number): void {
    this.#isRunWanted = false
    if (this.runAtMs !== undefined && this.runAtMs <= this.nowMs()) this.runAtMs = undefined
    this.isTurnOver = true
    this.kernel.run(messagesMax)
  }

  keepAlive(): void {}

  showTells(): void {}

  wantRunAt(timeMs: number | undefined): void {
    this.runAtMs = timeMs
  }

  load(url: string): Promise<unknown> {
    return this.#threads.load(url)
  }

  place(options: Parameters<KernelServices['place']>[0]): Promise<number> {
    return this.#threads.placement.place(options)
  }

  releaseThread(thread: number, isNow: boolean): void {
    if (!this.isEnded) this.#threads.placement.release(thread, isNow)
  }

  replaceThread(thread: number): Promise<void> {
    return this.#threads.placement.replace(thread)
  }

  walrus(): unknown {
    return this.#threads.walrus
  }

  tell(to: Address, method: string, args: readonly unknown[], ask: number): boolean {
    if (this.isEnded) return true
    if (this.#threads.isGone(to.thread)) {
      this.#threads.onLost(this.thread)
      return true
    }
    const lane = this.#threads.lane(this.thread, to.thread)
    const credit = this.#creditFor(to)
    if (credit.bytes >= to.mailboxBytes || lane.bytes >= this.#threads.laneBytes) return false
    const copied = copySent([...args], (ref) => this.#refIn(to.thread, ref), 'args')
    const bytes = MESSAGE_BYTES + sizeOfCopy(copied)
    credit.bytes += bytes
    credit.messages++
    lane.bytes += bytes
    lane.parcels.push({ to, method, args: copied, ask, receipt: credit.receipt, bytes })
    return true
  }

  control(thread: number, message: ControlMessage, as: SentAs = 'args'): void {
    if (this.isEnded || this.#threads.isGone(thread)) return
    const copied = copySent([...message], (ref) => this.#refIn(thread, ref), 'message', as)
    this.#threads.lane(this.thread, thread).parcels.push({ control: copied })
  }

  answer(thread: number, ask: number, value: unknown, as: SentAs = 'message'): void {
    this.control(thread, control(ANSWER, ask, value), as)
  }

  whenRoom(to: Address, wake: () => void): void {
    if (this.#threads.isGone(to.thread) || this.#hasRoom(to)) wake()
    else this.#creditFor(to).wakes.push(wake)
  }

  blockUntilRoom(to: Address): void {
    if (this.#threads.isGone(to.thread) || this.#hasRoom(to)) return
    throw new WalrusError('INVALID_ARGUMENT', 'simulated threads share one thread, which cannot block', {
      field: 'onFull',
    })
  }

  bytesWaiting({ thread, slot, life }: Address): number {
    return this.#credits.get(addressKey(thread, slot, life))?.bytes ?? 0
  }

  begun(from: number, receipt: number, bytes: number): void {
    this.#threads.thread(from)?.onBegun(receipt, bytes)
  }

  copy(args: readonly unknown[], as?: SentAs): { args: unknown[]; bytes: number } {
    const copied = copySent([...args], (ref) => ref, 'args', as)
    return { args: copied, bytes: sizeOfCopy(copied) }
  }

  isGone(thread: number): boolean {
    return this.#threads.isGone(thread)
  }

  forget(_place: ActorId): void {}

  /** Called when an actor in another thread starts handling a message from this thread. */
  onBegun(receipt: number, bytes: number): void {
    const credit = this.#creditOf.get(receipt)
    if (credit === undefined) return
    credit.bytes -= bytes
    credit.messages--
    this.#wake(credit)
  }

  /** Wakes the senders that are waiting for room in the given thread. */
  onRoomIn(thread: number): void {
    for (const credit of this.#credits.values()) if (credit.thread === thread) this.#wake(credit)
  }

  /** Called when `thread` has ended. Returns the number of this thread's messages that its actors had not started to handle. */
  dropCredits(thread: number): number {
    let messages = 0
    for (const [key, credit] of this.#credits) {
      if (credit.thread !== thread) continue
      messages += credit.messages
      this.#credits.delete(key)
      this.#creditOf.delete(credit.receipt)
      this.#wake(credit)
    }
    return messages
  }

  #wake(credit: Credit): void {
    const { wakes } = credit
    credit.wakes = []
    for (const wake of wakes) wake()
  }

  #hasRoom(to: Address): boolean {
    const isLaneFull = this.#threads.lane(this.thread, to.thread).bytes >= this.#threads.laneBytes
    return !isLaneFull && this.#creditFor(to).bytes < to.mailboxBytes
  }

  #creditFor(to: Address): Credit {
    const known = this.#creditAt.get(to)
    if (known !== undefined && this.#creditOf.has(known.receipt)) return known
    const { thread, slot, life } = to
    const key = addressKey(thread, slot, life)
    let credit = this.#credits.get(key)
    if (credit === undefined) {
      credit = { thread, receipt: this.#threads.nextReceipt(), bytes: 0, messages: 0, wakes: [] }
      this.#credits.set(key, credit)
      this.#creditOf.set(credit.receipt, credit)
    }
    this.#creditAt.set(to, credit)
    return credit
  }

  #refIn(thread: number, ref: ActorRef<object>): unknown {
    return this.#threads.thread(thread)?.kernel.refTo(ref.address) ?? ref
  }
}

/** The approximate size of a message's arguments, in bytes. What was moved counts as it would for a relay. */
function sizeOfCopy(args: unknown[]): number {
  const before = setRelaying(true)
  const bytes = sizeOf(args)
  setRelaying(before)
  return bytes
}

function sizeOf(value: unknown): number {
  if (typeof value === 'string') return 8 + value.length
  if (typeof value !== 'object' || value === null) return 8
  if (isBinary(value)) {
    const how = handOverOf(value, 'message')
    if (how === 'share') return 8
    return 8 + Math.floor(value.byteLength / (how === 'copy' ? 1 : MOVED_BYTES_PER_BYTE))
  }
  let bytes = 8
  const members = types.isMap(value) || types.isSet(value) ? [...value] : Object.values(value)
  for (const member of members) bytes += sizeOf(member)
  return bytes
}
