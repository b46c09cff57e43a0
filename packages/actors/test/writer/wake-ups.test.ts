import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { WatermarkPublisher } from '#actors/log/commit/watermark-publisher.js'
import { isSleeping } from '#actors/runtime/lanes/doorbell.js'
import { CLIENT_DOORBELL_AT, clientAt, DOORBELL_SLEEPING } from '#actors/runtime/memory/layout.js'
import { pretendWorkerThread } from '../support/interleave.js'
import { replace } from '../support/replace.js'
import { OnePartition, type Sent } from './one-partition.js'

const DOORBELL = clientAt(0) + CLIENT_DOORBELL_AT

let restore: () => void
beforeAll(() => {
  restore = pretendWorkerThread()
})
afterAll(() => restore())

/** A partition whose segment holds all the appends of a test, so that the writer makes every sync itself. */
const roomy = (durability: 'disk' | 'os' = 'disk') => new OnePartition(durability, 1024)

describe("a producer's thread", () => {
  /** Returns a function that makes one append, and returns whether the thread was rung before the watermark was written. */
  function appending(partition: OnePartition): (wakesAtOnce?: boolean) => boolean {
    const { words } = partition.threads.memory
    const sleep = (): void => void Atomics.store(words, DOORBELL, DOORBELL_SLEEPING)
    let onFlush = (): void => {}
    onTestFinished(replace(WatermarkPublisher.prototype, 'flush', () => onFlush()))
    let offset = 0
    return (wakesAtOnce = false) => {
      const sent = partition.send(offset, 1)
      sleep()
      const atFlush: { isRung: boolean; outcome: Sent['outcome']; visible: number }[] = []
      onFlush = () => {
        partition.collect()
        const isRung = !isSleeping(words, DOORBELL)
        atFlush.push({ isRung, outcome: sent.outcome, visible: partition.shared.durableOffset })
        if (wakesAtOnce) sleep()
      }
      partition.threads.turn('writer')
      expect(atFlush).toMatchObject([{ outcome: undefined, visible: offset }])
      expect(isSleeping(words, DOORBELL)).toBe(false)
      partition.collect()
      expect(sent.outcome).toBe(offset++)
      return atFlush[0].isRung
    }
  }

  const countEarly = (appends: number, append: () => boolean): number =>
    Array.from({ length: appends }, append).filter(Boolean).length

  it('is rung before the watermark is written, and its append is acknowledged only afterwards', () => {
    const append = appending(roomy())
    expect(countEarly(50, () => append())).toBe(50)
  })

  it('is not rung before the sync', () => {
    const partition = roomy()
    const append = appending(partition)
    const asleep: boolean[] = []
    const action = (): void => {
      asleep.push(isSleeping(partition.threads.memory.words, DOORBELL))
      partition.disk.meanwhile = { calls: 0, action }
    }
    partition.disk.meanwhile = { calls: 0, action }
    expect(append()).toBe(true)
    expect(new Set(asleep)).toEqual(new Set([true]))
  })

  it('is not rung early without a sync', () => {
    expect(appending(roomy('os'))()).toBe(false)
  })

  it('is rung again if it wakes too soon, and is rarely rung early until that stops', () => {
    const append = appending(roomy())
    expect(countEarly(16, () => append(true))).toBe(16)
    expect(countEarly(160, () => append(true))).toBe(10)
    expect(countEarly(16, () => append())).toBe(1)
    expect(countEarly(50, () => append())).toBe(50)
  })
})

describe('a writer that has synced', () => {
  class Done extends Error {}
  /** A spin reads shared memory thousands of times, and a look before sleeping only a few times. */
  const SPIN_LOADS_MIN = 1000

  /** Runs the writer's loop, and returns how often it spun. A quick append arrives during the spin, and any other once the writer sleeps. */
  function countSpins(appends: number, isQuick: (append: number) => boolean): number {
    const partition = roomy()
    let [sent, loads, spins] = [0, 0, 0]
    const send = (): void => {
      partition.collect()
      expect(partition.shared.durableOffset).toBe(sent)
      if (sent === appends) throw new Done()
      partition.send(sent++, 1)
      loads = 0
    }
    const { load } = Atomics
    const countLoad = (words: Int32Array, at: number): number => {
      if (++loads === SPIN_LOADS_MIN) {
        spins++
        if (isQuick(sent)) send()
      }
      return load(words, at)
    }
    const restores = [replace(Atomics, 'load', countLoad as never), replace(Atomics, 'wait', send as never)]
    try {
      expect(() => partition.threads.runWriter()).toThrow(Done)
    } finally {
      for (const undo of restores) undo()
    }
    return spins
  }

  it('spins for every append while most arrive in time', () => {
    expect(countSpins(200, (append) => append % 4 !== 0)).toBe(200)
  })

  it('rarely spins while only a few arrive in time', () => {
    expect(countSpins(400, (append) => append % 5 === 0)).toBeLessThan(60)
  })

  it('spins again once they arrive in time', () => {
    expect(countSpins(300, (append) => append > 100)).toBeGreaterThan(200)
  })
})
