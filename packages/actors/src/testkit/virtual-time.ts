// Runs the package on a simulated clock. The test kit uses it, and so do the simulations of a cluster.

import type { Clock } from '@walrus-log/core'
import { endTurn } from '../log/client/turn.js'
import { thisMachine } from '../log/common/machine.js'
import { OWN_WAIT_MS } from '../runtime/lanes/doorbell.js'
import { replaceTimers, type Timers } from '../runtime/timers.js'

/** The clock and the random numbers of one simulated thread. */
export type VirtualThread = Pick<Clock, 'nowMs' | 'dateMs' | 'random' | 'after'>

/** The simulated thread that the running code belongs to, if any. */
type Running = () => VirtualThread | undefined

/** What `setTimeout`, `setInterval` and `setImmediate` return in a simulated thread. */
class VirtualTimer {
  #next: { cancel(): void }

  constructor(thread: VirtualThread, ms: number, action: () => void, isRepeated: boolean) {
    const fire = (): void => {
      if (isRepeated) this.#next = thread.after(ms, fire)
      action()
    }
    this.#next = thread.after(ms, fire)
  }

  cancel(): void {
    this.#next.cancel()
  }

  ref(): this {
    return this
  }

  unref(): this {
    return this
  }
}

type Waits = Pick<typeof Atomics, 'waitAsync' | 'notify'>
type Start = (action: (...args: unknown[]) => void, ...rest: unknown[]) => unknown

function virtualTimers(real: Timers, running: Running): Timers {
  const delayed =
    (start: unknown, isRepeated: boolean): Start =>
    (action, ms, ...args) => {
      const thread = running()
      if (thread === undefined) return (start as Start)(action, ms, ...args)
      // Node truncates the delay, and waits at least one millisecond.
      return new VirtualTimer(thread, Math.max(Math.trunc(Number(ms)) || 1, 1), () => action(...args), isRepeated)
    }
  const immediate: Start = (action, ...args) => {
    const thread = running()
    if (thread === undefined) return (real.setImmediate as Start)(action, ...args)
    // Skip the immediate that only ends the turn, because the simulation already ends the turn between events.
    return action === endTurn ? undefined : new VirtualTimer(thread, 0, () => action(...args), false)
  }
  const clear = (clearReal: (timer: never) => void) => (timer: unknown) =>
    timer instanceof VirtualTimer ? timer.cancel() : clearReal(timer as never)
  return {
    setTimeout: delayed(real.setTimeout, false),
    setInterval: delayed(real.setInterval, true),
    setImmediate: immediate,
    clearTimeout: clear(real.clearTimeout),
    clearInterval: clear(real.clearInterval),
    clearImmediate: clear(real.clearImmediate),
    performance: {
      now: () => running()?.nowMs() ?? real.performance.now(),
      get startMs() {
        return running() === undefined ? real.performance.startMs : 0
      },
    },
  } as unknown as Timers
}

/** Virtual `Atomics.waitAsync` and `Atomics.notify`. A notified thread wakes in a separate event. */
function virtualAtomics({ waitAsync, notify }: Waits, running: Running): Waits {
  const sleepers = new WeakMap<ArrayBufferLike, Map<number, (() => void)[]>>()
  return {
    waitAsync(words: Int32Array, at: number, value: number, timeoutMs?: number) {
      const thread = running()
      // Other code waits for a real thread, as Node's loader does for its module hooks.
      if (thread === undefined || !Object.is(timeoutMs, OWN_WAIT_MS) || words[at] !== value)
        return waitAsync(words, at, value, timeoutMs)
      const byWord = sleepers.getOrInsertComputed(words.buffer, () => new Map<number, (() => void)[]>())
      const woken = new Promise<'ok'>((resolve) => {
        byWord.set(at, [...(byWord.get(at) ?? []), () => thread.after(0, () => resolve('ok'))])
      })
      return { async: true, value: woken }
    },
    notify(words: Int32Array, at: number, count?: number) {
      const byWord = sleepers.get(words.buffer)
      if (byWord === undefined) return notify(words, at, count)
      const wakes = byWord.get(at) ?? []
      byWord.delete(at)
      for (const wake of wakes) wake()
      return wakes.length
    },
  } as Waits
}

/**
 * Makes the package's timers, `Date.now`, random numbers and waits on shared memory follow the running thread. Code that runs outside a simulated
 * thread still gets the real ones. Returns the function that undoes this.
 */
export function installVirtualTime(running: Running, realms = [globalThis]): () => void {
  // A test framework may replace the globals in the meantime.
  const originals = realms.map(({ Date: dates, Math: math }) => ({ dates, math, now: dates.now, random: math.random }))
  const { random: machineRandom } = thisMachine
  const { waitAsync, notify } = Atomics
  const real = replaceTimers({} as Timers)
  replaceTimers(virtualTimers(real, running))
  for (const { dates, math, now, random } of originals) {
    dates.now = () => running()?.dateMs() ?? now()
    math.random = () => running()?.random() ?? random()
  }
  thisMachine.random = () => running()?.random() ?? machineRandom()
  Object.assign(Atomics, virtualAtomics(Atomics, running))
  return () => {
    replaceTimers(real)
    for (const { dates, math, now, random } of originals) {
      dates.now = now
      math.random = random
    }
    thisMachine.random = machineRandom
    Object.assign(Atomics, { waitAsync, notify })
  }
}
