import { describe, expect, it } from 'vitest'
import type { Action } from '../model/commands.js'
import { runActions } from '../model/run-model.js'
import { strideOf, timesOf } from '../support/stride.js'

/** Whatever a loss of power leaves, as far as so many seeds tell. */
const SEEDS = 20
/** Where there are several numbers of calls, one of so many seeds is tried, and others with the next number. */
const STRIDE = strideOf(5)

/** Each is a bit anywhere in the files. */
const DAMAGES = timesOf(5, 20)

/** Runs a story with seeds, and with each number from 0 on until `end` as its `calls`. */
function everyTime(end: number, story: (calls: number) => Action[], seeds = SEEDS): void {
  const stride = end === 1 ? 1 : STRIDE
  for (let calls = 0; calls < end; calls++) {
    for (let seed = calls % stride; seed < seeds; seed += stride) {
      expect(() => runActions(story(calls), seed, () => {}), `calls ${calls}, seed ${seed}`).not.toThrow()
    }
  }
}

describe('a log in a story that once broke a promise', () => {
  it('does not bring back what a process cut as it died, once the next one has opened without it', () => {
    everyTime(8, (calls) => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: true, segmentEntries: 2 },
      { type: 'append', topic: 0, records: 1, bytes: 0, time: 0 },
      // In a second segment, so that the name of the first is durable.
      { type: 'append', topic: 0, records: 2, bytes: 0, time: 0 },
      { type: 'write back' },
      { type: 'die after', calls, isPowerLost: false },
      { type: 'take back', topic: 0 },
      // The files are gone for who looks, and the disk may have them still.
      { type: 'lose power', mode: 'strict' },
    ])
  })

  it('can be backed up where a loss of power has taken what was forgotten and not synced', () => {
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

  it('opens, trims and goes on where the disk has no room for the indexes of full segments', () => {
    everyTime(1, () => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 2 },
      { type: 'fill', bytes: 312 },
      { type: 'append segments', topic: 0, segments: 2, records: 1, key: 0 },
      { type: 'trim', topic: 0, part: 667 },
      { type: 'append segments', topic: 0, segments: 2, records: 1, key: 0 },
      { type: 'kill', mode: 'strict' },
    ])
  })

  it('opens strictly after a repair that has lost how far names came, behind a trim', () => {
    everyTime(1, () => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 2 },
      { type: 'open name', topic: 0, name: 0 },
      { type: 'append segments', topic: 0, segments: 2, records: 1, key: 0 },
      { type: 'trim', topic: 0, part: 334 },
      ...Array.from({ length: DAMAGES }, () => ({ type: 'damage', topic: 0, repair: 'cut', dieAfter: 0 }) as const),
    ])
  })

  it('opens again and again where a trim was kept, and no segment of what a name had sent', () => {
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

  it('still knows how far names came where power takes all segments behind a trim', () => {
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

  it('still knows how far names came where power takes what was not sealed behind a trim', () => {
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

  it('finds again what it has found where power takes all that stood behind forgotten segments', () => {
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

  it('opens strictly after a mending open that lost the header of a forgotten segment names had written to', () => {
    everyTime(1, () => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 3 },
      { type: 'open name', topic: 0, name: 0 },
      { type: 'append', topic: 0, records: 2, bytes: 35, time: 0 },
      { type: 'append', topic: 0, records: 3, bytes: 11, time: 0 },
      { type: 'trim', topic: 0, part: 772 },
    ])
  })

  it('opens strictly after a trim of all full segments, whatever an append then dies at', () => {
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

  it('sees damage in a file of producers whose segment a trim took before power went', () => {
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

  it('opens strictly after a repair that dies with the index of the only segment that a trim has left', () => {
    everyTime(16, (dieAfter) => [
      { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 2 },
      { type: 'open name', topic: 0, name: 0 },
      { type: 'append', topic: 0, records: 1, bytes: 0, time: 0 },
      // As it makes the third segment.
      { type: 'die after', calls: 9, isPowerLost: false },
      { type: 'append segments', topic: 0, segments: 2, records: 1, key: 0 },
      { type: 'trim', topic: 0, part: 501 },
      { type: 'damage', topic: 0, repair: 'cut', dieAfter },
    ])
  })

  it('opens strictly after a repair that dies behind the gap that it accepted, where a name had written', () => {
    for (let dieAfter = 0; dieAfter < 16; dieAfter++) {
      const story: Action[] = [
        { type: 'create', topic: 0, partitions: 1, isPowerSafe: false, segmentEntries: 2 },
        { type: 'open name', topic: 0, name: 0 },
        { type: 'append', topic: 0, records: 1, bytes: 0, time: 0 },
        { type: 'append', topic: 0, records: 1, bytes: 28, time: 0 },
        { type: 'damage', topic: 0, repair: 'skip', dieAfter },
      ]
      // With this seed the damage is in a batch, with others it may be anywhere.
      for (const seed of [1_215_419_112, 1, 2, 3]) expect(() => runActions(story, seed, () => {})).not.toThrow()
    }
  })

  it('opens strictly after a repair that dies at any call, behind a trim, once it is run again', () => {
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
