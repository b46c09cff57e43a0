import { WalrusError } from '@walrus-log/core'
import { setImmediate } from '../runtime/timers.js'
import type { SpawnArguments } from '../system/kernel/context-types.js'
import type { ActorDefinition, End } from '../system/kernel/definition.js'
import { Envelope } from '../system/kernel/envelope.js'
import type { ActorEvent } from '../system/kernel/events.js'
import type { Kernel } from '../system/kernel/kernel.js'
import type { ActorRef } from '../system/kernel/ref.js'
import { ActorPlacement } from './placement.js'
import { seededRandom } from './random.js'
import { SimulatedAskFlags } from './simulated-ask-flags.js'
import { SimulatedLane, SimulatedThread, type SimulatedThreads } from './simulated-thread.js'
import { TestProbe } from './test-probe.js'
import { unsettledIn } from './unsettled.js'

/** Options of a `TestSystem`. */
export interface TestSystemOptions {
  /**
   * Determines every choice: what runs next, for how many messages, and when promises settle. The same seed repeats the run. Default: 1.
   */
  seed?: number | undefined
  /** The number of simulated threads. If there are several, shared actors are spread over all but thread 0. Default: 1. */
  threads?: number | undefined
  /** Limit on bytes in flight between two threads. Default: 1 MiB. */
  laneBytes?: number | undefined
  /** Actor definitions by URL, in addition to those passed to `define`. Default: none. */
  modules?: Readonly<Record<string, unknown>> | undefined
  /** Passed to actors as `context.walrus`. Journaled actors need a `TestLog`. Default: none. */
  walrus?: unknown
  /**
   * Lets promises settle. The default is a turn of the event loop, which is too slow for tests that run millions of steps.
   *
   * @internal
   */
  settle?: () => Promise<void>
}

interface InThread {
  /** The number of the simulated thread. */
  thread: number
}

/** Most steps handle only a few messages. One step in eight may handle as many as a real thread does in one turn. */
const MESSAGES_FEW = 8
const MESSAGES_MANY = 4_096
const MANY_PROBABILITY = 1 / 8
/** The probability that promises settle earlier than they have to. */
const SETTLE_PROBABILITY = 1 / 4
/** The probability that a different thread or lane becomes the stalled one, as if on a busy processor. */
const STALL_PROBABILITY = 1 / 32
const turn = (): Promise<void> => new Promise((resolve) => void setImmediate(resolve))

const UNTIL_MS = 3_600_000
const STEPS_MAX = 10_000_000
/** More threads than any test starts. */
const THREADS_MAX = 2 ** 20

/**
 * A deterministic actor system for tests. It simulates several threads within one real thread, with a clock that the test advances. The
 * seed selects one of the orders in which real threads could run, so a failing test fails again with the same seed. Handlers that await I/O
 * are not simulated.
 *
 * @example
 * ```js
 * const system = new TestSystem({ seed: 7 })
 * const counter = system.spawn(definition)
 * counter.tell.add(2)
 * console.log(await system.until(counter.ask.total())) // 2
 * ```
 */
export class TestSystem {
  /** The seed of this run. Pass it again to repeat the same order. */
  readonly seed: number
  /** The actor events so far, each with its simulated thread. */
  readonly events: (ActorEvent & InThread)[] = []
  readonly #threads = new Map<number, SimulatedThread>()
  readonly #gone = new Set<number>()
  readonly #lanes = new Map<number, SimulatedLane>()
  readonly #modules = new Map<string, unknown>()
  readonly #random: () => number
  readonly #settled: () => Promise<void>
  readonly #threadParts: SimulatedThreads
  /** The stalled thread or lane. It runs only when nothing else can. */
  #stalled: SimulatedThread | SimulatedLane | undefined
  #nowMs = 0
  #modulesMade = 0
  #probes = 0

