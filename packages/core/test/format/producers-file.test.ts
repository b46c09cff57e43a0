import { describe, expect, it } from 'vitest'
import { PRODUCER_BYTES, PRODUCERS_CHECK_AT, PRODUCERS_COUNT_AT, PRODUCERS_HEADER_BYTES } from '#core/format/layout.js'
import { decodeProducers, encodeProducers } from '#core/format/producers-file.js'
import { withRightCheck } from '../support/checked.js'
import { refusal } from '../support/partition.js'

const recent = [{ sequenceFirst: 5, recordCount: 3, baseOffset: 7 }]
const producers = [
  { id: 11, epoch: 9, sequenceNext: 8, recent },
  { id: 12, epoch: 1, sequenceNext: 1, recent: [] },
]
const bytes = encodeProducers({ segmentId: 7, baseOffset: 0, offsetEnd: 20, producers })
const changed = (change: (copy: Buffer) => unknown) =>
  decodeProducers(withRightCheck(bytes, PRODUCERS_CHECK_AT, change), 'some.producers')

describe('producers files', () => {
  it('are refused after any flipped bit', () => {
    const damaged = Buffer.from(bytes)
    for (let bit = 0; bit < damaged.length * 8; bit++) {
      damaged[bit >>> 3] ^= 1 << (bit & 7)
      refusal('SEGMENT_CORRUPT', () => decodeProducers(damaged, 'some.producers'))
      damaged[bit >>> 3] ^= 1 << (bit & 7)
    }
  })

  it('with an unknown version or unknown fields are refused with FORMAT_VERSION', () => {
    for (const at of [4, 32, 43]) refusal('FORMAT_VERSION', () => changed((copy) => copy.writeUInt8(2, at)))
  })

  it('with a valid checksum are refused if the magic number or a count is wrong', () => {
    const cases: [string, (copy: Buffer) => unknown][] = [
      ['is not a producers file', (copy) => copy.writeUInt8(0, 0)],
      ['has data after its last producer', (copy) => copy.writeUInt32LE(1, PRODUCERS_COUNT_AT)],
      ['ends within a producer', (copy) => copy.writeUInt32LE(3, PRODUCERS_COUNT_AT)],
      ['ends within a producer', (copy) => copy.writeUInt32LE(1, bytes.length - 4)],
      [
        'has data after its last producer',
        (copy) => copy.writeUInt32LE(0, PRODUCERS_HEADER_BYTES + PRODUCER_BYTES - 4),
      ],
    ]
    for (const [message, change] of cases)
      expect(refusal('SEGMENT_CORRUPT', () => changed(change)).message).toContain(message)
  })
})
