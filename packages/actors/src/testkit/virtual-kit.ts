import { checkOptions, invalidOption, WalrusError } from '@walrus-log/core'
import * as z from '../runtime/schema.js'
import type { Walrus } from '../walrus/walrus.js'
import { EventLoop } from './event-loop.js'
import { inThread, type KitThread, onVirtualTime } from './kit-context.js'
import { KitProcess } from './kit-process.js'
import { MemoryLog } from './memory-log.js'
import { seededRandom } from './random.js'
import type { TestKit, TestKitOptions } from './test-kit.js'

const START_MS = Date.UTC(2030, 0, 1)
const UNTIL_MS = 3_600_000
/** The default for `eventsMax`. That many events take about half a second, well within a test runner's usual timeout of 5 s. */
const EVENTS_MAX = 20_000

const kitOptions = z.later(() =>
  z.optionsOf<TestKitOptions>()({
    seed: z._default(z.whole(0), 1),
    eventsMax: z._default(z.whole(1), EVENTS_MAX),
    now: z._default(z.union([z.date(), z.whole(0)]), START_MS),
    onEvent: z.optional(z.callback<NonNullable<TestKitOptions['onEvent']>>()),
  }),
)

/** See `withTestKit`. */
export async function runWithKit<Result>(
  test: (kit: TestKit) => Result | Promise<Result>,
  options: TestKitOptions,
): Promise<Result> {
  if (typeof test !== 'function')
    throw invalidOption('test', 'a function, followed by any options', test, 'withTestKit')
  return new VirtualKit(checkOptions(kitOptions(), options)).run(test)
}

/** Owns the clock, the log, and the process that currently uses them. Its public methods are bound, so a test may destructure them. */
class VirtualKit implements TestKit {
  readonly seed: number
  readonly #onEvent: TestKitOptions['onEvent']
  readonly #loop: EventLoop
  readonly #log = new MemoryLog()
  readonly #thread: KitThread
  readonly #releases: (() => void)[] = []
  #process!: KitProcess
  /** False between a kill and the next start. Events are dropped during that time. */
  #isAlive = false
  /** The name of the call that is currently moving the clock or replacing the process. */
  #busy: string | undefined
  #driven: Promise<unknown> | undefined
  /** Set while the test moves the clock. */
  #moving: PromiseWithResolvers<void> | undefined
  #isOver = false

  constructor({ seed, now, eventsMax, onEvent }: z.Filled<typeof kitOptions>) {
    this.seed = seed
    this.#onEvent = onEvent
    const startMs = Number(now)
    const loop = new EventLoop(eventsMax)
    this.#loop = loop
    this.#thread = {
      nowMs: () => loop.nowMs,
      dateMs: () => startMs + Math.floor(loop.nowMs),
      random: seededRandom(seed),
      after: (ms, action) => (this.#isAlive ? loop.after(ms, () => inThread(this.#thread, action)) : { cancel() {} }),
      modules: () => this.#process.modules,
      onKill: (release) => this.#releases.push(release),
      stalled: async () => {
        for (await loop.idle(); this.#busy !== undefined; await loop.idle()) await this.#driven
      },
      clockStopped: async () => this.#moving?.promise,
      // The writer first learns of its outcome.
      nextChange: () => this.#log.nextChange().then(() => new Promise((resolve) => this.#thread.after(0, resolve))),
    }
  }

  run<Result>(test: (kit: TestKit) => Result | Promise<Result>): Promise<Result> {
    return onVirtualTime(this.#thread, async () => {
      this.#start()
      try {
        return await test(this)
      } finally {
        this.#isOver = true
        await this.#kill()
      }
    })
  }

  get walrus(): Walrus {
    return this.#process.walrus
  }

  readonly settle = (): Promise<void> => this.#drive('settle()', () => this.#settle())