  /** Creates the simulated threads. The clock starts at 0. */
  constructor(options: TestSystemOptions = {}) {
    const { seed = 1, threads = 1, laneBytes = 1024 * 1024, modules = {}, walrus, settle = turn } = options
    this.#settled = settle
    this.seed = seed
    this.#random = seededRandom(seed)
    for (const [url, module] of Object.entries(modules)) this.#modules.set(url, module)
    let receipt = 0
    this.#threadParts = {
      laneBytes,
      walrus,
      askFlags: new SimulatedAskFlags(),
      nowMs: () => this.#nowMs,
      random: this.#random,
      lane: (from, to) => this.#lane(from, to),
      isGone: (thread) => this.#gone.has(thread),
      thread: (thread) => this.#threads.get(thread),
      onLost: (from) => this.kernel(from).deadLetters.add('thread-ended', '', undefined),
      nextReceipt: () => receipt++,
      load: async (url) => this.#load(url),
      placement: new ActorPlacement(threads, {
        has: (thread) => this.#threads.has(thread),
        start: (thread) => this.#start(thread),
        end: (thread, reason) => this.killThread(thread, { reason }),
      }),
      onEvent: (thread, event) => this.events.push({ ...event, thread }),
    }
    for (let thread = 0; thread < threads; thread++) this.#start(thread)
  }

  /** Virtual milliseconds since the system was created. */
  get nowMs(): number {
    return this.#nowMs
  }

  /** @internal */
  kernel(thread = 0): Kernel {
    const found = this.#threads.get(thread)
    if (found !== undefined) return found.kernel
    throw new WalrusError('INVALID_ARGUMENT', `there is no thread ${thread}; it has ended, or never existed`, {
      field: 'thread',
    })
  }

  /** Starts a top-level actor in thread 0, registered under its name if it has one. It runs during `run` and `advance`. */
  spawn<P extends object, Args>(definition: ActorDefinition<P, Args>, ...options: SpawnArguments<Args>): ActorRef<P> {
    return this.kernel(0).spawnNamedHere(definition, ...options)
  }

  /** Like `spawn`, but starts the actor in the given simulated thread. Throws `INVALID_ARGUMENT` if there is no such thread. */
  spawnIn<P extends object, Args>(
    thread: number,
    definition: ActorDefinition<P, Args>,
    ...options: SpawnArguments<Args>
  ): ActorRef<P> {
    return this.kernel(thread).spawnNamedHere(definition, ...options)
  }

  /** Returns a URL that actors of this system can use to spawn the definition in other threads. */
  define(definition: object): string {
    const url = `test:${++this.#modulesMade}`
    this.#modules.set(url, definition)
    return url
  }

  /** Returns the given thread's ref to an actor. */
  refIn<P extends object>(thread: number, ref: ActorRef<P>): ActorRef<P> {
    return this.kernel(thread).refTo(ref.address) as unknown as ActorRef<P>
  }

  /** Starts an actor that records its messages for the test to inspect, by default in thread 0. */
  probe<P extends object = Record<string, (...args: unknown[]) => unknown>>(thread = 0): TestProbe<P> {
    return new TestProbe<P>(this, this.kernel(thread), `probe-${++this.#probes}`)
  }

  /** Runs until nothing is left to do at the current time. Rejects if the system never becomes idle. */
  async run(): Promise<void> {
    let isIdle = false
    for (let steps = 0; steps < STEPS_MAX; steps++) {
      const next = this.#choose()
      if (next === undefined) {
        if (isIdle) return
        isIdle = true
        await this.#settle()
        continue
      }
      isIdle = false
      // A real thread's promises settle between two of its turns.
      const isTurnOver = this.#threads.get(next.thread)?.isTurnOver
      if (isTurnOver || this.#random() < SETTLE_PROBABILITY) await this.#settle()
      else this.#perform(next)
    }
    throw new Error(`the system never becomes idle (seed ${this.seed})`)
  }

  /** Advances the clock by `ms` milliseconds. Everything that becomes due on the way runs at its scheduled time. */
  async advance(ms: number): Promise<void> {
    const untilMs = this.#nowMs + ms
    for (;;) {
      await this.run()
      const nextMs = this.#nextDueMs()
      if (nextMs > untilMs) break
      this.#nowMs = Math.max(this.#nowMs, nextMs)
    }
    this.#nowMs = untilMs
  }

  /**
   * Runs everything that is due at `nowMs`. For tests that use `dueMs` to move the clocks of several systems together.
   *
   * @internal
   */
  async runAt(nowMs: number): Promise<void> {
    this.#nowMs = Math.max(this.#nowMs, nowMs)
    await this.run()
  }

  /**
   * When the system next has work to do, if there is no outside input.
   *
   * @internal
   */
  get dueMs(): number {
    return this.#nextDueMs()
  }

  /** Runs the system, and advances the clock to the next due time, but not beyond `untilMs`. */
  async advanceToNext(untilMs: number): Promise<void> {
    await this.run()
    this.#nowMs = Math.min(untilMs, Math.max(this.#nowMs, this.#nextDueMs()))
    await this.run()
  }

  /**
   * Runs until the promise settles, advancing the clock whenever nothing else is left to do. Throws if it has not settled within `withinMs`
   * (by default an hour), or if nothing is left that could settle it. The error names the actors with unfinished work.
   */
  async until<Value>(promise: Promise<Value>, withinMs = UNTIL_MS): Promise<Value> {
    const untilMs = this.#nowMs + withinMs
    let isSettled = false
    const watched = promise.finally(() => {
      isSettled = true
    })
    watched.catch(() => {})
    for (;;) {
      await this.run()
      if (isSettled) return watched
      const nextMs = this.#nextDueMs()
      const isOver = nextMs === Number.POSITIVE_INFINITY
      if (isOver || nextMs > untilMs) {
        const until = isOver ? ', and nothing is left to do' : ` within ${withinMs} ms`
        const kernels = [...this.#threads.values()].map(({ kernel }) => kernel)
        throw new Error(`the promise has not settled${until} (seed ${this.seed})${unsettledIn(kernels)}`)
      }
      this.#nowMs = Math.max(this.#nowMs, nextMs)
    }
  }

  /**
   * Takes one of the possible next steps: a thread handles some messages, or some messages arrive. Async handlers continue when the test
   * itself awaits something. Returns false if there was nothing to do.
   */
  step(): boolean {
    const next = this.#choose()
    if (next === undefined) return false
    this.#perform(next)
    return true
  }

  /** Ends a thread as a crash would. Its actors and their mailboxes are lost. The reason is `'exited'` by default. */
  killThread(thread: number, end: End = { reason: 'exited', error: new Error(`thread ${thread} was killed`) }): void {
    const ended = this.#threads.get(thread)
    if (ended === undefined) return
    ended.isEnded = true
    this.#threads.delete(thread)
    this.#gone.add(thread)
    for (const lane of this.#lanes.values()) if (lane.thread === thread) lane.parcels = []
    for (const [number, other] of this.#threads) {
      const deadLetters = other.dropCredits(thread)
      this.#lane(number, thread).bytes = 0
      this.#lane(thread, number).parcels.push({ ended: end, deadLetters })
    }
  }

  /**
   * Makes a thread hang, or lets it continue.
   *
   * @internal
   */
  pauseThread(thread: number, isPaused: boolean): void {
    const found = this.#threads.get(thread)
    if (found !== undefined) found.isPaused = isPaused
  }

  /** @internal */
  hasThread(thread: number): boolean {
    return this.#threads.has(thread)
  }

  /** Stops all actors, children first, advancing the clock as needed. Throws like `until` if one does not stop. */
  async close(): Promise<void> {
    await this.until(this.stopAll())
  }

  /**
   * Like `close`, but the caller advances the clock.
   *
   * @internal
   */
  async stopAll(): Promise<void> {
    for (const thread of [...this.#threads.values()].reverse()) await thread.kernel.stopAll()
  }

  #start(number: number): void {
    const thread = new SimulatedThread(number, this.#threadParts)
    // Unlike a real thread, a simulated one can inspect the others.
    thread.kernel.asks.startErrorOf = (to) => this.#threads.get(to.thread)?.kernel.startErrorOf(to)
    this.#threads.set(number, thread)
    this.#gone.delete(number)
  }

  /** Chooses one of the possible steps: a thread runs, or a lane delivers. */
  #choose(): SimulatedThread | SimulatedLane | undefined {
    const choices: (SimulatedThread | SimulatedLane)[] = []
    for (const thread of this.#threads.values()) if (thread.isDue(this.#nowMs)) choices.push(thread)
    for (const lane of this.#lanes.values()) if (lane.parcels.length > 0) choices.push(lane)
    if (choices.length === 0) return undefined
    const chosen = choices[Math.floor(this.#random() * choices.length)]
    if (this.#random() < STALL_PROBABILITY) this.#stalled = chosen
    if (chosen !== this.#stalled || choices.length === 1) return chosen
    const others = choices.filter((choice) => choice !== chosen)
    return others[Math.floor(this.#random() * others.length)]
  }

  #perform(chosen: SimulatedThread | SimulatedLane): void {
    const count = this.#random() < MANY_PROBABILITY ? MESSAGES_MANY : 1 + Math.floor(this.#random() * MESSAGES_FEW)
    if (chosen instanceof SimulatedThread) chosen.run(count)
    else this.#deliver(chosen, count)
  }

  #deliver(lane: SimulatedLane, count: number): void {
    const { from, thread } = lane
    const kernel = this.#threads.get(thread)?.kernel
    if (kernel === undefined) {
      lane.parcels = []
      return
    }
    let hasRoom = false
    for (let left = count; left > 0 && lane.parcels.length > 0; left--) {
      const parcel = lane.parcels.shift()!
      if ('ended' in parcel) kernel.onThreadEnded(from, parcel.ended, parcel.deadLetters)
      else if ('control' in parcel) kernel.onControl(from, parcel.control)
      else {
        const { method, args, ask, receipt, bytes } = parcel
        const { slot, life } = parcel.to
        lane.bytes -= bytes
        hasRoom = true
        kernel.onMessage(new Envelope(method, args, from, ask, receipt, bytes), slot, life)
      }
    }
    if (hasRoom) this.#threads.get(from)?.onRoomIn(thread)
  }

  /** Lets async handlers run as far as they can. The number of microtasks that this takes may differ between Node versions. */
  async #settle(): Promise<void> {
    await this.#settled()
    for (const thread of this.#threads.values()) thread.isTurnOver = false
  }

  #nextDueMs(): number {
    let nextMs = Number.POSITIVE_INFINITY
    for (const { runAtMs, isPaused } of this.#threads.values())
      if (runAtMs !== undefined && runAtMs < nextMs && !isPaused) nextMs = runAtMs
    return nextMs
  }

  #lane(from: number, to: number): SimulatedLane {
    const key = from * THREADS_MAX + to
    let lane = this.#lanes.get(key)
    if (lane === undefined) {
      lane = new SimulatedLane(from, to)
      this.#lanes.set(key, lane)
    }
    return lane
  }

  async #load(url: string): Promise<unknown> {
    const known = this.#modules.get(url)
    if (known === undefined) {
      throw new WalrusError(
        'SPAWN_FAILED',
        `${url} is not a module of this test; add its definition to the option modules: { [url]: definition }`,
        { file: url },
      )
    }
    return known
  }
}
