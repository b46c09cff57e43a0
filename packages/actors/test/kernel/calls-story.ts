// Random tells and asks, which wait for room, move buffers and are cancelled, go to plain actors and to an 'idle' pool while threads die.

import { expect } from 'vitest'
import { type ActorContext, type ActorRef, defineActor, defineRouter, TestSystem, transfer } from '#actors/index.js'
import type { TortureCounts } from '../../../core/test/simulation/run-seeds.js'
import { below, type Random, randomOf } from '../../../core/test/support/random.js'

interface Receiver {
  take(number: number, bytes: Uint8Array): Uint8Array | Promise<Uint8Array>
}

interface Message {
  /** The index in `CallsStory.#messages`, so numbers rise in the order of sending. */
  readonly number: number
  readonly sender: number
  readonly length: number
  readonly work: 'quick' | 'slow' | 'failing'
  /** Its ask was cancelled, so no handler may begin it from now on. */
  isBarred: boolean
  /** It has neither a signal nor a short timeout, so only the death of a thread excuses its loss. */
  isOwed: boolean
  isHandled: boolean
  /** Checked at the end, because a handler can see a timeout before the sender's promise has rejected. */
  wasAborted?: boolean
  /** What the call did to its buffer, if that was marked. */
  marked?: 'kept' | 'moved'
  outcome: string | undefined
}

const ROUNDS = 60
const POOL_SIZE = 3
/** The threads of the senders, which never die. All others are pinned. */
const SENDER_THREADS = [0, 0, 1]
/** Longer than a story lasts, so such an ask times out only if it was forgotten. */
const PATIENT_MS = 600_000
/** Longer than a restart's pause, a short timeout, and the 100 ms for which the router passes over a routee that has refused a message. */
const QUIET_MS = 150
const OPTIONS = { mailbox: { bytesMax: 600 }, supervision: { pauseMs: 2, pauseMsMax: 20, restartsMax: 10_000 } }

export class CallsStory {
  readonly #random: Random
  readonly #counts: TortureCounts
  readonly #system: TestSystem
  readonly #messages: Message[] = []
  /** Handlers cannot throw their findings, because that would only fail their actors. */
  readonly #violations: string[] = []
  readonly #lastNumbers = new Map<string, number>()
  readonly #mortalThreads = new Set<number>()
  /** Each lets one slow handler finish. */
  readonly #releases: (() => void)[] = []
  readonly #aborts: (() => void)[] = []
  #hasKilled = false

  constructor(seed: number, counts: TortureCounts) {
    this.#random = randomOf(seed)
    this.#counts = counts
    this.#system = new TestSystem({ seed, threads: 2, laneBytes: 2_000 })
  }

