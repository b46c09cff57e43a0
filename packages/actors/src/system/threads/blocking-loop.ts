import { KeepAlive, maybeSpin, ring, sleepUntilRung } from '../../runtime/lanes/doorbell.js'
import { HitRate } from '../../runtime/lanes/hit-rate.js'
import { asMicrotask } from '../../runtime/microtask.js'
import { performance, setImmediate, setTimeout } from '../../runtime/timers.js'
import type { ActorMemory } from '../transport/actor-memory.js'
import type { LaneTransport } from '../transport/lane-transport.js'
import { THREAD_DOORBELL_AT, THREAD_HEARTBEAT_AT, threadAt } from '../transport/layout.js'
import type { Loop } from './loop.js'

/** The number of consecutive turns before the event loop gets one iteration. */
const TURNS_MAX = 256
/** The interval between turns while `stayOpen` keeps the event loop running. */
const OPEN_MS = 1

/**
 * A loop that blocks while idle, and so wakes faster than an event loop. Before blocking, it drains the microtask queue and runs one
 * iteration of the event loop. Node's timers and sockets run at no other time.
 */
export class BlockingLoop implements Loop {
  readonly #memory: ActorMemory
  readonly #transport: LaneTransport
  readonly #run: () => void
  readonly #bellAt: number
  readonly #heartbeatAt: number
  readonly #keepAlive = new KeepAlive()
  readonly #spins = new HitRate()
  #isRunWanted = false
  #runAtMs = Number.POSITIVE_INFINITY
  #isClosed = false
  #turns = 0
  #openCount = 0
  readonly #turnBound = () => this.#turn()
  readonly #turnSoon = asMicrotask(this.#turnBound)
  readonly #sleepBound = () => this.#sleep()
  readonly #hasWork = () => this.#isRunWanted || this.#transport.hasWork()

  /** `run` processes received work; see `KernelServices.wantRun`. */
  constructor(memory: ActorMemory, transport: LaneTransport, run: () => void) {
    this.#memory = memory
    this.#transport = transport
    this.#run = run
    this.#bellAt = threadAt(transport.thread) + THREAD_DOORBELL_AT
    this.#heartbeatAt = threadAt(transport.thread) + THREAD_HEARTBEAT_AT
    this.#keepAlive.hold()
    setImmediate(this.#turnBound)
  }

  wantRun(): void {
    this.#isRunWanted = true
  }

  wantRunIn(inMs: number | undefined): void {
    this.#runAtMs = inMs === undefined ? Number.POSITIVE_INFINITY : performance.now() + inMs
  }

  ref(): void {
    this.#keepAlive.hold()
  }

  unref(): void {
    this.#keepAlive.release()
  }

  stayOpen(isNeeded: boolean): void {
    this.#openCount += isNeeded ? 1 : -1
  }

  close(): void {
    this.#isClosed = true
    this.#keepAlive.close()
    ring(this.#memory.words, this.#bellAt)
  }

  #turn(): void {
    if (this.#isClosed) return
    this.#memory.words[this.#heartbeatAt]++
    const hasMore = this.#transport.receive()
    if (this.#runAtMs !== Number.POSITIVE_INFINITY && performance.now() >= this.#runAtMs) {
      this.#runAtMs = Number.POSITIVE_INFINITY
      this.#isRunWanted = true
    }
    const hasRun = this.#isRunWanted
    if (hasRun) {
      this.#isRunWanted = false
      this.#run()
    }
    this.#transport.endTurn()
    if ((hasMore || hasRun) && ++this.#turns < TURNS_MAX) return this.#turnSoon()
    this.#turns = 0
    setImmediate(this.#sleepBound)
  }

  #sleep(): void {
    if (this.#isClosed) return
    if (this.#openCount > 0) {
      setTimeout(this.#turnBound, OPEN_MS)
      return
    }
    if (!this.#hasWork() && !(this.#memory.isPolling && maybeSpin(this.#hasWork, this.#spins))) {
      const inMs = this.#runAtMs === Number.POSITIVE_INFINITY ? undefined : this.#runAtMs - performance.now()
      if (inMs === undefined || inMs > 0) sleepUntilRung(this.#memory.words, this.#bellAt, this.#hasWork, inMs)
    }
    this.#turn()
  }
}
