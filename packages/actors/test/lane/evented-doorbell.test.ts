import { once } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { describe, expect, it } from 'vitest'
import {
  blockUntilRung,
  EventedDoorbell,
  isSleeping,
  KeepAlive,
  ring,
  sleepUntilRung,
  type Waiter,
  waitWhile,
} from '#actors/runtime/lanes/doorbell.js'
import { countHeldTimers } from '../support/held-timers.js'
import { pretendWorkerThread } from '../support/interleave.js'

const BELL = 0
const WORK = 1

const newWords = (): Int32Array => new Int32Array(new SharedArrayBuffer(8))

/** Waits for `target` pieces of work, and counts its polls. */
class WorkWaiter implements Waiter {
  polls = 0
  readonly #words: Int32Array
  readonly #target: number
  readonly #onPoll: (polls: number) => void

  constructor(words: Int32Array, target: number, onPoll: (polls: number) => void = () => {}) {
    this.#words = words
    this.#target = target
    this.#onPoll = onPoll
  }

  poll(): boolean {
    this.#onPoll(++this.polls)
    return !this.isDone
  }

  get isDone(): boolean {
    return Atomics.load(this.#words, WORK) >= this.#target
  }
}

function work(words: Int32Array): void {
  Atomics.add(words, WORK, 1)
  ring(words, BELL)
}

/** Waits until all effects of a ring have run. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 3; turn++) await nextTurn()
}

describe('the doorbell of an event loop', () => {
  it('polls a waiter immediately and then each time it is rung until the waiter is done, and is armed only while there are waiters', async () => {
    const words = newWords()
    const bell = new EventedDoorbell(words, BELL)
    const waiter = new WorkWaiter(words, 2)
    bell.add(waiter)
    expect([waiter.polls, isSleeping(words, BELL)]).toEqual([1, true])
    work(words)
    await settle()
    expect([waiter.polls, isSleeping(words, BELL)]).toEqual([2, true])
    work(words)
    await settle()
    expect([waiter.polls, isSleeping(words, BELL)]).toEqual([3, false])
    work(words)
    await settle()
    expect(waiter.polls).toBe(3)
  })

  it('does not need to be rung for work from its own thread, and misses no work from other threads', async () => {
    const words = newWords()
    const bell = new EventedDoorbell(words, BELL)
    const waiter = new WorkWaiter(words, 3)
    bell.add(waiter)
    bell.serve(() => {
      expect(isSleeping(words, BELL)).toBe(false)
      // Another thread finds the owner awake, and does not ring.
      work(words)
      return true
    })
    expect([waiter.polls, isSleeping(words, BELL)]).toEqual([2, true])
    work(words)
    await settle()
    expect(waiter.polls).toBe(3)
    // The bell is rung, but the event loop has not yet reacted.
    work(words)
    bell.serve(() => true)
    expect(waiter.isDone).toBe(true)
    await settle()
    expect(isSleeping(words, BELL)).toBe(false)
  })

  it('is not armed for a waiter that has nothing to wait for', () => {
    const words = newWords()
    words[WORK] = 1
    const bell = new EventedDoorbell(words, BELL)
    bell.add(new WorkWaiter(words, 1))
    expect(isSleeping(words, BELL)).toBe(false)
  })

  it('misses no work that arrives between a ring and the next poll', async () => {
    const words = newWords()
    const bell = new EventedDoorbell(words, BELL)
    const waiter = new WorkWaiter(words, 3)
    bell.add(waiter)
    // The second and third calls see that the owner is awake, and do not ring.
    work(words)
    work(words)
    work(words)
    await settle()
    expect(waiter.isDone && !isSleeping(words, BELL)).toBe(true)
  })

  it('misses no work that arrives while it is being armed', async () => {
    const words = newWords()
    const bell = new EventedDoorbell(words, BELL)
    const waiter: WorkWaiter = new WorkWaiter(words, 1, (polls) => {
      // The work arrives after the poll that found nothing, and before the wait.
      if (polls === 1) queueMicrotask(() => work(words))
    })
    bell.add(waiter)
    await settle()
    expect([waiter.polls, isSleeping(words, BELL)]).toEqual([2, false])
  })

  it('accepts new waiters while armed, even from inside a poll', async () => {
    const words = newWords()
    const bell = new EventedDoorbell(words, BELL)
    const late = new WorkWaiter(words, 2)
    const first = new WorkWaiter(words, 1, (polls) => {
      if (polls === 2) bell.add(late)
    })
    bell.add(first)
    const second = new WorkWaiter(words, 1)
    bell.add(second)
    expect(second.polls).toBe(1)
    work(words)
    await settle()
    expect([first.polls, second.polls, late.isDone]).toEqual([2, 2, false])
    expect(late.polls).toBeGreaterThan(0)
    work(words)
    await settle()
    expect([late.isDone, isSleeping(words, BELL)]).toEqual([true, false])
  })

  it('polls a waiter that is known to wait only after a ring, even if that ring came first', async () => {
    const words = newWords()
    const bell = new EventedDoorbell(words, BELL)
    bell.listen({ poll: () => true })
    const timers = countHeldTimers()
    const [early, late] = [new WorkWaiter(words, 1), new WorkWaiter(words, 1)]
    bell.addWaiting(early)
    await settle()
    expect([early.polls, timers()]).toEqual([0, 1])
    work(words)
    bell.addWaiting(late)
    await settle()
    expect([early.polls, late.polls, timers()]).toEqual([1, 1, 0])
    bell.close()
  })

  it('polls a waiter that is known to wait at once if the doorbell is not armed, or is closed', () => {
    const words = newWords()
    const bell = new EventedDoorbell(words, BELL)
    // This ring finds the owner awake, and wakes nothing.
    work(words)
    const waiter = new WorkWaiter(words, 1)
    bell.addWaiting(waiter)
    expect([waiter.polls, isSleeping(words, BELL)]).toEqual([1, false])
    bell.listen({ poll: () => true })
    bell.close()
    bell.addWaiting(waiter)
    expect(waiter.polls).toBe(2)
  })

  it('notifies listeners each time it is rung, and holds no timer for them', async () => {
    const words = newWords()
    const timers = countHeldTimers()
    const bell = new EventedDoorbell(words, BELL)
    const listener = new WorkWaiter(words, 1)
    bell.listen(listener)
    for (let count = 1; count <= 3; count++) {
      work(words)
      await settle()
      expect(listener.polls).toBe(1 + count)
    }
    expect(timers()).toBe(0)
    bell.close()
    await settle()
    expect(isSleeping(words, BELL)).toBe(false)
  })

  it("removes a waiter while handling the same ring if a listener has completed that waiter's work", async () => {
    const words = newWords()
    const bell = new EventedDoorbell(words, BELL)
    let isOver = false
    bell.listen({
      poll() {
        isOver = Atomics.load(words, WORK) > 0
        return true
      },
    })
    let polls = 0
    bell.add({
      poll() {
        polls++
        return !isOver
      },
    })
    work(words)
    await nextTurn()
    await nextTurn()
    const last = polls
    work(words)
    await nextTurn()
    await nextTurn()
    expect(polls).toBe(last)
    bell.close()
  })

  it('keeps the event loop alive only while there are waiters', async () => {
    const words = newWords()
    const timers = countHeldTimers()
    const bell = new EventedDoorbell(words, BELL)
    bell.add(new WorkWaiter(words, 1))
    expect(timers()).toBe(1)
    work(words)
    await settle()
    expect(timers()).toBe(0)
  })

  it('polls every waiter one last time on close, and never afterwards', async () => {
    const words = newWords()
    const timers = countHeldTimers()
    const bell = new EventedDoorbell(words, BELL)
    const waiter = new WorkWaiter(words, 5)
    bell.add(waiter)
    bell.close()
    bell.close()
    expect([waiter.polls, timers(), isSleeping(words, BELL)]).toEqual([2, 0, false])
    work(words)
    await settle()
    expect(waiter.polls).toBe(2)
  })

  it('polls a waiter once if it is added after close', () => {
    const words = newWords()
    const bell = new EventedDoorbell(words, BELL)
    bell.close()
    const waiter = new WorkWaiter(words, 1)
    bell.add(waiter)
    bell.listen(waiter)
    expect([waiter.polls, isSleeping(words, BELL)]).toEqual([2, false])
  })

  it('can be closed from inside a poll, and holds no timer afterwards', async () => {
    const words = newWords()
    const timers = countHeldTimers()
    const bell = new EventedDoorbell(words, BELL)
    bell.add(
      new WorkWaiter(words, 9, (polls) => {
        if (polls === 2) bell.close()
      }),
    )
    work(words)
    await settle()
    expect([timers(), isSleeping(words, BELL)]).toEqual([0, false])
  })

  it('is armed again after its thread has blocked on it, whether it was rung or not', async () => {
    const restore = pretendWorkerThread()
    try {
      const words = newWords()
      const bell = new EventedDoorbell(words, BELL)
      const waiter = new WorkWaiter(words, 2)
      bell.add(waiter)
      blockUntilRung(words, BELL, () => false, 1)
      await settle()
      expect([waiter.polls, isSleeping(words, BELL)]).toEqual([2, true])
      blockUntilRung(words, BELL, () => true)
      await settle()
      expect([waiter.polls, isSleeping(words, BELL)]).toEqual([3, true])
      const worker = new Worker(new URL('../workers/ringer.js', import.meta.url), {
        workerData: { words, bell: BELL, work: WORK, rings: 2 },
      })
      while (Atomics.load(words, WORK) < 2) blockUntilRung(words, BELL, () => Atomics.load(words, WORK) === 2)
      await once(worker, 'exit')
      await settle()
      expect([waiter.isDone, isSleeping(words, BELL)]).toEqual([true, false])
    } finally {
      restore()
    }
  })
})

describe('the wait primitives other than the doorbell', () => {
  it('refuse to block the main thread', () => {
    const words = newWords()
    expect(() => sleepUntilRung(words, BELL, () => true)).toThrow('never blocks')
    expect(isSleeping(words, BELL)).toBe(false)
  })

  it('resolve immediately if the word has already changed', async () => {
    const words = newWords()
    words[WORK] = 3
    await waitWhile(words, WORK, 2)
  })

  it('use a single timer for nested KeepAlive holds', () => {
    const timers = countHeldTimers()
    const keepAlive = new KeepAlive()
    keepAlive.hold()
    keepAlive.hold()
    expect(timers()).toBe(1)
    keepAlive.release()
    expect(timers()).toBe(1)
    keepAlive.release()
    expect(timers()).toBe(0)
    keepAlive.hold()
    expect(timers()).toBe(1)
    keepAlive.close()
    expect(timers()).toBe(0)
  })
})
