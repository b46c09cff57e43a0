import { describe, expect, it } from 'vitest'
import type { Action } from '../model/commands.js'
import { runActions } from '../model/run-model.js'
import { strideOf, timesOf } from '../support/stride.js'

/** The number of power failure outcomes to try. */
const SEEDS = 20
/** In stories with several crash points, each point tries only every nth seed, and each starts at a different seed. */
const STRIDE = strideOf(5)

/** The number of random bit flips to try. */
const DAMAGES = timesOf(5, 20)

/** Runs a story with several seeds for each value of `calls` from 0 to `end - 1`. */
function everyTime(end: number, story: (calls: number) => Action[], seeds = SEEDS): void {
  const stride = end === 1 ? 1 : STRIDE
  for (let calls = 0; calls < end; calls++) {
    for (let seed = calls % stride; seed < seeds; seed += stride) {
      expect(() => runActions(story(calls), seed, () => {}), `calls ${calls}, seed ${seed}`).not.toThrow()
    }
  }
}

describe('in scenarios that once exposed bugs, a log', () => {
  it('never brings back records removed by an interrupted truncation, once it has reopened without them', () => {
    everyTime(8, (calls) => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: true, segmentEntries: 2 },
      { type: 'append', topic: 0, records: 1, bytes: 0, time: 0 },
      // This starts a second segment, which makes the first one's directory entry durable.
      { type: 'append', topic: 0, records: 2, bytes: 0, time: 0 },
      { type: 'write back' },
      { type: 'die after', calls, isPowerLost: false },
      { type: 'take back', topic: 0 },
      // The files appear removed, but the removal may not be durable.
      { type: 'lose power', mode: 'strict' },
    ])
  })

  it('can be backed up after a power failure lost trimmed, unsynced records', () => {
    const story: Action[] = [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 4 },
      { type: 'append', topic: 0, records: 4, bytes: 961, time: 0 },
      { type: 'append', topic: 0, records: 3, bytes: 257, time: 0 },
      { type: 'open name', topic: 0, name: 1 },
      { type: 'back up', steps: 0, meanwhile: { type: 'trim', topic: 0, part: 501 } },
      { type: 'send', topic: 0, name: 1, records: 1 },
      { type: 'lose power', mode: 'strict' },
      { type: 'back up', steps: 0 },
    ]
    for (const seed of [-679_406_945, ...Array(timesOf(12, 40)).keys()])
      expect(() => runActions(story, seed, () => {}), `seed ${seed}`).not.toThrow()
  })

  it('opens, trims and accepts appends when the disk has no room for indexes', () => {
    everyTime(1, () => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 2 },
      { type: 'fill', bytes: 312 },
      { type: 'append segments', topic: 0, segments: 2, records: 1, key: 0 },
      { type: 'trim', topic: 0, part: 667 },
      { type: 'append segments', topic: 0, segments: 2, records: 1, key: 0 },
      { type: 'kill', mode: 'strict' },
    ])
  })

  it('opens in strict mode after a trim and a repair that lost the producer state', () => {
    everyTime(1, () => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 2 },
      { type: 'open name', topic: 0, name: 0 },
      { type: 'append segments', topic: 0, segments: 2, records: 1, key: 0 },
      { type: 'trim', topic: 0, part: 334 },
      ...Array.from({ length: DAMAGES }, () => ({ type: 'damage', topic: 0, repair: 'cut', dieAfter: 0 }) as const),
    ])
  })

  it('can be reopened repeatedly if a trim survived a power failure but no segment did', () => {
    everyTime(1, () => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 9 },
      { type: 'open name', topic: 0, name: 0 },
      { type: 'append', topic: 0, records: 1, bytes: 0, time: 0 },
      { type: 'trim', topic: 0, part: 1000 },
      { type: 'lose power', mode: 'strict' },
      { type: 'append', topic: 0, records: 1, bytes: 0, time: 0 },
      { type: 'sync', topic: 0 },
      { type: 'close', mode: 'strict' },
      { type: 'open name', topic: 0, name: 0 },
      { type: 'send', topic: 0, name: 0, records: 1 },
      { type: 'sync', topic: 0 },
      { type: 'kill', mode: 'strict' },
    ])
  })

  it('keeps the producer state if a power failure loses all segments after a trim', () => {
    everyTime(1, () => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 2 },
      { type: 'open name', topic: 0, name: 0 },
      { type: 'send', topic: 0, name: 0, records: 1 },
      { type: 'close', mode: 'strict' },
      { type: 'append', topic: 0, records: 2, bytes: 0, time: 0, key: 0 },
      { type: 'append', topic: 0, records: 1, bytes: 0, time: 0, key: 0 },
      { type: 'trim', topic: 0, part: 201 },
      { type: 'lose power', mode: 'strict' },
    ])
  })

  it('keeps the producer state if a power failure loses the unsealed segments after a trim', () => {
    everyTime(1, () => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 2 },
      { type: 'open name', topic: 0, name: 0 },
      { type: 'send', topic: 0, name: 0, records: 2 },
      { type: 'append', topic: 0, records: 2, bytes: 0, time: 0 },
      { type: 'append', topic: 0, records: 1, bytes: 0, time: 0 },
      { type: 'seal', topic: 0 },
      { type: 'trim', topic: 0, part: 501 },
      { type: 'lose power', mode: 'strict' },
    ])
  })

  it('recovers consistently if a power failure loses everything after the trimmed segments', () => {
    for (const records of [1, 2]) {
      everyTime(1, () => [
        { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 2 },
        { type: 'open name', topic: 0, name: 0 },
        { type: 'send', topic: 0, name: 0, records },
        { type: 'append', topic: 0, records: 2, bytes: 50, time: 0 },
        { type: 'append', topic: 0, records: 1, bytes: 640, time: 0 },
        { type: 'trim', topic: 0, part: 903 },
        { type: 'append', topic: 0, records: 2, bytes: 30, time: 0 },
      ])
    }
  })

  it('that has a named producer opens in strict mode after a repair of a trimmed segment whose header was lost', () => {
    everyTime(1, () => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 3 },
      { type: 'open name', topic: 0, name: 0 },
      { type: 'append', topic: 0, records: 2, bytes: 35, time: 0 },
      { type: 'append', topic: 0, records: 3, bytes: 11, time: 0 },
      { type: 'trim', topic: 0, part: 772 },
    ])
  })

  it('opens in strict mode after a crash at any disk call of an append, followed by a trim of all full segments', () => {
    everyTime(24, (calls) => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 2 },
      { type: 'open name', topic: 0, name: 0 },
      { type: 'append segments', topic: 0, segments: 2, records: 1, key: 0 },
      { type: 'append', topic: 0, records: 1, bytes: 0, time: 0, key: 0 },
      { type: 'die after', calls, isPowerLost: true },
      { type: 'append', topic: 0, records: 1, bytes: 209, time: 0 },
      { type: 'trim', topic: 0, part: 401 },
      { type: 'append segments', topic: 0, segments: 2, records: 1, key: 0 },
    ])
  })

  it('detects corruption in a producers file whose segment was trimmed before a power failure', () => {
    everyTime(
      14,
      (calls) => [
        { type: 'create', topic: 0, partitions: 1, isPowerSafe: true, segmentEntries: 2 },
        { type: 'open name', topic: 0, name: 0 },
        { type: 'append segments', topic: 0, segments: 4, records: 1, key: 0 },
        { type: 'die after', calls, isPowerLost: true },
        { type: 'trim', topic: 0, part: 601 },
        ...Array.from({ length: 4 }, () => ({ type: 'damage', topic: 0, repair: 'cut', dieAfter: 0 }) as const),
      ],
      5,
    )
  })

  it('opens in strict mode if a repair dies while fixing the index of the only segment left by a trim', () => {
    everyTime(16, (dieAfter) => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 2 },
      { type: 'open name', topic: 0, name: 0 },
      { type: 'append', topic: 0, records: 1, bytes: 0, time: 0 },
      // Die while creating the third segment.
      { type: 'die after', calls: 9, isPowerLost: false },
      { type: 'append segments', topic: 0, segments: 2, records: 1, key: 0 },
      { type: 'trim', topic: 0, part: 501 },
      { type: 'damage', topic: 0, repair: 'cut', dieAfter },
    ])
  })

  it('that has a named producer opens in strict mode if a repair dies just after accepting a gap', () => {
    for (let dieAfter = 0; dieAfter < 16; dieAfter++) {
      const story: Action[] = [
        { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 2 },
        { type: 'open name', topic: 0, name: 0 },
        { type: 'append', topic: 0, records: 1, bytes: 0, time: 0 },
        { type: 'append', topic: 0, records: 1, bytes: 28, time: 0 },
        { type: 'damage', topic: 0, repair: 'skip', dieAfter },
      ]
      // The first seed puts the damage in a batch. With the others it may be anywhere.
      for (const seed of [1_215_419_112, 1, 2, 3]) expect(() => runActions(story, seed, () => {})).not.toThrow()
    }
  })

  it('opens in strict mode after a trim and a repair that dies at any call and is rerun', () => {
    everyTime(
      40,
      (calls) => [
        { type: 'create', topic: 0, partitions: 1, isPowerSafe: true, segmentEntries: 2 },
        { type: 'open name', topic: 0, name: 0 },
        { type: 'append segments', topic: 0, segments: 2, records: 1, key: 0 },
        { type: 'trim', topic: 0, part: 334 },
        { type: 'damage', topic: 0, repair: 'cut', dieAfter: calls },
      ],
      5,
    )
  })
})