  readonly advance = (ms: number): Promise<void> =>
    this.#drive('advance()', async () => {
      const untilMs = this.#loop.nowMs + checkMs('ms', ms)
      await this.#runUntil(untilMs, () => false)
      this.#loop.moveTo(untilMs)
    })

  readonly until = <Value>(promise: Promise<Value>, withinMs = UNTIL_MS): Promise<Value> =>
    this.#drive('until()', () => this.#until(promise, checkMs('withinMs', withinMs)))

  readonly crash = (options?: { downMs?: number | undefined }): Promise<void> =>
    this.#drive('crash()', async () => {
      const downMs = checkMs('downMs', options?.downMs ?? 0)
      await this.#kill()
      this.#loop.moveTo(this.#loop.nowMs + downMs)
      this.#start()
    })

  readonly restart = (): Promise<void> =>
    this.#drive('restart()', async () => {
      try {
        await this.#until(this.walrus.close(), UNTIL_MS)
      } finally {
        await this.#kill()
        this.#start()
      }
    })

  readonly sleep = (ms: number): Promise<void> =>
    new Promise((resolve) => this.#thread.after(checkMs('ms', ms), resolve))

  readonly hold = <Value>(promise: Promise<Value>): Promise<Value> =>
    new Promise((resolve) => {
      const process = this.#process
      const real = Promise.resolve(promise)
      const resume = (): void => {
        if (process === this.#process) this.#thread.after(0, () => resolve(real))
      }
      this.#loop.hold(real.then(resume, resume))
    })

  /** Allows only one call at a time, because concurrent calls would each move the clock. */
  async #drive<Result>(call: string, action: () => Promise<Result>): Promise<Result> {
    if (this.#isOver)
      throw new WalrusError('CLOSED', `${call} was called after the test had ended; await it in the test`)
    if (this.#busy !== undefined)
      throw new WalrusError(
        'INVALID_ARGUMENT',
        `${call} was called while ${this.#busy} was running; await that call first`,
      )
    this.#busy = call
    try {
      const driven = inThread(this.#thread, action)
      this.#driven = driven.catch(() => {})
      return await driven
    } finally {
      this.#busy = undefined
    }
  }

  async #settle(): Promise<void> {
    if (await this.#loop.settle()) return
    throw new Error(
      `the process never becomes idle (seed ${this.seed}); look for a retry or a loop without a pause, or raise eventsMax if the work is finite`,
    )
  }

  async #runUntil(untilMs: number, isDone: () => boolean): Promise<void> {
    const loop = this.#loop
    const run = async (): Promise<void> => {
      for (await this.#settle(); !isDone() && loop.nextMs <= untilMs; await this.#settle()) loop.moveTo(loop.nextMs)
    }
    this.#moving = Promise.withResolvers()
    await run().finally(() => {
      this.#moving!.resolve()
      this.#moving = undefined
    })
    // The pauses that have just ended may leave more to do.
    await run()
  }

  async #until<Value>(promise: Promise<Value>, withinMs: number): Promise<Value> {
    let isSettled = false
    const note = (): void => {
      isSettled = true
    }
    Promise.resolve(promise).then(note, note)
    await this.#runUntil(this.#loop.nowMs + withinMs, () => isSettled)
    if (isSettled) return promise
    throw new Error(
      `the promise has not settled within ${withinMs} ms (seed ${this.seed}); if it waits for real timers or I/O, pass those to hold()`,
    )
  }

  #start(): void {
    // The test may have ended without awaiting a restart.
    if (this.#isOver) return
    this.#isAlive = true
    this.#process = new KitProcess(this.#thread, this.#log, this.#onEvent)
  }

  async #kill(): Promise<void> {
    this.#isAlive = false
    this.#process.kill()
    this.#loop.clear()
    await this.#loop.settle()
    this.#process.release()
    for (const release of this.#releases.splice(0)) release()
  }
}

function checkMs(field: string, ms: number): number {
  if (Number.isSafeInteger(ms) && ms >= 0) return ms
  throw invalidOption(field, 'an integer of at least 0', ms)
}
