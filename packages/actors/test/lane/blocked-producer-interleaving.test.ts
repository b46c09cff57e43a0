import { afterAll, beforeAll, expect, it } from 'vitest'
import { ringLaneProducer } from '#actors/log/lanes/writer-lane.js'
import { blockUntilRung, ringIfWanted } from '#actors/runtime/lanes/doorbell.js'
import {
  CLIENT_BLOCKED_FOR_AT,
  CLIENT_DOORBELL_AT,
  CLIENT_WORDS,
  clientAt,
  DOORBELL_AWAKE,
} from '#actors/runtime/memory/layout.js'
import { explore, pretendWorkerThread } from '../support/interleave.js'

const CLIENT = 0
const OWN_LANE = 0
const OTHER_LANE = 1
const BELL = clientAt(CLIENT) + CLIENT_DOORBELL_AT
const BLOCKED_FOR = clientAt(CLIENT) + CLIENT_BLOCKED_FOR_AT
/** The index of the per-lane counters that record how often each lane's writer has freed space. */
const ROOM = clientAt(CLIENT) + CLIENT_WORDS

let restore: () => void
beforeAll(() => {
  restore = pretendWorkerThread()
})
afterAll(() => restore())

function memory(): { words: Int32Array; explored: Int32Array } {
  const words = new Int32Array(ROOM + 2)
  return { words, explored: words.subarray(clientAt(CLIENT)) }
}

/** Models a writer that releases a lane `times` times. */
const release = (words: Int32Array, lane: number, times: number) => (): void => {
  for (let time = 0; time < times; time++) {
    Atomics.add(words, ROOM + lane, 1)
    ringLaneProducer(words, CLIENT, lane)
  }
}

/** Models `Producer.waitForRoom`, waiting for `times` releases of a lane. */
const block = (words: Int32Array, lane: number, times: number) => (): void => {
  for (let seen = 0; seen < times; seen++) {
    const hasRoom = (): boolean => Atomics.load(words, ROOM + lane) > seen
    while (!hasRoom()) {
      Atomics.store(words, BLOCKED_FOR, lane + 1)
      blockUntilRung(words, BELL, hasRoom)
      Atomics.store(words, BLOCKED_FOR, 0)
    }
  }
}

it("a blocked producer is woken when its lane has space, even if another lane's writer also rings its doorbell", () => {
  const { words, explored } = memory()
  const states = explore({
    sides: [
      { name: 'producer', run: block(words, OWN_LANE, 1) },
      { name: 'writer', run: release(words, OWN_LANE, 1) },
      { name: 'other writer', run: release(words, OTHER_LANE, 1) },
    ],
    words: [explored],
    atEnd: () => {
      expect(words[BELL]).toBe(DOORBELL_AWAKE)
      expect(words[BLOCKED_FOR]).toBe(0)
    },
  })
  expect(states).toBeGreaterThan(300)
})

it('a producer that blocks first on one lane and then on another is woken both times when the same writer frees space in both', () => {
  const { words, explored } = memory()
  explore({
    sides: [
      {
        name: 'producer',
        run: () => {
          block(words, OWN_LANE, 2)()
          block(words, OTHER_LANE, 1)()
        },
      },
      {
        name: 'writer',
        run: () => {
          release(words, OTHER_LANE, 1)()
          release(words, OWN_LANE, 2)()
        },
      },
    ],
    words: [explored],
  })
})

it('a producer that is rung early is woken again when its lane has advanced', () => {
  const { words, explored } = memory()
  const ringEarly = (): void => {
    ringLaneProducer(words, CLIENT, OWN_LANE)
    release(words, OWN_LANE, 1)()
  }
  explore({
    sides: [
      { name: 'producer', run: block(words, OWN_LANE, 1) },
      { name: 'writer', run: ringEarly },
    ],
    words: [explored],
    atEnd: () => expect(words[BELL]).toBe(DOORBELL_AWAKE),
  })
})

it('a producer that is blocked on one lane is not woken when another lane has space', () => {
  const { words, explored } = memory()
  const ends = () =>
    explore({
      sides: [
        { name: 'producer', run: block(words, OWN_LANE, 1) },
        { name: 'other writer', run: release(words, OTHER_LANE, 1) },
      ],
      words: [explored],
    })
  expect(ends).toThrow('a wake-up is lost')
})

it('the interleaving search finds a lost wake-up if the producer announces that it will sleep before it records which lane it is waiting for', () => {
  const { words, explored } = memory()
  // The previous wait was for the other lane.
  words[BLOCKED_FOR] = OTHER_LANE + 1
  const tooLate = (): void => {
    const hasRoom = (): boolean => Atomics.load(words, ROOM + OWN_LANE) > 0
    const recheck = (): boolean => {
      const has = hasRoom()
      Atomics.store(words, BLOCKED_FOR, OWN_LANE + 1)
      return has
    }
    while (!hasRoom()) blockUntilRung(words, BELL, recheck)
  }
  const wrong = {
    sides: [
      { name: 'producer', run: tooLate },
      { name: 'writer', run: release(words, OWN_LANE, 1) },
    ],
    words: [explored],
  }
  expect(() => explore(wrong)).toThrow('a wake-up is lost')
})

it('the interleaving search finds a lost wake-up if the writer checks for a blocked producer before it publishes the freed space', () => {
  const { words, explored } = memory()
  const tooEarly = (): void => {
    ringIfWanted(words, BELL, BLOCKED_FOR, OWN_LANE + 1)
    Atomics.add(words, ROOM + OWN_LANE, 1)
  }
  const wrong = {
    sides: [
      { name: 'producer', run: block(words, OWN_LANE, 1) },
      { name: 'writer', run: tooEarly },
    ],
    words: [explored],
  }
  expect(() => explore(wrong)).toThrow('a wake-up is lost')
})