  async run(): Promise<void> {
    const system = this.#system
    const receiver = (context: ActorContext<Receiver, undefined>) => this.#setUpReceiver(context)
    const plain = defineActor<Receiver>(receiver)
    // Reentrant, so that only the router keeps a routee at one message.
    const of = system.define(defineActor<Receiver>(receiver, { reentrant: true }))
    const args = { pool: { of, size: POOL_SIZE, options: OPTIONS } }
    const router = defineRouter<Receiver>({ by: 'idle' })
    const pool = system.spawnIn(this.#below(2), router, { args, mailbox: OPTIONS.mailbox })
    const pinned = await system.until(system.kernel(0).spawn(system.define(plain), OPTIONS as never))
    const targets = [pool, pool, system.spawn(plain, OPTIONS), pinned as unknown as ActorRef<Receiver>]
    const senders = SENDER_THREADS.map((thread, sender) => {
      const burst = (): void => {
        for (let left = this.#below(12); left > 0; left--) this.#send(sender, system.refIn(thread, this.#pick(targets)))
      }
      return system.refIn(
        0,
        system.spawnIn(
          thread,
          defineActor(() => ({ burst })),
        ),
      )
    })
    await system.run()

    const mayKill = this.#below(3) > 0
    for (let round = 0; round < ROUNDS; round++) {
      this.#pick(senders).tell.burst()
      await this.#disturb(mayKill)
    }
    await this.#drain()
    this.#checkOutcomes()
    await this.#checkCapacity(targets.slice(2), pool)
    if (this.#violations.length > 0) throw new Error(this.#violations.slice(0, 3).join('; '))
    this.#counts.actions += this.#messages.length
  }

  async #disturb(mayKill: boolean): Promise<void> {
    for (let steps = this.#below(20); steps > 0; steps--) {
      this.#system.step()
      if (this.#below(3) === 0) await Promise.resolve()
      if (this.#below(2) === 0) this.#callOne(this.#releases)
      if (this.#below(12) === 0) this.#callOne(this.#aborts)
    }
    if (this.#below(4) === 0) await this.#system.advance(this.#below(20))
    if (mayKill && this.#below(8) === 0) {
      this.#hasKilled = true
      this.#count('thread killed')
      this.#system.killThread(this.#pick([...this.#mortalThreads]))
    }
  }

  #setUpReceiver({ self, path, askSignal }: ActorContext<Receiver, undefined>): Receiver {
    if (!SENDER_THREADS.includes(self.address.thread)) this.#mortalThreads.add(self.address.thread)
    let running: number | undefined
    return {
      take: (number, bytes) => {
        const message = this.#messages[number]
        this.#require(running === undefined, message, `began in ${path} while ${running} was running`)
        this.#checkBegin(message, path, bytes)
        if (message.work === 'failing') throw new Error('broken')
        if (message.work === 'quick') return transfer(bytes)
        running = number
        const signal = askSignal()
        return new Promise<void>((resolve) => {
          this.#releases.push(resolve)
          signal.addEventListener('abort', () => resolve())
        }).then(() => {
          running = undefined
          message.wasAborted = signal.aborted
          signal.throwIfAborted()
          return transfer(bytes)
        })
      },
    }
  }

  #checkBegin(message: Message, path: string, bytes: Uint8Array): void {
    const pair = `${message.sender} to ${path}`
    this.#require(!message.isHandled, message, 'was handled twice')
    this.#require(!message.isBarred, message, 'began after it was cancelled')
    this.#require(message.number > (this.#lastNumbers.get(pair) ?? -1), message, `was overtaken from ${pair}`)
    this.#require(isIntact(message, bytes), message, 'arrived damaged')
    message.isHandled = true
    this.#lastNumbers.set(pair, message.number)
  }

  #newMessage(sender: number, work: Message['work']): [Message, Uint8Array] {
    const [number, length] = [this.#messages.length, 1 + this.#below(200)]
    const message = { number, sender, length, work, isBarred: false, isOwed: true, isHandled: false }
    this.#messages.push({ ...message, outcome: undefined })
    return [this.#messages[number], new Uint8Array(length).fill(number)]
  }

  #send(sender: number, to: ActorRef<Receiver>): void {
    const work = this.#below(20) === 0 ? 'failing' : this.#pick(['quick', 'quick', 'slow'] as const)
    const [message, bytes] = this.#newMessage(sender, work)
    const isMarked = this.#below(2) === 0
    if (isMarked) transfer(bytes)
    const waits = this.#below(2) === 0
    if (this.#below(3) > 0) this.#ask(to, message, bytes, waits)
    else if (waits)
      this.#settle(
        message,
        to.tell
          .with({ onFull: 'wait' })
          .take(message.number, bytes)
          .then(() => 'told'),
      )
    else
      this.#settle(
        message,
        Promise.resolve(to.tell.with({ onFull: 'drop' }).take(message.number, bytes) ? 'told' : 'MAILBOX_FULL'),
      )

    const isKept = isIntact(message, bytes)
    if (!isMarked) this.#require(isKept, message, 'lost an unmarked buffer')
    else message.marked = isKept ? 'kept' : 'moved'
    // The sender reuses what it has kept, which must not reach the receiver.
    if (isKept) bytes.fill(message.number + 1)
  }

  #ask(to: ActorRef<Receiver>, message: Message, bytes: Uint8Array, waits: boolean): void {
    const cancel = this.#below(2) === 0
    const end = this.#pick(['none', 'none', 'signal', 'timeout'])
    const controller = new AbortController()
    message.isOwed = end === 'none'
    if (end === 'signal') {
      this.#aborts.push(() => {
        message.isBarred ||= cancel
        controller.abort({ code: 'aborted' })
      })
    }
    const timeoutMs = end === 'timeout' ? 1 + this.#below(20) : PATIENT_MS
    const ask = to.ask.with({ cancel, timeoutMs, signal: controller.signal, onFull: waits ? 'wait' : 'fail' })
    const outcome = ask.take(message.number, bytes).then(
      (answer) => {
        this.#require(message.isHandled && isIntact(message, answer), message, 'got a wrong answer')
        return 'answered'
      },
      ({ code }) => {
        message.isBarred ||= cancel
        this.#require(code !== 'MAILBOX_FULL' || !waits, message, 'was refused although it waits')
        this.#require(code !== 'ASK_TIMEOUT' || end === 'timeout', message, 'was forgotten')
        return code
      },
    )
    this.#settle(message, outcome)
  }

