import { describe, expect, it } from 'vitest'
import { sealThinned } from '#core/format/batch.js'
import {
  ATTRIBUTE_THINNED,
  areRecordsWellFormed,
  BATCH_HEADER_BYTES,
  closeBatch,
  encodeBatch,
  Region,
} from '#core/index.js'

const ORIGIN = { producerId: 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: 1 }
const RECORDS = [
  { value: Buffer.from('twelve bytes'), key: Buffer.from('key') },
  { value: null, headers: Buffer.from([0x80]) },
]
const FIRST = BATCH_HEADER_BYTES / 4

describe('the records of a batch', () => {
  it('are well formed after encoding', () => {
    expect(areRecordsWellFormed(encodeBatch(RECORDS, ORIGIN).region, 0)).toBe(true)
  })

  it.each([0, 1, 2].flatMap((field) => [32, 2 ** 31, 2 ** 32 - 2].map((length) => [field, length])))(
    'are malformed if length field %i of the first record is %i',
    (field, length) => {
      const { region } = encodeBatch(RECORDS, ORIGIN)
      region.u32[FIRST + field] = length
      expect(areRecordsWellFormed(region, 0)).toBe(false)
    },
  )

  it('are malformed if bytes are left over', () => {
    const { region } = encodeBatch(RECORDS.slice(0, 1), ORIGIN)
    region.u32[FIRST] = 1
    expect(areRecordsWellFormed(region, 0)).toBe(false)
  })

  it.each([
    [[0, 4], true],
    [[1, 1], false],
    [[2, 1], false],
    [[0, 5], false],
  ])('are validated if compaction kept offsets %j of five (well formed: %s)', (deltas, isWellFormed) => {
    const { region: whole, length } = encodeBatch(RECORDS, ORIGIN)
    const region = Region.allocate(length + 8)
    region.u8.set(whole.u8.subarray(0, length))
    region.u32.set(deltas, length / 4)
    const times = { timestampFirst: 1, timestampMax: 1 }
    closeBatch(region, 0, length + 8, { ...ORIGIN, ...times, recordCount: 5, attributes: ATTRIBUTE_THINNED })
    sealThinned(region, 0, 2)
    expect(areRecordsWellFormed(region, 0)).toBe(isWellFormed)
  })
})
