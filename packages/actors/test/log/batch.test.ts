import { inspect } from 'node:util'
import {
  BATCH_HEADER_BYTES,
  BATCH_RECORD_COUNT_AT,
  encodeBatch,
  RECORD_VALUE_LENGTH_AT,
  type Region,
} from '@walrus-log/core'
import { expect, test } from 'vitest'
import { Batch } from '#actors/log/read/batch.js'
import { CODECS } from '#actors/log/values/codec.js'

const VALUES = ['a', 'longer than eight', '']

function batchOf(from: number, change: (region: Region) => void = () => {}): Batch<string> {
  const records = VALUES.map((value) => ({ value: Buffer.from(value), key: Buffer.from('key') }))
  const origin = { producerId: 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: 5 }
  // The region ends exactly at the end of the batch.
  const { region, length } = encodeBatch(records, origin)
  change(region)
  return new Batch<string>(region, 0, length, 0, CODECS.utf8, from)
}

test('a batch yields its records from the start offset, on every iteration', () => {
  for (const from of [0, 1, 2, 3]) {
    const batch = batchOf(from)
    const expected = VALUES.map((value, offset) => ({ offset, value, timestamp: 5 })).slice(from)
    for (let walk = 0; walk < 2; walk++) {
      expect([...batch].map(({ offset, value, timestamp }) => ({ offset, value, timestamp }))).toEqual(expected)
    }
  }
})

test('an iterator result is not changed by the next call', () => {
  const walk = batchOf(1)[Symbol.iterator]()
  const steps = [walk.next(), walk.next(), walk.next(), walk.next()]
  expect(steps.map(({ done, value }) => [done, value?.value])).toEqual([
    [false, VALUES[1]],
    [false, VALUES[2]],
    [true, undefined],
    [true, undefined],
  ])
})

test.each([
  ['too high a record count', BATCH_RECORD_COUNT_AT, 4, [0, 1, 2]],
  ['a length beyond the end of the batch', BATCH_HEADER_BYTES + RECORD_VALUE_LENGTH_AT, 1000, []],
  ['a length of almost 4 GiB', BATCH_HEADER_BYTES + RECORD_VALUE_LENGTH_AT, 0xffff_fff0, []],
])(
  'if a producer wrote %s, the batch yields the preceding records and then throws SEGMENT_CORRUPT',
  (_what, at, lie, before) => {
    const batch = batchOf(0, ({ u32 }) => {
      u32[at >>> 2] = lie
    })
    const given: number[] = []
    expect(() => {
      for (const { offset } of batch) given.push(offset)
    }).toThrow('SEGMENT_CORRUPT')
    expect(given).toEqual(before)
  },
)

test('inspecting a record shows its fields, or RECORD_OVERWRITTEN if its memory was reused', () => {
  const [record] = batchOf(0)
  expect(inspect(record)).toBe(
    inspect({ partition: 0, offset: 0, timestamp: new Date(5), key: 'key', headers: null, value: 'a' }),
  )
  const content = { isOverwritten: false }
  const { region, length } = encodeBatch([{ value: Buffer.from('a') }], {
    producerId: 1,
    producerEpoch: 0,
    sequenceFirst: 0,
    timestampMs: 5,
  })
  const [kept] = new Batch<string>(region, 0, length, 0, CODECS.utf8, 0, content as never)
  content.isOverwritten = true
  expect(inspect(kept)).toMatch(/offset: 0.*RECORD_OVERWRITTEN.*batch\.copy\(\)/s)
  expect(() => JSON.stringify(kept)).toThrow('RECORD_OVERWRITTEN')
})
