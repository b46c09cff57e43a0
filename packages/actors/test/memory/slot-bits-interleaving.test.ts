import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ring, sleepUntilRung } from '#actors/runtime/lanes/doorbell.js'
import { SlotBits, setBit } from '#actors/runtime/memory/slot-bits.js'
import { explore, pretendWorkerThread } from '../support/interleave.js'

const BELL = 0
const BITS = 1
/** The work counters of two slots whose bits share a word. */
const WORK = 2
const WORDS = 4

let restore: () => void
beforeAll(() => {
  restore = pretendWorkerThread()
})
afterAll(() => restore())

/** Publishes work for a slot, then sets the slot's bit and rings the doorbell. */
function publish(words: Int32Array, slot: number): void {
  Atomics.add(words, WORK + slot, 1)
  setBit(words, BITS, slot)
  ring(words, BELL)
}

/** Reads the slots whose bits are set until it has seen `total` pieces of work. Sleeps while no bit is set. */
function consume(words: Int32Array, total: number): number[] {
  const bits = new SlotBits(words, BITS)
  bits.include(1)
  const seen = [0, 0]
  const see = (slot: number): void => {
    seen[slot] = Atomics.load(words, WORK + slot)
  }
  while (seen[0] + seen[1] < total) if (!bits.take(see)) sleepUntilRung(words, BELL, () => bits.hasAny)
  return seen
}

describe('slot bits, under every interleaving', () => {
  it('let the reader find all work, even if the setter skips a bit that is already set', () => {
    const words = new Int32Array(WORDS)
    const twice = (): void => {
      publish(words, 0)
      publish(words, 0)
    }
    const states = explore({
      sides: [
        { name: 'setter', run: twice },
        { name: 'taker', run: () => consume(words, 2) },
      ],
      words: [words],
      atEnd: ([, seen]) => expect(seen).toEqual([2, 0]),
    })
    expect(states).toBeGreaterThan(500)
  })

  it('let the reader find the work of two threads whose bits share a word', () => {
    const words = new Int32Array(WORDS)
    explore({
      sides: [
        { name: 'first setter', run: () => publish(words, 0) },
        { name: 'second setter', run: () => publish(words, 1) },
        { name: 'taker', run: () => consume(words, 2) },
      ],
      words: [words],
      atEnd: ([, , seen]) => expect(seen).toEqual([1, 1]),
    })
  })

  it('stay set until a polling reader has seen all the work', () => {
    const words = new Int32Array(WORDS)
    const pass = (): number => {
      const bits = new SlotBits(words, BITS)
      bits.include(0)
      let seen = 0
      for (let count = 0; count < 2; count++) bits.take(() => (seen = Atomics.load(words, WORK)))
      return seen
    }
    const twice = (): void => {
      for (let count = 0; count < 2; count++) {
        Atomics.add(words, WORK, 1)
        setBit(words, BITS, 0)
      }
    }
    const ends = new Set<unknown>()
    explore({
      sides: [
        { name: 'setter', run: twice },
        { name: 'taker', run: pass },
      ],
      words: [words],
      atEnd: ([, seen]) => {
        ends.add(seen)
        if (seen !== 2) expect(words[BITS]).toBe(1)
      },
    })
    expect(ends).toEqual(new Set([0, 1, 2]))
  })

  it('lose work if the bit is set before the work is published (a deliberate bug)', () => {
    const words = new Int32Array(WORDS)
    const tooEarly = (): void => {
      setBit(words, BITS, 0)
      ring(words, BELL)
      Atomics.add(words, WORK, 1)
    }
    const wrong = {
      sides: [
        { name: 'setter', run: tooEarly },
        { name: 'taker', run: () => consume(words, 1) },
      ],
      words: [words],
    }
    expect(() => explore(wrong)).toThrow('a wake-up is lost')
  })
})
