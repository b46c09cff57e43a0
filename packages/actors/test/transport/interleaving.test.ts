import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ring, sleepUntilRung } from '#actors/runtime/lanes/doorbell.js'
import { setBit } from '#actors/runtime/memory/slot-bits.js'
import { enter } from '#actors/system/threads/thread-numbers.js'
import { ActorMemory } from '#actors/system/transport/actor-memory.js'
import {
  LANE_WANTS_ROOM_AT,
  THREAD_ENDED,
  THREAD_RUNNING,
  THREAD_STATE_AT,
  threadAt,
} from '#actors/system/transport/layout.js'
import { addBegun, Credit } from '#actors/system/transport/mailbox-backpressure.js'
import { cancelWakeAtHead, isWakeRequested, requestWakeAtHead } from '#actors/system/transport/room.js'
import { explore, pretendWorkerThread } from '../support/interleave.js'

let restore: () => void
beforeAll(() => {
  restore = pretendWorkerThread()
})
afterAll(() => restore())

// A minimal layout for one lane and one receiving actor. The lane's own words are at 0 to 5, as in a real lane record.
const TAIL = 0
const HEAD = 8
const SENDER_BELL = 9
const ROOM = 10
const CELL = 14
const WORDS = 16

const BYTES = 8

/** As in `LaneTransport`: the bits identify the lane, and the doorbell signals that there is work. */
function show(words: Int32Array, bitsAt: number, bellAt: number): void {
  setBit(words, bitsAt, 0)
  ring(words, bellAt)
}

function take(words: Int32Array, bitsAt: number): boolean {
  return Atomics.load(words, bitsAt) !== 0 && Atomics.exchange(words, bitsAt, 0) !== 0
}

/** The receiver's doorbell is not under test, so the receiver waits on the tail directly. */
function publish(words: Int32Array): void {
  Atomics.add(words, TAIL, 1)
  Atomics.notify(words, TAIL)
}

function waitForTail(words: Int32Array, seen: number): number {
  Atomics.wait(words, TAIL, seen)
  return Atomics.load(words, TAIL)
}

describe('credit-based flow control, under every interleaving', () => {
  const send = (words: Int32Array, count: number, credits: number, rechecks: boolean) => (): void => {
    const credit = new Credit(0, 1, credits * BYTES, 0, CELL, words)
    for (let sent = 0; sent < count; sent++) {
      credit.refusedBytes = BYTES
      while (!credit.takes(BYTES)) {
        credit.want()
        if (rechecks && credit.takes(BYTES)) break
        sleepUntilRung(words, SENDER_BELL, () => Atomics.load(words, ROOM) !== 0)
        take(words, ROOM)
      }
      credit.cancelWant()
      credit.sent += BYTES
      publish(words)
    }
  }
  const receive = (words: Int32Array, count: number) => (): void => {
    for (let begun = 0; begun < count;) {
      const tail = waitForTail(words, begun)
      for (; begun < tail; begun++) if (addBegun(words, CELL, BYTES)) show(words, ROOM, SENDER_BELL)
    }
  }
  const sides = (words: Int32Array, count: number, credits: number, rechecks = true) => [
    { name: 'sender', run: send(words, count, credits, rechecks) },
    { name: 'receiver', run: receive(words, count) },
  ]

  it.each([
    { count: 2, credits: 1 },
    { count: 3, credits: 2 },
  ])('wakes a waiting sender: $count messages, at most $credits in flight', ({ count, credits }) => {
    const words = new Int32Array(WORDS)
    const states = explore({
      sides: sides(words, count, credits),
      words: [words],
      always: () => expect(words[TAIL] * BYTES - words[CELL]).toBeLessThanOrEqual(credits * BYTES),
      atEnd: () => expect(words[CELL]).toBe(count * BYTES),
    })
    expect(states).toBeGreaterThan(500)
  })

  it('loses a wake-up if the sender does not recheck (a deliberate bug)', () => {
    const words = new Int32Array(WORDS)
    expect(() => explore({ sides: sides(words, 2, 1, false), words: [words] })).toThrow('a wake-up is lost')
  })
})

