// Ends a thread that runs the application's code, without aborting the process. Runs in its parent. `thread-fence.ts` has the order of steps.

import type { Worker } from 'node:worker_threads'
import { mainRealm } from '@walrus-log/core'
import {
  barAddons,
  FENCED_AT,
  INTERRUPT_AT,
  INTERRUPT_CLAIMED,
  INTERRUPT_HOLDING,
  INTERRUPT_IDLE,
  INTERRUPT_KEY,
  INTERRUPT_SENT,
  INTERRUPT_UNWINDING,
  newFenceWords,
  PULSE_AT,
} from '../thread-fence.js'
import { clearInterval, performance, setInterval } from '../timers.js'
import { ThreadInspector } from './inspector.js'

const LOOK_MS = 100
/** A blocked thread must answer this many interrupts before it is unwound. The first often arrives in a callback that a long native call ends with. */
const PROBES = 2
/** Without the inspector, a thread is terminated once it has been blocked in JavaScript at this many looks. That may abort an addon. */
const PROBES_WITHOUT_INSPECTOR = 100
/** How long the exit of the process waits for a thread, not counting its time in a native call, which Node would wait for anyway. */
const EXIT_MS_MAX = 60_000
const EXIT_POLL_MS = 2

/** The threads that have not exited. */
const running = new Set<ThreadEnding>()

export class ThreadEnding {
  readonly words: Int32Array = newFenceWords()
  #worker!: Worker
  #inspector: ThreadInspector | undefined
  #looking: NodeJS.Timeout | undefined
  #pulse = 0
  /** The interrupts that were sent since the pulse has last moved. */
  #probes = 0

  /** `worker` must have been given `words`. */
  watch(worker: Worker): void {
    this.#worker = worker
    if (running.size === 0) mainRealm.process.on('exit', ThreadEnding.#beforeNodeTerminates)
    running.add(this)
    worker.once('exit', () => {
      clearInterval(this.#looking)
      this.#inspector?.close()
      running.delete(this)
      if (running.size === 0) mainRealm.process.off('exit', ThreadEnding.#beforeNodeTerminates)
    })
  }

  end(): void {
    if (!running.has(this) || Atomics.exchange(this.words, FENCED_AT, 1) === 1) return
    if (barAddons(this.words)) return void this.#worker.terminate()
    Atomics.notify(this.words, FENCED_AT)
    this.#looking = setInterval(() => this.#look(), LOOK_MS).unref()
  }

  #look(): void {
    const { words } = this
    const pulse = Atomics.load(words, PULSE_AT)
    const hasTurned = pulse !== this.#pulse
    this.#pulse = pulse
    if (hasTurned) this.#probes = 0
    if (Atomics.compareExchange(words, INTERRUPT_AT, INTERRUPT_HOLDING, INTERRUPT_CLAIMED) === INTERRUPT_HOLDING) {
      this.#probes = 0
      this.#inspector!.send('Runtime.terminateExecution', {}, () =>
        Atomics.store(words, INTERRUPT_AT, INTERRUPT_UNWINDING),
      )
    } else if (!hasTurned && Atomics.load(words, INTERRUPT_AT) === INTERRUPT_IDLE) this.#interrupt()
  }

  #interrupt(): void {
    const { words } = this
    // An interrupt cannot show its own end if the unwinding that preceded it hits the interrupt instead.
    const onIdle = (): unknown => Atomics.compareExchange(words, INTERRUPT_AT, INTERRUPT_SENT, INTERRUPT_IDLE)
    this.#inspector ??= ThreadInspector.open(this.#worker.threadId, onIdle)
    Atomics.store(words, INTERRUPT_AT, INTERRUPT_SENT)
    const probes = this.#probes++
    if (this.#inspector?.isAttached) {
      const expression = `globalThis[Symbol.for('${INTERRUPT_KEY}')](${probes < PROBES ? '' : this.#pulse})`
      return this.#inspector.send('Runtime.evaluate', { expression })
    }
    // This is answered at an interrupt too. It fails only if the thread has exited.
    const onAnswer = (): void => {
      if (probes < PROBES_WITHOUT_INSPECTOR) Atomics.store(words, INTERRUPT_AT, INTERRUPT_IDLE)
      else void this.#worker.terminate()
    }
    this.#worker.getHeapStatistics().then(onAnswer, () => {})
  }

  get #isInNativeCall(): boolean {
    return this.#inspector?.isAttached === true && Atomics.load(this.words, INTERRUPT_AT) === INTERRUPT_SENT
  }

  /** No event arrives during an exit, but Node gives a stopped thread an idle time of -1, or no times at all. */
  get #hasStopped(): boolean {
    const { idle, active } = this.#worker.performance.eventLoopUtilization()
    return idle < 0 || (idle === 0 && active === 0)
  }

  /** Node terminates all threads when their parent exits, for whatever reason. So those with an addon are ended first. */
  static #beforeNodeTerminates(): void {
    let left = [...running].filter(({ words }) => !barAddons(words))
    for (const thread of left) thread.end()
    const sleeper = new Int32Array(new SharedArrayBuffer(4))
    for (let waitedMs = 0, lookedMs = performance.now(); left.length > 0 && waitedMs < EXIT_MS_MAX;) {
      Atomics.wait(sleeper, 0, 0, EXIT_POLL_MS)
      left = left.filter((thread) => !thread.#hasStopped)
      if (performance.now() < lookedMs + LOOK_MS) continue
      lookedMs = performance.now()
      if (!left.some((thread) => thread.#isInNativeCall)) waitedMs += LOOK_MS
      for (const thread of left) thread.#look()
    }
    for (const thread of running) thread.#inspector?.close()
  }
}