  #settle(message: Message, outcome: Promise<string>): void {
    void outcome.then((name) => {
      message.outcome = name
      this.#count(name)
    })
  }

  /** Lets every handler finish. Time passes for restarts and short timeouts, but far too little for a patient ask to time out. */
  async #drain(): Promise<void> {
    do {
      for (const release of this.#releases.splice(0)) release()
      await this.#system.advance(50)
    } while (this.#releases.length > 0 || this.#system.dueMs < this.#system.nowMs + QUIET_MS)
  }

  #checkOutcomes(): void {
    for (const message of this.#messages) {
      const { outcome, isHandled, isOwed, work, marked } = message
      if (message.wasAborted) {
        this.#count('handler aborted')
        // The death of a thread rejects an ask, and so cancels it too.
        this.#require(message.isBarred && (!isOwed || this.#hasKilled), message, 'was aborted without a cancellation')
      }
      if (marked === 'moved') this.#count('buffer moved')
      if (isHandled) this.#require(marked !== 'kept', message, 'was accepted, but its buffer did not move')
      this.#require(outcome !== undefined, message, 'has not settled')
      if (outcome === 'MAILBOX_FULL') this.#require(!isHandled && marked !== 'moved', message, 'was refused, but sent')
      else if (isOwed && !this.#hasKilled) {
        const expected = ['told', work === 'failing' ? 'ACTOR_FAILED' : 'answered']
        this.#require(isHandled && expected.includes(outcome!), message, `was lost with ${outcome}`)
      }
    }
    if (this.#system.kernel(0).deadLetters.counts.cancelled > 0) this.#count('ask dropped')
  }

  /** Every actor, and every routee at once, must still take a message. */
  async #checkCapacity(actors: ActorRef<Receiver>[], pool: ActorRef<Receiver>): Promise<void> {
    const answers = [...actors, ...Array.from({ length: POOL_SIZE }, () => pool)].map((to) => {
      const [{ number }, bytes] = this.#newMessage(0, 'slow')
      return this.#system.refIn(0, to).ask.with({ onFull: 'wait' }).take(number, bytes)
    })
    await this.#system.run()
    expect(this.#releases).toHaveLength(answers.length)
    await this.#drain()
    await this.#system.until(Promise.all(answers))
  }

  #require(holds: boolean, { number }: Message, words: string): void {
    if (!holds) this.#violations.push(`message ${number} ${words}`)
  }

  #count(what: string): void {
    const { faults } = this.#counts
    faults.set(what, (faults.get(what) ?? 0) + 1)
  }

  #callOne(calls: (() => void)[]): void {
    if (calls.length > 0) calls.splice(this.#below(calls.length), 1)[0]()
  }

  #pick<Value>(values: readonly Value[]): Value {
    return values[this.#below(values.length)]
  }

  #below(limit: number): number {
    return below(this.#random, limit)
  }
}

function isIntact({ number, length }: Message, bytes: Uint8Array): boolean {
  return bytes.length === length && bytes.every((byte) => byte === number % 256)
}