describe('the wait for lane space, under every interleaving', () => {
  const RING = 2
  const free = (words: Int32Array): number => RING - (words[TAIL] - Atomics.load(words, HEAD))

  const send = (words: Int32Array, count: number, rechecks: boolean) => (): void => {
    for (let sent = 0; sent < count; sent++) {
      while (RING - (sent - Atomics.load(words, HEAD)) < 1) {
        requestWakeAtHead(words, 0, sent - RING / 2)
        if (rechecks && RING - (sent - Atomics.load(words, HEAD)) >= 1) break
        sleepUntilRung(words, SENDER_BELL, () => Atomics.load(words, ROOM) !== 0)
        take(words, ROOM)
      }
      cancelWakeAtHead(words, 0)
      publish(words)
    }
  }
  const receive = (words: Int32Array, count: number) => (): void => {
    for (let head = 0; head < count;) {
      head = waitForTail(words, head)
      Atomics.store(words, HEAD, head)
      if (isWakeRequested(words, 0, head)) show(words, ROOM, SENDER_BELL)
    }
  }
  const sides = (words: Int32Array, count: number, rechecks = true) => [
    { name: 'sender', run: send(words, count, rechecks) },
    { name: 'receiver', run: receive(words, count) },
  ]

  it('wakes a sender that found the lane full', () => {
    const words = new Int32Array(WORDS)
    const states = explore({
      sides: sides(words, 3),
      words: [words],
      always: () => expect(free(words)).toBeGreaterThanOrEqual(0),
      atEnd: () => {
        expect(words[HEAD]).toBe(3)
        expect(words[LANE_WANTS_ROOM_AT]).toBe(0)
      },
    })
    expect(states).toBeGreaterThan(500)
  })

  it('loses a wake-up if the sender does not recheck (a deliberate bug)', () => {
    const words = new Int32Array(WORDS)
    expect(() => explore({ sides: sides(words, 3, false), words: [words] })).toThrow('a wake-up is lost')
  })
})

describe('a replacement thread, under every interleaving', () => {
  /** An otherwise unused header word. It holds the last incarnation whose end was reported to the sender. */
  const REPORTED = 20
  const memoryOf = (): ActorMemory => {
    const memory = new ActorMemory({
      control: new SharedArrayBuffer((threadAt(1) + 1) * 4),
      arena: new SharedArrayBuffer(8),
    })
    memory.words[threadAt(0) + THREAD_STATE_AT] = THREAD_RUNNING
    memory.words[threadAt(0) + 1] = 1
    return memory
  }
  const replace = (memory: ActorMemory) => (): void => {
    Atomics.store(memory.words, threadAt(0) + THREAD_STATE_AT, THREAD_ENDED)
    Atomics.store(memory.words, REPORTED, 1)
    enter(memory, 0)
  }
  const open = (memory: ActorMemory, isStateFirst: boolean) => (): [number, number | undefined] => {
    const reported = Atomics.load(memory.words, REPORTED)
    if (isStateFirst) return [reported, memory.isUp(0) ? memory.lifeOf(0) : undefined]
    const life = memory.lifeOf(0)
    return [reported, memory.isUp(0) ? life : undefined]
  }
  const search = (isStateFirst: boolean): void => {
    const memory = memoryOf()
    explore({
      sides: [
        { name: 'thread 0', run: replace(memory) },
        { name: 'sender', run: open(memory, isStateFirst) },
      ],
      words: [memory.words],
      atEnd: ([, opened]) => {
        const [reported, life] = opened as [number, number | undefined]
        // The sender must not use an incarnation whose end was already reported, because those messages would never be counted.
        if (life !== undefined) expect(life).toBeGreaterThan(reported)
      },
    })
  }

  it('is identified correctly by senders that read its state first', () => search(true))

  it('is mistaken for the dead thread by senders that read its incarnation first (a deliberate bug)', () => {
    expect(() => search(false)).toThrow('to be greater than')
  })
})
